"""Statistics for each responder in a comparison. No I/O.

The main metric is outage duration: from the first failed request to the start of ten consecutive
healthy seconds. An outage that never ended counts as the full time cap, so failing cannot improve a
responder's result.
"""

from collections.abc import Iterable, Sequence
from statistics import fmean

import msgspec

from chaos.drill.measurement import RunRecord
from lab.comparison.survival import (
    Lasted,
    interval,
    kaplan_meier,
    restricted_mean,
    within,
)

SEED = 1
NOT_RECOVERED = "not recovered"
STEPS = (
    ("noticed", "detect_s"),
    ("right cause", "diagnose_s"),
    ("decided", "decide_s"),
    ("repair reported", "act_s"),
)
"""The stages of incident response, each with the ``RunRecord`` field that holds its time."""
SERVED_AGAIN = "served again"


class Summary(msgspec.Struct, frozen=True):
    """Statistics of one responder over several runs."""

    runs: int
    """Number of valid runs."""
    faults: int
    """Number of valid runs with a fault."""
    recovered: int
    median_s: float | None
    """Median outage duration, or None if more than half of the outages never ended."""
    most_s: float | None
    """90th percentile of the outage duration."""
    mean_s: float
    """Mean outage duration, restricted to the time cap."""
    mean_from_s: float
    mean_to_s: float
    needless: int
    lost: int


def counts(record: RunRecord) -> bool:
    """Check whether a run is valid: it was executed and its fault took effect."""
    return record.carried_out and record.took_effect


def outage_of(record: RunRecord, cap_s: float) -> Lasted | None:
    """Return a run's outage duration, or None if it had no fault or no permitted repair."""
    if record.target is None or not counts(record):
        return None
    if record.to_hand_over and not record.recovered:
        return None  # No responder could have fixed this fault.
    if unhurt(record):
        return Lasted(0.0, over=True)
    return _since_impact(record, record.recover_s, cap_s)


def unhurt(record: RunRecord) -> bool:
    """Check whether a run ended with its fault still active but no customer affected."""
    return (
        counts(record)
        and record.target is not None
        and record.impact_s is None
        and not record.recovered
    )


def _since_impact(record: RunRecord, at_s: float | None, cap_s: float) -> Lasted:
    """Return the time from the first failed request to ``at_s``, or 0 if none failed earlier."""
    if at_s is None:
        return Lasted(cap_s, over=False)
    impact_s = at_s if record.impact_s is None else record.impact_s
    return Lasted(min(cap_s, max(0.0, at_s - impact_s)), over=True)


def outages(records: Iterable[RunRecord], cap_s: float) -> list[Lasted]:
    """Return the outage duration of each run that had a fault."""
    found = (outage_of(record, cap_s) for record in records)
    return [it for it in found if it is not None]


def summary_of(records: Sequence[RunRecord], cap_s: float) -> Summary | None:
    """Summarize one responder's runs. Return None if no run is valid."""
    told = [record for record in records if counts(record)]
    if not told:
        return None
    lasted = outages(told, cap_s)
    curve = kaplan_meier(lasted)
    low_s, high_s = interval([it.seconds for it in lasted], fmean, SEED) if lasted else (0.0, 0.0)
    return Summary(
        runs=len(told),
        faults=len(lasted),
        recovered=sum(it.over for it in lasted),
        median_s=within(curve, 0.5),
        most_s=within(curve, 0.9),
        mean_s=restricted_mean(curve, cap_s) if lasted else 0.0,
        mean_from_s=low_s,
        mean_to_s=high_s,
        needless=sum(record.needless_actions for record in told),
        lost=sum(record.orders_lost for record in told),
    )


def steps_of(records: Iterable[RunRecord], cap_s: float) -> dict[str, list[Lasted]]:
    """Return, for each response stage, the time from first impact to that stage in each run.

    A stage reached before any request failed counts as 0. A stage that no run reached is omitted.
    """
    faulty = [record for record in records if outage_of(record, cap_s) is not None]
    steps = {
        name: [_since_impact(it, getattr(it, field), cap_s) for it in faulty]
        for name, field in STEPS
    }
    steps[SERVED_AGAIN] = outages(faulty, cap_s)
    return {name: lasted for name, lasted in steps.items() if any(it.over for it in lasted)}


class Ratio(msgspec.Struct, frozen=True):
    """The ratio of two responders' outage durations on the same faults, with its interval."""

    times: float
    low: float
    high: float
    pairs: int


def ratio_of(ours: Iterable[RunRecord], theirs: Iterable[RunRecord], cap_s: float) -> Ratio | None:
    """Divide the mean outage of ``ours`` by that of ``theirs`` on their shared faults.

    Return None if there are no shared faults or ``theirs`` had no downtime.
    """
    other = {(it.experiment, it.seed): outage_of(it, cap_s) for it in theirs}
    pairs = [
        (mine.seconds, yours.seconds)
        for it in ours
        if (mine := outage_of(it, cap_s)) is not None
        and (yours := other.get((it.experiment, it.seed))) is not None
    ]

    def times(sample: Sequence[tuple[float, float]]) -> float:
        down = sum(yours for _, yours in sample)
        return sum(mine for mine, _ in sample) / down if down else float("inf")

    if not pairs or not any(yours for _, yours in pairs):
        return None
    return Ratio(times(pairs), *interval(pairs, times, SEED), len(pairs))


def failure_in_words(record: RunRecord, cap_s: float) -> str:
    """Return a description of what went wrong in a run, or an empty string if nothing did."""
    outage = outage_of(record, cap_s)
    said = [NOT_RECOVERED] if outage is not None and not outage.over else []
    if record.recovered and record.fault_present_at_recovery:
        said.append("recovered with the fault still in")
    if record.failure:
        said.append(record.failure)
    elif record.needless_actions:
        said.append(f"needless actions: {record.needless_actions}")
    return "; ".join(dict.fromkeys(said))
