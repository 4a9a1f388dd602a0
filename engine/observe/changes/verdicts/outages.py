"""Finds the earlier outages that a baseline must leave out. No I/O."""

from collections.abc import Sequence
from itertools import groupby

from engine.core.stats.ratios import is_significantly_greater

MIN_OUTAGE_FAILURES = 5
OUTAGE_SHARE = 0.4
OUTAGE_MARGIN = 0.25
"""By how much an outage's share of failures exceeds that of the other periods, so that it is not noise."""


def outage_periods(counts: Sequence[tuple[int, int]]) -> set[int]:
    """Return the indexes of the periods in an outage. Each period has its failed and all its requests.

    A route that fails at a steady rate has no outage.
    """
    busy = [at for at, (_, requests) in enumerate(counts) if requests]

    def total(indexes: Sequence[int]) -> tuple[int, int]:
        return sum(counts[it][0] for it in indexes), sum(counts[it][1] for it in indexes)

    groups = groupby(busy, lambda it: counts[it][0] >= OUTAGE_SHARE * counts[it][1])
    runs = [list(run) for is_high, run in groups if is_high]
    runs = [it for it in runs if total(it)[0] >= MIN_OUTAGE_FAILURES]
    rest = total([it for it in busy if not any(it in run for run in runs)])
    found = {
        it
        for run in runs
        if is_significantly_greater(*total(run), *rest, OUTAGE_MARGIN)
        for it in run
    }
    # An outage begins and ends in the middle of a period.
    edges = {it for it in busy if counts[it][0] and not found.isdisjoint((it - 1, it + 1))}
    return found | edges if len(found | edges) < len(busy) else found
