"""A data directory with a recorded crash of ``payments``, whose log lines all contain a marker."""

from contextlib import closing
from pathlib import Path

from msgspec.structs import replace

from engine.core.paths import DataPaths
from engine.core.types import ChangeKind, HypothesisEvidence, SignalId, SignalKind
from engine.observe.checks.evidence.model import (
    EvidenceSnapshot,
    Peer,
    ProcessState,
    ServiceEvidence,
    SnapshotTrigger,
    StackFrame,
    StackGroup,
    encode_snapshot,
)
from engine.observe.checks.evidence.read.store import SnapshotStore
from engine.observe.checks.evidence.stacks import SLOW_LOG
from engine.observe.telemetry.buffer import TelemetryBuffer
from engine.observe.telemetry.log_example_store import FILE_NAME, LogExampleStore
from engine.observe.telemetry.log_examples import LogExample
from engine.observe.telemetry.records import LogRecord, MetricKind, MetricPoint, TraceSpan
from engine.reports.incidents.recorded_details import DetailKind
from engine.reports.incidents.state_history import StateHistory
from engine.stream.queries import LogEntry, RouteTraffic, ServiceDetails
from engine.stream.state import Health, LinkRow, ScreenState, ServiceRow
from tests.cluster_harness import CHECKOUT, DIAGNOSIS, PAYMENTS, ClusterHarness, restart
from tests.example_changes import entry, store
from tests.unit.incidents.postmortem.incident_ledgers import BEGAN_MS, CRASH, write_ledger

MARKER = "zebra"
TEMPLATE = f"{MARKER} refused” by <address> {MARKER}"
"""It has a closing quotation mark, as if to end the quotation in which a brief shows it."""
LINE = f"{MARKER} refused by 10.0.0.7:5432 password=hunter22"
OPEN_MS = BEGAN_MS + 4_500
"""A time at which the incident is diagnosed, but not yet fixed."""
END_MS = BEGAN_MS + 40_000
ENVIRONMENT = entry(
    "payments",
    BEGAN_MS - 20_000,
    kind=ChangeKind.ENVIRONMENT,
    diff="--- env\n+++ env\n@@ -1 +1 @@\n-DB_HOST=db1.internal\n+DB_HOST=db2.internal\n",
)
LATER_CHANGE = entry("orders", BEGAN_MS + 30_000)


def write_recording(root: Path) -> DataPaths:
    """Write the files that an engine would leave behind."""
    paths = DataPaths(root).make()
    harness = ClusterHarness()
    harness.open()
    evidence = HypothesisEvidence(SignalId(PAYMENTS, SignalKind.LOGS), 6_000, TEMPLATE)
    suspect = replace(CRASH.hypotheses[0], evidence=(evidence,))
    harness.submit(DIAGNOSIS, replace(CRASH, hypotheses=(suspect,)))
    harness.run_to_acted(restart())
    harness.recover()
    ledger = write_ledger(harness, paths.engine)
    store(paths.change_log, ENVIRONMENT, LATER_CHANGE)
    with closing(StateHistory(paths.state_history)) as history:
        for at_ms in range(BEGAN_MS - 120_000, END_MS + 1, 1_000):
            history.see(state_at(at_ms), at_ms * 1_000_000)
        lines = [LogEntry(BEGAN_MS, "info", f"{MARKER} ready"), LogEntry(BEGAN_MS, "error", LINE)]
        lines += [LogEntry(BEGAN_MS + it, "info", f"{MARKER} retry {it}") for it in range(50)]
        history.keep_detail(DetailKind.LOG, "payments", BEGAN_MS + 1_000, lines)
        routes = (RouteTraffic("GET /", 5, 0), RouteTraffic("POST /pay", 2, 1, 250))
        details = ServiceDetails("payments", routes)
        history.keep_detail(DetailKind.SERVICE, "payments", BEGAN_MS + 1_000, details)
    with closing(TelemetryBuffer(paths.telemetry_buffer)) as buffer:
        for at_ms in range(BEGAN_MS - 300_000, END_MS, 1_000):
            buffer.take(_telemetry(at_ms), at_ms)
    with closing(LogExampleStore(ledger.with_name(FILE_NAME))) as examples:
        line = f"{MARKER} refused by 10.0.0.7:5432"
        example = LogExample(service="payments", template=TEMPLATE, at_ms=BEGAN_MS, line=line)
        examples.save(CHECKOUT, example)
    SnapshotStore(paths.engine).save(encode_snapshot(_snapshot()))
    return paths


def state_at(at_ms: int) -> ScreenState:
    is_failing = BEGAN_MS - 10_000 <= at_ms < BEGAN_MS + 20_000
    health, errors = (Health.BROKEN, 1.0) if is_failing else (Health.OK, 0.0)
    rows = [
        ServiceRow("orders", Health.OK, "1.0.0", 7, 0.0, 0.0, 0.0),
        ServiceRow("payments", health, "1.0.0", 8, 7.0, errors, 20.0),
    ]
    return ScreenState(
        at_ms=at_ms,
        services={it.name: it for it in rows},
        links={"orders>payments": LinkRow("orders", "payments", 7.0, errors, 20.0)},
        notices=(f"payments fails (“{TEMPLATE}”)",),
    )


def _telemetry(at_ms: int) -> list[MetricPoint | LogRecord | TraceSpan]:
    at_s, is_failing = at_ms / 1_000, at_ms >= BEGAN_MS - 10_000
    records: list[MetricPoint | LogRecord | TraceSpan] = [
        MetricPoint(at_s, "payments", "open_files", 900.0 if is_failing else 20.0),
        # The counter is reset once a minute, which is no change of its rate.
        MetricPoint(at_s, "orders", "requests_total", 3 * (at_s % 60), MetricKind.COUNTER),
        LogRecord(at_s, "orders", "error", f"{MARKER} routine error"),
        TraceSpan(at_s, "orders", "list", "t", "s", "", 5.0, error=False),
        TraceSpan(at_s, "orders", "charge", "t", "s", "", 5.0, is_failing, f"{MARKER} timeout"),
    ]
    if at_ms < BEGAN_MS - 50_000:
        records.append(LogRecord(at_s, "orders", "info", f"{MARKER} job done"))
    if is_failing:
        records.append(LogRecord(at_s, "payments", "error", TEMPLATE))
    if at_ms > OPEN_MS:
        records.append(LogRecord(at_s, "payments", "error", f"{MARKER} afterwards"))
    return records


def _snapshot() -> EvidenceSnapshot:
    worker = ProcessState(pid=8, name="php", state="sleeping", waits_for=(Peer("10.0.0.7:5432"),))
    frames = (StackFrame(MARKER, "pay.php", 3),)
    stack = StackGroup(tool=SLOW_LOG, frames=frames, threads=1, pids=(8,))
    return EvidenceSnapshot(
        at_ms=BEGAN_MS + 2_000,
        trigger=SnapshotTrigger.INCIDENT_OPENED,
        incident=CHECKOUT,
        services=(ServiceEvidence(service="payments", processes=(worker,), stacks=(stack,)),),
    )
