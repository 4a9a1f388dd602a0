"""MCP client transports: a child process's stdin and stdout, or HTTP."""

import asyncio
import os
from collections.abc import AsyncGenerator, Collection, Mapping, Sequence
from contextlib import asynccontextmanager, suppress
from tempfile import TemporaryFile
from typing import IO, Protocol

import aiohttp
import msgspec

from engine.core.aws.secret_store import AWS_SECRETS
from engine.core.codec import Malformed
from engine.core.io.http_body import read_up_to
from engine.core.net.http_session import http_session
from engine.core.process.parent_watch import die_with_parent_hook
from engine.core.process.priority import normal_priority_hook
from engine.core.process.reaping import reap
from engine.core.process.supervisor import end
from engine.core.redaction import redact_example
from engine.llm.mcp import messages
from engine.llm.mcp.messages import JsonRpcMessage
from engine.llm.mcp.server_sent_events import SseParser

_INHERITED_VARIABLES = ("PATH", "HOME", "LANG")
_SESSION, _VERSION = "Mcp-Session-Id", "MCP-Protocol-Version"
_MAX_ERROR_BYTES = 8_192
"""Number of bytes read from an error message.

It is large so that redaction sees a whole secret before the text is truncated.
"""
NO_HEADERS: Mapping[str, str] = {}
_MIN_RECONNECT_DELAY_S = 0.1
"""Minimum delay before reconnecting to an event stream, regardless of the server's retry value."""


class McpTransport(Protocol):
    """A connection to one MCP server."""

    async def send(self, message: JsonRpcMessage, headers: Mapping[str, str] = NO_HEADERS) -> None:
        """Send ``message``, with ``headers`` if the transport supports them.

        Raises:
            Malformed: The message could not be delivered.
        """
        ...

    async def receive(self) -> JsonRpcMessage:
        """Return the next message from the server.

        Raises:
            Malformed: The connection ended or the data is not a valid message.
        """
        ...


# --- stdio ----------------------------------------------------------------------------------------


class StdioTransport:
    """Transport to an MCP server that runs as a child process, with one message per line."""

    def __init__(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        """Use the child's stdout ``reader`` and stdin ``writer``."""
        self._reader, self._writer = reader, writer
        self._waiting: list[JsonRpcMessage] = []
        self._printed: Malformed | None = None
        """The error for the first output line that was not a JSON-RPC message, if any."""

    async def send(
        self,
        message: JsonRpcMessage,
        headers: Mapping[str, str] = NO_HEADERS,
    ) -> None:
        """Write ``message`` to the server.

        If the server has exited, ``receive`` reports the error.
        """
        with suppress(BrokenPipeError, ConnectionResetError):
            self._writer.write(messages.encode_line(message))
            await self._writer.drain()

    async def receive(self) -> JsonRpcMessage:
        """Read the next message from the server."""
        while not self._waiting:
            try:
                line = await self._reader.readline()
            except ValueError:
                raise messages.too_long_error() from None
            if not line:
                raise self._printed or Malformed(
                    "the server closed the connection during a request"
                )
            if line.lstrip(b" \t[").startswith(b"{"):
                self._waiting = messages.read_server_messages(line)
            elif line.strip() and self._printed is None:
                text = line[:_MAX_ERROR_BYTES].decode(errors="replace").strip()
                self._printed = Malformed(f"the server's output is not a JSON-RPC message: {text}")
        return self._waiting.pop(0)


@asynccontextmanager
async def open_stdio_transport(
    command: Sequence[str], environment: Collection[str]
) -> AsyncGenerator[McpTransport]:
    """Start the server ``command``, yield its transport, and stop the server on exit.

    The server gets only PATH, HOME, LANG and the variables named in ``environment``.

    Raises:
        Malformed: The server cannot be started.
    """
    seen = {
        name: os.environ[name]
        for name in (*_INHERITED_VARIABLES, *environment)
        if name in os.environ
    }
    with TemporaryFile() as stderr:
        async with _child(command, seen, stderr) as wire:
            try:
                yield wire
            except Malformed as error:
                raise Malformed(f"{error}{_last_stderr_line(stderr)}") from None


def _last_stderr_line(stderr: IO[bytes]) -> str:
    """Format the last line of a server's stderr, which usually explains why it exited."""
    stderr.seek(max(0, stderr.seek(0, os.SEEK_END) - _MAX_ERROR_BYTES))
    lines = stderr.read().decode(errors="replace").strip().splitlines()
    return f"; its last error line: {redact_example(lines[-1])}" if lines else ""


@asynccontextmanager
async def _child(
    command: Sequence[str], seen: Mapping[str, str], stderr: IO[bytes]
) -> AsyncGenerator[McpTransport]:
    try:
        child = await asyncio.create_subprocess_exec(
            *command,
            stdin=asyncio.subprocess.PIPE,
            stdout=asyncio.subprocess.PIPE,
            stderr=stderr,
            env=seen,
            limit=messages.MAX_BYTES,
            start_new_session=True,
            preexec_fn=normal_priority_hook(die_with_parent_hook(os.getpid())),
        )
    except OSError as error:
        raise Malformed(f"{command[0]}: cannot be started: {error.strerror}") from None
    try:
        assert child.stdout is not None
        assert child.stdin is not None
        yield StdioTransport(child.stdout, child.stdin)
    finally:
        await end(child)
        await reap(child)


# --- HTTP -----------------------------------------------------------------------------------------


class StreamableHttpTransport:
    """MCP "streamable HTTP" transport.

    Each request is a POST, answered by JSON or an event stream.
    """

    def __init__(self, session: aiohttp.ClientSession, url: str) -> None:
        """Send requests to ``url`` using ``session``."""
        self._session, self._url = session, url
        self._headers: dict[str, str] = {}
        self._response: aiohttp.ClientResponse | None = None
        self._events = SseParser()
        self._waiting: list[JsonRpcMessage] = []

    async def send(self, message: JsonRpcMessage, headers: Mapping[str, str] = NO_HEADERS) -> None:
        """POST ``message`` to the server. Use ``receive`` to read the response."""
        response = await self._request(
            "POST", {**self._headers, **headers}, messages.encode_line(message)
        )
        if response.status >= 300:
            error_body = b""
            with suppress(aiohttp.ClientError):
                error_body = await read_up_to(_MAX_ERROR_BYTES, response.content)
            response.release()
            if refusal := _json_rpc_error(error_body, message):
                self._waiting = [refusal]
                return
            error_text = (
                f"{response.status} {response.reason}: {error_body.decode(errors='replace')}"
            )
            raise Malformed(f"{self._url} returned {error_text}")
        if _SESSION in response.headers:
            self._headers[_SESSION] = response.headers[_SESSION]
        if message.method and message.id is not msgspec.UNSET:
            self.close()
            self._response, self._events, self._waiting = response, SseParser(), []
        else:
            response.release()

    async def _request(
        self, method: str, headers: Mapping[str, str], body: bytes | None = None
    ) -> aiohttp.ClientResponse:
        try:
            # A redirect could leak the token to another host.
            return await self._session.request(
                method, self._url, data=body, headers=headers, allow_redirects=False
            )
        except aiohttp.ClientError as error:
            raise Malformed(f"{self._url} cannot be reached: {error}") from None

    async def receive(self) -> JsonRpcMessage:
        """Return the next message of the current response."""
        while not self._waiting:
            self._waiting = messages.read_server_messages(await self._more())
        return self._process_message(self._waiting.pop(0))

    async def _more(self) -> bytes:
        if self._response is None:
            raise Malformed("the server sent no response")
        if self._response.content_type == "text/event-stream":
            return await self._event()
        try:
            body = await read_up_to(messages.MAX_BYTES + 1, self._response.content)
        except aiohttp.ClientError as error:
            raise Malformed(f"the response was interrupted: {error}") from None
        if len(body) > messages.MAX_BYTES:
            raise messages.too_long_error()
        self.close()
        return body

    async def _event(self) -> bytes:
        """Return the data of the next non-empty server-sent event.

        If the server closes the connection before it has answered, the stream is resumed from the
        last event id. The caller must set the timeout.
        """
        while self._response is not None:
            why = "the server closed the connection during a request"
            try:
                while line := await self._response.content.readline():
                    if data := self._events.take(line):
                        return data
            except aiohttp.ClientError as error:
                why = f"the response was interrupted: {error}"
            except ValueError as error:
                raise error if isinstance(error, Malformed) else messages.too_long_error() from None
            self.close()
            self._events.cut_off()
            if not self._events.last:
                raise Malformed(why)
            await asyncio.sleep(max(self._events.reconnect_delay_s, _MIN_RECONNECT_DELAY_S))
            headers = {
                **self._headers,
                "Accept": "text/event-stream",
                "Last-Event-ID": self._events.last,
            }
            self._response = await self._request("GET", headers)
            if self._response.content_type != "text/event-stream" or self._response.status != 200:
                raise Malformed(f"{why}, and resuming failed with status {self._response.status}")
        raise Malformed("the server sent no response")

    def _process_message(self, message: JsonRpcMessage) -> JsonRpcMessage:
        version = (message.result or {}).get("protocolVersion")
        if isinstance(version, str):
            self._headers[_VERSION] = version  # All later requests must send this header.
        return message

    def close(self) -> None:
        """Close the current HTTP response."""
        if self._response is not None:
            self._response.close()
            self._response = None


@asynccontextmanager
async def open_http_transport(url: str, token_variable: str) -> AsyncGenerator[McpTransport]:
    """Yield a transport to ``url``, with the bearer token from ``token_variable`` if that is set.

    Raises:
        Malformed: The environment variable is missing or empty.
    """
    headers = {"Accept": "application/json, text/event-stream", "Content-Type": "application/json"}
    if token_variable:
        await AWS_SECRETS.prefetch(token_variable)
        token = AWS_SECRETS.read(token_variable) or os.environ.get(token_variable, "")
        if not token:
            raise Malformed(f"the variable {token_variable} is empty; set it to the server's token")
        headers["Authorization"] = f"Bearer {token}"
    async with http_session(
        headers=headers, read_bufsize=messages.MAX_BYTES, cookie_jar=aiohttp.DummyCookieJar()
    ) as session:
        wire = StreamableHttpTransport(session, url)
        try:
            yield wire
        finally:
            wire.close()


def _json_rpc_error(body: bytes, request: JsonRpcMessage) -> JsonRpcMessage | None:
    """Return the JSON-RPC error in the body of an HTTP error response, or None."""
    try:
        found = messages.read(body)
    except Malformed:
        return None
    return msgspec.structs.replace(found, id=request.id) if found.error is not None else None
