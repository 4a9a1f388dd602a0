"""Counting of the agents' assessments: thresholds, rejection and ranking. No I/O."""

from engine.consensus.cluster.epoch_config import has_weak_quorum
from engine.consensus.cluster.genesis import Genesis
from engine.consensus.state_machine.state import Attempt, ProposalState
from engine.core.types import AssessmentVerdict, IncidentStep, RiskLevel


def threshold_of(risk: RiskLevel, genesis: Genesis) -> int:
    """Return the accept votes that a plan needs: 2f+1 for low and medium risk, a quorum for high risk."""
    return genesis.quorum if risk is RiskLevel.HIGH else 2 * genesis.f + 1


def merit_of(proposal: ProposalState, f: int) -> int:
    """Return the (f+1)-th lowest score of a proposal, in thousandths. Abstentions have no score.

    At least one honest agent scored it no higher, so f Byzantine agents cannot inflate it. The
    proposer's score has no extra weight.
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
    """Check whether the proposal can no longer reach its threshold.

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
    """Sort the proposals by merit, best first. The smaller digest breaks a tie."""
    return sorted(proposals, key=lambda one: (-merit_of(one, genesis.f), one.digest))
