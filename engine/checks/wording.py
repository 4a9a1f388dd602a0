"""Formatting of the numbers and lists in findings. No I/O."""

from collections.abc import Iterable

MAX_DETAILS = 8
"""Maximum number of detail lines in a finding, so that it fits on a screen."""
MAX_FINDINGS_PER_CHECK = 5
"""Maximum number of findings of one check for one store, so that it cannot fill a report."""
MAX_NAMES = 3


def duration(ms: int) -> str:
    """Format a duration in its largest useful unit, such as ``48 s`` or ``3 h``."""
    for unit, size in (("days", 86_400_000), ("h", 3_600_000), ("min", 60_000), ("s", 1_000)):
        if ms >= 2 * size:
            return f"{ms // size} {unit}"
    return f"{ms} ms"


def recent_and_past(seconds: int) -> tuple[str, str]:
    """Name the period of a measurement for a finding's ``summary`` and for its ``past_summary``."""
    return f"in the last {seconds} s", f"within {seconds} s"


def size(count: int) -> str:
    """Format a number of bytes, such as ``1.5 GiB``."""
    for unit, shift in (("GiB", 30), ("MiB", 20), ("KiB", 10)):
        if count >> shift:
            return f"{count / (1 << shift):.1f} {unit}"
    return f"{count} bytes"


def counted(count: int, singular: str, plural: str = "") -> str:
    """Format a count with its noun, such as ``1 query`` or ``12 queries``."""
    return f"{count:,} {singular if count == 1 else plural or singular + 's'}"


def listed(names: Iterable[str]) -> str:
    """Join the first few distinct names, such as ``web and worker``."""
    distinct = list(dict.fromkeys(filter(None, names)))
    if len(distinct) > MAX_NAMES:
        distinct[MAX_NAMES:] = [counted(len(distinct) - MAX_NAMES, "other")]
    return " and ".join(filter(None, (", ".join(distinct[:-1]), *distinct[-1:])))
