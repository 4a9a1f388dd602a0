"""Rate-limited download of historical metrics from Prometheus, one query at a time.

The same queries work with any server that implements the Prometheus HTTP API. A query that is too
large is split in half. One that still fails is skipped and reported.
"""

import asyncio
import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from datetime import UTC, datetime
from typing import NamedTuple

import aiohttp

from engine.core.codec import Malformed
from engine.core.io.bounded_json import JsonLimitExceeded
from engine.core.net.http_session import http_session
from engine.observe.telemetry.adapters.prometheus_api import REFUSALS, headers_of, requires_tenant
from engine.observe.telemetry.adapters.prometheus_settings import PrometheusConfig
from engine.observe.telemetry.context import ChangeEvent
from engine.observe.telemetry.promql.answers import (
    QueryRejectedError,
    QueryTooLargeError,
    error_message_in,
    partial_reason,
    query_error,
)
from engine.observe.telemetry.promql.inventory import Inventory, NotPrometheusError, list_metrics
from engine.observe.telemetry.promql.model import LeftOut, PastFinding
from engine.observe.telemetry.promql.naming import ServiceNamer
from engine.observe.telemetry.promql.reading import ServerReading, diagnostic_metrics, read_server
from engine.reports.backtest import query_plan as questions
from engine.reports.backtest.exporter_history import (
    past_findings,
    past_releases,
    past_workload_events,
)
from engine.reports.backtest.query_plan import BacktestQuery, QueryPlan, TimeChunk, split_in_half
from engine.reports.backtest.response_cache import (
    IN_HALVES,
    LEFT_OUT,
    MAX_RESPONSE_BYTES,
    PrometheusResponseCache,
)
from engine.reports.backtest.responses import (
    PrometheusSeries,
    series_in,
)
from engine.reports.backtest.workload_history import LostNodeChecks, workload_events_query

MIN_PAUSE_S = 0.2
"""Minimum pause between queries, for at most five per second.

The pause is also at least as long as the previous query took.
"""
TIMEOUT_S = 120.0
BUSY = frozenset({429, 502})
LOGIN = frozenset({301, 302, 303, 307, 308, 401, 403})
WAITS_S = (2.0, 10.0, 30.0)
MAX_RETRY_WAIT_S = 60.0
INSPECTIONS = 4
"""The labels are inspected at this many times of the period, because services and pods come and go."""
NEWER_DATA_S = 30 * 86_400
"""If a period has no samples, this much of the most recent time is searched for newer ones."""
_PATH_HINT = (
    "check the URL's path, which must end before /api/v1: Prometheus usually has none, Mimir has "
    "/prometheus, and a VictoriaMetrics cluster has /select/0/prometheus"
)
_LOGIN_HINT = "the server may require a login or https; pass a token with --token-file, or a password with --token-file and --username"


class DownloadedHistory(NamedTuple):
    """Description of a completed download: the query plan, time range, services and call graph."""

    plan: QueryPlan
    span: TimeChunk
    sample_s: float
    """The scrape interval of the metrics, in seconds."""
    services: tuple[str, ...]
    calls: tuple[tuple[str, str], ...]
    unanswered: tuple[str, ...]
    """The queries that failed for at least part of the time range."""
    findings: tuple[PastFinding, ...] = ()
    """The warnings and critical findings that the exporters' metrics show, oldest first."""
    releases: tuple[ChangeEvent, ...] = ()
    """A ``deploy`` event for each change of a service's image tag or version, oldest first."""
    left_out: tuple[LeftOut, ...] = ()
    """The server's data that was not used."""
    entries: tuple[str, ...] = ()
    """The services that receive users' requests from an ingress controller, if there is one."""
    kinds: tuple[tuple[str, str], ...] = ()
    """The services that are data stores, each with its kind: ``postgres``, ``mysql`` or ``redis``."""
    workload_events: tuple[ChangeEvent, ...] = ()
    """The container restarts and the scale-outs that kube-state-metrics shows, oldest first."""


DownloadProgressCallback = Callable[[int, int, float], None]
"""Progress callback.

Its arguments are the completed queries, the total queries and the estimated seconds left.
"""


class _PrometheusResponse(NamedTuple):
    status: int
    body: bytes = b""
    after_s: float = 0.0
    """The ``Retry-After`` delay in seconds, or 0 if the server sent none."""

    @property
    def is_busy(self) -> bool:
        """Whether the response means that Prometheus is temporarily busy, so a retry may succeed.

        A 503 without an error message counts, because the server is starting. A 503 with an error
        message does not, because the query itself failed.
        """
        return self.status in BUSY or (self.status == 503 and not error_message_in(self.body))


class _RateLimitedClient:
    """HTTP client for one Prometheus server, with pauses between queries and retries."""

    def __init__(self, server: PrometheusConfig, session: aiohttp.ClientSession) -> None:
        self._url = server.url.rstrip("/")
        self._session = session
        self._free_s = 0.0
        self._has_answered = False
        self.partial_reason = ""
        """Why one of the answers was partial, if any was."""

    async def ask(self, path: str, data: Mapping[str, str | int]) -> bytes:
        """Send one API request and return the response body, retrying while the server is busy.

        Raises:
            QueryTooLargeError: The query is too large to be answered at once.
            Malformed: The request was rejected, or the server is unreachable.
        """
        answer = _PrometheusResponse(429)
        for wait_s in (*WAITS_S, None):
            await asyncio.sleep(max(0.0, self._free_s - time.monotonic()))
            began_s = time.monotonic()
            try:
                answer = await self._once(path, data)
                self._has_answered = True
            except TimeoutError:
                raise QueryTooLargeError(
                    f"{self._url}: no response within {TIMEOUT_S:.0f} s"
                ) from None
            except (aiohttp.ClientError, OSError) as failure:
                # Retry only if the server has responded before, since it may be restarting.
                if wait_s is None or not self._has_answered:
                    raise Malformed(
                        f"{self._url}: {failure}; check that Prometheus is listening there"
                    ) from None
                answer = _PrometheusResponse(429)
            finally:
                ended_s = time.monotonic()
                self._free_s = ended_s + max(MIN_PAUSE_S, ended_s - began_s)
            if answer.status == 200:
                self.partial_reason = self.partial_reason or partial_reason(answer.body)
                return answer.body
            if not answer.is_busy or wait_s is None:
                break
            await asyncio.sleep(min(MAX_RETRY_WAIT_S, answer.after_s or wait_s))
        if requires_tenant(answer.body):
            raise Malformed(
                f"{self._url} requires a tenant (X-Scope-OrgID). Name it with --tenant."
            )
        if answer.status in LOGIN:
            raise Malformed(f"{self._url} returned status {answer.status}: {_LOGIN_HINT}")
        if answer.status in REFUSALS:
            raise QueryRejectedError(f"{self._url} rejected the request: {REFUSALS[answer.status]}")
        error = query_error(self._url, answer.status, answer.body)
        raise Malformed(str(error)) if answer.is_busy else error

    async def _once(self, path: str, data: Mapping[str, str | int]) -> _PrometheusResponse:
        url = f"{self._url}/api/v1/{path}"
        # The label endpoints support only GET.
        request = (
            self._session.get(url, params=data, allow_redirects=False)
            if path.startswith("label")
            else self._session.post(url, data=dict(data), allow_redirects=False)
        )
        async with request as response:
            body = bytearray()
            async for chunk in response.content.iter_any():
                body += chunk
                if len(body) > MAX_RESPONSE_BYTES:
                    raise QueryTooLargeError(
                        f"{url}: the response exceeds {MAX_RESPONSE_BYTES >> 20} MiB"
                    )
            after = response.headers.get("Retry-After", "")
            return _PrometheusResponse(
                response.status, bytes(body), float(after) if after.isdecimal() else 0.0
            )

    async def at(self, promql: str, at_s: int) -> list[PrometheusSeries]:
        """Run an instant query at ``at_s`` and return the series with their labels."""
        return series_in(await self.ask("query", {"query": promql, "time": at_s}))

    async def over(self, promql: str, stretch: TimeChunk, step_s: int) -> bytes:
        """Run a range query for a time chunk and return the response body."""
        span = {"start": stretch.from_s, "end": stretch.to_s, "step": step_s}
        return await self.ask("query_range", {"query": promql, **span})


async def download_history(
    server: PrometheusConfig,
    span: TimeChunk,
    label: str,
    kept: PrometheusResponseCache,
    on_progress: DownloadProgressCallback,
    checked: DownloadProgressCallback = lambda *_: None,
) -> DownloadedHistory:
    """Download the metrics of a time range from Prometheus into the given cache, and return a summary.

    ``on_progress`` receives the progress of the queries, and ``checked`` that of the exporters' checks.

    Raises:
        Malformed: The server is unusable or has no data in that time range.
    """
    timeout = aiohttp.ClientTimeout(total=TIMEOUT_S)
    async with http_session(timeout=timeout, headers=headers_of(server)) as session:
        client = _RateLimitedClient(server, session)
        inventory = await _list_metrics(client, server.url, span)
        span, sample_s = await _available_range(
            client, server.url, diagnostic_metrics(inventory.names), span
        )
        length_s = span.to_s - span.from_s
        times_s = {span.to_s - it * length_s // INSPECTIONS for it in range(INSPECTIONS)}
        reading = await read_server(client, inventory, ServiceNamer(label=label), sorted(times_s))
        _require_services(reading, label)
        plan = questions.plan_backtest(reading, span, sample_s)
        exporters = [kind(reading.fleet) for kind in reading.exporters]
        exporters.append(LostNodeChecks(reading.fleet))
        of_checks = [
            BacktestQuery(it.name, reading.with_window(promql, it.anchors, plan.step_s))
            for it in exporters
            if (promql := it.promql())
        ]
        promql = reading.with_window(reading.release_query, (), plan.step_s)
        of_releases = [BacktestQuery("image tags", promql)] if promql else []
        promql = reading.with_window(workload_events_query(reading.fleet), (), plan.step_s)
        of_events = [BacktestQuery("container restarts", promql)] if promql else []
        unanswered = await _fetch(
            client, plan, (*of_checks, *of_releases, *of_events), kept, on_progress
        )
        calls = await _call_graph(client, reading, span.to_s, unanswered)

    def answers(query: BacktestQuery) -> Iterator[list[PrometheusSeries]]:
        return (it for chunk in plan.stretches for it in kept.series(query, chunk, plan.step_s))

    by_name = {it.name: it for it in exporters}
    findings, began_s = list[PastFinding](), time.monotonic()
    for done, it in enumerate(of_checks, 1):
        findings += past_findings(by_name[it.metric], answers(it), span, plan.step_s)
        checked(done, len(of_checks), (time.monotonic() - began_s) / done * (len(of_checks) - done))
    left_out = list(reading.left_out)
    if client.partial_reason:
        why = f"the server's answers were partial ({client.partial_reason}), so incidents may be missing"
        left_out.insert(0, LeftOut("An unknown part of the data", why))
    return DownloadedHistory(
        *(plan, span, sample_s, reading.services, calls, tuple(unanswered)),
        findings=tuple(sorted(findings, key=lambda it: it.from_s)),
        releases=tuple(
            found for it in of_releases for found in past_releases(answers(it), reading.namer)
        ),
        left_out=tuple(left_out),
        entries=reading.entries,
        kinds=tuple(sorted(reading.namer.kinds.items())),
        workload_events=tuple(
            found
            for it in of_events
            for found in past_workload_events(answers(it), reading.namer, plan.step_s)
        ),
    )


async def _list_metrics(client: _RateLimitedClient, url: str, span: TimeChunk) -> Inventory:
    try:
        inventory = await list_metrics(client, *span)
    except NotPrometheusError:
        raise Malformed(f"{url} did not return a Prometheus response: {_LOGIN_HINT}") from None
    except QueryRejectedError as error:
        raise Malformed(f"cannot list the metrics of {error}; {_PATH_HINT}") from None
    if not inventory.names:
        raise await _no_samples_error(client, url, span)
    if not diagnostic_metrics(inventory.names):
        raise Malformed(
            f"{url} has only metrics of language runtimes and of the "
            "monitoring stack; use the server that scrapes your services"
        )
    return inventory


async def _no_samples_error(client: _RateLimitedClient, url: str, span: TimeChunk) -> Malformed:
    """Return the error for a period without samples, with the direction in which to look."""
    now_s, fix = int(datetime.now(UTC).timestamp()), "look further back with an earlier --since"
    if client.partial_reason:
        fix = f"its answer was partial ({client.partial_reason})"
    elif now_s - span.to_s > 3_600:
        newer = await list_metrics(client, max(span.to_s, now_s - NEWER_DATA_S), now_s)
        fix = "it has newer samples, so choose a later --until or omit it" if newer.names else fix
    first, last = (f"{datetime.fromtimestamp(it, UTC):%Y-%m-%d %H:%M} UTC" for it in span)
    return Malformed(f"{url} has no samples from {first} to {last}; {fix}")


def _require_services(reading: ServerReading, label: str) -> None:
    """Raise ``Malformed`` if no series has the chosen label, or there is nothing to analyse."""
    if label and not reading.inventory.present(reading.inventory.rows, [label]):
        raise Malformed(
            f"no metric has the label {label!r}; use --label to name the label that "
            "identifies your services"
        )
    if not reading.services and not reading.exporters:
        raise Malformed(
            "found no label that identifies services; name one, for example --label service"
        )


async def _call_graph(
    client: _RateLimitedClient, reading: ServerReading, at_s: int, unanswered: dict[str, None]
) -> tuple[tuple[str, str], ...]:
    """Return the calls that request metrics and traces' service graphs show."""
    calls, name = set(reading.calls), reading.namer.target
    for promql, caller, callee in questions.calls_queries(reading.inventory.names):
        try:
            found = [it.metric for it in await client.at(promql, at_s)]
        except QueryTooLargeError, JsonLimitExceeded:
            unanswered["the call graph"] = None
            continue
        calls |= {(name(it.get(caller, "")), name(it.get(callee, ""))) for it in found}
    return tuple(sorted((a, b) for a, b in calls if a and b and a != b))


async def _available_range(
    client: _RateLimitedClient, url: str, names: list[str], span: TimeChunk
) -> tuple[TimeChunk, float]:
    """Return the time range that has samples, and the scrape interval in seconds."""
    step_s = max(3_600, (span.to_s - span.from_s) // questions.MAX_POINTS_PER_SERIES)
    # Align the steps to the end of the range, so that the newest samples are included.
    from_s = span.to_s - (span.to_s - span.from_s) // step_s * step_s
    hours = await _fetch_single_series(
        client, questions.sample_count_query(names), TimeChunk(from_s, span.to_s), step_s
    )
    if not hours:
        raise await _no_samples_error(client, url, span)
    counts = sorted(float(text) for _, text in hours)
    first_s, last_s = round(hours[0][0]) - 3_600, round(hours[-1][0])
    # VictoriaMetrics and query frontends move the steps to multiples of their length.
    last_s = span.to_s if last_s > span.to_s - step_s else last_s
    return TimeChunk(max(span.from_s, first_s), last_s), 3_600 / max(1.0, counts[len(counts) // 2])


async def _fetch_single_series(
    client: _RateLimitedClient, promql: str, stretch: TimeChunk, step_s: int
) -> list[tuple[float, str]]:
    """Fetch the values of a single series, splitting the range if the server rejects it.

    Some servers limit a query to one month.
    """
    try:
        body = await client.over(promql, stretch, step_s)
        return [value for series in series_in(body) for value in series.values]
    except QueryTooLargeError, JsonLimitExceeded:
        parts = split_in_half(stretch, step_s)
        if parts is None:
            raise
    return [
        value
        for part in parts
        for value in await _fetch_single_series(client, promql, part, step_s)
    ]


async def _fetch(
    client: _RateLimitedClient,
    plan: QueryPlan,
    more: Sequence[BacktestQuery],
    kept: PrometheusResponseCache,
    on_progress: DownloadProgressCallback,
) -> dict[str, None]:
    """Fetch all responses that are not cached, and return the names of the queries that failed."""
    unanswered, queries = dict[str, None](), (*plan.queries, *plan.beside, *more)
    left = [(it, stretch) for stretch in plan.stretches for it in queries]
    total, request_count, took_s = len(left), 0, 0.0
    for done, (query, stretch) in enumerate(left, 1):
        is_new, began_s = kept.get(query, stretch, plan.step_s) is None, time.monotonic()
        if not await _ensure_cached(client, query, stretch, plan.step_s, kept):
            unanswered[query.metric] = None
        if is_new:
            request_count += 1
            took_s += time.monotonic() - began_s
        on_progress(done, total, took_s / max(1, request_count) * (total - done))
    return unanswered


async def _ensure_cached(
    client: _RateLimitedClient,
    query: BacktestQuery,
    stretch: TimeChunk,
    step_s: int,
    kept: PrometheusResponseCache,
) -> bool:
    """Fetch and cache the response to one Prometheus query, unless it is already cached.

    Return whether the server answered for the whole requested time range.
    """
    body = kept.get(query, stretch, step_s)
    # Retry a query that failed, or was answered only in part, in an earlier backtest.
    if body is None or body == LEFT_OUT or partial_reason(body):
        try:
            body = await client.over(query.promql, stretch, step_s)
            series_in(body)
        except QueryTooLargeError, JsonLimitExceeded:
            body = IN_HALVES if split_in_half(stretch, step_s) else LEFT_OUT
        except QueryRejectedError:
            body = LEFT_OUT
        kept.put(query, stretch, step_s, body)
    if body == IN_HALVES:
        found = [
            await _ensure_cached(client, query, it, step_s, kept)
            for it in split_in_half(stretch, step_s) or ()
        ]
        return all(found)
    return body != LEFT_OUT and not partial_reason(body)
