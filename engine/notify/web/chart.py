"""Rendering of the failure rate curve as SVG, with no script or embedded style. No I/O."""

from collections.abc import Iterator
from datetime import tzinfo
from html import escape

from engine.notify.message import format_time_of_day
from engine.notify.web.curve import FailureRateCurve

WIDTH, HEIGHT = 340, 132
TOP, BOTTOM = 16, 108
SCALES = (100, 250, 500, 1_000)
"""Possible y-axis maxima in per mille.

The minimum keeps a low failure rate from looking dramatic.
"""


def render_curve_svg(
    curve: FailureRateCurve, began_ms: int, ended_ms: int, described: str, zone: tzinfo | None
) -> str:
    """Render the failure rate of user requests as an SVG chart, marking the incident's start and end.

    The given description becomes the text alternative for screen readers.
    """
    highest = next(it for it in SCALES if curve.worst <= it or it == SCALES[-1])
    lasts_ms = max(1, curve.ends_ms - curve.begins_ms)

    def across(at_ms: float) -> float:
        return round(WIDTH * (at_ms - curve.begins_ms) / lasts_ms, 1)

    def up(permille: int) -> float:
        return round(BOTTOM - (BOTTOM - TOP) * min(permille, highest) / highest, 1)

    def parts() -> Iterator[str]:
        yield f'<svg viewBox="0 0 {WIDTH} {HEIGHT}" role="img" aria-label="{escape(described)}">'
        for permille in (0, highest):
            height = up(permille)
            yield f'<line class="grid" x1="0" x2="{WIDTH}" y1="{height}" y2="{height}"/>'
        yield f'<text x="0" y="{TOP - 5}">{highest // 10}%</text>'
        for first, points in curve.stretches():
            begins = curve.begins_ms + first * curve.step_ms
            steps = [(across(begins + n * curve.step_ms), up(it)) for n, it in enumerate(points)]
            end = across(begins + len(points) * curve.step_ms)
            line = " ".join(f"{x},{y}" for x, y in [*steps, (end, steps[-1][1])])
            yield f'<polygon class="below" points="{steps[0][0]},{BOTTOM} {line} {end},{BOTTOM}"/>'
            yield f'<polyline class="curve" points="{line}"/>'
        for at_ms in (began_ms, ended_ms):
            if curve.begins_ms < at_ms < curve.ends_ms:
                x = across(at_ms)
                yield f'<line class="mark" x1="{x}" x2="{x}" y1="{TOP}" y2="{BOTTOM}"/>'
        yield f'<text x="0" y="{HEIGHT - 8}">{escape(format_time_of_day(curve.begins_ms, zone))}</text>'
        last = escape(format_time_of_day(curve.ends_ms, zone))
        yield f'<text x="{WIDTH}" y="{HEIGHT - 8}" text-anchor="end">{last}</text></svg>'

    return "".join(parts())
