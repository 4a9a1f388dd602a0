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

from engine.agents.analysis.diagnosis.deviation import AnalysisWindow
from engine.agents.analysis.diagnosis.evidence import CauseEvidence, EvidenceKind
from engine.agents.analysis.diagnosis.families import MetricCategory, family
from engine.observe.telemetry.context import ExternalPage
from engine.observe.telemetry.history import History
from engine.observe.telemetry.rates import as_rate_series

MIN_SAMPLES = 3
"""Minimum number of samples, because any two points correlate perfectly."""
_Floats = NDArray[np.float64]


class _Signal(NamedTuple):
    """The samples of one metric in the period under analysis, negated if lower values are worse."""

    times_s: _Floats
    values: _Floats


def weight_by_correlation(
    reasons: Sequence[CauseEvidence], history: History, page: ExternalPage, stretch: AnalysisWindow
) -> list[CauseEvidence]:
    """Scale each piece of evidence by how closely its metric follows the metric that alerted.

    The factor is the squared correlation of the two metrics. Evidence without a metric, or with too
    few samples, is unchanged.
    """
    stretch = stretch.with_lead
    paged = _oriented_signal(history, page.service, page.metric, stretch)
    if paged is None:
        return list(reasons)
    found = []
    for reason in reasons:
        # An edge's metric is stored under the service at the other end.
        own = _oriented_signal(history, reason.witness or reason.service, reason.signal, stretch)
        if reason.evidence_kind is EvidenceKind.SILENT:
            own = _no_data_signal(history, reason.service, paged)
        part = 1.0 if own is None else _squared_correlation(paged, own)
        found.append(reason._replace(weight=part * reason.weight))
    return found


def _oriented_signal(
    history: History, service: str, metric: str, stretch: AnalysisWindow
) -> _Signal | None:
    series = history.series.get((service, metric))
    if series is None:
        return None
    series = as_rate_series(metric, series)
    times = np.frombuffer(series.times_s, dtype=np.float64)
    values = np.frombuffer(series.values, dtype=np.float64)
    in_window = (times >= stretch.from_s) & (times <= stretch.to_s)
    if np.count_nonzero(in_window) < MIN_SAMPLES:
        return None
    falls = family(metric).measure is MetricCategory.AVAILABILITY
    return _Signal(times[in_window], values[in_window] * (-1.0 if falls else 1.0))


def _no_data_signal(history: History, service: str, paged: _Signal) -> _Signal:
    """Return a time series that is 1 while ``service`` sent no metrics, and 0 otherwise.

    The series has the same timestamps as the metric that triggered the alert.
    """
    edges = np.concatenate(([paged.times_s[0] - history.step_s], paged.times_s))
    sample_counts = np.zeros(len(paged.times_s), dtype=np.int64)
    for (name, _), series in history.series.items():
        if name == service:
            edge_indexes = np.searchsorted(
                np.frombuffer(series.times_s, dtype=np.float64), edges, "right"
            )
            sample_counts += np.diff(edge_indexes)
    return _Signal(paged.times_s, (sample_counts == 0).astype(np.float64))


def _squared_correlation(paged: _Signal, own: _Signal) -> float:
    """Return the squared correlation of two signals, or 0 if the correlation is negative."""
    # Interpolate, because two sources rarely sample at the same times.
    there = np.interp(paged.times_s, own.times_s, own.values)
    a, b = paged.values - paged.values.mean(), there - there.mean()
    size = float(np.sqrt((a @ a) * (b @ b)))
    if not 0.0 < size < float("inf"):
        return 0.0
    together = float(a @ b) / size
    return min(1.0, together * together) if together > 0.0 else 0.0
