"""Weighting of evidence by its correlation with the metric that triggered the page. No I/O.

The root cause gets worse together with the alerting metric, whereas a coincidental anomaly does
not. The weight is the squared correlation, with both signals oriented so that higher is worse
(falling availability matches rising latency). It covers the analysis window and an equally long
period before it.
"""

from collections.abc import Sequence
from typing import NamedTuple

import numpy as np
from numpy.typing import NDArray

from engine.analysis.diagnosis.deviation import Stretch
from engine.analysis.diagnosis.evidence import Ground, Reason
from engine.analysis.diagnosis.families import Measure, family
from engine.telemetry.context import Page
from engine.telemetry.history import History
from engine.telemetry.rates import rated

LEAST_SAMPLES = 3
"""Minimum number of samples, because any two points correlate perfectly."""
_Floats = NDArray[np.float64]


class _Signal(NamedTuple):
    """A signal's samples within the analysis window, oriented so that higher is worse."""

    times_s: _Floats
    values: _Floats


def heard_with(
    reasons: Sequence[Reason], history: History, page: Page, stretch: Stretch
) -> list[Reason]:
    """Return the reasons, each scaled by its metric's squared correlation with the alerting metric.

    Reasons without a metric, or with too few samples, are unchanged.
    """
    stretch = stretch.with_lead
    paged = _harm(history, page.service, page.metric, stretch)
    if paged is None:
        return list(reasons)
    found = []
    for reason in reasons:
        # An edge's metric is stored under the service at the other end.
        own = _harm(history, reason.witness or reason.service, reason.signal, stretch)
        if reason.ground is Ground.SILENT:
            own = _silence(history, reason.service, paged)
        part = 1.0 if own is None else _explained(paged, own)
        found.append(reason._replace(weight=part * reason.weight))
    return found


def _harm(history: History, service: str, metric: str, stretch: Stretch) -> _Signal | None:
    series = history.series.get((service, metric))
    if series is None:
        return None
    series = rated(metric, series)
    times = np.frombuffer(series.times_s, dtype=np.float64)
    values = np.frombuffer(series.values, dtype=np.float64)
    within = (times >= stretch.from_s) & (times <= stretch.to_s)
    if np.count_nonzero(within) < LEAST_SAMPLES:
        return None
    falls = family(metric).measure is Measure.AVAILABILITY
    return _Signal(times[within], values[within] * (-1.0 if falls else 1.0))


def _silence(history: History, service: str, paged: _Signal) -> _Signal:
    """Return a signal that is 1 where the service sent no data between two alerting samples, else 0."""
    edges = np.concatenate(([paged.times_s[0] - history.step_s], paged.times_s))
    heard = np.zeros(len(paged.times_s), dtype=np.int64)
    for (name, _), series in history.series.items():
        if name == service:
            places = np.searchsorted(
                np.frombuffer(series.times_s, dtype=np.float64), edges, "right"
            )
            heard += np.diff(places)
    return _Signal(paged.times_s, (heard == 0).astype(np.float64))


def _explained(paged: _Signal, own: _Signal) -> float:
    """Return the squared correlation of two signals, or 0 if the correlation is negative."""
    # Interpolate, because two sources rarely sample at the same times.
    there = np.interp(paged.times_s, own.times_s, own.values)
    a, b = paged.values - paged.values.mean(), there - there.mean()
    size = float(np.sqrt((a @ a) * (b @ b)))
    if not 0.0 < size < float("inf"):
        return 0.0
    together = float(a @ b) / size
    return min(1.0, together * together) if together > 0.0 else 0.0
