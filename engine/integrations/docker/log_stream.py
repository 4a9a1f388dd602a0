"""Follows container logs through Docker's API socket, which needs no process for each log.

See https://docs.docker.com/reference/api/engine/ for the frame format.
"""

import asyncio
from collections.abc import AsyncGenerator
from contextlib import asynccontextmanager
from typing import NamedTuple
from urllib.parse import quote

import msgspec

from engine.integrations.docker import client
from engine.integrations.docker.binding import Compose, Docker
from engine.observe.host import clock
from engine.observe.telemetry.log_commands import (
    READ_BYTES,
    Argv,
    CommandOutput,
    LogOpener,
    command_output,
)
from engine.observe.telemetry.logs import LineAssembler

RESPONSE_TIMEOUT_S = 30.0
MAX_CONTAINERS = 64
"""Containers of one service that are followed at the same time."""
MAX_QUEUED_CHUNKS = 16
FRAME_HEADER_BYTES = 8
"""A frame starts with its stream's number, three zero bytes and a big-endian length."""


class _Container(msgspec.Struct, rename="pascal"):
    id: str
    state: str | dict[str, object] = ""
    """A word in a list of containers, and an object in the description of one."""

    @property
    def is_running(self) -> bool:
        state = self.state if isinstance(self.state, str) else self.state.get("Status")
        return state in ("running", "paused")


class _Actor(msgspec.Struct):
    id: str = msgspec.field(name="ID", default="")
    attributes: dict[str, str] = msgspec.field(name="Attributes", default_factory=dict)


class _Event(msgspec.Struct):
    action: str = msgspec.field(name="Action", default="")
    actor: _Actor = msgspec.field(name="Actor", default_factory=_Actor)
    time_ns: int = msgspec.field(name="timeNano", default=0)


class _Selector(NamedTuple):
    """The containers of one service: those with all ``labels``, or else the one named ``name``."""

    name: str = ""
    labels: tuple[str, ...] = ()


class DockerLogs:
    """Opens the logs of containers, through the local Docker socket if ``docker`` uses one."""

    def opener(self, binding: Docker | Compose | str, argv: Argv) -> LogOpener:
        """Return a function that opens the log of a service or a container.

        Without a local Docker socket, that function runs the command ``argv`` instead.
        """
        if isinstance(binding, Compose):
            labels = (f"project={binding.project}", f"service={binding.service}", "oneoff=False")
            selector = _Selector(labels=tuple(f"com.docker.compose.{it}" for it in labels))
        else:
            selector = _Selector(binding if isinstance(binding, str) else binding.container)

        @asynccontextmanager
        async def opened(since_s: int) -> AsyncGenerator[CommandOutput]:
            socket = await client.local_socket()
            if not socket:
                async with command_output(argv(since_s)) as output:
                    yield output
                return
            stream = _ServiceLog(socket, selector, since_s)
            try:
                yield stream
            finally:
                await stream.close()

        return opened


class _ServiceLog:
    """The merged lines of all containers of one service, including those that start later."""

    def __init__(self, socket: str, selector: _Selector, since_s: int) -> None:
        self._socket = socket
        self._selector = selector
        self._chunks: asyncio.Queue[bytes | OSError] = asyncio.Queue(MAX_QUEUED_CHUNKS)
        self._readers: set[asyncio.Task[None]] = set()
        self._watch_task = asyncio.create_task(self._watch(since_s))

    async def read(self, _max_bytes: int, /) -> bytes:
        """Return the next complete lines.

        Raises:
            OSError: Docker has closed the connection or rejected a request.
        """
        chunk = await self._chunks.get()
        if isinstance(chunk, OSError):
            raise chunk
        return chunk

    async def close(self) -> None:
        """Close all connections."""
        tasks = [self._watch_task, *self._readers]
        for task in tasks:
            task.cancel()
        await asyncio.wait(tasks)

    async def _watch(self, since_s: int) -> None:
        try:
            await self._follow_containers(since_s)
            reason = "Docker closed the connection"
        except (OSError, ValueError) as error:
            reason = str(error) or "Docker does not respond"
        await self._chunks.put(OSError(reason))

    async def _follow_containers(self, since_s: int) -> None:
        name, labels = self._selector
        opened_ns = since_s * 10**9 or clock.time_ns()
        wanted = {"label": labels} if labels else {"container": (name,)}
        filters = {"type": ("container",), "event": ("start", "die", "destroy"), **wanted}
        # Subscribe before listing, so that no container starts unnoticed in between.
        async with client.stream(self._socket, "/events", {"filters": filters}) as events:
            running, ended_ns = set[str](), dict[str, int]()
            for container in await self._list():
                if container.is_running:
                    running.add(container.id)
                if container.is_running or since_s:
                    self._follow(container.id, opened_ns if since_s else 0)
            while line := await events.readline():
                event = msgspec.json.decode(line, type=_Event)
                actor = event.actor
                # Docker's filter also matches the names that merely start with the given one.
                if name and actor.attributes.get("name") != name and not actor.id.startswith(name):
                    continue
                if event.action == "destroy":
                    ended_ns.pop(actor.id, None)
                elif event.action != "start":
                    running.discard(actor.id)
                    ended_ns[actor.id] = event.time_ns
                elif actor.id not in running:
                    running.add(actor.id)
                    self._follow(actor.id, ended_ns.get(actor.id, opened_ns))

    async def _list(self) -> list[_Container]:
        name, labels = self._selector
        path = f"/containers/{quote(name, safe='')}/json" if name else "/containers/json"
        query: client.Query = {} if name else {"all": "1", "filters": {"label": labels}}
        body = await client.get(self._socket, path, query, RESPONSE_TIMEOUT_S)
        if name:
            return [msgspec.json.decode(body, type=_Container)]
        return msgspec.json.decode(body, type=list[_Container])

    def _follow(self, container: str, since_ns: int) -> None:
        if len(self._readers) < MAX_CONTAINERS:
            task = asyncio.create_task(self._read_container(container, since_ns))
            self._readers.add(task)
            task.add_done_callback(self._readers.discard)

    async def _read_container(self, container: str, since_ns: int) -> None:
        query = {"follow": "1", "stdout": "1", "stderr": "1"}
        seconds, nanoseconds = divmod(since_ns, 10**9)
        query |= {"since": f"{seconds}.{nanoseconds:09}"} if since_ns else {"tail": "0"}
        frames, lines = FrameDecoder(), LineAssembler()
        try:
            async with client.stream(
                self._socket, f"/containers/{quote(container)}/logs", query
            ) as output:
                while chunk := await output.read(READ_BYTES):
                    if found := lines.feed(frames.feed(chunk)):
                        await self._chunks.put(b"\n".join((*found, b"")))
            if unfinished := b"".join(lines.feed(b"\n")):
                await self._chunks.put(unfinished + b"\n")
        except FileNotFoundError:
            pass  # The container was removed.
        except OSError as error:
            await self._chunks.put(OSError(str(error) or "Docker does not respond"))


class FrameDecoder:
    """A decoder that removes Docker's frame headers from a log stream.

    The log of a container with a terminal has no such headers.
    """

    def __init__(self) -> None:
        self._is_framed: bool | None = None
        self._header = b""
        self._left = 0

    def feed(self, chunk: bytes) -> bytes:
        """Return the output in the next part of the stream, which must not be empty."""
        if self._is_framed is None:
            self._is_framed = chunk[0] <= 3
        if not self._is_framed:
            return chunk
        chunk, parts, at = self._header + chunk, [], 0
        while True:
            parts.append(chunk[at : at + self._left])
            at, self._left = at + len(parts[-1]), self._left - len(parts[-1])
            if self._left or len(chunk) - at < FRAME_HEADER_BYTES:
                self._header = chunk[at:]
                return b"".join(parts)
            self._left = int.from_bytes(chunk[at + 4 : at + FRAME_HEADER_BYTES])
            at += FRAME_HEADER_BYTES


def _opener(binding: Docker | Compose, argv: Argv, _chosen: object) -> LogOpener:
    return DockerLogs().opener(binding, argv)


LOG_STREAM = _opener
