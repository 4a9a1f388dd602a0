"""Five agents go on diagnosing an escalated incident, and respect an operator's rejection."""

from datetime import UTC

from msgspec.structs import replace

from engine.consensus.cluster.certificate import plan_digest
from engine.consensus.state_machine import IncidentStateMachine, IncidentStatus
from engine.consensus.state_machine.cause_status import CauseStatus, incident_cause
from engine.core.types import (
    AttemptApproved,
    FaultKind,
    Hypothesis,
    IncidentTakenOver,
    MaintenanceEnded,
    MaintenanceStarted,
    RestartService,
)
from engine.reports.incidents.explanation import DiagnosisStep, Explainer, PlanStep
from engine.reports.incidents.explanation_text import explanation_lines
from engine.reports.incidents.views.blockers import blocking_reason
from tests.cluster_harness import OPERATOR, VERIFIER
from tests.unit.agents.checked_site import CONNECTIONS, DB, FLEET, LOCK, OVERLOAD, REDIS, WEB, Site


def escalated_for_a_lock():
    site = Site()
    site.fail_users()
    site.find(LOCK, DB)
    site.run(20)
    (incident,) = site.incidents
    assert incident.status is IncidentStatus.ESCALATED
    site.harness.key = incident.key
    return site, incident


def with_a_crash_instead(site):
    site.findings = {}
    site.kill(DB)
    site.run(25)


def reject(site, incident):
    digest = plan_digest(incident.attempt.live.plan)
    rejection = AttemptApproved(
        site.harness.command(), incident.key, incident.attempt.number, digest, False
    )
    site.harness.submit(OPERATOR, rejection)


def test_an_unchanged_cause_is_not_reported_again():
    site, incident = escalated_for_a_lock()
    attempts = len(incident.attempts)
    site.run(40)
    assert (incident.status, len(incident.attempts)) == (IncidentStatus.ESCALATED, attempts)


def test_a_new_cause_updates_the_incident_and_its_plan_needs_an_approval():
    site, incident = escalated_for_a_lock()
    with_a_crash_instead(site)
    assert site.incidents == [incident]
    assert (site.cause.service, site.cause.fault) == (DB, FaultKind.CRASH)
    assert incident.status is IncidentStatus.AWAITING_APPROVAL
    assert [type(it) for it in site.actions] == [RestartService]
    assert "people are already handling" in blocking_reason(incident, site.state_machine)


def test_a_rejected_plan_returns_the_incident_and_is_not_proposed_again():
    site, incident = escalated_for_a_lock()
    with_a_crash_instead(site)
    reject(site, incident)
    site.run(30)
    assert (incident.status, len(site.actions)) == (IncidentStatus.ESCALATED, 1)
    assert blocking_reason(incident, site.state_machine) == "an operator rejected the fix"


def test_after_a_takeover_a_new_cause_is_shown_but_gets_no_plan():
    site, incident = escalated_for_a_lock()
    site.harness.submit(
        OPERATOR, IncidentTakenOver(site.harness.command(), incident.key, incident.version)
    )
    with_a_crash_instead(site)
    assert (incident.status, site.cause.fault, site.actions) == (
        IncidentStatus.TAKEN_OVER,
        FaultKind.CRASH,
        [],
    )


def test_an_overloaded_host_does_not_replace_the_confirmed_cause():
    site, incident = escalated_for_a_lock()
    site.findings = {}
    site.find(OVERLOAD)
    site.run(50)
    cause = incident_cause(site.state_machine, incident)
    assert (cause.status, cause.fault) == (CauseStatus.CONFIRMED, FaultKind.LOCKED)


def test_an_effect_becomes_the_new_cause_only_if_it_outlasts_the_aftermath():
    site, _ = escalated_for_a_lock()
    site.find(CONNECTIONS, DB)
    site.run(10)
    del site.findings[LOCK.id]
    site.run(20)
    assert site.cause.fault is FaultKind.LOCKED
    site.run(30)
    assert site.cause.fault is FaultKind.USED_UP


def test_one_agent_cannot_turn_an_escalated_incident_into_planned_work():
    site, incident = escalated_for_a_lock()
    site.harness.submit(
        OPERATOR, MaintenanceStarted(site.harness.command(), (REDIS,), site.now_ms * 2)
    )
    author, first = next(iter(incident.attempts[0].diagnoses.items()))
    for service, is_accepted in ((REDIS, False), (WEB, True)):
        number = incident.attempt.number + 1
        suspects = (Hypothesis(service, FaultKind.CRASH, 1, ()),)
        site.harness.submit(author, replace(first, attempt=number, hypotheses=suspects))
        assert (incident.attempt.number == number) is is_accepted


def test_a_cause_that_appears_during_maintenance_revises_the_incident_afterwards():
    site, _ = escalated_for_a_lock()
    site.harness.submit(
        OPERATOR, MaintenanceStarted(site.harness.command(), (WEB,), site.now_ms * 2)
    )
    site.findings = {}
    site.kill(WEB)
    site.run(30)
    site.harness.submit(OPERATOR, MaintenanceEnded(site.harness.command(), (WEB,)))
    site.run(60)
    assert (site.cause.service, site.cause.fault) == (WEB, FaultKind.CRASH)


def test_a_cause_that_returns_replaces_the_one_that_has_ended():
    site, _ = escalated_for_a_lock()
    for check, fault in ((CONNECTIONS, FaultKind.USED_UP), (LOCK, FaultKind.LOCKED)):
        site.findings = {}
        site.find(check, DB)
        site.run(50)
        assert site.cause.fault is fault


def explained(site):
    state_machine = IncidentStateMachine(site.harness.genesis, site.harness.rules, FLEET, VERIFIER)
    explainer = Explainer(site.incidents[0].key, state_machine)
    for entry in site.harness.log:
        explainer.add(state_machine.apply(*entry), 0)
    return explainer.steps


def test_the_explanation_has_each_vote_with_its_reason():
    site, _ = escalated_for_a_lock()
    with_a_crash_instead(site)
    steps = explained(site)
    assert [it.is_revision for it in steps if isinstance(it, DiagnosisStep)] == [False, True]
    (plan,) = (it for it in steps if isinstance(it, PlanStep))
    assert len(plan.votes) >= 3
    assert len({it.reason for it in plan.votes} - {""}) == len(plan.votes)


def test_the_explanation_has_the_evidence_and_the_reason_for_an_approval():
    site, _ = escalated_for_a_lock()
    with_a_crash_instead(site)
    text = "\n".join(explanation_lines(explained(site), UTC))
    assert "Evidence: " in text
    assert "needs an approval: people are already handling the incident" in text


def test_the_explanation_names_what_was_ruled_out_and_why():
    site = Site()
    site.fail_users()
    site.find(LOCK, DB)
    site.find(CONNECTIONS, DB)
    site.run(20)
    text = "\n".join(explanation_lines(explained(site), UTC))
    assert "1. db locked (db.lock, db 4711): confirmed, 99 %, from a direct check" in text
    assert (
        "Ruled out: db used-up (db.connections, db 4711), because another finding leads to this one (db db.lock)"
        in text
    )
    assert text.count("diagnoses") == 1


def test_a_process_that_is_back_is_not_blamed_for_the_next_crash():
    site = Site()
    site.fail_users()
    site.kill(DB)
    site.run(12)
    assert incident_cause(site.state_machine, site.incidents[0])[:2] == ("confirmed", DB)
    site.fixed.add(DB)
    site.restart(DB)
    site.kill(WEB)
    site.run(120, 2)
    assert incident_cause(site.state_machine, site.incidents[0]).suspect.service == WEB
