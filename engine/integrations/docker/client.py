"""The client of Docker's API.

Requests use HTTP/1.0, so Docker sends each response without chunked encoding and then closes the
connection. See https://docs.docker.com/reference/api/engine/ for the routes.
"""

import asyncio
import errno
import os
import time
from collections.abc import AsyncGenerator, Mapping
from contextlib import asynccontextmanager, suppress
from http import HTTPStatus
from pathlib import Path
from typing import NamedTuple
from urllib.parse import urlencode
from weakref import WeakKeyDictionary

import msgspec

from engine.core.io.command_output import MAX_BYTES, output_size_error
from engine.core.process.reaping import reap
from engine.observe.host.effects import ConnectionTest
from engine.observe.host.identity import own_variable
from engine.observe.host.local import HOST, Endpoint
from engine.observe.host.processes import proc_path
from engine.observe.host.readings import is_real, reading
from engine.observe.platforms import tools
from engine.observe.platforms.observed_state import StateUnavailableError

TIMEOUT_S = 10.0
HEADERS_TIMEOUT_S = 30.0
SOCKET_KEPT_S = 600.0
"""How long the socket's path is remembered. The user may select another context."""
_SETTINGS = ("PATH", "HOME", "DOCKER_HOST", "DOCKER_CONTEXT", "DOCKER_CONFIG")
"""The variables by which ``docker`` chooses its daemon."""

Query = Mapping[str, object]
"""The parameters of a request. A value that is no text is sent as JSON."""


class _FoundSocket(NamedTuple):
    path: str
    until_s: float


_found: dict[tuple[str, ...], _FoundSocket] = {}
"""The latest answer of ``docker``, by the values of ``_SETTINGS``."""
_locks: WeakKeyDictionary[asyncio.AbstractEventLoop, asyncio.Lock] = WeakKeyDictionary()


@reading("docker.socket")
async def local_socket() -> str:
    """Return the socket that ``docker`` uses, or "" for a remote daemon and for Podman's own tool."""
    async with _locks.setdefault(asyncio.get_running_loop(), asyncio.Lock()):
        settings = tuple(map(own_variable, _SETTINGS))
        found = _found.get(settings)
        if found is None or time.monotonic() >= found.until_s:
            argv = ("docker", "context", "inspect", "--format", "{{.Endpoints.docker.Host}}")
            address = ""
            with suppress(StateUnavailableError):
                address = (await tools.tool_stdout(argv, TIMEOUT_S)).strip()
            path = address.removeprefix("unix://") if address.startswith("unix://") else ""
            _found.clear()
            found = _found[settings] = _FoundSocket(path, time.monotonic() + SOCKET_KEPT_S)
        return found.path


def known_socket() -> str:
    """Return the last answer of ``local_socket`` without waiting, or "" if there is none.

    A recording and its replay get "", so that what they ask does not depend on an earlier call.
    """
    found = _found.get(tuple(map(own_variable, _SETTINGS))) if is_real() else None
    return found.path if found else ""


@asynccontextmanager
async def request(
    socket: str, path: str, query: Query | None = None, body: bytes | None = None
) -> AsyncGenerator[tuple[int, asyncio.StreamReader]]:
    """Send a GET request, or a POST request with ``body``, and yield the response's status and body.

    Without ``socket``, ``docker system dial-stdio`` connects, so that SSH and TLS work too.

    Raises:
        OSError: Docker cannot be reached, or sends no HTTP response.
    """
    values = {
        name: it if isinstance(it, str) else msgspec.json.encode(it)
        for name, it in (query or {}).items()
    }
    target = f"{path}?{urlencode(values)}" if values else path
    async with _connect(socket) if socket else _dial() as (reader, writer):
        # The connection stays open, because Docker cancels a request if it is half closed.
        writer.write(_encode_request(target, body))
        try:
            status = int((await reader.readuntil(b"\r\n\r\n"))[9:12])
        except asyncio.IncompleteReadError, asyncio.LimitOverrunError, ValueError:
            raise OSError("Docker closed the connection") from None
        yield status, reader


@asynccontextmanager
async def stream(socket: str, path: str, query: Query) -> AsyncGenerator[asyncio.StreamReader]:
    """Send a GET request, and yield the body of a successful response.

    Raises:
        FileNotFoundError: The object does not exist, or is being removed.
        OSError: Docker cannot be reached or rejects the request.
    """
    async with (
        asyncio.timeout(HEADERS_TIMEOUT_S) as limit,
        request(socket, path, query) as (status, reader),
    ):
        if status != HTTPStatus.OK:
            message = (await reader.read(200)).decode(errors="replace").strip()
            is_gone = status in (HTTPStatus.NOT_FOUND, HTTPStatus.CONFLICT)
            raise (FileNotFoundError if is_gone else OSError)(
                f"Docker responded with {status}: {message}"
            )
        limit.reschedule(None)
        yield reader


@reading("docker.get")
async def get(socket: str, path: str, query: Query, timeout_s: float = TIMEOUT_S) -> str:
    """Return the whole body of a successful GET request, or raise the errors of ``stream``."""
    try:
        async with asyncio.timeout(timeout_s), stream(socket, path, query) as reader:
            text = (await read_body(reader, MAX_BYTES)).decode(errors="replace")
    except TimeoutError:
        raise TimeoutError(f"Docker did not respond within {timeout_s:g} s") from None
    if objection := output_size_error(text):
        raise OSError(objection)
    return text


def get_pinned(
    socket: Path, target: str, max_bytes: int, timeout_s: float, deadline: float
) -> bytes:
    """Return the body of any response to a GET request, as ``request_pinned`` does."""
    return request_pinned(socket, target, max_bytes, timeout_s, deadline)[1]


def request_pinned(
    socket: Path, target: str, max_bytes: int, timeout_s: float, deadline: float
) -> tuple[bool, bytes]:
    """Return whether a GET request has succeeded, and the body. This call blocks, and needs no event loop.

    Another user may have chosen ``socket``, so it must not be a link, and it cannot be replaced
    after that check. ``timeout_s`` limits each wait, and the monotonic ``deadline`` the whole response.

    Raises:
        OSError: Docker cannot be reached, or its response is too large or too slow.
    """
    handle, data = os.open(socket, os.O_PATH | os.O_NOFOLLOW), bytearray()
    try:
        endpoint = Endpoint(path=proc_path("self", f"fd/{handle}"))
        with HOST.connect(ConnectionTest.STATUS_SOCKET, endpoint, timeout_s) as link:
            link.sendall(_encode_request(target))
            while part := link.recv(1 << 16):
                data += part
                if len(data) > max_bytes or time.monotonic() > deadline:
                    raise OSError(errno.EMSGSIZE, "Docker's response is too large or too slow")
    finally:
        os.close(handle)
    return data.startswith(b"200", 9), bytes(data.partition(b"\r\n\r\n")[2])


def _encode_request(target: str, body: bytes | None = None) -> bytes:
    head = f"{'GET' if body is None else 'POST'} {target} HTTP/1.0\r\nHost: docker\r\n"
    if body is not None:
        head += f"Content-Type: application/json\r\nContent-Length: {len(body)}\r\n"
    return f"{head}\r\n".encode() + (body or b"")


async def read_body(reader: asyncio.StreamReader, max_bytes: int) -> bytes:
    """Return a response's body, or raise ``OSError`` if it reaches ``max_bytes``."""
    try:
        await reader.readexactly(max_bytes)
    except asyncio.IncompleteReadError as end:
        return end.partial
    raise OSError(f"Docker's response is too large: {max_bytes:,} bytes or more")


@asynccontextmanager
async def _connect(
    socket: str,
) -> AsyncGenerator[tuple[asyncio.StreamReader, asyncio.StreamWriter]]:
    try:
        reader, writer = await asyncio.open_unix_connection(socket)
    except OSError as error:
        raise OSError(
            f"Cannot connect to the Docker daemon at {socket}: {error.strerror}"
        ) from None
    try:
        yield reader, writer
    finally:
        writer.transport.abort()


@asynccontextmanager
async def _dial() -> AsyncGenerator[tuple[asyncio.StreamReader, asyncio.StreamWriter]]:
    process = await asyncio.create_subprocess_exec(
        *("docker", "system", "dial-stdio"),
        stdin=asyncio.subprocess.PIPE,
        stdout=asyncio.subprocess.PIPE,
        stderr=asyncio.subprocess.DEVNULL,
        env=tools.environment(),
    )
    assert process.stdin is not None
    assert process.stdout is not None
    try:
        yield process.stdout, process.stdin
    finally:
        process.stdin.close()
        with suppress(ProcessLookupError):
            process.kill()
        await reap(process)
