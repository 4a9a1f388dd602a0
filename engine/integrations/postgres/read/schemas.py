"""Reads the schemas of a PostgreSQL server."""

from contextlib import closing
from functools import partial

from engine.integrations.postgres.read.connection import PostgresConnection
from engine.observe.changes.schemas import format_schema
from engine.observe.checks.datastores.read.access import (
    AccessDeniedError,
    StoreAccess,
    UnsupportedError,
)
from engine.observe.checks.datastores.read.driver import (
    MAX_DATABASES,
    MAX_ROWS,
    Schemas,
    StoredSettings,
)

_DATABASES = f"""
SELECT datname FROM pg_database WHERE datallowconn AND NOT datistemplate AND datconnlimit <> -2
  AND has_database_privilege(oid, 'CONNECT')
  AND datname NOT IN ('rdsadmin', 'cloudsqladmin', 'azure_maintenance')
ORDER BY oid LIMIT {MAX_DATABASES + 1}"""  # noqa: S608 - Only a constant is inserted.
# These queries read only catalogs. Functions such as pg_get_indexdef and pg_get_expr lock the table.
_TABLES = """
WITH t AS (
  SELECT c.oid, c.relkind, c.xmin AS written, n.nspname || '.' || c.relname AS name
  FROM pg_class c JOIN pg_namespace n ON n.oid = c.relnamespace
  WHERE c.relkind IN ('r', 'p', 'v', 'm', 'f') AND c.relpersistence <> 't' AND c.oid >= 16384
    AND n.nspname !~ '^(pg_|_timescaledb|information_schema$|repack$)'
    AND NOT EXISTS (SELECT FROM pg_inherits WHERE inhrelid = c.oid))"""
_FINGERPRINT = """
SELECT count(*), sum(written::text::bigint) FROM (
  SELECT xmin FROM pg_class WHERE oid >= 16384 AND relpersistence <> 't'
  UNION ALL SELECT xmin FROM pg_attribute WHERE attrelid >= 16384 AND attnum > 0
  UNION ALL SELECT xmin FROM pg_index WHERE indrelid >= 16384
  UNION ALL SELECT xmin FROM pg_constraint WHERE conrelid >= 16384
  UNION ALL SELECT xmin FROM pg_trigger UNION ALL SELECT xmin FROM pg_enum
  UNION ALL SELECT xmin FROM pg_namespace) AS rows (written)"""
_COLUMNS = """(SELECT string_agg(coalesce(a.attname, 'expression'), ', ' ORDER BY k.at)
  FROM unnest({1}) WITH ORDINALITY AS k (number, at)
  LEFT JOIN pg_attribute a ON a.attrelid = {0} AND a.attnum = k.number)"""
_LISTING = f"""{_TABLES}
SELECT name, CASE relkind WHEN 'v' THEN 'view' WHEN 'm' THEN 'materialized view' ELSE 'table' END FROM t
UNION ALL SELECT name, concat('column ', attname, ' ', format_type(atttypid, atttypmod),
  CASE WHEN attnotnull THEN ' not null' END, CASE WHEN atthasdef THEN ' with a default' END)
FROM t JOIN pg_attribute ON attrelid = t.oid WHERE attnum > 0 AND NOT attisdropped
UNION ALL SELECT name, concat(CASE WHEN indisunique THEN 'unique ' END, 'index ', c.relname,
  ' (', {_COLUMNS.format("indrelid", "indkey::int2[]")}, ')',
  CASE WHEN indpred IS NOT NULL THEN ' partial' END)
FROM t JOIN pg_index ON indrelid = t.oid JOIN pg_class c ON c.oid = indexrelid
WHERE indisvalid AND c.relname !~ '_cc(new|old)[0-9]*$'
UNION ALL SELECT name, concat('constraint ', conname, ' ', CASE contype WHEN 'p' THEN 'primary key'
  WHEN 'f' THEN 'foreign key' WHEN 'u' THEN 'unique' WHEN 'c' THEN 'check' ELSE 'exclusion' END,
  ' (', {_COLUMNS.format("conrelid", "conkey")}, ')', ' references ' || nullif(confrelid, 0)::regclass::text)
FROM t JOIN pg_constraint ON conrelid = t.oid
WHERE contype IN ('p', 'f', 'u', 'c', 'x') AND conparentid = 0
UNION ALL SELECT name, 'trigger ' || tgname FROM t JOIN pg_trigger ON tgrelid = t.oid
WHERE NOT tgisinternal AND tgname <> 'repack_trigger'
UNION ALL SELECT enumtypid::regtype::text, 'value ' || enumlabel FROM pg_enum
ORDER BY 1, 2 LIMIT {MAX_ROWS}"""  # noqa: S608 - Only constants are inserted.
_ALTERED = """
SELECT coalesce(string_agg(name || ' = ' || current_setting(name) || E'\\n', '' ORDER BY name), ''),
  (extract(epoch FROM pg_conf_load_time()) * 1000)::bigint
FROM pg_settings WHERE sourcefile LIKE '%postgresql.auto.conf' AND name !~ 'conninfo|command'"""
"""The settings of ALTER SYSTEM that cannot hold a password, and when the server loaded them."""


def read_schemas(access: StoreAccess, schemas: Schemas) -> None:
    """Update the listing of each database whose fingerprint has changed."""
    with closing(access.connect(PostgresConnection)) as first:
        names = [it[0] for it in first.query(_DATABASES)]
        ((text, loaded_ms),) = first.query(_ALTERED)
        schemas.settings = StoredSettings("postgresql.auto.conf", text, int(loaded_ms))
        if access.config.database in names:
            _read_database(first, access.config.database, schemas)
    schemas.listings = {name: it for name, it in schemas.listings.items() if name in names}
    schemas.fingerprints = {name: it for name, it in schemas.fingerprints.items() if name in names}
    denied, unserved = ("denied", access.server), ("unserved", access.server)
    for name in names[:MAX_DATABASES]:
        # A database whose login was rejected is tried again when the server's process has changed.
        if name == access.config.database or schemas.fingerprints.get(name) in (denied, unserved):
            continue
        try:
            opened = access.connect(
                partial(PostgresConnection, database=name), [first.login], is_other_database=True
            )
        except (AccessDeniedError, UnsupportedError) as error:
            schemas.fingerprints[name] = unserved if isinstance(error, UnsupportedError) else denied
            continue
        with closing(opened):
            _read_database(opened, name, schemas)
    # The checks report the databases that a pooler does not serve.
    unread = [
        it
        for it in names
        if it not in schemas.listings and schemas.fingerprints.get(it) != unserved
    ]
    if len(names) > MAX_DATABASES:
        schemas.problem = f"Only the schemas of the {MAX_DATABASES} oldest databases of {access.service} are read."
    elif unread:
        schemas.problem = (
            f"{access.service} rejects the monitoring account for {', '.join(unread)}."
        )


def _read_database(connection: PostgresConnection, name: str, schemas: Schemas) -> None:
    fingerprint = connection.query(_FINGERPRINT)
    if schemas.fingerprints.get(name) != fingerprint:
        schemas.listings[name] = format_schema((it[0], it[1]) for it in connection.query(_LISTING))
        schemas.fingerprints[name] = fingerprint
