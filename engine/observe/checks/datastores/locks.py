"""The check for sessions that block other sessions. No I/O."""

from collections import Counter, defaultdict
from collections.abc import Mapping, Sequence

from engine.core.quantities import pluralize
from engine.core.types import FaultKind
from engine.observe.checks.datastores.advice import (
    StoreView,
)
from engine.observe.checks.datastores.fix_targets import SignalRight, blocker_target
from engine.observe.checks.datastores.sessions import LockKind, Session, manual_fix, session_command
from engine.observe.checks.datastores.sql_text import summarise
from engine.observe.checks.datastores.store import SQL_PERMISSION, Store
from engine.observe.checks.model import Check, CheckedObject, CheckFinding, FindingSeverity
from engine.observe.checks.wording import MAX_FINDINGS_PER_CHECK, listed

NOTABLE_MS = 1_000
PILE_UP_MS = 8_000
"""Longer than the lock of a routine migration, and about as long as users wait for a page."""
SINGLE_TABLE_WAIT_MS = 20_000
SINGLE_WAIT_MS = 60_000
MAINTENANCE_WAIT_MS = 900_000
RETRY_GAP_MS = 10_000
"""Queries that have left the queue behind a waiting schema change count for this long."""
MIN_ADVISORY_WAITERS = 3
PREPARED_TRANSACTION = 0
"""The id under which PostgreSQL reports a prepared transaction, which has no session."""

BLOCKED = Check(
    id="database.blocked",
    title="A database session holds a lock that other queries wait for",
    why="Requests that need the locked table or rows hang, and soon occupy all workers.",
    condition="The finding is critical if a session has blocked two or more queries for 8 s. The "
    "finding is also critical if one query has waited 20 s for a lock on a whole table. "
    "The finding is a warning if one query has waited 1 minute for a lock, or a schema "
    "change has waited 15 minutes. Waits for advisory locks are ignored, unless at least "
    "three queries wait for a session that is idle in a transaction.",
    unit="queries",
    permission=SQL_PERMISSION,
    fault=FaultKind.LOCKED,
    cause="locked",
)


def waiters_by_root(sessions: Sequence[Session]) -> dict[int | None, list[Session]]:
    """Group the waiting sessions by the session at the start of their chain of locks.

    The key is None if the server does not tell who holds the lock. Deadlocks are left out, because
    the server resolves them.
    """
    waiting = {it.id: it for it in sessions if it.waits_for}
    blocks: defaultdict[int | None, list[Session]] = defaultdict(list)
    for it in waiting.values():
        for blocker in it.blocked_by or (None,):
            blocks[blocker].append(it)
    groups: dict[int | None, list[Session]] = {}
    for root in [it for it in blocks if it not in waiting]:
        reached: dict[int, Session] = {}
        pending = list(blocks[root])
        while pending:
            if (session := pending.pop()).id not in reached:
                reached[session.id] = session
                pending += blocks.get(session.id, ())
        groups[root] = sorted(reached.values(), key=lambda it: -it.waiting_ms)
    return groups


class LockHistory:
    """A record of when each transaction began to block other sessions.

    Callers with a short timeout give up and try again, so no single wait shows the duration.
    """

    def __init__(self) -> None:
        self._since_ms: dict[int | None, int] = {}
        self._critical: set[CheckedObject] = set()
        self._work: dict[CheckedObject, tuple[int, list[Session]]] = {}
        """By blocking session, when queries were last seen to wait for it, and those queries."""

    def findings(
        self,
        store: Store,
        sessions: Sequence[Session],
        now_ms: int,
        right: SignalRight = SignalRight.ALL,
    ) -> list[CheckFinding]:
        """Record the current sessions, and return a finding for each session at the head of a chain of lock waits."""
        by_id = {it.id: it for it in sessions}
        earlier, self._since_ms = self._since_ms, {}
        findings: list[CheckFinding] = []
        self._work = {key: it for key, it in self._work.items() if now_ms - it[0] <= RETRY_GAP_MS}
        for root_id, current in waiters_by_root(sessions).items():
            root = None if root_id is None else by_id.get(root_id)
            waiters = current if root is None else self._with_recent_work(root, current, now_ms)
            since_ms = now_ms - waiters[0].waiting_ms
            if any(not it.is_maintenance for it in waiters):
                since_ms = now_ms - max(it.waiting_ms for it in waiters if not it.is_maintenance)
                if root is not None:
                    since_ms = min(since_ms, earlier.get(root_id, now_ms))
                    # A busy session blocks others briefly in each of many transactions.
                    held_ms = max(root.transaction_ms, root.state_ms)
                    since_ms = self._since_ms[root_id] = max(since_ms, now_ms - held_ms)
                elif root_id is None and now_ms - since_ms >= NOTABLE_MS:
                    # The holder is unknown, so only an unbroken series of long waits is one block.
                    since_ms = self._since_ms[None] = min(since_ms, earlier.get(None, now_ms))
            if now_ms - since_ms >= NOTABLE_MS:
                findings.append(
                    self._finding(store, root_id, by_id, waiters, now_ms - since_ms, right)
                )
        self._critical = {it.object for it in findings if it.severity is FindingSeverity.CRITICAL}
        return sorted(findings, key=lambda it: (-it.severity, -it.value))[:MAX_FINDINGS_PER_CHECK]

    def _with_recent_work(
        self, root: Session, waiters: list[Session], now_ms: int
    ) -> list[Session]:
        """Add the queries that waited a moment ago, if a schema change still waits for the same transaction.

        A reading can fall between the callers' timeouts and their next attempts.
        """
        if work := [it for it in waiters if not it.is_maintenance]:
            self._work[root.object] = (now_ms, work)
            return waiters
        seen_ms, work = self._work.get(root.object, (now_ms, []))
        return [*waiters, *work] if root.transaction_ms > now_ms - seen_ms else waiters

    def _finding(
        self,
        store: Store,
        root_id: int | None,
        by_id: Mapping[int, Session],
        waiters: Sequence[Session],
        blocked_ms: int,
        right: SignalRight,
    ) -> CheckFinding:
        root = None if root_id is None else by_id.get(root_id)
        work = [it for it in waiters if not it.is_maintenance]
        victims = work or waiters
        queries = pluralize(len(victims), "query", "queries")
        blocks = f"blocks {queries} of {listed(it.program for it in victims)}"
        if work and (ahead := _queue_head(waiters)):
            blocks += f", queued behind session {ahead.describe()}"
        forms = Counter(it.statement for it in waiters if it.statement)
        details = [f"{count} waiting: {text}" for text, count in forms.most_common(4)]
        if root is not None:
            about, command = root.object, session_command(store, root)
            summary = f"Session {root.describe()} {blocks}."
            details[:0] = [f"Last statement of {root.id}: {root.statement}"] * bool(root.statement)
        elif root_id == PREPARED_TRANSACTION:
            about = CheckedObject("lock", "prepared transaction")
            summary = f"A prepared transaction {blocks}."
            command = store.show(StoreView.PREPARED_TRANSACTIONS)
        else:
            about = CheckedObject("lock", store.service)
            summary = f"A lock {blocks} ({summarise(victims[0].statement)})."
            summary += _suspects(by_id, waiters[0])
            command = store.show(StoreView.LOCKS)
        severity = _severity(root, work, blocked_ms)
        if work and about in self._critical:
            severity = FindingSeverity.CRITICAL
        if root is not None and severity is FindingSeverity.CRITICAL:
            if root.protection:
                summary += f" The session is {root.protection}, so no fix ends it."
            elif not right.covers(root):
                summary += manual_fix(store, [root])
        return store.finding(
            BLOCKED,
            severity,
            summary,
            about=about,
            command=command,
            value=len(victims),
            affected=(name for it in victims for name in (it.service, it.pooler)),
            details=details,
            address=root.address if root and root.pooler else "",
            session=blocker_target(root, right, store.type.value) if root else None,
        )


def _queue_head(waiters: Sequence[Session]) -> Session | None:
    """Return the waiting schema change behind which the other queries are queued, if there is one."""
    blockers = {blocker for it in waiters for blocker in it.blocked_by}
    return next((it for it in waiters if it.is_maintenance and it.id in blockers), None)


def _suspects(by_id: Mapping[int, Session], first_waiter: Session) -> str:
    """Return a sentence that names the sessions old enough to hold a lock, when the server reports no holder."""
    # MySQL counts in whole seconds.
    old = [
        it
        for it in by_id.values()
        if it.is_client and not it.waits_for
        if max(it.transaction_ms, it.state_ms) >= first_waiter.waiting_ms - 1_000
    ]
    likely = [it for it in old if it.transaction_ms or it.is_active] or old
    likely = [it for it in likely if it.database == first_waiter.database] or likely
    if len(likely) == 1:
        return f" Its holder is probably session {likely[0].describe()}."
    return f" Its holder may be among sessions {listed(str(it.id) for it in likely)}." * bool(
        likely
    )


def _severity(root: Session | None, work: Sequence[Session], blocked_ms: int) -> FindingSeverity:
    if not work:
        return (
            FindingSeverity.WARNING if blocked_ms >= MAINTENANCE_WAIT_MS else FindingSeverity.INFO
        )
    is_idle_transaction = root is not None and root.transaction_ms and not root.is_active
    if not (is_idle_transaction and len(work) >= MIN_ADVISORY_WAITERS):
        work = [it for it in work if it.waits_for is not LockKind.ADVISORY]
    if len(work) >= 2 and blocked_ms >= PILE_UP_MS:
        return FindingSeverity.CRITICAL
    if blocked_ms >= SINGLE_TABLE_WAIT_MS and any(it.waits_for is LockKind.TABLE for it in work):
        return FindingSeverity.CRITICAL
    is_long = work and blocked_ms >= SINGLE_WAIT_MS
    return FindingSeverity.WARNING if is_long else FindingSeverity.INFO
