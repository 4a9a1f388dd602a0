"""A revised diagnosis and its plan, in an incident that is with the operators."""

from engine.consensus.state_machine import IncidentStatus
from engine.consensus.state_machine.revisions import MAX_REVISIONS
from engine.core.types import (
    AssessmentVerdict,
    FaultKind,
    Hypothesis,
    IncidentDiagnosed,
    IncidentStep,
    IncidentTakenOver,
    PlanProposed,
)
from tests.cluster_harness import (
    AGENTS,
    DIAGNOSIS,
    OPERATOR,
    PAYMENTS,
    PREDICTION,
    RESOLUTION,
    ClusterHarness,
    restart,
)


def escalated():
    harness = ClusterHarness()
    harness.open()
    while harness.status() is not IncidentStatus.ESCALATED:
        harness.elapse(IncidentStep.PLAN, *AGENTS[:2])
    return harness


def revision(harness):
    suspect = Hypothesis(PAYMENTS, FaultKind.CRASH, 900)
    return IncidentDiagnosed(harness.key, harness.attempt.number + 1, (suspect,), ())


def proposal(harness):
    return PlanProposed(harness.key, harness.attempt.number, restart())


def test_an_escalated_incident_takes_a_plan_only_after_a_revision():
    harness = escalated()
    assert harness.ignored(RESOLUTION, proposal(harness)) == "the incident is handed over"
    harness.submit(DIAGNOSIS, revision(harness))
    assert harness.status() is IncidentStatus.ESCALATED
    harness.decide(restart())
    assert harness.status() is IncidentStatus.AWAITING_APPROVAL


def test_a_revised_plan_that_fails_the_vote_returns_to_the_operators_for_good():
    harness = escalated()
    harness.submit(DIAGNOSIS, revision(harness))
    digest = harness.propose(restart()).digest
    for agent in AGENTS[:3]:
        harness.assess(agent, AssessmentVerdict.REJECT, proposal=digest)
    assert harness.status() is IncidentStatus.ESCALATED
    assert harness.ignored(RESOLUTION, proposal(harness)) == "the incident is handed over"


def test_only_the_diagnosis_role_revises_and_only_a_few_times():
    harness = escalated()
    assert "another role" in harness.ignored(PREDICTION, revision(harness))
    for _ in range(MAX_REVISIONS):
        assert "revised" in [it.kind for it in harness.submit(DIAGNOSIS, revision(harness))]
    assert harness.ignored(DIAGNOSIS, revision(harness))


def test_an_incident_that_the_agents_still_handle_cannot_be_revised():
    harness = ClusterHarness()
    harness.open()
    assert harness.ignored(DIAGNOSIS, revision(harness))


def test_after_a_takeover_the_ledger_refuses_the_agents_plan():
    harness = escalated()
    harness.submit(DIAGNOSIS, revision(harness))
    harness.submit(
        OPERATOR, IncidentTakenOver(harness.command(), harness.key, harness.incident.version)
    )
    assert harness.ignored(RESOLUTION, proposal(harness)) == "the incident is taken over"
