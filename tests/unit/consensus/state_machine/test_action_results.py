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
from tests.court import (
    AGENTS,
    CHECKOUT,
    COMMUNICATION,
    DETECTION,
    DIAGNOSIS,
    GENERATION,
    OPERATOR,
    PAYMENTS,
    PREDICTION,
    Court,
    plan_of,
    restart,
    roll_back,
)


def acted(plan_undoable: bool = True) -> Court:
    court = Court()
    court.run_to_acted(roll_back() if plan_undoable else restart())
    return court


def undo_request(court: Court) -> UndoRequested:
    return UndoRequested(
        court.command(), CHECKOUT, court.incident.version, plan_digest(court.proposal.plan)
    )


def report_undone(court: Court, outcome: OutcomeKind = OutcomeKind.DONE) -> None:
    court.say(ACTUATOR, UndoStepExecuted(court.certificate_name, 0, outcome))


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
    court = Court()
    court.open()
    court.decide(restart())
    court.certify()

    happenings = court.act(outcome)

    assert happenings[-1].note == note
    assert court.attempt.number == 2


def test_every_step_must_be_done() -> None:
    court = Court()
    court.open()
    actions = (
        RestartService(PAYMENTS, GENERATION),
        RestartService(PAYMENTS, type(GENERATION)(4712, 2_000, "1.1.0")),
    )
    court.decide(plan_of(*actions, service=PAYMENTS))
    court.certify()

    court.act(step=0)
    assert court.status() is IncidentStatus.CERTIFIED
    court.act(step=1)

    assert court.status() is IncidentStatus.ACTED


def test_report_of_an_unknown_step_is_ignored() -> None:
    court = Court()
    court.open()
    court.decide(restart())
    court.certify()

    assert court.act(step=1)[0].note == "no such step in the plan"
    assert court.act(step=-1)[0].note == "no such step in the plan"


def test_report_on_an_incomplete_certificate_is_ignored() -> None:
    court = Court()
    court.open()
    court.decide(restart())
    court.certify(*AGENTS[:3])

    assert court.act()[0].note == "no complete certificate has this hash"
    assert court.status() is IncidentStatus.DECIDED


def test_first_report_wins() -> None:
    court = acted()

    assert court.act(OutcomeKind.UNKNOWN)[0].note == "this step was already reported"
    assert court.attempt.outcomes == {0: OutcomeKind.DONE}


def test_a_late_report_of_an_old_attempt_is_recorded_and_changes_nothing() -> None:
    court = Court()
    court.open()
    court.decide(restart())
    court.certify()
    old = court.certificate_name
    court.elapse(IncidentStep.ACT)

    court.act(OutcomeKind.DONE, certificate=old)

    assert court.attempt.number == 2
    assert court.status() is IncidentStatus.OPEN
    assert court.incident.attempts[0].outcomes == {0: OutcomeKind.DONE}


# --- undoing --------------------------------------------------------------------------------------


def test_two_agents_reporting_worsening_trigger_the_undo() -> None:
    court = acted()

    court.worsen(DETECTION)
    assert court.status() is IncidentStatus.ACTED
    court.worsen(COMMUNICATION)

    assert court.status() is IncidentStatus.UNDOING
    assert court.attempt.undo_orders.keys() == {DETECTION, COMMUNICATION}


def test_worse_without_an_undo_is_a_new_attempt() -> None:
    court = acted(plan_undoable=False)

    court.worsen()

    assert court.attempt.number == 2


def test_worse_before_anything_was_done_is_ignored() -> None:
    court = Court()
    court.open()

    court.ignored(DETECTION, IncidentWorsened(CHECKOUT, 1))


def test_undone_is_a_new_attempt() -> None:
    court = acted()
    court.worsen()

    report_undone(court)

    assert court.attempt.number == 2
    assert court.status() is IncidentStatus.OPEN


@pytest.mark.parametrize("outcome", [OutcomeKind.NOT_DONE, OutcomeKind.UNKNOWN])
def test_a_failed_undo_is_escalated(outcome: OutcomeKind) -> None:
    court = acted()
    court.worsen()

    report_undone(court, outcome)

    assert court.status() is IncidentStatus.HANDED_OVER


def test_an_undo_that_times_out_is_escalated() -> None:
    court = acted()
    court.worsen()

    court.elapse(IncidentStep.UNDO)

    assert court.status() is IncidentStatus.HANDED_OVER


def test_one_operator_can_trigger_the_undo() -> None:
    court = acted()

    court.say(OPERATOR, undo_request(court))

    assert court.status() is IncidentStatus.UNDOING


def test_operator_who_took_over_keeps_it_after_the_undo() -> None:
    court = acted()
    court.say(OPERATOR, IncidentTakenOver(court.command(), CHECKOUT, court.incident.version))
    court.say(OPERATOR, undo_request(court))

    report_undone(court)

    assert court.status() is IncidentStatus.TAKEN_OVER
    assert court.attempt.number == 1


def test_undo_is_fired_once() -> None:
    court = acted()
    court.say(OPERATOR, undo_request(court))

    court.ignored(OPERATOR, undo_request(court))


def test_undo_of_an_action_without_an_undo_is_ignored() -> None:
    court = acted(plan_undoable=False)

    court.ignored(OPERATOR, undo_request(court))

    assert court.status() is IncidentStatus.ACTED


def test_undo_of_what_was_not_done_yet_is_ignored() -> None:
    court = Court()
    court.open()
    court.decide(roll_back())
    court.certify()

    court.ignored(OPERATOR, undo_request(court))


# --- resolution -----------------------------------------------------------------------------------


def test_three_agents_reporting_recovery_resolve_the_incident() -> None:
    court = acted()

    court.recover(*AGENTS[:2])
    assert court.status() is IncidentStatus.ACTED
    court.recover(AGENTS[2])

    assert court.status() is IncidentStatus.RECOVERED
    assert court.council.closed == 1


def test_an_incident_that_ends_without_an_action_is_marked_subsided() -> None:
    court = Court()
    court.open()

    court.recover()

    assert court.status() is IncidentStatus.SUBSIDED


def test_an_action_that_was_not_done_gets_no_credit_for_recovery() -> None:
    court = Court()
    court.open()
    court.decide(restart())
    court.certify()
    court.act(OutcomeKind.NOT_DONE)

    court.recover()

    assert court.status() is IncidentStatus.SUBSIDED


def test_recovery_seen_before_the_action_does_not_count_after_it() -> None:
    court = Court()
    court.open()
    court.recover(*AGENTS[:2])
    court.run_to_acted(restart())

    court.recover(AGENTS[2])
    assert court.status() is IncidentStatus.ACTED
    court.recover(*AGENTS[:2])

    assert court.status() is IncidentStatus.RECOVERED


@pytest.mark.parametrize(("green", "held_ms"), [(False, 60_000), (True, 4_999)])
def test_probe_has_to_agree_for_its_hold_time(green: bool, held_ms: int) -> None:
    court = Court(probe=True)
    court.run_to_acted(restart())
    court.probe_says(green=green, held_ms=held_ms)

    court.recover()
    assert court.status() is IncidentStatus.ACTED
    court.probe_says(green=True, held_ms=5_000)

    assert court.status() is IncidentStatus.RECOVERED


def test_silent_probe_does_not_agree() -> None:
    court = Court(probe=True)
    court.run_to_acted(restart())

    court.recover()

    assert court.status() is IncidentStatus.ACTED


def test_probe_alone_ends_nothing() -> None:
    court = Court(probe=True)
    court.run_to_acted(restart())

    court.probe_says(green=True, held_ms=60_000)

    assert court.status() is IncidentStatus.ACTED


@pytest.mark.parametrize("underway", ["decided", "certified", "undoing"])
def test_recovery_reports_are_ignored_while_an_action_is_in_progress(underway: str) -> None:
    court = Court()
    court.open()
    court.decide(roll_back())
    if underway != "decided":
        court.certify()
    if underway == "undoing":
        court.act()
        court.worsen()

    for agent in AGENTS:
        court.recover(agent)

    assert str(court.status()) == underway


def test_an_incident_escalated_after_the_last_attempt_still_closes_on_recovery() -> None:
    court = Court()
    court.open()
    for attempt in range(court.rules.limits.attempts):
        court.run_to_acted(restart(pid=attempt))
        court.elapse(IncidentStep.RECOVER)
    assert court.status() is IncidentStatus.HANDED_OVER

    court.recover()

    assert court.status() is IncidentStatus.RECOVERED


# --- timeouts -------------------------------------------------------------------------------------


def test_a_timeout_from_one_agent_ends_nothing() -> None:
    court = acted()

    court.elapse(IncidentStep.RECOVER, DIAGNOSIS)
    court.elapse(IncidentStep.RECOVER, DIAGNOSIS)

    assert court.attempt.number == 1


def test_a_timeout_for_an_earlier_status_cannot_cut_a_later_one_short() -> None:
    court = Court()
    court.open()
    court.propose(restart())

    # The timeout is submitted while there is no plan, but ordered after one was proposed.
    court.elapse(IncidentStep.PLAN)

    assert court.attempt.number == 1
    assert court.status() is IncidentStatus.PROPOSED


@pytest.mark.parametrize(
    "step", [s for s in IncidentStep if IncidentStatus.OPEN not in AWAITED_IN[s]], ids=str
)
def test_step_that_is_not_awaited_cannot_elapse(step: IncidentStep) -> None:
    court = Court()
    court.open()

    court.elapse(step)

    assert not court.attempt.elapsed


def test_every_step_is_awaited_somewhere() -> None:
    assert AWAITED_IN.keys() == set(IncidentStep)


def test_late_assessment_of_an_old_attempt_is_harmless() -> None:
    court = Court()
    court.open()
    old = court.propose(restart()).digest
    for agent in AGENTS[:3]:
        court.assess(agent, AssessmentVerdict.REJECT, proposal=old)

    court.assess(PREDICTION, proposal=old)

    assert court.attempt.number == 2
    assert not court.attempt.proposals


def test_the_reason_that_an_action_was_not_done_is_shown() -> None:
    court = Court()
    court.open()
    court.decide(restart())
    court.certify()

    court.say(ACTUATOR, StepFailureExplained(court.certificate_name, 0, "Argo CD would undo it"))
    happenings = court.act(OutcomeKind.NOT_DONE)

    assert "the action was not done: Argo CD would undo it" in [it.note for it in happenings]
