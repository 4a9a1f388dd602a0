"""The relay of the actuator's sockets. Each process has a directory of its own."""

import asyncio
import random
from collections.abc import AsyncGenerator, Callable
from contextlib import AsyncExitStack
from pathlib import Path

import pytest
import pytest_asyncio

from engine.consensus.bus.server import bus_permissions
from engine.consensus.bus.subjects import matches
from engine.core.codec import encode
from engine.core.paths import DataPaths
from engine.core.process.socket_file import call_socket, serve_socket
from engine.core.signing import Ed25519Signer
from engine.server.delivery import socket_relay
from engine.server.delivery.check_socket import MAX_CLIENTS
from engine.server.delivery.socket_relay import Frame, export_sockets, mirror_sockets
from tests.memory_bus import MemoryBus
from tests.until import until

pytestmark = pytest.mark.timeout(30)
AGENTS = ("a", "b", "c", "d", "e")
SIGNER = Ed25519Signer.from_seed(b"a" * 32)


class Hosts(MemoryBus):
    """A bus with an actuator whose sockets send a greeting and then echo one line."""

    def __init__(self, directory: Path, stack: AsyncExitStack) -> None:
        super().__init__()
        self.greeting, self.callers = b"hello\n", 0
        self.replies: list[bytes] = []
        self.is_lost: Callable[[], bool] = bool
        self.tasks: list[asyncio.Task[None]] = []
        self._directory, self._stack = directory, stack

    def paths(self, name: str) -> DataPaths:
        (self._directory / name).mkdir(exist_ok=True)
        return DataPaths(self._directory / "absent", self._directory / name)

    async def publish(self, subject: str, payload: bytes) -> None:
        if subject.startswith("relay.actuator."):
            self.replies.append(payload)
            if self.is_lost():
                return
        await super().publish(subject, payload)

    async def serve(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        self.callers += 1
        writer.write(self.greeting)
        writer.write(await reader.readline())
        self.callers -= 1

    async def mirror(self, name: str, key: bytes = SIGNER.public_key) -> DataPaths:
        paths = self.paths(name)
        self.tasks.append(asyncio.create_task(mirror_sockets(paths, self, name, key)))
        await until(paths.changes_socket.exists, 5)
        return paths

    async def call(self, path: Path) -> tuple[asyncio.StreamReader, asyncio.StreamWriter]:
        await until(path.exists, 20)  # A mirror opens its sockets one after another.
        reader, writer = await call_socket(path)
        self._stack.callback(writer.close)
        return reader, writer


@pytest_asyncio.fixture
async def hosts(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> AsyncGenerator[Hosts]:
    monkeypatch.setattr(socket_relay, "HEARTBEAT_S", 0.1)
    monkeypatch.setattr(socket_relay, "SILENCE_S", 1.0)
    async with AsyncExitStack() as stack:
        hosts = Hosts(tmp_path, stack)
        own = hosts.paths("actuator")
        for path in (own.status_socket, own.diagnostics_socket, own.freeze_socket):
            await stack.enter_async_context(serve_socket(path, hosts.serve))
        hosts.tasks.append(asyncio.create_task(export_sockets(own, hosts, SIGNER, AGENTS)))
        yield hosts
        were_running = [it.cancel() for it in hosts.tasks]
        await asyncio.wait(hosts.tasks)
        assert all(were_running)


async def test_data_larger_than_a_bus_message_arrives_whole(hosts: Hosts) -> None:
    hosts.greeting, query = random.Random(1).randbytes(3 << 20), b"q" * 5_000 + b"\n"
    reader, writer = await hosts.call((await hosts.mirror("engine")).diagnostics_socket)
    writer.write(query)
    assert await reader.read() == hosts.greeting + query


async def test_a_quiet_connection_lasts_until_the_actuator_is_lost(hosts: Hosts) -> None:
    reader, _ = await hosts.call((await hosts.mirror("a")).status_socket)
    await reader.readline()
    await until(lambda: len(hosts.replies) > 15, 10)
    assert not reader.at_eof()
    hosts.is_lost = lambda: True
    assert await reader.read() == b""
    await until(lambda: hosts.callers == 0, 5)


async def test_a_socket_that_the_actuator_does_not_serve_has_no_data(hosts: Hosts) -> None:
    reader, _ = await hosts.call((await hosts.mirror("a")).checks_socket)
    assert await reader.read() == b""


async def test_nothing_is_delivered_after_a_lost_frame(hosts: Hosts) -> None:
    hosts.greeting, hosts.is_lost = bytes(200_000), lambda: len(hosts.replies) == 1
    reader, _ = await hosts.call((await hosts.mirror("a")).status_socket)
    assert await reader.read() == b""


async def test_frames_signed_with_another_key_are_ignored(hosts: Hosts) -> None:
    paths = await hosts.mirror("a", Ed25519Signer.generate().public_key)
    reader, _ = await hosts.call(paths.status_socket)
    assert await reader.read() == b""
    assert hosts.replies


async def test_the_frames_of_an_earlier_connection_are_ignored(hosts: Hosts) -> None:
    path = (await hosts.mirror("a")).status_socket
    first, _ = await hosts.call(path)
    assert await first.readline() == hosts.greeting
    earlier, hosts.is_lost = [*hosts.replies], lambda: True
    second, _ = await hosts.call(path)
    await until(lambda: hosts.callers == 2, 5)
    for payload in earlier:
        await MemoryBus.publish(hosts, "relay.actuator.a", payload)
    assert await second.read() == b""


@pytest.mark.parametrize("name", ["diag.sock", "freeze.sock", "../actuator/status.sock"])
async def test_an_agent_reaches_no_other_socket(hosts: Hosts, name: str) -> None:
    await hosts.mirror("a")
    await hosts.publish("relay.a", encode(Frame(b"1", name, 0)))
    await until(lambda: bool(hosts.replies), 5)
    assert hosts.callers == 0


async def test_a_flooding_agent_gets_only_its_share(hosts: Hosts) -> None:
    paths = await hosts.mirror("b")
    for number in range(1_000):
        await hosts.publish("relay.a", b"\xc1")
        await hosts.publish("relay.a", encode(Frame(b"%d" % number, "status.sock", 0)))
    reader, _ = await hosts.call(paths.status_socket)
    assert await reader.readline() == hosts.greeting
    assert hosts.callers == MAX_CLIENTS // 6 + 1
    assert len(hosts.replies) < 500


@pytest.mark.parametrize("client", ["a", "engine"])
def test_only_the_two_ends_may_use_a_relay_subject(client: str) -> None:
    users = bus_permissions(AGENTS, ["operator"]).items()
    for subject, sender, receiver in (
        (f"relay.{client}", client, "actuator"),
        (f"relay.actuator.{client}", "actuator", client),
    ):
        assert [n for n, it in users if any(matches(p, subject) for p in it.publish)] == [sender]
        assert [n for n, it in users if any(matches(p, subject) for p in it.subscribe)] == [
            receiver
        ]
