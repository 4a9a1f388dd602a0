"""Reads the schemas of a MySQL or MariaDB server."""

from collections.abc import Iterator
from contextlib import closing

from engine.integrations.mysql.read.connection import MysqlConnection
from engine.observe.changes.schemas import format_schema
from engine.observe.checks.datastores.read.access import (
    StoreAccess,
    StoreError,
)
from engine.observe.checks.datastores.read.driver import MAX_DATABASES, MAX_ROWS, Schemas

_OWN = "table_schema NOT IN ('mysql', 'sys', 'information_schema', 'performance_schema')"
_LISTINGS = tuple(
    f"SELECT table_schema AS db, table_name AS name, {definition} AS definition "  # noqa: S608
    f"FROM information_schema.{view} WHERE {_OWN} {group} ORDER BY 1, 2, 3 LIMIT {MAX_ROWS}"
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
_DDL_COUNT = (
    "SHOW GLOBAL STATUS WHERE Variable_name IN ('Com_create_table', 'Com_alter_table', "
    "'Com_drop_table', 'Com_rename_table', 'Com_create_index', 'Com_drop_index', 'Com_create_view', "
    "'Com_drop_view', 'Com_drop_db')"
)
_RUNNING_DDL = (
    "SELECT 1 FROM information_schema.processlist "
    "WHERE info RLIKE '^[[:space:]]*(/[*].*[*]/[[:space:]]*)?(ALTER|CREATE|DROP|RENAME)[[:space:]]' LIMIT 1"
)


def read_schemas(access: StoreAccess, schemas: Schemas) -> None:
    """Update the listings if the server has run a statement that changes a schema."""
    with closing(access.connect(MysqlConnection)) as connection:
        fingerprint = (access.server, connection.query(_DDL_COUNT))
        # A statement is counted when it starts, and its table cannot be read while it is locked.
        if schemas.fingerprints.get("") == fingerprint or connection.query(_RUNNING_DDL):
            return
        rows: dict[str, list[tuple[str, str]]] = {}
        for database, table, definition in _rows(connection):
            rows.setdefault(database, []).append((table, definition))
        if (access.server, connection.query(_DDL_COUNT)) == fingerprint:
            names = sorted(rows.keys() | schemas.listings.keys())[:MAX_DATABASES]
            schemas.listings = {it: format_schema(rows.get(it, ())) for it in names}
            schemas.fingerprints[""] = fingerprint


def _rows(connection: MysqlConnection) -> Iterator[tuple[str, str, str]]:
    for statement in _LISTINGS:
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
