"""Evidence from spans: increased self time, delays in transit and failed operations. No I/O.

Excess time is the milliseconds above an operation's baseline, summed over the analysis window.
Excess time between two services may be caused by either one or by the network. It is attributed to
each by how consistently that service's calls are slow. A service with one slow edge out of five is
probably not the cause, but one whose callers all wait is.
"""

from collections import defaultdict
from collections.abc import Mapping
from math import sqrt
from typing import NamedTuple

import numpy as np

from engine.agents.analysis.diagnosis.deviation import MIN_BASELINE_SAMPLES
from engine.agents.analysis.diagnosis.evidence import (
    CauseEvidence,
    EvidenceKind,
    deviation_log_odds,
)
from engine.core.stats.sample import NORMAL_MAD
from engine.observe.telemetry.bins import BIN_S, Bin, Binned, tally
from engine.observe.telemetry.span_join import Edge
from engine.observe.telemetry.traces import TraceStatistics

RELATIVE_FLOOR = 0.1
FLOOR_MS = 0.5
NOISE_SCALES = 2.0
"""Distance above the median duration, in scales, beyond which time counts as excess."""
NOTICEABLE = 3.0
CALLER_TRANSIT_WEIGHT = 0.8
"""Weight of excess transit time for the caller. The callee's weight is 1."""
MIN_SLOW_CALLS = 3.0
"""Number of slow calls needed for full weight. Fewer count in proportion."""


class _DurationBaseline(NamedTuple):
    """Baseline duration of one operation, or of the calls between two services."""

    middle_ms: float
    scale_ms: float

    def beyond_ms(self, value_ms: float) -> float:
        """Return the milliseconds by which a duration exceeds the baseline plus its noise margin."""
        return max(0.0, value_ms - self.middle_ms - NOISE_SCALES * self.scale_ms)


class _ExcessTime(NamedTuple):
    """The time above baseline that one operation, or the calls between two services, took."""

    lost_ms: float
    off: float
    """Deviation of the excess time from that of earlier time bins."""
    slow_share: float
    """Share of slow calls in the worst bins."""
    calls: int


class SpanEvidence(NamedTuple):
    """The evidence derived from spans."""

    reasons: list[CauseEvidence]
    losses: dict[str, float]
    """Each service's deviation in excess time."""


class _AttributedTime(NamedTuple):
    """The latency above baseline that is blamed on one service."""

    credit: float
    """The attributed time in milliseconds."""
    off: float
    signal: str
    other: str


_NO_TRANSIT_TIME = (0.0, 0.0, "")


def span_evidence(book: TraceStatistics, from_s: float, to_s: float) -> SpanEvidence:
    """Return root cause evidence from the statistics of the spans that ended from ``from_s`` to ``to_s``."""
    reasons, losses = _time(book, from_s, to_s)
    return SpanEvidence([*reasons, *_failures(book, from_s, to_s)], losses)


# --- Latency --------------------------------------------------------------------------------------


def _time(
    book: TraceStatistics, from_s: float, to_s: float
) -> tuple[list[CauseEvidence], dict[str, float]]:
    work = {key: _excess_time(binned, from_s, to_s) for key, binned in book.work.items()}
    gaps = {key: _excess_time(binned, from_s, to_s) for key, binned in book.gaps.items()}
    own: dict[str, float] = defaultdict(float)
    off: dict[str, tuple[float, str]] = {}
    for operation, money in work.items():
        if money.lost_ms > 0:
            credit = money.lost_ms * min(1.0, money.off / NOTICEABLE)
            own[operation.service] += credit
            off[operation.service] = max(
                off.get(operation.service, (0.0, "")), (money.off, operation.name)
            )
    transit = _attribute_transit_time(gaps)
    total = sum(own.values()) + sum(m.lost_ms * min(1.0, m.off / NOTICEABLE) for m in gaps.values())
    if total <= 0:
        return [], {}
    attributions = {
        name: _AttributedTime(
            own.get(name, 0.0) + transit.get(name, _NO_TRANSIT_TIME)[0],
            max(off.get(name, (0.0, ""))[0], transit.get(name, _NO_TRANSIT_TIME)[1]),
            off[name][1]
            if own.get(name, 0.0) >= transit.get(name, _NO_TRANSIT_TIME)[0]
            else "time in transit",
            transit[name][2] if transit.get(name, _NO_TRANSIT_TIME)[0] > own.get(name, 0.0) else "",
        )
        for name in sorted({*own, *transit})
    }
    max_credit = max(attribution.credit for attribution in attributions.values())
    credits_ = sum(attribution.credit for attribution in attributions.values())
    log_odds = sum(deviation_log_odds(p.off) * p.credit for p in attributions.values()) / credits_
    reasons = [
        CauseEvidence(
            name,
            EvidenceKind.TIME,
            log_odds * attribution.credit / max_credit,
            attribution.signal,
            attribution.other,
        )
        for name, attribution in attributions.items()
    ]
    return reasons, {name: p.off * p.credit / max_credit for name, p in attributions.items()}


def _attribute_transit_time(
    gaps: Mapping[Edge, _ExcessTime],
) -> dict[str, tuple[float, float, str]]:
    """Divide the above-baseline time that calls spent in transit among their callers and callees.

    For each service, return its share in milliseconds, the largest deviation among its links, and
    the service at the other end of that link.
    """
    inward: dict[str, list[tuple[str, _ExcessTime]]] = defaultdict(list)
    outward: dict[str, list[tuple[str, _ExcessTime]]] = defaultdict(list)
    for edge, money in gaps.items():
        inward[edge.callee].append((edge.caller, money))
        outward[edge.caller].append((edge.callee, money))
    found: dict[str, tuple[float, float, str]] = {}
    for sides, part in ((inward, 1.0), (outward, CALLER_TRANSIT_WEIGHT)):
        for service, links in sides.items():
            consistent = _consistency([money for _, money in links]) * part
            amount = sum(m.lost_ms * min(1.0, m.off / NOTICEABLE) for _, m in links) * consistent
            other, worst = max(links, key=lambda link: (link[1].off, link[1].lost_ms))
            before = found.get(service, (0.0, 0.0, ""))
            name = other if worst.off >= before[1] else before[2]
            found[service] = (before[0] + amount, max(before[1], worst.off), name)
    return {name: each for name, each in found.items() if each[0] > 0}


def _consistency(links: list[_ExcessTime]) -> float:
    """Return how evenly slow calls are spread over a service's links, from 0 to 1.

    The result is 1 if all links have the same share of slow calls, and low if only one link is slow.
    """
    max_slow_share = max(link.slow_share for link in links)
    calls = sum(link.calls for link in links)
    if max_slow_share <= 0 or not calls:
        return 0.0
    return sum(link.slow_share * link.calls for link in links) / calls / max_slow_share


def _excess_time(binned: Binned, from_s: float, to_s: float) -> _ExcessTime:
    """Return how much longer than usual a set of calls took from ``from_s`` to ``to_s``.

    The input is the durations, by time bin, of one operation or of the calls between two services.
    """
    before = binned.between(float("-inf"), _first_bin(from_s))
    window_bins = binned.between(_first_bin(from_s), to_s)
    durations = [value for each in before for value in each.values]
    if len(durations) < MIN_BASELINE_SAMPLES or not window_bins:
        return _ExcessTime(0.0, 0.0, 0.0, sum(each.count for each in window_bins))
    usual = _duration_baseline(np.array(durations))
    earlier = [_lost(each, usual) for each in before]
    now = [_lost(each, usual) for each in window_bins]
    earlier_s = max(BIN_S, (before[-1].index - before[0].index + 1) * BIN_S)
    now_s = max(BIN_S, to_s - _first_bin(from_s))
    # Drop the worst 5 % of bins, so that past stalls do not inflate the baseline.
    amounts = sorted(amount for amount, _ in earlier)
    baseline = amounts[: len(amounts) - max(1, len(amounts) // 20)] or amounts
    usually = sum(baseline) * now_s / earlier_s
    lost = sum(amount for amount, _ in now)
    calls = sum(each.count for each in window_bins)
    slow = sum(share * each.count for (_, share), each in zip(now, window_bins, strict=True))
    # Slow calls come in bursts, so estimate the noise from the variation between bins.
    bins = now_s / BIN_S
    spread = float(np.std(baseline)) * sqrt(bins)
    off = (lost - usually) / (spread + usual.scale_ms * sqrt(calls + 1.0))
    off *= min(1.0, slow / MIN_SLOW_CALLS)
    top_shares = sorted((part for _, part in now), reverse=True)
    return _ExcessTime(
        max(0.0, lost - usually), max(0.0, off), top_shares[min(1, len(top_shares) - 1)], calls
    )


def _first_bin(from_s: float) -> float:
    """Round a time down to the start of its time bin, so that the whole bin is analyzed."""
    return from_s // BIN_S * BIN_S


def _duration_baseline(durations: np.ndarray) -> _DurationBaseline:
    middle = float(np.median(durations))
    spread = NORMAL_MAD * float(np.median(np.abs(durations - middle)))
    tail = (float(np.quantile(durations, 0.95)) - middle) / 1.65
    return _DurationBaseline(middle, max(spread, tail, RELATIVE_FLOOR * middle, FLOOR_MS))


def _lost(each: Bin, usual: _DurationBaseline) -> tuple[float, float]:
    """Return the milliseconds above baseline and the share of slow calls in one time bin."""
    if not each.values:
        return 0.0, 0.0
    beyond = [usual.beyond_ms(value) for value in each.values]
    return sum(beyond) * each.count / len(beyond), sum(b > 0 for b in beyond) / len(beyond)


# --- Failures -------------------------------------------------------------------------------------


def _failures(book: TraceStatistics, from_s: float, to_s: float) -> list[CauseEvidence]:
    """Return evidence for services whose operations fail more often than before."""
    best: dict[str, CauseEvidence] = {}
    extra: dict[str, float] = defaultdict(float)
    for operation, binned in book.work.items():
        count, errors = tally(binned.between(_first_bin(from_s), to_s))
        if not errors:
            continue
        before, failed_before = tally(binned.between(float("-inf"), _first_bin(from_s)))
        share = (failed_before + 0.5) / (before + 10.0)
        expected = share * count
        off = (errors - expected) / sqrt(expected + 1.0)
        if off <= 0:
            continue
        extra[operation.service] += errors - expected
        reason = CauseEvidence(
            operation.service, EvidenceKind.FAILURES, deviation_log_odds(off), operation.name
        )
        if reason.service not in best or reason.weight > best[reason.service].weight:
            best[reason.service] = reason
    total = sum(extra.values())
    return [
        reason._replace(weight=reason.weight * extra[name] / total) for name, reason in best.items()
    ]
