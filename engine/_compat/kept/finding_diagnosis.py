"""Lets the findings of direct checks decide a diagnosis, and limit the plans that follow. No I/O."""

from collections.abc import Sequence

from msgspec.structs import replace

from engine.core.types import (
    MAX_TEXT,
    Hypothesis,
    HypothesisEvidence,
    SignalId,
    SignalKind,
)
from engine.diagnosis.direct_causes import DirectCause
from engine.diagnosis.hypotheses import CONFIRMED_PERMILLE, FINDING_WEIGHT, SUSPECTED_PERMILLE
from engine.diagnosis.service_ranking import MAX_EVIDENCE, MAX_HYPOTHESES, MIN_PERMILLE
from engine.telemetry.known_causes import cause_in


def with_direct_cause(
    inferred: Sequence[Hypothesis], cause: DirectCause | None
) -> tuple[Hypothesis, ...]:
    """Return the hypotheses with ``cause`` in first place. If a machine is the cause, return none."""
    if cause is None:
        return tuple(inferred)
    if not cause.service:
        return ()
    check = cause.finding.check
    permille = CONFIRMED_PERMILLE if cause.is_confirmed else SUSPECTED_PERMILLE
    shown = HypothesisEvidence(
        SignalId(cause.service, SignalKind.EVENTS), FINDING_WEIGHT, check.title[:MAX_TEXT]
    )
    evidence = next((it.evidence for it in inferred if it.service == cause.service), ())
    # A log line about another cause may be left over from an earlier incident.
    supporting = [
        it
        for it in evidence
        if it.template != shown.template and cause_in(it.template) in ("", check.cause)
    ]
    first = Hypothesis(cause.service, check.fault, permille, (shown, *supporting)[:MAX_EVIDENCE])
    others = [
        replace(it, probability_permille=it.probability_permille * (1_000 - permille) // 1_000)
        for it in inferred
        if (it.service, it.kind) != (first.service, first.kind)
    ]
    return (first, *(it for it in others if it.probability_permille >= MIN_PERMILLE))[
        :MAX_HYPOTHESES
    ]
