"""An abandoned connection attempt is closed at any stage of the handshake."""

import asyncio
from contextlib import suppress
from pathlib import Path

from engine.consensus.bus.nats import NatsBus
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
