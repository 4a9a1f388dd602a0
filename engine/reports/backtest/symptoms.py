"""Periods in which a service's requests failed, slowed down or stopped. No I/O.

Each series is compared with its own past, so thresholds follow the service and the time of day. A
missing sample is never a deviation. A deviation pages only when its harm has added up, so a severe
failure pages after three samples and the short disturbance of a routine release does not page.
"""

from collections import defaultdict
from collections.abc import Callable, Iterator, Sequence
from enum import StrEnum
from statistics import median
from typing import NamedTuple

import numpy as np
from numpy.lib.stride_tricks import sliding_window_view
from numpy.typing import NDArray

from engine.agents.analysis.detection.impact_filter import NEGLIGIBLE_FAILURES
from engine.agents.analysis.detection.multivariate import WARM_UP_STEPS
from engine.observe.telemetry.promql.model import CLIENT_LATENCY, LATENCY, REQUESTS
from engine.reports.backtest.analysis import LOST_MS, MIN_DETECTABLE_STEPS
from engine.reports.backtest.fleet_history import (
    CALLEE_MARK,
    FAILURES_OF,
    ROLLOUT_S,
    FleetHistory,
    Samples,
)

DAY_S, WEEK_S = 86_400, 604_800
MAX_BASELINE_AGE_STEPS = 180
"""The baseline is recomputed from the preceding day at least this often."""
MAX_GAP_STEPS = 3
"""A deviation continues across this many normal or missing samples."""
MIN_ERROR_SHARE, ERROR_FACTOR = 0.005, 3.0
"""An error rate deviates if it exceeds the usual one by this share of requests and by this factor."""
PAGE_ERROR_MINUTES = 0.2
"""Failed share times minutes from which errors page: 7 % for 3 minutes, or 1 % for 20 minutes."""
LATENCY_FACTOR, BUSY_LATENCY_FACTOR, BUSY_TRAFFIC_FACTOR = 2.0, 3.0, 1.5
"""Latency deviates at twice the usual value. During a traffic peak, it pages only at three times."""
PAGE_LATENCY_MINUTES, MAX_LATENCY_WEIGHT = 12.0, 4.0
"""Added latency, in multiples of the usual one, times minutes: 5 times for 3 minutes, or twice for 12."""
MIN_TIMED_REQUESTS = 5
"""The mean latency of fewer requests in one step is ignored."""
COLLAPSE_SHARE, RECOVERED_SHARE = 0.5, 0.65
"""Traffic has collapsed below this share of the expected rate, and recovers above the second."""
LONE_COLLAPSE_SHARE = 0.3
"""A fall of traffic that no other series confirms pages only below this share."""
PAGE_TRAFFIC_MINUTES = 3.5
"""Lost share of the traffic times minutes from which a collapse pages."""
MIN_EXPECTED_REQUESTS = 20
"""A service with fewer requests per step is too quiet for a collapse to be told from chance."""
RECENT_STEPS, RECENT_LAG_STEPS = 30, 10
"""Recent traffic is the median of 30 steps that end 10 steps earlier, so a gradual fall shows too."""
SEVERE_ERROR_SHARE = 0.1
"""For ``ROLLOUT_S`` after a release or start, only this error rate pages: processes are warming up."""
ROUTINE_TOLERANCE_S, ROUTINE_FACTOR, MIN_ROUTINE_DAYS = 1_800, 2.5, 3
"""A routine deviation starts at about the same time of day and has about the same size and length."""

_Flags = NDArray[np.bool_]


class SymptomKind(StrEnum):
    """The way in which a service deviates."""

    ERRORS = "errors"
    LATENCY = "latency"
    TRAFFIC = "traffic"
    SILENT = "silent"
    """The service's metrics are missing while those of most other services continue."""
    FINDING = "finding"
    """A check reports that something is broken, such as a failed probe or a full disk."""
    COUNTER = "counter"
    """The anomaly detector reports a failure counter that is specific to the application."""


class Symptom(NamedTuple):
    """One deviation of one series."""

    kind: SymptomKind
    service: str
    metric: str
    since_s: float
    until_s: float
    page_s: float | None
    """The time at which the harm justified a page, or None if it never did."""
    value: float = 0.0
    """The typical value during the deviation: a share of requests, seconds, or requests per second."""
    usual: float = 0.0
    text: str = ""
    """The description of a finding."""

    @property
    def callee(self) -> str:
        """The called service if a client measured the deviation, otherwise empty."""
        return self.metric.partition(CALLEE_MARK)[2]


def typical(samples: Samples) -> float:
    """Return the median of the samples that are present, or NaN if there are none."""
    present = samples[np.isfinite(samples)]
    return float(np.median(present)) if len(present) else float("nan")


def is_judged(metric: str) -> bool:
    """Check whether a metric measures requests, so that ``find_symptoms`` covers it."""
    name = metric.partition(CALLEE_MARK)[0]
    return name in (*FAILURES_OF, *FAILURES_OF.values(), LATENCY, CLIENT_LATENCY)


def find_symptoms(history: FleetHistory) -> list[Symptom]:
    """Return all deviations of the fleet's request metrics, oldest first."""
    found = list(_silences(history))
    for service, metric in history.series:
        name = metric.partition(CALLEE_MARK)[0]
        if name in FAILURES_OF:
            found += _errors(history, service, metric)
        elif name in (LATENCY, CLIENT_LATENCY):
            found += _slowdowns(history, service, metric)
        elif metric in FAILURES_OF.values():
            found += _collapses(history, service, metric)
    falls = [it for it in found if it.kind is SymptomKind.TRAFFIC]
    # A service whose replicas are not all scraped seems to lose a part of its traffic.
    doubtful = {
        it
        for it in falls
        if it.value > LONE_COLLAPSE_SHARE * it.usual
        and not any(by is not it and abs(by.since_s - it.since_s) <= ROLLOUT_S for by in falls)
    }
    found = [it._replace(page_s=None) if it in doubtful else it for it in found]
    return sorted(found, key=lambda it: (it.since_s, it.service, it.metric))


def _baseline(
    history: FleetHistory, values: Samples, limit_of: Callable[[float, float], float]
) -> tuple[Samples, _Flags]:
    """Return the usual value at each step, and whether the sample is above its limit.

    ``limit_of`` receives the mean and the 90th percentile of the preceding day. Deviating samples
    stay out of the baseline, so a failure becomes the new normal only after a day.
    """
    usual, is_high = np.full_like(values, np.nan), np.zeros(len(values), dtype=bool)
    day, start = max(2 * WARM_UP_STEPS, round(DAY_S / history.step_s)), WARM_UP_STEPS
    while start < len(values):
        before = slice(max(0, start - day), start)
        past = values[before][np.isfinite(values[before]) & ~is_high[before]]
        block = slice(start, start + min(max(len(past), WARM_UP_STEPS), MAX_BASELINE_AGE_STEPS))
        if len(past) >= WARM_UP_STEPS // 2:
            # The median error rate of a quiet service is zero, so use a mean without the outliers.
            upper, extreme = np.quantile(past, (0.9, 0.98))
            middle = np.minimum(past, extreme).mean()
            usual[block] = middle
            is_high[block] = values[block] > limit_of(float(middle), float(upper))
        start = block.stop
    return usual, is_high


def _runs(flags: _Flags) -> Iterator[NDArray[np.intp]]:
    """Yield the flagged steps in groups that no long pause interrupts."""
    steps = np.flatnonzero(flags)
    if len(steps):
        yield from np.split(steps, np.flatnonzero(np.diff(steps) > MAX_GAP_STEPS + 1) + 1)


def _page_time(history: FleetHistory, steps: NDArray[np.intp], is_due: _Flags) -> float | None:
    """Return the time of the first step at which a page is due and enough samples have deviated."""
    due = steps[MIN_DETECTABLE_STEPS - 1 :][is_due[MIN_DETECTABLE_STEPS - 1 :]]
    return history.time_of(int(due[0])) if len(due) else None


def _is_settled(history: FleetHistory, service: str, steps: NDArray[np.intp]) -> _Flags:
    """Check for each step whether the rollout that preceded a deviation, if any, has had time to end."""
    since_s, near = history.time_of(int(steps[0])), {service, *history.dependencies(service)}
    is_rollout = any(
        -history.step_s <= since_s - it.at_s <= ROLLOUT_S
        and (it.service in near or service not in history.callees)
        for it in (*history.releases, *history.starts)
    )
    return np.asarray((steps - steps[0]) * history.step_s >= (ROLLOUT_S if is_rollout else 0.0))


def _span(history: FleetHistory, steps: NDArray[np.intp]) -> tuple[float, float]:
    """Return the start and end time of a run of steps. A sample covers the step before its time."""
    return history.time_of(int(steps[0]) - 1), history.time_of(int(steps[-1]))


def _errors(history: FleetHistory, service: str, metric: str) -> Iterator[Symptom]:
    share, requests = history.error_share(service, metric), history.requests_of(service, metric)
    if share is None or requests is None:
        return
    usual, is_high = _baseline(
        history,
        share,
        lambda middle, upper: max(
            middle + MIN_ERROR_SHARE, min(ERROR_FACTOR * middle, middle + 0.2), 1.5 * upper
        ),
    )
    counts = requests * history.step_s
    excess, expected = (share - usual) * counts, np.maximum(usual * counts, 0.0)
    # Failures are counted events, so a quiet service's error rate varies widely by chance.
    for steps in _runs(is_high & (excess > 1.5 + 3 * np.sqrt(expected))):
        added = share[steps] - usual[steps]
        is_due = (
            (np.cumsum(added) * history.step_s / 60 >= PAGE_ERROR_MINUTES)
            & (np.cumsum(excess[steps]) > MIN_DETECTABLE_STEPS * NEGLIGIBLE_FAILURES)
            & (_is_settled(history, service, steps) | (added >= SEVERE_ERROR_SHARE))
        )
        # Retries and fallbacks can hide failed calls from users, so only served requests page.
        page_s = None if CALLEE_MARK in metric else _page_time(history, steps, is_due)
        values = typical(share[steps]), float(usual[steps[0]])
        yield Symptom(SymptomKind.ERRORS, service, metric, *_span(history, steps), page_s, *values)


def _slowdowns(history: FleetHistory, service: str, metric: str) -> Iterator[Symptom]:
    seconds, requests = history.series[service, metric], history.series.get((service, REQUESTS))
    if requests is not None:
        seconds = np.where(requests * history.step_s >= MIN_TIMED_REQUESTS, seconds, np.nan)
    usual, is_high = _baseline(
        history,
        seconds,
        lambda middle, upper: max(middle + LOST_MS / 1_000, LATENCY_FACTOR * middle, 1.5 * upper),
    )
    for steps in _runs(is_high):
        factor = seconds[steps] / np.maximum(usual[steps], 1e-6)
        harm = np.cumsum(np.minimum(factor - 1, MAX_LATENCY_WEIGHT)) * history.step_s / 60
        is_due = (harm >= PAGE_LATENCY_MINUTES) & _is_settled(history, service, steps)
        if requests is not None:
            normal = typical(requests[max(0, steps[0] - round(DAY_S / history.step_s)) : steps[0]])
            is_busy = requests[steps] > BUSY_TRAFFIC_FACTOR * normal
            is_due &= ~is_busy | (factor >= BUSY_LATENCY_FACTOR)
        page_s = _page_time(history, steps, is_due) if metric == LATENCY else None
        values = typical(seconds[steps]), float(usual[steps[0]])
        yield Symptom(SymptomKind.LATENCY, service, metric, *_span(history, steps), page_s, *values)


def _collapses(history: FleetHistory, service: str, metric: str) -> Iterator[Symptom]:
    """Yield the falls of traffic below both its recent rate and its rate at that time on earlier days.

    The first comparison excludes nights and weekends. The second excludes the end of a peak.
    """
    rate, lead = history.series[service, metric], RECENT_STEPS + RECENT_LAG_STEPS
    if len(rate) <= lead:
        return
    windows = np.sort(sliding_window_view(np.nan_to_num(rate), RECENT_STEPS), axis=1)
    recent, low = np.zeros(len(rate)), np.zeros(len(rate))
    recent[lead:] = windows[: len(rate) - lead, RECENT_STEPS // 2]
    low[lead:] = windows[: len(rate) - lead, RECENT_STEPS // 5]
    is_steady = (low > COLLAPSE_SHARE * recent) & (recent * history.step_s >= MIN_EXPECTED_REQUESTS)
    day, end = round(DAY_S / history.step_s), 0
    for first in map(int, np.flatnonzero(is_steady & (rate < COLLAPSE_SHARE * recent))):
        if first < end:
            continue
        ahead = np.arange(first, min(len(rate), first + day))
        expected = _earlier_days(rate, ahead, day)
        expected *= min(1.0, recent[first] / max(float(expected[0]), 1e-9))
        # One low sample during an ordinary dip, such as the start of a weekend, is not a collapse.
        # Neither is the end of a daily job that took a little longer on earlier days.
        soon = typical(expected[RECENT_STEPS // 2 : RECENT_STEPS + 1].astype(np.float32))
        threshold = COLLAPSE_SHARE * np.fmin(expected[0], soon)
        if not typical(rate[first : first + MIN_DETECTABLE_STEPS]) < threshold:
            continue
        steps = next(_runs(rate[ahead] < RECOVERED_SHARE * expected), None)
        if steps is None or steps[0] >= MIN_DETECTABLE_STEPS:
            continue
        lost = 1 - rate[first + steps] / expected[steps]
        steps, end = first + steps, first + int(steps[-1]) + 1
        is_due = np.cumsum(lost) * history.step_s / 60 >= PAGE_TRAFFIC_MINUTES
        is_due &= np.cumsum(lost) > (1 - COLLAPSE_SHARE) * np.arange(1, len(lost) + 1)
        is_due &= ~_is_scraped_less(history, service, steps)
        yield Symptom(
            *(SymptomKind.TRAFFIC, service, metric, *_span(history, steps)),
            *(_page_time(history, steps, is_due), typical(rate[steps]), float(expected[0])),
        )


def _earlier_days(rate: Samples, steps: NDArray[np.intp], day: int) -> NDArray[np.float64]:
    """Return the median rate at the given steps' time of day in the preceding week.

    The rate of the same weekday counts instead if it is lower. Without an earlier day, return the median of all earlier samples.
    """
    rows = [rate[steps - it * day] for it in range(1, 8) if steps[0] >= it * day]
    fallback = np.full(len(steps), typical(rate[: steps[0]]))
    if not rows:
        return fallback
    ordered = np.sort(rows, axis=0)
    middle = (np.maximum(np.isfinite(ordered).sum(axis=0), 1) - 1) // 2
    found = ordered[middle, np.arange(len(steps))]
    if len(rows) == 7:
        found = np.fmin(found, rows[-1])
    return np.asarray(np.where(np.isfinite(found), found, fallback), np.float64)


def _is_scraped_less(history: FleetHistory, service: str, steps: NDArray[np.intp]) -> _Flags:
    """Check for each step whether scrapes of the service fail, which hides the replicas' requests."""
    up = history.series.get((service, "up"))
    if up is None:
        return np.zeros(len(steps), dtype=bool)
    return up[steps] < 0.9 * typical(up[max(0, steps[0] - RECENT_STEPS) : steps[0]])


def _silences(history: FleetHistory) -> Iterator[Symptom]:
    """Yield the periods in which a service could not be scraped, unless most others could not either.

    A silence never pages, because a failed scrape does not show that users were affected.
    """
    present = {it: np.isfinite(history.series[it, REQUESTS]) for it in history.serving}
    for (service, metric), up in history.series.items():
        if metric == "up":
            present[service] = np.where(np.isfinite(up), up > 0, present.get(service, False))
    is_monitored = np.sum(list(present.values()), axis=0) > len(present) / 2
    for service, is_present in present.items():
        for steps in _runs(~is_present & is_monitored):
            before = is_present[max(0, steps[0] - RECENT_STEPS) : steps[0]]
            if len(steps) > 1 and before.sum() > RECENT_STEPS / 2:
                yield Symptom(SymptomKind.SILENT, service, "up", *_span(history, steps), None)


def split_routine(symptoms: Sequence[Symptom]) -> tuple[list[Symptom], list[list[Symptom]]]:
    """Separate the deviations that recur on a daily or weekly schedule, such as a nightly job's.

    Return the other deviations, oldest first, and the occurrences of each routine. Failed requests
    harm users even on a schedule, so the first occurrence of such a routine is in both results.
    """
    routines = find_routines(symptoms, lambda it: it.page_s is not None)
    scheduled = {it for routine in routines for it in routine}
    for routine in routines:
        if routine[0].kind in (SymptomKind.ERRORS, SymptomKind.FINDING):
            scheduled.discard(next(it for it in routine if it.page_s is not None))
    return [it for it in symptoms if it not in scheduled], routines


def find_routines(
    symptoms: Sequence[Symptom], is_wanted: Callable[[Symptom], bool] = lambda _: True
) -> list[list[Symptom]]:
    """Return the occurrences of each routine that has at least one wanted occurrence."""
    groups = defaultdict[tuple[str, str], list[Symptom]](list)
    for it in symptoms:
        groups[it.service, it.metric].append(it)
    routines, scheduled = list[list[Symptom]](), set[Symptom]()
    for group in groups.values():
        for it in filter(is_wanted, group):
            if it not in scheduled and (routine := _routine_of(it, group)):
                scheduled.update(routine)
                routines.append(routine)
    return routines


def _routine_of(symptom: Symptom, group: Sequence[Symptom]) -> list[Symptom]:
    """Return the occurrences of the routine that ``symptom`` belongs to, or nothing if it has none."""
    for period_s, needed in ((DAY_S, MIN_ROUTINE_DAYS), (WEEK_S, 2)):
        same_time = [
            it
            for it in group
            if abs((it.since_s - symptom.since_s + period_s / 2) % period_s - period_s / 2)
            <= ROUTINE_TOLERANCE_S
        ]
        size = median(abs(it.value - it.usual) for it in same_time)
        length_s = median(it.until_s - it.since_s for it in same_time)
        alike = [
            it
            for it in same_time
            if size / ROUTINE_FACTOR <= abs(it.value - it.usual) <= size * ROUTINE_FACTOR
            and it.until_s - it.since_s <= length_s * ROUTINE_FACTOR
        ]
        periods = {round((it.since_s - symptom.since_s) / period_s) for it in alike}
        # A few failures of a service that often fails can share a time of day by chance.
        is_regular = len(periods) >= needed and 2 * len(periods) > max(periods) - min(periods)
        is_harmless = period_s == DAY_S or symptom.kind in (
            SymptomKind.LATENCY,
            SymptomKind.TRAFFIC,
        )
        if symptom in alike and is_regular and is_harmless:
            return alike
    return []
