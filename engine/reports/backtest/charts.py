"""The data of the backtest report's charts, taken from a fleet's history. No I/O."""

from collections.abc import Iterator
from typing import NamedTuple

import numpy as np

from engine.observe.telemetry.promql.model import CLIENT_LATENCY, ERRORS, LATENCY, REQUESTS
from engine.reports.backtest.analysis import BacktestIncident
from engine.reports.backtest.fleet_history import CALLEE_MARK, FAILURES_OF, FleetHistory, Samples
from engine.reports.backtest.suspects import RESOURCES

MAX_POINTS = 480
"""Maximum number of points in a line. Longer series are reduced, keeping the extremes."""
MAX_LINES, MAX_CHARTS = 3, 3
MARGIN_S = 1_800.0
"""An incident's chart shows at least this much time before and after the incident."""
LEAK_S = 86_400.0
"""The time before an incident that a memory chart shows, because a leak grows for hours."""


class ChartLine(NamedTuple):
    """One series of a chart."""

    name: str
    values: tuple[float, ...]
    """Evenly spaced values from the chart's start to its end. NaN marks missing data."""


class Chart(NamedTuple):
    """Series that share a unit and a period."""

    title: str
    unit: str
    """A unit that ``format_value`` accepts."""
    from_s: float
    to_s: float
    lines: tuple[ChartLine, ...]


def overview_charts(history: FleetHistory) -> tuple[Chart, ...]:
    """Return the error rate, the latency and the traffic of the whole fleet over the whole period."""
    errors, seconds, timed, requests = np.zeros((4, history.steps), dtype=np.float32)
    is_known = np.zeros(history.steps, dtype=bool)
    for service in history.serving:
        served = history.series[service, REQUESTS]
        spent = served * history.series.get((service, LATENCY), np.nan)
        is_known |= np.isfinite(served)
        requests += np.nan_to_num(served)
        errors += np.nan_to_num(history.series.get((service, ERRORS), 0.0))
        seconds += np.nan_to_num(spent)
        timed += np.where(np.isfinite(spent), served, 0.0)
    requests[~is_known], timed[timed <= 0] = np.nan, np.nan
    share = errors / np.where(requests > 0, requests, np.nan)
    requests = history.without_gaps(requests)
    span = (history.from_s, history.time_of(history.steps - 1))
    return tuple(
        Chart(title, unit, *span, (ChartLine("", _reduce(samples.astype(np.float32), extreme)),))
        for metric, title, unit, samples, extreme in (
            (ERRORS, "Error rate of all services", "share", share, np.fmax),
            (LATENCY, "Mean latency", "seconds", seconds / timed, np.fmax),
            (REQUESTS, "Requests", "/s", requests, np.minimum),  # A gap interrupts the line.
        )
        if any((it, metric) in history.series for it in history.serving)
    )


def incident_charts(history: FleetHistory, incident: BacktestIncident) -> tuple[Chart, ...]:
    """Return the charts that show an incident's harm, followed by the suspect's resource use."""
    margin_s = max(MARGIN_S, 15 * history.step_s, (incident.until_s - incident.since_s) / 3)
    suspect = incident.suspects[0].service if incident.suspects else ""
    signals = list(incident.signals or [(incident.service, incident.signal)])
    # The suspect's line must not be among those that are cut.
    signals[1:] = sorted(
        signals[1:], key=lambda it: (it[1].partition(CALLEE_MARK)[2] or it[0]) != suspect
    )
    resources = [*incident.resources]
    resources += ["memory_bytes"] * any(it.startswith("memory.") for it in incident.checks)
    resources += ["connections"] * ("datastore.connections" in incident.checks)
    panels = dict[tuple[str, str], dict[str, Samples]]()
    for service, title, unit, samples in _series(history, signals):
        panels.setdefault((title, unit), {}).setdefault(service, samples)
    if not panels:
        traffic = [(it, REQUESTS) for it in (suspect, *sorted(history.entries), *history.serving)]
        for service, title, unit, samples in _series(history, traffic):
            panels.setdefault((title, unit), {}).setdefault(service, samples)
    for service, title, unit, samples in _series(history, [(suspect, it) for it in resources[:1]]):
        panels = dict(list(panels.items())[: MAX_CHARTS - 1]) | {(title, unit): {service: samples}}
    charts = []
    for (title, unit), series in list(panels.items())[:MAX_CHARTS]:
        first = history.step_of(incident.since_s - (LEAK_S if unit == "bytes" else margin_s))
        last = min(history.steps - 1, history.step_of(incident.until_s + margin_s))
        extreme = np.fmin if title == "Requests" else np.fmax
        lines = tuple(
            ChartLine(service, _reduce(samples[first : last + 1], extreme))
            for service, samples in list(series.items())[:MAX_LINES]
        )
        charts.append(Chart(title, unit, history.time_of(first), history.time_of(last), lines))
    return tuple(charts)


def _series(
    history: FleetHistory, signals: list[tuple[str, str]]
) -> Iterator[tuple[str, str, str, Samples]]:
    """Yield the service, chart title, unit and samples of each signal that has a series."""
    for service, metric in signals:
        samples, share = history.series.get((service, metric)), history.error_share(service, metric)
        if samples is None or metric == "up":
            continue
        name, _, callee = metric.partition(CALLEE_MARK)
        label = f"{service} to {callee}" if callee else service
        if share is not None:
            yield label, "Error rate", "share", share
        elif name in (LATENCY, CLIENT_LATENCY):
            yield label, "Mean latency", "seconds", samples
        elif metric in FAILURES_OF.values():
            yield service, "Requests", "/s", history.without_gaps(samples)
        elif metric in RESOURCES:
            title, unit = RESOURCES[metric]
            yield service, title[0].upper() + title[1:], unit, samples
        else:
            yield service, metric, "", samples


def _reduce(samples: Samples, extreme: np.ufunc) -> tuple[float, ...]:
    size = -(-len(samples) // MAX_POINTS) or 1
    return tuple(map(float, extreme.reduceat(samples, np.arange(0, len(samples), size))))
