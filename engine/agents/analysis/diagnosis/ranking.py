"""Ranking of root cause suspects by their evidence. No I/O.

One fault at a time is assumed. Different types of evidence come from different sources and are
added. Within one type only the strongest item counts, because the symptoms of one fault are not
independent. "No fault" is also a candidate, with a fixed score that a service must exceed.
"""

from collections import defaultdict
from collections.abc import Mapping, Sequence
from typing import NamedTuple

from engine.agents.analysis.diagnosis.co_movement import weight_by_correlation
from engine.agents.analysis.diagnosis.deviation import AnalysisWindow
from engine.agents.analysis.diagnosis.evidence import (
    MAX_WEIGHT_PER_KIND,
    CauseEvidence,
    EvidenceKind,
)
from engine.agents.analysis.diagnosis.families import MetricCategory, family
from engine.agents.analysis.diagnosis.lines import line_reasons
from engine.agents.analysis.diagnosis.metrics import metric_evidence
from engine.agents.analysis.diagnosis.skipped_work import skipped_work_evidence
from engine.agents.analysis.diagnosis.spans import span_evidence
from engine.agents.analysis.diagnosis.topology import Callees, dependencies
from engine.core.stats.bayes import softmax
from engine.observe.telemetry.context import ExternalPage
from engine.observe.telemetry.history import History

EQUAL_WEIGHTS = dict.fromkeys(EvidenceKind, 1.0)
"""Equal weights, used as the reference when other weights are evaluated."""
# Call evidence already sums all callers, so it may outweigh two other types together.
EVIDENCE_WEIGHTS = EQUAL_WEIGHTS | {EvidenceKind.RESOURCE: 0.5, EvidenceKind.CALLS: 2.0}
NO_FAULT_SCORE = 3.0
INHERITED_DISCOUNT = 0.5
"""Discount on a service's symptoms if a dependency has at least ``INHERITED_SCORE_SHARE`` of its score."""
INHERITED_SCORE_SHARE = 0.6
_INHERITED_KINDS = frozenset({EvidenceKind.FAILURES, EvidenceKind.LINES})
"""Evidence types that a failing dependency can cause in its callers."""
_BLOCKING_KINDS = frozenset(
    {
        EvidenceKind.TIME,
        EvidenceKind.FAILURES,
        EvidenceKind.LINES,
        EvidenceKind.CALLS,
        EvidenceKind.GONE,
    }
)
"""Callee symptoms that can explain a caller's missing calls. Reduced traffic alone cannot."""


class RankedSuspect(NamedTuple):
    """A service with its probability of being the root cause and the evidence for it."""

    service: str
    score: float
    probability: float
    reasons: tuple[CauseEvidence, ...]
    """The weighted evidence, strongest first."""

    @property
    def suffered(self) -> float:
        """Total weight of the symptoms that a dependency may have caused."""
        return sum(
            reason.weight for reason in self.reasons if reason.evidence_kind in _INHERITED_KINDS
        )


class Ranking(NamedTuple):
    """All services with any evidence against them, highest score first."""

    suspects: tuple[RankedSuspect, ...]
    nothing: float
    """Probability that none of the suspects is the root cause."""


def _evidence_kind_of(page: ExternalPage | None) -> EvidenceKind | None:
    """Return the evidence type that matches the alerting metric's name, if any."""
    measure = family(page.metric).measure if page is not None else None
    if measure is MetricCategory.LATENCY:
        return EvidenceKind.TIME
    if measure in (MetricCategory.FAILURES, MetricCategory.AVAILABILITY):
        return EvidenceKind.FAILURES
    if measure is MetricCategory.RESOURCE:
        return EvidenceKind.RESOURCE
    return None


def gather_evidence(
    history: History,
    callees: Callees,
    stretch: AnalysisWindow,
    page: ExternalPage | None = None,
    paged: str = "",
) -> list[CauseEvidence]:
    """Collect the root cause evidence about all services from spans, metrics and logs.

    Without an alert (``page``), the name of the alerting metric can be given instead (``paged``).
    """
    paged = page.metric if page is not None else paged
    spans = span_evidence(history.traces, stretch.from_s, stretch.to_s)
    metrics = metric_evidence(history, callees, stretch, spans.losses, paged)
    lines = line_reasons(history, stretch.from_s, stretch.to_s)
    left = skipped_work_evidence(history, stretch.from_s, stretch.to_s)
    evidence = (
        metrics.reasons
        if page is None
        else weight_by_correlation(metrics.reasons, history, page, stretch)
    )
    return [*spans.reasons, *evidence, *lines, *left]


def _discount_inherited(
    weighed: Mapping[str, dict[EvidenceKind, CauseEvidence]], callees: Callees
) -> None:
    """Reduce the evidence against services whose symptoms may be caused by a dependency.

    This applies if a dependency has a similarly high root cause score. The given evidence is
    changed in place.
    """
    scores = {name: sum(r.weight for r in by.values()) for name, by in weighed.items()}
    hurts = {
        name: sum(
            reason.weight
            for evidence_kind, reason in by.items()
            if evidence_kind in _BLOCKING_KINDS
        )
        for name, by in weighed.items()
    }
    for name, by in weighed.items():
        below = dependencies(callees, name) - {name}
        inherited_kinds: set[EvidenceKind] = set()
        if (
            max((scores.get(each, 0.0) for each in below), default=0.0)
            >= INHERITED_SCORE_SHARE * scores[name]
        ):
            inherited_kinds |= _INHERITED_KINDS
        if (
            max((hurts.get(each, 0.0) for each in below), default=0.0)
            >= INHERITED_SCORE_SHARE * scores[name]
        ):
            inherited_kinds.add(EvidenceKind.MISSING)
        for evidence_kind in inherited_kinds & by.keys():
            by[evidence_kind] = by[evidence_kind]._replace(
                weight=INHERITED_DISCOUNT * by[evidence_kind].weight
            )


def rank_suspects(
    services: Sequence[str],
    reasons: Sequence[CauseEvidence],
    callees: Callees,
    page: ExternalPage | None,
    weights: Mapping[EvidenceKind, float] = EVIDENCE_WEIGHTS,
) -> Ranking:
    """Rank ``services`` by their evidence. Evidence about other services is ignored."""
    there = frozenset(services)
    page_kind = _evidence_kind_of(page)
    weighed: dict[str, dict[EvidenceKind, CauseEvidence]] = defaultdict(dict)
    for reason in reasons:
        if reason.service not in there:
            continue
        part = 1.0 if reason.evidence_kind is page_kind else weights[reason.evidence_kind]
        reason = reason._replace(weight=min(MAX_WEIGHT_PER_KIND, reason.weight) * part)
        known = weighed[reason.service].get(reason.evidence_kind)
        if known is None or reason.weight > known.weight:
            weighed[reason.service][reason.evidence_kind] = reason
    if not weighed:
        return Ranking((), 1.0)
    _discount_inherited(weighed, callees)
    scores = {name: sum(r.weight for r in by.values()) for name, by in weighed.items()}
    nothing, *shares = softmax([NO_FAULT_SCORE, *scores.values()])
    suspects = [
        RankedSuspect(
            name,
            scores[name],
            share,
            tuple(sorted(weighed[name].values(), key=lambda r: -r.weight)),
        )
        for name, share in zip(scores, shares, strict=True)
    ]
    suspects.sort(key=lambda suspect: -suspect.score)
    return Ranking(tuple(suspects), nothing)
