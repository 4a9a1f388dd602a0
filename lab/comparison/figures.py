"""Statistics for each repair strategy in a comparison of drill runs. No I/O.

The main metric is outage duration: from the first failed request to the start of ten consecutive
healthy seconds. An outage that never ended counts as lasting until the run's time limit, so failing
cannot improve a strategy's result.
"""

from collections.abc import Iterable, Sequence
from statistics import fmean

import msgspec

from chaos.drill.measurement import RunRecord
from lab.comparison.survival import (
    ObservedDuration,
    bootstrap_interval,
    kaplan_meier,
    restricted_mean,
    survival_quantile,
)

SEED = 1
NOT_RECOVERED = "not recovered"
STEPS = (
    ("noticed", "detect_s"),
    ("right cause", "diagnose_s"),
    ("decided", "decide_s"),
    ("fix reported", "act_s"),
)
"""The stages of incident response, each with the ``RunRecord`` field that holds its time."""
SERVED_AGAIN = "recovered"


class ResponderSummary(msgspec.Struct, frozen=True):
    """Outage statistics of one repair strategy over several drill runs."""

    runs: int
    """Number of valid runs."""
    faults: int
    """Number of valid runs with a fault."""
    recovered: int
    median_s: float | None
    """Median outage duration, or None if more than half of the outages never ended."""
    p90_s: float | None = msgspec.field(name="most_s")
    """90th percentile of the outage duration."""
    mean_s: float
    """Mean outage duration, restricted to the time cap."""
    mean_from_s: float
    mean_to_s: float
    needless: int
    lost: int


def is_valid_run(record: RunRecord) -> bool:
    """Check whether a run is valid: it was executed and its fault took effect."""
    return record.carried_out and record.took_effect


def outage_of(record: RunRecord, cap_s: float) -> ObservedDuration | None:
    """Return how long the outage in a drill run lasted, up to ``cap_s`` seconds.

    Return None if the run is invalid, had no fault, or had a fault that no permitted repair could fix.
    """
    if record.target is None or not is_valid_run(record):
        return None
    if record.to_hand_over and not record.recovered:
        return None  # No responder could have fixed this fault.
    if had_no_impact(record):
        return ObservedDuration(0.0, over=True)
    return _since_impact(record, record.recover_s, cap_s)


def had_no_impact(record: RunRecord) -> bool:
    """Check whether a run ended with its fault still active but no customer affected."""
    return (
        is_valid_run(record)
        and record.target is not None
        and record.impact_s is None
        and not record.recovered
    )


def _since_impact(record: RunRecord, at_s: float | None, cap_s: float) -> ObservedDuration:
    """Return the time from a drill run's first failed request until ``at_s``, up to ``cap_s``.

    The time is 0 if no request failed before ``at_s``. If ``at_s`` is None, the result is
    ``cap_s``, marked as not ended.
    """
    if at_s is None:
        return ObservedDuration(cap_s, over=False)
    impact_s = at_s if record.impact_s is None else record.impact_s
    return ObservedDuration(min(cap_s, max(0.0, at_s - impact_s)), over=True)


def outages(records: Iterable[RunRecord], cap_s: float) -> list[ObservedDuration]:
    """Return the outage duration of each run that had a fault."""
    found = (outage_of(record, cap_s) for record in records)
    return [it for it in found if it is not None]


def summary_of(records: Sequence[RunRecord], cap_s: float) -> ResponderSummary | None:
    """Return the outage statistics of one repair strategy's drill runs, or None if none is valid."""
    valid_records = [record for record in records if is_valid_run(record)]
    if not valid_records:
        return None
    lasted = outages(valid_records, cap_s)
    curve = kaplan_meier(lasted)
    low_s, high_s = (
        bootstrap_interval([it.seconds for it in lasted], fmean, SEED) if lasted else (0.0, 0.0)
    )
    return ResponderSummary(
        runs=len(valid_records),
        faults=len(lasted),
        recovered=sum(it.over for it in lasted),
        median_s=survival_quantile(curve, 0.5),
        p90_s=survival_quantile(curve, 0.9),
        mean_s=restricted_mean(curve, cap_s) if lasted else 0.0,
        mean_from_s=low_s,
        mean_to_s=high_s,
        needless=sum(record.needless_actions for record in valid_records),
        lost=sum(record.orders_lost for record in valid_records),
    )


def steps_of(records: Iterable[RunRecord], cap_s: float) -> dict[str, list[ObservedDuration]]:
    """Return how long after the first failed request each drill run reached each response stage.

    The stages range from detection to recovery. A stage reached before any request failed counts as
    0 seconds. A stage that no run reached is omitted.
    """
    faulty = [record for record in records if outage_of(record, cap_s) is not None]
    steps = {
        name: [_since_impact(it, getattr(it, field), cap_s) for it in faulty]
        for name, field in STEPS
    }
    steps[SERVED_AGAIN] = outages(faulty, cap_s)
    return {name: lasted for name, lasted in steps.items() if any(it.over for it in lasted)}


class OutageRatio(msgspec.Struct, frozen=True):
    """The ratio of two repair strategies' mean outage durations, with its confidence interval."""

    times: float
    low: float
    high: float
    pairs: int


def ratio_of(
    ours: Iterable[RunRecord], theirs: Iterable[RunRecord], cap_s: float
) -> OutageRatio | None:
    """Return the first repair strategy's mean outage duration divided by the second one's.

    Only drill runs of faults that both were tested on are used. Return None if there are no such
    faults or the second strategy had no downtime.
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
    return OutageRatio(times(pairs), *bootstrap_interval(pairs, times, SEED), len(pairs))


def describe_failure(record: RunRecord, cap_s: float) -> str:
    """Return a description of what went wrong in a run, or an empty string if nothing did."""
    outage = outage_of(record, cap_s)
    notes = [NOT_RECOVERED] if outage is not None and not outage.over else []
    if record.recovered and record.fault_present_at_recovery:
        notes.append("recovered with the fault still present")
    if record.failure:
        notes.append(record.failure)
    elif record.needless_actions:
        notes.append(f"needless actions: {record.needless_actions}")
    return "; ".join(dict.fromkeys(notes))
