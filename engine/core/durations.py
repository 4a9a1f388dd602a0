"""Parsing of durations such as ``90s``, ``30m`` and ``1h30m``, and their formatting. No I/O."""

import re

from engine.core.codec import Malformed

__all__ = ["UNITS_S", "format_time_span", "parse_duration_s"]

UNITS_S = {"s": 1, "m": 60, "h": 3_600, "d": 86_400}


def parse_duration_s(text: str) -> int:
    """Return the number of seconds in a duration such as ``90m``, ``1h`` or ``1h30m``.

    Raises:
        Malformed: The text is not a duration.
    """
    if not re.fullmatch(r"(\d{1,7}[smhd])+", text):
        raise Malformed(f"{text!r} is not a duration. Use a form such as 30m, 1h or 1h30m.")
    return sum(int(n) * UNITS_S[unit] for n, unit in re.findall(r"(\d+)([smhd])", text))


def format_time_span(ms: int) -> str:
    """Format a duration: ``0.4 s``, ``41 s``, ``2 min 5 s``, ``3 h 10 min``, ``2 d 4 h``."""
    seconds = max(0, ms) / 1_000
    if seconds < 9.95:
        return f"{seconds:.1f} s"
    left = round(seconds)
    for size, unit, part, smaller in (
        (86_400, "d", 3_600, "h"),
        (3_600, "h", 60, "min"),
        (60, "min", 1, "s"),
    ):
        if left >= size:
            rest = left % size // part
            return f"{left // size} {unit}" + (f" {rest} {smaller}" if rest else "")
    return f"{left} s"
