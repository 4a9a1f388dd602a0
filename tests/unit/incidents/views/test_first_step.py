"""An escalation gives the first step to take, and the reason why nothing was done."""

from msgspec.structs import replace

from engine.consensus.state_machine import IncidentStatus
from engine.core.lifecycle import ProcessLifecycle, ProcessLifecycleState
from engine.core.types import (
    AssessmentVerdict,
    FaultKind,
    Hypothesis,
    IncidentDiagnosed,
    IncidentStep,
    InstanceId,
    OutcomeKind,
    PlanAssessed,
    ServiceName,
)
from engine.integrations.kubernetes.binding import Kubernetes
from engine.integrations.supervisord.binding import Supervisord
from engine.observe.fleet.manifest import FleetStatus, ServiceStatus
from engine.observe.telemetry.cadence import UNDECLARED
from engine.observe.telemetry.samples import StatusObservation
from engine.observe.telemetry.sliding_window import SlidingWindow
from engine.outputs.notify.engine_status import EscalationAlarm
from engine.reports.incidents.views.alarms import escalation_alarms
from tests.cluster_harness import AGENTS, CHECKOUT, DIAGNOSIS, MANIFEST, ClusterHarness, restart

POSTGRES = ServiceName("postgres")
RESOURCES = {POSTGRES: Supervisord("/run/s.sock", "postgres")}
CRASHED = Hypothesis(POSTGRES, FaultKind.CRASH, 900)


def given_up(*, proposes: bool) -> ClusterHarness:
    """Return an incident about a database whose restart too few agents accept."""
    harness = ClusterHarness()
    harness.open()
    while harness.status() is not IncidentStatus.ESCALATED:
        harness.submit(DIAGNOSIS, IncidentDiagnosed(CHECKOUT, harness.attempt.number, (CRASHED,)))
        if proposes:
            proposal = harness.propose(restart("postgres"))
            harness.accept(*AGENTS[:3])
            for agent in AGENTS[3:]:
                harness.submit(
                    agent, PlanAssessed(CHECKOUT, proposal.digest, AssessmentVerdict.ABSTAIN, 0)
                )
        else:
            harness.elapse(IncidentStep.PLAN)
    return harness


def alarm_of(
    harness: ClusterHarness, state: ProcessLifecycleState, *, job: bool = False
) -> EscalationAlarm:
    services = tuple(replace(it, job=job and it.name == POSTGRES) for it in MANIFEST.service)
    window = SlidingWindow(replace(MANIFEST, service=services), cadence=UNDECLARED)
    ended = ServiceStatus(
        POSTGRES,
        state is ProcessLifecycleState.STARTING,
        InstanceId(7, 1, ""),
        "code 0",
        life=ProcessLifecycle(state, 1_000),
    )
    window.add(StatusObservation(200_000, FleetStatus((ended,))))
    (alarm,) = escalation_alarms(harness.state_machine, window, 200_500, RESOURCES)
    return alarm


def test_a_database_that_is_gone_is_to_be_started_and_too_few_agents_are_named() -> None:
    alarm = alarm_of(given_up(proposes=True), ProcessLifecycleState.ENDED)

    assert alarm.in_words == (
        "postgres: only 3 of 5 agents voted for the fix, and 4 votes are required; "
        "start postgres: supervisorctl -s unix:///run/s.sock start postgres"
    )


def test_starting_is_not_advised_for_a_service_that_could_not_be_started() -> None:
    harness = ClusterHarness()
    harness.open()
    harness.submit(DIAGNOSIS, IncidentDiagnosed(CHECKOUT, 1, (CRASHED,)))
    harness.decide(restart("postgres"))
    harness.certify()
    harness.act(OutcomeKind.NOT_DONE)
    while harness.status() is not IncidentStatus.ESCALATED:
        harness.elapse(IncidentStep.PLAN)

    alarm = alarm_of(harness, ProcessLifecycleState.ENDED)

    assert alarm.remedy == "check the log of postgres, which failed to start"


def test_a_manually_stopped_service_is_reported_with_the_advice_to_start_it() -> None:
    alarm = alarm_of(given_up(proposes=False), ProcessLifecycleState.STOPPED)

    assert alarm.in_words == (
        "postgres: postgres is not restarted because it was stopped manually; "
        "start postgres: supervisorctl -s unix:///run/s.sock start postgres"
    )


def test_starting_is_not_advised_for_a_failed_job() -> None:
    alarm = alarm_of(given_up(proposes=False), ProcessLifecycleState.DEAD, job=True)

    assert alarm.remedy == "check the log of postgres"


def test_a_workload_that_shall_have_no_pods_is_not_started_by_a_restart() -> None:
    binding = Kubernetes("", "shop", "orders")
    assert binding.resume_line == "kubectl --namespace shop scale deployment/orders --replicas=1"
    assert binding.start_line == "kubectl --namespace shop rollout restart deployment/orders"


def test_what_too_few_agents_agreed_to_is_offered_to_people() -> None:
    alarm = alarm_of(given_up(proposes=True), ProcessLifecycleState.STARTING)

    assert alarm.remedy.startswith("restart postgres")


def test_where_nothing_was_proposed_the_log_comes_first() -> None:
    alarm = alarm_of(given_up(proposes=False), ProcessLifecycleState.STARTING)

    assert alarm.remedy == "check the log of postgres"
