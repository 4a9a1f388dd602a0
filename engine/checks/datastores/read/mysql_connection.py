"""A connection to MySQL or MariaDB with timeouts, through PyMySQL."""

from contextlib import suppress
from typing import Any

from engine.checks.datastores.read.access import (
    CLIENT_NAME,
    TIMEOUT_S,
    AccessDeniedError,
    Login,
    StoreAccess,
    StoreError,
    StoreFullError,
)

_TOO_MANY_CONNECTIONS = 1040
_DENIED = frozenset({1044, 1045, 1130, 1142, 1143, 1227, 1698, 1862, 3159})


class MysqlConnection:
    """One session, which is read-only unless ``may_write`` is set. All methods raise ``StoreError``."""

    def __init__(self, access: StoreAccess, login: Login, *, may_write: bool = False) -> None:
        import pymysql

        self.login = login
        self._errors = (pymysql.Error, OSError, ValueError, RuntimeError)
        context = access.tls_context(login)
        self._connection: Any = pymysql.Connection(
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
        opened = access.open_socket(login)
        try:
            self._connection.connect(opened)
        except self._errors as error:
            opened.close()
            raise _store_error(error) from None
        try:
            ((version,),) = (it.values() for it in self.query("SELECT VERSION()"))
            self.is_mariadb = "mariadb" in version.lower()
            timeout = "max_statement_time = 3" if self.is_mariadb else "max_execution_time = 3000"
            self.query(f"SET SESSION {timeout}, lock_wait_timeout = 1")
            if not may_write:
                self.query("SET SESSION TRANSACTION READ ONLY")
        except StoreError:
            self.close()
            raise

    def query(self, statement: str, *parameters: object) -> list[dict[str, Any]]:
        """Run a statement and return its rows. Parameters are written as ``%s``."""
        try:
            with self._connection.cursor() as cursor:
                cursor.execute(statement, parameters or None)
                return list(cursor.fetchall())
        except self._errors as error:
            raise _store_error(error) from None

    def ping(self) -> None:
        self.query("SELECT 1")

    def close(self) -> None:
        with suppress(*self._errors):
            self._connection.close()


def _store_error(error: Exception) -> StoreError:
    code, message = error.args if len(error.args) == 2 else (0, error)
    if code == _TOO_MANY_CONNECTIONS:
        return StoreFullError(str(message), str(code))
    kind = AccessDeniedError if code in _DENIED else StoreError
    return kind(str(message) or "the connection was closed", str(code))
