"""Ranking of root cause suspects by their evidence. No I/O.

One fault at a time is assumed. Different types of evidence come from different sources and are
added. Within one type only the strongest item counts, because the symptoms of one fault are not
independent. "No fault" is also a candidate, with a fixed score that a service must exceed.
"""

from collections import defaultdict
from collections.abc import Mapping, Sequence
from typing import NamedTuple

from engine.analysis.diagnosis.co_movement import heard_with
from engine.analysis.diagnosis.deviation import Stretch
from engine.analysis.diagnosis.evidence import MOST_OF_GROUND, Ground, Reason
from engine.analysis.diagnosis.families import Measure, family
from engine.analysis.diagnosis.lines import line_reasons
from engine.analysis.diagnosis.metrics import metric_evidence
from engine.analysis.diagnosis.skipped_work import left_out
from engine.analysis.diagnosis.spans import span_evidence
from engine.analysis.diagnosis.topology import Callees, dependencies, topology
from engine.core.stats.bayes import softmax
from engine.telemetry.context import Page
from engine.telemetry.history import History

__all__ = ["Ranking", "Suspect", "dependencies", "gather", "ranked", "topology"]

EVEN_WEIGHT = dict.fromkeys(Ground, 1.0)
"""Equal weights, used as the reference when other weights are evaluated."""
# Call evidence already sums all callers, so it may outweigh two other types together.
GROUND_WEIGHT = EVEN_WEIGHT | {Ground.RESOURCE: 0.5, Ground.CALLS: 2.0}
NOTHING = 3.0
TOLD = 0.5
"""Discount on a service's symptoms if a dependency has at least ``TOLD_SHARE`` of its score."""
TOLD_SHARE = 0.6
_SUFFERED = frozenset({Ground.FAILURES, Ground.LINES})
"""Evidence types that a failing dependency can cause in its callers."""
_HURTS = frozenset({Ground.TIME, Ground.FAILURES, Ground.LINES, Ground.CALLS, Ground.GONE})
"""Callee symptoms that can explain a caller's missing calls. Reduced traffic alone cannot."""


class Suspect(NamedTuple):
    """A service with its probability of being the root cause and the evidence for it."""

    service: str
    score: float
    probability: float
    reasons: tuple[Reason, ...]
    """The weighted evidence, strongest first."""

    @property
    def suffered(self) -> float:
        """Total weight of the symptoms that a dependency may have caused."""
        return sum(reason.weight for reason in self.reasons if reason.ground in _SUFFERED)


class Ranking(NamedTuple):
    """All services with any evidence against them, highest score first."""

    suspects: tuple[Suspect, ...]
    nothing: float
    """Probability that none of the suspects is the root cause."""


def _ground_of(page: Page | None) -> Ground | None:
    """Return the evidence type that matches the alerting metric's name, if any."""
    measure = family(page.metric).measure if page is not None else None
    if measure is Measure.LATENCY:
        return Ground.TIME
    if measure in (Measure.FAILURES, Measure.AVAILABILITY):
        return Ground.FAILURES
    if measure is Measure.RESOURCE:
        return Ground.RESOURCE
    return None


def gather(
    history: History,
    callees: Callees,
    stretch: Stretch,
    page: Page | None = None,
    paged: str = "",
) -> list[Reason]:
    """Collect the evidence about all services from spans, metrics and logs.

    ``paged`` names the alerting metric when no ``page`` is available.
    """
    paged = page.metric if page is not None else paged
    spans = span_evidence(history.traces, callees, stretch.from_s, stretch.to_s)
    metrics = metric_evidence(history, callees, stretch, spans.losses, paged)
    lines = line_reasons(history, stretch.from_s, stretch.to_s)
    left = left_out(history, callees, stretch.from_s, stretch.to_s)
    told = metrics.reasons if page is None else heard_with(metrics.reasons, history, page, stretch)
    return [*spans.reasons, *told, *lines, *left]


def _discount_told(weighed: Mapping[str, dict[Ground, Reason]], callees: Callees) -> None:
    """Discount a service's symptoms in place if one of its dependencies scores similarly high."""
    scores = {name: sum(r.weight for r in by.values()) for name, by in weighed.items()}
    hurts = {
        name: sum(reason.weight for ground, reason in by.items() if ground in _HURTS)
        for name, by in weighed.items()
    }
    for name, by in weighed.items():
        below = dependencies(callees, name) - {name}
        told: set[Ground] = set()
        if max((scores.get(each, 0.0) for each in below), default=0.0) >= TOLD_SHARE * scores[name]:
            told |= _SUFFERED
        if max((hurts.get(each, 0.0) for each in below), default=0.0) >= TOLD_SHARE * scores[name]:
            told.add(Ground.MISSING)
        for ground in told & by.keys():
            by[ground] = by[ground]._replace(weight=TOLD * by[ground].weight)


def ranked(
    services: Sequence[str],
    reasons: Sequence[Reason],
    callees: Callees,
    page: Page | None,
    weights: Mapping[Ground, float] = GROUND_WEIGHT,
) -> Ranking:
    """Rank ``services`` by their evidence. Evidence about other services is ignored."""
    there = frozenset(services)
    asked = _ground_of(page)
    weighed: dict[str, dict[Ground, Reason]] = defaultdict(dict)
    for reason in reasons:
        if reason.service not in there:
            continue
        part = 1.0 if reason.ground is asked else weights[reason.ground]
        reason = reason._replace(weight=min(MOST_OF_GROUND, reason.weight) * part)
        known = weighed[reason.service].get(reason.ground)
        if known is None or reason.weight > known.weight:
            weighed[reason.service][reason.ground] = reason
    if not weighed:
        return Ranking((), 1.0)
    _discount_told(weighed, callees)
    scores = {name: sum(r.weight for r in by.values()) for name, by in weighed.items()}
    nothing, *shares = softmax([NOTHING, *scores.values()])
    suspects = [
        Suspect(
            name,
            scores[name],
            share,
            tuple(sorted(weighed[name].values(), key=lambda r: -r.weight)),
        )
        for name, share in zip(scores, shares, strict=True)
    ]
    suspects.sort(key=lambda suspect: -suspect.score)
    return Ranking(tuple(suspects), nothing)
