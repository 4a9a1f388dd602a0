"""The observer of the schemas of PostgreSQL and MySQL databases, on this machine or in containers."""

from collections.abc import Iterator, Mapping
from contextlib import closing
from dataclasses import dataclass, field
from functools import partial
from pathlib import Path

from engine.changes.observer import Observer, Part, PartsReading
from engine.changes.schemas import format_schema
from engine.checks.collector import CheckContext, CheckUnavailableError
from engine.checks.datastores.collectors import store_types
from engine.checks.datastores.read.access import (
    AccessDeniedError,
    StoreAccess,
    StoreError,
    UnsupportedError,
    locate,
)
from engine.checks.datastores.read.base import REST_FACTOR
from engine.checks.datastores.read.rejections import RETRY_DENIED_MS
from engine.checks.datastores.settings import DatastoreConfig, StoreType
from engine.core.types import ChangeKind
from engine.host import clock
from engine.integrations.mysql.read.connection import MysqlConnection
from engine.integrations.postgres.read.connection import PostgresConnection

MAX_DATABASES = 16
MAX_ROWS = 50_000
INTERVAL_MS = 15_000
"""Time between readings of a server. Each logs in again, so that no idle session blocks DROP DATABASE."""
MAX_INTERVAL_MS = 60_000
RESTART_INTERVAL_MS = 3_000
"""The schemas are read again this soon after a restart, as in a deployment, and during an outage."""
DEEP_SPEEDUP = 10
"""During an outage, readings may take a tenth of the time instead of a hundredth."""

_PG_DATABASES = f"""
SELECT datname FROM pg_database WHERE datallowconn AND NOT datistemplate AND datconnlimit <> -2
  AND has_database_privilege(oid, 'CONNECT')
  AND datname NOT IN ('rdsadmin', 'cloudsqladmin', 'azure_maintenance')
ORDER BY oid LIMIT {MAX_DATABASES + 1}"""  # noqa: S608 - Only a constant is inserted.
# These queries read only catalogs. Functions such as pg_get_indexdef and pg_get_expr lock the table.
_PG_TABLES = """
WITH t AS (
  SELECT c.oid, c.relkind, c.xmin AS written, n.nspname || '.' || c.relname AS name
  FROM pg_class c JOIN pg_namespace n ON n.oid = c.relnamespace
  WHERE c.relkind IN ('r', 'p', 'v', 'm', 'f') AND c.relpersistence <> 't' AND c.oid >= 16384
    AND n.nspname !~ '^(pg_|_timescaledb|information_schema$|repack$)'
    AND NOT EXISTS (SELECT FROM pg_inherits WHERE inhrelid = c.oid))"""
_PG_FINGERPRINT = """
SELECT count(*), sum(written::text::bigint) FROM (
  SELECT xmin FROM pg_class WHERE oid >= 16384 AND relpersistence <> 't'
  UNION ALL SELECT xmin FROM pg_attribute WHERE attrelid >= 16384 AND attnum > 0
  UNION ALL SELECT xmin FROM pg_index WHERE indrelid >= 16384
  UNION ALL SELECT xmin FROM pg_constraint WHERE conrelid >= 16384
  UNION ALL SELECT xmin FROM pg_trigger UNION ALL SELECT xmin FROM pg_enum
  UNION ALL SELECT xmin FROM pg_namespace) AS rows (written)"""
_PG_COLUMNS = """(SELECT string_agg(coalesce(a.attname, 'expression'), ', ' ORDER BY k.at)
  FROM unnest({1}) WITH ORDINALITY AS k (number, at)
  LEFT JOIN pg_attribute a ON a.attrelid = {0} AND a.attnum = k.number)"""
_PG_LISTING = f"""{_PG_TABLES}
SELECT name, CASE relkind WHEN 'v' THEN 'view' WHEN 'm' THEN 'materialized view' ELSE 'table' END FROM t
UNION ALL SELECT name, concat('column ', attname, ' ', format_type(atttypid, atttypmod),
  CASE WHEN attnotnull THEN ' not null' END, CASE WHEN atthasdef THEN ' with a default' END)
FROM t JOIN pg_attribute ON attrelid = t.oid WHERE attnum > 0 AND NOT attisdropped
UNION ALL SELECT name, concat(CASE WHEN indisunique THEN 'unique ' END, 'index ', c.relname,
  ' (', {_PG_COLUMNS.format("indrelid", "indkey::int2[]")}, ')',
  CASE WHEN indpred IS NOT NULL THEN ' partial' END)
FROM t JOIN pg_index ON indrelid = t.oid JOIN pg_class c ON c.oid = indexrelid
WHERE indisvalid AND c.relname !~ '_cc(new|old)[0-9]*$'
UNION ALL SELECT name, concat('constraint ', conname, ' ', CASE contype WHEN 'p' THEN 'primary key'
  WHEN 'f' THEN 'foreign key' WHEN 'u' THEN 'unique' WHEN 'c' THEN 'check' ELSE 'exclusion' END,
  ' (', {_PG_COLUMNS.format("conrelid", "conkey")}, ')', ' references ' || nullif(confrelid, 0)::regclass::text)
FROM t JOIN pg_constraint ON conrelid = t.oid
WHERE contype IN ('p', 'f', 'u', 'c', 'x') AND conparentid = 0
UNION ALL SELECT name, 'trigger ' || tgname FROM t JOIN pg_trigger ON tgrelid = t.oid
WHERE NOT tgisinternal AND tgname <> 'repack_trigger'
UNION ALL SELECT enumtypid::regtype::text, 'value ' || enumlabel FROM pg_enum
ORDER BY 1, 2 LIMIT {MAX_ROWS}"""  # noqa: S608 - Only constants are inserted.
_PG_ALTERED = """
SELECT coalesce(string_agg(name || ' = ' || current_setting(name) || E'\\n', '' ORDER BY name), ''),
  (extract(epoch FROM pg_conf_load_time()) * 1000)::bigint
FROM pg_settings WHERE sourcefile LIKE '%postgresql.auto.conf' AND name !~ 'conninfo|command'"""
"""The settings of ALTER SYSTEM that cannot hold a password, and when the server loaded them."""

_MY_OWN = "table_schema NOT IN ('mysql', 'sys', 'information_schema', 'performance_schema')"
_MY_LISTINGS = tuple(
    f"SELECT table_schema AS db, table_name AS name, {definition} AS definition "  # noqa: S608
    f"FROM information_schema.{view} WHERE {_MY_OWN} {group} ORDER BY 1, 2, 3 LIMIT {MAX_ROWS}"
    for view, definition, group in (
        (
            "columns",
            (
                "CONCAT('column ', column_name, ' ', column_type, IF(is_nullable = 'NO', ' not null', ''), "
                "IF(COALESCE(column_default, 'NULL') = 'NULL', '', ' with a default'))"
            ),
            "",
        ),
        (
            "statistics",
            (
                "CONCAT(IF(MAX(non_unique), '', 'unique '), 'index ', index_name, ' (', GROUP_CONCAT("
                "COALESCE(column_name, 'expression') ORDER BY seq_in_index SEPARATOR ', '), ')')"
            ),
            "GROUP BY table_schema, table_name, index_name",
        ),
        (
            "key_column_usage",
            (
                "CONCAT('constraint ', constraint_name, ' foreign key (', column_name, ') references ', "
                "referenced_table_name)"
            ),
            "AND referenced_table_name IS NOT NULL",
        ),
    )
)
_MY_DDL_COUNT = (
    "SHOW GLOBAL STATUS WHERE Variable_name IN ('Com_create_table', 'Com_alter_table', "
    "'Com_drop_table', 'Com_rename_table', 'Com_create_index', 'Com_drop_index', 'Com_create_view', "
    "'Com_drop_view', 'Com_drop_db')"
)
_MY_RUNNING_DDL = (
    "SELECT 1 FROM information_schema.processlist "
    "WHERE info RLIKE '^[[:space:]]*(/[*].*[*]/[[:space:]]*)?(ALTER|CREATE|DROP|RENAME)[[:space:]]' LIMIT 1"
)


@dataclass
class _Server:
    """The last reading of one database server."""

    read_ms: int = 0
    rest_ms: int = 0
    pids: object = None
    """The processes of all services at the last reading."""
    denied_logins: object = None
    fingerprints: dict[str, object] = field(default_factory=dict[str, object])
    listings: dict[str, bytes] = field(default_factory=dict[str, bytes])
    altered: tuple[str, int] | None = None
    """The result of ``_PG_ALTERED``."""
    problem: str = ""


class SchemaObserver(Observer):
    """Lists the tables, columns, indexes and constraints of a database after its fingerprint has changed."""

    name = "database schemas"

    def __init__(
        self, settings: Mapping[str, DatastoreConfig], credentials_dir: Path | None
    ) -> None:
        self._settings, self._credentials_dir = settings, credentials_dir
        self._servers: dict[str, _Server] = {}
        self._types: dict[str, StoreType | None] = {}
        self._typed: tuple[object, int] = (None, 0)

    def read(
        self, context: CheckContext, known: Mapping[tuple[str, ChangeKind, str], Part]
    ) -> PartsReading:
        pids = [it.pids for it in context.services if not it.is_job]
        if self._typed[0] != pids or not 0 <= context.now_ms - self._typed[1] < INTERVAL_MS:
            self._types = store_types(context.services, self._settings, self._credentials_dir)
            self._typed = (pids, context.now_ms)
        parts: list[Part] = []
        problems: list[str] = []
        for name, kind in self._types.items():
            if kind is StoreType.POSTGRES or kind is StoreType.MYSQL:
                server = self._servers.setdefault(name, _Server())
                is_routine = server.pids == pids
                is_urgent = context.deep and not server.problem
                interval_ms = RESTART_INTERVAL_MS if is_urgent else INTERVAL_MS
                rest_ms = min(server.rest_ms // (DEEP_SPEEDUP if is_urgent else 1), MAX_INTERVAL_MS)
                wait_ms = max(interval_ms, rest_ms) if is_routine else RESTART_INTERVAL_MS
                if not 0 <= context.now_ms - server.read_ms < wait_ms:
                    server.pids = pids
                    self._refresh(name, kind, server, context)
                parts += (
                    Part(service=name, kind=ChangeKind.SCHEMA, name=f"database {db}", content=it)
                    for db, it in server.listings.items()
                )
                parts += _altered_settings(context, name, server)
                problems += filter(None, [server.problem])
        return PartsReading(parts=tuple(parts), unreadable=tuple(problems))

    def _refresh(self, name: str, kind: StoreType, server: _Server, context: CheckContext) -> None:
        config = self._settings.get(name, DatastoreConfig())
        try:
            access = locate(
                name, kind, config, context.services, self._credentials_dir, context.now_ms
            )
            logins = access.account_logins() + access.administrator_logins()
        except CheckUnavailableError:
            return  # The server is down, which the checks report.
        # Each rejected login writes an error to the server's log.
        if (
            server.denied_logins == logins
            and 0 <= context.now_ms - server.read_ms < RETRY_DENIED_MS
        ):
            return
        server.read_ms, server.denied_logins, server.problem = context.now_ms, None, ""
        started, earlier = clock.monotonic_s(), dict(server.fingerprints)
        try:
            (_read_postgres if kind is StoreType.POSTGRES else _read_mysql)(access, server)
        except AccessDeniedError as error:
            server.denied_logins = access.account_logins() + access.administrator_logins()
            server.problem = (
                f"The schema of {name} cannot be read: {error}. {access.how_to_grant()}"
            )
        except StoreError as error:
            server.problem = f"The schema of {name} cannot be read at the moment: {error}."
        elapsed_ms = int((clock.monotonic_s() - started) * 1000)
        # Migrations come in series, so only a reading that found nothing new lengthens the wait.
        is_idle = server.fingerprints == earlier
        server.rest_ms = REST_FACTOR * elapsed_ms // 2 if is_idle else 0


def _altered_settings(context: CheckContext, service: str, server: _Server) -> Iterator[Part]:
    """Yield the settings of ALTER SYSTEM for a server in a container, whose own file is not observed."""
    target = context.service(service)
    if server.altered is not None and target is not None and target.containers:
        text, loaded_ms = server.altered
        yield Part(
            service=service,
            kind=ChangeKind.CONFIG,
            name="postgresql.auto.conf",
            content=text.encode(),
            changed_ms=loaded_ms,
        )


def _read_postgres(access: StoreAccess, server: _Server) -> None:
    with closing(access.connect(PostgresConnection)) as first:
        names = [it[0] for it in first.query(_PG_DATABASES)]
        ((text, loaded_ms),) = first.query(_PG_ALTERED)
        server.altered = (text, int(loaded_ms))
        if access.config.database in names:
            _read_database(first, access.config.database, server)
    server.listings = {name: it for name, it in server.listings.items() if name in names}
    server.fingerprints = {name: it for name, it in server.fingerprints.items() if name in names}
    denied, unserved = ("denied", access.server), ("unserved", access.server)
    for name in names[:MAX_DATABASES]:
        # A database whose login was rejected is tried again when the server's process has changed.
        if name == access.config.database or server.fingerprints.get(name) in (denied, unserved):
            continue
        try:
            opened = access.connect(
                partial(PostgresConnection, database=name), [first.login], is_other_database=True
            )
        except (AccessDeniedError, UnsupportedError) as error:
            server.fingerprints[name] = unserved if isinstance(error, UnsupportedError) else denied
            continue
        with closing(opened):
            _read_database(opened, name, server)
    # The checks report the databases that a pooler does not serve.
    unread = [
        it for it in names if it not in server.listings and server.fingerprints.get(it) != unserved
    ]
    if len(names) > MAX_DATABASES:
        server.problem = f"Only the schemas of the {MAX_DATABASES} oldest databases of {access.service} are read."
    elif unread:
        server.problem = f"{access.service} rejects the monitoring account for {', '.join(unread)}."


def _read_database(connection: PostgresConnection, name: str, server: _Server) -> None:
    fingerprint = connection.query(_PG_FINGERPRINT)
    if server.fingerprints.get(name) != fingerprint:
        server.listings[name] = format_schema(
            (it[0], it[1]) for it in connection.query(_PG_LISTING)
        )
        server.fingerprints[name] = fingerprint


def _read_mysql(access: StoreAccess, server: _Server) -> None:
    with closing(access.connect(MysqlConnection)) as connection:
        fingerprint = (access.server, connection.query(_MY_DDL_COUNT))
        # A statement is counted when it starts, and its table cannot be read while it is locked.
        if server.fingerprints.get("") == fingerprint or connection.query(_MY_RUNNING_DDL):
            return
        rows: dict[str, list[tuple[str, str]]] = {}
        for database, table, definition in _mysql_rows(connection):
            rows.setdefault(database, []).append((table, definition))
        if (access.server, connection.query(_MY_DDL_COUNT)) == fingerprint:
            names = sorted(rows.keys() | server.listings.keys())[:MAX_DATABASES]
            server.listings = {it: format_schema(rows.get(it, ())) for it in names}
            server.fingerprints[""] = fingerprint


def _mysql_rows(connection: MysqlConnection) -> Iterator[tuple[str, str, str]]:
    for statement in _MY_LISTINGS:
        rows = connection.query(statement)
        # A table that is locked is left out with only a warning, and would seem to have been dropped.
        if any(it["Code"] in (1205, 1684) for it in connection.query("SHOW WARNINGS")):
            raise StoreError("a table is locked")
        for it in rows:
            text = it["definition"]
            yield (
                it["db"],
                it["name"],
                text.decode(errors="replace") if isinstance(text, bytes) else text,
            )
