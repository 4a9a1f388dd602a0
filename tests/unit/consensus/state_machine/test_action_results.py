"""After certification: the actuator's reports, undo, and how an incident ends."""

import pytest

from engine.consensus.cluster.certificate import plan_digest
from engine.consensus.cluster.genesis import ACTUATOR
from engine.consensus.state_machine import IncidentStatus
from engine.consensus.state_machine.step_timeouts import AWAITED_IN
from engine.core.types import (
    AssessmentVerdict,
    IncidentStep,
    IncidentTakenOver,
    IncidentWorsened,
    OutcomeKind,
    RestartService,
    StepFailureExplained,
    UndoRequested,
    UndoStepExecuted,
)
from tests.cluster_harness import (
    AGENTS,
    CHECKOUT,
    COMMUNICATION,
    DETECTION,
    DIAGNOSIS,
    OPERATOR,
    PAYMENTS,
    PREDICTION,
    PROCESS_INSTANCE,
    ClusterHarness,
    plan_of,
    restart,
    roll_back,
)


def acted(plan_undoable: bool = True) -> ClusterHarness:
    harness = ClusterHarness()
    harness.run_to_acted(roll_back() if plan_undoable else restart())
    return harness


def undo_request(harness: ClusterHarness) -> UndoRequested:
    return UndoRequested(
        harness.command(), CHECKOUT, harness.incident.version, plan_digest(harness.proposal.plan)
    )


def report_undone(harness: ClusterHarness, outcome: OutcomeKind = OutcomeKind.DONE) -> None:
    harness.submit(ACTUATOR, UndoStepExecuted(harness.certificate_name, 0, outcome))


# --- what the actuator reports --------------------------------------------------------------------


def test_a_completed_action_moves_on_to_verification() -> None:
    assert acted().incident.status is IncidentStatus.ACTED


@pytest.mark.parametrize(
    ("outcome", "note"),
    [
        (OutcomeKind.NOT_DONE, "the action was not done"),
        (OutcomeKind.UNKNOWN, "the action has an unknown outcome"),
    ],
)
def test_a_not_done_or_unknown_outcome_starts_a_new_attempt(
    outcome: OutcomeKind, note: str
) -> None:
    harness = ClusterHarness()
    harness.open()
    harness.decide(restart())
    harness.certify()

    events = harness.act(outcome)

    assert events[-1].note == note
    assert harness.attempt.number == 2


def test_every_step_must_be_done() -> None:
    harness = ClusterHarness()
    harness.open()
    actions = (
        RestartService(PAYMENTS, PROCESS_INSTANCE),
        RestartService(PAYMENTS, type(PROCESS_INSTANCE)(4712, 2_000, "1.1.0")),
    )
    harness.decide(plan_of(*actions, service=PAYMENTS))
    harness.certify()

    harness.act(step=0)
    assert harness.status() is IncidentStatus.CERTIFIED
    harness.act(step=1)

    assert harness.status() is IncidentStatus.ACTED


def test_report_of_an_unknown_step_is_ignored() -> None:
    harness = ClusterHarness()
    harness.open()
    harness.decide(restart())
    harness.certify()

    assert harness.act(step=1)[0].note == "no such step in the plan"
    assert harness.act(step=-1)[0].note == "no such step in the plan"


def test_report_on_an_incomplete_certificate_is_ignored() -> None:
    harness = ClusterHarness()
    harness.open()
    harness.decide(restart())
    harness.certify(*AGENTS[:3])

    assert harness.act()[0].note == "no complete certificate has this hash"
    assert harness.status() is IncidentStatus.DECIDED


def test_first_report_wins() -> None:
    harness = acted()

    assert harness.act(OutcomeKind.UNKNOWN)[0].note == "this step was already reported"
    assert harness.attempt.outcomes == {0: OutcomeKind.DONE}


def test_a_late_report_of_an_old_attempt_is_recorded_and_changes_nothing() -> None:
    harness = ClusterHarness()
    harness.open()
    harness.decide(restart())
    harness.certify()
    old = harness.certificate_name
    harness.elapse(IncidentStep.ACT)

    harness.act(OutcomeKind.DONE, certificate=old)

    assert harness.attempt.number == 2
    assert harness.status() is IncidentStatus.OPEN
    assert harness.incident.attempts[0].outcomes == {0: OutcomeKind.DONE}


# --- undoing --------------------------------------------------------------------------------------


def test_two_agents_reporting_worsening_trigger_the_undo() -> None:
    harness = acted()

    harness.worsen(DETECTION)
    assert harness.status() is IncidentStatus.ACTED
    harness.worsen(COMMUNICATION)

    assert harness.status() is IncidentStatus.UNDOING
    assert harness.attempt.undo_orders.keys() == {DETECTION, COMMUNICATION}


def test_worse_without_an_undo_is_a_new_attempt() -> None:
    harness = acted(plan_undoable=False)

    harness.worsen()

    assert harness.attempt.number == 2


def test_worse_before_anything_was_done_is_ignored() -> None:
    harness = ClusterHarness()
    harness.open()

    harness.ignored(DETECTION, IncidentWorsened(CHECKOUT, 1))


def test_undone_is_a_new_attempt() -> None:
    harness = acted()
    harness.worsen()

    report_undone(harness)

    assert harness.attempt.number == 2
    assert harness.status() is IncidentStatus.OPEN


@pytest.mark.parametrize("outcome", [OutcomeKind.NOT_DONE, OutcomeKind.UNKNOWN])
def test_a_failed_undo_is_escalated(outcome: OutcomeKind) -> None:
    harness = acted()
    harness.worsen()

    report_undone(harness, outcome)

    assert harness.status() is IncidentStatus.ESCALATED


def test_an_undo_that_times_out_is_escalated() -> None:
    harness = acted()
    harness.worsen()

    harness.elapse(IncidentStep.UNDO)

    assert harness.status() is IncidentStatus.ESCALATED


def test_one_operator_can_trigger_the_undo() -> None:
    harness = acted()

    harness.submit(OPERATOR, undo_request(harness))

    assert harness.status() is IncidentStatus.UNDOING


def test_operator_who_took_over_keeps_it_after_the_undo() -> None:
    harness = acted()
    harness.submit(
        OPERATOR, IncidentTakenOver(harness.command(), CHECKOUT, harness.incident.version)
    )
    harness.submit(OPERATOR, undo_request(harness))

    report_undone(harness)

    assert harness.status() is IncidentStatus.TAKEN_OVER
    assert harness.attempt.number == 1


def test_undo_is_fired_once() -> None:
    harness = acted()
    harness.submit(OPERATOR, undo_request(harness))

    harness.ignored(OPERATOR, undo_request(harness))


def test_undo_of_an_action_without_an_undo_is_ignored() -> None:
    harness = acted(plan_undoable=False)

    harness.ignored(OPERATOR, undo_request(harness))

    assert harness.status() is IncidentStatus.ACTED


def test_undo_of_what_was_not_done_yet_is_ignored() -> None:
    harness = ClusterHarness()
    harness.open()
    harness.decide(roll_back())
    harness.certify()

    harness.ignored(OPERATOR, undo_request(harness))


# --- resolution -----------------------------------------------------------------------------------


def test_three_agents_reporting_recovery_resolve_the_incident() -> None:
    harness = acted()

    harness.recover(*AGENTS[:2])
    assert harness.status() is IncidentStatus.ACTED
    harness.recover(AGENTS[2])

    assert harness.status() is IncidentStatus.RECOVERED
    assert harness.state_machine.closed == 1


def test_an_incident_that_ends_without_an_action_is_marked_subsided() -> None:
    harness = ClusterHarness()
    harness.open()

    harness.recover()

    assert harness.status() is IncidentStatus.SUBSIDED


def test_an_action_that_was_not_done_gets_no_credit_for_recovery() -> None:
    harness = ClusterHarness()
    harness.open()
    harness.decide(restart())
    harness.certify()
    harness.act(OutcomeKind.NOT_DONE)

    harness.recover()

    assert harness.status() is IncidentStatus.SUBSIDED


def test_recovery_seen_before_the_action_does_not_count_after_it() -> None:
    harness = ClusterHarness()
    harness.open()
    harness.recover(*AGENTS[:2])
    harness.run_to_acted(restart())

    harness.recover(AGENTS[2])
    assert harness.status() is IncidentStatus.ACTED
    harness.recover(*AGENTS[:2])

    assert harness.status() is IncidentStatus.RECOVERED


@pytest.mark.parametrize(("green", "held_ms"), [(False, 60_000), (True, 4_999)])
def test_probe_has_to_agree_for_its_hold_time(green: bool, held_ms: int) -> None:
    harness = ClusterHarness(probe=True)
    harness.run_to_acted(restart())
    harness.submit_probe_result(green=green, held_ms=held_ms)

    harness.recover()
    assert harness.status() is IncidentStatus.ACTED
    harness.submit_probe_result(green=True, held_ms=5_000)

    assert harness.status() is IncidentStatus.RECOVERED


def test_silent_probe_does_not_agree() -> None:
    harness = ClusterHarness(probe=True)
    harness.run_to_acted(restart())

    harness.recover()

    assert harness.status() is IncidentStatus.ACTED


def test_probe_alone_ends_nothing() -> None:
    harness = ClusterHarness(probe=True)
    harness.run_to_acted(restart())

    harness.submit_probe_result(green=True, held_ms=60_000)

    assert harness.status() is IncidentStatus.ACTED


@pytest.mark.parametrize("underway", ["decided", "certified", "undoing"])
def test_recovery_reports_are_ignored_while_an_action_is_in_progress(underway: str) -> None:
    harness = ClusterHarness()
    harness.open()
    harness.decide(roll_back())
    if underway != "decided":
        harness.certify()
    if underway == "undoing":
        harness.act()
        harness.worsen()

    for agent in AGENTS:
        harness.recover(agent)

    assert str(harness.status()) == underway


def test_an_incident_escalated_after_the_last_attempt_still_closes_on_recovery() -> None:
    harness = ClusterHarness()
    harness.open()
    for attempt in range(harness.rules.limits.attempts):
        harness.run_to_acted(restart(pid=attempt))
        harness.elapse(IncidentStep.RECOVER)
    assert harness.status() is IncidentStatus.ESCALATED

    harness.recover()

    assert harness.status() is IncidentStatus.RECOVERED


# --- timeouts -------------------------------------------------------------------------------------


def test_a_timeout_from_one_agent_ends_nothing() -> None:
    harness = acted()

    harness.elapse(IncidentStep.RECOVER, DIAGNOSIS)
    harness.elapse(IncidentStep.RECOVER, DIAGNOSIS)

    assert harness.attempt.number == 1


def test_a_timeout_for_an_earlier_status_cannot_cut_a_later_one_short() -> None:
    harness = ClusterHarness()
    harness.open()
    harness.propose(restart())

    # The timeout is submitted while there is no plan, but ordered after one was proposed.
    harness.elapse(IncidentStep.PLAN)

    assert harness.attempt.number == 1
    assert harness.status() is IncidentStatus.PROPOSED


@pytest.mark.parametrize(
    "step", [s for s in IncidentStep if IncidentStatus.OPEN not in AWAITED_IN[s]], ids=str
)
def test_step_that_is_not_awaited_cannot_elapse(step: IncidentStep) -> None:
    harness = ClusterHarness()
    harness.open()

    harness.elapse(step)

    assert not harness.attempt.elapsed


def test_every_step_is_awaited_somewhere() -> None:
    assert AWAITED_IN.keys() == set(IncidentStep)


def test_late_assessment_of_an_old_attempt_is_harmless() -> None:
    harness = ClusterHarness()
    harness.open()
    old = harness.propose(restart()).digest
    for agent in AGENTS[:3]:
        harness.assess(agent, AssessmentVerdict.REJECT, proposal=old)

    harness.assess(PREDICTION, proposal=old)

    assert harness.attempt.number == 2
    assert not harness.attempt.proposals


def test_the_reason_that_an_action_was_not_done_is_shown() -> None:
    harness = ClusterHarness()
    harness.open()
    harness.decide(restart())
    harness.certify()

    harness.submit(
        ACTUATOR, StepFailureExplained(harness.certificate_name, 0, "Argo CD would undo it")
    )
    events = harness.act(OutcomeKind.NOT_DONE)

    assert "the action was not done: Argo CD would undo it" in [it.note for it in events]
