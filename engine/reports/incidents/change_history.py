"""Reads the change log next to a ledger, in the form that users see."""

from collections.abc import Iterator
from pathlib import Path

from msgspec.structs import replace

from engine.core.codec import Malformed
from engine.core.paths import DataPaths
from engine.observe.changes.store.change_log import find_changes, read_changes, read_coverage
from engine.outputs.summary.change_text import for_llm, shown_change
from engine.stream.changes import ShownChange, WhatChanged

FILE_NAME = DataPaths(Path()).change_log.name
PAGE = 200
"""Number of changes that are read at once, with their diffs."""
LATEST_MS = 1 << 62


def has_change_log(ledger: Path) -> bool:
    """Check whether a machine has ever reported to the change log next to ``ledger``.

    Raises:
        Malformed: The change log cannot be read.
    """
    return bool(read_coverage(ledger.with_name(FILE_NAME)).since_ms)


def logged_changes(
    ledger: Path, service: str = "", since_ms: int = 0, until_ms: int = LATEST_MS, page: int = PAGE
) -> Iterator[ShownChange]:
    """Yield the changes of one service or of all in a period, newest first.

    Raises:
        Malformed: The change log cannot be read.
    """
    seen: set[str] = set()
    while True:
        # A page begins with the previous page's last millisecond, which several changes may share.
        limit = page + len(seen)
        entries = read_changes(ledger.with_name(FILE_NAME), service, since_ms, until_ms, limit)
        found = [shown_change(it) for it in entries]
        yield from (it for it in found if it.id not in seen)
        if len(found) < limit:
            return
        until_ms = found[-1].at_ms
        seen = {it.id for it in found if it.at_ms == until_ms}


def changes_with_prefix(ledger: Path, prefix: str) -> list[ShownChange]:
    """Return the changes whose id starts with ``prefix``.

    Raises:
        Malformed: The change log cannot be read.
    """
    return [shown_change(it) for it in find_changes(ledger.with_name(FILE_NAME), prefix)]


def with_current_entries(found: WhatChanged, ledger: Path, *, for_people: bool) -> WhatChanged:
    """Return an incident's stored changes with their whole diffs and their newest verdicts.

    Unless ``for_people`` is true, the result has only what an LLM may receive.
    """

    def current(change: ShownChange) -> ShownChange:
        try:
            newest = next(iter(changes_with_prefix(ledger, change.id)), change)
        except Malformed:
            return change  # ``change list`` reports the damage.
        return replace(newest, reverses=change.reverses)

    found = replace(
        found, blamed=tuple(map(current, found.blamed)), others=tuple(map(current, found.others))
    )
    return found if for_people else for_llm(found)
