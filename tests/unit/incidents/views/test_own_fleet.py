"""What the UI shows for a user's own fleet: what is unknown, why, and the exact actions."""

import pytest
from msgspec.structs import replace

from engine.consensus.cluster.policy import Automation, Rules
from engine.core.lifecycle import NOT_RUN_YET, ProcessLifecycle, ProcessLifecycleState
from engine.core.types import (
    Anomaly,
    FaultKind,
    Hypothesis,
    IncidentDiagnosed,
    IncidentOpened,
    InstanceId,
    Policy,
    ServiceName,
    SignalId,
    SignalKind,
)
from engine.core.types import ChangeInitiator as Who
from engine.integrations.command.binding import CommandBinding
from engine.integrations.supervisord.binding import Supervisord
from engine.observe.fleet.manifest import FleetStatus, ServiceStatus
from engine.observe.telemetry.cadence import UNDECLARED
from engine.observe.telemetry.samples import (
    USERS,
    AlertObservation,
    HealthCheckResult,
    HealthObservation,
    LinkObservation,
    StatusObservation,
)
from engine.observe.telemetry.sliding_window import SlidingWindow
from engine.reports.incidents.views import Projection
from engine.stream.service_status import with_service_status
from engine.stream.state import Health
from tests.cluster_harness import AGENTS, ANOMALY, DIAGNOSIS, MANIFEST, ClusterHarness, restart

NOW_MS = 1_800_000_000_000
ORDERS, PAYMENTS = ServiceName("orders"), ServiceName("payments")
RESOURCES = {
    ORDERS: Supervisord("/run/supervisor.sock", "orders"),
    PAYMENTS: CommandBinding(("/opt/pay", "status"), ("/opt/pay", "restart", "all of it")),
}


def test_an_unconfigured_source_is_named_with_the_reason_and_the_swarm_is_healthy() -> None:
    window = SlidingWindow(MANIFEST, cadence=UNDECLARED)
    projection = Projection(ClusterHarness().state_machine, window, RESOURCES)
    process_instance = InstanceId(7, 5, "1")
    for second in range(10):
        status = FleetStatus((ServiceStatus(ORDERS, True, process_instance),))
        window.add(StatusObservation(NOW_MS + 1_000 * second, status))

    state = projection.state(NOW_MS + 9_500)

    assert not window.is_stale(NOW_MS + 9_500)
    assert state.notices[:2] == (
        "no status for gateway, catalog, cart and 3 more: no orchestrator is configured",
        "no status for payments: the orchestrator is not responding",
    )
    assert state.services["orders"].health is Health.OK
    assert (state.services["cart"].health, state.services["cart"].note) == (
        Health.UNKNOWN,
        "no status",
    )


def test_what_an_orchestrator_has_started_again_reports_why_it_exited() -> None:
    window = SlidingWindow(MANIFEST, cadence=UNDECLARED)
    process_instance = InstanceId(7, NOW_MS, "1")
    status = ServiceStatus(ORDERS, True, process_instance, restarts=1, last_exit="out of memory")
    window.add(StatusObservation(NOW_MS + 1_000, FleetStatus((status,))))

    row = (
        Projection(ClusterHarness().state_machine, window).state(NOW_MS + 1_500).services["orders"]
    )

    assert (row.health, row.note) == (Health.OK, "restarted after out of memory")


@pytest.mark.parametrize(
    ("answers", "health"), [((), Health.WARN), ((HealthCheckResult.SILENT,), Health.BROKEN)]
)
def test_a_service_stopped_by_a_signal_is_not_shown_as_healthy(
    answers: tuple[HealthCheckResult, ...], health: Health
) -> None:
    window = SlidingWindow(MANIFEST, cadence=UNDECLARED)
    for second, answer in enumerate(answers):
        window.add(HealthObservation(NOW_MS + second, ORDERS, answer))
    status = ServiceStatus(ORDERS, True, InstanceId(7, NOW_MS - 9_000_000, "1"), halted=True)
    window.add(StatusObservation(NOW_MS + 1_000, FleetStatus((status,))))

    row = (
        Projection(ClusterHarness().state_machine, window).state(NOW_MS + 1_500).services["orders"]
    )

    assert (row.health, row.note) == (health, "suspended by a signal")


@pytest.mark.parametrize(
    ("life", "alive", "health", "note"),
    [
        (
            ProcessLifecycle(ProcessLifecycleState.STOPPED, NOW_MS, Who.PERSON),
            False,
            Health.WARN,
            "stopped manually",
        ),
        (
            ProcessLifecycle(ProcessLifecycleState.RESTARTED, NOW_MS, Who.PERSON),
            True,
            Health.WARN,
            "started manually just now; grace period until 08:00:25 UTC",
        ),
        (
            ProcessLifecycle(ProcessLifecycleState.DEAD, NOW_MS),
            False,
            Health.BROKEN,
            "exited: code 3",
        ),
    ],
)
def test_manual_work_is_shown_as_such(
    life: ProcessLifecycle, alive: bool, health: Health, note: str
) -> None:
    window = SlidingWindow(MANIFEST, cadence=UNDECLARED)
    status = ServiceStatus(ORDERS, alive, InstanceId(7, NOW_MS, "1"), "code 3", life=life)
    window.add(StatusObservation(NOW_MS + 1_000, FleetStatus((status,))))

    row = (
        Projection(ClusterHarness().state_machine, window).state(NOW_MS + 1_500).services["orders"]
    )

    assert (row.health, row.note) == (health, note)
    assert bool(row.worked_on) == (health is Health.WARN)


@pytest.mark.parametrize(
    ("is_job", "pages_fail", "health", "note"),
    [
        (True, True, Health.OK, "completed"),
        (False, False, Health.WARN, "not running: exited, code 0"),
        (False, True, Health.BROKEN, "not running: exited, code 0"),
    ],
)
def test_only_a_job_that_exited_cleanly_is_shown_as_done(
    is_job: bool, pages_fail: bool, health: Health, note: str
) -> None:
    services = tuple(replace(it, job=is_job and it.name == ORDERS) for it in MANIFEST.service)
    window = SlidingWindow(replace(MANIFEST, service=services), cadence=UNDECLARED)
    ended = ProcessLifecycle(ProcessLifecycleState.ENDED, NOW_MS)
    status = ServiceStatus(ORDERS, False, InstanceId(7, NOW_MS, "1"), "code 0", life=ended)
    window.add(StatusObservation(NOW_MS + 1_000, FleetStatus((status,))))
    window.add(LinkObservation(NOW_MS, USERS, "gateway", requests=0, errors=0))
    window.add(
        LinkObservation(NOW_MS + 1_000, USERS, "gateway", requests=1, errors=int(pages_fail))
    )

    row = (
        Projection(ClusterHarness().state_machine, window).state(NOW_MS + 1_500).services["orders"]
    )

    assert (row.health, row.note) == (health, note)


def test_work_that_was_never_begun_is_not_called_done() -> None:
    window = SlidingWindow(MANIFEST, cadence=UNDECLARED)
    process_instance = InstanceId(7, 0, "")
    status = ServiceStatus(
        ORDERS,
        False,
        process_instance,
        NOT_RUN_YET,
        life=ProcessLifecycle(ProcessLifecycleState.ENDED, 0),
    )
    window.add(StatusObservation(NOW_MS + 1_000, FleetStatus((status,))))

    row = (
        Projection(ClusterHarness().state_machine, window).state(NOW_MS + 1_500).services["orders"]
    )

    assert (row.health, row.note) == (Health.OK, "has not run yet")


def test_a_failing_site_names_the_starting_service_that_explains_it_and_until_when() -> None:
    window = SlidingWindow(MANIFEST, cadence=UNDECLARED)
    before = ProcessLifecycle(ProcessLifecycleState.STARTING, NOW_MS - 9_000_000, up_ms=1)
    restarted = ProcessLifecycle(
        ProcessLifecycleState.RESTARTED, NOW_MS + 58_000, Who.PERSON, up_ms=NOW_MS + 59_000
    )
    for requests, failed in ((1, 0), (2, 0), (3, 1), (4, 2)):
        at_ms = NOW_MS + 20_000 * requests
        life = restarted if failed else before
        runs = (
            ServiceStatus(ORDERS, True, InstanceId(8, 1, "1"), life=before),
            ServiceStatus(PAYMENTS, True, InstanceId(7, life.since_ms, "1"), life=life),
        )
        window.add(StatusObservation(at_ms - 1, FleetStatus(runs)))
        window.add(LinkObservation(at_ms, USERS, ORDERS, requests, failed, 0, 80 * requests))

    row = (
        Projection(ClusterHarness().state_machine, window).state(NOW_MS + 81_000).services["orders"]
    )

    whose = "payments was started manually 20 s ago; grace period until 08:01:23 UTC"
    assert (row.health, row.note) == (Health.WARN, f"user requests fail because {whose}")


def test_the_reason_for_waiting_on_an_orchestrator_is_shown_instead_of_a_plan() -> None:
    harness = ClusterHarness()
    harness.open()
    crashed = Hypothesis(PAYMENTS, FaultKind.CRASH, 900, ())
    harness.submit(DIAGNOSIS, IncidentDiagnosed(harness.incident.key, 1, (crashed,)))
    window = SlidingWindow(MANIFEST, cadence=UNDECLARED)
    life = ProcessLifecycle(ProcessLifecycleState.DEAD, NOW_MS, again=True)
    status = ServiceStatus(PAYMENTS, False, InstanceId(7, NOW_MS, "1"), "code 3", life=life)
    window.add(StatusObservation(NOW_MS + 1_000, FleetStatus((status,))))

    row = Projection(harness.state_machine, window).state(NOW_MS + 1_500).incident

    assert row is not None
    why = "payments is not restarted because its orchestrator is already restarting it"
    assert row.plan == f"none yet: {why}"


def test_calls_and_alerts_give_the_health_of_a_service_without_a_status() -> None:
    window = SlidingWindow(MANIFEST, cadence=UNDECLARED)
    for second in range(8):
        at_ms = NOW_MS + 1_000 * second
        window.add(
            LinkObservation(at_ms, "orders", "payments", requests=10 * second, errors=5 * second)
        )
        window.add(LinkObservation(at_ms, "gateway", "orders", requests=10 * second))
    window.add(AlertObservation(NOW_MS, "cart", "a", firing=True))

    rows = Projection(ClusterHarness().state_machine, window).state(NOW_MS + 7_500).services

    assert (rows["payments"].health, rows["payments"].errors) == (Health.BROKEN, 0.5)
    assert rows["orders"].health is Health.OK
    assert (rows["cart"].health, rows["cart"].note) == (Health.WARN, "alert firing")


def test_an_alert_makes_a_dead_service_no_better() -> None:
    window = SlidingWindow(MANIFEST, cadence=UNDECLARED)
    window.add(StatusObservation(NOW_MS, FleetStatus((ServiceStatus(ORDERS, False, None),))))
    window.add(AlertObservation(NOW_MS, "orders", "a", firing=True))

    row = Projection(ClusterHarness().state_machine, window).state(NOW_MS + 500).services["orders"]

    assert (row.health, row.note) == (Health.BROKEN, "not running")


def test_a_plan_that_waits_for_approval_shows_the_very_command() -> None:
    harness = ClusterHarness(rules=Rules(automation=Automation(low=Policy.ASK)))
    harness.open()
    harness.propose(restart())
    harness.accept(*AGENTS[:3])

    row = (
        Projection(harness.state_machine, SlidingWindow(MANIFEST), RESOURCES).state(NOW_MS).incident
    )

    assert row is not None
    assert row.needs_approval
    assert row.plan.endswith(": /opt/pay restart 'all of it'")


def test_a_notice_of_what_is_only_observed_shows_the_very_command_too() -> None:
    harness = ClusterHarness(rules=Rules(automation=Automation(low=Policy.OBSERVE)))
    harness.open()
    harness.propose(restart())
    harness.accept(*AGENTS[:3])

    window = SlidingWindow(MANIFEST, cadence=UNDECLARED)
    notices = Projection(harness.state_machine, window, RESOURCES).state(NOW_MS).notices

    (notice,) = [it for it in notices if "is observe-only" in it]
    assert "/opt/pay restart 'all of it'" in notice


def test_a_service_that_fails_its_users_is_broken_regardless_of_other_signals() -> None:
    window = SlidingWindow(MANIFEST, cadence=UNDECLARED)
    for requests, failed in ((1, 0), (2, 1), (3, 2)):
        window.add(
            LinkObservation(
                NOW_MS + 20_000 * requests, USERS, ORDERS, requests, failed, 0, 80 * requests
            )
        )
    now_ms = NOW_MS + 75_000
    run = ServiceStatus(ORDERS, True, InstanceId(7, 5, "1"))
    window.add(StatusObservation(now_ms, FleetStatus((run,))))

    row = Projection(ClusterHarness().state_machine, window).state(now_ms).services["orders"]

    assert (row.health, row.note) == (Health.BROKEN, "user probe fails")


def test_the_subject_of_an_open_incident_is_not_shown_as_healthy() -> None:
    harness, window = ClusterHarness(), SlidingWindow(MANIFEST, cadence=UNDECLARED)
    runs = tuple(
        ServiceStatus(it.name, True, InstanceId(7, NOW_MS - 9_000_000, "1"))
        for it in MANIFEST.service
    )
    window.add(StatusObservation(NOW_MS, FleetStatus(runs)))
    projection = Projection(harness.state_machine, window)
    assert projection.state(NOW_MS).services["payments"].health is Health.OK

    harness.submit_from_all(
        AGENTS[:2], IncidentOpened(harness.state_machine.next_key("payments"), (ANOMALY,))
    )

    row = with_service_status(projection.state(NOW_MS + 1)).services["payments"]
    assert (row.health, row.note) == (Health.WARN, "part of incident #1")


def test_a_service_that_fails_its_callers_stays_unhealthy_between_two_reports() -> None:
    window = SlidingWindow(MANIFEST, cadence=UNDECLARED)
    up = ServiceStatus(PAYMENTS, True, InstanceId(7, 5, "1"))
    for second in range(100):
        at_ms = NOW_MS + 1_000 * second
        window.add(StatusObservation(at_ms, FleetStatus((up,))))
        if second % 15 == 0:
            failed = max(0, second - 30)
            window.add(LinkObservation(at_ms, "orders", "payments", requests=second, errors=failed))
    projection = Projection(ClusterHarness().state_machine, window)

    assert projection.state(NOW_MS + 99_000).services["payments"].health is Health.BROKEN
    for second in range(100, 300):
        window.add(StatusObservation(NOW_MS + 1_000 * second, FleetStatus((up,))))
    assert projection.state(NOW_MS + 299_000).services["payments"].health is Health.OK


@pytest.mark.parametrize(("page", "shown"), [("gateway", "payments"), ("catalog", "catalog")])
def test_the_incident_that_users_feel_is_shown_first(page: str, shown: str) -> None:
    harness = ClusterHarness()
    for service in ("payments", "catalog"):
        anomaly = Anomaly(SignalId(ServiceName(service), SignalKind.LIVENESS), 0, 1_000, 3, 990)
        harness.submit_from_all(
            AGENTS[:2], IncidentOpened(harness.state_machine.next_key(service), (anomaly,))
        )
    window = SlidingWindow(MANIFEST, cadence=UNDECLARED)
    window.add(LinkObservation(NOW_MS, USERS, page, requests=1, errors=0))
    window.add(LinkObservation(NOW_MS + 1_000, USERS, page, requests=2, errors=1))

    state = Projection(harness.state_machine, window).state(NOW_MS + 1_500)

    assert state.incident is not None
    assert state.incident.key.startswith(f"shop/{shown}#")
    assert state.incident.hurts_users


@pytest.mark.parametrize("errors", [0, 1])
def test_nothing_is_shown_as_over_while_users_are_not_served(errors: int) -> None:
    harness = ClusterHarness()
    window = SlidingWindow(MANIFEST, cadence=UNDECLARED)
    projection = Projection(harness.state_machine, window)
    harness.run_to_acted(restart())
    harness.recover()
    projection.timelines.closed_ms[harness.incident.key] = NOW_MS
    window.add(LinkObservation(NOW_MS, USERS, "gateway", requests=1, errors=0))
    window.add(LinkObservation(NOW_MS + 1_000, USERS, "gateway", requests=2, errors=errors))

    assert (projection.state(NOW_MS + 1_500).incident is None) is bool(errors)
