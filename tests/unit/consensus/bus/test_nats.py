"""An abandoned connection attempt is closed at any stage of the handshake."""

import asyncio
from contextlib import suppress
from pathlib import Path

from engine.consensus.bus.nats import NatsBus
from engine.consensus.bus.nats_client import NatsClient
from engine.consensus.bus.nkey import BusKey
from tests.until import until

INFO = b'INFO {"server_id":"s","version":"2.10","proto":1,"max_payload":1048576,"nonce":"n"}\r\n'


async def test_cancelling_a_connect_at_any_moment_leaves_no_connection_open(
    tmp_path: Path,
) -> None:
    key = BusKey(tmp_path / "key")
    here: set[asyncio.StreamWriter] = set()

    async def refuse(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        """Reject every key and leave it to the client to close the connection."""
        here.add(writer)
        with suppress(ConnectionError):
            writer.write(INFO)
            await reader.readline()
            writer.write(b"-ERR 'Authorization Violation'\r\n")
            await reader.read()
        here.remove(writer)
        writer.close()

    async with await asyncio.start_server(refuse, "127.0.0.1") as server:
        host, port = server.sockets[0].getsockname()
        for turns in range(40):
            entering = asyncio.create_task(NatsBus.enter([f"nats://{host}:{port}"], "agent-1", key))
            for _ in range(turns):
                await asyncio.sleep(0)
            entering.cancel()
            await asyncio.wait({entering})
            await until(lambda: not here, 2)


async def test_a_reconnect_whose_handshake_fails_leaves_no_connection_open():
    accepted, here = [], set()

    async def accept_only_the_first(reader, writer):
        accepted.append(writer)
        here.add(writer)
        try:
            with suppress(ConnectionError):
                if len(accepted) == 1:
                    writer.write(INFO)
                    await reader.readuntil(b"PING\r\n")
                    writer.write(b"PONG\r\n")
                else:
                    writer.write(b"starting\r\n")
                    await reader.read()
        finally:
            here.remove(writer)
            writer.close()

    async with await asyncio.start_server(accept_only_the_first, "127.0.0.1") as server:
        host, port = server.sockets[0].getsockname()
        client = NatsClient()
        await client.connect(
            f"nats://{host}:{port}", reconnect_time_wait=0.05, max_reconnect_attempts=-1
        )
        await until(lambda: len(accepted) >= 4)
        await client.close()
        await until(lambda: not here)
