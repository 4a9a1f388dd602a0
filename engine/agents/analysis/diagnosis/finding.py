"""Entry point of root cause analysis: ranked suspects with a confidence, or no result. No I/O."""

from collections.abc import Collection, Mapping, Sequence
from math import exp, log
from typing import NamedTuple

import numpy as np

from engine.agents.analysis.diagnosis.deviation import AnalysisWindow, split_series
from engine.agents.analysis.diagnosis.evidence import MIN_WEIGHT, CauseEvidence, EvidenceKind
from engine.agents.analysis.diagnosis.families import MetricCategory, family
from engine.agents.analysis.diagnosis.ranking import (
    EVIDENCE_WEIGHTS,
    RankedSuspect,
    Ranking,
    gather_evidence,
    rank_suspects,
)
from engine.agents.analysis.diagnosis.topology import topology
from engine.observe.telemetry.context import ExternalPage
from engine.observe.telemetry.history import History
from engine.observe.telemetry.rates import as_rate_series

LEAD_STEPS = 2
"""Number of samples by which a fault may precede the time at which it was noticed."""
SIGNIFICANCE_LEVEL = 0.05
"""Significance level for the test of whether the alerting value differs from its baseline."""
CLEAR_FAULT_SCORE = 2.0
"""Top suspect's score at which the fault counts as real, whatever the alerting metric shows."""
RULED_OUT = 0.05
MAX_RULED_OUT = 8
_SECOND_HAND_KINDS = (EvidenceKind.ALERT, EvidenceKind.LINES)


class RootCauseResult(NamedTuple):
    """The result of a root cause analysis."""

    ranking: Ranking
    confidence: float
    """Probability that the top suspect is the root cause."""
    stretch: AnalysisWindow

    @property
    def conclusive(self) -> bool:
        """Whether the analysis found any suspect."""
        return bool(self.ranking.suspects)

    @property
    def ruled_out(self) -> tuple[RankedSuspect, ...]:
        """Services that show symptoms but are not the root cause, most affected first."""
        best = self.ranking.suspects[0].score if self.conclusive else 0.0
        ruled_out = [s for s in self.ranking.suspects[1:] if s.score < RULED_OUT * best]
        return tuple(sorted(ruled_out, key=lambda s: -s.suffered)[:MAX_RULED_OUT])


NOTHING_FOUND = Ranking((), 1.0)


def find_root_cause(
    history: History,
    since_s: float,
    now_s: float,
    page: ExternalPage | None,
    *,
    is_onset_known: bool,
    known: Sequence[CauseEvidence] = (),
    weights: Mapping[EvidenceKind, float] = EVIDENCE_WEIGHTS,
    excused: Collection[str] = (),
) -> RootCauseResult:
    """Find the root cause of a fault at about ``since_s``, using data up to ``now_s``.

    Args:
        history: The telemetry to analyze.
        since_s: The time at which the fault began or was noticed.
        now_s: The end of the period to analyze.
        page: The external alert, if any. With an alert, nothing is found unless the alerting
            metric or one of its dependencies deviates from its baseline.
        is_onset_known: Whether ``since_s`` is the start of the fault, not the time it was noticed.
        known: Additional evidence, from request counts and from the services' live state.
        weights: The weight of each type of evidence.
        excused: Services for which only ``known`` evidence counts, except alerts and logs.
    """
    lead_s = 0.0 if is_onset_known else LEAD_STEPS * history.step_s
    stretch = AnalysisWindow(since_s - lead_s, now_s, page.at_s if page is not None else None)
    callees = topology(history)
    reasons = [
        it for it in gather_evidence(history, callees, stretch, page) if it.service not in excused
    ]
    reasons += [
        it
        for it in known
        if it.service not in excused or it.evidence_kind not in _SECOND_HAND_KINDS
    ]
    ranking = rank_suspects(history.services, reasons, callees, page, weights)
    suspects = tuple(s for s in ranking.suspects if s.score >= MIN_WEIGHT)
    if not suspects or (page is not None and not _is_real(history, page, stretch, suspects[0])):
        return RootCauseResult(NOTHING_FOUND, 0.0, stretch)
    ranking = ranking._replace(suspects=suspects)
    return RootCauseResult(ranking, confidence([s.score for s in suspects]), stretch)


def _is_real(
    history: History, page: ExternalPage, stretch: AnalysisWindow, best: RankedSuspect
) -> bool:
    """Check whether an alert reflects a real fault and not just noise.

    The fault is real if the alerting metric deviates significantly from its baseline, or if the top
    suspect has a high score.
    """
    if best.score >= CLEAR_FAULT_SCORE:
        return True
    series = history.series.get((page.service, page.metric))
    if series is None:
        return False
    paged = split_series(as_rate_series(page.metric, series), *stretch.with_lead)
    if paged.focus < 0 or not len(paged.before):
        return False
    off = paged.before - np.median(paged.before)
    now = paged.during[paged.focus] - np.median(paged.before)
    measure = family(page.metric).measure
    if measure in (MetricCategory.LATENCY, MetricCategory.FAILURES):
        as_far = np.count_nonzero(off >= now)
    elif measure is MetricCategory.AVAILABILITY:
        as_far = np.count_nonzero(off <= now)
    else:
        as_far = np.count_nonzero(np.abs(off) >= abs(now))
    return bool((1 + as_far) / (1 + len(off)) <= SIGNIFICANCE_LEVEL)


LEAD_WEIGHT = 1.6
STRENGTH_WEIGHT = 0.5
CONFIDENCE_INTERCEPT = -0.6
"""Coefficients of the confidence model, for the lead over the runner-up and for the top score.

The three values are set by hand. ``docs/design/ranking.md`` reports their calibration.
"""


def confidence(scores: Sequence[float]) -> float:
    """Return the probability that the top suspect is the root cause, given scores in descending order."""
    first, second = scores[0], scores[1] if len(scores) > 1 else MIN_WEIGHT
    lead = log(first / max(second, MIN_WEIGHT))
    odds = CONFIDENCE_INTERCEPT + LEAD_WEIGHT * lead + STRENGTH_WEIGHT * log(1.0 + first)
    return 1.0 / (1.0 + exp(-odds))
