"""A process that is stopped together with its bus servers must exit."""

import asyncio

import pytest

from engine.consensus.bus.nats import NatsBus
from engine.consensus.bus.nkey import BusKey

SERVERS = 3


async def handshake(writers, reader, writer):
    """Implement just enough of the NATS protocol for a client to connect."""
    writers.append(writer)
    writer.write(b'INFO {"max_payload": 1048576}\r\n')
    while line := await reader.readline():
        if line.startswith(b"PING"):
            writer.write(b"PONG\r\n")


@pytest.mark.parametrize("turns", range(4, 24))
async def test_no_task_outlives_a_close_at_any_moment_of_the_reconnect(tmp_path, turns):
    writers = []
    servers = [
        await asyncio.start_server(lambda *ends: handshake(writers, *ends), "127.0.0.1", 0)
        for _ in range(SERVERS)
    ]
    urls = [f"nats://127.0.0.1:{it.sockets[0].getsockname()[1]}" for it in servers]
    bus = await NatsBus.enter(urls, "agent", BusKey(tmp_path / "key"))
    for it in (*servers, *writers):
        it.close()
    for _ in range(turns):
        await asyncio.sleep(0)

    await bus.close()

    left = [it for it in asyncio.all_tasks() if it.get_coro().__qualname__.startswith("Client.")]
    for task in left:
        while not task.done():
            task.cancel()
            await asyncio.sleep(0.01)
    assert not left
