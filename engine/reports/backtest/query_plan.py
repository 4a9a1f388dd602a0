"""Planning of the backtest's Prometheus queries: their step and their time chunks. No I/O."""

import math
from collections.abc import Collection, Iterator, Sequence
from typing import NamedTuple

from engine.observe.telemetry.promql import labels
from engine.observe.telemetry.promql.answers import Labels
from engine.observe.telemetry.promql.exporters.stores import STORE_EXPORTERS
from engine.observe.telemetry.promql.naming import ServiceNamer, first_value
from engine.observe.telemetry.promql.reading import ServerReading
from engine.observe.telemetry.promql.series import SeriesQuery, Subject
from engine.observe.telemetry.promql.syntax import WINDOW, selector, window

MAX_SERIES = 1_000
"""The applications' other metrics are added only up to this number of series."""
MAX_TOTAL_SAMPLES = 45_000_000
"""Maximum number of samples over all series.

1,000 series of 30 days at one sample per minute take ten minutes to analyze on two cores.
"""
MAX_CHUNK_SAMPLES = 2_000_000
"""Maximum number of samples in one time chunk, which is held in memory as a whole."""
MAX_POINTS_PER_SERIES = 10_000
"""Maximum number of points per series in one query. Prometheus rejects more than 11,000."""
MIN_CHUNK_STEPS = 60
"""A time chunk with fewer steps is not split again. If its query fails, the chunk is skipped."""
STEPS_S = (60, 120, 300, 600, 900, 1_800, 3_600)
CHUNK_LENGTHS_S = tuple(int(3_600 * hours) for hours in (168, 96, 48, 24, 12, 6, 3, 1))
ALERTS, STARTS = "ALERTS", "started"
OBJECTION = "__objection__"
"""The label that ``BacktestQuery.named`` adds to an alert that is not compared, with the reason."""
TRANSACTION_AGE = "oldest_transaction_age"
"""The metric with the age of a database's oldest transaction, in seconds."""
_CALLS = (("traces_service_graph_request_total", "client", "server"),)
"""Metrics that identify both ends of a call, each with its caller and callee labels."""


class BacktestQuery(NamedTuple):
    """A PromQL query and the metric name under which its results are reported."""

    metric: str
    promql: str
    is_rate: bool = False
    """Whether the values are per-second rates of a counter."""
    peer: str = ""
    """The label of the called service, if the series are also split by callee."""
    origin: SeriesQuery | None = None
    """The query of the server's reading, which names the service of each result."""
    namer: ServiceNamer | None = None
    label: str = ""
    """The label under which ``named`` puts the service."""

    def named(self, row: Labels) -> dict[str, str] | None:
        """Return a result's labels with its service and callee, or None if the result is not used."""
        if self.namer is None:
            return dict(row)
        if self.origin is None:
            return _named_alert(row, self.namer, self.label)
        subject = self.origin.subject_of(row, self.namer)
        return subject and {self.label: subject[0], self.peer: subject[1]}

    @property
    def of_service(self) -> str:
        """The PromQL with one series per service, without the split by callee."""
        return self.promql.replace(f", {self.peer})", ")") if self.peer else self.promql


class TimeChunk(NamedTuple):
    """A time range whose samples are fetched and analyzed together."""

    from_s: int
    to_s: int
    """Time of the last sample, inclusive."""


def split_in_half(stretch: TimeChunk, step_s: int) -> tuple[TimeChunk, TimeChunk] | None:
    """Split a time chunk that is too large for one query, or return None if it is too short."""
    steps = (stretch.to_s - stretch.from_s) // step_s
    if steps < MIN_CHUNK_STEPS:
        return None
    middle_s = stretch.from_s + steps // 2 * step_s
    return TimeChunk(stretch.from_s, middle_s), TimeChunk(middle_s + step_s, stretch.to_s)


class QueryPlan(NamedTuple):
    """All the queries of a backtest, with their step and time chunks."""

    label: str
    """The label that names most services. Every result has its service under this label."""
    queries: tuple[BacktestQuery, ...]
    step_s: int
    stretches: tuple[TimeChunk, ...]
    left_out: int
    """Number of candidate metrics omitted because of the limits."""
    beside: tuple[BacktestQuery, ...] = ()
    """Additional queries for firing alerts and service start times."""


def sample_count_query(names: Sequence[str]) -> str:
    """Return a query for the number of samples per hour, using a metric with few series."""
    name = "up" if "up" in names else names[0]
    return f"max(count_over_time({selector(name)}{window(3_600)}))"


def calls_queries(names: Collection[str]) -> list[tuple[str, str, str]]:
    """Return the queries for the call graph, each with its caller and callee labels."""
    return [
        (f"count by ({caller}, {callee}) (last_over_time({name}[1h]))", caller, callee)
        for name, caller, callee in _CALLS
        if name in names
    ]


def plan_backtest(reading: ServerReading, span: TimeChunk, sample_s: float) -> QueryPlan:
    """Choose the queries, the step and the time chunks, given the scrape interval in seconds."""
    namer, rows = reading.namer, reading.inventory.rows
    label = reading.label

    def subjects(query: SeriesQuery) -> set[tuple[str, str, str]]:
        found = (query.subject_of(it, namer) for it in rows.get(query.source, ()))
        return {(query.metric, *it) for it in found if it}

    needed = [*reading.queries, *_transaction_queries(reading)]
    chosen, signals = list(needed), {it for one in needed for it in subjects(one)}
    for query in reading.other_queries:
        if len(signals | subjects(query)) <= MAX_SERIES:
            chosen.append(query)
            signals |= subjects(query)
    series = max(1, len(signals))
    step_s = choose_step(series, span.to_s - span.from_s, sample_s)

    def planned(query: SeriesQuery) -> BacktestQuery:
        promql = reading.with_window(query.promql, [query.source], step_s)
        peer = "callee" if query.peer_keys else ""
        return BacktestQuery(query.metric, promql, query.is_rate, peer, query, namer, label)

    # The range includes alerts that fired between two steps.
    firing = f'last_over_time(ALERTS{{alertstate="firing"}}{window(step_s)})'
    keys = (*namer.service_labels, *labels.REPLICA, *labels.SCOPE, *labels.WORKLOAD)
    by = reading.inventory.syntax.listed(("alertname", "severity", "persistentvolumeclaim", *keys))
    alerts = BacktestQuery(ALERTS, f"count by {by} ({firing})", namer=namer, label=label)
    return QueryPlan(
        label,
        tuple(map(planned, chosen)),
        step_s,
        tuple(split_into_chunks(span, step_s, series)),
        len(needed) + len(reading.other_queries) - len(chosen),
        (alerts, *map(planned, reading.start_queries())),
    )


def _transaction_queries(reading: ServerReading) -> Iterator[SeriesQuery]:
    for exporter in STORE_EXPORTERS.all.values():
        name = exporter.transaction_metric
        if exporter in reading.exporters and name in reading.inventory.names:
            checks = exporter(reading.fleet)
            promql = f"max by {checks.server_labels()} (last_over_time({name}{WINDOW}))"
            yield SeriesQuery(
                TRANSACTION_AGE, promql, checks.anchors[0], Subject.STORE, keys=(checks.type,)
            )


def _named_alert(row: Labels, namer: ServiceNamer, label: str) -> dict[str, str]:
    """Return an alert's labels with the service that it is about, or outside production with ``OBJECTION``."""
    if why := namer.objection(row):
        return {**row, OBJECTION: why}
    claim = row.get("persistentvolumeclaim", "")
    instance = row.get("instance", "")
    is_of_workload = first_value(row, (*labels.POD, *labels.WORKLOAD))
    names = (
        namer.claimant(claim, row) if claim else "",
        namer.application(row),
        namer.workload(row) if is_of_workload else "",
        namer.backend(row, ("exported_service", "service")),
        *(namer.store_at(instance), namer.target(instance)),
    )
    service = next(filter(namer.is_monitored, names), "")
    return {**row, label: service} if service else dict(row)


def choose_step(series: int, span_s: int, sample_s: float) -> int:
    """Return the smallest query step, in seconds, that suits the scrape interval and sample limit."""
    fitting = (
        it for it in STEPS_S if it >= 0.9 * sample_s and series * span_s / it <= MAX_TOTAL_SAMPLES
    )
    return next(fitting, STEPS_S[-1])


def split_into_chunks(span: TimeChunk, step_s: int, series: int) -> Iterator[TimeChunk]:
    """Split a time range into chunks that are each small enough for one Prometheus query.

    The boundaries are fixed, so that repeated backtests get the same chunks.
    """
    length_s = next(
        (
            it
            for it in CHUNK_LENGTHS_S
            if it // step_s <= MAX_POINTS_PER_SERIES and series * it // step_s <= MAX_CHUNK_SAMPLES
        ),
        CHUNK_LENGTHS_S[-1],
    )
    begin_s = span.from_s // length_s * length_s
    for from_s in range(begin_s, span.to_s + 1, length_s):
        first_s = max(from_s, math.ceil(span.from_s / step_s) * step_s)
        last_s = min(from_s + length_s - step_s, span.to_s // step_s * step_s)
        if first_s <= last_s:
            yield TimeChunk(first_s, last_s)
