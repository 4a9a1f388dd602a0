"""Classification of the root cause service's fault: crash, hang, bad deploy and so on. No I/O."""

from collections.abc import Sequence

from engine.agents.analysis.diagnosis.calls import CallSymptoms
from engine.agents.analysis.diagnosis.evidence import EvidenceKind
from engine.agents.analysis.diagnosis.facts import ServiceFacts, follows_change
from engine.agents.analysis.diagnosis.internal_state import (
    EXPLICIT_WEIGHT,
    UNREACHABLE_WEIGHT,
    internal_fault_weights,
)
from engine.core.stats.bayes import softmax
from engine.core.types import FaultKind
from engine.observe.fleet.findings import OrchestratorFindingKind

UNLIKELY = -4.0
IMPLAUSIBLE = -6.0
SYMPTOM_WEIGHT = 4.0
SINGLE_REPORT_WEIGHT = 5.0
"""Weight of one "down" status, or of a data store whose callers wait and then fail.

It outweighs plain errors. Two "down" statuses get ``CONFIRMED_DOWN_WEIGHT``.
"""
CONFIRMED_DOWN_WEIGHT = 8.0
EXPLAINED = 7.0
"""Weight of a preceding release or of CPU starvation. It outweighs symptoms seen by callers."""
DOWN_AFTER_RELEASE_WEIGHT = 12.0
"""Weight of a release after which the service is down or hung. It outweighs crash and hang."""
WEIGHT_PER_FAILED_CHECK = 3.0
_FAILS_CHECK = frozenset(
    {
        OrchestratorFindingKind.FAILS_PROBE,
        OrchestratorFindingKind.UNHEALTHY,
        OrchestratorFindingKind.ALL_UNHEALTHY,
        OrchestratorFindingKind.NEVER_HEALTHY,
        OrchestratorFindingKind.HALTED,
    }
)


def fault_probabilities(
    symptoms: CallSymptoms, fact: ServiceFacts, callers: Sequence[CallSymptoms]
) -> dict[FaultKind, float]:
    """Return the probability of each fault type (crash, hang and so on) for a service.

    Args:
        symptoms: The service's symptoms, from request counts.
        fact: The service's live state.
        callers: The symptoms of its callers, if it is a data store without request counts.
    """
    follows = follows_change(symptoms, fact)
    is_reconfigured = follows and fact.is_reconfigured
    witnesses = [symptoms, *callers]
    finding = next(iter(fact.findings), None)
    stuck = finding is not None and finding.is_new_release
    idle = finding is not None and not finding.serves
    # The process is alive but does not respond.
    mute = idle and finding is not None and finding.kind in _FAILS_CHECK and not fact.gone
    late = max(witness.late_weight for witness in witnesses)
    failing = max(w.weight if w.evidence_kind is EvidenceKind.FAILURES else 0.0 for w in witnesses)
    waiting = (
        SINGLE_REPORT_WEIGHT if callers and late and failing and not fact.answers_somebody else 0.0
    )
    crash = (
        CONFIRMED_DOWN_WEIGHT
        if fact.gone >= 2
        else max(SINGLE_REPORT_WEIGHT * fact.gone, WEIGHT_PER_FAILED_CHECK * fact.refused)
    )
    crash = max(crash, SINGLE_REPORT_WEIGHT * (idle and not mute))
    hang = min(
        UNREACHABLE_WEIGHT, WEIGHT_PER_FAILED_CHECK * max(fact.silent, 2 * symptoms.unanswered)
    )
    hang = max(hang, SINGLE_REPORT_WEIGHT * mute)
    is_stopped = fact.gone or hang > SYMPTOM_WEIGHT or fact.works_on
    released = DOWN_AFTER_RELEASE_WEIGHT if is_stopped else EXPLAINED
    weights = {
        FaultKind.CRASH: crash or UNLIKELY,
        FaultKind.HANG: UNLIKELY
        if fact.gone or fact.works_on
        else max(waiting, hang, EXPLICIT_WEIGHT * fact.is_stalled),
        FaultKind.BAD_DEPLOY: released
        if (follows and not is_reconfigured) or stuck
        else IMPLAUSIBLE,
        FaultKind.ERRORS: SYMPTOM_WEIGHT if failing or fact.named_cause or fact.fails_tls else 0.0,
        FaultKind.SLOW: SYMPTOM_WEIGHT if late and not failing else 0.0,
        # A leaking release is fixed like any bad release, but is reported as a leak.
        FaultKind.LEAK: EXPLICIT_WEIGHT if fact.running_out else IMPLAUSIBLE,
    }
    if fact.works_on:
        weights[FaultKind.SLOW] = max(EXPLAINED, hang)
    if is_reconfigured:
        weights[FaultKind.BAD_SETTINGS] = released
    weights |= internal_fault_weights(fact.inside)
    if follows and FaultKind.OVERLOADED in weights:
        # Extra load after a change is probably retries of failed requests.
        weights[FaultKind.OVERLOADED] = min(SYMPTOM_WEIGHT, weights[FaultKind.OVERLOADED])
    if fact.inside.is_cut_off and late and not failing:
        # Callers do reach the service, but wait longer than its processing time.
        weights[FaultKind.SLOW] = weights.pop(FaultKind.UNREACHABLE)
    return dict(zip(weights, softmax(list(weights.values())), strict=True))
