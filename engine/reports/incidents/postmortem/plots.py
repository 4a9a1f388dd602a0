"""Draws percentages over time as a self-contained SVG image or as a text sparkline. No I/O."""

from collections.abc import Callable
from html import escape

from engine.reports.incidents.postmortem.blocks import Plot, PlotLine

WIDTH, HEIGHT = 720, 190
LEFT, RIGHT, TOP, BOTTOM = 44, 12, 30, 34
COLOURS = ("#0072B2", "#D55E00", "#009E73", "#CC79A7")
"""The Okabe-Ito palette, which is safe for colour blindness. In print, the legend's order identifies the lines."""
_DASHES = ("", "6 3", "2 3", "8 3 2 3")
_BARS = "▁▂▃▄▅▆▇█"
TICKS = 6
MAX_BARS = 60


def svg(plot: Plot) -> str:
    """Return ``plot`` as an inline SVG element."""
    times = [at_ms for line in plot.lines for at_ms, _ in line.points]
    if not times:
        return ""
    first_ms, last_ms = min(times), max(max(times), min(times) + 1)

    def x(at_ms: int) -> float:
        share = (min(max(at_ms, first_ms), last_ms) - first_ms) / (last_ms - first_ms)
        return round(LEFT + share * (WIDTH - LEFT - RIGHT), 1)

    def y(permille: int) -> float:
        return round(TOP + (1 - permille / 1_000) * (HEIGHT - TOP - BOTTOM), 1)

    head = (
        f'<svg viewBox="0 0 {WIDTH} {HEIGHT}" role="img" aria-label="{escape(plot.title)}" '
        'xmlns="http://www.w3.org/2000/svg" font-family="system-ui, sans-serif" font-size="11">'
    )
    parts = [head, *(_level(permille, y(permille)) for permille in (0, 500, 1_000))]
    parts += _axis(first_ms, last_ms, plot.marks[0][0] if plot.marks else first_ms, x)
    for index, (at_ms, name) in enumerate(plot.marks):
        # Alternate labels between two rows, so that close ones do not overlap.
        parts.append(
            f'<line x1="{x(at_ms)}" x2="{x(at_ms)}" y1="{TOP}" y2="{HEIGHT - BOTTOM}" stroke="#57606A" stroke-dasharray="3 3"/>'
            f'<text x="{x(at_ms) + 3}" y="{11 + 12 * (index % 2)}" fill="#24292F">{escape(name)}</text>'
        )
    for index, line in enumerate(plot.lines):
        points = " ".join(f"{x(at_ms)},{y(permille)}" for at_ms, permille in line.points)
        parts.append(
            f'<polyline points="{points}" fill="none" stroke="{COLOURS[index % 4]}" stroke-width="2" '
            f'stroke-dasharray="{_DASHES[index % 4]}"/>'
        )
    return "".join([*parts, *_legend(plot.lines), "</svg>"])


def _level(permille: int, at: float) -> str:
    return (
        f'<line x1="{LEFT}" x2="{WIDTH - RIGHT}" y1="{at}" y2="{at}" stroke="#D0D5DB"/>'
        f'<text x="{LEFT - 6}" y="{at + 4}" text-anchor="end" fill="#57606A">{permille // 10}%</text>'
    )


def _axis(first_ms: int, last_ms: int, zero_ms: int, x: Callable[[int], float]) -> list[str]:
    """Return the labels of the time axis, in seconds or minutes relative to the first mark."""
    step_s = next(
        (it for it in (1, 2, 5, 10, 20, 30, 60, 120, 300, 600, 1_800, 3_600) if (last_ms - first_ms) / 1_000 / it <= 2 * TICKS),
        7_200,
    )  # fmt: skip
    from_s, to_s = (first_ms - zero_ms) / 1_000, (last_ms - zero_ms) / 1_000

    def name(tick: int) -> str:
        return f"{tick} s" if step_s < 60 else f"{tick // 60} min"

    ticks = range(-int(-from_s // step_s) * step_s, int(to_s) + 1, step_s)
    return [
        f'<text x="{x(zero_ms + 1_000 * tick)}" y="{HEIGHT - BOTTOM + 14}" text-anchor="middle" fill="#57606A">{name(tick)}</text>'
        for tick in ticks
    ]


def _legend(lines: tuple[PlotLine, ...]) -> list[str]:
    parts, at = [], LEFT
    for index, line in enumerate(lines):
        parts.append(
            f'<line x1="{at}" x2="{at + 18}" y1="{HEIGHT - 6}" y2="{HEIGHT - 6}" stroke="{COLOURS[index % 4]}" '
            f'stroke-width="2" stroke-dasharray="{_DASHES[index % 4]}"/>'
            f'<text x="{at + 23}" y="{HEIGHT - 2}" fill="#24292F">{escape(line.name)}</text>'
        )
        at += 40 + 7 * len(line.name)
    return parts


def sparkline(line: PlotLine) -> str:
    """Return a sparkline such as ``███▂▁▃███``, with one bar per second or, for long series, per group."""
    values = [permille for _, permille in line.points]
    size = -(-len(values) // MAX_BARS) or 1
    groups = [values[start : start + size] for start in range(0, len(values), size)]
    return "".join(_BARS[min(7, round(7 * sum(it) / len(it) / 1_000))] for it in groups)
