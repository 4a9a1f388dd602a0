"""Decides which database sessions a fix may end, and describes them for the approval. No I/O."""

import re
from collections import Counter
from collections.abc import Sequence
from enum import IntEnum

from engine.core.quantities import format_duration, pluralize
from engine.observe.checks.datastores.sessions import Session
from engine.observe.checks.datastores.sql_text import summarise, verb_of
from engine.observe.checks.model import SessionTarget

MIGRATION_GRACE_MS = 60_000
"""A migration that is making progress is left alone for this long."""
MIGRATION_IDLE_MS = 10_000
"""A migration that has sent no statement for this long is not making progress."""
MIN_IDLE_MS = 5_000
"""A connection that was used more recently is not closed."""
MIN_RUNNING_MS = 10_000
"""A query that holds a scarce connection is cancelled only after it has run this long."""
MAX_CLOSED = 200
"""Maximum number of connections that one action closes."""
LEAKED_SHARE = 0.75
"""If this share of a client's idle connections ran the same last statement, only these are closed."""
MAX_QUERIES = 8
"""Maximum number of one client's queries that a finding lists for cancellation."""
_SCHEMA_VERBS = frozenset({
    "ALTER", "CLUSTER", "CREATE", "DROP", "OPTIMIZE", "REFRESH", "REINDEX", "RENAME", "TRUNCATE",
})  # fmt: skip
_PROCEDURE_VERBS = frozenset({"CALL", "DO"})
"""A procedure may commit in batches, and shows no writes between two of them."""
_SESSION_STATE = re.compile(
    r"^LISTEN\b|\bGET_LOCK\b|\b(CREATE|INTO)( GLOBAL| LOCAL)? TEMP(ORARY)?\b", re.IGNORECASE
)
"""Statements that leave something in a session which other sessions cannot see."""


class SignalRight(IntEnum):
    """Whose sessions the monitor may cancel and end."""

    NONE = 0
    ORDINARY = 1
    """The sessions of all users except superusers."""
    ALL = 2

    def covers(self, session: Session) -> bool:
        return self is SignalRight.ALL or (
            self is SignalRight.ORDINARY and not session.is_superuser
        )


def is_migration(session: Session) -> bool:
    """Check whether the session changes a schema, by its statement or by its locks."""
    return session.has_schema_lock or verb_of(session.statement) in _SCHEMA_VERBS


def has_writes(session: Session) -> bool:
    """Check whether stopping the session may discard work. That is assumed if it is unknown."""
    runs_procedure = session.is_active and verb_of(session.statement) in _PROCEDURE_VERBS
    return (
        runs_procedure or session.has_written or not session.is_read_only or is_migration(session)
    )


def closable_sessions(own: Sequence[Session]) -> list[Session]:
    """Return the sessions of one client that have been idle for a while and may be closed, newest first.

    A server does not show a session's subscriptions or temporary tables. Leaked connections
    usually ran the same last statement, so if most did, the others are kept for a different purpose.
    """
    idle = [it for it in own if _is_unused(it) and it.state_ms >= MIN_IDLE_MS]
    for statement, count in Counter(it.statement for it in idle).most_common(1):
        if count >= LEAKED_SHARE * len(idle):
            idle = [it for it in idle if it.statement == statement]
    return sorted(idle, key=lambda it: (it.started_ms, it.id), reverse=True)


def _is_unused(session: Session) -> bool:
    return not (
        session.is_active
        or session.transaction_ms
        or session.holds_locks
        or session.protection
        or _SESSION_STATE.search(session.statement)
    )


def _is_plain_query(session: Session) -> bool:
    return session.is_active and not (
        session.waits_for or session.protection or has_writes(session)
    )


def blocker_target(root: Session, right: SignalRight, store_type: str = "") -> SessionTarget:
    """Describe the session at the head of a chain of lock waits."""
    age_ms = max(root.transaction_ms, root.state_ms)
    is_progressing = root.is_active or root.state_ms < MIGRATION_IDLE_MS
    facts = [
        f"user {root.user}",
        f"client {root.client}",
        f"{'transaction open' if root.transaction_ms else 'in this state'} for {format_duration(age_ms)}",
        f"{'running' if root.is_active else 'idle after'} {summarise(root.statement) or 'a statement'}",
    ]
    return SessionTarget(
        description=f"Session {root.id}: {', '.join(facts)}.",
        is_active=root.is_active,
        has_writes=has_writes(root),
        is_protected=bool(root.protection),
        is_permitted=right.covers(root),
        is_early=is_migration(root) and is_progressing and age_ms < MIGRATION_GRACE_MS,
        store_type=store_type,
    )


def client_target(
    own: Sequence[Session], right: SignalRight, store_type: str = ""
) -> SessionTarget:
    """Describe the client whose sessions (``own``) use up a server's connections."""
    idle = closable_sessions(own)
    queries = sorted(
        (it for it in own if _is_plain_query(it) and it.state_ms >= MIN_RUNNING_MS),
        key=lambda it: it.id,
    )
    facts = [f"user {own[0].user}", pluralize(len(own), "connection")]
    if idle:
        facts.append(
            f"{len(idle)} idle for up to {format_duration(max(it.state_ms for it in idle))}"
        )
    if queries:
        running = f"{summarise(queries[0].statement)} for {format_duration(queries[0].state_ms)}"
        facts.append(f"{len(queries)} running read-only queries such as {running}")
    return SessionTarget(
        description=f"Client {own[0].client}: {', '.join(facts)}.",
        is_protected=all(it.protection for it in own),
        is_permitted=right.covers(own[0]),
        # Closing the first few of many new connections would not make enough room.
        is_early=2 * (len(idle) + len(queries))
        < sum(_is_unused(it) or _is_plain_query(it) for it in own),
        idle_count=len(idle),
        queries=tuple(it.object for it in queries[:MAX_QUERIES]),
        store_type=store_type,
    )


def stalled_target(own: Sequence[Session], right: SignalRight, store_type: str) -> SessionTarget:
    """Describe the client whose idle transactions (``own``) hold a pool. Those with writes are kept."""
    harmless = sorted(
        (it for it in own if not (it.protection or has_writes(it))), key=lambda it: it.id
    )
    due = [it for it in harmless if it.state_ms >= MIN_RUNNING_MS]
    idle = f"idle for up to {format_duration(max(it.state_ms for it in own))}"
    return SessionTarget(
        description=f"Client {own[0].client}: user {own[0].user}, "
        f"{pluralize(len(own), 'transaction')} {idle}, {len(harmless)} of them read-only.",
        is_protected=all(it.protection for it in own),
        is_permitted=all(map(right.covers, own)),
        is_early=2 * len(due) < len(harmless),
        transactions=tuple(it.object for it in due[:MAX_QUERIES]),
        store_type=store_type,
    )
