"""Live polling of the metrics that the reading of a Prometheus server has discovered.

The polls are instant queries, which VictoriaMetrics itself moves back by its query delay.
"""

import asyncio
import math
from collections import defaultdict
from collections.abc import Callable, Iterator, Mapping, Sequence
from fnmatch import fnmatchcase

from engine.core.clock import Clock
from engine.core.codec import Malformed
from engine.core.io.bounded_json import JsonLimitExceeded
from engine.observe.telemetry.adapters.intake import Intake
from engine.observe.telemetry.adapters.prometheus_api import (
    PrometheusConnection,
    open_session,
    partial_warning,
)
from engine.observe.telemetry.adapters.prometheus_settings import PrometheusConfig
from engine.observe.telemetry.promql import model
from engine.observe.telemetry.promql.answers import (
    PrometheusApi,
    QueryRejectedError,
    QueryTooLargeError,
    Sample,
    samples_in,
)
from engine.observe.telemetry.promql.inventory import list_metrics
from engine.observe.telemetry.promql.naming import ServiceNamer
from engine.observe.telemetry.promql.reading import ServerReading, read_server
from engine.observe.telemetry.promql.releases import ImageRelease, releases_in
from engine.observe.telemetry.promql.series import SeriesQuery
from engine.observe.telemetry.records import Batch, MetricKind, MetricPoint
from engine.observe.telemetry.service_names import ServiceNames
from engine.observe.telemetry.source_register import SourceRegister

REREAD_S = 600.0
"""How often the server's metrics and labels are inspected again."""
RETRY_S = 60.0
"""The same while some monitored service may still be missing, as just after the server's start."""
YOUNG_READINGS = 3
YOUNG_INTERVAL_S = 150.0
"""A longer sample interval usually means that a target is too new to have more samples."""
LOOKBACK_S = 900
SLOW_STEP_S = 60.0
"""The polling interval of the metrics that do not count requests."""
LATE_SAMPLES = 0.5
"""The windows allow for samples that arrive this many sample intervals late."""
_SERVER = (model.REQUESTS, model.ERRORS, model.LATENCY, "http_server_request_duration_seconds")
_CLIENT = (
    *(model.CLIENT_REQUESTS, model.CLIENT_ERRORS, model.CLIENT_LATENCY),
    "http_client_request_duration_seconds",
)
"""The metrics of requests, failures and latency, and the standard name under which calls are counted."""

Values = dict[tuple[str, str, str], float]
"""The newest value of each metric, by service, callee and metric."""


class LiveReading:
    """The current reading of one server, which is renewed from time to time."""

    def __init__(self, server: PrometheusConfig, names: ServiceNames | None) -> None:
        """Read only the services in ``names``, if they are given."""
        self._server, self._names = server, names
        self._reading: ServerReading | None = None
        self._read_s = -math.inf
        self._count = 0
        self.warning = ""
        """Why the last answers were incomplete. The caller resets it."""

    async def current(self, api: PrometheusApi, now_s: float) -> ServerReading:
        """Return the reading, and renew it first if it is old.

        Raises:
            Malformed: The server cannot be used.
        """
        old = self._reading
        is_settled = old is not None and old.queries and self._count >= YOUNG_READINGS
        if (
            old is not None
            and max(old.inventory.intervals_s.values(), default=0) > YOUNG_INTERVAL_S
        ):
            is_settled = False
        if old is not None and 0 <= now_s - self._read_s < (REREAD_S if is_settled else RETRY_S):
            return old
        at_s = self.query_time(now_s)
        try:
            inventory = await list_metrics(api, at_s - LOOKBACK_S, at_s)
            namer = ServiceNamer(self._names, self._server.service_label)
            self._reading = await read_server(api, inventory, namer, [at_s], LOOKBACK_S)
        except Malformed:
            if self._reading is None:
                raise
            self._count = -1  # The old reading serves until the next attempt.
        self._read_s, self._count = now_s, self._count + 1
        return self._reading

    def query_time(self, now_s: float) -> int:
        """Return the newest time for which the server has its samples."""
        return int(now_s - (self._server.delay_s or 0))

    async def samples(self, api: PrometheusApi, promql: str, now_s: float) -> list[Sample]:
        """Run an instant query, and note in ``warning`` if the answer is partial.

        Raises:
            Malformed: The query has failed.
        """
        body = await api.ask("query", {"query": promql, "time": self.query_time(now_s)})
        self.warning = self.warning or partial_warning(body)
        return samples_in(body)


class DiscoveredMetrics:
    """Polls the discovered metrics of one server and adds them to the ingest queue."""

    def __init__(
        self,
        server: PrometheusConfig,
        intake: Intake,
        clock: Clock,
        names: ServiceNames | None = None,
        register: SourceRegister | None = None,
        on_release: Callable[[ImageRelease, int], None] | None = None,
    ) -> None:
        """Create the poller. ``on_release`` receives each release with its time in Unix milliseconds."""
        self._server, self._intake, self._clock, self._names = server, intake, clock, names
        self._on_release = on_release
        self._live = LiveReading(server, names)
        every_ms = round(1_000 * server.step_s)
        self._source = (register or SourceRegister()).new("Prometheus metrics", every_ms)
        self._polled_s = self._slow_s = -math.inf
        self._releases: dict[str, str] = {}

    async def run(self) -> None:
        """Poll the server once per polling interval, until cancelled."""
        async with open_session(self._server) as session:
            api, step_s = PrometheusConnection(self._server.url, session), self._server.step_s
            while True:
                await self.poll(api)
                await asyncio.sleep(step_s - self._clock.unix_ms() / 1_000 % step_s)

    async def poll(self, api: PrometheusApi) -> None:
        """Run the queries that are due, and record in the register whether they worked."""
        now_s, self._live.warning = self._clock.unix_ms() / 1_000, ""
        is_slow_due = not 0 <= now_s - self._slow_s < SLOW_STEP_S - 1
        try:
            reading = await self._live.current(api, now_s)
            values = await self._values(api, reading, now_s, is_slow_due=is_slow_due)
            if is_slow_due:
                await self._find_releases(api, reading, now_s)
                self._slow_s = now_s
        except Malformed as error:
            self._source.fail(str(error))
            return
        passed_s = min(max(0.0, now_s - self._polled_s), 2 * self._server.step_s)
        self._polled_s = now_s
        batch = Batch(tuple(metric_points(values, now_s, passed_s)), warning=self._live.warning)
        if not values and any(_counts_requests(it) for it in reading.queries):
            hint = batch.warning or "set delay_s if samples arrive late"
            self._source.fail(f"the request metrics have no recent samples; {hint}")
        elif not reading.queries and not reading.exporters:
            why = next(iter(reading.left_out), "it has no known request metric or exporter")
            self._source.fail(f"the server has no data on the monitored services. {why}")
        elif self._intake.offer(batch):
            self._source.took(batch, self._clock.unix_ms(), self._names)

    async def _values(
        self, api: PrometheusApi, reading: ServerReading, now_s: float, *, is_slow_due: bool
    ) -> Values:
        values, answers = Values(), dict[str, list[Sample]]()
        for query in (*reading.queries, *reading.other_queries):
            is_ignored = any(fnmatchcase(query.metric, it) for it in self._server.ignore)
            if is_ignored or not (is_slow_due or _counts_requests(query)):
                continue
            step_s = self._server.step_s if _counts_requests(query) else SLOW_STEP_S
            promql = reading.with_window(query.promql, [query.source], step_s, LATE_SAMPLES)
            if promql not in answers:
                answers[promql] = await self._samples(api, promql, query.metric, now_s)
            parts = defaultdict[tuple[str, str], list[float]](list)
            for row, value in answers[promql]:
                if subject := query.subject_of(row, reading.namer):
                    parts[subject].append(value)
            for subject, own in parts.items():
                values.setdefault((*subject, query.metric), query.combined(own))
        return values

    async def _samples(
        self, api: PrometheusApi, promql: str, what: str, now_s: float
    ) -> list[Sample]:
        """Run one query. If the server rejects only this query, the others must still run."""
        try:
            return await self._live.samples(api, promql, now_s)
        except (QueryRejectedError, QueryTooLargeError, JsonLimitExceeded) as error:
            self._live.warning = f"the query for {what} failed: {error}"
            return []

    async def _find_releases(
        self, api: PrometheusApi, reading: ServerReading, now_s: float
    ) -> None:
        if self._on_release is None or not reading.release_query:
            return
        # Successive queries overlap, so that no start of a container falls between two of them.
        promql = reading.with_window(reading.release_query, (), 2 * SLOW_STEP_S, LATE_SAMPLES)
        samples = await self._samples(api, promql, "image tags", now_s)
        found = list(releases_in(samples, reading.namer))
        for it in found:
            if self._releases.get(it.service) != it.new:
                self._on_release(it, round(1_000 * now_s))
        self._releases = {it.service: it.new for it in found}


def _counts_requests(query: SeriesQuery) -> bool:
    return query.metric in (*_SERVER, *_CLIENT, model.INGRESS_ERRORS, model.INGRESS_REQUESTS)


def metric_points(
    values: Mapping[tuple[str, str, str], float], now_s: float, passed_s: float
) -> Iterator[MetricPoint]:
    """Yield each value as a gauge, and the calls of the last ``passed_s`` under OpenTelemetry's names."""
    for (service, peer, metric), value in values.items():
        yield MetricPoint(now_s, service, f"{metric}.to.{peer}" if peer else metric, value)
        if metric in (_SERVER[0], _CLIENT[0]):
            names = _CLIENT if peer else _SERVER
            rates = [values.get((service, peer, it)) for it in names[1:3]]
            for name, rate in _call_rates(names[3], peer, value, rates):
                yield MetricPoint(now_s, service, name, rate * passed_s, MetricKind.DELTA)


def _call_rates(
    name: str, peer: str, requests: float, others: Sequence[float | None]
) -> Iterator[tuple[str, float]]:
    """Yield the series of a standard histogram with their rates. ``others`` are the failures and the latency."""
    errors, latency_s = others
    callee = ['server_address="{}"'.format(peer.replace('"', ""))] if peer else []

    def series(part: str, *labels: str) -> str:
        inner = ",".join((*labels, *callee))
        return f"{name}_{part}{{{inner}}}" if inner else f"{name}_{part}"

    if errors is None:
        yield series("count"), requests
    else:
        yield series("count", 'code="2xx"'), max(0.0, requests - errors)
        yield series("count", 'code="5xx"'), errors
    if latency_s is not None:
        yield series("sum"), latency_s * requests
