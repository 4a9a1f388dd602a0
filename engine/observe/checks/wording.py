"""Formatting of the numbers and lists in findings. No I/O."""

from collections.abc import Iterable

from engine.core.quantities import pluralize

MAX_DETAILS = 8
"""Maximum number of detail lines in a finding, so that it fits on a screen."""
MAX_FINDINGS_PER_CHECK = 5
"""Maximum number of findings of one check for one store, so that it cannot fill a report."""
MAX_NAMES = 3


def recent_and_past(seconds: int) -> tuple[str, str]:
    """Name the period of a measurement for a finding's ``summary`` and for its ``past_summary``."""
    return f"in the last {seconds} s", f"within {seconds} s"


def listed(names: Iterable[str]) -> str:
    """Join the first few distinct names, such as ``web and worker``."""
    distinct = list(dict.fromkeys(filter(None, names)))
    if len(distinct) > MAX_NAMES:
        distinct[MAX_NAMES:] = [pluralize(len(distinct) - MAX_NAMES, "other")]
    return " and ".join(filter(None, (", ".join(distinct[:-1]), *distinct[-1:])))
