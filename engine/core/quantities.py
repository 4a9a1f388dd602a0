"""Formatting and parsing of durations, sizes and counts. No I/O.

Findings and recorded inspections contain these texts, so a new form changes their expectations.
"""

import re

from engine.core.codec import Malformed

UNITS_S = {"s": 1, "m": 60, "h": 3_600, "d": 86_400}


def parse_duration_s(text: str) -> int:
    """Return the number of seconds in a duration such as ``90m``, ``1h`` or ``1h30m``.

    Raises:
        Malformed: The text is not a duration.
    """
    if not re.fullmatch(r"(\d{1,7}[smhd])+", text):
        raise Malformed(f"{text!r} is not a duration. Use a form such as 30m, 1h or 1h30m.")
    return sum(int(n) * UNITS_S[unit] for n, unit in re.findall(r"(\d+)([smhd])", text))


def format_duration(ms: int) -> str:
    """Format a duration in its largest useful unit, rounded down: ``48 s``, ``3 h``, ``2 days``."""
    for unit, unit_ms in (("days", 86_400_000), ("h", 3_600_000), ("min", 60_000), ("s", 1_000)):
        if ms >= 2 * unit_ms:
            return f"{ms // unit_ms} {unit}"
    return f"{ms} ms"


def format_time_span(ms: float) -> str:
    """Format a duration in up to two units: ``0.4 s``, ``41 s``, ``2 min 5 s``, ``2 d 4 h``."""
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


def format_age(ms: float) -> str:
    """Format the time since an event to the minute: ``just now``, ``4 min ago``, ``3 h ago``."""
    if ms < 60_000:
        return "just now"
    return "1 min ago" if ms < 120_000 else f"{format_duration(int(ms))} ago"


def format_milliseconds(ms: float) -> str:
    """Format a latency as ``4 ms`` or ``1.9 s``."""
    return f"{ms:.0f} ms" if ms < 1_000 else f"{ms / 1_000:.1f} s"


def format_size(size_bytes: int) -> str:
    """Format a number of bytes, such as ``1.5 GiB``."""
    for unit, shift in (("GiB", 30), ("MiB", 20), ("KiB", 10)):
        if size_bytes >> shift:
            return f"{size_bytes / (1 << shift):.1f} {unit}"
    return f"{size_bytes} bytes"


def pluralize(count: int, singular: str, plural: str = "") -> str:
    """Format a count with its noun, such as ``1 query`` or ``1,200 queries``."""
    return f"{count:,} {singular if count == 1 else plural or singular + 's'}"
