"""The developments in a suspect's metrics that show why it failed. No I/O.

They describe the whole incident and have no weight in the ranking of suspects.
"""

from collections.abc import Collection
from itertools import pairwise

import numpy as np

from engine.observe.telemetry.promql.model import MEMORY, REQUESTS
from engine.reports.backtest.fleet_history import ROLLOUT_S, FleetHistory
from engine.reports.backtest.query_plan import TRANSACTION_AGE
from engine.reports.backtest.suspects import SAME_TIME_STEPS
from engine.reports.backtest.symptoms import WEEK_S, typical
from engine.reports.backtest.wording import format_rounded_duration, format_value

MIN_LEAK_S, LEAK_FACTOR, MAX_JUMP_SHARE = 1_800.0, 1.5, 0.75
"""A leak lasts this long, raises memory use by this factor, and has no jump of this share of the rise."""
MIN_TRANSACTION_S = 120.0
SURGE_FACTOR, SURGE_LAG_S = 2.0, 1_800.0
"""A surge is this multiple of the traffic in the hour that ended this long before the incident."""


def explain_failure(
    history: FleetHistory, suspect: str, since_s: float, until_s: float, checks: Collection[str]
) -> list[str]:
    """Describe a surge of traffic, a memory leak or a long transaction, each in one clause.

    ``checks`` are the ids of the checks that have findings about the suspect.
    """
    lacks_memory = any(it.startswith("memory.") for it in checks)
    found = (
        _surge(history, suspect, since_s, until_s),
        _leak(history, suspect, since_s) if lacks_memory else "",
        _long_transaction(history, suspect, since_s, until_s),
    )
    return [it for it in found if it]


def _surge(history: FleetHistory, service: str, since_s: float, until_s: float) -> str:
    rate = history.series.get((service, REQUESTS))
    if rate is None:
        return ""
    before = typical(history.between(rate, since_s - 3 * SURGE_LAG_S, since_s - SURGE_LAG_S))
    during = typical(history.between(rate, since_s, min(until_s, since_s + SURGE_LAG_S)))
    if not during >= SURGE_FACTOR * before > 0:
        return ""
    return (
        f"traffic to {service} rose to {format_value(during / before, '')} times its earlier rate "
        f"(from {format_value(before, '/s')} to {format_value(during, '/s')})"
    )


def _leak(history: FleetHistory, service: str, since_s: float) -> str:
    memory = history.series.get((service, MEMORY))
    if memory is None:
        return ""
    past = history.between(memory, since_s - WEEK_S, since_s)
    recent = history.between(memory, since_s - ROLLOUT_S, since_s)
    if not (recent > 0).any():
        return ""
    low, peak = float(np.quantile(past[past > 0], 0.1)), float(np.nanmax(recent))
    growth = past[np.flatnonzero(past <= low + 0.1 * (peak - low)).max(initial=0) :]
    lasted_s = len(growth) * history.step_s
    if peak < LEAK_FACTOR * low or lasted_s < MIN_LEAK_S or len(growth) < 4:
        return ""
    rises = [b - a for a, b in pairwise(map(typical, np.array_split(growth, 4)))]
    if not all(0 < it <= MAX_JUMP_SHARE * sum(rises) for it in rises):
        return ""
    return (
        f"the memory use of {service} grew steadily from {format_value(typical(growth[:1]), 'bytes')} "
        f"to {format_value(peak, 'bytes')} in {format_rounded_duration(lasted_s)}, which suggests a leak"
    )


def _long_transaction(history: FleetHistory, store: str, since_s: float, until_s: float) -> str:
    ages = history.series.get((store, TRANSACTION_AGE))
    during = np.nan_to_num(history.between(ages, since_s, until_s)) if ages is not None else None
    if during is None or during.max(initial=0.0) < MIN_TRANSACTION_S:
        return ""
    age_s = float(during.max())
    # A transaction that began after the incident is a result of it.
    if int(during.argmax()) * history.step_s - age_s > SAME_TIME_STEPS * history.step_s:
        return ""
    return f"a transaction of {store} stayed open for {format_rounded_duration(age_s)}"
