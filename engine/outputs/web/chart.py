"""Charts as inline SVG that stretches to any width, with no script or embedded style. No I/O."""

from collections.abc import Callable, Iterable, Iterator, Sequence
from datetime import tzinfo
from itertools import groupby
from typing import NamedTuple

from engine.outputs.web.curve import FailureRateCurve
from engine.outputs.web.layout import (
    attribute,
    format_latency,
    format_percent,
    format_rate,
    format_time,
)
from engine.stream.state import ChangeRow, TrendRow

SCALES = (100, 250, 500, 1_000)
"""Possible y-axis maxima of an error rate, in per mille.

The minimum keeps a low error rate from looking dramatic.
"""
SPARKLINE_POINTS = 24
"""The points of a sparkline, which keep the overview of a large fleet small."""
MIN_CHART_POINTS = 8
_HEIGHT = 100


class Series(NamedTuple):
    """Values at equal intervals, oldest first. A negative value was not measured."""

    label: str
    values: Sequence[int]
    end_ms: int
    step_ms: int
    top: int
    """The value at the top of the chart."""
    describe: Callable[[int], str]
    tone: str = "accent"
    """The style sheet's class for the colour."""

    @property
    def start_ms(self) -> int:
        """The start of the oldest interval."""
        return self.end_ms - self.step_ms * len(self.values)

    @property
    def latest(self) -> int | None:
        """The newest value, or None if neither of the last two intervals was measured."""
        return next((it for it in reversed(self.values[-2:]) if it >= 0), None)


class Marker(NamedTuple):
    """A labelled moment on a chart."""

    at_ms: int
    label: str


def traffic_series(trend: TrendRow) -> Series:
    """Return a service's request rate."""
    values = trend.requests_per_minute
    label = "Probes" if trend.is_probe else "Requests"
    return Series(
        label, values, trend.end_ms, trend.step_ms, _top(values), lambda it: format_rate(it / 60)
    )


def error_series(trend: TrendRow) -> Series:
    """Return a service's error rate."""
    label = "Failed probes" if trend.is_probe else "Failed requests"
    return _error_series(label, trend.errors_permille, trend.end_ms, trend.step_ms)


def latency_series(trend: TrendRow) -> Series:
    """Return a service's latency."""
    values = trend.latency_ms
    label = "Probe latency" if trend.is_probe else "Latency"
    return Series(
        label,
        values,
        trend.end_ms,
        trend.step_ms,
        _top(values),
        lambda it: format_latency(it or 0.5),
    )


def _error_series(label: str, values: Sequence[int], end_ms: int, step_ms: int) -> Series:
    worst = max(values, default=0)
    top = next((it for it in SCALES if worst <= it), SCALES[-1])
    tone = "broken" if worst > 0 else "accent"
    return Series(label, values, end_ms, step_ms, top, lambda it: format_percent(it / 1_000), tone)


def _top(values: Sequence[int]) -> int:
    return max(1, max(values, default=0) * 5 // 4)


def change_markers(changes: Iterable[ChangeRow]) -> list[Marker]:
    """Return a marker for each change and for each undo of a change."""
    return [
        Marker(at_ms, label)
        for it in changes
        for at_ms, label in ((it.at_ms, "change"), (it.reverted_ms, "undone"))
        if at_ms
    ]


def render_chart(
    series: Series, markers: Iterable[Marker], zone: tzinfo | None, *, with_latest: bool = True
) -> str:
    """Render a series with its newest and highest values and a time axis; "" if it has no data."""
    peak = max(series.values, default=-1)
    if peak < 0:
        return ""
    series = _without_empty_start(series)
    newest = series.latest
    last = "no recent data" if newest is None else f"latest {series.describe(newest)}"
    summary = f"{f'{last}, ' if with_latest else ''}peak {series.describe(peak)}"
    return (
        f"<figure><figcaption><b>{attribute(series.label)}</b><span>{attribute(summary)}</span>"
        f"</figcaption>{_plot(series, markers, f'{series.label}: {summary}', zone)}</figure>"
    )


def render_curve_svg(
    curve: FailureRateCurve, began_ms: int, ended_ms: int, described: str, zone: tzinfo | None
) -> str:
    """Render the failure rate of user requests as an SVG chart, marking the incident's start and end.

    The given description becomes the text alternative for screen readers.
    """
    series = _error_series("", curve.failing, curve.ends_ms, curve.step_ms)
    return _plot(series, (Marker(began_ms, "opened"), Marker(ended_ms, "closed")), described, zone)


def render_sparkline(series: Series) -> str:
    """Render a series as a small line without axes. Each point is the highest of its intervals."""
    size = max(1, -(-len(series.values) // SPARKLINE_POINTS))
    values = [max(series.values[it : it + size]) for it in range(0, len(series.values), size)]
    lines = "".join(line for line, _ in _lines(values, series.top))
    return (
        f'<svg class="spark {series.tone}" viewBox="0 -6 {max(1, len(values) - 1)} {_HEIGHT + 12}" '
        f'preserveAspectRatio="none" aria-hidden="true"><path class="curve" d="{lines}"/></svg>'
    )


def render_bars(label: str, bars: Sequence[tuple[str, float | None, str]], tone: str) -> str:
    """Render bars, each given as its name, its value (None if not measured) and that value in words."""
    measured = [(value, words) for _, value, words in bars if value is not None]
    if not measured:
        return ""
    top, top_words = max(measured)
    shapes = []
    for index, (name, value, words) in enumerate(bars):
        if value is not None:
            height = max(2, round(_HEIGHT * value / top)) if top else 2
            shapes.append(
                f'<rect class="bar {tone if value else "unknown"}" x="{index}.12" width=".76" '
                f'y="{_HEIGHT - height}" height="{height}"><title>{attribute(f"{name}: {words}")}'
                "</title></rect>"
            )
    summary = attribute(f"worst {top_words}")
    return (
        f"<figure><figcaption><b>{label}</b><span>{summary}</span></figcaption>"
        f'<svg class="plot" viewBox="0 0 {len(bars)} {_HEIGHT}" preserveAspectRatio="none" '
        f'role="img" aria-label="{label}: {summary}">{"".join(shapes)}</svg>'
        f"{_axis(bars[0][0], bars[-1][0])}</figure>"
    )


def _without_empty_start(series: Series) -> Series:
    """Drop the intervals before the first measurement, so that a young series fills its chart."""
    first = next((index for index, it in enumerate(series.values) if it >= 0), 0)
    start = min(first, max(0, len(series.values) - MIN_CHART_POINTS))
    return series._replace(values=series.values[start:])


def _plot(series: Series, markers: Iterable[Marker], described: str, zone: tzinfo | None) -> str:
    shapes = "".join(
        f'<path class="below" d="{line}V{_HEIGHT}H{first}Z"/><path class="curve" d="{line}"/>'
        for line, first in _lines(series.values, series.top)
    )
    clock = "%H:%M:%S" if series.end_ms - series.start_ms < 180_000 else "%H:%M"
    grid = "".join(f'<line class="grid" x2="100%" y1="{it}" y2="{it}"/>' for it in ("0", "100%"))
    return (
        f'<svg class="plot {series.tone}" role="img" aria-label="{attribute(described)}">{grid}'
        f'<svg viewBox="0 0 {max(1, len(series.values) - 1)} {_HEIGHT}" preserveAspectRatio="none" '
        f'overflow="visible">{shapes}</svg>{"".join(_marks(series, markers))}</svg>'
        + _axis(
            format_time(series.start_ms, zone, clock),
            format_time(series.end_ms, zone, f"{clock} %Z"),
        )
    )


def _axis(first: str, last: str) -> str:
    return f'<div class="axis"><span>{attribute(first)}</span><span>{attribute(last)}</span></div>'


def _lines(values: Sequence[int], top: int) -> Iterator[tuple[str, int]]:
    """Yield the SVG path and the first index of each measured stretch, so gaps stay gaps."""
    for is_measured, group in groupby(enumerate(values), key=lambda it: it[1] >= 0):
        if is_measured:
            points = [(x, _HEIGHT - round(_HEIGHT * min(it, top) / top)) for x, it in group]
            # A point between two of the same height adds nothing.
            corners = [
                it
                for n, it in enumerate(points)
                if not 0 < n < len(points) - 1 or not points[n - 1][1] == it[1] == points[n + 1][1]
            ]
            path = " ".join(f"{x} {y}" for x, y in corners)
            yield f"M{path}h0", points[0][0]


def _marks(series: Series, markers: Iterable[Marker]) -> Iterator[str]:
    inside = sorted(
        {it for it in markers if series.start_ms < it.at_ms <= series.end_ms + series.step_ms}
    )
    for index, marker in enumerate(inside):
        share = (marker.at_ms - series.start_ms) / max(1, series.end_ms - series.start_ms)
        x = f"{100 * min(1.0, share):.1f}%"
        side = 'dx="-4" text-anchor="end"' if share > 0.2 else 'dx="4"'
        yield (
            f'<line class="mark" x1="{x}" x2="{x}" y2="100%"/>'
            f'<text x="{x}" y="{11 + 12 * (index % 3)}" {side}>{attribute(marker.label)}</text>'
        )
