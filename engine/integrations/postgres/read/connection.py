"""A connection to PostgreSQL with timeouts, through pg8000.

A pooler such as PgBouncer gives the server's session to another client after each transaction.
Every setting is therefore local to the transaction of one statement.
"""

import os
import socket
import ssl
from collections.abc import Callable
from contextlib import suppress
from typing import Any

from engine.observe.checks.datastores.read.access import (
    CLIENT_NAME,
    STORE_ERRORS,
    AccessDeniedError,
    Login,
    LoginRejectedError,
    StoreAccess,
    StoreError,
    StoreFullError,
    UnsupportedError,
)
from engine.observe.host.readings import reading

_LOCAL_SETTINGS = (
    "SET LOCAL statement_timeout = 3000; SET LOCAL lock_timeout = 500; "
    f"SET LOCAL application_name = '{CLIENT_NAME}'; "
    # Otherwise a database's owner could replace the functions that a superuser's session calls.
    "SET LOCAL search_path = pg_catalog, pg_temp"
)
_SSL_REQUEST = (8).to_bytes(4) + (80_877_103).to_bytes(4)
_TOO_MANY_CONNECTIONS = "53300"
_DENIED = ("28000", "42501", "3D000")
_WRONG_PASSWORD = "28P01"  # noqa: S105 - An error code.
_UNSUPPORTED = ("0A000", "42883")
"""The codes of an unsupported feature and of a missing function."""
_NOT_POOLED = ("no such database", "bouncer config error")
"""PgBouncer's messages for a database that it does not serve. The second is for ``auth_type = any``."""

Scrub = Callable[[list[Any]], list[Any]]
"""Removes from a row what no recording may contain, such as the literals in a client's query."""


class PostgresConnection:
    """One PostgreSQL session. All methods raise ``StoreError``."""

    def __init__(self, access: StoreAccess, login: Login, database: str = "") -> None:
        self.login = login
        self._key = (login.key, database or access.config.database)
        self._connection: Any = None
        """The driver's connection, which only readings use. A replay has none."""
        self._log_in(access, login, database)

    @reading("postgres.login", key=lambda self, *_: self._key, classes=STORE_ERRORS)
    def _log_in(self, access: StoreAccess, login: Login, database: str, /) -> None:
        import pg8000.native

        self._errors = (pg8000.native.Error, OSError, ValueError, KeyError)
        context = access.tls_context(login)
        is_direct = access.server is not None and not access.config.address
        opened = access.open_socket(login)
        try:
            if context is None and not login.endpoint.path:
                opened = _with_offered_tls(opened, login.endpoint.host)
            self._connection = pg8000.native.Connection(
                login.user or CLIENT_NAME,
                host=login.endpoint.host,
                database=database or access.config.database,
                password=login.password or None,
                sock=opened,
                ssl_context=context or False,
                # PgBouncer leaves this name in the session for each client that sends none.
                application_name=CLIENT_NAME if is_direct else None,
                startup_params={"client_encoding": "UTF8"},
            )
        except AttributeError:
            # This is how pg8000 fails if the server asks for SCRAM and there is no password.
            _release(opened)
            raise AccessDeniedError(f"the role {login.user} needs a password") from None
        except self._errors as error:
            _release(opened)
            raise _store_error(error) from None

    def query(self, statement: str, scrub: Scrub | None = None) -> list[list[Any]]:
        """Run a statement in a read-only transaction and return its rows."""
        # A session-wide setting would hide the server's own default_transaction_read_only.
        return self._exchange(
            f"{_LOCAL_SETTINGS}; SET TRANSACTION READ ONLY; {statement}", {}, scrub
        )[1]

    def execute(self, statement: str, **parameters: object) -> list[list[Any]]:
        """Run a statement that may change something. Parameters are written as ``:name``."""
        if not parameters:
            # The statements of one message run in one transaction.
            return self._run(f"{_LOCAL_SETTINGS}; {statement}")
        # Parameters take several messages, between which a pooler must not switch the session.
        try:
            self._run(f"BEGIN; {_LOCAL_SETTINGS}")
            rows = self._run(statement, **parameters)
        except StoreError:
            with suppress(StoreError):
                self._run("ROLLBACK")
            raise
        self._run("COMMIT")
        return rows

    def _run(self, statement: str, **parameters: object) -> list[list[Any]]:
        return self._exchange(statement, parameters, None)[1]

    @reading(
        "postgres.query",
        key=lambda self, statement, parameters, _: (self._key, statement, parameters),
        classes=STORE_ERRORS,
    )
    def _exchange(
        self, statement: str, parameters: dict[str, object], scrub: Scrub | None, /
    ) -> tuple[list[str], list[list[Any]]]:
        """Send a statement, and return the names of its columns and its rows."""
        try:
            rows: list[list[Any]] = self._connection.run(statement, **parameters) or []
        except self._errors as error:
            raise _store_error(error) from None
        names = [it["name"] for it in self._connection.columns or ()]
        return names, list(map(scrub, rows)) if scrub else rows

    def ping(self) -> None:
        self._run("SELECT 1")

    def close(self) -> None:
        if self._connection is not None:
            with suppress(*self._errors):
                self._connection.close()


def _release(opened: socket.socket) -> None:
    """Close the socket of a failed login. ``close`` would wait until pg8000's file is collected."""
    if (descriptor := opened.detach()) >= 0:
        os.close(descriptor)


def _with_offered_tls(opened: socket.socket, host: str) -> socket.socket:
    """Use TLS without verification if the server offers it, as psql does.

    pg8000 can do the same, but it then loads all of the system's certificates for each connection.
    """
    opened.sendall(_SSL_REQUEST)
    if opened.recv(1) != b"S":
        return opened
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
    return context.wrap_socket(opened, server_hostname=host or None)


def _store_error(error: Exception) -> StoreError:
    fields = error.args[0] if error.args else None
    if not isinstance(fields, dict):
        kind = AccessDeniedError if "no password" in str(error) else StoreError
        return kind(str(error.__cause__ or error))
    code, message = str(fields.get("C", "")), str(fields.get("M", ""))
    # The same code is used if only the monitor's own role or database is at its limit.
    if code == _TOO_MANY_CONNECTIONS and fields.get("R") not in (
        "InitializeSessionUserId",
        "CheckMyDatabase",
    ):
        return StoreFullError(message, code)
    # Aurora rejects pg_current_wal_lsn() with a message about wal_level.
    if code in _UNSUPPORTED or message.startswith((*_NOT_POOLED, "wal_level must be")):
        return UnsupportedError(message, code)
    # LDAP, PAM and PgBouncer have no code of their own for a wrong password.
    if code == _WRONG_PASSWORD or "authentication failed" in message:
        return LoginRejectedError(message, code)
    return (AccessDeniedError if code in _DENIED else StoreError)(message, code)
