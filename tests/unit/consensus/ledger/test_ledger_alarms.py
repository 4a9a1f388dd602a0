"""The alarms about the engine's ledger and its disk last as long as entries are missing."""

from msgspec.structs import replace

from engine.outputs.notify.engine_status import EngineStatusReport
from engine.outputs.notify.self_monitoring import (
    BROKEN_STARTUP_GRACE_MS,
    NO_UPGRADE,
    FailingService,
    Observed,
    SelfMonitor,
)

HEALTHY = EngineStatusReport(at_ms=1_000, fleet="shop", cluster="ab", epoch=0)
CATCHING_UP = replace(HEALTHY, at_ms=3_000, entries_missing=True)


def test_the_disk_alarm_lasts_until_the_ledger_is_complete() -> None:
    alarms = SelfMonitor()
    (raised,) = alarms.step(replace(HEALTHY, disk="the disk is full"), 0, 0)

    assert alarms.step(CATCHING_UP, 0, 1) == (raised,)
    assert alarms.step(HEALTHY, 0, 2) == ()


def test_a_ledger_fault_is_one_alarm_that_survives_a_restart() -> None:
    alarms = SelfMonitor()
    (first,) = alarms.step(replace(HEALTHY, ledger="cannot write", entries_missing=True), 0, 0)
    (second,) = alarms.step(replace(CATCHING_UP, ledger="stopped receiving entries"), 0, 1)

    assert (second.id, second.kind, second.why) == (first.id, "ledger", "stopped receiving entries")
    restarted = SelfMonitor([second])
    assert restarted.step(CATCHING_UP, 0, 2) == (second,)
    assert restarted.step(HEALTHY, 0, 3) == ()


def test_catching_up_alone_pages_nobody() -> None:
    assert SelfMonitor().step(CATCHING_UP, 0, 0) == ()


def test_a_service_that_fails_while_the_upgrade_is_pending_is_named_in_a_page() -> None:
    alarms, pending = SelfMonitor(), replace(HEALTHY, awaits_upgrade=True)
    observed = Observed(failing=(FailingService("web", "unhealthy"),))
    assert alarms.step(pending, 0, 0) == ()
    assert alarms.step(pending, 0, 1, observed) == ()

    (alarm,) = alarms.step(pending, 0, 1 + BROKEN_STARTUP_GRACE_MS, observed)

    assert NO_UPGRADE in alarm.why
    assert "web" in alarm.why
