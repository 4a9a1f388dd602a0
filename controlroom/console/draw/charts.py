"""Sparklines and bar charts of time series, drawn with block glyphs. No I/O.

Every column of a chart covers the same length of time, and every scale starts at zero. A column
without a measurement is drawn as dots, so that it differs from a measured zero without colour.
"""

import math
from collections.abc import Callable, Iterable, Sequence
from datetime import UTC, datetime, tzinfo
from functools import lru_cache
from itertools import groupby
from statistics import fmean
from typing import NamedTuple

from controlroom.console.draw.text import StyledLine, TextRole, TextSpan, fit_to_width
from engine.stream.state import NO_DATA, ScreenState, TrendRow

BLOCKS = " ▁▂▃▄▅▆▇█"
GAP = "·"
CHANGE_MARK = "◆"
INCIDENT_MARK = "!"
SCALE_WIDTH = 7
"""The cells to the left of a chart's bars: a label such as ``1.5k/s`` and the axis."""
MIN_CHART_WIDTH = 30
DAY_MS = 86_400_000
TICK_STEPS_MS = (
    *(minutes * 60_000 for minutes in (1, 2, 5, 10, 15, 30, 60, 180, 360, 720)),
    *(days * DAY_MS for days in (1, 2, 7, 14, 28, 91)),
)
SHORT_CHART_MS = 180_000
MIN_TICK_GAP = 9
"""The minimum distance in cells between two labels of the time axis."""


class Series(NamedTuple):
    """Values at equal intervals of time, oldest first. A missing value is ``NO_DATA``."""

    title: str
    values: Sequence[float]
    end_ms: int
    step_ms: int
    label: Callable[[float], str]
    """Formats a value with its unit, in at most six cells."""
    min_top: float = 1
    """The lowest top of the scale, which keeps noise from filling the chart."""
    merge: Callable[[Sequence[float]], float] = max
    """Combines the values that share one column."""
    role: TextRole = TextRole.ACCENT
    unit: float = 1
    """The value that ``label`` displays as 1. The top of the scale is a round multiple of it."""
    newest: str = "last"
    """The word for the newest interval. If it is empty, the title omits that value."""
    current: float | None = None
    """A more recent value, which the title shows instead of the newest interval's."""
    remark: str = ""
    """A qualifier that the title shows after the highest value, if there is room."""

    @property
    def start_ms(self) -> int:
        """The start of the oldest interval."""
        return self.end_ms - self.step_ms * len(self.values)


class Marker(NamedTuple):
    """An event that is marked on a chart's time axis."""

    at_ms: int
    glyph: str = CHANGE_MARK


def _number(value: float) -> str:
    for limit, suffix in ((1e6, "M"), (1e3, "k")):
        if value >= limit:
            return _number(value / limit) + suffix
    return f"{value:.0f}" if value >= 9.95 else f"{value:.2g}"


def traffic_series(trend: TrendRow) -> Series:
    """Return the request rate of ``trend``, labelled in requests per second."""
    return Series(
        "probes" if trend.is_probe else "traffic",
        trend.requests_per_minute,
        trend.end_ms,
        trend.step_ms,
        lambda value: f"{_number(value / 60)}/s",
        min_top=60,
        merge=fmean,
        unit=60,
    )


def error_series(trend: TrendRow) -> Series:
    """Return the error rate of ``trend``, labelled in percent."""
    return Series(
        "failed probes" if trend.is_probe else "errors",
        trend.errors_permille,
        trend.end_ms,
        trend.step_ms,
        lambda value: f"{_number(value / 10)}%",
        min_top=50,
        role=TextRole.BROKEN,
    )


def latency_series(trend: TrendRow) -> Series:
    """Return the latency of ``trend``."""
    return Series(
        "probe latency" if trend.is_probe else "latency",
        trend.latency_ms,
        trend.end_ms,
        trend.step_ms,
        lambda value: f"{value:.0f} ms" if value < 1000 else f"{_number(value / 1000)} s",
        min_top=50,
    )


def markers_of(state: ScreenState, service: str = "") -> list[Marker]:
    """Return markers for the changes of ``service``, or of all services, and for the incidents."""
    incidents = [row for row in (state.incident, *state.beside.values()) if row is not None]
    return [
        *(Marker(row.at_ms) for row in state.changes.values() if service in ("", row.service)),
        *(Marker(row.opened_ms, INCIDENT_MARK) for row in incidents),
    ]


def _columns(series: Series, width: int) -> list[float | None]:
    """Resample ``series`` to ``width`` columns. A column without a measurement is None."""
    parts = [series.values[it] for it in _column_slices(len(series.values), width)]
    if NO_DATA in series.values:
        parts = [[value for value in it if value != NO_DATA] for it in parts]
    return [series.merge(it) if it else None for it in parts]


@lru_cache(maxsize=64)
def _column_slices(count: int, width: int) -> tuple[slice, ...]:
    """Return the part of ``count`` values that each of ``width`` columns shows."""
    slices = []
    for column in range(width):
        first = column * count // width
        last = max(first + 1, (column + 1) * count // width)
        if count < width:  # The interval in which the column ends, so that markers line up.
            last = -(-(column + 1) * count // width)
            first = max(0, last - 1)
        slices.append(slice(first, last))
    return tuple(slices)


def _top(series: Series) -> float:
    """Return the top of the scale: the lowest 1, 2 or 5 times a power of ten that fits all values."""
    highest = max(series.min_top, max(series.values, default=0)) / series.unit
    power = 10.0 ** math.floor(math.log10(highest))
    return series.unit * next(power * step for step in (1, 2, 5, 10) if power * step >= highest)


def sparkline(series: Series, width: int) -> TextSpan:
    """Draw ``series`` in one line of ``width`` cells. It is dim if no value is above zero."""
    top = max(series.min_top, max(series.values, default=0))
    columns = _columns(series, width)
    text = "".join(
        GAP if value is None else BLOCKS[1 + max(0, round(7 * value / top))] for value in columns
    )
    return TextSpan(text, series.role if any(columns) else TextRole.DIM)


def _spans(cells: Iterable[TextSpan]) -> list[TextSpan]:
    return [
        TextSpan("".join(cell.text for cell in run), role)
        for role, run in groupby(cells, key=lambda cell: cell.role)
    ]


def _marked_columns(series: Series, width: int, markers: Iterable[Marker]) -> dict[int, TextSpan]:
    """Place the markers. A change that shares a column with an incident moves one column left."""
    span_ms = max(1, series.end_ms - series.start_ms)
    marked: dict[int, TextSpan] = {}
    for marker in sorted(markers, key=lambda marker: marker.glyph != INCIDENT_MARK):
        # An event in the interval that is still being measured belongs to the last column.
        if series.start_ms <= marker.at_ms <= series.end_ms + 2 * series.step_ms:
            column = min(width - 1, (marker.at_ms - series.start_ms) * width // span_ms)
            if column > 0 and column in marked and marked[column].text != marker.glyph:
                column -= 1
            role = TextRole.BROKEN if marker.glyph == INCIDENT_MARK else TextRole.WARN
            marked.setdefault(column, TextSpan(marker.glyph, role))
    return marked


def _newest_and_highest(series: Series) -> list[str]:
    values = (series.values[-1], max(series.values)) if series.values else (NO_DATA, NO_DATA)
    if series.current is not None:
        values = (series.current, max(series.current, values[1]))
    return ["–" if value == NO_DATA else series.label(value) for value in values]


def title_line(series: Series, width: int) -> StyledLine:
    """Return the title of ``series`` with its newest and its highest value."""
    newest, highest = _newest_and_highest(series)
    latest = f"{series.newest} {newest}, " if series.newest else ""
    figures = "no data" if highest == "–" else f"{latest}max {highest}"
    title = series.title
    if series.remark and highest != "–":
        qualified = f"{figures} ({series.remark})"
        figures = qualified if len(f"{title}  {qualified}") <= width else figures
    if not series.newest and len(f"{title}  {figures}") > width:
        title = fit_to_width(title, width - len(figures) - 2)
    rest = fit_to_width(f"  {figures}", width - len(title)).rstrip()
    return StyledLine("", (TextSpan(title, TextRole.STRONG), TextSpan(rest, TextRole.DIM)))


def bar_lines(
    series: Series, width: int, height: int, markers: Iterable[Marker] = ()
) -> list[StyledLine]:
    """Draw the bars of ``series`` with a scale, and a dotted vertical line at each marker."""
    room = max(1, width - SCALE_WIDTH)
    columns, top = _columns(series, room), _top(series)
    marked = _marked_columns(series, room, markers)
    lines = []
    for row in reversed(range(height)):
        label = series.label(top) if row == height - 1 else "0" if row == 0 else ""
        scale = fit_to_width(label, SCALE_WIDTH - 1, right=True) + ("┤" if label else "│")
        cells = [TextSpan(scale, TextRole.DIM)]
        for column, value in enumerate(columns):
            eighths = max(1, round(8 * height * value / top)) - 8 * row if value else 0
            if eighths > 0:
                cells.append(TextSpan(BLOCKS[min(8, eighths)], series.role))
            elif row == 0:
                cells.append(TextSpan(GAP if value is None else "_", TextRole.DIM))
            elif column in marked:
                cells.append(TextSpan("┊", marked[column].role))
            else:
                cells.append(TextSpan(" ", series.role))
        lines.append(StyledLine("", tuple(_spans(cells))))
    return lines


def axis_line(
    series: Series, width: int, markers: Iterable[Marker] = (), zone: tzinfo | None = None
) -> StyledLine:
    """Draw the time axis with its markers. Each label follows the tick of its time."""
    room = max(1, width - SCALE_WIDTH)
    span_ms = max(1, series.end_ms - series.start_ms)
    cells = [TextSpan("─", TextRole.DIM)] * room
    marked = _marked_columns(series, room, markers)
    steps = [step for step in TICK_STEPS_MS if step >= series.step_ms]
    step_ms = next((step for step in steps if step * room >= MIN_TICK_GAP * span_ms), span_ms)
    if span_ms < SHORT_CHART_MS:  # Markers cover many of its labels, so every interval is tried.
        step_ms = max(1_000, series.step_ms)
    pattern = "%b %d" if step_ms >= DAY_MS else "%H:%M" if step_ms >= 60_000 else "%H:%M:%S"
    start = datetime.fromtimestamp(series.start_ms / 1000, UTC).astimezone(zone)
    offset = start.utcoffset()
    local_ms = series.start_ms + (round(offset.total_seconds() * 1000) if offset else 0)
    first_ms = series.start_ms + (0 if series.step_ms >= DAY_MS else -local_ms % step_ms)
    free = 0
    for at_ms in range(first_ms, series.end_ms, step_ms):
        column = (at_ms - series.start_ms) * room // span_ms
        # The middle of a day has that day's date, whichever time zone the day started in.
        named_ms = at_ms + DAY_MS // 2 if series.step_ms >= DAY_MS else at_ms
        moment = datetime.fromtimestamp(named_ms / 1000, UTC).astimezone(zone)
        label = "┴" + moment.strftime(pattern)
        covered = range(column, column + len(label))
        if free <= column and covered.stop <= room and marked.keys().isdisjoint(covered):
            free = covered.stop + 1
            cells[column : covered.stop] = [TextSpan(letter, TextRole.DIM) for letter in label]
    for column, mark in marked.items():
        cells[column] = mark
    corner = TextSpan(" " * (SCALE_WIDTH - 1) + "└", TextRole.DIM)
    return StyledLine("", tuple(_spans([corner, *cells])))


def chart(
    series: Series,
    width: int,
    height: int,
    markers: Sequence[Marker] = (),
    zone: tzinfo | None = None,
) -> list[StyledLine]:
    """Draw ``series`` in ``height`` lines, at least 3: a title, the bars and the time axis."""
    return [
        title_line(series, width),
        *bar_lines(series, width, max(1, height - 2), markers),
        axis_line(series, width, markers, zone),
    ]


def side_by_side(blocks: Sequence[Sequence[StyledLine]], width: int) -> list[StyledLine]:
    """Join blocks of lines horizontally, and pad each block to ``width`` cells."""
    return [
        StyledLine(
            "",
            tuple(
                span
                for line in row
                for span in (*line.spans, TextSpan(" " * (width - len(line.text))))
            ),
        )
        for row in zip(*blocks, strict=True)
    ]


def chart_group(
    group: Sequence[Series],
    width: int,
    height: int,
    markers: Sequence[Marker] = (),
    zone: tzinfo | None = None,
) -> list[StyledLine]:
    """Draw several series of the same period in at most ``height`` lines.

    They are charts side by side if there is room, and otherwise sparklines above one time axis.
    """
    each = width // len(group)
    if each >= MIN_CHART_WIDTH and height > len(group) + 1:
        return side_by_side([chart(it, each - 2, height, markers, zone) for it in group], each)
    indent = max(SCALE_WIDTH, *(len(it.title) + 1 for it in group))
    room = max(1, width - indent - 2 * SCALE_WIDTH)

    def figures(texts: Iterable[str], role: TextRole) -> TextSpan:
        return TextSpan("".join(fit_to_width(it, SCALE_WIDTH, right=True) for it in texts), role)

    rows = [
        (
            TextSpan(it.title.ljust(indent), TextRole.STRONG),
            sparkline(it, room),
            figures(_newest_and_highest(it), TextRole.PLAIN),
        )
        for it in group
    ]
    axis = (
        TextSpan(" " * (indent - SCALE_WIDTH)),
        *axis_line(group[0], room + SCALE_WIDTH, markers, zone).spans,
        figures((group[0].newest, "max"), TextRole.HEAD),
    )
    return [StyledLine("", spans) for spans in (*rows, axis)]


MARKER_LEGEND = f"{CHANGE_MARK} change  {INCIDENT_MARK} incident  {GAP} no data"
