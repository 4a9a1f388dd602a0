"""The checks of a PostgreSQL replica that has stopped following its primary. No I/O."""

import re
from collections.abc import Sequence
from datetime import UTC, datetime

import msgspec

from engine.core.quantities import format_duration
from engine.observe.checks.datastores.replication import (
    MAX_LAG_MS,
    PRIMARY_LOST,
    REPLICATION,
    SETTLE_MS,
)
from engine.observe.checks.datastores.sessions import Session
from engine.observe.checks.datastores.store import Store
from engine.observe.checks.debounce import Debouncer
from engine.observe.checks.model import CheckedObject, CheckFinding, FindingSeverity

IN_USE_MS = 600_000
"""A replica serves applications if one has queried it within this time."""
_MONITORING = re.compile(r"\bpg_|^SHOW\b|^SELECT \S+$|^;?$", re.IGNORECASE)
"""The statements of exporters and health checks, which read no application data."""


class Standby(msgspec.Struct, frozen=True, kw_only=True):
    """The state of a PostgreSQL replica."""

    upstream: str = ""
    """The primary's ``HOST:PORT``. Empty if the replica only restores archived WAL."""
    user: str = ""
    is_streaming: bool = True
    is_primary_up: bool | None = None
    """Whether the primary accepts connections from this host. None if that was not tested."""
    refusal: str = ""
    """What the replica's copy of the catalog shows to be wrong with the replication role."""
    is_paused: bool = False
    has_backlog: bool = False
    """Whether WAL was received and not replayed."""
    lag_ms: int = 0
    """The lag beyond any configured delay."""
    replayed_ms: int = 0
    """When the last replayed transaction was committed. 0 if there was none since the start."""


class StandbyHistory:
    """How long a replica has had its problems, and when an application last used it."""

    def __init__(self) -> None:
        self._settled = Debouncer(SETTLE_MS)
        self._used_ms: int | None = None

    def findings(
        self,
        store: Store,
        standby: Standby | None,
        sessions: Sequence[Session],
        now_ms: int,
        *,
        once: bool,
    ) -> list[CheckFinding]:
        """Record a reading, and return the replica's problems. ``standby`` is None for a primary."""
        found: list[CheckFinding] = []
        if standby is not None:
            if any(map(_is_application, sessions)):
                self._used_ms = now_ms
            is_used = self._used_ms is not None and now_ms - self._used_ms <= IN_USE_MS
            found = _lost_primary(store, standby) + _not_following(store, standby, is_used=is_used)
        return self._settled.apply(found, now_ms, once=once)


def _is_application(session: Session) -> bool:
    is_recent = session.is_active or session.state_ms <= IN_USE_MS
    is_tool = session.protection or session.application == "psql"
    return is_recent and not is_tool and not _MONITORING.search(session.statement)


def _call(store: Store, function: str) -> str:
    """Return the command that calls a function. Redaction would take a single quote for a literal."""
    return f'{store.command("-c")} "SELECT {function}()"'


def _last_replay(standby: Standby) -> str:
    if not standby.replayed_ms:
        return "It has replayed no transaction since its start."
    at = datetime.fromtimestamp(standby.replayed_ms / 1_000, UTC)
    return f"Its last replayed transaction is from {at:%Y-%m-%d %H:%M:%S} UTC."


def _lost_primary(store: Store, standby: Standby) -> list[CheckFinding]:
    is_down = standby.is_primary_up is False
    if standby.is_primary_up or (standby.is_streaming and not is_down):
        return []
    return [
        store.finding(
            PRIMARY_LOST,
            FindingSeverity.WARNING if is_down else FindingSeverity.INFO,
            f"The replica {store.service} has lost its primary {standby.upstream}. "
            f"{_last_replay(standby)} A failover loses later writes. Fence the old primary first, "
            "so that it cannot come back, and only then promote the replica.",
            details=[_call(store, "pg_promote")],
            about=CheckedObject("primary", standby.upstream),
            address=standby.upstream.rpartition(":")[0],
            command=store.sql("SELECT pg_last_xact_replay_timestamp(), pg_last_wal_receive_lsn()"),
        )
    ]


def _not_following(store: Store, standby: Standby, *, is_used: bool) -> list[CheckFinding]:
    """Return the problem of a replica whose primary is not known to be down."""
    name, command = store.service, "SELECT * FROM pg_stat_wal_receiver"
    if standby.is_primary_up is False:
        return []
    if standby.is_paused:
        is_stale, command = standby.has_backlog, "SELECT pg_is_wal_replay_paused()"
        summary = (
            f"WAL replay is paused on the replica {name}. To resume it, run "
            f"`{_call(store, 'pg_wal_replay_resume')}` there."
        )
    elif not standby.is_streaming:
        # Without a test of the primary, the replica may be healthy and the primary dead.
        is_stale = bool(standby.is_primary_up)
        why = f"it is not connected to its primary {standby.upstream}"
        if standby.is_primary_up and standby.refusal:
            why = (
                f"its primary {standby.upstream} refuses the role {standby.user}, {standby.refusal}"
            )
        elif standby.is_primary_up:
            why = (
                f"its primary {standby.upstream} is up, but streaming as the role {standby.user} "
                "does not start. The replica's log has the reason"
            )
        summary = f"Replication to the replica {name} has stopped: {why}."
    elif standby.lag_ms >= MAX_LAG_MS:
        is_stale = True
        summary = f"The replica {name} is {format_duration(standby.lag_ms)} behind its primary."
    else:
        return []
    affects_users = is_stale and is_used
    return [
        store.finding(
            REPLICATION,
            FindingSeverity.CRITICAL if affects_users else FindingSeverity.WARNING,
            f"{summary} {_last_replay(standby)}" + " Its clients read old data." * affects_users,
            about=CheckedObject("replica", name),
            address=standby.upstream.rpartition(":")[0],
            command=store.sql(command),
            value=standby.lag_ms,
            limit=MAX_LAG_MS,
        )
    ]
