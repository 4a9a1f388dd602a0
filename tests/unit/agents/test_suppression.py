"""Manual restarts and deployments are suppressed, and real failures are detected as fast as before."""

import pytest
from msgspec.structs import replace

from engine.agents.diagnosis.service_ranking import rank
from engine.agents.planning.detect import detection
from engine.agents.planning.fixes import repair_planning
from engine.agents.planning.vote import diagnosis_role, prediction
from engine.agents.symptoms.suppression import is_plan_blocked, restart_block_reason
from engine.consensus.cluster.action_catalogue import plan as planned
from engine.core.lifecycle import (
    OrchestratorPhase,
    ProcessLifecycle,
    ProcessLifecycleState,
    track_lifecycle,
)
from engine.core.types import (
    AssessmentVerdict,
    FaultKind,
    Hypothesis,
    HypothesisEvidence,
    InstanceId,
    RestartService,
    ServiceName,
    SignalId,
    SignalKind,
)
from engine.core.types import ChangeInitiator as Who
from engine.observe.fleet.manifest import (
    CallSpec,
    FleetStatus,
    Manifest,
    ServiceSpec,
    ServiceStatus,
    Slo,
)
from engine.observe.platforms.observed_state import ObservedState
from engine.observe.telemetry.cadence import UNDECLARED
from engine.observe.telemetry.samples import (
    HealthCheckResult,
    HealthObservation,
    LinkObservation,
    StatusObservation,
)
from engine.observe.telemetry.sliding_window import SlidingWindow

WEB, STORE = ServiceName("web"), ServiceName("store")
FLEET = Manifest(
    "site",
    Slo("customers", 990, 1_000, 5_000),
    (ServiceSpec(WEB, "http", "1"), ServiceSpec(STORE, "postgres", "1")),
    (CallSpec(WEB, STORE, "tcp"), CallSpec("customers", WEB)),
)
T = 1_000_000_000
BEFORE = ProcessLifecycle(ProcessLifecycleState.STARTING, T - 3_600_000, up_ms=T - 3_600_000)
SEEN = HypothesisEvidence(SignalId(STORE, SignalKind.LIVENESS), 3_000)
CRASHED = Hypothesis(STORE, FaultKind.CRASH, 900, (SEEN,))


class Site:
    """A site whose pages depend on a datastore, simulated second by second."""

    def __init__(self, *, has_health: bool = True) -> None:
        self.has_health = has_health
        self.window = SlidingWindow(FLEET, cadence=UNDECLARED)
        self.now_ms = T
        self.failed = self.requests = 0
        self.run = 1
        self.pass_s(20)

    def pass_s(
        self,
        seconds: int,
        life: ProcessLifecycle = BEFORE,
        *,
        alive: bool = True,
        answer: HealthCheckResult = HealthCheckResult.HEALTHY,
    ) -> None:
        """Let time pass. All pages fail while the datastore does not respond."""
        for _ in range(seconds):
            self.now_ms += 1_000
            process_instance = InstanceId(self.run, life.since_ms, "")
            statuses = (
                ServiceStatus(WEB, True, InstanceId(9, T - 9_000_000, ""), life=BEFORE),
                ServiceStatus(STORE, alive, process_instance, life=life),
            )
            is_healthy = answer is HealthCheckResult.HEALTHY
            self.requests += 10
            self.failed += 0 if is_healthy else 10
            self.window.add(StatusObservation(self.now_ms, FleetStatus(statuses)))
            if self.has_health:
                self.window.add(HealthObservation(self.now_ms, STORE, answer, 5))
            self.window.add(
                HealthObservation(
                    self.now_ms,
                    WEB,
                    HealthCheckResult.HEALTHY if is_healthy else HealthCheckResult.UNWELL,
                    5,
                )
            )
            self.window.add(
                LinkObservation(
                    self.now_ms, "customers", WEB, requests=self.requests, errors=self.failed
                )
            )

    @property
    def alarm(self) -> str | None:
        found = detection.anomalies(self.window, FLEET, self.now_ms)
        return detection.incident_subject(found, FLEET)


def test_a_manual_restart_opens_no_incident_during_or_after_it() -> None:
    site = Site()
    for life, alive, seconds in (
        (ProcessLifecycle(ProcessLifecycleState.STOPPED, site.now_ms, Who.PERSON), False, 5),
        (
            ProcessLifecycle(
                ProcessLifecycleState.RESTARTED,
                site.now_ms + 5_000,
                Who.PERSON,
                up_ms=site.now_ms + 6_000,
            ),
            True,
            22,
        ),
    ):
        for _ in range(seconds):
            site.pass_s(1, life, alive=alive, answer=HealthCheckResult.REFUSED)
            assert site.alarm is None
    for _ in range(20):
        site.pass_s(1, life)
        assert site.alarm is None


def test_only_a_restart_by_a_person_is_described_as_manual() -> None:
    site = Site()
    for by, words in (
        (Who.PERSON, "it was restarted manually"),
        (Who.UNKNOWN, "it is still"),
        (Who.DEPLOYMENT, "it is still"),
    ):
        life = ProcessLifecycle(ProcessLifecycleState.RESTARTED, site.now_ms, by)
        site.pass_s(1, life, answer=HealthCheckResult.REFUSED)
        assert restart_block_reason(site.window, STORE, site.now_ms).startswith(words)


def test_a_start_that_never_completes_opens_an_incident_after_the_grace_period() -> None:
    site = Site()
    life = ProcessLifecycle(
        ProcessLifecycleState.RESTARTED, site.now_ms, Who.PERSON, up_ms=site.now_ms
    )
    site.pass_s(24, life, answer=HealthCheckResult.SILENT)
    assert site.alarm is None

    site.pass_s(6, life, answer=HealthCheckResult.SILENT)
    assert site.alarm == "customers"
    assert restart_block_reason(site.window, STORE, site.now_ms)

    site.pass_s(97, life, answer=HealthCheckResult.SILENT)

    assert site.alarm is not None
    assert not restart_block_reason(site.window, STORE, site.now_ms)


def test_a_new_release_that_fails_its_callers_is_noticed_once_it_serves() -> None:
    site = Site()
    life = ProcessLifecycle(
        ProcessLifecycleState.RESTARTED, site.now_ms, Who.DEPLOYMENT, up_ms=site.now_ms
    )
    site.pass_s(3, life, answer=HealthCheckResult.REFUSED)
    site.pass_s(2, life)
    for _ in range(8):
        site.pass_s(1, life)
        site.failed += 4
    site.pass_s(1, life)

    assert site.alarm == "customers"


@pytest.mark.parametrize("again", [False, True])
def test_a_crash_is_detected_at_once_even_if_something_restarts_the_service(again: bool) -> None:
    site = Site()

    site.pass_s(
        2,
        ProcessLifecycle(ProcessLifecycleState.DEAD, site.now_ms, again=again),
        alive=False,
        answer=HealthCheckResult.REFUSED,
    )

    assert site.alarm is not None


def test_a_crash_between_two_checks_is_recorded_but_a_restart_is_not() -> None:
    for life, gone in (
        (
            ProcessLifecycle(
                ProcessLifecycleState.STARTING, T + 20_500, Who.ORCHESTRATOR, again=True
            ),
            2,
        ),
        (ProcessLifecycle(ProcessLifecycleState.RESTARTED, T + 20_500, Who.PERSON), 0),
    ):
        site = Site()
        site.run = 2
        site.pass_s(1, life)
        assert site.window.dead_for(STORE, site.now_ms, back_ms=5_000)[0] == gone


def test_a_manually_stopped_service_raises_an_alarm_only_when_its_callers_keep_failing() -> None:
    site = Site()
    life = ProcessLifecycle(ProcessLifecycleState.STOPPED, site.now_ms, Who.PERSON)
    site.pass_s(19, life, alive=False, answer=HealthCheckResult.REFUSED)
    assert site.alarm is None

    site.pass_s(6, life, alive=False, answer=HealthCheckResult.REFUSED)

    assert site.alarm == "customers"
    found = detection.anomalies(site.window, FLEET, site.now_ms)
    assert not [it for it in found if it.signal.service == STORE]


@pytest.mark.parametrize("has_health", [False, True])
def test_callers_of_a_manually_stopped_service_are_not_restarted(
    has_health: bool,
) -> None:
    site = Site(has_health=has_health)
    life = ProcessLifecycle(ProcessLifecycleState.STOPPED, site.now_ms, Who.PERSON)
    site.pass_s(140, life, alive=False, answer=HealthCheckResult.REFUSED)
    now_ms = site.now_ms

    found = rank(site.window, FLEET, now_ms).hypotheses

    assert found[0].service == STORE
    assert not repair_planning.plan(found, site.window, FLEET, now_ms, now_ms + 30_000, frozenset())


# --- plans ------------------------------------------------------------------------------------------


@pytest.mark.parametrize(
    ("life", "alive", "why"),
    [
        (
            ProcessLifecycle(ProcessLifecycleState.DEAD, T + 20_000, again=True),
            False,
            "already restarting it",
        ),
        (ProcessLifecycle(ProcessLifecycleState.DEAD, T + 20_000), False, ""),
        (
            ProcessLifecycle(
                ProcessLifecycleState.STARTING, T + 20_000, Who.ORCHESTRATOR, again=True
            ),
            True,
            "still starting",
        ),
        (
            ProcessLifecycle(ProcessLifecycleState.RESTARTED, T + 20_000, Who.PERSON),
            True,
            "it was restarted manually",
        ),
        (
            ProcessLifecycle(ProcessLifecycleState.STOPPED, T + 20_000, Who.PERSON),
            False,
            "it was stopped manually",
        ),
        (BEFORE, True, ""),
    ],
)
def test_a_plan_is_made_only_if_nothing_else_is_already_handling_the_service(
    life: ProcessLifecycle, alive: bool, why: str
) -> None:
    site = Site()
    site.pass_s(5, life, alive=alive, answer=HealthCheckResult.REFUSED)
    now_ms = site.now_ms

    plan = repair_planning.plan(
        (CRASHED,), site.window, FLEET, now_ms, now_ms + 30_000, frozenset()
    )

    assert why in restart_block_reason(site.window, STORE, now_ms)
    assert (plan is None) == bool(why)


def test_no_agent_accepts_a_restart_of_a_service_that_is_restarting_by_itself() -> None:
    site = Site()
    process_instance = InstanceId(1, T + 20_000, "")
    action = RestartService(STORE, process_instance)
    plan = planned((action,), CRASHED, FLEET, site.now_ms + 30_000)
    site.pass_s(
        3,
        ProcessLifecycle(ProcessLifecycleState.DEAD, T + 20_000, again=True),
        alive=False,
        answer=HealthCheckResult.REFUSED,
    )

    assert is_plan_blocked(site.window, plan, site.now_ms)
    site.pass_s(
        3,
        ProcessLifecycle(ProcessLifecycleState.DEAD, T + 20_000),
        alive=False,
        answer=HealthCheckResult.REFUSED,
    )
    assert not is_plan_blocked(site.window, plan, site.now_ms)


def test_a_completed_job_is_not_run_again() -> None:
    job = ServiceName("report")
    fleet = replace(FLEET, service=(*FLEET.service, ServiceSpec(job, "http", "1", job=True)))
    window = SlidingWindow(fleet, cadence=UNDECLARED)
    now_ms = T
    for _ in range(15):
        now_ms += 1_000
        status = ServiceStatus(
            job,
            False,
            InstanceId(1, T, ""),
            "code 0",
            life=ProcessLifecycle(ProcessLifecycleState.ENDED, T + 1_000),
        )
        window.add(StatusObservation(now_ms, FleetStatus((status,))))

    found = detection.anomalies(window, fleet, now_ms)
    assert not [it for it in found if it.signal.kind is SignalKind.LIVENESS]
    assert restart_block_reason(window, job, now_ms) == "it has finished its job"


# --- a server that exits with code 0 --------------------------------------------------------------


@pytest.mark.parametrize("has_health", [False, True])
def test_a_server_that_exited_cleanly_is_the_suspect_once_its_callers_fail(
    has_health: bool,
) -> None:
    site = Site(has_health=has_health)
    site.pass_s(
        8,
        ProcessLifecycle(ProcessLifecycleState.ENDED, site.now_ms),
        alive=False,
        answer=HealthCheckResult.REFUSED,
    )
    now_ms = site.now_ms

    found = rank(site.window, FLEET, now_ms).hypotheses
    plan = repair_planning.plan(found, site.window, FLEET, now_ms, now_ms + 30_000, frozenset())

    assert site.alarm is not None
    assert (found[0].service, found[0].kind) == (STORE, FaultKind.CRASH)
    assert plan is not None
    assert [type(it) for it in plan.actions] == [RestartService]
    assert plan.actions[0].service == STORE
    for judge in (detection, repair_planning, diagnosis_role, prediction):
        assert judge.assess(site.window, FLEET, plan, now_ms).verdict is AssessmentVerdict.ACCEPT


def test_a_clean_server_exit_that_affects_no_caller_is_no_incident() -> None:
    site = Site(has_health=False)
    site.pass_s(30, ProcessLifecycle(ProcessLifecycleState.ENDED, site.now_ms), alive=False)

    assert site.alarm is None
    assert not rank(site.window, FLEET, site.now_ms).hypotheses


def test_an_agent_that_has_not_probed_since_a_server_exited_does_not_block_its_restart() -> None:
    site = Site(has_health=False)
    site.pass_s(5, ProcessLifecycle(ProcessLifecycleState.ENDED, site.now_ms), alive=False)
    now_ms = site.now_ms

    plan = repair_planning.plan(
        (CRASHED,), site.window, FLEET, now_ms, now_ms + 30_000, frozenset()
    )

    assert plan is not None
    assert detection.assess(site.window, FLEET, plan, now_ms).verdict is AssessmentVerdict.ACCEPT


def test_a_startup_dependency_on_a_job_is_not_a_call() -> None:
    calls = (CallSpec(WEB, STORE, "tcp", "guess"),)
    assert not replace(FLEET, call=calls).is_server(STORE)
    assert FLEET.is_server(STORE)


def test_a_service_that_responded_before_its_process_was_reported_is_not_starting() -> None:
    window = SlidingWindow(FLEET, cadence=UNDECLARED)
    life = ProcessLifecycle(ProcessLifecycleState.STARTING, T, up_ms=T + 1_000)
    window.add(HealthObservation(T + 5_000, STORE, HealthCheckResult.HEALTHY, 5))

    status = ServiceStatus(STORE, True, InstanceId(1, T, ""), life=life)
    window.add(StatusObservation(T + 6_000, FleetStatus((status,))))

    assert restart_block_reason(window, STORE, T + 6_000) == ""


# --- repeated clean exits -------------------------------------------------------------------------


@pytest.mark.parametrize("up_s", [2, 6, 15])
@pytest.mark.parametrize("is_seen_gone", [True, False])
def test_repeated_clean_exits_do_not_suppress_the_failures_of_callers(
    up_s: int, is_seen_gone: bool
) -> None:
    site = Site(has_health=False)
    course, began_ms = None, site.now_ms - 60_000
    for second in range(40):
        run, into_s = divmod(second, up_s + 1)
        if second and not into_s:
            began_ms = site.now_ms
        alive = into_s < up_s or not is_seen_gone
        seen = ObservedState(
            alive,
            str(run),
            started_ms=began_ms,
            restarts=run,
            last_exit="code 0" if run else "",
            phase=OrchestratorPhase.NONE if alive else OrchestratorPhase.ENDED,
        )
        course, _ = track_lifecycle(STORE, course, seen, site.now_ms)
        site.pass_s(1, course.life, alive=alive, answer=HealthCheckResult.REFUSED)
        if site.alarm is not None:
            return
    pytest.fail("nobody noticed it")


@pytest.mark.parametrize("state", [ProcessLifecycleState.STARTING, ProcessLifecycleState.RESTARTED])
def test_a_job_that_is_always_starting_does_not_suppress_other_services(
    state: ProcessLifecycleState,
) -> None:
    job = ServiceName("report")
    fleet = replace(FLEET, service=(*FLEET.service, ServiceSpec(job, "", "1", job=True)), call=())
    window = SlidingWindow(fleet, cadence=UNDECLARED)
    for second in range(120):
        now_ms = T + 1_000 * second
        into_s = second % 20
        began_ms = now_ms - 1_000 * into_s
        life = (
            ProcessLifecycle(state, began_ms)
            if into_s < 3
            else ProcessLifecycle(ProcessLifecycleState.ENDED, began_ms + 3_000)
        )
        process_instance = InstanceId(1, began_ms, "")
        status = ServiceStatus(job, into_s < 3, process_instance, life=life)
        window.add(StatusObservation(now_ms, FleetStatus((status,))))
        if (
            second % 20 == 19
        ):  # An agent that probes in rotation gets one result between two runs of the job.
            answer = HealthCheckResult.HEALTHY if second < 40 else HealthCheckResult.REFUSED
            window.add(HealthObservation(now_ms, WEB, answer, 5))

    found = detection.anomalies(window, fleet, now_ms)
    assert detection.incident_subject(found, fleet) == WEB


@pytest.mark.parametrize("every_s", [40, 60, 150])
@pytest.mark.parametrize("stops", [False, True])
def test_repeated_unsuccessful_restarts_do_not_hide_an_outage(every_s: int, stops: bool) -> None:
    """The user's own watchdog keeps restarting the hung service."""
    site = Site()
    for _ in range(4):
        if stops:
            stopped = ProcessLifecycle(ProcessLifecycleState.STOPPED, site.now_ms, Who.PERSON)
            site.pass_s(2, stopped, alive=False, answer=HealthCheckResult.REFUSED)
        site.run += 1
        life = ProcessLifecycle(
            ProcessLifecycleState.RESTARTED, site.now_ms, Who.PERSON, up_ms=site.now_ms
        )
        site.pass_s(every_s, life, answer=HealthCheckResult.SILENT)

    assert site.alarm is not None
    assert restart_block_reason(site.window, STORE, site.now_ms) or every_s > 120


def test_frequent_deployments_are_suppressed_each_time() -> None:
    site = Site()
    for _ in range(8):
        site.run += 1
        life = ProcessLifecycle(
            ProcessLifecycleState.RESTARTED, site.now_ms, Who.DEPLOYMENT, up_ms=site.now_ms
        )
        for answer, seconds in ((HealthCheckResult.REFUSED, 12), (HealthCheckResult.HEALTHY, 9)):
            for _ in range(seconds):
                site.pass_s(1, life, answer=answer)
                assert site.alarm is None
