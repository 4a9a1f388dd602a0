"""Range queries to Prometheus or any server with a compatible HTTP API.

The operator writes the queries, and responses are treated as untrusted data. Each query continues
where its last response ended, so nothing is read twice and gaps are backfilled, up to
``MAX_BACK_S``. Source: Prometheus documentation, "HTTP API", ``/api/v1/query_range``.
"""

import asyncio
import base64
import math
import re
from collections.abc import Mapping
from pathlib import Path
from urllib.parse import urlsplit

import aiohttp
import msgspec

from engine.core.clock import Clock
from engine.core.codec import Malformed
from engine.core.io import bounded_json
from engine.core.io.bounded_json import JsonLimitExceeded, gc_paused
from engine.core.net.token import read_token
from engine.core.redaction import redact_output
from engine.observe.host.effects import RequestTest
from engine.observe.host.local import HOST
from engine.observe.telemetry.adapters.intake import Intake
from engine.observe.telemetry.adapters.prometheus_settings import PrometheusConfig, Query
from engine.observe.telemetry.adapters.series import Unusable, series_name
from engine.observe.telemetry.namespaces import namespace_of
from engine.observe.telemetry.promql.answers import (
    QueryRejectedError,
    QueryTooLargeError,
    partial_reason,
    query_error,
)
from engine.observe.telemetry.records import MAX_NAME, Batch, MetricPoint
from engine.observe.telemetry.service_names import ServiceNames
from engine.observe.telemetry.source_register import SourceRegister

MAX_ANSWER_BYTES = 16 << 20
MAX_VALUES = 1_500_000
"""Maximum number of JSON values per response: 10,000 series over ten minutes at 15 s intervals."""
MAX_BACK_S = 600.0
"""Maximum backfill after an outage. Prometheus rejects queries of 11,000 points or more."""
REMEDY = "narrow the query, for example with sum by (service) (…)"
TIMEOUT_S = 10.0
REFUSALS = {
    401: "a token is required; set token_file, and also username for basic authentication",
    403: "the token is not authorized; check token_file",
    404: "/api/v1/query_range was not found; check that the URL is a Prometheus server. "
    "Mimir's ends with /prometheus, and a VictoriaMetrics cluster's with /select/0/prometheus",
}
MAX_REFUSAL_BYTES = 4096
VICTORIA_METRICS_DELAY_S = 30.0
"""VictoriaMetrics drops or copies the points of the last 30 s (``-search.latencyOffset``)."""
_VICTORIA_METRICS_HEADER = "X-Server-Hostname"
_NO_TENANT = re.compile(rb"no org ?id|x-scope-orgid|no tenant", re.IGNORECASE)


class _Row(msgspec.Struct):
    metric: dict[str, str]
    values: list[tuple[float, str]] = []
    """Empty for a native histogram, which has ``histograms`` instead."""


class _Data(msgspec.Struct):
    resultType: str  # noqa: N815 - as it stands on the wire
    result: list[_Row]


class _Answer(msgspec.Struct):
    status: str
    data: _Data | None = None
    error: str = ""
    warnings: list[str] = []


def read(body: bytes, query: Query, names: ServiceNames | None = None) -> Batch:
    """Parse the response to ``query`` into points sorted by time, skipping non-finite values.

    Raises:
        JsonLimitExceeded: The response has more than ``MAX_VALUES`` values.
        Malformed: The response is a server error or is not a matrix.
    """
    try:
        answer = bounded_json.read(body, _Answer, MAX_VALUES)
    except JsonLimitExceeded as error:
        raise JsonLimitExceeded(f"Prometheus, {query.metric}: {error}; {REMEDY}") from None
    except Malformed as error:
        raise Malformed(f"Prometheus, {query.metric}: {error}") from None
    if answer.status != "success" or answer.data is None:
        raise Malformed(f"Prometheus, {query.metric}: {answer.error[:200] or 'no data'}")
    if answer.data.resultType != "matrix":
        raise Malformed(
            f"Prometheus, {query.metric}: the result type is {answer.data.resultType!r} "
            "instead of matrix"
        )
    points: list[MetricPoint] = []
    rejected, why, warning = 0, "", partial_warning(body)
    with gc_paused():
        for row in answer.data.result:
            try:
                found = _points(row, query, names)
                points += found
                if found and names is not None:
                    warning = warning or names.environment_warning(found[0].service, row.metric)
            except (Unusable, ValueError) as error:
                rejected, why = rejected + 1, why or str(error)
            row.values.clear()  # Free the decoded values to save memory.
    points.sort(key=lambda point: point.t)
    return Batch(tuple(points), rejected, why, warning=warning)


def partial_warning(body: bytes) -> str:
    """Return a warning if an answer is partial, or else an empty string."""
    reason = partial_reason(body)
    return reason and f"the server's answer is partial, so failures may be missed: {reason}"


def _points(row: _Row, query: Query, names: ServiceNames | None) -> list[MetricPoint]:
    labels = {k: v for k, v in row.metric.items() if k not in {"__name__", query.service_label}}
    if not row.values:
        raise Unusable(
            "native histograms are not supported; query histogram_quantile or "
            "histogram_count instead"
        )
    service = row.metric.get(query.service_label, "")
    if not service or len(service) > MAX_NAME:
        raise Unusable(f"a series without the label {query.service_label!r}")
    if names is not None:
        if objection := names.environments.objection(row.metric):
            raise Unusable(objection)
        service = names.qualify(service, namespace_of(row.metric))
    name = series_name(query.metric, labels)
    values = ((t, float(text)) for t, text in row.values)
    return [
        MetricPoint(t, service, name, v, query.values_are) for t, v in values if math.isfinite(v)
    ]


class PrometheusQueries:
    """Polls one Prometheus server and adds the results to the ingest queue."""

    def __init__(
        self,
        server: PrometheusConfig,
        intake: Intake,
        clock: Clock,
        names: ServiceNames | None = None,
        register: SourceRegister | None = None,
    ) -> None:
        """Create the poller. Each query's outcome and any unknown services are recorded in the given register."""
        self.failures = 0
        """Number of queries without a usable response."""
        self.last_failure = ""
        self.answers = 0
        self._server = server
        self._intake = intake
        self._clock = clock
        self._names = names
        register, every_ms = register or SourceRegister(), round(1_000 * server.step_s)
        self._sources = {
            query: register.new(f"Prometheus {query.metric}", every_ms) for query in server.query
        }
        self._received_until: dict[Query, float] = {}
        """For each query, the time up to which results have been received."""
        self._delay_s = server.delay_s or 0.0

    async def run(self) -> None:
        """Run all Prometheus queries once per polling interval, until cancelled."""
        async with open_session(self._server) as session:
            while True:
                for query in self._server.query:
                    await self.ask(session, query)
                await asyncio.sleep(self._server.step_s)

    async def ask(self, session: aiohttp.ClientSession, query: Query) -> None:
        """Run ``query`` for the time since its last successful response."""
        step = self._server.step_s
        # Prometheus evaluates at start, start + step, …, so aligned ranges join without gaps.
        end = math.floor((self._clock.unix_ms() / 1_000 - self._delay_s) / step) * step
        start = max(self._received_until.get(query, end - step) + step, end - MAX_BACK_S)
        if start > end:
            return
        params = {"query": query.promql, "start": start, "end": end, "step": step}
        try:
            async with session.post(
                f"{self._server.url.rstrip('/')}/api/v1/query_range",
                data={key: str(value) for key, value in params.items()},
                allow_redirects=False,
            ) as response:
                if response.status in REFUSALS:
                    why = await refusal_reason(response)
                    raise Malformed(f"{self._server.url} rejected the query: {why}")
                body = await read_limited_body(response, MAX_ANSWER_BYTES)
                is_delayed = _VICTORIA_METRICS_HEADER in response.headers
            if is_delayed and self._server.delay_s is None and not self._delay_s:
                self._delay_s = VICTORIA_METRICS_DELAY_S
                await self.ask(session, query)
                return
            # Parsing the largest response takes a second, so use a thread.
            batch = await asyncio.to_thread(read, body, query, self._names)
        except (aiohttp.ClientError, TimeoutError, OSError, Malformed) as error:
            self.failures += 1
            self.last_failure = redact_output(str(error))[:200] or type(error).__name__
            self._sources[query].fail(f"{query.promql}: {self.last_failure}")
            return
        if not batch.records and not batch.rejected:
            self._sources[query].fail(
                f"{query.promql}: the query returned no series; "
                + (batch.warning or "check its spelling, or set delay_s if samples arrive late")
            )
        if self._intake.offer(batch):
            self.answers += 1
            if batch.records or batch.rejected:
                self._sources[query].took(batch, self._clock.unix_ms(), self._names)
            self._received_until[query] = end


class PrometheusConnection:
    """Sends single requests to the HTTP API of one server, without retries."""

    def __init__(self, url: str, session: aiohttp.ClientSession) -> None:
        """Use a ``session`` that has the headers from ``headers_of``."""
        self._url, self._session = url.rstrip("/"), session

    async def ask(self, path: str, data: Mapping[str, str | int]) -> bytes:
        """Send a request to ``/api/v1/PATH`` and return the body of the response.

        Raises:
            Malformed: The server is unreachable or has rejected the request.
        """
        url, shown = f"{self._url}/api/v1/{path}", redact_output(self._url)
        # The label endpoints support only GET.
        request = (
            self._session.get(url, params=data, allow_redirects=False)
            if path.startswith("label")
            else self._session.post(url, data=dict(data), allow_redirects=False)
        )
        try:
            async with request as response:
                if response.status in REFUSALS:
                    kind = QueryRejectedError if response.status == 404 else Malformed
                    raise kind(f"{shown}: {await refusal_reason(response)}")
                try:
                    body = await read_limited_body(response, MAX_ANSWER_BYTES)
                except Malformed as error:
                    raise QueryTooLargeError(f"{shown}: {error}") from None
        except aiohttp.ClientError, TimeoutError, OSError:
            raise Malformed(f"{shown}: no response") from None
        if response.status == 503:
            raise Malformed(f"{shown}: the server is unavailable (status 503)")
        if response.status != 200:
            raise query_error(shown, response.status, body)
        return body


def open_session(server: PrometheusConfig, timeout_s: float = TIMEOUT_S) -> aiohttp.ClientSession:
    """Return an HTTP session with the tenant and the credentials for ``server``.

    Raises:
        Malformed: The token file cannot be used.
    """
    return HOST.http_session(
        RequestTest.METRICS, timeout_s, headers=headers_of(server), keeps_cookies=True
    )


def headers_of(server: PrometheusConfig) -> dict[str, str]:
    """Return the tenant and authorization headers for requests to ``server``.

    Raises:
        Malformed: The token file cannot be used.
    """
    headers = {"X-Scope-OrgID": server.tenant} if server.tenant else {}
    if server.token_file:
        if urlsplit(server.url).username is not None:
            raise Malformed(
                f"[[prometheus]]: {redact_output(server.url)} has both a login in its URL and "
                "a token_file. Remove one of them."
            )
        token = read_token(Path(server.token_file), is_ours=False)
        login = base64.b64encode(f"{server.username}:{token}".encode()).decode()
        headers["Authorization"] = f"Basic {login}" if server.username else f"Bearer {token}"
    return headers


def requires_tenant(body: bytes) -> bool:
    """Check whether an error body says that the tenant header is missing."""
    return _NO_TENANT.search(body[:MAX_REFUSAL_BYTES]) is not None


async def refusal_reason(response: aiohttp.ClientResponse) -> str:
    """Return the cause and the fix for a 401, 403 or 404 response from Prometheus."""
    if requires_tenant(await response.content.read(MAX_REFUSAL_BYTES)):
        return "it requires a tenant (X-Scope-OrgID). Set tenant in [[prometheus]]"
    return REFUSALS[response.status]


async def read_limited_body(response: aiohttp.ClientResponse, max_bytes: int) -> bytes:
    """Read and return the response body.

    Raises:
        Malformed: The body exceeds the given size limit. The rest is not read.
    """
    body = bytearray()
    async for chunk in response.content.iter_any():
        body += chunk
        if len(body) > max_bytes:
            raise Malformed(f"the response exceeds {max_bytes} bytes; {REMEDY}")
    return bytes(body)
