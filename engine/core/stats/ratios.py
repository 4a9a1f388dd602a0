"""Anomaly detection for ratios, such as the share of failed or slow requests, and for silence. No I/O.

A ratio is scored by a Bayes factor of the last seconds against the learnt baseline
(``engine.core.stats.bayes``), over three windows at once. The short window detects a total failure in
two intervals, and the long one detects a small ratio.

On a noisy shared machine, one stall delays everything in flight and can span two intervals. An
anomaly must therefore appear in several intervals and persist without the worst of them. If events
stop although they are still expected, the silence is scored by how unlikely it is.
"""

from collections.abc import Sequence
from math import exp, log
from typing import NamedTuple

from engine.core.stats.bayes import log_bayes_factor

SPANS_MS = (3_500, 6_500, 12_500)
PRIOR_LOG_ODDS = -6.5
"""Prior log odds of an anomaly, which the Bayes factor must overcome at each check of each ratio."""
SILENCE_SPREAD = 8.0


class IntervalCount(NamedTuple):
    """The number of bad (failed or slow) requests and of all requests between two polls."""

    begin_ms: int
    end_ms: int
    bad: int
    total: int


class StallGuard(NamedTuple):
    """Thresholds that keep one brief stall of the machine from being reported as an anomaly.

    A minimum number of polling intervals must have bad requests (``min_steps``), and a number of
    the worst intervals are ignored (``worst_left_out``).
    """

    min_steps: int
    worst_left_out: int


class RatioAnomaly(NamedTuple):
    """The probability, in thousandths, that a ratio of bad requests is abnormal, with its counts."""

    permille: int = 0
    bad: int = 0
    total: int = 0


def score_ratio(
    tallies: Sequence[IntervalCount],
    baseline_share: float,
    baseline_weight: float,
    guard: StallGuard,
    now_ms: int,
) -> RatioAnomaly:
    """Return how likely it is that the ratio of bad requests has risen above its baseline.

    The ratio is scored over each time window in ``SPANS_MS``, and the highest score is returned.
    The score is 0 if too few intervals had bad requests, or none did recently.

    Args:
        tallies: Request counts per polling interval, oldest first. They must cover the longest window.
        baseline_share: The baseline ratio of bad requests.
        baseline_weight: The number of requests on which the baseline is based.
        guard: The thresholds that rule out a single stall.
        now_ms: The time at which the windows end.
    """
    bad_at = [tally.end_ms for tally in tallies if tally.bad]
    if len(bad_at) < guard.min_steps or bad_at[-1] < now_ms - SPANS_MS[0]:
        return RatioAnomaly()
    best = RatioAnomaly()
    for span_ms in SPANS_MS:
        inside = [tally for tally in tallies if tally.begin_ms >= now_ms - span_ms]
        if sum(tally.bad > 0 for tally in inside) < guard.min_steps:
            continue
        inside.sort(key=lambda tally: tally.bad)
        kept = inside[: len(inside) - guard.worst_left_out]
        bad, total = sum(tally.bad for tally in kept), sum(tally.total for tally in kept)
        factor = log_bayes_factor(bad, total, baseline_share, baseline_weight)
        permille = permille_from_log_odds(factor + PRIOR_LOG_ODDS)
        if permille > best.permille:
            best = RatioAnomaly(permille, bad, total)
    return best


def silence_permille(expected: float) -> int:
    """Return the probability, in thousandths, that it is an anomaly if no events arrive.

    ``expected`` is the number of events that would normally have arrived. Arrivals are modelled as
    Poisson with a varying rate (Gamma with shape ``SILENCE_SPREAD``).
    """
    if expected <= 0:
        return permille_from_log_odds(PRIOR_LOG_ODDS)
    factor = SILENCE_SPREAD * log(1.0 + expected / SILENCE_SPREAD)
    return permille_from_log_odds(factor + PRIOR_LOG_ODDS)


def permille_from_log_odds(log_odds: float) -> int:
    """Convert log odds to a probability in thousandths, clamped to 1 to 999."""
    probability = 1.0 / (1.0 + exp(-max(-30.0, min(30.0, log_odds))))
    return max(1, min(999, round(1_000 * probability)))


def is_significantly_greater(
    bad: int, total: int, than_bad: int, than_total: int, margin: float
) -> bool:
    """Check whether one failure ratio is significantly higher than another, by more than ``margin``.

    The test uses a smoothed normal approximation at 99 % confidence.
    """
    if total <= 0 or than_total <= 0:
        return False
    first, second = (bad + 0.5) / (total + 1.0), (than_bad + 0.5) / (than_total + 1.0)
    variance = first * (1 - first) / (total + 1.0) + second * (1 - second) / (than_total + 1.0)
    return bool(first - second - margin > 2.33 * variance**0.5)
