"""Times, numbers and series as compact text for a model. No I/O."""

import math
from collections.abc import Iterable
from datetime import UTC, datetime

from engine.core.quantities import format_time_span

_LAST_MS = 253_370_764_800_000
"""The start of the year 9999. A monitored system can report any time."""


def clock_time(at_ms: float) -> str:
    """Return a time of day in UTC, such as ``14:03:27``."""
    return f"{_moment(at_ms):%H:%M:%S}"


def date_time(at_ms: float) -> str:
    """Return a date and time in UTC, such as ``2026-03-01 14:03:27``."""
    return f"{_moment(at_ms):%Y-%m-%d %H:%M:%S}"


def _moment(at_ms: float) -> datetime:
    return datetime.fromtimestamp(max(0, min(at_ms, _LAST_MS)) / 1_000, UTC)


def when(at_ms: int, now_ms: int) -> str:
    """Return a time with its age, such as ``14:03:27 (95 s ago)``."""
    shown = clock_time(at_ms) if now_ms - at_ms < 43_200_000 else date_time(at_ms)
    return f"{shown} ({format_time_span(now_ms - at_ms)} ago)"


def number(value: float | None) -> str:
    """Return a number with three significant digits, such as ``1.25M``, or ``-`` for None."""
    if value is None:
        return "-"
    if math.isfinite(value) and abs(value) < 1e15:
        for scale, suffix in ((1e12, "T"), (1e9, "G"), (1e6, "M"), (1e4, "k")):
            if abs(value) >= scale:
                return f"{value / (1e3 if suffix == 'k' else scale):.4g}{suffix}"
    return f"{value:.0f}" if 100 <= abs(value) < 1e4 else f"{value:.3g}"


def series(values: Iterable[float | None]) -> str:
    """Return values in time order on one line, with ``-`` for an interval without data."""
    # With spaces alone, redaction would take some series for card numbers.
    return ", ".join(map(number, values))


def joined(*parts: object) -> str:
    """Return the distinct parts that are not empty, separated by semicolons."""
    return "; ".join(dict.fromkeys(str(it) for it in parts if it))
