"""Recognizes a fault that stops looking anomalous only because it has become the baseline. No I/O."""

from engine.analysis.detection.bursts import MAX_BURST_BINS
from engine.core.types import Anomaly, ServiceName, SignalKind
from engine.symptoms.recovery import ALARM_PERMILLE
from engine.symptoms.sustained_anomalies import find_sustained_anomalies
from engine.telemetry.sliding_window import SlidingWindow

MARGIN_BINS = 4
"""An anomaly this close to becoming the baseline counts, because its onset is an estimate."""
FADE_MS = 180_000
"""How long an anomaly that has become the baseline takes to disappear."""


def services_with_expiring_anomalies(window: SlidingWindow, now_ms: int) -> set[ServiceName]:
    """Return the services with a sustained anomaly that is about to become the baseline."""
    return {
        it.signal.service
        for it in find_sustained_anomalies(window, window.manifest, now_ms)
        if it.samples >= MAX_BURST_BINS - MARGIN_BINS and it.likelihood_permille >= ALARM_PERMILLE
    }


def is_slowness_learned(anomaly: Anomaly, window: SlidingWindow) -> bool:
    """Check whether the calls that ``anomaly`` found slow still are, and their baseline has followed."""
    signal = anomaly.signal
    series = window.links.get((signal.caller, signal.service))
    if signal.kind is not SignalKind.LATENCY or series is None:
        return False
    steps = (it.counts for it in reversed(series.steps(0, series.last_ms or 0)))
    newest = next((it for it in steps if it.requests), None)
    # The detector stops firing long before the baseline has caught up.
    limit = (3 * anomaly.expected_permille + anomaly.observed_permille) / 4_000
    return (
        newest is not None and min(series.habit.late_share, newest.late / newest.requests) > limit
    )
