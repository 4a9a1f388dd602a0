"""Evidence from metrics: latency, failures, missing calls, resources and missing data. No I/O.

A service's excess latency or failures (its "loss") is attributed to its callees as far as their own
losses explain it, and the rest to the service. Each metric family is handled separately, so units
are never mixed. Losses are weighted by traffic where it is known, so that a slow but rarely used
service does not outweigh a slow busy one.
"""

from collections import defaultdict
from collections.abc import Iterable, Mapping
from typing import NamedTuple

from engine.agents.analysis.diagnosis.deviation import (
    MIN_BASELINE_SAMPLES,
    AnalysisWindow,
    Deviation,
    SplitSeries,
    deviations,
    split_series,
)
from engine.agents.analysis.diagnosis.evidence import (
    MAX_WEIGHT_PER_KIND,
    CauseEvidence,
    EvidenceKind,
    deviation_log_odds,
)
from engine.agents.analysis.diagnosis.families import (
    MetricAttribution,
    MetricAttributor,
    MetricCategory,
    MetricFamily,
)
from engine.observe.telemetry.history import History
from engine.observe.telemetry.rates import as_rate_series

CROSS_METRIC_SHARE = 0.85
"""Share of a service's loss attributed to a callee that deviates in a different metric."""
INDIRECT = 0.3
"""Weight of client-side metrics, and of other metrics in the same category as the alerting one."""
ACTIVITY = 0.5
"""Weight of activity metrics relative to resource metrics. Activity mostly follows traffic."""
AVAILABILITY_FLOOR = 0.005
REGULAR = 0.8
"""A signal is regular if it has at least this share of the longest series' samples."""


class MetricDeviation(NamedTuple):
    """A metric with its deviation from the baseline."""

    view: MetricAttribution
    metric: str
    deviation: Deviation


class MetricEvidence(NamedTuple):
    """The evidence derived from metrics."""

    reasons: list[CauseEvidence]
    harm: dict[str, float]
    """Each service's largest latency or failure deviation, whichever service caused it."""


def metric_evidence(
    history: History,
    callees: Mapping[str, frozenset[str]],
    stretch: AnalysisWindow,
    span_losses: Mapping[str, float],
    paged: str = "",
) -> MetricEvidence:
    """Return the root cause evidence from all metrics in the given time range.

    Further inputs are each service's latency deviation as measured by trace spans
    (``span_losses``), and the name of the metric that triggered the alert, if any (``paged``).
    """
    views = MetricAttributor(history.services, callees)
    keyed = [
        (
            views.of(service, metric),
            service,
            metric,
            split_series(as_rate_series(metric, series), *stretch),
        )
        for (service, metric), series in history.series.items()
    ]
    seen = list(_metric_deviations((view, metric, each) for view, _, metric, each in keyed))
    traffic = _traffic(seen)
    reasons: list[CauseEvidence] = []
    harm: dict[str, float] = defaultdict(float)
    for measure, evidence_kind in (
        (MetricCategory.LATENCY, EvidenceKind.TIME),
        (MetricCategory.FAILURES, EvidenceKind.FAILURES),
        (MetricCategory.AVAILABILITY, EvidenceKind.FAILURES),
    ):
        of_measure = [each for each in seen if each.view.family.measure is measure]
        for each in of_measure:
            subject = each.view.subject
            harm[subject] = max(harm[subject], _harmful_deviation(each)[0])
        reasons += _attribute_losses(
            of_measure, evidence_kind, callees, traffic, span_losses, paged
        )
    reasons += _missing(seen, callees)
    reasons += _resources(seen)
    reasons += _silent(keyed)
    return MetricEvidence(reasons, dict(harm))


def _metric_deviations(
    keyed: Iterable[tuple[MetricAttribution, str, SplitSeries]],
) -> Iterable[MetricDeviation]:
    listed = list(keyed)
    floors = {True: AVAILABILITY_FLOOR, False: None}
    for is_share in (False, True):
        part = [
            k for k in listed if (k[0].family.measure is MetricCategory.AVAILABILITY) is is_share
        ]
        floor = floors[is_share]
        cuts = [each for _, _, each in part]
        found = deviations(cuts) if floor is None else deviations(cuts, floor)
        for (view, metric, _), deviation in zip(part, found, strict=True):
            if deviation is not None:
                yield MetricDeviation(view, metric, deviation)


def _harmful_deviation(seen: MetricDeviation) -> tuple[float, float]:
    """Return how much worse a metric is than its baseline, as a score and in the metric's unit.

    Worse means lower for availability, and higher for all other metrics.
    """
    deviation = seen.deviation
    if seen.view.family.measure is MetricCategory.AVAILABILITY:
        return deviation.down, deviation.down_amount
    return deviation.up, deviation.up_amount


# --- Traffic --------------------------------------------------------------------------------------


def _traffic(seen: Iterable[MetricDeviation]) -> dict[str, float]:
    """Return each service's current traffic, using the traffic metric that most services have."""
    by_family: dict[str, dict[str, float]] = defaultdict(dict)
    for each in seen:
        view = each.view
        if view.family.measure is MetricCategory.TRAFFIC and view.witness == view.subject:
            by_family[view.family.name][view.subject] = max(each.deviation.now, 0.0)
    if not by_family:
        return {}
    name = max(by_family, key=lambda name: (len(by_family[name]), name))
    return by_family[name]


# --- Attribution of latency and failures ----------------------------------------------------------


class _Loss(NamedTuple):
    """How far one service's latency or failures exceed the baseline, according to one metric."""

    off: float
    amount: float
    metric: str
    witness: str


def _attribute_losses(
    seen: list[MetricDeviation],
    evidence_kind: EvidenceKind,
    callees: Mapping[str, frozenset[str]],
    traffic: Mapping[str, float],
    span_losses: Mapping[str, float],
    paged: str,
) -> list[CauseEvidence]:
    """Return evidence against services whose extra latency or failures their callees do not explain.

    Only the strongest piece of evidence is returned for each service.
    """
    by_family: dict[MetricFamily, dict[str, _Loss]] = defaultdict(dict)
    worst: dict[str, float] = defaultdict(float, span_losses)
    for each in seen:
        subject, family = each.view.subject, each.view.family
        off, amount = _harmful_deviation(each)
        if family.outward and callees.get(subject):
            # The callees are known, and their own metrics are more reliable.
            continue
        if not family.outward:
            worst[subject] = max(worst[subject], off)
        loss = _Loss(off, amount * traffic.get(subject, 1.0), each.metric, each.view.witness)
        known = by_family[family].get(subject)
        if known is None or loss.amount > known.amount:
            by_family[family][subject] = loss
    is_about = any(family.name == paged for family in by_family)
    best: dict[str, CauseEvidence] = {}
    for family, losses in by_family.items():
        part = INDIRECT if is_about and family.name != paged else 1.0
        for reason in _of_family(family, losses, evidence_kind, callees, worst):
            reason = reason._replace(weight=part * reason.weight)
            if reason.service not in best or reason.weight > best[reason.service].weight:
                best[reason.service] = reason
    return list(best.values())


def _of_family(
    family: MetricFamily,
    losses: Mapping[str, _Loss],
    evidence_kind: EvidenceKind,
    callees: Mapping[str, frozenset[str]],
    worst: Mapping[str, float],
) -> Iterable[CauseEvidence]:
    # A deviation of less than one scale counts only in proportion.
    weighted_losses = {n: loss.amount * min(1.0, loss.off) for n, loss in losses.items()}
    own = {
        name: amount * (1.0 - _explained(name, losses[name], losses, callees, worst))
        for name, amount in weighted_losses.items()
        if amount > 0
    }
    total = max(sum(own.values()), max(weighted_losses.values(), default=0.0))
    if total <= 0:
        return
    # The size of each loss sets the order; its statistical surprise sets the overall weight.
    log_odds = (
        sum(deviation_log_odds(losses[name].off) * amount for name, amount in own.items()) / total
    )
    max_amount = max(own.values())
    for name, amount in own.items():
        loss = losses[name]
        weight = log_odds * amount / max_amount * (INDIRECT if family.outward else 1.0)
        if weight > 0:
            witness = loss.witness if loss.witness != name else ""
            yield CauseEvidence(name, evidence_kind, weight, loss.metric, witness)


def _explained(
    name: str,
    loss: _Loss,
    losses: Mapping[str, _Loss],
    callees: Mapping[str, frozenset[str]],
    worst: Mapping[str, float],
) -> float:
    """Return the share of a service's latency or failures above baseline that its callees explain."""
    # Sort for determinism: floating-point sums depend on the order.
    below = sorted(callees.get(name, frozenset()))
    same = sum(
        losses[callee].amount * min(1.0, losses[callee].off) for callee in below if callee in losses
    )
    explained = min(1.0, same / loss.amount)
    elsewhere = max((worst.get(callee, 0.0) for callee in below), default=0.0)
    if elsewhere >= max(1.0, loss.off):
        explained = max(explained, CROSS_METRIC_SHARE)
    return explained


# --- Missing calls --------------------------------------------------------------------------------


def _missing(
    seen: Iterable[MetricDeviation], callees: Mapping[str, frozenset[str]]
) -> list[CauseEvidence]:
    """Return evidence against services that appear to have stopped calling a dependency.

    The sign is that the dependency's traffic fell by a larger share than the caller's own.
    """
    drops: dict[str, tuple[float, float, str]] = {}
    for each in seen:
        view, deviation = each.view, each.deviation
        if view.family.measure is not MetricCategory.TRAFFIC or view.family.outward:
            continue
        share = 1.0 - deviation.now / deviation.baseline if deviation.baseline > 0 else 0.0
        known = drops.get(view.subject, (0.0, 0.0, ""))
        drops[view.subject] = max(known, (max(0.0, share), deviation.down, each.metric))
    reasons: dict[str, CauseEvidence] = {}
    for caller, below in callees.items():
        own_drop = drops.get(caller, (0.0, 0.0, ""))[0]
        for callee in sorted(below):
            share, off, metric = drops.get(callee, (0.0, 0.0, ""))
            weight = deviation_log_odds(off) * max(0.0, share - own_drop)
            if weight > 0 and (caller not in reasons or weight > reasons[caller].weight):
                reasons[caller] = CauseEvidence(
                    caller, EvidenceKind.MISSING, weight, metric, callee
                )
    return list(reasons.values())


# --- Resources and missing data -------------------------------------------------------------------


def _resources(seen: Iterable[MetricDeviation]) -> list[CauseEvidence]:
    """Return evidence against services with unusual resource usage, such as CPU or memory.

    The most unusual metric of a service counts in full, and the second most unusual counts half.
    """
    found: dict[str, list[tuple[float, str]]] = defaultdict(list)
    for each in seen:
        if each.view.family.measure not in (
            MetricCategory.RESOURCE,
            MetricCategory.ACTIVITY,
            MetricCategory.UNKNOWN,
        ):
            continue
        part = 1.0 if each.view.family.measure is MetricCategory.RESOURCE else ACTIVITY
        off = max(each.deviation.up, each.deviation.down)
        found[each.view.subject].append((part * deviation_log_odds(off), each.metric))
    reasons = []
    for service, weights in found.items():
        weights.sort(reverse=True)
        weight = weights[0][0] + 0.5 * (weights[1][0] if len(weights) > 1 else 0.0)
        if weight > 0:
            reasons.append(CauseEvidence(service, EvidenceKind.RESOURCE, weight, weights[0][1]))
    return reasons


def _silent(
    keyed: Iterable[tuple[MetricAttribution, str, str, SplitSeries]],
) -> list[CauseEvidence]:
    """Return evidence against services that stopped sending most of their metrics.

    Only metrics that used to arrive regularly count, and other metrics must still be arriving.
    """
    usual, longest = 0, 0
    listed = list(keyed)
    for _, _, _, each in listed:
        usual, longest = max(usual, len(each.before)), max(longest, len(each.during))
    if longest < 3:
        return []
    counts: dict[str, list[int]] = defaultdict(lambda: [0, 0])
    for _, service, _, each in listed:
        if len(each.before) >= max(MIN_BASELINE_SAMPLES, REGULAR * usual):
            counts[service][0] += 1
            counts[service][1] += len(each.during) <= longest // 4
    return [
        CauseEvidence(
            service,
            EvidenceKind.SILENT,
            MAX_WEIGHT_PER_KIND * gone / regular,
            f"{gone} of {regular} signals",
        )
        for service, (regular, gone) in counts.items()
        if gone * 2 > regular
    ]
