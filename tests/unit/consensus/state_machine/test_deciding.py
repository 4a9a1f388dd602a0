"""From a proposal to a certificate: thresholds, ranking, policy, freeze and signatures."""

from collections.abc import Callable

import msgspec
import pytest

from engine.consensus.cluster.certificate import certificate_rejection_reason, plan_digest
from engine.consensus.cluster.policy import Automation, Limits, Rules
from engine.consensus.state_machine import IncidentStatus
from engine.core.codec import NO_DIGEST
from engine.core.types import (
    AgentId,
    AssessmentVerdict,
    AutomationFrozen,
    AutomationUnfrozen,
    Digest,
    EquivocationProven,
    FaultKind,
    Hypothesis,
    IncidentDiagnosed,
    IncidentStep,
    IncidentTakenOver,
    NoteAdded,
    OutcomeKind,
    PlanApproved,
    PlanAssessed,
    PlanProposed,
    PlanRejected,
    Policy,
    RemediationPlan,
    RiskLevel,
    ServiceName,
)
from tests.cluster_harness import (
    AGENTS,
    CHECKOUT,
    COMMUNICATION,
    DETECTION,
    DIAGNOSIS,
    OPERATOR,
    OTHER_OPERATOR,
    PREDICTION,
    RESOLUTION,
    VERIFIER,
    ClusterHarness,
    plan_of,
    restart,
    roll_back,
)

ASK = Rules(automation=Automation(low=Policy.ASK, medium=Policy.ASK, high=Policy.ASK))
OBSERVE = Rules(automation=Automation(low=Policy.OBSERVE))


def court_with_proposal(
    plan: RemediationPlan | None = None, rules: Rules | None = None
) -> ClusterHarness:
    harness = ClusterHarness() if rules is None else ClusterHarness(rules)
    harness.open()
    harness.propose(plan or restart())
    return harness


def compete(harness: ClusterHarness, plan: RemediationPlan, author: AgentId = DIAGNOSIS) -> Digest:
    """Propose a second plan from a backup agent."""
    return harness.propose(plan, author).digest


def court_with_two_proposals() -> tuple[ClusterHarness, Digest, Digest]:
    harness = ClusterHarness()
    harness.open()
    harness.elapse(IncidentStep.PROPOSE)
    first = harness.propose(restart()).digest
    return harness, first, compete(harness, restart(pid=4712))


# --- who may plan ---------------------------------------------------------------------------------


@pytest.mark.parametrize("step", [IncidentStep.DIAGNOSE, IncidentStep.PROPOSE])
def test_a_backup_may_take_a_step_only_after_two_agents_report_its_timeout(
    step: IncidentStep,
) -> None:
    harness = ClusterHarness()
    harness.open()
    deputy = COMMUNICATION
    operation = (
        IncidentDiagnosed(CHECKOUT, 1, ())
        if step is IncidentStep.DIAGNOSE
        else PlanProposed(CHECKOUT, 1, restart())
    )

    before = harness.ignored(deputy, operation)
    harness.elapse(step, DETECTION)
    still = harness.ignored(deputy, operation)
    harness.elapse(step, PREDICTION)
    after = harness.submit(deputy, operation)

    assert before == still == "another role is responsible for this step and has not timed out"
    assert after[0].kind != "ignored"


def test_diagnosis_of_an_unknown_service_is_ignored() -> None:
    harness = ClusterHarness()
    harness.open()
    nowhere = Hypothesis(ServiceName("nowhere"), FaultKind.CRASH, 900)

    harness.ignored(DIAGNOSIS, IncidentDiagnosed(CHECKOUT, 1, (nowhere,)))


@pytest.mark.parametrize(
    "forge",
    [
        lambda plan: msgspec.structs.replace(plan, risk=RiskLevel.LOW),
        lambda plan: msgspec.structs.replace(plan, undo=()),
        lambda plan: msgspec.structs.replace(plan, blast_radius=()),
        lambda plan: msgspec.structs.replace(plan, actions=()),
        lambda plan: msgspec.structs.replace(plan, actions=plan.undo),
    ],
    ids=["risk", "undo", "blast radius", "nothing to do", "an undo as action"],
)
def test_plan_that_the_catalogue_refuses_is_ignored(
    forge: Callable[[RemediationPlan], RemediationPlan],
) -> None:
    harness = ClusterHarness()
    harness.open()

    reason = harness.ignored(RESOLUTION, PlanProposed(CHECKOUT, 1, forge(roll_back())))

    assert reason.startswith("the plan ")


def test_author_proposes_once_in_an_attempt() -> None:
    harness = court_with_proposal()

    reason = harness.ignored(RESOLUTION, PlanProposed(CHECKOUT, 1, restart(pid=1)))

    assert reason == "this agent has already proposed a plan in this attempt"


def test_the_same_plan_is_proposed_only_once() -> None:
    harness = ClusterHarness()
    harness.open()
    harness.elapse(IncidentStep.PROPOSE)
    harness.propose(restart())

    reason = harness.ignored(DIAGNOSIS, PlanProposed(CHECKOUT, 1, restart()))

    assert reason == "the same plan was already proposed in this attempt"


def test_the_same_action_on_the_same_process_instance_is_not_tried_again() -> None:
    harness = ClusterHarness()
    harness.run_to_acted(restart())
    harness.elapse(IncidentStep.RECOVER)

    same = harness.ignored(RESOLUTION, PlanProposed(CHECKOUT, 2, restart()))

    assert same == "this action was already tried on this process instance in this incident"
    harness.propose(restart(pid=4712))
    assert harness.status() is IncidentStatus.PROPOSED


def test_plan_cannot_hold_the_same_action_twice() -> None:
    harness = ClusterHarness()
    harness.open()
    (action,) = restart().actions

    harness.ignored(
        RESOLUTION,
        PlanProposed(CHECKOUT, 1, plan_of(action, action, service=action.service)),
    )


# --- thresholds -----------------------------------------------------------------------------------


@pytest.mark.parametrize(
    ("plan", "risk", "accepts"),
    [
        (restart("payments"), RiskLevel.LOW, 3),
        (roll_back("payments"), RiskLevel.MEDIUM, 3),
        (restart("postgres"), RiskLevel.HIGH, 4),
    ],
)
def test_plan_is_decided_with_exactly_its_threshold(
    plan: RemediationPlan, risk: RiskLevel, accepts: int
) -> None:
    harness = court_with_proposal(plan)
    assert plan.risk is risk

    harness.accept(*AGENTS[: accepts - 1])
    assert harness.status() is IncidentStatus.PROPOSED
    harness.accept(AGENTS[accepts - 1])

    assert harness.status() is IncidentStatus.DECIDED


@pytest.mark.parametrize(("plan", "rejects"), [(restart(), 3), (restart("postgres"), 2)])
@pytest.mark.parametrize("verdict", [AssessmentVerdict.REJECT, AssessmentVerdict.ABSTAIN])
def test_plan_is_refused_as_soon_as_its_threshold_is_out_of_reach(
    plan: RemediationPlan, rejects: int, verdict: AssessmentVerdict
) -> None:
    harness = court_with_proposal(plan)

    for agent in AGENTS[: rejects - 1]:
        harness.assess(agent, verdict)
    assert harness.attempt.number == 1
    events = harness.assess(AGENTS[rejects - 1], verdict)

    assert events[-1].note == "the agents rejected the plan"
    assert harness.attempt.number == 2
    assert harness.status() is IncidentStatus.OPEN


def test_silent_agents_count_as_abstaining_after_the_assessment_timeout() -> None:
    harness = court_with_proposal()
    harness.accept(*AGENTS[:2])

    harness.elapse(IncidentStep.ASSESS, DETECTION)
    assert harness.attempt.number == 1
    harness.elapse(IncidentStep.ASSESS, PREDICTION)

    assert harness.attempt.number == 2


def test_a_quarantine_may_put_a_threshold_out_of_reach() -> None:
    harness = ClusterHarness(evidence_checker=lambda *_: True)
    harness.open()
    harness.propose(restart("postgres"))
    harness.assess(AGENTS[0], AssessmentVerdict.REJECT)

    harness.submit(DETECTION, EquivocationProven(COMMUNICATION, "double commit", b"1", b"2"))

    assert harness.attempt.number == 2


def test_a_quarantine_changes_no_threshold() -> None:
    harness = ClusterHarness(evidence_checker=lambda *_: True)
    harness.open()
    harness.submit(DETECTION, EquivocationProven(COMMUNICATION, "double commit", b"1", b"2"))
    harness.propose(restart("postgres"))

    harness.accept(*AGENTS[:3])
    assert harness.status() is IncidentStatus.PROPOSED
    harness.accept(AGENTS[3])

    assert harness.status() is IncidentStatus.DECIDED


def test_never_more_than_f_agents_are_quarantined() -> None:
    harness = ClusterHarness(evidence_checker=lambda *_: True)
    harness.submit(DETECTION, EquivocationProven(COMMUNICATION, "double commit", b"1", b"2"))

    events = harness.submit(DETECTION, EquivocationProven(RESOLUTION, "double commit", b"1", b"2"))

    assert harness.state_machine.quarantined == {COMMUNICATION}
    assert harness.state_machine.proven == {COMMUNICATION, RESOLUTION}
    assert "violated" in {event.kind for event in events}


def test_an_accusation_without_proof_is_ignored() -> None:
    harness = ClusterHarness()

    harness.ignored(DETECTION, EquivocationProven(COMMUNICATION, "double commit", b"1", b"2"))

    assert not harness.state_machine.quarantined


# --- identity -------------------------------------------------------------------------------------


def test_a_second_different_assessment_is_ignored_and_quarantines_its_author() -> None:
    harness = court_with_proposal()
    harness.assess(COMMUNICATION, AssessmentVerdict.ACCEPT)

    events = harness.assess(COMMUNICATION, AssessmentVerdict.REJECT)

    assert [event.kind for event in events] == ["ignored", "convicted"]
    assert harness.proposal.assessments[COMMUNICATION].verdict is AssessmentVerdict.ACCEPT
    assert harness.state_machine.quarantined == {COMMUNICATION}


def test_a_resent_assessment_quarantines_no_agent() -> None:
    harness = court_with_proposal()
    harness.assess(COMMUNICATION, AssessmentVerdict.ACCEPT)

    harness.assess(COMMUNICATION, AssessmentVerdict.ACCEPT)

    assert not harness.state_machine.quarantined


def test_score_is_per_mille() -> None:
    harness = court_with_proposal()
    digest = harness.proposal.digest

    harness.ignored(DETECTION, PlanAssessed(CHECKOUT, digest, AssessmentVerdict.ACCEPT, 1001))


def test_a_command_id_is_accepted_once_whatever_its_content() -> None:
    harness = court_with_proposal()
    command = harness.command()
    harness.submit(OPERATOR, NoteAdded(command, CHECKOUT, "looking"))

    harness.submit(OPERATOR, AutomationFrozen(command))
    assert not harness.state_machine.frozen
    harness.submit(OTHER_OPERATOR, AutomationFrozen(command))

    assert harness.state_machine.frozen


# --- competing proposals --------------------------------------------------------------------------


def test_an_accepted_plan_waits_for_a_competitor_that_may_still_be_accepted() -> None:
    harness, first, second = court_with_two_proposals()

    for agent in AGENTS[:3]:
        harness.assess(agent, score=700, proposal=first)
    assert harness.status() is IncidentStatus.PROPOSED
    for agent in AGENTS[:3]:
        harness.assess(agent, score=800, proposal=second)

    assert harness.attempt.chosen == second


def test_plans_rank_by_second_lowest_score_so_one_byzantine_agent_cannot_promote_one() -> None:
    harness, first, second = court_with_two_proposals()

    for agent, score in zip(AGENTS, (600, 620, 1000, 1000, 1000), strict=True):
        harness.assess(agent, score=score, proposal=first)
    for agent, score in zip(AGENTS[:3], (0, 700, 700), strict=True):
        harness.assess(agent, score=score, proposal=second)

    assert harness.attempt.chosen == second


def test_an_accepted_plan_is_decided_at_the_assessment_timeout() -> None:
    harness, first, _ = court_with_two_proposals()
    for agent in AGENTS[:3]:
        harness.assess(agent, proposal=first)

    harness.elapse(IncidentStep.ASSESS)

    assert harness.attempt.chosen == first


# --- policy ---------------------------------------------------------------------------------------


def test_observe_mode_leaves_the_plan_to_operators() -> None:
    harness = court_with_proposal(restart(), OBSERVE)

    harness.accept(*AGENTS[:3])

    assert harness.status() is IncidentStatus.OBSERVED
    assert harness.attempt.body is None


def test_auto_needs_no_approval() -> None:
    harness = court_with_proposal()

    harness.accept(*AGENTS[:3])

    assert harness.attempt.body is not None
    assert harness.attempt.body.approval == NO_DIGEST


def test_ask_mode_waits_for_an_operator_and_the_certificate_names_the_approval() -> None:
    harness = court_with_proposal(restart(), ASK)

    harness.accept(*AGENTS[:3])
    assert harness.status() is IncidentStatus.AWAITING_APPROVAL
    harness.approve()

    assert harness.status() is IncidentStatus.DECIDED
    assert harness.attempt.body is not None
    assert harness.attempt.body.approval != NO_DIGEST


def test_approval_before_the_vote_does_not_replace_the_vote() -> None:
    harness = court_with_proposal(restart(), ASK)

    harness.approve()
    assert harness.status() is IncidentStatus.PROPOSED
    harness.accept(*AGENTS[:3])

    assert harness.status() is IncidentStatus.DECIDED


@pytest.mark.parametrize("wrong", ["version", "plan", "expiry"])
def test_approval_is_bound_to_what_the_operator_saw(wrong: str) -> None:
    harness = court_with_proposal(restart(), ASK)
    harness.accept(*AGENTS[:3])
    version, plan = harness.incident.version, harness.proposal.plan

    harness.ignored(
        OPERATOR,
        PlanApproved(
            harness.command(),
            CHECKOUT,
            version - (wrong == "version"),
            plan_digest(restart(pid=1) if wrong == "plan" else plan),
            plan.not_after_ms + (wrong == "expiry"),
        ),
    )

    assert harness.status() is IncidentStatus.AWAITING_APPROVAL


def test_an_operator_may_approve_an_accepted_plan_other_than_the_best() -> None:
    harness = ClusterHarness(ASK)
    harness.open()
    harness.elapse(IncidentStep.PROPOSE)
    first = harness.propose(restart())
    best = compete(harness, restart(pid=4712))
    for agent in AGENTS[:3]:
        harness.assess(agent, score=500, proposal=first.digest)
        harness.assess(agent, score=900, proposal=best)

    plan = first.plan
    harness.submit(
        OPERATOR,
        PlanApproved(
            harness.command(),
            CHECKOUT,
            harness.incident.version,
            plan_digest(plan),
            plan.not_after_ms,
        ),
    )

    assert harness.attempt.chosen == first.digest


def test_an_operators_rejection_of_the_last_plan_ends_the_attempt() -> None:
    harness = court_with_proposal(restart(), ASK)
    harness.accept(*AGENTS[:3])

    events = harness.submit(
        OPERATOR,
        PlanRejected(harness.command(), CHECKOUT, harness.incident.version, plan_digest(restart())),
    )

    assert events[-1].note == "an operator rejected the plan"
    assert harness.attempt.number == 2


def test_an_operators_rejection_leaves_the_other_accepted_plan() -> None:
    harness = ClusterHarness(ASK)
    harness.open()
    harness.elapse(IncidentStep.PROPOSE)
    first = harness.propose(restart())
    best = compete(harness, restart(pid=4712))
    for agent in AGENTS[:3]:
        harness.assess(agent, score=500, proposal=first.digest)
        harness.assess(agent, score=900, proposal=best)

    version = harness.incident.version
    harness.submit(
        OPERATOR,
        PlanRejected(harness.command(), CHECKOUT, version, plan_digest(restart(pid=4712))),
    )

    assert harness.status() is IncidentStatus.AWAITING_APPROVAL
    assert harness.incident.version > version
    assert harness.proposal.digest == first.digest


def test_an_approval_timeout_escalates() -> None:
    harness = court_with_proposal(restart(), ASK)
    harness.accept(*AGENTS[:3])

    harness.elapse(IncidentStep.APPROVE)

    assert harness.status() is IncidentStatus.ESCALATED


# --- freeze and operators -------------------------------------------------------------------------


def test_nothing_is_decided_during_a_freeze() -> None:
    harness = court_with_proposal()
    harness.submit(OPERATOR, AutomationFrozen(harness.command()))

    harness.accept(*AGENTS)
    assert harness.status() is IncidentStatus.PROPOSED
    harness.submit(OPERATOR, AutomationUnfrozen(harness.command()))

    assert harness.status() is IncidentStatus.DECIDED


def test_taken_over_incident_is_left_to_the_operator() -> None:
    harness = court_with_proposal()
    harness.submit(
        OPERATOR, IncidentTakenOver(harness.command(), CHECKOUT, harness.incident.version)
    )

    harness.accept(*AGENTS)

    assert harness.status() is IncidentStatus.TAKEN_OVER
    assert harness.attempt.body is None


# --- the certificate ------------------------------------------------------------------------------


def test_certificate_is_complete_at_the_quorum_and_verifies() -> None:
    harness = ClusterHarness()
    harness.open()
    harness.decide(restart())

    harness.certify(*AGENTS[:3])
    assert harness.status() is IncidentStatus.DECIDED
    harness.certify(AGENTS[3])

    certificate = harness.attempt.certificate
    assert certificate is not None
    assert certificate_rejection_reason(certificate, harness.genesis, VERIFIER) == ""
    assert harness.status() is IncidentStatus.CERTIFIED


def test_late_signature_does_not_change_the_certificate() -> None:
    harness = ClusterHarness()
    harness.open()
    harness.decide(restart())
    harness.certify()
    certificate = harness.attempt.certificate

    harness.certify(AGENTS[4])

    assert harness.attempt.certificate == certificate
    assert certificate is not None
    assert certificate.signatures.keys() == set(AGENTS[:4])


def test_signature_by_another_key_is_ignored() -> None:
    harness = ClusterHarness()
    harness.open()
    harness.decide(restart())

    stolen = harness.certification(AGENTS[1])

    assert harness.ignored(AGENTS[0], stolen) == "the signature is invalid"


def test_signature_over_another_body_is_ignored() -> None:
    harness = ClusterHarness()
    harness.open()
    harness.decide(restart())
    other = msgspec.structs.replace(harness.certification(AGENTS[0]), body=NO_DIGEST)

    assert harness.ignored(AGENTS[0], other) == "the signature is for a different certificate body"


def test_signature_for_an_earlier_attempt_is_harmless() -> None:
    harness = ClusterHarness()
    harness.open()
    harness.decide(restart())
    harness.certify(*AGENTS[:3])
    late = harness.certification(AGENTS[3])
    old = harness.certificate_name
    harness.elapse(IncidentStep.CERTIFY)

    harness.ignored(AGENTS[3], late)
    harness.act(OutcomeKind.DONE, certificate=old)

    assert harness.attempt.number == 2
    assert harness.status() is IncidentStatus.OPEN
    assert not harness.attempt.outcomes


def test_an_incident_is_escalated_after_the_attempts_that_policy_allows() -> None:
    harness = ClusterHarness(Rules(limits=Limits(attempts=2)))
    harness.open()

    harness.elapse(IncidentStep.PLAN)
    assert harness.attempt.number == 2
    harness.elapse(IncidentStep.PLAN)

    assert harness.status() is IncidentStatus.ESCALATED
    assert harness.attempt.number == 2
