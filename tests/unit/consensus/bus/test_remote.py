"""Remote clients stay connected to the bus while its servers change."""

import asyncio
from contextlib import AsyncExitStack
from pathlib import Path
from socket import create_server

import msgspec
import pytest
from structlog.testing import capture_logs

from engine.consensus.bus.nats import BusCredential, NatsBus
from engine.consensus.bus.nkey import BusKey
from engine.consensus.bus.remote import (
    RemoteBusConfig,
    RemoteBusMember,
    RemoteBusServer,
    write_remote_bus,
)
from engine.consensus.bus.server import own_server, prepare
from engine.core.io.files import PRIVATE, replace_file
from engine.core.paths import DataPaths
from engine.core.types import EnrolledRole
from tests.until import until


def free_address() -> str:
    with create_server(("127.0.0.1", 0)) as probe:
        return f"127.0.0.1:{probe.getsockname()[1]}"


class Machine:
    """A machine with its own bus server, which ``db1`` connects to with ``key``."""

    def __init__(self, directory: Path, key: BusKey) -> None:
        self.paths = DataPaths(directory).make()
        self.server: RemoteBusServer = own_server(self.paths, free_address())
        write_remote_bus(
            self.paths,
            RemoteBusConfig(
                (self.server,), {"db1": RemoteBusMember(key.public, EnrolledRole.EXECUTOR)}
            ),
        )

    async def serve(self, until_then: AsyncExitStack) -> asyncio.subprocess.Process:
        prepared = prepare(self.paths, ["detection-1"])
        process = await asyncio.create_subprocess_exec(
            *prepared.argv, stderr=asyncio.subprocess.DEVNULL
        )

        async def end() -> None:
            if process.returncode is None:
                process.kill()
            await process.wait()

        until_then.push_async_callback(end)
        await prepared.wait_ready()
        return process


# The library uses an aiohttp parameter that newer aiohttp releases deprecate.
@pytest.mark.filterwarnings("ignore:parameter 'timeout':DeprecationWarning")
@pytest.mark.timeout(60)
async def test_a_client_that_loses_its_only_server_connects_to_one_added_since(
    tmp_path: Path,
) -> None:
    credential = tmp_path / "db1.json"
    key = BusKey(credential.with_suffix(".key"))
    first, second = (Machine(tmp_path / name, key) for name in ("first", "second"))

    def write_down(*machines: Machine) -> None:
        far = RemoteBusConfig(tuple(it.server for it in machines))
        known = BusCredential(",".join(far.urls), "db1", "", far.certificates)
        replace_file(credential, msgspec.json.encode(known), mode=PRIVATE)

    async with AsyncExitStack() as stack:
        process = await first.serve(stack)
        write_down(first)
        bus = await NatsBus.connect(credential)
        stack.push_async_callback(bus.close)
        process.kill()
        await until(lambda: not bus.connected)

        await second.serve(stack)
        write_down(first, second)

        await until(lambda: bus.connected, 10)


async def node_connection(tmp_path: Path, stack: AsyncExitStack) -> NatsBus:
    """Return a node's connection whose only server has just stopped."""
    credential = tmp_path / "db1.json"
    machine = Machine(tmp_path / "engine", BusKey(credential.with_suffix(".key")))
    far = RemoteBusConfig((machine.server,))
    known = BusCredential(far.urls[0], "db1", "", far.certificates)
    replace_file(credential, msgspec.json.encode(known), mode=PRIVATE)
    process = await machine.serve(stack)
    bus = await NatsBus.connect(credential)
    stack.push_async_callback(bus.close)
    await bus.subscribe("news.*", lambda *_: None)
    process.kill()
    await process.wait()
    await until(lambda: not bus.connected)
    return bus


@pytest.mark.filterwarnings("ignore:parameter 'timeout':DeprecationWarning")
@pytest.mark.timeout(60)
async def test_closing_with_unsent_messages_while_the_server_restarts(tmp_path: Path) -> None:
    before = asyncio.all_tasks()
    async with AsyncExitStack() as stack:
        with capture_logs() as logged:
            bus = await node_connection(tmp_path, stack)
            await until(lambda: any("connect" in it.get("why", "") for it in logged))
        await bus.publish("seen.db1", b"unsent")

        await bus.close()

    await until(lambda: asyncio.all_tasks() == before)
    assert not any("object at 0x" in it.get("why", "") for it in logged)
