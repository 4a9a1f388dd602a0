"""Detection of an agent that votes on one repair plan in two different ways. No I/O.

The consensus core knows nothing about plans. The state machine gives it ``contradiction`` as a
predicate that needs only the two signed submissions, so the proof is publicly verifiable.
"""

from collections.abc import Mapping, Sequence

from engine.core.types import AgentId, EquivocationProven, PlanAssessed, Submission

DOUBLE_ASSESSMENT = "double-assessment"
MAX_SUBMISSIONS_PER_AGENT = 256
"""Number of submissions with assessments that are kept per agent: enough for about fifty incidents."""


def contradiction(first: Submission, second: Submission) -> str:
    """Return ``double-assessment`` if two submissions of one author vote differently on one plan.

    Otherwise return an empty string.
    """
    if first.author != second.author:
        return ""
    for one in _assessments(first):
        for other in _assessments(second):
            if one.proposal == other.proposal and one != other:
                return DOUBLE_ASSESSMENT
    return ""


def _assessments(submission: Submission) -> list[PlanAssessed]:
    return [it for it in submission.operations if isinstance(it, PlanAssessed)]


class AssessmentHistory:
    """Each agent's most recent signed votes on plans, kept to detect contradicting votes."""

    def __init__(self) -> None:
        self._submissions: dict[AgentId, dict[bytes, Submission]] = {}

    def kept(self) -> dict[AgentId, tuple[bytes, ...]]:
        """Return the stored signed submissions of each agent, oldest first."""
        return {agent: tuple(self._submissions[agent]) for agent in sorted(self._submissions)}

    def resume(self, kept: Mapping[AgentId, Sequence[tuple[Submission, bytes]]]) -> None:
        """Restore the stored submissions of each agent."""
        self._submissions = {
            agent: {it[1]: it[0] for it in submissions} for agent, submissions in kept.items()
        }

    def forget(self, agent: AgentId) -> None:
        """Discard the submissions of an agent whose key was replaced."""
        self._submissions.pop(agent, None)

    def record(self, submission: Submission, signed: bytes) -> EquivocationProven | None:
        """Return evidence if ``submission`` contradicts a vote on a plan by the same agent.

        Otherwise store the submission's votes for later comparison and return None.
        """
        if not _assessments(submission):
            return None
        agent = AgentId(submission.author)
        kept = self._submissions.setdefault(agent, {})
        for frame, earlier in [*kept.items(), (signed, submission)]:
            kind = contradiction(earlier, submission)
            if kind:
                return EquivocationProven(agent, kind, *sorted((frame, signed)))
        kept[signed] = submission
        if len(kept) > MAX_SUBMISSIONS_PER_AGENT:
            del kept[next(iter(kept))]
        return None
