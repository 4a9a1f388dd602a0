"""The collector for PostgreSQL 12 and later."""

from collections.abc import Callable, Iterator, Sequence
from contextlib import AbstractContextManager, closing, nullcontext
from functools import lru_cache, partial
from pathlib import Path
from typing import Any

import msgspec

from engine.integrations.postgres.read import signals as postgres_signals
from engine.integrations.postgres.read.connection import PostgresConnection
from engine.integrations.postgres.read.standby import RECEIVER, read_standby, without_password
from engine.integrations.postgres.retention import ARCHIVING, SLOT, WRAPAROUND, wraparound_findings
from engine.integrations.postgres.standby import StandbyHistory
from engine.observe.checks.collector import CheckContext, CollectorResult
from engine.observe.checks.datastores.accounts import signal_statement
from engine.observe.checks.datastores.connections import ConnectionUsage
from engine.observe.checks.datastores.counters import KEYS, KeyRange
from engine.observe.checks.datastores.database import DATABASE_CHECKS, DatabaseReading
from engine.observe.checks.datastores.fix_targets import SignalRight
from engine.observe.checks.datastores.pooling import (
    PoolerReading,
    PoolerSource,
    is_stalled,
    stalled_holder_findings,
    unread_pool_findings,
    with_real_clients,
)
from engine.observe.checks.datastores.read.access import (
    CLIENT_NAME,
    TIMEOUT_S,
    AccessDeniedError,
    Login,
    StoreAccess,
    StoreError,
    UnsupportedError,
)
from engine.observe.checks.datastores.read.base import PacedReading
from engine.observe.checks.datastores.read.clients import ClientDirectory
from engine.observe.checks.datastores.read.driver import poolers_of
from engine.observe.checks.datastores.read.sql_collector import SqlCollector
from engine.observe.checks.datastores.read_only import ReadOnlySetting, WriteState
from engine.observe.checks.datastores.replication import (
    PRIMARY_LOST,
    REPLICATION,
    ReplicationLink,
    ReplicationState,
)
from engine.observe.checks.datastores.sessions import MAX_SESSIONS, LockKind, Session
from engine.observe.checks.datastores.settings import DatastoreConfig, StoreType
from engine.observe.checks.datastores.sql_text import MAX_STATEMENT_CHARS, mask_literals
from engine.observe.checks.model import CheckedObject, CollectorStatus
from engine.observe.checks.store_roles import Role, StoreRole
from engine.observe.checks.wording import listed
from engine.observe.host import clock
from engine.observe.host.processes import proc_text

MAX_WAITERS = 200
"""Maximum number of sessions whose blockers are looked up. Each lookup locks the lock table briefly."""
MAX_DATABASES_PER_RUN = 8
"""Maximum number of databases whose sequences are read in one run. The others follow in later runs."""
MAX_SEQUENCES = 1_000
"""Maximum number of sequences read in one database, narrowest first. Reading one takes a lock slot."""
DUMP_CATALOG_LOCKS = 30
"""A read-only transaction that has locked this many catalogs and catalog indexes is a dump."""
MAX_ADDRESS_CHARS = 260
_FIRST_USER_OID = 16_384
_LOCK_NOT_AVAILABLE = "55P03"
_READ_ONLY = "default_transaction_read_only"
_LOCK_KINDS = {
    "advisory": LockKind.ADVISORY,
    "relation": LockKind.TABLE,
    "object": LockKind.TABLE,
}

_SESSIONS = f"""
SELECT pid, (extract(epoch FROM backend_start) * 1000)::bigint, usename, datname, application_name,
  host(client_addr), client_port, backend_type = 'client backend', state = 'active',
  (extract(epoch FROM now() - state_change) * 1000)::bigint,
  (extract(epoch FROM now() - xact_start) * 1000)::bigint,
  backend_xid IS NOT NULL, left(query, CASE state WHEN 'idle' THEN 80 ELSE {MAX_STATEMENT_CHARS} END),
  wait_event_type, wait_event, usesysid IN (SELECT oid FROM pg_roles WHERE rolsuper)
FROM pg_stat_activity WHERE pid <> pg_backend_pid() AND datname IS NOT NULL
ORDER BY xact_start NULLS LAST LIMIT {MAX_SESSIONS}"""  # noqa: S608 - Only constants.
_STATEMENT_COLUMN = 12
# pg_locks.waitstart exists from version 14.
_WAITS = f"""
SELECT pid, (pg_blocking_pids(pid))[1:{MAX_WAITERS}], waited FROM (
  SELECT pid, (extract(epoch FROM now() - (to_jsonb(l) ->> 'waitstart')::timestamptz) * 1000)::bigint
  FROM pg_locks l WHERE NOT granted ORDER BY 2 DESC LIMIT {MAX_WAITERS}) w (pid, waited)"""  # noqa: S608
# A dump reads dozens of catalogs and locks the tables in one transaction, and keeps all these locks.
_HELD = f"""
SELECT pid, bool_or(locktype = 'relation' AND mode NOT IN ('AccessShareLock', 'RowShareLock')),
  bool_or(locktype = 'relation' AND mode NOT IN ('AccessShareLock', 'RowShareLock', 'RowExclusiveLock')),
  count(*) FILTER (WHERE relation < {_FIRST_USER_OID} AND mode = 'AccessShareLock') >= {DUMP_CATALOG_LOCKS}
FROM pg_locks WHERE granted AND pid IS NOT NULL GROUP BY pid LIMIT {MAX_SESSIONS}"""  # noqa: S608
_SERVER = f"""
SELECT pg_has_role('pg_read_all_stats', 'USAGE'), pg_has_role('pg_signal_backend', 'USAGE'),
  current_setting('is_superuser')::bool, quote_ident(current_user), pg_is_in_recovery(),
  current_setting('max_connections')::int - current_setting('superuser_reserved_connections')::int
    - coalesce(current_setting('reserved_connections', true)::int, 0),
  CASE WHEN current_setting('{_READ_ONLY}')::bool THEN
    (SELECT source IN ('configuration file', 'command line', 'global') FROM pg_settings
     WHERE name = '{_READ_ONLY}') END,
  (SELECT json_agg(x) FROM (
    SELECT json_build_array(d.datname, r.rolname, s.setrole IN (SELECT datdba FROM pg_database))
    FROM pg_db_role_setting s LEFT JOIN pg_database d ON d.oid = s.setdatabase
      LEFT JOIN pg_roles r ON r.oid = s.setrole, unnest(s.setconfig) c
    WHERE c ~* '^{_READ_ONLY}=(on|t|y|1)' LIMIT 100) t (x))"""  # noqa: S608
_OWN_LIMITS = """
SELECT 'role', rolname, rolconnlimit FROM pg_roles WHERE rolconnlimit >= 0 AND NOT rolsuper UNION ALL
SELECT 'database', datname, datconnlimit FROM pg_database WHERE datconnlimit >= 0 LIMIT 100"""
_OLDEST = """
SELECT datname, greatest(age(datfrozenxid), CASE WHEN datminmxid::text <> '0' THEN mxid_age(datminmxid) END)
FROM pg_database ORDER BY 2 DESC LIMIT 1"""
# The replay lag would include a replica's intended delay, which only the replica knows.
_REPLICAS = """
SELECT concat_ws(' at ', nullif(application_name, ''), host(client_addr)),
  coalesce(extract(epoch FROM flush_lag) * 1000, 0)::bigint
FROM pg_stat_replication WHERE state <> 'backup' LIMIT 100"""
_CLUSTER = "SELECT system_identifier::text FROM pg_control_system()"
_SLOTS = """
SELECT slot_name, (CASE WHEN pg_is_in_recovery() THEN pg_last_wal_replay_lsn()
  ELSE pg_current_wal_lsn() END - restart_lsn)::bigint
FROM pg_replication_slots WHERE NOT active AND restart_lsn IS NOT NULL ORDER BY 2 DESC LIMIT 100"""
_ARCHIVER = """
SELECT last_failed_wal, failed_count FROM pg_stat_archiver
WHERE current_setting('archive_mode') <> 'off'
  AND last_failed_time > coalesce(last_archived_time, '-infinity')"""
_DATABASES = """
SELECT datname, has_database_privilege(oid, 'CONNECT') FROM pg_database
WHERE datallowconn AND NOT datistemplate AND datconnlimit <> -2
  AND datname NOT IN ('rdsadmin', 'cloudsqladmin', 'azure_maintenance') ORDER BY 1 LIMIT 1000"""
_SEQUENCES = f"""
SELECT name, readable, last, maximum FROM (
  SELECT name, readable, CASE WHEN readable THEN pg_sequence_last_value(id) END, maximum FROM (
    SELECT s.seqrelid, n.nspname || '.' || c.relname, has_sequence_privilege(s.seqrelid, 'SELECT, USAGE'),
      least(s.seqmax, CASE a.atttypid WHEN 'int2'::regtype THEN 32767 WHEN 'int4'::regtype THEN 2147483647 END)
    FROM pg_sequence s JOIN pg_class c ON c.oid = s.seqrelid JOIN pg_namespace n ON n.oid = c.relnamespace
      LEFT JOIN pg_depend d ON d.classid = 'pg_class'::regclass AND d.objid = s.seqrelid
        AND d.refclassid = 'pg_class'::regclass AND d.deptype IN ('a', 'i')
      LEFT JOIN pg_attribute a ON a.attrelid = d.refobjid AND a.attnum = d.refobjsubid
    WHERE s.seqincrement > 0 AND NOT s.seqcycle AND c.relpersistence = 'p'
    ORDER BY 4 LIMIT {MAX_SEQUENCES}) s (id, name, readable, maximum)) t (name, readable, last, maximum)
WHERE NOT readable OR last > maximum / 2 ORDER BY readable, last::float / maximum DESC LIMIT 20"""  # noqa: S608
_OPTIONAL_QUERIES = {
    _REPLICAS: ("replicas", REPLICATION),
    RECEIVER: ("replay lag", REPLICATION),
    _SLOTS: ("replication slots", SLOT),
    _ARCHIVER: ("WAL archiving", ARCHIVING),
    _SEQUENCES: ("sequences", KEYS),
}
"""The subject and the check of each query that a server with its own storage, such as Aurora, may reject."""

_masked = lru_cache(maxsize=256)(mask_literals)


class _Background(msgspec.Struct, frozen=True):
    """The PostgreSQL readings that change slowly and are therefore refreshed less often."""

    replication: ReplicationState = ReplicationState()
    own_limits: tuple[tuple[CheckedObject, int], ...] = ()
    oldest: tuple[str, int] = ("", 0)


class PostgresCollector(SqlCollector[PostgresConnection]):
    """Reads the sessions, locks, replication and counters of one PostgreSQL server."""

    type = StoreType.POSTGRES
    permission = "a role that is a member of pg_monitor"
    checks = tuple(it.id for it in (*DATABASE_CHECKS, PRIMARY_LOST, SLOT, ARCHIVING, WRAPAROUND))

    def __init__(
        self,
        service: str,
        config: DatastoreConfig,
        credentials_dir: Path | None,
        poolers: PoolerSource | None = None,
    ) -> None:
        super().__init__(service, config, credentials_dir)
        self._poolers = poolers or poolers_of(self.type, {}, credentials_dir)
        self._standby = StandbyHistory()
        self._cluster = PacedReading("", 900_000, 900_000)
        self._administrator = PacedReading(False, 900_000, 900_000)
        """Whether the local administrator can log in. A rejected login writes an error to the log."""
        self._background = PacedReading(_Background(), 30_000, 10_000)
        self._sequences = PacedReading[None](None, 120_000, 15_000)
        self._keys: dict[str, list[KeyRange] | StoreError] = {}
        """The result for each database, least recently read first."""
        self._denied_reads: set[tuple[str, str]] = set()
        """The databases and roles whose login was rejected. Each attempt writes an error to the log."""
        self._rejected: dict[str, str] = {}
        """The server's message for each query that it does not support."""
        self._unserved: set[str] = set()
        """The databases that the pooler does not serve."""

    def open(self, access: StoreAccess, login: Login) -> PostgresConnection:
        _leave_if_stopping(access)
        self._denied_reads.clear()
        self._rejected.clear()
        self._unserved.clear()
        self._sequences.expire()
        self._cluster.expire()
        try:
            return PostgresConnection(access, login)
        except UnsupportedError as error:
            table = f"[checks.datastore.{access.configured_name or self.service}]"
            raise StoreError(f"{error}. Set database in {table}", error.code) from None

    def read(
        self, connection: PostgresConnection, access: StoreAccess, context: CheckContext
    ) -> CollectorResult:
        _leave_if_stopping(access)
        latency = self.latency(connection, access, context)
        (server,) = connection.query(_SERVER)
        may_read, may_signal, is_superuser, account, is_replica, limit, is_read_only, scoped = (
            server
        )
        if not may_read:
            raise AccessDeniedError(f"the role {connection.login.user} lacks pg_monitor")
        settings = [ReadOnlySetting(_READ_ONLY)] * bool(is_read_only)
        settings += [
            ReadOnlySetting(_READ_ONLY, database or "", role or "", is_owner)
            for database, role, is_owner in scoped or ()
        ]
        sessions = read_sessions(connection)
        usage = ConnectionUsage(1 + sum(it.is_client for it in sessions), limit)
        query = partial(self._query_if_supported, connection)
        background = self._background.get(context, partial(_read_background, query))
        standby = read_standby(query, access) if is_replica else None
        if usage.used < limit - 1 and not is_replica:
            self._sequences.get(context, partial(self._read_keys, connection, access, context.once))
        results = list(self._keys.values())
        right = SignalRight.ALL if is_superuser else SignalRight(int(may_signal))
        consent, grant = access.consent(), signal_statement(self.type, account)
        is_allowed = right and consent.is_given(partial(postgres_signals.was_granted, connection))
        reading = DatabaseReading(
            sessions=tuple(sessions),
            usage=usage,
            writes=WriteState(is_replica, tuple(dict.fromkeys(settings))),
            replication=background.replication,
            own_limits=background.own_limits,
            keys=tuple(key for it in results if isinstance(it, list) for key in it),
            right=right if is_allowed else SignalRight.NONE,
            remedy=consent.remedy(
                access.configured_name or self.service, grant, is_able=bool(right)
            ),
            account=account,
        )
        is_suspicious = reading.is_notable or any(map(is_stalled, sessions))
        pooled = self._poolers.read(context) if is_suspicious else PoolerReading()
        if reading.is_notable or pooled.pools or pooled.unreadable:
            directory = ClientDirectory(context.services, access.server, access.port)
            direct = directory.name_sessions(_with_locks(connection, sessions))
            named = tuple(with_real_clients(direct, pooled.pools))
            reading = msgspec.structs.replace(reading, sessions=named)
            if reading.right is SignalRight.ORDINARY and self._reaches_superusers(
                access, context, named
            ):
                reading = msgspec.structs.replace(reading, right=SignalRight.ALL)
        findings = self.history.findings(
            self.store, reading, context.now_ms, deep=context.deep, once=context.once
        )
        current = self.history.sessions
        findings += stalled_holder_findings(self.store, pooled.exhausted, current, reading.right)
        findings += unread_pool_findings(self.store, pooled.unreadable, current)
        findings += self._standby.findings(
            self.store, standby, current, context.now_ms, once=context.once
        )
        role = StoreRole(
            self.service,
            Role.REPLICA if is_replica else Role.PRIMARY,
            self._cluster.get(context, lambda: "".join(it for (it,) in connection.query(_CLUSTER))),
            standby.upstream[:MAX_ADDRESS_CHARS] if standby else "",
        )
        key_error = next(
            (it for it in results if isinstance(it, StoreError)), self._sequences.error
        )
        slow_checks = [it.id for it in (REPLICATION, SLOT, ARCHIVING, WRAPAROUND)]
        return CollectorResult(
            (*findings, *wraparound_findings(self.store, *background.oldest), *latency.findings),
            unavailable=latency.unavailable
            + tuple(self._missing_capabilities())
            + self.unavailable([KEYS.id], key_error, "SELECT on all sequences")
            + self.unavailable(slow_checks, self._background.error, self.permission),
            role=role,
        )

    def close(self) -> None:
        super().close()
        self._poolers.close()

    def _query_if_supported(self, connection: PostgresConnection, query: str) -> list[list[Any]]:
        """Return a query's rows. An optional query that the server lacks has none, and is not sent again."""
        if query in self._rejected:
            return []
        try:
            return connection.query(query, without_password if query == RECEIVER else None)
        except UnsupportedError as error:
            if query not in _OPTIONAL_QUERIES:
                raise
            self._rejected[query] = str(error)
            return []

    def _missing_capabilities(self) -> Iterator[CollectorStatus]:
        for query, reason in self._rejected.items():
            subject, check = _OPTIONAL_QUERIES[query]
            yield self.unsupported(subject, reason, [check.id])
        if self._unserved:
            reason = f"the connection pooler does not serve {listed(sorted(self._unserved))}"
            yield self.unsupported("sequences in other databases", reason)

    def stop_session(self, session: Session, *, end: bool, may_have_writes: bool) -> bool:
        with self._signalling(session) as connection:
            return postgres_signals.stop_session(
                connection, session, end=end, may_have_writes=may_have_writes
            )

    def close_idle(self, sessions: Sequence[Session]) -> int:
        with self._signalling(sessions[0]) as connection:
            return postgres_signals.close_idle(connection, sessions)

    def _signalling(self, session: Session) -> AbstractContextManager[PostgresConnection]:
        """Return the connection that may signal ``session``. Only a superuser may signal a superuser."""
        access, connection = self._connected
        logins = access.administrator_logins()
        if session.is_superuser and logins and not connection.login.is_administrator:
            return closing(access.connect(PostgresConnection, logins))
        return nullcontext(connection)

    def _reaches_superusers(
        self, access: StoreAccess, context: CheckContext, sessions: Sequence[Session]
    ) -> bool:
        """Check whether a superuser has sessions, and the local administrator's login can end them."""

        def log_in() -> bool:
            access.connect(PostgresConnection, access.administrator_logins()).close()
            return True

        if not any(it.is_superuser and not it.protection for it in sessions):
            return False
        return self._administrator.get(context, log_in) and self._administrator.error is None

    def _read_keys(self, connection: PostgresConnection, access: StoreAccess, once: bool) -> None:
        may_connect = {
            it[0]: it[1] for it in connection.query(_DATABASES) if it[0] not in self._unserved
        }
        self._keys = {name: it for name, it in self._keys.items() if name in may_connect}
        due = [it for it in may_connect if it not in self._keys] + list(self._keys)
        # Grants on sequences would appear in every dump and break restores on other servers, so the
        # monitoring account has none. The local administrator's access is used where it exists.
        others = [] if connection.login.is_administrator else access.administrator_logins()
        deadline = clock.monotonic_s() + TIMEOUT_S
        for name in due if once else due[:MAX_DATABASES_PER_RUN]:
            if clock.monotonic_s() > deadline:
                raise StoreError("there was no time to read the sequences of all databases")
            earlier = self._keys.pop(name, None)
            logins = [connection.login] * may_connect[name] + others
            try:
                self._keys[name] = access.connect(
                    partial(self._read_sequences, name),
                    [it for it in logins if (name, it.user) not in self._denied_reads],
                    is_other_database=True,
                )
            except UnsupportedError:
                self._unserved.add(name)
            except AccessDeniedError:
                self._keys[name] = AccessDeniedError(
                    f"{connection.login.user} may not read the sequences in {name}. To allow it, "
                    f"run there: GRANT SELECT ON ALL SEQUENCES IN SCHEMA public TO {connection.login.user}"
                )
            except StoreError as error:
                # A migration may hold a lock on a sequence for a while.
                is_locked = error.code == _LOCK_NOT_AVAILABLE
                self._keys[name] = earlier if isinstance(earlier, list) and is_locked else error

    def _read_sequences(self, database: str, access: StoreAccess, login: Login) -> list[KeyRange]:
        """Read one database's sequences on a temporary connection, because an open one blocks ``DROP DATABASE``."""
        try:
            connection = PostgresConnection(access, login, database)
        except AccessDeniedError:
            self._denied_reads.add((database, login.user))
            raise
        with closing(connection):
            rows = self._query_if_supported(connection, _SEQUENCES)
        if not all(readable for _, readable, _, _ in rows):
            raise AccessDeniedError("some sequences are not readable")
        return [
            KeyRange(f"{database}.{name}", last, limit, database) for name, _, last, limit in rows
        ]


def _leave_if_stopping(access: StoreAccess) -> None:
    """Give up the connection during a smart shutdown, which waits until all clients have left."""
    if access.server and "\nstopping" in proc_text(access.server.pid, "cwd/postmaster.pid"):
        raise StoreError("the server is shutting down")


def read_sessions(connection: PostgresConnection) -> list[Session]:
    """Return the sessions other than this one, with the blockers of those that wait for a lock."""
    sessions = [_session(row) for row in connection.query(_SESSIONS, _without_literals)]
    if not any(it.waits_for for it in sessions):
        return sessions
    waits = {pid: (blockers, waited) for pid, blockers, waited in connection.query(_WAITS)}
    for index, it in enumerate(sessions):
        if it.waits_for:
            blockers, waited_ms = waits.get(it.id, ((), 0))
            sessions[index] = msgspec.structs.replace(
                it,
                waits_for=it.waits_for if blockers else None,
                blocked_by=tuple(blockers),
                waiting_ms=it.state_ms if waited_ms is None else max(0, waited_ms),
            )
    return sessions


def _with_locks(connection: PostgresConnection, sessions: Sequence[Session]) -> list[Session]:
    """Return the sessions with what their locks show about them."""
    held = {pid: kinds for pid, *kinds in connection.query(_HELD)}
    described: list[Session] = []
    for it in sessions:
        writes, changes_schema, reads_catalogs = held.get(it.id, (False, False, False))
        is_read_only = not (writes or it.has_written)
        described.append(
            msgspec.structs.replace(
                it,
                is_read_only=is_read_only,
                holds_locks=it.id in held,
                has_schema_lock=changes_schema,
                has_backup_locks=reads_catalogs and is_read_only,
            )
        )
    return described


def _without_literals(row: list[Any]) -> list[Any]:
    row[_STATEMENT_COLUMN] = _masked(row[_STATEMENT_COLUMN] or "")
    return row


def _session(row: Sequence[Any]) -> Session:
    pid, started_ms, user, database, application, address, port, is_client, is_active = row[:9]
    state_ms, transaction_ms, has_written, statement, wait_type, wait, is_superuser = row[9:]
    return Session(
        id=pid,
        started_ms=started_ms or 0,
        user=user or "",
        database=database or "",
        application=application or "",
        address=address or "",
        port=max(0, port or 0),
        is_client=bool(is_client),
        is_active=bool(is_active),
        state_ms=max(0, state_ms or 0),
        transaction_ms=0 if transaction_ms is None else max(1, transaction_ms),
        has_written=has_written,
        statement=statement,
        waits_for=_LOCK_KINDS.get(wait, LockKind.ROW) if wait_type == "Lock" else None,
        waits_for_replica=wait == "SyncRep",
        activity=f"{wait_type} {wait}" if wait else "",
        is_monitor=application == CLIENT_NAME,
        is_superuser=bool(is_superuser),
    )


def _read_background(query: Callable[[str], list[list[Any]]]) -> _Background:
    links = [ReplicationLink(name, lag_ms) for name, lag_ms in query(_REPLICAS)]
    slots = tuple((name, max(0, size or 0)) for name, size in query(_SLOTS))
    unarchived, failures = next(iter(query(_ARCHIVER)), ("", 0))
    ((database, age),) = query(_OLDEST)
    return _Background(
        ReplicationState(tuple(links), slots, unarchived, failures),
        tuple((CheckedObject(kind, name), it) for kind, name, it in query(_OWN_LIMITS)),
        (database, age),
    )
