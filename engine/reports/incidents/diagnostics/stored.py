"""Answers diagnostic queries from the files next to a ledger. Every function blocks."""

from collections.abc import Callable, Iterator
from pathlib import Path

from engine.core.codec import Malformed
from engine.core.paths import TELEMETRY_BUFFER_FILE_NAME
from engine.observe.checks.evidence.describe import occasion
from engine.observe.checks.evidence.model import EvidenceSnapshot
from engine.observe.checks.evidence.read.store import SnapshotStore
from engine.observe.checks.model import CheckReport
from engine.observe.telemetry.buffer import BufferedSecond, buffer_time_range, read_buffer
from engine.observe.telemetry.log_example_store import FILE_NAME as EXAMPLES_FILE_NAME
from engine.observe.telemetry.log_example_store import read_all_examples
from engine.reports.incidents.diagnostics.log_patterns import ExampleLookup, LogPatterns
from engine.reports.incidents.diagnostics.machine import (
    describe_reports,
    describe_snapshot,
    describe_status,
)
from engine.reports.incidents.diagnostics.metrics import MetricSummary
from engine.reports.incidents.diagnostics.period import BASELINE_MS, MAX_PERIOD_MS, Period
from engine.reports.incidents.diagnostics.traces import TraceSummary
from engine.reports.incidents.diagnostics.wording import date_time, when
from engine.stream.queries import (
    ChecksQuery,
    DiagnosticQuery,
    Diagnostics,
    HopQuery,
    InventoryQuery,
    KubernetesQuery,
    LogPatternsQuery,
    MetricsQuery,
    PeriodQuery,
    PromqlQuery,
    QueryFailed,
    RequestsQuery,
    SessionsQuery,
    SnapshotQuery,
    StatusQuery,
    TracesQuery,
    WalkQuery,
)
from engine.stream.state import ScreenState

MAX_RECORDS = 1_500_000
"""Number of telemetry records after which a query reads no older ones. They take a few seconds."""
CHUNK_S = 10
STATUS_VALID_S = 15
SNAPSHOT_VALID_MS = 900_000
MAX_SNAPSHOTS = 3


def recorded_diagnostics(ledger: Path, query: DiagnosticQuery, shown: ScreenState) -> Diagnostics:
    """Return the answer to ``query`` at the time of the replayed state ``shown``.

    Raises:
        QueryFailed: The data is not recorded.
    """
    match query:
        case StatusQuery():
            return stored_status(ledger, query, shown.at_ms)
        case ChecksQuery():
            return _recorded_checks(ledger, query, shown)
        case LogPatternsQuery():
            patterns = LogPatterns(query)
            period, gaps = read_period(ledger, query, patterns.add)
            return with_period(
                patterns.describe(period, stored_examples(ledger, query)), period, gaps
            )
        case MetricsQuery() | TracesQuery():
            return stored_summary(ledger, query)
        case SnapshotQuery():
            return saved_snapshots(ledger, query, shown.at_ms)
        case KubernetesQuery():
            raise QueryFailed(
                "Kubernetes objects can be read only while the engine runs. The recorded status "
                "of each service has the problems that Kubernetes reported"
            )
        case RequestsQuery():
            raise QueryFailed(
                "single requests are kept only while the engine runs. Use the stored traffic"
            )
        case WalkQuery() | HopQuery():
            raise QueryFailed("a walk tests the live system, so it cannot run on stored data")
        case InventoryQuery():
            raise QueryFailed("instances can be compared only while the engine runs")
        case SessionsQuery():
            raise QueryFailed(
                "sessions can be read only while the engine runs. Use the stored findings of checks"
            )
        case PromqlQuery():
            raise QueryFailed(
                "Prometheus can be queried only while the engine runs. Use the stored metrics"
            )


def stored_status(ledger: Path, query: StatusQuery, at_ms: int) -> Diagnostics:
    """Return the orchestrator's last status of a service up to ``at_ms``."""
    buffer, at_s = ledger.with_name(TELEMETRY_BUFFER_FILE_NAME), at_ms // 1_000
    try:
        seconds = read_buffer(buffer, at_s - STATUS_VALID_S, at_s - 1)
        fleets = [it.status for it in seconds if it.status is not None]
    except Malformed as error:
        return Diagnostics(missing=(str(error),))
    found = [it for fleet in fleets[-1:] for it in fleet.services if it.name == query.service]
    if not found:
        return Diagnostics(missing=(f"No orchestrator reports the status of {query.service}.",))
    return Diagnostics(tuple(describe_status(found[0], at_ms)))


def stored_summary(ledger: Path, query: MetricsQuery | TracesQuery) -> Diagnostics:
    """Return the metrics or the traced operations of a period.

    Raises:
        QueryFailed: No telemetry of that period is stored.
    """
    summary = MetricSummary(query) if isinstance(query, MetricsQuery) else TraceSummary(query)
    period, gaps = read_period(ledger, query, summary.add)
    return with_period(summary.describe(period), period, gaps)


def read_period(
    ledger: Path, query: PeriodQuery, add: Callable[[BufferedSecond], None]
) -> tuple[Period, tuple[str, ...]]:
    """Pass the telemetry of a period and its baseline to ``add``. Return what was read and what was not.

    Raises:
        QueryFailed: The period is invalid, or none of its telemetry is stored.
    """
    if not 0 < query.to_ms - query.from_ms <= MAX_PERIOD_MS:
        raise QueryFailed(f"the period must be between 1 ms and {MAX_PERIOD_MS // 60_000} min long")
    buffer = ledger.with_name(TELEMETRY_BUFFER_FILE_NAME)
    from_s, to_s = query.from_ms / 1_000, query.to_ms / 1_000
    try:
        first_s, last_s = buffer_time_range(buffer)
        if to_s < first_s or from_s > last_s:
            stored = f"{date_time(1_000 * first_s)} to {date_time(1_000 * last_s)}"
            raise QueryFailed(f"no telemetry of that period is stored, only of {stored}")
        oldest_s = int(max(first_s, from_s - BASELINE_MS / 1_000))
        start_s, records = int(min(to_s, last_s)) + 1, 0
        # The newest data comes first, so that the limit cuts off the baseline.
        while start_s > oldest_s and records < MAX_RECORDS:
            end_s, start_s = start_s - 1, max(oldest_s, start_s - CHUNK_S)
            for second in read_buffer(buffer, start_s, end_s):
                records += len(second.points) + len(second.logs) + len(second.spans)
                add(second)
    except Malformed as error:
        raise QueryFailed(str(error)) from None
    period = Period(start_s, max(from_s, start_s), to_s)
    gaps = [] if period.has_baseline else ["No earlier telemetry was read for a comparison."]
    if to_s - last_s > STATUS_VALID_S:
        gaps.append(f"The stored telemetry ends at {date_time(1_000 * last_s)}.")
    return period, tuple(gaps)


def with_period(found: Diagnostics, period: Period, gaps: tuple[str, ...]) -> Diagnostics:
    """Return ``found`` under a heading that names its period, with the gaps in the telemetry."""
    return Diagnostics((period.heading, *found.lines), (*gaps, *found.missing))


def stored_examples(ledger: Path, query: LogPatternsQuery) -> ExampleLookup:
    """Return a lookup of the real log lines that were stored with the incidents of a period."""
    examples = {
        (it.service, it.template): it
        for it in read_all_examples(ledger.with_name(EXAMPLES_FILE_NAME))
        if query.from_ms <= it.at_ms <= query.to_ms
    }
    return lambda service, template: examples.get((service, template))


def saved_snapshots(ledger: Path, query: SnapshotQuery, at_ms: int) -> Diagnostics:
    """Return the first snapshots of an incident up to ``at_ms``, or else the newest recent one."""
    found = list(_snapshots(ledger, at_ms, query.incident))
    found = found[::-1][:MAX_SNAPSHOTS] if query.incident else found[:1]
    if not found:
        return Diagnostics(missing=("No snapshot of processes was saved at that time.",))
    lines: list[str] = []
    for it in found:
        lines.append(f"Snapshot of {when(it.at_ms, at_ms)}, saved {occasion(it)} ({it.incident}):")
        lines += [f"  {line}" for line in describe_snapshot(it, query)]
    return Diagnostics(tuple(lines))


def _snapshots(ledger: Path, at_ms: int, incident: str = "") -> Iterator[EvidenceSnapshot]:
    """Yield the snapshots of an incident, or else all recent ones, newest first."""
    found = (it for _, it in SnapshotStore(ledger.parent).read() if it.at_ms <= at_ms)
    for it in sorted(found, key=lambda it: -it.at_ms):
        if it.incident == incident if incident else at_ms - it.at_ms <= SNAPSHOT_VALID_MS:
            yield it


def _recorded_checks(ledger: Path, query: ChecksQuery, shown: ScreenState) -> Diagnostics:
    """Return the findings of the open incidents, the warnings, and those incidents' snapshots."""
    rows = [it for it in (shown.incident, *shown.beside.values()) if it and not it.closed_ms]
    lines = [
        f"Finding of {it.key}, {it.finding.check}: {it.finding.statement}"
        for it in rows
        if it.finding is not None
    ]
    lines += [
        f"WARNING {it.check} ({it.service or 'host'}; since {when(it.since_ms, shown.at_ms)}): "
        f"{it.statement}"
        for it in shown.warnings.values()
        if not query.service or it.service in ("", query.service)
    ]
    reports: dict[str, CheckReport] = {}
    for it in _snapshots(ledger, shown.at_ms):
        if it.node not in reports and any(it.incident == row.key for row in rows):
            reports[it.node] = CheckReport(
                at_ms=it.at_ms, findings=it.findings, collectors=it.unavailable, node=it.node
            )
    saved = describe_reports(reports.values(), query.service, shown.at_ms)
    note = (
        "Checks cannot run on recorded data. Only warnings and the findings that were saved with "
        "an open incident are known."
    )
    return Diagnostics((*lines, *saved.lines), (note, *(saved.missing if reports else ())))
