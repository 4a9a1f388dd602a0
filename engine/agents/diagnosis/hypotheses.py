"""Converts the causes of a decision to the hypotheses that the ledger stores. No I/O."""

from collections.abc import Sequence

from msgspec import UNSET
from msgspec.structs import replace

from engine.agents.diagnosis.citations import cited_id
from engine.agents.diagnosis.direct_causes import DirectCause
from engine.agents.diagnosis.model import Candidate, Decision, Mechanism, Strength
from engine.agents.diagnosis.service_ranking import MAX_EVIDENCE, MAX_HYPOTHESES, MIN_PERMILLE
from engine.consensus.state_machine import cause_status
from engine.core.types import (
    MAX_TEXT,
    Citation,
    CitationKind,
    Hypothesis,
    HypothesisEvidence,
    ServiceName,
    SignalId,
    SignalKind,
)
from engine.observe.changes.verdicts.blame import Suspicion, change_evidence, cited_change
from engine.observe.checks.model import Check
from engine.observe.checks.sites.walk_causes import WALK_CAUSES

BLAMED_PERMILLE = 970
CONFIRMED_PERMILLE = cause_status.CONFIRMED_PERMILLE
SUSPECTED_PERMILLE = 840
"""The probability of a finding that may be an effect. The diagnosis then waits briefly for more."""
WALKED_PERMILLE = 600
"""The probability of a cause that a walk only suspects."""
FINDING_WEIGHT = 9_000
MAX_CITED_CHANGES = 4


def hypotheses_of(decision: Decision) -> tuple[Hypothesis, ...]:
    """Return the causes as hypotheses, most probable first. A machine's fault has no hypothesis."""
    hypotheses = tuple(it.hypothesis for it in decision.causes if it.hypothesis is not None)
    if decision.causes and decision.causes[0].mechanism is Mechanism.WALK:
        hypotheses = _led_by(_walk_hypothesis(decision.causes[0], hypotheses), hypotheses)
    if (cause := decision.direct_cause) is not None and cause.service:
        hypotheses = _led_by(finding_hypothesis(cause, hypotheses), hypotheses)
    if decision.causes and (deployment := decision.causes[0].deployment) is not None:
        hypotheses = _led_by(change_hypothesis(deployment, hypotheses), hypotheses)
    return hypotheses


def finding_hypothesis(cause: DirectCause, ranked: Sequence[Hypothesis] = ()) -> Hypothesis:
    """Return the hypothesis of a finding, with the evidence that ``ranked`` has for its service."""
    permille = CONFIRMED_PERMILLE if cause.is_confirmed else SUSPECTED_PERMILLE
    return _check_hypothesis(cause.finding.check, cause.service, permille, ranked)


def _walk_hypothesis(cause: Candidate, ranked: Sequence[Hypothesis]) -> Hypothesis:
    permille = SUSPECTED_PERMILLE if cause.strength is Strength.CONFIRMED else WALKED_PERMILLE
    return _check_hypothesis(WALK_CAUSES[cause.cause], cause.service, permille, ranked)


def _check_hypothesis(
    check: Check, service: ServiceName, permille: int, ranked: Sequence[Hypothesis]
) -> Hypothesis:
    shown = HypothesisEvidence(
        SignalId(service, SignalKind.EVENTS),
        FINDING_WEIGHT,
        check.title[:MAX_TEXT],
        Citation(CitationKind.CHECK, check.id),
    )
    evidence = next((it.evidence for it in ranked if it.service == service), ())
    # A log line about another cause may be left over from an earlier incident.
    supporting = (
        it
        for it in evidence
        if cited_id(it, CitationKind.CHECK) != check.id
        and cited_id(it, CitationKind.LOG) in ("", check.cause)
    )
    return Hypothesis(service, check.fault, permille, (shown, *supporting)[:MAX_EVIDENCE])


def change_hypothesis(deployment: Suspicion, ranked: Sequence[Hypothesis] = ()) -> Hypothesis:
    """Return the hypothesis of a blamed deployment, with the evidence that ``ranked`` has for its service."""
    own = next((it.evidence for it in ranked if it.service == deployment.service), ())
    cited = [
        change_evidence(deployment.service, it) for it in deployment.changes[:MAX_CITED_CHANGES]
    ]
    evidence = (*cited, *(it for it in own if cited_change(it) is None))[:MAX_EVIDENCE]
    return Hypothesis(deployment.service, deployment.fault, BLAMED_PERMILLE, evidence)


def _led_by(first: Hypothesis, ranked: Sequence[Hypothesis]) -> tuple[Hypothesis, ...]:
    """Return ``first``, followed by the other hypotheses with the probability that it leaves."""
    is_same = [(it.service, it.kind) == (first.service, first.kind) for it in ranked]
    # The ledger's diagnosis may already have been scaled for this cause.
    is_scaled = bool(ranked) and is_same[0] and _lead(ranked[0]) == _lead(first)
    left = max(1, 1_000 - ranked[0].probability_permille) if is_scaled else 1_000
    others = (
        replace(
            it,
            probability_permille=it.probability_permille
            * (1_000 - first.probability_permille)
            // left,
        )
        for it, same in zip(ranked, is_same, strict=True)
        if not same
    )
    return (first, *(it for it in others if it.probability_permille >= MIN_PERMILLE))[
        :MAX_HYPOTHESES
    ]


def _lead(hypothesis: Hypothesis) -> list[HypothesisEvidence]:
    """Return the first piece of evidence without its citation, which earlier formats do not store."""
    return [replace(it, cites=UNSET) for it in hypothesis.evidence[:1]]
