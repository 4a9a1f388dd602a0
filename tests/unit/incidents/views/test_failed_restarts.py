"""After an unsuccessful restart, the advice is neither to restart again nor to wait."""

from engine.core.lifecycle import ProcessLifecycle, ProcessLifecycleState
from engine.core.types import (
    ChangeInitiator,
    FaultKind,
    Hypothesis,
    IncidentDiagnosed,
    IncidentStep,
    InstanceId,
    ServiceChangeKind,
    ServiceChangeObserved,
    ServiceName,
)
from engine.core.types import ChangeInitiator as Who
from engine.observe.fleet.manifest import FleetStatus, ServiceStatus
from engine.observe.telemetry.cadence import UNDECLARED
from engine.observe.telemetry.samples import USERS, LinkObservation, StatusObservation
from engine.observe.telemetry.sliding_window import SlidingWindow
from engine.reports.incidents.views.alarms import escalation_alarms
from tests.cluster_harness import CHECKOUT, DIAGNOSIS, MANIFEST, PAYMENTS, ClusterHarness

T = 1_800_000_000_000
POSTGRES = ServiceName("postgres")


def hanging(window: SlidingWindow, seconds: int, waits_for: tuple[ServiceName, ...] = ()) -> int:
    """Simulate payments hanging after a restart at ``T``: connections wait and users get no reply."""
    life = ProcessLifecycle(ProcessLifecycleState.RESTARTED, T, Who.PERSON, up_ms=T)
    for second in range(1, seconds + 1):
        status = ServiceStatus(
            PAYMENTS,
            True,
            InstanceId(7, T, ""),
            life=life,
            unanswered=5,
            waits_for=waits_for,
        )
        window.add(StatusObservation(T + 1_000 * second, FleetStatus((status,))))
    return T + 1_000 * seconds


def given_up() -> ClusterHarness:
    harness = ClusterHarness()
    harness.open()
    hang = Hypothesis(PAYMENTS, FaultKind.HANG, 940)
    harness.submit(DIAGNOSIS, IncidentDiagnosed(CHECKOUT, harness.attempt.number, (hang,)))
    for _ in range(harness.rules.limits.attempts):
        harness.elapse(IncidentStep.PLAN)
    return harness


def site() -> SlidingWindow:
    window = SlidingWindow(MANIFEST, cadence=UNDECLARED)
    for requests in (1, 2, 3):
        failed = max(0, requests - 1)
        at_ms = T - 30_000 * (3 - requests) - 1
        window.add(
            LinkObservation(at_ms, USERS, "gateway", requests, failed, busy_ms=5_000 * failed)
        )
    return window


def alarm_text(
    seconds: int, *, waits_for: tuple[ServiceName, ...] = (), harness: ClusterHarness
) -> str:
    window = site()
    now_ms = hanging(window, seconds, waits_for)
    (alarm,) = escalation_alarms(harness.state_machine, window, now_ms)
    return alarm.in_words


def test_a_starting_service_is_given_time_first() -> None:
    assert "is still starting" in alarm_text(5, harness=given_up())


def test_a_restart_that_has_not_helped_is_called_so_with_what_it_waits_for() -> None:
    text = alarm_text(15, waits_for=(POSTGRES,), harness=given_up())

    assert "restarted manually or by a deployment, but requests to it still hang" in text
    assert "check postgres, which payments is waiting for" in text


def test_what_was_changed_before_is_named() -> None:
    harness = given_up()
    assert "such as a plugin or a setting" in alarm_text(15, harness=harness)

    change = ServiceChangeObserved(
        POSTGRES, ServiceChangeKind.CONFIGURED, ChangeInitiator.PERSON, T - 60_000
    )
    harness.state_machine.lives[POSTGRES] = [change]

    assert alarm_text(15, harness=harness).endswith(
        "last change: somebody changed the configuration of postgres"
    )
