"""Works out who blocks whom from MySQL's list of metadata locks. No I/O.

The server lists only the locks that are held and those that are requested. Which of them conflict
follows from their modes.
"""

from collections import defaultdict
from collections.abc import Sequence

import msgspec

from engine.observe.checks.datastores.sessions import LockKind, Session

_WRITES = {"SHARED_WRITE", "SHARED_WRITE_LOW_PRIO"}
_ALTERS = {"SHARED_UPGRADABLE", "SHARED_NO_WRITE"}
_BACKUP_MODES = ("BACKUP_FTWRL", "BACKUP_FLUSH", "BACKUP_WAIT", "BACKUP_START", "BACKUP_BLOCK")
_CONFLICTS = {
    "SHARED_NO_READ_WRITE": {"SHARED_READ", "SHARED_READ_ONLY", "SHARED_NO_READ_WRITE"}
    | _WRITES
    | _ALTERS,
    "SHARED_NO_WRITE": _WRITES | _ALTERS,
    "SHARED_READ_ONLY": _WRITES,
    "SHARED_UPGRADABLE": _ALTERS,
    # These two are taken on a scope, such as the whole server for FLUSH TABLES WITH READ LOCK.
    "SHARED": {"INTENTION_EXCLUSIVE"},
}


class MetadataLock(msgspec.Struct, frozen=True):
    """A row of ``performance_schema.metadata_locks``."""

    session: int
    object: str
    mode: str
    is_granted: bool


def _conflict(first: str, second: str) -> bool:
    if first.startswith("BACKUP_"):
        # MariaDB's modes for FLUSH TABLES WITH READ LOCK and BACKUP STAGE.
        return any(word in first + second for word in ("FTWRL", "FLUSH", "WAIT"))
    return (
        "EXCLUSIVE" in (first, second)
        or second in _CONFLICTS.get(first, ())
        or first in _CONFLICTS.get(second, ())
    )


def metadata_blockers(locks: Sequence[MetadataLock]) -> dict[int, set[int]]:
    """Return, for each waiting session, the sessions that hold its lock or are ahead in the queue."""
    by_object: defaultdict[str, list[MetadataLock]] = defaultdict(list)
    for it in locks:
        by_object[it.object].append(it)
    blockers: dict[int, set[int]] = {}
    for wanted in (it for it in locks if not it.is_granted):
        rivals = [
            it
            for it in by_object[wanted.object]
            if it.session != wanted.session and _conflict(wanted.mode, it.mode)
        ]
        holders = {it.session for it in rivals if it.is_granted}
        blockers[wanted.session] = holders or {it.session for it in rivals}
    return blockers


def with_held_locks(session: Session, held: Sequence[MetadataLock]) -> Session:
    """Return the session with what the metadata locks that it holds show about it."""
    modes = {it.mode for it in held if it.object.startswith("TABLE")}
    has_schema_lock = not modes.isdisjoint({"EXCLUSIVE", "SHARED_NO_READ_WRITE", *_ALTERS})
    stops_writes = any(
        it.mode.startswith(_BACKUP_MODES)
        or (it.object, it.mode) in (("GLOBAL", "SHARED"), ("BACKUP LOCK", "SHARED"))
        for it in held
    )
    return msgspec.structs.replace(
        session,
        holds_locks=bool(held),
        has_schema_lock=has_schema_lock,
        # By default, a dump takes LOCK TABLES ... READ.
        has_backup_locks=stops_writes or "SHARED_READ_ONLY" in modes,
        is_read_only=session.is_read_only and not has_schema_lock,
    )


def with_earlier_holders(
    sessions: Sequence[Session], earlier: Sequence[Session], elapsed_ms: int
) -> list[Session]:
    """Keep the holder of a table lock from a reading ``elapsed_ms`` ago, if neither side has moved on.

    A hidden holder is inferred from being the only other session, which any new connection ends.
    """
    # The server counts in whole seconds.
    unchanged = {it.id for it in sessions if it.state_ms >= elapsed_ms + 1_000}
    known = {
        it.object: it.blocked_by
        for it in earlier
        if it.waits_for is LockKind.TABLE and unchanged.issuperset((it.id, *it.blocked_by))
    }
    return [
        msgspec.structs.replace(it, blocked_by=known.get(it.object, ()))
        if it.waits_for is LockKind.TABLE and not it.blocked_by
        else it
        for it in sessions
    ]
