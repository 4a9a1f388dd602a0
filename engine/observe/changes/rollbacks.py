"""Finds the changes that the agents' rollbacks have made and undone. No I/O.

An observer sees a rollback as a release like any other, so the ledger does not name its author.
"""

from collections.abc import Iterable
from typing import NamedTuple

from engine.core.types import ChangeKind, RollBack
from engine.observe.changes.model import Change

LAG_MS = 10_000
"""How long after its process has started or its plan has expired a release may be dated."""


class RollbackChanges(NamedTuple):
    """The entries of the change log that belong to one rollback."""

    made: Change
    undone: Change | None
    """The change that had deployed the replaced release, if it is known."""


def changes_of_rollback(
    action: RollBack, not_after_ms: int, changes: Iterable[Change]
) -> RollbackChanges | None:
    """Return the changes of the completed ``action``, whose certificate expires at ``not_after_ms``."""
    started_ms = action.process_instance.started_ms
    releases = (
        it
        for it in changes
        if (it.record.service, it.record.kind) == (action.service, ChangeKind.RELEASE)
    )
    newest: dict[str, Change] = {}
    for it in sorted(releases, key=lambda it: it.record.at_ms):
        before, at_ms = newest.get(it.name), it.record.at_ms
        newest[it.name] = it
        if not 0 < started_ms < at_ms <= not_after_ms + LAG_MS:
            continue
        versions = (it.old_version, it.new_version)
        # A service manager may name a release differently than the observer does.
        is_return = before is not None and versions == (before.new_version, before.old_version)
        if versions == (action.process_instance.release, action.to_release) or (
            is_return and at_ms > started_ms + LAG_MS
        ):
            return RollbackChanges(it, before)
    return None
