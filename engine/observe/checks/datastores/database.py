"""Combines the checks that PostgreSQL and MySQL share. No I/O."""

import msgspec

from engine.observe.checks.datastores import (
    connections,
    counters,
    latency,
    locks,
    replication,
    sessions,
)
from engine.observe.checks.datastores.accounts import signal_statement
from engine.observe.checks.datastores.connections import ConnectionHistory, ConnectionUsage
from engine.observe.checks.datastores.fix_targets import SignalRight
from engine.observe.checks.datastores.freed_connections import FREED_CONNECTIONS
from engine.observe.checks.datastores.read_only import READ_ONLY, WriteHistory, WriteState
from engine.observe.checks.datastores.replication import ReplicationState
from engine.observe.checks.datastores.sessions import Session
from engine.observe.checks.datastores.store import Store
from engine.observe.checks.debounce import Debouncer
from engine.observe.checks.model import Check, CheckedObject, CheckFinding, FindingSeverity

FIX_PERMISSION = Check(
    id="database.fix_permission",
    title="The monitoring account may not end database sessions",
    why="A blocking session or a client that uses up all connections is escalated instead of fixed.",
    condition="The finding is informational if you have not agreed that fixes end sessions, or if "
    "the account lacks `pg_signal_backend` in PostgreSQL, `CONNECTION ADMIN` in MariaDB or "
    "`CONNECTION_ADMIN` in MySQL.",
    unit="",
)
DATABASE_CHECKS = (
    locks.BLOCKED,
    connections.CONNECTIONS,
    FREED_CONNECTIONS,
    sessions.LONG_TRANSACTION,
    sessions.SLOW_QUERIES,
    FIX_PERMISSION,
    READ_ONLY,
    replication.REPLICATION,
    counters.KEYS,
    latency.RESPONSE_TIME,
    latency.NETWORK_DELAY,
)
WRITE_PAUSE_MS = 4_000
"""How long writes may be stopped without a report. A switchover stops them for a moment."""


class DatabaseReading(msgspec.Struct, frozen=True, kw_only=True):
    """The state of a SQL server at one time."""

    sessions: tuple[Session, ...]
    usage: ConnectionUsage
    writes: WriteState = WriteState()
    replication: ReplicationState = ReplicationState()
    own_limits: tuple[tuple[CheckedObject, int], ...] = ()
    """The roles and databases that have a connection limit of their own."""
    keys: tuple[counters.KeyRange, ...] = ()
    right: SignalRight = SignalRight.ALL
    account: str = ""
    """The monitor's account, as a ``GRANT`` statement names it."""
    remedy: str = ""
    """The steps that give the monitor the right, if a ``GRANT`` to ``account`` may not be enough."""

    @property
    def is_notable(self) -> bool:
        """Whether this reading may produce a finding that names clients, whose services must then be looked up."""
        return (
            2 * self.usage.used >= self.usage.limit
            or any(not it.role or it.is_for_owner for it in self.writes.settings)
            or any(
                it.waits_for
                or it.transaction_ms >= sessions.NOTABLE_TRANSACTION_MS
                or (it.is_active and it.state_ms >= sessions.SLOW_QUERY_MS)
                for it in self.sessions
                if it.is_client
            )
        )


class DatabaseHistory:
    """The earlier readings of one SQL server, which the checks compare with each new reading."""

    def __init__(self) -> None:
        self._locks = locks.LockHistory()
        self._connections = ConnectionHistory()
        self._writes = WriteHistory()
        self._write_pause = Debouncer(WRITE_PAUSE_MS)
        self._replication = Debouncer(replication.SETTLE_MS)
        self.sessions: tuple[Session, ...] = ()
        """The sessions of the last reading."""

    @property
    def holder(self) -> list[Session]:
        """The sessions of the one client that used up the connections in the last reading."""
        return self._connections.holder

    def findings(
        self, store: Store, reading: DatabaseReading, now_ms: int, *, deep: bool, once: bool
    ) -> list[CheckFinding]:
        """Record a new reading of the SQL server, and return the problems that it shows."""
        # A backup is recognisable only during some of its statements.
        backups = {it.object for it in self.sessions if it.transaction_ms and it.is_backup}
        current = self.sessions = tuple(
            msgspec.structs.replace(it, has_backup_locks=True)
            if backups and it.transaction_ms and it.object in backups
            else it
            for it in reading.sessions
        )
        unwritable = self._writes.findings(store, reading.writes, current, now_ms)
        unwritable += replication.stalled_commit_findings(store, current)
        lagging = replication.replication_findings(store, reading.replication)
        return [
            *self._locks.findings(store, current, now_ms, reading.right),
            *self._connections.findings(
                store, reading.usage, current, now_ms, once=once, right=reading.right
            ),
            *connections.own_limit_findings(store, reading.own_limits, current),
            *sessions.long_transaction_findings(store, current),
            *sessions.slow_query_findings(store, current, is_troubled=deep or once),
            *self._write_pause.apply(unwritable, now_ms, once=once),
            *self._replication.apply(lagging, now_ms, once=once),
            *counters.key_findings(store, reading.keys),
            *_permission_findings(store, reading),
        ]


def _permission_findings(store: Store, reading: DatabaseReading) -> list[CheckFinding]:
    if reading.right is not SignalRight.NONE:
        return []
    remedy = reading.remedy or f"run: {signal_statement(store.type, reading.account)}"
    summary = (
        f"Fixes may not end sessions of {store.service}, so locks and used-up "
        f"connections are only escalated. To allow it, {remedy}"
    )
    return [store.finding(FIX_PERMISSION, FindingSeverity.INFO, summary)]
