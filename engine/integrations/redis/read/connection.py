"""A connection to Redis or Valkey, through redis-py."""

import socket
from collections.abc import Callable, Sequence
from contextlib import suppress
from typing import Any, NamedTuple

from engine.integrations.redis.findings import RedisInfo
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

Command = Sequence[str | bytes | int]
Scrub = Callable[[Any], object]
"""Removes from a reply what no recording may contain, such as the content of a job."""
_ERRORS = {it.__name__: it for it in STORE_ERRORS}


class _ErrorReply(NamedTuple):
    """A ``StoreError`` among the replies, as plain data."""

    kind: str
    message: str
    code: str


class RedisConnection:
    """One connection. All methods raise ``StoreError``."""

    def __init__(self, access: StoreAccess, login: Login) -> None:
        self.login = login
        self._connection: Any = None
        """The driver's connection, which only readings use. A replay has none."""
        self.rejects_writes = False
        """Whether the last ``ping`` showed that the server rejects writes after a failed save."""
        try:
            self._log_in(access, login)
            self.ping()
            self.pipeline([("CLIENT", "SETNAME", CLIENT_NAME)])
        except StoreError:
            self.close()
            raise

    @reading("redis.login", key=lambda _self, _access, login: login.key, classes=STORE_ERRORS)
    def _log_in(self, access: StoreAccess, login: Login, /) -> None:
        import redis.exceptions

        sockets = [access.open_socket(login)]
        if context := access.tls_context(login):
            try:
                sockets = [context.wrap_socket(sockets[0], server_hostname=login.endpoint.host)]
            except OSError as error:
                raise StoreError(f"TLS failed ({error})") from None

        class PreparedConnection(redis.Connection):
            """A connection on the socket opened above, which may be in another network namespace."""

            def _connect(self) -> socket.socket:
                if not sockets:
                    raise OSError("the connection was closed")
                return sockets.pop()

            def on_connect_check_health(self, check_health: bool = True) -> None:
                # The driver's own greeting would add errors to the statistics of older servers.
                self._parser.on_connect(self)

            def on_connect(self) -> None:
                self.on_connect_check_health()

        self._exceptions = redis.exceptions
        untyped: Any = PreparedConnection  # The driver's constructor has no annotations.
        self._connection = untyped(socket_timeout=TIMEOUT_S, protocol=2)
        if login.password:
            self._authenticate(login)

    def _authenticate(self, login: Login) -> None:
        try:
            self.call("AUTH", *filter(None, [login.user]), login.password)
        except AccessDeniedError as error:
            raise LoginRejectedError(str(error)) from None

    def pipeline(self, commands: Sequence[Command], scrub: Scrub | None = None) -> list[Any]:
        """Send commands together. The reply to a rejected command is a ``StoreError``."""
        return [
            _ERRORS[it.kind](it.message, it.code) if isinstance(it, _ErrorReply) else it
            for it in (self._exchange(commands, scrub) if commands else ())
        ]

    @reading(
        "redis.commands",
        key=lambda self, commands, _: (self.login.key, commands),
        classes=(*STORE_ERRORS, _ErrorReply),
    )
    def _exchange(self, commands: Sequence[Command], scrub: Scrub | None, /) -> list[object]:
        try:
            packed = self._connection.pack_commands(commands)
            self._connection.send_packed_command(packed, check_health=False)
            return [self._reply(scrub) for _ in commands]
        except (self._exceptions.RedisError, OSError) as error:
            raise self._store_error(error) from None

    def call(self, *command: str | bytes | int, scrub: Scrub | None = None) -> Any:  # noqa: ANN401
        """Send one command and return its reply."""
        (reply,) = self.pipeline([command], scrub)
        if isinstance(reply, StoreError):
            raise reply
        return reply

    def info(self, *section: str) -> RedisInfo:
        return RedisInfo.parse(self.call("INFO", *section).decode(errors="replace"))

    def clients(self) -> list[dict[str, str]]:
        """Return the fields of each client in ``CLIENT LIST``."""
        lines = self.call("CLIENT", "LIST").decode(errors="replace").splitlines()
        return [dict(it.partition("=")[::2] for it in line.split()) for line in lines]

    def ping(self) -> None:
        (reply,) = self.pipeline([("PING",)])
        if isinstance(reply, AccessDeniedError | StoreFullError):
            raise reply
        self.rejects_writes = isinstance(reply, StoreError) and reply.code == "MISCONF"

    def close(self) -> None:
        if self._connection is not None:
            with suppress(self._exceptions.RedisError, OSError):
                self._connection.disconnect()

    def _reply(self, scrub: Scrub | None) -> object:
        try:
            reply = self._connection.read_response()
        except self._exceptions.ResponseError as error:
            refusal = self._store_error(error)
            return _ErrorReply(type(refusal).__name__, str(refusal), refusal.code)
        return scrub(reply) if scrub else reply

    def _store_error(self, error: Exception) -> StoreError:
        message = str(error).rstrip(".")
        if "max number of clients" in message:
            return StoreFullError(message)
        denials = (self._exceptions.AuthenticationError, self._exceptions.NoPermissionError)
        if isinstance(error, denials) or message.startswith(("DENIED", "WRONGPASS", "NOAUTH")):
            return AccessDeniedError(message.partition(". ")[0])
        return StoreError(message, message.partition(" ")[0])


def client_address(client: dict[str, str]) -> tuple[str, int]:
    """Return the address and the port of an entry of ``CLIENT LIST``. Both are empty for a Unix socket."""
    host, _, port = client.get("addr", "").rpartition(":")
    return (host.strip("[]"), int(port)) if port.isdecimal() and int(port) else ("", 0)
