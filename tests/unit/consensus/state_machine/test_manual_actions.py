"""How the incident of a manual action ends, and how the action is undone or repeated."""

import pytest

from engine.consensus.cluster.catalogues import NEWEST
from engine.consensus.cluster.certificate import certificate_digest, plan_digest
from engine.consensus.cluster.genesis import ACTUATOR
from engine.consensus.state_machine import IncidentStatus
from engine.consensus.state_machine.incident_opening import MAX_DECLARED_ATTEMPTS
from engine.core.codec import encode
from engine.core.types import (
    CatalogueUpgraded,
    IncidentCorroborated,
    IncidentKey,
    IncidentStep,
    IncidentTakenOver,
    OutcomeKind,
    PlanProposed,
    SeveritySet,
    UndoRequested,
    UndoStepExecuted,
)
from engine.outputs.summary.builder import build_summary
from engine.outputs.summary.requested_plans import manual_action_result
from engine.reports.incidents.views.briefs import BriefContext, incident_brief
from engine.reports.incidents.views.incident import incident_row
from engine.reports.incidents.views.plan_details import plan_details
from engine.reports.incidents.views.timelines import IncidentTimelines
from engine.stream.state import IncidentRow
from tests.cluster_harness import (
    AGENTS,
    ANOMALY,
    CHECKOUT,
    NOT_AFTER_MS,
    OPERATOR,
    PAYMENTS,
    RESOLUTION,
    ClusterHarness,
    plan_of,
    restart,
    roll_back,
)
from tests.unit.consensus.state_machine.test_plan_requests import (
    OF_PAYMENTS,
    declared,
    escalate,
    execute,
    on_format_4_3,
    reject,
    requested,
)


def undo_of_rollback(harness: ClusterHarness) -> UndoRequested:
    version = harness.incident.version
    return UndoRequested(harness.command(), harness.key, version, plan_digest(roll_back()))


def finish_undo(harness: ClusterHarness, outcome: OutcomeKind = OutcomeKind.DONE) -> None:
    certificate = harness.incident.acting_attempt.certificate
    assert certificate is not None
    harness.submit(ACTUATOR, UndoStepExecuted(certificate_digest(certificate.body), 0, outcome))


def after_manual_rollback(harness: ClusterHarness | None = None) -> ClusterHarness:
    harness = harness or ClusterHarness(key=OF_PAYMENTS)
    harness.submit(OPERATOR, requested(harness, roll_back(), ""))
    execute(harness)
    harness.recover()
    return harness


def take_over(harness: ClusterHarness) -> None:
    version = harness.incident.version
    harness.submit(OPERATOR, IncidentTakenOver(harness.command(), harness.key, version))


def test_a_request_that_is_signed_twice_does_not_run_again_after_its_incident_closed() -> None:
    harness = after_manual_rollback()

    assert harness.status() is IncidentStatus.RECOVERED
    assert "already requested" in harness.ignored(OPERATOR, requested(harness, roll_back(), ""))


def test_the_incident_of_an_action_stays_open_if_an_operator_raises_its_severity() -> None:
    harness = ClusterHarness(key=OF_PAYMENTS)
    harness.submit(OPERATOR, requested(harness, key=""))
    harness.submit(OPERATOR, SeveritySet(harness.command(), OF_PAYMENTS, 2))

    execute(harness)
    harness.recover()

    assert harness.status() is IncidentStatus.ESCALATED


def test_an_upgrade_closes_the_forgotten_incident_of_a_successful_action() -> None:
    harness = after_manual_rollback(on_format_4_3(OF_PAYMENTS))
    assert harness.status() is IncidentStatus.ESCALATED

    harness.submit(OPERATOR, CatalogueUpgraded(harness.command(), encode(NEWEST)))
    harness.begin_epoch()

    assert harness.status() is IncidentStatus.RECOVERED


def test_the_action_of_a_closed_incident_is_undone_once_in_a_new_incident() -> None:
    harness = after_manual_rollback()
    again = undo_of_rollback(harness)

    events = harness.submit(OPERATOR, undo_of_rollback(harness))
    harness.key = IncidentKey("shop/payments#2")
    assert (events[0].incident, harness.status()) == (harness.key, IncidentStatus.UNDOING)
    finish_undo(harness)

    assert not harness.state_machine.open_incidents
    assert manual_action_result(harness.incident, harness.state_machine).endswith("then undone")
    assert harness.state_machine.records == {}
    assert "already started" in harness.ignored(OPERATOR, again)


def test_a_failed_undo_is_still_reported_when_its_incident_has_closed() -> None:
    harness = after_manual_rollback()
    harness.submit(OPERATOR, undo_of_rollback(harness))
    harness.key = IncidentKey("shop/payments#2")

    finish_undo(harness, OutcomeKind.NOT_DONE)
    assert harness.status() is IncidentStatus.ESCALATED
    harness.recover()

    assert manual_action_result(harness.incident, harness.state_machine).endswith("undo failed")


def after_rollback_and_rejected_request(harness: ClusterHarness) -> ClusterHarness:
    harness.run_to_acted(roll_back())
    take_over(harness)
    harness.submit(OPERATOR, requested(harness))
    reject(harness)
    return harness


def test_a_rejected_request_leaves_the_previous_action_shown_and_undoable() -> None:
    harness = after_rollback_and_rejected_request(ClusterHarness())
    state_machine = harness.state_machine
    row = incident_row(harness.incident, None, state_machine, IncidentTimelines(state_machine))
    assert row.plan_digest == plan_digest(roll_back()).hex()

    harness.submit(OPERATOR, undo_of_rollback(harness))
    assert (harness.status(), harness.incident.acting_attempt.number) == (IncidentStatus.UNDOING, 1)
    finish_undo(harness)

    assert harness.status() is IncidentStatus.TAKEN_OVER


def test_format_4_3_cannot_undo_the_action_before_a_request() -> None:
    harness = after_rollback_and_rejected_request(on_format_4_3())

    assert "not certified" in harness.ignored(OPERATOR, undo_of_rollback(harness))


def test_operators_may_repeat_an_action_twice_more_than_the_agents_and_use_up_their_limit() -> None:
    harness = ClusterHarness()
    harness.open()
    same = [
        plan_of(*restart().actions, service=PAYMENTS, not_after_ms=NOT_AFTER_MS + it)
        for it in range(4)
    ]
    for plan in same[:3]:
        harness.submit(OPERATOR, requested(harness, plan))
        execute(harness)

    assert "limits.repeats" in harness.ignored(OPERATOR, requested(harness, same[3]))
    harness.elapse(IncidentStep.RECOVER)
    proposal = PlanProposed(CHECKOUT, harness.attempt.number, same[3])
    assert "already tried" in harness.ignored(RESOLUTION, proposal)


def test_a_flapping_declared_incident_stops_getting_attempts_but_escalates_each_failure() -> None:
    harness = ClusterHarness()
    harness.submit(OPERATOR, declared(harness))
    escalate(harness)
    for _ in range(MAX_DECLARED_ATTEMPTS + 5):
        take_over(harness)
        harness.submit_from_all(AGENTS[:2], IncidentCorroborated(CHECKOUT, (ANOMALY,)))
        assert harness.status() in (IncidentStatus.OPEN, IncidentStatus.ESCALATED)
        harness.recover()
        assert not harness.incident.witnesses

    assert len(harness.incident.attempts) == MAX_DECLARED_ATTEMPTS


def test_the_incident_of_an_undo_shows_the_undo_and_not_the_action_as_its_fix() -> None:
    harness = after_manual_rollback()
    harness.submit(OPERATOR, undo_of_rollback(harness))
    harness.key = IncidentKey("shop/payments#2")
    incident, state_machine = harness.incident, harness.state_machine
    assert build_summary(incident, state_machine).actions == ()
    finish_undo(harness)

    summary = build_summary(incident, state_machine)
    context = BriefContext(plan=plan_details(roll_back(), state_machine, {}))
    brief = incident_brief(incident, state_machine, summary, context)
    row = incident_row(
        incident, incident.attempt.live, state_machine, IncidentTimelines(state_machine)
    )

    assert [it.text for it in summary.actions] == [
        "undid the earlier action that rolled payments back from 1.1.0 to 1.0.0"
    ]
    assert brief.fix[0].text.startswith("Undo the earlier action: Roll payments back")
    assert (brief.risk, brief.votes) == ("", "")
    assert row.plan.startswith("undo the earlier action: ")


@pytest.mark.parametrize(
    ("outcome", "reason"),
    [
        (OutcomeKind.DONE, "an operator had the fix undone"),
        (OutcomeKind.NOT_DONE, "the fix was to be undone, but the undo failed"),
    ],
)
def test_an_operators_undo_is_not_reported_as_a_failure_that_got_worse(
    outcome: OutcomeKind, reason: str
) -> None:
    harness = ClusterHarness()
    harness.run_to_acted(roll_back())
    harness.submit(OPERATOR, undo_of_rollback(harness))
    finish_undo(harness, outcome)

    (action,) = build_summary(harness.incident, harness.state_machine).actions
    assert (action.helped, action.why) == (False, reason)


def after_refused_rollback(harness: ClusterHarness) -> ClusterHarness:
    harness.submit(OPERATOR, requested(harness, roll_back(), ""))
    harness.accept(*AGENTS[:4])
    harness.certify()
    harness.act(OutcomeKind.NOT_DONE)
    return harness


def row_of(harness: ClusterHarness) -> IncidentRow:
    state_machine = harness.state_machine
    return incident_row(
        harness.incident, harness.attempt.live, state_machine, IncidentTimelines(state_machine)
    )


def test_an_action_that_never_ran_cannot_be_undone() -> None:
    harness = after_refused_rollback(ClusterHarness(key=OF_PAYMENTS))

    assert "no action has run" in harness.ignored(OPERATOR, undo_of_rollback(harness))


def test_an_undo_is_offered_only_for_an_action_that_ran_and_has_one() -> None:
    restarted = ClusterHarness()
    restarted.run_to_acted(restart())
    undone = after_manual_rollback()
    (step,) = row_of(undone).undo or ()
    undone.submit(OPERATOR, undo_of_rollback(undone))
    refused = map(
        after_refused_rollback, (ClusterHarness(key=OF_PAYMENTS), on_format_4_3(OF_PAYMENTS))
    )

    assert "payments" in step.text
    assert [row_of(it).undo for it in (restarted, undone, *refused)] == [()] * 4
