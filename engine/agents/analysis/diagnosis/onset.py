"""Estimation of when a fault began, by following each signal back in time. No I/O."""

from collections.abc import Iterable

import numpy as np

from engine.agents.analysis.diagnosis.deviation import MIN_BASELINE_SAMPLES, AnalysisWindow
from engine.agents.analysis.diagnosis.ranking import RankedSuspect
from engine.core.stats.sample import NORMAL_MAD
from engine.observe.telemetry.context import ExternalPage
from engine.observe.telemetry.history import History, MetricSeries
from engine.observe.telemetry.rates import as_rate_series

LOOKBACK_S = 3_600.0
"""Maximum time to look back for the start of a fault."""
ANOMALY_SCALES = 4.0
"""Distance from the baseline, in scales, at which a sample is anomalous."""
MAX_GAP_STEPS = 2
MAX_SUSPECTS = 3


def onset_s(
    history: History,
    suspects: tuple[RankedSuspect, ...],
    page: ExternalPage | None,
    stretch: AnalysisWindow,
) -> float:
    """Estimate when the fault began, in Unix seconds.

    This is the earliest time at which the alerting metric, or a metric of a suspected service,
    became anomalous and stayed so.
    """
    found = [stretch.from_s if page is None else page.at_s]
    return min([*found, *_of_series(history, suspects, page, stretch)])


def _of_series(
    history: History,
    suspects: tuple[RankedSuspect, ...],
    page: ExternalPage | None,
    stretch: AnalysisWindow,
) -> Iterable[float]:
    signals = {
        (suspect.service, reason.signal)
        for suspect in suspects[:MAX_SUSPECTS]
        for reason in suspect.reasons
    }
    if page is not None:
        signals.add((page.service, page.metric))
    for key in signals:
        series = history.series.get(key)
        began = None if series is None else _began(as_rate_series(key[1], series), stretch)
        if began is not None:
            yield began


def _began(series: MetricSeries, stretch: AnalysisWindow) -> float | None:
    """Return when the series left its baseline of the previous hour, or None if it did not."""
    times = np.frombuffer(series.times_s, dtype=np.float64)
    values = np.frombuffer(series.values, dtype=np.float64)
    last = int(np.searchsorted(times, stretch.to_s, side="right"))
    first = int(np.searchsorted(times, stretch.from_s - LOOKBACK_S))
    middle = (first + int(np.searchsorted(times, stretch.from_s))) // 2
    baseline = values[:middle] if middle >= MIN_BASELINE_SAMPLES else values[:0]
    if not len(baseline):
        return None
    usual = float(np.median(baseline))
    spread = NORMAL_MAD * float(np.median(np.abs(baseline - usual)))
    tail = float(np.quantile(np.abs(baseline - usual), 0.95)) / 1.96
    scale = max(spread, tail, 0.05 * abs(usual), 0.02 * float(np.abs(values[:last]).max()), 1e-12)
    off = np.flatnonzero(np.abs(values[middle:last] - usual) > ANOMALY_SCALES * scale) + middle
    window_indexes = off[times[off] >= stretch.from_s]
    if not len(window_indexes):
        return None
    index = int(window_indexes[0])
    for earlier in off[off < index][::-1]:
        if index - int(earlier) > MAX_GAP_STEPS:
            break
        index = int(earlier)
    return float(times[index])
