"""A connection to MySQL or MariaDB with timeouts, through PyMySQL.

A proxy may share the server's session with other clients, so each statement carries its own limits.
"""

import re
from collections.abc import Callable
from contextlib import suppress
from typing import Any

from engine.observe.checks.datastores.read.access import (
    CLIENT_NAME,
    STORE_ERRORS,
    TIMEOUT_S,
    AccessDeniedError,
    Login,
    LoginRejectedError,
    StoreAccess,
    StoreError,
    StoreFullError,
)
from engine.observe.host.readings import reading

_TOO_MANY_CONNECTIONS = 1040
_DENIED = frozenset({1044, 1130, 1142, 1143, 1227, 1862, 3159})
_REJECTED = frozenset({1045, 1698, 3118, 3955, 4150, 4151})
"""The codes of a wrong password or an unknown user, and of a locked account in MySQL and MariaDB."""
_CHANGES_NO_DATA = re.compile(r"SELECT\b|SHOW\b|KILL\b|IF EXISTS \(SELECT\b|CALL mysql\.rds_kill")
_MARIADB_LIMITS = "SET STATEMENT max_statement_time = 3, lock_wait_timeout = 1 FOR"
_MYSQL_LIMITS = "/*+ MAX_EXECUTION_TIME(3000) SET_VAR(lock_wait_timeout = 1) */"

Row = dict[str, Any]
Scrub = Callable[[Row], Row]
"""Removes from a row what no recording may contain, such as the literals in a client's query."""


class MysqlConnection:
    """One session, which changes no data unless ``may_write`` is set. All methods raise ``StoreError``."""

    def __init__(self, access: StoreAccess, login: Login, *, may_write: bool = False) -> None:
        self.login = login
        self._may_write = may_write
        self._connection: Any = None
        """The driver's connection, which only readings use. A replay has none."""
        self._log_in(access, login)
        try:
            (server,) = self._run("SELECT VERSION() AS version, @@basedir AS base")
            self.is_mariadb = "mariadb" in server["version"].lower()
            self.is_rds = "/rdsdbbin/" in str(server["base"])
            if may_write:  # Accounts are created on the server's own socket, without a proxy.
                self._run("SET SESSION lock_wait_timeout = 1")
        except StoreError:
            self.close()
            raise

    @reading("mysql.login", key=lambda _self, _access, login: login.key, classes=STORE_ERRORS)
    def _log_in(self, access: StoreAccess, login: Login, /) -> None:
        import pymysql

        self._errors = (pymysql.Error, OSError, ValueError, RuntimeError)
        context = access.tls_context(login)
        self._connection = pymysql.Connection(
            user=login.user or CLIENT_NAME,
            password=login.password.encode(),
            host=login.endpoint.host or None,
            ssl=context,
            ssl_disabled=bool(login.endpoint.path) or None,
            read_timeout=TIMEOUT_S,
            write_timeout=TIMEOUT_S,
            autocommit=True,
            program_name=CLIENT_NAME,
            cursorclass=pymysql.cursors.DictCursor,
            defer_connect=True,
        )
        # PyMySQL sets this only for a Unix socket that it has opened itself. Without it, the
        # driver encrypts a password that the server expects as it is.
        self._connection._secure = bool(login.endpoint.path)  # noqa: SLF001
        opened = access.open_socket(login)
        try:
            self._connection.connect(opened)
        except self._errors as error:
            opened.close()
            raise _store_error(error) from None

    def query(self, statement: str, *parameters: object, scrub: Scrub | None = None) -> list[Row]:
        """Run a statement and return its rows. Parameters are written as ``%s``."""
        statement = statement.lstrip()
        if not (self._may_write or _CHANGES_NO_DATA.match(statement)):
            raise StoreError("the connection is read-only")
        is_select = statement.startswith("SELECT")
        if self.is_mariadb and (is_select or statement.startswith("SHOW")):
            statement = f"{_MARIADB_LIMITS} {statement}"
        elif is_select:
            statement = f"SELECT {_MYSQL_LIMITS}{statement.removeprefix('SELECT')}"
        return self._run(statement, parameters, scrub)

    def grants(self, user: str = "") -> list[str]:
        """Return the grants of a local account, by default this one, without the hash of its password."""

        def without_hash(row: Row) -> Row:
            return {"grant": str(*row.values()).partition(" IDENTIFIED ")[0]}

        query = ("SHOW GRANTS FOR %s@'localhost'", user) if user else ("SHOW GRANTS",)
        return [it["grant"] for it in self.query(*query, scrub=without_hash)]

    def query_statistics(self, statement: str) -> list[Row]:
        """Run a query of table statistics without MySQL's cache, which keeps them for a day."""
        if self.is_mariadb:
            return self.query(statement)
        # No hint sets this variable. The transaction keeps a proxy from sharing the session meanwhile.
        self._run("START TRANSACTION READ ONLY")
        try:
            self._run("SET SESSION information_schema_stats_expiry = 0")
            return self.query(statement)
        finally:
            self._run("SET SESSION information_schema_stats_expiry = DEFAULT")
            self._run("ROLLBACK")

    @reading(
        "mysql.query",
        key=lambda self, statement, parameters=(), _=None: (self.login.key, statement, parameters),
        classes=STORE_ERRORS,
    )
    def _run(
        self, statement: str, parameters: tuple[object, ...] = (), scrub: Scrub | None = None, /
    ) -> list[Row]:
        try:
            with self._connection.cursor() as cursor:
                cursor.execute(statement, parameters or None)
                rows: list[Row] = list(cursor.fetchall())
        except self._errors as error:
            raise _store_error(error) from None
        return list(map(scrub, rows)) if scrub else rows

    def ping(self) -> None:
        self._run("SELECT 1")

    def close(self) -> None:
        if self._connection is not None:
            with suppress(*self._errors):
                self._connection.close()


def _store_error(error: Exception) -> StoreError:
    code, message = error.args if len(error.args) == 2 else (0, error)
    if code == _TOO_MANY_CONNECTIONS:
        return StoreFullError(str(message), str(code))
    kind = AccessDeniedError if code in _DENIED else StoreError
    kind = LoginRejectedError if code in _REJECTED else kind
    return kind(str(message) or "the connection was closed", str(code))
