"""A node's reports stay readable however much it observes at once."""

import asyncio

from engine.observe.telemetry.records import MAX_NAME, TraceSpan
from engine.observe.telemetry.samples import HealthCheckResult, HealthObservation
from engine.server.nodes.reporter import NodeTelemetryReporter
from engine.server.nodes.reports import MAX_REPORT_ITEMS, NodeTelemetryReport, read_report
from tests.cluster_harness import VERIFIER
from tests.memory_bus import MemoryBus
from tests.unit.remediation.actuator.fake_orchestrator import ManualClock
from tests.unit.server.nodes.test_reports import KEY
from tests.unit.server.nodes.test_reports import epoch_config as epoch_config
from tests.until import until


async def test_data_that_exceeds_one_report_is_split_into_several(epoch_config) -> None:
    bus, received = MemoryBus(), list[NodeTelemetryReport]()
    telemetry_reporter = NodeTelemetryReporter(epoch_config.cluster, "db1", KEY, ManualClock())
    await bus.subscribe(
        "seen.*", lambda _, raw: received.append(read_report(raw, epoch_config, VERIFIER))
    )
    for number in range(MAX_REPORT_ITEMS):
        telemetry_reporter.remember(
            TraceSpan(number, "stock", "G" * MAX_NAME, "a" * 32, "b" * 16, "", 1.0, False)
        )
    telemetry_reporter.see(HealthObservation(1, "stock", HealthCheckResult.HEALTHY))

    task = asyncio.create_task(telemetry_reporter.run(bus))
    await until(lambda: sum(len(it.spans) for it in received) == MAX_REPORT_ITEMS)
    task.cancel()

    assert [it.t for report in received for it in report.spans] == [*range(MAX_REPORT_ITEMS)]
    assert sum(len(it.seen) for it in received) == 1
    assert sorted({it.reported_ms for it in received}) == [it.reported_ms for it in received]
