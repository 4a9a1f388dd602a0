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
from tests.court import (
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
    Court,
    plan_of,
    restart,
    roll_back,
)

ASK = Rules(automation=Automation(low=Policy.ASK, medium=Policy.ASK, high=Policy.ASK))
OBSERVE = Rules(automation=Automation(low=Policy.OBSERVE))


def court_with_proposal(plan: RemediationPlan | None = None, rules: Rules | None = None) -> Court:
    court = Court() if rules is None else Court(rules)
    court.open()
    court.propose(plan or restart())
    return court


def compete(court: Court, plan: RemediationPlan, author: AgentId = DIAGNOSIS) -> Digest:
    """Propose a second plan from a backup agent."""
    return court.propose(plan, author).digest


def court_with_two_proposals() -> tuple[Court, Digest, Digest]:
    court = Court()
    court.open()
    court.elapse(IncidentStep.PROPOSE)
    first = court.propose(restart()).digest
    return court, first, compete(court, restart(pid=4712))


# --- who may plan ---------------------------------------------------------------------------------


@pytest.mark.parametrize("step", [IncidentStep.DIAGNOSE, IncidentStep.PROPOSE])
def test_a_backup_may_take_a_step_only_after_two_agents_report_its_timeout(
    step: IncidentStep,
) -> None:
    court = Court()
    court.open()
    deputy = COMMUNICATION
    operation = (
        IncidentDiagnosed(CHECKOUT, 1, ())
        if step is IncidentStep.DIAGNOSE
        else PlanProposed(CHECKOUT, 1, restart())
    )

    before = court.ignored(deputy, operation)
    court.elapse(step, DETECTION)
    still = court.ignored(deputy, operation)
    court.elapse(step, PREDICTION)
    after = court.say(deputy, operation)

    assert before == still == "another role is responsible for this step and has not timed out"
    assert after[0].kind != "ignored"


def test_diagnosis_of_an_unknown_service_is_ignored() -> None:
    court = Court()
    court.open()
    nowhere = Hypothesis(ServiceName("nowhere"), FaultKind.CRASH, 900)

    court.ignored(DIAGNOSIS, IncidentDiagnosed(CHECKOUT, 1, (nowhere,)))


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
    court = Court()
    court.open()

    reason = court.ignored(RESOLUTION, PlanProposed(CHECKOUT, 1, forge(roll_back())))

    assert reason.startswith("the plan ")


def test_author_proposes_once_in_an_attempt() -> None:
    court = court_with_proposal()

    reason = court.ignored(RESOLUTION, PlanProposed(CHECKOUT, 1, restart(pid=1)))

    assert reason == "this agent has already proposed a plan in this attempt"


def test_the_same_plan_is_proposed_only_once() -> None:
    court = Court()
    court.open()
    court.elapse(IncidentStep.PROPOSE)
    court.propose(restart())

    reason = court.ignored(DIAGNOSIS, PlanProposed(CHECKOUT, 1, restart()))

    assert reason == "the same plan was already proposed in this attempt"


def test_the_same_action_on_the_same_process_instance_is_not_tried_again() -> None:
    court = Court()
    court.run_to_acted(restart())
    court.elapse(IncidentStep.RECOVER)

    same = court.ignored(RESOLUTION, PlanProposed(CHECKOUT, 2, restart()))

    assert same == "this action was already tried on this process instance in this incident"
    court.propose(restart(pid=4712))
    assert court.status() is IncidentStatus.PROPOSED


def test_plan_cannot_hold_the_same_action_twice() -> None:
    court = Court()
    court.open()
    (action,) = restart().actions

    court.ignored(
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
    court = court_with_proposal(plan)
    assert plan.risk is risk

    court.accept(*AGENTS[: accepts - 1])
    assert court.status() is IncidentStatus.PROPOSED
    court.accept(AGENTS[accepts - 1])

    assert court.status() is IncidentStatus.DECIDED


@pytest.mark.parametrize(("plan", "rejects"), [(restart(), 3), (restart("postgres"), 2)])
@pytest.mark.parametrize("verdict", [AssessmentVerdict.REJECT, AssessmentVerdict.ABSTAIN])
def test_plan_is_refused_as_soon_as_its_threshold_is_out_of_reach(
    plan: RemediationPlan, rejects: int, verdict: AssessmentVerdict
) -> None:
    court = court_with_proposal(plan)

    for agent in AGENTS[: rejects - 1]:
        court.assess(agent, verdict)
    assert court.attempt.number == 1
    happenings = court.assess(AGENTS[rejects - 1], verdict)

    assert happenings[-1].note == "the agents rejected the plan"
    assert court.attempt.number == 2
    assert court.status() is IncidentStatus.OPEN


def test_silent_agents_count_as_abstaining_after_the_assessment_timeout() -> None:
    court = court_with_proposal()
    court.accept(*AGENTS[:2])

    court.elapse(IncidentStep.ASSESS, DETECTION)
    assert court.attempt.number == 1
    court.elapse(IncidentStep.ASSESS, PREDICTION)

    assert court.attempt.number == 2


def test_a_quarantine_may_put_a_threshold_out_of_reach() -> None:
    court = Court(convict=lambda *_: True)
    court.open()
    court.propose(restart("postgres"))
    court.assess(AGENTS[0], AssessmentVerdict.REJECT)

    court.say(DETECTION, EquivocationProven(COMMUNICATION, "double commit", b"1", b"2"))

    assert court.attempt.number == 2


def test_a_quarantine_changes_no_threshold() -> None:
    court = Court(convict=lambda *_: True)
    court.open()
    court.say(DETECTION, EquivocationProven(COMMUNICATION, "double commit", b"1", b"2"))
    court.propose(restart("postgres"))

    court.accept(*AGENTS[:3])
    assert court.status() is IncidentStatus.PROPOSED
    court.accept(AGENTS[3])

    assert court.status() is IncidentStatus.DECIDED


def test_never_more_than_f_agents_are_quarantined() -> None:
    court = Court(convict=lambda *_: True)
    court.say(DETECTION, EquivocationProven(COMMUNICATION, "double commit", b"1", b"2"))

    told = court.say(DETECTION, EquivocationProven(RESOLUTION, "double commit", b"1", b"2"))

    assert court.council.convicted == {COMMUNICATION}
    assert court.council.proven == {COMMUNICATION, RESOLUTION}
    assert "violated" in {happening.kind for happening in told}


def test_an_accusation_without_proof_is_ignored() -> None:
    court = Court()

    court.ignored(DETECTION, EquivocationProven(COMMUNICATION, "double commit", b"1", b"2"))

    assert not court.council.convicted


# --- identity -------------------------------------------------------------------------------------


def test_a_second_different_assessment_is_ignored_and_quarantines_its_author() -> None:
    court = court_with_proposal()
    court.assess(COMMUNICATION, AssessmentVerdict.ACCEPT)

    happenings = court.assess(COMMUNICATION, AssessmentVerdict.REJECT)

    assert [happening.kind for happening in happenings] == ["ignored", "convicted"]
    assert court.proposal.assessments[COMMUNICATION].verdict is AssessmentVerdict.ACCEPT
    assert court.council.convicted == {COMMUNICATION}


def test_a_resent_assessment_quarantines_no_agent() -> None:
    court = court_with_proposal()
    court.assess(COMMUNICATION, AssessmentVerdict.ACCEPT)

    court.assess(COMMUNICATION, AssessmentVerdict.ACCEPT)

    assert not court.council.convicted


def test_score_is_per_mille() -> None:
    court = court_with_proposal()
    digest = court.proposal.digest

    court.ignored(DETECTION, PlanAssessed(CHECKOUT, digest, AssessmentVerdict.ACCEPT, 1001))


def test_a_command_id_is_accepted_once_whatever_its_content() -> None:
    court = court_with_proposal()
    command = court.command()
    court.say(OPERATOR, NoteAdded(command, CHECKOUT, "looking"))

    court.say(OPERATOR, AutomationFrozen(command))
    assert not court.council.frozen
    court.say(OTHER_OPERATOR, AutomationFrozen(command))

    assert court.council.frozen


# --- competing proposals --------------------------------------------------------------------------


def test_an_accepted_plan_waits_for_a_competitor_that_may_still_be_accepted() -> None:
    court, first, second = court_with_two_proposals()

    for agent in AGENTS[:3]:
        court.assess(agent, score=700, proposal=first)
    assert court.status() is IncidentStatus.PROPOSED
    for agent in AGENTS[:3]:
        court.assess(agent, score=800, proposal=second)

    assert court.attempt.chosen == second


def test_plans_rank_by_second_lowest_score_so_one_byzantine_agent_cannot_promote_one() -> None:
    court, first, second = court_with_two_proposals()

    for agent, score in zip(AGENTS, (600, 620, 1000, 1000, 1000), strict=True):
        court.assess(agent, score=score, proposal=first)
    for agent, score in zip(AGENTS[:3], (0, 700, 700), strict=True):
        court.assess(agent, score=score, proposal=second)

    assert court.attempt.chosen == second


def test_an_accepted_plan_is_decided_at_the_assessment_timeout() -> None:
    court, first, _ = court_with_two_proposals()
    for agent in AGENTS[:3]:
        court.assess(agent, proposal=first)

    court.elapse(IncidentStep.ASSESS)

    assert court.attempt.chosen == first


# --- policy ---------------------------------------------------------------------------------------


def test_observe_mode_leaves_the_plan_to_operators() -> None:
    court = court_with_proposal(restart(), OBSERVE)

    court.accept(*AGENTS[:3])

    assert court.status() is IncidentStatus.OBSERVED
    assert court.attempt.body is None


def test_auto_needs_no_approval() -> None:
    court = court_with_proposal()

    court.accept(*AGENTS[:3])

    assert court.attempt.body is not None
    assert court.attempt.body.approval == NO_DIGEST


def test_ask_mode_waits_for_an_operator_and_the_certificate_names_the_approval() -> None:
    court = court_with_proposal(restart(), ASK)

    court.accept(*AGENTS[:3])
    assert court.status() is IncidentStatus.AWAITING_APPROVAL
    court.approve()

    assert court.status() is IncidentStatus.DECIDED
    assert court.attempt.body is not None
    assert court.attempt.body.approval != NO_DIGEST


def test_approval_before_the_vote_does_not_replace_the_vote() -> None:
    court = court_with_proposal(restart(), ASK)

    court.approve()
    assert court.status() is IncidentStatus.PROPOSED
    court.accept(*AGENTS[:3])

    assert court.status() is IncidentStatus.DECIDED


@pytest.mark.parametrize("wrong", ["version", "plan", "expiry"])
def test_approval_is_bound_to_what_the_operator_saw(wrong: str) -> None:
    court = court_with_proposal(restart(), ASK)
    court.accept(*AGENTS[:3])
    version, plan = court.incident.version, court.proposal.plan

    court.ignored(
        OPERATOR,
        PlanApproved(
            court.command(),
            CHECKOUT,
            version - (wrong == "version"),
            plan_digest(restart(pid=1) if wrong == "plan" else plan),
            plan.not_after_ms + (wrong == "expiry"),
        ),
    )

    assert court.status() is IncidentStatus.AWAITING_APPROVAL


def test_an_operator_may_approve_an_accepted_plan_other_than_the_best() -> None:
    court = Court(ASK)
    court.open()
    court.elapse(IncidentStep.PROPOSE)
    first = court.propose(restart())
    best = compete(court, restart(pid=4712))
    for agent in AGENTS[:3]:
        court.assess(agent, score=500, proposal=first.digest)
        court.assess(agent, score=900, proposal=best)

    plan = first.plan
    court.say(
        OPERATOR,
        PlanApproved(
            court.command(), CHECKOUT, court.incident.version, plan_digest(plan), plan.not_after_ms
        ),
    )

    assert court.attempt.chosen == first.digest


def test_an_operators_rejection_of_the_last_plan_ends_the_attempt() -> None:
    court = court_with_proposal(restart(), ASK)
    court.accept(*AGENTS[:3])

    happenings = court.say(
        OPERATOR,
        PlanRejected(court.command(), CHECKOUT, court.incident.version, plan_digest(restart())),
    )

    assert happenings[-1].note == "an operator rejected the plan"
    assert court.attempt.number == 2


def test_an_operators_rejection_leaves_the_other_accepted_plan() -> None:
    court = Court(ASK)
    court.open()
    court.elapse(IncidentStep.PROPOSE)
    first = court.propose(restart())
    best = compete(court, restart(pid=4712))
    for agent in AGENTS[:3]:
        court.assess(agent, score=500, proposal=first.digest)
        court.assess(agent, score=900, proposal=best)

    version = court.incident.version
    court.say(
        OPERATOR,
        PlanRejected(court.command(), CHECKOUT, version, plan_digest(restart(pid=4712))),
    )

    assert court.status() is IncidentStatus.AWAITING_APPROVAL
    assert court.incident.version > version
    assert court.proposal.digest == first.digest


def test_an_approval_timeout_escalates() -> None:
    court = court_with_proposal(restart(), ASK)
    court.accept(*AGENTS[:3])

    court.elapse(IncidentStep.APPROVE)

    assert court.status() is IncidentStatus.HANDED_OVER


# --- freeze and operators -------------------------------------------------------------------------


def test_nothing_is_decided_during_a_freeze() -> None:
    court = court_with_proposal()
    court.say(OPERATOR, AutomationFrozen(court.command()))

    court.accept(*AGENTS)
    assert court.status() is IncidentStatus.PROPOSED
    court.say(OPERATOR, AutomationUnfrozen(court.command()))

    assert court.status() is IncidentStatus.DECIDED


def test_taken_over_incident_is_left_to_the_operator() -> None:
    court = court_with_proposal()
    court.say(OPERATOR, IncidentTakenOver(court.command(), CHECKOUT, court.incident.version))

    court.accept(*AGENTS)

    assert court.status() is IncidentStatus.TAKEN_OVER
    assert court.attempt.body is None


# --- the certificate ------------------------------------------------------------------------------


def test_certificate_is_complete_at_the_quorum_and_verifies() -> None:
    court = Court()
    court.open()
    court.decide(restart())

    court.certify(*AGENTS[:3])
    assert court.status() is IncidentStatus.DECIDED
    court.certify(AGENTS[3])

    certificate = court.attempt.certificate
    assert certificate is not None
    assert certificate_rejection_reason(certificate, court.genesis, VERIFIER) == ""
    assert court.status() is IncidentStatus.CERTIFIED


def test_late_signature_does_not_change_the_certificate() -> None:
    court = Court()
    court.open()
    court.decide(restart())
    court.certify()
    certificate = court.attempt.certificate

    court.certify(AGENTS[4])

    assert court.attempt.certificate == certificate
    assert certificate is not None
    assert certificate.signatures.keys() == set(AGENTS[:4])


def test_signature_by_another_key_is_ignored() -> None:
    court = Court()
    court.open()
    court.decide(restart())

    stolen = court.certification(AGENTS[1])

    assert court.ignored(AGENTS[0], stolen) == "the signature is invalid"


def test_signature_over_another_body_is_ignored() -> None:
    court = Court()
    court.open()
    court.decide(restart())
    other = msgspec.structs.replace(court.certification(AGENTS[0]), body=NO_DIGEST)

    assert court.ignored(AGENTS[0], other) == "the signature is for a different certificate body"


def test_signature_for_an_earlier_attempt_is_harmless() -> None:
    court = Court()
    court.open()
    court.decide(restart())
    court.certify(*AGENTS[:3])
    late = court.certification(AGENTS[3])
    old = court.certificate_name
    court.elapse(IncidentStep.CERTIFY)

    court.ignored(AGENTS[3], late)
    court.act(OutcomeKind.DONE, certificate=old)

    assert court.attempt.number == 2
    assert court.status() is IncidentStatus.OPEN
    assert not court.attempt.outcomes


def test_an_incident_is_escalated_after_the_attempts_that_policy_allows() -> None:
    court = Court(Rules(limits=Limits(attempts=2)))
    court.open()

    court.elapse(IncidentStep.PLAN)
    assert court.attempt.number == 2
    court.elapse(IncidentStep.PLAN)

    assert court.status() is IncidentStatus.HANDED_OVER
    assert court.attempt.number == 2
