"""Folding of repeated log lines, which all UI clients share. No I/O."""

from collections.abc import Iterable
from itertools import groupby

from msgspec.structs import replace

from engine.stream.queries import LogEntry


def collapse_repeats(entries: Iterable[LogEntry]) -> list[tuple[int, LogEntry]]:
    """Replace each run of equal lines by its newest one, whose text begins with their number.

    Return the position at which each run starts, and its line.
    """
    found, position = [], 0
    for _, group in groupby(entries, key=lambda it: (it.level, it.text)):
        *earlier, newest = group
        text = f"({len(earlier) + 1} times) {newest.text}" if earlier else newest.text
        found.append((position, replace(newest, text=text)))
        position += len(earlier) + 1
    return found
