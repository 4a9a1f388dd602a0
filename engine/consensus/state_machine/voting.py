"""Counting of the agents' assessments: thresholds, rejection and ranking. No I/O."""

from engine.consensus.cluster.epoch_config import has_weak_quorum
from engine.consensus.cluster.genesis import Genesis
from engine.consensus.state_machine.state import Attempt, ProposalState
from engine.core.types import AssessmentVerdict, IncidentStep, RiskLevel


def threshold_of(risk: RiskLevel, genesis: Genesis) -> int:
    """Return how many agents must accept a plan of this risk level.

    High risk needs a quorum. Low and medium risk need 2f+1, where f is the number of faulty agents tolerated.
    """
    return genesis.quorum if risk is RiskLevel.HIGH else 2 * genesis.f + 1


def merit_of(proposal: ProposalState, f: int) -> int:
    """Return a proposed plan's score for ranking: the lowest after dropping the ``f`` lowest scores.

    Scores are in thousandths, and abstentions have none. At least one honest agent scored the plan
    no higher, so f Byzantine agents cannot inflate the result. The proposer's score has no extra
    weight.
    """
    scores = sorted(
        given.score_permille
        for given in proposal.assessments.values()
        if given.verdict is not AssessmentVerdict.ABSTAIN
    )
    return scores[min(f, len(scores) - 1)] if scores else 0


def has_passed(proposal: ProposalState, genesis: Genesis) -> bool:
    """Check whether enough agents accept the proposal."""
    return proposal.count(AssessmentVerdict.ACCEPT) >= threshold_of(proposal.plan.risk, genesis)


def cannot_pass(proposal: ProposalState, attempt: Attempt, genesis: Genesis, silenced: int) -> bool:
    """Check whether a proposed plan can no longer get enough accept votes.

    ``silenced`` is the number of quarantined agents that have not voted and never will. Once the
    vote has timed out, all missing votes count as abstentions.
    """
    if has_weak_quorum(attempt.elapsed.get(IncidentStep.ASSESS, ()), genesis):
        missing = 0
    else:
        missing = genesis.n - len(proposal.assessments) - silenced
    possible = proposal.count(AssessmentVerdict.ACCEPT) + missing
    return possible < threshold_of(proposal.plan.risk, genesis)


def by_merit(proposals: list[ProposalState], genesis: Genesis) -> list[ProposalState]:
    """Sort proposed plans by the agents' scores, best first. The smaller hash breaks a tie."""
    return sorted(proposals, key=lambda one: (-merit_of(one, genesis.f), one.digest))
