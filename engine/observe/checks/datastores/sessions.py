"""The sessions of a store, and the checks for long transactions and slow queries. No I/O."""

import re
from collections import defaultdict
from collections.abc import Sequence
from enum import StrEnum

import msgspec

from engine.core.quantities import format_duration, pluralize
from engine.core.types import FaultKind
from engine.observe.checks.datastores.sql_text import summarise, verb_of
from engine.observe.checks.datastores.store import SQL_PERMISSION, Store
from engine.observe.checks.model import Check, CheckedObject, CheckFinding, FindingSeverity
from engine.observe.checks.wording import MAX_FINDINGS_PER_CHECK, listed

MAX_SESSIONS = 2_000
"""Maximum number of sessions read at a time. Those in a transaction come first."""
NOTABLE_TRANSACTION_MS = 60_000
IDLE_TRANSACTION_MS = 600_000
LONG_TRANSACTION_MS = 6 * 3_600_000
SLOW_QUERY_MS = 2_000
PILED_UP_MS = 10_000
PILED_UP_QUERIES = 3
MAX_MANUAL_SESSIONS = 10
"""Maximum number of sessions in a statement that a summary suggests."""

_MAINTENANCE_VERBS = frozenset({
    "ALTER", "ANALYZE", "AUTOVACUUM", "BACKUP", "CLUSTER", "COPY", "CREATE", "DROP", "FLUSH", "LOCK",
    "OPTIMIZE", "REFRESH", "REINDEX", "RENAME", "TRUNCATE", "VACUUM",
})  # fmt: skip
_BACKUP_PROGRAMS = (
    "mysqldump",
    "pg_dump",
    "pg_restore",
    "pg_basebackup",
    "pgbackrest",
    "barman",
    "wal-g",
    "mariadb-dump",
    "mariabackup",
    "mariadb-backup",
    "mydumper",
    "mysqlpump",
    "xtrabackup",
)
_BACKUP_STATEMENT = re.compile(
    r"\bCOPY\b.*\bTO STDOUT\b|\bIN ACCESS SHARE MODE\b|\bWITH READ LOCK\b|\bFOR (BACKUP|EXPORT)\b"
    r"|^BACKUP\b|\bpg_(backup_st(art|op)|st(art|op)_backup|export_snapshot)\b",
    re.IGNORECASE,
)
_FREEZE = re.compile(r"^VACUUM\b.*\bFREEZE\b", re.IGNORECASE)

LONG_TRANSACTION = Check(
    id="database.long_transaction",
    title="A database transaction has been open for a long time",
    why="An open transaction keeps its locks and prevents the removal of old row versions.",
    condition="The finding is informational once a transaction has been open for 1 minute. The "
    "finding is a warning if the transaction has been idle for 10 minutes or open for 6 "
    "hours. A backup or a running maintenance statement, such as `VACUUM`, never causes a "
    "warning.",
    unit="milliseconds",
    permission=SQL_PERMISSION,
    fault=FaultKind.LOCKED,
)
SLOW_QUERIES = Check(
    id="database.slow_queries",
    title="Database queries are slow",
    why="Each slow query occupies a connection and a worker of its caller.",
    condition="The finding is informational if a query has run for 2 s. The finding is a warning if "
    "three queries that differ only in their values have each run for 10 s. The warning "
    "about slow queries appears only in the `inspect` command, or shortly after an "
    "incident or another serious problem begins.",
    unit="milliseconds",
    permission=SQL_PERMISSION,
    fault=FaultKind.SLOW,
)


class LockKind(StrEnum):
    """What a session waits for."""

    ROW = "row"
    TABLE = "table"
    """A table lock or a metadata lock."""
    ADVISORY = "advisory"
    """A lock that the application defines. Waiting for one is often intended."""


class Session(msgspec.Struct, frozen=True, kw_only=True):
    """One client connection or background worker of a store."""

    id: int
    started_ms: int = 0
    """When the session began. For MySQL, which reuses ids only after a restart, when the server did."""
    user: str = ""
    database: str = ""
    application: str = ""
    address: str = ""
    """The client's IP address or host name. Empty for a Unix socket."""
    port: int = 0
    service: str = ""
    """The monitored service that opened the connection, if it is known."""
    pooler: str = ""
    """The pooler through which the client connects. The address and the service are the client's."""
    is_client: bool = True
    is_active: bool = False
    """Whether a statement is running."""
    state_ms: int = 0
    """How long the statement has been running, or else how long the session has been idle."""
    transaction_ms: int = 0
    """The age of the open transaction, or 0 if there is none."""
    has_written: bool = False
    statement: str = ""
    """The current or last statement, with its literals masked."""
    waits_for: LockKind | None = None
    waiting_ms: int = 0
    blocked_by: tuple[int, ...] = ()
    """The sessions that hold the lock or are ahead in its queue. Empty if the server does not tell."""
    waits_for_replica: bool = False
    activity: str = ""
    """PostgreSQL's wait event, such as ``IO DataFileRead``, or MySQL's thread state."""
    is_monitor: bool = False
    """Whether the session belongs to Incident Commander."""
    is_superuser: bool = False
    is_read_only: bool = False
    """Whether the server shows that the session has no uncommitted writes."""
    holds_locks: bool = False
    """Whether the session holds a lock or, where the server hides its locks, is likely to."""
    has_schema_lock: bool = False
    """Whether the session holds a lock that only schema changes and explicit table locks take."""
    has_backup_locks: bool = False
    """Whether the session holds the locks that a backup takes."""

    @property
    def is_backup(self) -> bool:
        """Whether the session's locks, program, user or statement is that of a backup."""
        return (
            self.has_backup_locks
            or is_backup_program(self.application)
            or "backup" in self.user.lower()
            or _BACKUP_STATEMENT.search(self.statement) is not None
        )

    @property
    def protection(self) -> str:
        """What the session is, if no fix may end it. Otherwise empty."""
        if not self.is_client:
            return "replication or a process of the server"
        if self.is_monitor:
            return "the monitor's own"
        if _FREEZE.search(self.statement):
            return "a vacuum that prevents wraparound"
        return "a backup" if self.is_backup else ""

    @property
    def object(self) -> CheckedObject:
        return CheckedObject("session", str(self.id), self.started_ms)

    @property
    def is_maintenance(self) -> bool:
        """Whether the session runs a backup, a schema change or housekeeping."""
        return (
            not self.is_client
            or is_backup_program(self.application)
            or verb_of(self.statement) in _MAINTENANCE_VERBS
        )

    @property
    def client(self) -> str:
        """The most recognisable name of the client."""
        if self.pooler and self.address and not self.service:
            return f"{self.application or self.user} on {self.address}"
        if self.service or self.application:
            return self.service or self.application
        return "@".join(filter(None, (self.user, self.address))) or "a local client"

    @property
    def program(self) -> str:
        """The client's name without the host behind a pooler, for a list of several clients."""
        return self.service or self.application or self.user if self.pooler else self.client

    def describe(self) -> str:
        """Return a text such as ``4711 (psql, ALTER TABLE issues, idle in transaction for 48 s)``."""
        if self.waits_for:
            state = f"waiting for {format_duration(self.waiting_ms)}"
        elif self.is_active:
            state = f"running for {format_duration(self.state_ms)}"
        else:
            idle = "idle in transaction" if self.transaction_ms else "idle"
            state = f"{idle} for {format_duration(self.state_ms)}"
        client = self.client
        if self.service and self.application not in ("", client):
            client = f"{self.application} of {client}"
        return f"{self.id} ({', '.join(filter(None, (client, summarise(self.statement), state)))})"


def is_backup_program(name: str) -> bool:
    """Check whether a client's program name is that of a backup tool."""
    return name.lower().startswith(_BACKUP_PROGRAMS)


def session_command(store: Store, session: Session) -> str:
    """Return the command that shows one session."""
    return store.command(*store.advice.session(session.id))


def manual_fix(store: Store, sessions: Sequence[Session]) -> str:
    """Return the sentence that tells a person how to end sessions that the monitor may not end."""
    ids = [it.id for it in sessions[:MAX_MANUAL_SESSIONS]]
    statement = store.advice.ending_statement(ids, is_rds=store.is_rds)
    return f" Fixes may not end such sessions. To do so yourself, run: {statement}"


def long_transaction_findings(store: Store, sessions: Sequence[Session]) -> list[CheckFinding]:
    """Return a finding for each of the oldest open transactions."""
    findings = [
        store.finding(
            LONG_TRANSACTION,
            FindingSeverity.WARNING if _is_forgotten(it) else FindingSeverity.INFO,
            f"Session {it.describe()} has had a transaction open for {format_duration(it.transaction_ms)}.",
            about=it.object,
            command=session_command(store, it),
            value=it.transaction_ms,
            details=filter(None, [it.statement]),
        )
        for it in sessions
        if it.is_client and not it.waits_for and it.transaction_ms >= NOTABLE_TRANSACTION_MS
    ]
    return sorted(findings, key=lambda it: (-it.severity, -it.value))[:MAX_FINDINGS_PER_CHECK]


def _is_forgotten(session: Session) -> bool:
    if is_backup_program(session.application):
        return False
    if not session.is_active and session.state_ms >= IDLE_TRANSACTION_MS:
        return True
    return session.transaction_ms >= LONG_TRANSACTION_MS and not session.is_maintenance


def slow_query_findings(
    store: Store, sessions: Sequence[Session], *, is_troubled: bool
) -> list[CheckFinding]:
    """Return a finding for each form of statement that runs slowly without waiting for a lock.

    Parallel reports are slow on healthy servers too, so a warning needs ``is_troubled``.
    """
    forms: defaultdict[str, list[Session]] = defaultdict(list)
    for it in sessions:
        is_slow = it.is_active and it.state_ms >= SLOW_QUERY_MS and it.statement
        if is_slow and not (it.waits_for or it.waits_for_replica or it.is_maintenance):
            forms[it.statement].append(it)
    findings: list[CheckFinding] = []
    for statement, group in sorted(forms.items(), key=lambda it: -len(it[1])):
        slowest = max(group, key=lambda it: it.state_ms)
        is_piled_up = sum(it.state_ms >= PILED_UP_MS for it in group) >= PILED_UP_QUERIES
        findings.append(
            store.finding(
                SLOW_QUERIES,
                FindingSeverity.WARNING if is_piled_up and is_troubled else FindingSeverity.INFO,
                f"{store.service} has been running {pluralize(len(group), 'query', 'queries')} of "
                f"{listed(it.program for it in group)} ({summarise(statement)}) for up to "
                f"{format_duration(slowest.state_ms)}.",
                about=CheckedObject("query", statement[:120]),
                command=session_command(store, slowest),
                value=slowest.state_ms,
                affected=(name for it in group for name in (it.service, it.pooler)),
                details=[statement],
            )
        )
    return findings[:MAX_FINDINGS_PER_CHECK]
