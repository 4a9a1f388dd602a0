"""The collector for MySQL 8 and later, and MariaDB 10.5 and later."""

import re
from collections import defaultdict
from collections.abc import Mapping, Sequence
from contextlib import closing, suppress
from functools import partial
from pathlib import Path
from typing import Any

import msgspec

from engine.integrations.mysql.locks import (
    MetadataLock,
    metadata_blockers,
    with_earlier_holders,
    with_held_locks,
)
from engine.integrations.mysql.rds import rds_signal_statement
from engine.integrations.mysql.read import signals as mysql_signals
from engine.integrations.mysql.read.connection import MysqlConnection, Row
from engine.observe.checks.collector import CheckContext, CollectorResult
from engine.observe.checks.datastores.accounts import ACCOUNT_NAME, signal_statement
from engine.observe.checks.datastores.connections import ConnectionUsage
from engine.observe.checks.datastores.counters import KEYS, KeyRange
from engine.observe.checks.datastores.database import DATABASE_CHECKS, DatabaseReading
from engine.observe.checks.datastores.fix_targets import SignalRight
from engine.observe.checks.datastores.read.access import (
    CLIENT_NAME,
    AccessDeniedError,
    Login,
    StoreAccess,
    StoreError,
)
from engine.observe.checks.datastores.read.base import PacedReading
from engine.observe.checks.datastores.read.clients import ClientDirectory
from engine.observe.checks.datastores.read.sql_collector import SqlCollector
from engine.observe.checks.datastores.read_only import ReadOnlySetting, WriteState
from engine.observe.checks.datastores.replication import (
    REPLICATION,
    ReplicationLink,
    ReplicationState,
)
from engine.observe.checks.datastores.sessions import (
    MAX_SESSIONS,
    LockKind,
    Session,
    is_backup_program,
)
from engine.observe.checks.datastores.settings import DatastoreConfig, StoreType
from engine.observe.checks.datastores.sql_text import MAX_STATEMENT_CHARS, mask_literals, verb_of
from engine.observe.checks.model import CheckedObject, CollectorStatus

MAX_LOCKS = 5_000
"""Maximum number of locks or lock waits read at a time."""
MAX_TABLES = 2_000
"""Maximum number of tables whose auto-increment value is read. Each must be opened for that."""
_INTEGER_BITS = {"tinyint": 8, "smallint": 16, "mediumint": 24, "int": 32, "bigint": 64}
_SERVER_USERS = ("system user", "event_scheduler")
_SYSTEM_SCHEMAS = "('mysql', 'sys', 'information_schema', 'performance_schema')"
_NO_LOCK_LIST = "the server does not list all of them, so some locks are only escalated"
_LIST_LOCKS = (
    "Set performance_schema = ON and "
    "performance_schema_instrument = 'wait/lock/metadata/sql/mdl=ON', and restart the server"
)

_SERVER = """
SELECT @@max_connections AS max_connections, @@global.max_user_connections AS user_limit,
  CAST(@@global.read_only AS CHAR) AS read_only, CURRENT_USER() AS account,
  UNIX_TIMESTAMP() AS now, LOWER(VARIABLE_NAME) AS name, VARIABLE_VALUE AS value
FROM {}.global_status
WHERE VARIABLE_NAME IN ('Uptime', 'Threads_connected', 'Connection_errors_max_connections')"""
_SESSIONS = f"""
SELECT ID, USER, HOST, DB, COMMAND, TIME, STATE, LEFT(INFO, {MAX_STATEMENT_CHARS}) AS INFO
FROM information_schema.PROCESSLIST WHERE ID <> CONNECTION_ID()
ORDER BY COMMAND = 'Sleep', TIME DESC LIMIT {MAX_SESSIONS}"""  # noqa: S608 - Only constants.
# InnoDB prints these times in the time zone of the server's system.
_TRANSACTIONS = f"""
SELECT trx_mysql_thread_id AS id, trx_rows_modified AS modified,
  TIMESTAMPDIFF(SECOND, trx_started, CONVERT_TZ(NOW(), @@time_zone, 'SYSTEM')) AS age,
  TIMESTAMPDIFF(SECOND, trx_wait_started, CONVERT_TZ(NOW(), @@time_zone, 'SYSTEM')) AS waited
FROM information_schema.INNODB_TRX ORDER BY trx_started LIMIT {MAX_SESSIONS}"""  # noqa: S608
_ROW_WAITS = f"""
SELECT r.trx_mysql_thread_id AS waiter, b.trx_mysql_thread_id AS holder FROM {{}} w
  JOIN information_schema.INNODB_TRX r ON r.trx_id = w.{{}}
  JOIN information_schema.INNODB_TRX b ON b.trx_id = w.{{}} LIMIT {MAX_LOCKS}"""  # noqa: S608
_MARIADB_ROW_WAITS = _ROW_WAITS.format(
    "information_schema.INNODB_LOCK_WAITS", "requesting_trx_id", "blocking_trx_id"
)
_MYSQL_ROW_WAITS = _ROW_WAITS.format(
    "performance_schema.data_lock_waits",
    "REQUESTING_ENGINE_TRANSACTION_ID",
    "BLOCKING_ENGINE_TRANSACTION_ID",
)
# The result includes this query's own locks, so it is empty only if the server does not record locks.
_METADATA_LOCKS = f"""
SELECT t.PROCESSLIST_ID AS id, CONCAT_WS('.', OBJECT_TYPE, OBJECT_SCHEMA, OBJECT_NAME) AS object,
  LOCK_TYPE AS mode, LOCK_STATUS = 'GRANTED' AS granted
FROM performance_schema.metadata_locks l JOIN performance_schema.threads t ON t.THREAD_ID = l.OWNER_THREAD_ID
WHERE t.PROCESSLIST_ID IS NOT NULL LIMIT {MAX_LOCKS}"""  # noqa: S608
_LAST_STATEMENTS = f"""
SELECT t.PROCESSLIST_ID AS id, LEFT(s.SQL_TEXT, {MAX_STATEMENT_CHARS}) AS INFO
FROM performance_schema.events_statements_current s JOIN performance_schema.threads t USING (THREAD_ID)
WHERE t.PROCESSLIST_ID IN %s"""  # noqa: S608
_TABLES_IN_USE = "SHOW OPEN TABLES WHERE In_use > 0"
_PROGRAMS = f"""
SELECT PROCESSLIST_ID AS id, ATTR_VALUE AS name FROM performance_schema.session_connect_attrs
WHERE ATTR_NAME = 'program_name' LIMIT {MAX_SESSIONS}"""  # noqa: S608
_KEY_COLUMNS = f"""
SELECT TABLE_SCHEMA AS db, TABLE_NAME AS name, COLUMN_NAME AS col, DATA_TYPE AS type, COLUMN_TYPE AS full
FROM information_schema.COLUMNS
WHERE EXTRA LIKE '%auto_increment%' AND TABLE_SCHEMA NOT IN {_SYSTEM_SCHEMAS} LIMIT {MAX_TABLES}"""  # noqa: S608
_NEXT_KEYS = f"""
SELECT TABLE_SCHEMA AS db, TABLE_NAME AS name, AUTO_INCREMENT AS next FROM information_schema.TABLES
WHERE TABLE_SCHEMA NOT IN {_SYSTEM_SCHEMAS} AND AUTO_INCREMENT > 100 LIMIT {MAX_TABLES}"""  # noqa: S608


class MysqlCollector(SqlCollector[MysqlConnection]):
    """Reads the sessions, locks, replication and keys of one MySQL or MariaDB server."""

    type = StoreType.MYSQL
    permission = (
        "PROCESS, REPLICATION CLIENT (SLAVE MONITOR in MariaDB) and REFERENCES on *.*, and SELECT "
        "on performance_schema.*"
    )
    checks = tuple(it.id for it in DATABASE_CHECKS)

    def __init__(self, service: str, config: DatastoreConfig, credentials_dir: Path | None) -> None:
        super().__init__(service, config, credentials_dir)
        self._right = PacedReading(SignalRight.NONE, 60_000, 10_000)
        self._right_at_login = SignalRight.NONE
        self._links = PacedReading[tuple[ReplicationLink, ...]]((), 30_000, 10_000)
        self._keys = PacedReading[tuple[KeyRange, ...]]((), 300_000, 30_000)
        self._was_read_only = False
        self._unsupported: tuple[CollectorStatus, ...] = ()

    def open(self, access: StoreAccess, login: Login) -> MysqlConnection:
        connection = MysqlConnection(access, login)
        self._right.expire()
        with suppress(StoreError):
            self._right_at_login = mysql_signals.signal_right(connection)
        self.store = msgspec.structs.replace(self.store, is_rds=connection.is_rds)
        self._unsupported = ()
        with suppress(StoreError):
            if not connection.query(_METADATA_LOCKS):
                self._unsupported = (
                    self.unsupported("lock holders", _NO_LOCK_LIST, remedy=_LIST_LOCKS),
                )
        return connection

    def stop_session(self, session: Session, *, end: bool, may_have_writes: bool) -> bool:
        return mysql_signals.stop_session(
            self._connected[1], session, end=end, may_have_writes=may_have_writes
        )

    def close_idle(self, sessions: Sequence[Session]) -> int:
        access, connection = self._connected
        if _may_hide_table_lock(access, connection):
            return 0
        return mysql_signals.close_idle(connection, sessions)

    def read(
        self, connection: MysqlConnection, access: StoreAccess, context: CheckContext
    ) -> CollectorResult:
        right = self._right.get(context, partial(mysql_signals.signal_right, connection))
        if right > self._right_at_login:
            raise StoreError("a new privilege applies only to new connections")
        latency = self.latency(connection, access, context)
        schema = "information_schema" if connection.is_mariadb else "performance_schema"
        rows = connection.query(_SERVER.format(schema))
        if not rows:
            raise StoreError("the server reports no status variables")
        server, status = rows[0], {it["name"]: int(it["value"]) for it in rows}
        is_read_only = server["read_only"] not in ("0", "OFF")
        if is_read_only != self._was_read_only:
            self._links.expire()
        self._was_read_only = is_read_only
        links = self._links.get(context, partial(_read_links, connection, access.service))
        # Without the replication status, a replica cannot be told from a read-only primary.
        is_replica = is_read_only and bool(links or self._links.error)
        is_scarce = 2 * status["threads_connected"] >= server["max_connections"]
        started_ms = (server["now"] - status["uptime"]) * 1000
        sessions = read_sessions(connection, started_ms, with_locks=is_scarce)
        if self._last is not None:
            then, _, earlier = self._last
            sessions = with_earlier_holders(sessions, earlier, max(0, context.now_ms - then.now_ms))
        limited = {it.user for it in sessions if server["user_limit"] > 0}
        account = "@".join(f"'{it}'" for it in server["account"].rsplit("@", 1))
        grant = (
            rds_signal_statement(account)
            if connection.is_rds
            else signal_statement(self.type, account)
        )
        consent = access.consent()
        is_allowed = right and consent.is_given(partial(mysql_signals.was_granted, connection))
        reading = DatabaseReading(
            sessions=tuple(sessions),
            own_limits=tuple(
                (CheckedObject("role", it), server["user_limit"]) for it in sorted(limited)
            ),
            usage=ConnectionUsage(
                status["threads_connected"],
                server["max_connections"],
                status.get("connection_errors_max_connections", 0),
            ),
            writes=WriteState(is_replica, (ReadOnlySetting("read_only"),) * is_read_only),
            replication=ReplicationState(links),
            keys=self._keys.get(context, partial(_read_keys, connection)),
            right=right if is_allowed else SignalRight.NONE,
            account=account,
            remedy=consent.remedy(
                access.configured_name or self.service, grant, is_able=bool(right)
            ),
        )
        if reading.is_notable:
            directory = ClientDirectory(context.services, access.server, access.port)
            named = tuple(directory.name_sessions(reading.sessions))
            reading = msgspec.structs.replace(reading, sessions=named)
        findings = self.history.findings(
            self.store, reading, context.now_ms, deep=context.deep, once=context.once
        )
        return CollectorResult(
            (*findings, *latency.findings),
            unavailable=latency.unavailable
            + self._unsupported
            + self.unavailable([KEYS.id], self._keys.error, self.permission)
            + self.unavailable([REPLICATION.id], self._links.error, self.permission),
        )


def read_sessions(
    connection: MysqlConnection, server_started_ms: int, *, with_locks: bool = False
) -> list[Session]:
    """Return the sessions other than this one, with the blockers of those that wait for a lock.

    The locks that sessions hold are read if a session waits, or if ``with_locks`` is set.
    """
    # Without the PROCESS privilege this query fails, whereas the process list would only be short.
    transactions = {it["id"]: it for it in connection.query(_TRANSACTIONS)}
    rows = connection.query(_SESSIONS, scrub=_without_literals)
    sessions = [_session(it, transactions.get(it["ID"]), server_started_ms) for it in rows]
    kinds = {it.waits_for for it in sessions} - {None}
    if not (kinds or with_locks):
        return sessions
    blockers: defaultdict[int, set[int]] = defaultdict(set)
    if LockKind.ROW in kinds:
        waits = _MARIADB_ROW_WAITS if connection.is_mariadb else _MYSQL_ROW_WAITS
        for it in connection.query(waits):
            blockers[it["waiter"]].add(it["holder"])
    locks: list[MetadataLock] = []
    statements: dict[int, str] = {}
    programs: dict[int, str] = {}
    # MariaDB has performance_schema off by default. The holder of a table lock is then not listed.
    with suppress(StoreError):
        locks = [
            MetadataLock(it["id"], it["object"], it["mode"], bool(it["granted"]))
            for it in connection.query(_METADATA_LOCKS)
        ]
        for waiter, holders in metadata_blockers(locks).items():
            blockers[waiter] |= holders
        if holding := tuple(sorted({it for group in blockers.values() for it in group})):
            last = connection.query(_LAST_STATEMENTS, holding, scrub=_without_literals)
            statements = {it["id"]: it["INFO"] for it in last}
        programs = {it["id"]: it["name"] or "" for it in connection.query(_PROGRAMS)}
    if 0 < len(locks) < MAX_LOCKS:
        held: defaultdict[int, list[MetadataLock]] = defaultdict(list)
        for lock in (it for it in locks if it.is_granted):
            held[lock.session].append(lock)
        sessions = [with_held_locks(it, held[it.id]) for it in sessions]
    else:
        sessions = _with_hidden_locks(sessions, rows)
    return [
        msgspec.structs.replace(
            it,
            blocked_by=tuple(sorted(blockers.get(it.id, it.blocked_by))),
            statement=it.statement or statements.get(it.id, ""),
            has_backup_locks=it.has_backup_locks or is_backup_program(programs.get(it.id, "")),
            is_monitor=it.is_monitor or programs.get(it.id) == CLIENT_NAME,
        )
        for it in sessions
    ]


def _with_hidden_locks(
    sessions: Sequence[Session], rows: Sequence[Mapping[str, Any]]
) -> list[Session]:
    """Infer what can be known about table locks on a server that does not list them."""
    if not any(it.waits_for in (LockKind.TABLE, LockKind.ADVISORY) for it in sessions):
        return list(sessions)
    holder = _only_possible_holder(sessions, rows)
    return [
        msgspec.structs.replace(
            it,
            holds_locks=True,
            is_read_only=False,
            blocked_by=(holder,) if holder and it.waits_for is LockKind.TABLE else (),
        )
        for it in sessions
    ]


def _may_hide_table_lock(access: StoreAccess, connection: MysqlConnection) -> bool:
    """Check whether an idle session has locked a table, on a server that does not list the holder."""
    with suppress(StoreError):
        if 0 < len(connection.query(_METADATA_LOCKS)) < MAX_LOCKS:
            return False
    try:
        # The server lists only the tables that an account may read.
        with closing(access.connect(MysqlConnection, access.administrator_logins())) as admin:
            in_use = admin.query(_TABLES_IN_USE)
            running = " ".join(str(it["INFO"]) for it in admin.query(_SESSIONS))
            in_use = [it for it in admin.query(_TABLES_IN_USE) if it in in_use]
    except StoreError:
        return False
    return any(it["Table"] not in running for it in in_use)


def _only_possible_holder(sessions: Sequence[Session], rows: Sequence[Mapping[str, Any]]) -> int:
    """Return the id of the only session that does not wait, if the lock is a write lock. Otherwise 0.

    A backup's read locks make a ``SELECT`` wait for a metadata lock only behind a schema change.
    """
    by_id = {it["ID"]: it for it in rows}
    waiters = [it for it in sessions if it.waits_for is LockKind.TABLE]
    blocks_reads = any(
        verb_of(it.statement) == "SELECT"
        and not re.search(r"\bFOR UPDATE\b", it.statement, re.IGNORECASE)
        and "table metadata lock" in by_id[it.id]["STATE"]
        for it in waiters
    )
    others = [
        it.id
        for it in sessions
        if it.waits_for is not LockKind.TABLE and not it.is_monitor
        if not by_id[it.id]["COMMAND"].startswith(("Daemon", "Binlog Dump"))
    ]
    is_certain = blocks_reads and len(others) == 1 and not any(it.is_maintenance for it in waiters)
    return others[0] if is_certain else 0


def _without_literals(row: Row) -> Row:
    text = row["INFO"]
    decoded = text.decode(errors="replace") if isinstance(text, bytes) else text or ""
    # mysqldump and mariadb-dump mark their queries with this comment, which masking removes.
    is_dump = "/*!40001 SQL_NO_CACHE */" in decoded
    return row | {"INFO": mask_literals(decoded, mysql=True), "is_dump": is_dump}


def _without_error_texts(row: Row) -> Row:
    """Keep only the number of an error, because its text may quote the row that could not be applied."""
    return {name: it for name, it in row.items() if "Error" not in name}


def _session(
    row: Mapping[str, Any], transaction: Mapping[str, Any] | None, started_ms: int
) -> Session:
    state, state_ms = (row["STATE"] or "").lower(), max(0, row["TIME"] or 0) * 1000
    waits_for, waiting_ms = None, state_ms
    if transaction and transaction["waited"] is not None:
        waits_for, waiting_ms = LockKind.ROW, min(state_ms, max(0, transaction["waited"]) * 1000)
    elif state == "user lock":
        waits_for = LockKind.ADVISORY
    elif re.fullmatch(r"waiting for (?!query cache).*(lock|table flush)", state):
        waits_for = LockKind.TABLE
    statement = row["INFO"]
    host = re.fullmatch(r"(.*):(\d+)", row["HOST"] or "")
    return Session(
        id=row["ID"],
        started_ms=started_ms,
        user=row["USER"] or "",
        database=row["DB"] or "",
        application="mysqldump" if row["is_dump"] else "",
        address=host[1] if host else "",
        port=int(host[2]) if host else 0,
        is_client=row["USER"] not in _SERVER_USERS and not row["COMMAND"].startswith("Binlog Dump"),
        is_active=row["COMMAND"] != "Sleep",
        state_ms=state_ms,
        transaction_ms=max(1, (transaction["age"] or 0) * 1000) if transaction else 0,
        has_written=bool(transaction and transaction["modified"]),
        statement=statement,
        waits_for=waits_for,
        waiting_ms=waiting_ms if waits_for else 0,
        waits_for_replica="semi-sync ack" in state,
        activity=state,
        is_monitor=row["USER"] == ACCOUNT_NAME,
        is_superuser=row["USER"] == "root",
        is_read_only=not (transaction and transaction["modified"])
        and verb_of(statement) in ("", "SELECT"),
    )


def _read_links(connection: MysqlConnection, service: str) -> tuple[ReplicationLink, ...]:
    statement = "SHOW ALL SLAVES STATUS" if connection.is_mariadb else "SHOW REPLICA STATUS"
    links: list[ReplicationLink] = []
    for row in connection.query(statement, scrub=_without_error_texts):
        fields = {
            name.replace("Slave", "Replica").replace("Master", "Source"): value
            for name, value in row.items()
        }
        stopped = [
            f"the {thread} thread is not running"
            + (f" (error {number})" if (number := fields[f"Last_{thread}_Errno"]) else "")
            for thread in ("IO", "SQL")
            if fields[f"Replica_{thread}_Running"] != "Yes"
        ]
        lag_s = (fields["Seconds_Behind_Source"] or 0) - (fields.get("SQL_Delay") or 0)
        links.append(ReplicationLink(service, max(0, lag_s) * 1000, " and ".join(stopped)))
    return tuple(links)


def _read_keys(connection: MysqlConnection) -> tuple[KeyRange, ...]:
    # The server silently omits the tables on which an account has no privilege.
    grants = connection.grants()
    if not any(
        re.search(r"\b(REFERENCES|SELECT|ALL PRIVILEGES)\b.* ON \*\.\*", it) for it in grants
    ):
        raise AccessDeniedError(f"{connection.login.user} lacks REFERENCES on *.*")
    upcoming = {
        (it["db"], it["name"]): it["next"] for it in connection.query_statistics(_NEXT_KEYS)
    }
    keys: list[KeyRange] = []
    for it in connection.query(_KEY_COLUMNS) if upcoming else ():
        if (table := (it["db"], it["name"])) in upcoming and it["type"] in _INTEGER_BITS:
            bits = _INTEGER_BITS[it["type"]] - ("unsigned" not in it["full"])
            # At the end of the range, the next value stays at the maximum.
            last = min(upcoming[table], 2**bits - 1)
            keys.append(KeyRange(".".join((*table, it["col"])), last, 2**bits - 1, it["db"]))
    return tuple(keys)
