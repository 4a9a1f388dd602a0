"""Survival analysis of durations, such as outages, that may not have ended when observed. No I/O."""

import random
from collections.abc import Callable, Sequence
from itertools import groupby
from typing import NamedTuple

RESAMPLES = 1_000
CONFIDENCE_LEVEL = 0.95
"""The fraction of bootstrap resamples that a confidence interval covers."""
_ROUNDING = 1e-9


class ObservedDuration(NamedTuple):
    """A measured duration, which is only a lower bound if observation stopped before it ended."""

    seconds: float
    over: bool
    """True if the event ended at that time, and False if observation stopped first."""


class SurvivalPoint(NamedTuple):
    """A point on a survival curve: the fraction of outages still ongoing after ``at_s`` seconds."""

    at_s: float
    share: float


def kaplan_meier(lasted: Sequence[ObservedDuration]) -> tuple[SurvivalPoint, ...]:
    """Return the Kaplan-Meier survival curve: the fraction of durations still ongoing over time.

    A duration that had not ended counts as ongoing for as long as it was observed.
    """
    points = [SurvivalPoint(0.0, 1.0)]
    at_risk, share = len(lasted), 1.0
    for at_s, group in groupby(sorted(lasted), key=lambda it: it.seconds):
        ended = [it.over for it in group]
        if any(ended):
            share *= 1 - sum(ended) / at_risk
            points.append(SurvivalPoint(at_s, share))
        at_risk -= len(ended)
    return tuple(points)


def share_at(curve: Sequence[SurvivalPoint], at_s: float) -> float:
    """Return the fraction of outages that last longer than ``at_s``, from a survival curve."""
    return next(point.share for point in reversed(curve) if point.at_s <= at_s)


def survival_quantile(curve: Sequence[SurvivalPoint], share: float) -> float | None:
    """Return the time by which the given fraction of outages had ended, from a survival curve.

    A fraction of 0.5 gives the median. Return None if that fraction was never reached.
    """
    return next((it.at_s for it in curve if it.share <= 1 - share + _ROUNDING), None)


def restricted_mean(curve: Sequence[SurvivalPoint], cap_s: float) -> float:
    """Return the mean duration from a survival curve, counting no duration as more than ``cap_s``."""
    inside = [point for point in curve if point.at_s < cap_s]
    ends = [*(point.at_s for point in inside[1:]), cap_s]
    return sum(
        point.share * (end_s - point.at_s) for point, end_s in zip(inside, ends, strict=True)
    )


def bootstrap_interval[Sample](
    sample: Sequence[Sample], statistic: Callable[[Sequence[Sample]], float], seed: int
) -> tuple[float, float]:
    """Return the 95 % percentile bootstrap interval of ``statistic``.

    Args:
        sample: At least one value.
        statistic: Computes the statistic of a resample.
        seed: Seed for resampling, so that the same data gives the same interval.
    """
    chance = random.Random(seed)
    drawn = sorted(statistic(chance.choices(sample, k=len(sample))) for _ in range(RESAMPLES))
    tail_count = round(RESAMPLES * (1 - CONFIDENCE_LEVEL) / 2)
    return drawn[tail_count], drawn[-1 - tail_count]
