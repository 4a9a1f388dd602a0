"""Anomalies that have lasted a minute or longer, in any of the fleet's telemetry. No I/O.

The detector in ``engine.agents.analysis.detection.live_detector`` reports lasting deviations from the
baseline. Not all of them justify a page. A service may be three times slower than usual but well
within its SLO, stop making calls because a cache is warm, or log a harmless new error. An anomaly
therefore opens an incident only if it has an impact. Otherwise it is supporting evidence.
"""

from collections.abc import Iterable, Sequence
from itertools import chain

import numpy as np

from engine.core.types import Anomaly, ServiceName, SignalId, SignalKind
from engine.observe.fleet.manifest import Manifest
from engine.observe.telemetry.active_anomalies import ActiveAnomaly
from engine.observe.telemetry.bins import BIN_S, Binned
from engine.observe.telemetry.history import MetricSeries
from engine.observe.telemetry.rates import as_rate_series
from engine.observe.telemetry.sliding_window import SlidingWindow

MIN_LIKELIHOOD = 0.5
CONFIDENT_LIKELIHOOD = 0.95
NO_IMPACT_PERMILLE = 700
"""Likelihood of an anomaly without visible impact. It is too low to open an incident or justify a fix."""
MIN_SLOWDOWN_SHARE = 0.1
"""Added latency below this share of the SLO's latency target is ignored."""
SLOWDOWN_FACTOR = 3.0
"""The slowdown that counts if a metric's name has no unit."""
BEFORE_S = 900.0
MIN_VALUES = 5
_MS_PER_UNIT = {
    "ms": 1.0,
    "milliseconds": 1.0,
    "millis": 1.0,
    "seconds": 1_000.0,
    "s": 1_000.0,
    "us": 1e-3,
    "microseconds": 1e-3,
}


def find_sustained_anomalies(
    window: SlidingWindow, manifest: Manifest, now_ms: int
) -> list[Anomaly]:
    """Return the current anomalies that have lasted a minute or longer.

    Return an empty list if no anomaly detector is attached to ``window``.
    """
    found = []
    for anomaly in _active_anomalies(window, now_ms):
        permille = int(1_000 * anomaly.likelihood)
        if anomaly.likelihood >= CONFIDENT_LIKELIHOOD and not _has_impact(
            window, manifest, anomaly, now_ms
        ):
            permille = NO_IMPACT_PERMILLE
        samples = max(1, round((now_ms / 1_000 - anomaly.since_s) / BIN_S))
        signal = SignalId(ServiceName(anomaly.service), anomaly.kind)
        found.append(Anomaly(signal, 0, 0, samples, permille))
    return found


def began_ms(window: SlidingWindow, now_ms: int) -> int | None:
    """Return the onset of the earliest high-likelihood anomaly, or None if there is none."""
    since = [
        it.since_s
        for it in _active_anomalies(window, now_ms)
        if it.likelihood >= CONFIDENT_LIKELIHOOD
    ]
    return round(1_000 * min(since)) if since else None


def onsets_ms(window: SlidingWindow, now_ms: int) -> dict[SignalId, int]:
    """Return the onset of each active anomaly, which is about a minute before it is reported."""
    return {
        SignalId(ServiceName(it.service), it.kind): round(1_000 * it.since_s)
        for it in _active_anomalies(window, now_ms)
    }


def _active_anomalies(window: SlidingWindow, now_ms: int) -> Sequence[ActiveAnomaly]:
    if window.watch is None:
        return ()
    return [
        it
        for it in window.watch.active_anomalies(now_ms / 1_000)
        if it.likelihood >= MIN_LIKELIHOOD
    ]


def _has_impact(
    window: SlidingWindow, manifest: Manifest, anomaly: ActiveAnomaly, now_ms: int
) -> bool:
    """Check whether an anomaly alone justifies opening an incident."""
    match anomaly.kind:
        case SignalKind.LATENCY:
            return _is_slow(
                window, anomaly, now_ms / 1_000, MIN_SLOWDOWN_SHARE * manifest.slo.latency_ms
            )
        case SignalKind.LOGS:
            # If the service has request metrics, those decide whether there is an impact.
            return not any(
                callee == anomaly.service and window.is_link_current((caller, callee), now_ms)
                for caller, callee in window.links
            )
        case SignalKind.TRAFFIC:
            return False
        case _:
            return True


# --- Added latency --------------------------------------------------------------------------------


def _is_slow(window: SlidingWindow, anomaly: ActiveAnomaly, now_s: float, max_ms: float) -> bool:
    """Check whether call latency has risen by more than the given limit since before the anomaly."""
    if anomaly.metric:
        series = window.history.series.get((anomaly.service, anomaly.metric))
        return has_slowed(series, anomaly.metric, anomaly.since_s, max_ms)
    book = window.history.traces
    latency_series = chain(
        (binned for edge, binned in book.gaps.items() if anomaly.service in edge),
        (binned for operation, binned in book.work.items() if operation.service == anomaly.service),
    )
    return any(
        _added_latency_ms(binned, anomaly.since_s, now_s) > max_ms for binned in latency_series
    )


def _added_latency_ms(binned: Binned, since_s: float, now_s: float) -> float:
    """Return by how many ms the median call duration has risen since ``since_s``."""
    before = _values(binned, since_s - BEFORE_S, since_s - BIN_S)
    since = _values(binned, since_s, now_s)
    if min(len(before), len(since)) < MIN_VALUES:
        return 0.0
    return float(np.median(since) - np.median(before))


def _values(binned: Binned, from_s: float, to_s: float) -> list[float]:
    return [value for each in binned.between(from_s, to_s) for value in each.values]


def has_slowed(series: MetricSeries | None, metric: str, since_s: float, max_ms: float) -> bool:
    """Check whether a latency metric has risen by more than the given limit since ``since_s``.

    The unit is taken from the metric's name. Without a unit, the metric must have risen by the
    factor ``SLOWDOWN_FACTOR``.
    """
    if series is None:
        return False
    series = as_rate_series(metric, series)
    times, values = np.array(series.times_s), np.array(series.values)
    before = values[(times >= since_s - BEFORE_S) & (times < since_s)]
    since = values[times >= since_s]
    if not len(before) or not len(since):
        return False
    usual, now = float(np.median(before)), float(np.median(since))
    unit = _unit_ms(metric.partition("{")[0].lower().replace(".", "_").split("_"))
    if unit is None:
        return now > SLOWDOWN_FACTOR * usual
    return (now - usual) * unit > max_ms


def _unit_ms(words: Iterable[str]) -> float | None:
    return next((_MS_PER_UNIT[word] for word in words if word in _MS_PER_UNIT), None)
