"""Finds the worker whose log lines came with those of a silent one. No I/O.

A publisher and its subscriber log each message at almost the same time. If only one of them goes
on, the other does not lack work.
"""

from collections import defaultdict
from collections.abc import Sequence

Lines = Sequence[tuple[int, int]]
"""The time and the kind of each line, oldest first."""

COMPARED_LINES, MIN_MATCHES, MIN_LATER_LINES = 8, 7, 3
MAX_OFFSET_MS, GAP_SHARE = 150, 20
"""Two lines belong together within this time, and within this fraction of the time between lines."""


def paired_kind(own: Sequence[int], other: Lines) -> int | None:
    """Return the kind of line in ``other`` that came with each of the last times in ``own``, and went on."""
    times = own[-COMPARED_LINES:]
    if len(times) < COMPARED_LINES:
        return None
    gap_ms = (times[-1] - times[0]) // (COMPARED_LINES - 1)
    offset_ms, by_kind = min(MAX_OFFSET_MS, gap_ms // GAP_SHARE), defaultdict[int, list[int]](list)
    for at_ms, kind in other:
        by_kind[kind].append(at_ms)
    for kind, logged in by_kind.items():
        during = [it for it in logged if times[0] - gap_ms // 2 < it < times[-1] + gap_ms // 2]
        matches = sum(any(abs(at - it) <= offset_ms for it in during) for at in times)
        # A much more frequent line would match by chance.
        is_paired = matches >= MIN_MATCHES and len(during) <= 2 * COMPARED_LINES - MIN_MATCHES
        if is_paired and sum(it > times[-1] + offset_ms for it in logged) >= MIN_LATER_LINES:
            return kind
    return None
