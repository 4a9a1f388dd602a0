"""Decides which parts of a service an undo restores, and whether it may. No I/O."""

from collections.abc import Iterable, Mapping

from engine.core.types import ChangeKind
from engine.observe.changes.observer import Part
from engine.observe.platforms.restorer import PartChange
from engine.observe.platforms.tools import ActionRefusedError

_ByKey = Mapping[tuple[str, ChangeKind, str], Part]


def parts_to_restore(
    live: Iterable[Part], expected: Iterable[Part], restored: Iterable[Part]
) -> list[PartChange]:
    """Return the parts that differ between the ``expected`` and the ``restored`` state.

    A part may already be restored, if an earlier step restored it for a service that shares it.

    Raises:
        ActionRefusedError: A live part matches neither state, so somebody has changed it since.
    """
    after = _by_key(restored)
    now, before = _comparable(live, after), _comparable(expected, after)
    links = tuple(
        f"{it.name}/"
        for key, it in after.items()
        if "link" in it.restore and not is_same(before.get(key), it)
    )
    changes = []
    for key in {**now, **before, **after}:
        current, planned, saved = now.get(key), before.get(key), after.get(key)
        if is_same(planned, saved) and key[2].startswith(links):
            continue  # The file comes and goes with its release.
        if not (is_same(current, planned) or is_same(current, saved)):
            raise ActionRefusedError(
                f"somebody changed {key[2]} after the undo was planned, so nothing was overwritten"
            )
        if not is_same(planned, saved):
            if not all(it.restore for it in (current, saved) if it):
                raise ActionRefusedError(f"{key[2]} has no complete copy, so it is not restored")
            changes.append(PartChange(current if saved else planned, saved))
    return changes


def unrestored_names(
    live: Iterable[Part], expected: Iterable[Part], restored: Iterable[Part]
) -> list[str]:
    """Return the names of the parts that the undo had to restore and that lack their saved state."""
    after = _by_key(restored)
    now, before = _comparable(live, after), _comparable(expected, after)
    return [
        key[2]
        for key in {**before, **after}
        if not any(is_same(it.get(key), after.get(key)) for it in (before, now))
    ]


def is_same(first: Part | None, second: Part | None) -> bool:
    """Check whether two states of a part have the same content and permissions, or neither exists."""
    if first is None or second is None:
        return first is second
    return first.content == second.content and all(
        first.restore.get(it) == second.restore.get(it) for it in ("mode", "uid", "gid")
    )


def _by_key(parts: Iterable[Part]) -> _ByKey:
    return {it.key: it for it in parts}


def _comparable(parts: Iterable[Part], restored: _ByKey) -> _ByKey:
    """Leave out the parts that were only discovered after the restored state was saved."""
    return {it.key: it for it in parts if it.key in restored or "created" in it.restore}
