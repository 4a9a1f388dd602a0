"""Decides whether a cause is new enough to replace the diagnosis of an escalated incident. No I/O.

A person has been paged by then. A revision pages that person again, so it needs strong evidence.
"""

from collections.abc import Sequence

from engine.agents.diagnosis.citations import cited_finding
from engine.agents.diagnosis.direct_causes import may_be_effect
from engine.agents.diagnosis.hypotheses import hypotheses_of
from engine.agents.diagnosis.mechanisms import candidate_of
from engine.agents.diagnosis.model import Candidate, Decision, Mechanism, Strength
from engine.agents.diagnosis.timing import AFTERMATH_MS, REVISION_SETTLE_MS
from engine.consensus.state_machine.cause_status import is_specific
from engine.core.types import CitationKind, Hypothesis
from engine.observe.changes.verdicts.blame import BlameStatus, blamed_changes

SURE_PERMILLE = 800
"""The probability that an inferred cause needs for a revision."""
BUSY_WORKERS = "workers-used-up"
"""Workers are busy whatever they wait for, so this logged cause says nothing new."""
CauseKey = tuple[str, str, str]
"""The service, the kind of fault, and the id of the change or of the cause."""


def cause_key(hypothesis: Hypothesis) -> CauseKey:
    """Return what identifies the cause that ``hypothesis`` states."""
    changes = [it.hex() for it in blamed_changes(hypothesis)]
    return (
        hypothesis.service,
        hypothesis.kind,
        changes[0] if changes else candidate_of(hypothesis).cause,
    )


def leading_key(decision: Decision) -> CauseKey | None:
    """Return what identifies the first cause of ``decision``, or None if it has none."""
    if hypotheses := hypotheses_of(decision):
        return cause_key(hypotheses[0])
    return next(((it.service, it.fault, it.cause) for it in decision.causes), None)


def is_new_cause(decision: Decision, earlier: Sequence[Hypothesis]) -> bool:
    """Check whether ``decision`` has a well-founded cause that the standing diagnoses have not named.

    ``earlier`` holds the top suspect of each of those diagnoses, oldest first.
    """
    deployment, earlier = decision.deployment, () if decision.is_hidden else earlier
    if deployment and (deployment.blame_status is BlameStatus.SUSPECT or deployment.is_requested):
        return False  # The verdict is still due, or the undo has an incident of its own.
    if decision.wait is not None or not decision.causes:
        return False
    first, key = decision.causes[0], leading_key(decision)
    is_effect = first.mechanism is Mechanism.OVERLOAD or first.cause == BUSY_WORKERS
    if is_effect or key in [*map(cause_key, earlier)]:
        return False
    if first.hypothesis is None:
        return first.mechanism is Mechanism.CHANGE or first.strength is Strength.CONFIRMED
    is_sure = first.hypothesis.probability_permille >= SURE_PERMILLE and (
        is_specific(first.hypothesis) or _cites_routing_flaw(first.hypothesis)
    )
    return is_sure and not (earlier and _still_holds(earlier[-1], first, decision))


def settle_ms(decision: Decision) -> int:
    """Return how long the first cause of ``decision`` must lead before it revises a diagnosis."""
    first = decision.causes[0]
    if first.hypothesis and _cites_routing_flaw(first.hypothesis):
        return REVISION_SETTLE_MS
    cited = [it.cites for it in first.hypothesis.evidence[:1]] if first.hypothesis else []
    may_linger = any(it and it.kind is CitationKind.LOG for it in cited) or (
        first.finding is not None and may_be_effect(first.finding)
    )
    return AFTERMATH_MS if may_linger else REVISION_SETTLE_MS


def _cites_routing_flaw(hypothesis: Hypothesis) -> bool:
    """Check for an object that blocks requests. A slow host cannot produce one, and it does not linger."""
    findings = (cited_finding(it) for it in hypothesis.evidence)
    return any(it is not None and it.meaning.blocks_requests for it in findings)


def _still_holds(previous: Hypothesis, first: Candidate, decision: Decision) -> bool:
    """Check whether an inferred cause only restates the previous one, or competes with it."""
    if not (is_specific(previous) or _cites_routing_flaw(previous)):
        return False
    is_restated = (previous.service, previous.kind) == (
        first.service,
        first.fault,
    ) and first.cause == first.fault
    is_listed = any(
        (it.service, it.fault) == (previous.service, previous.kind) for it in decision.causes[1:]
    )
    # The effects of a blamed change, such as crashes, outlast the period in which it is judged.
    is_change_effect = bool(blamed_changes(previous)) and previous.service == first.service
    return is_restated or is_listed or is_change_effect
