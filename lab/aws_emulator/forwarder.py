"""A TCP forwarder that runs as an ECS task and replaces Systems Manager port forwarding.

Usage: ``python -m lab.aws_emulator.forwarder FROM TO``, both as ``HOST:PORT``. It listens at the
client's end of the tunnel, which is on the same machine.
"""

import asyncio
import sys
from contextlib import suppress

CHUNK_BYTES = 1 << 16


async def _copy_stream(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
    """Copy bytes from ``reader`` to ``writer`` until the stream ends."""
    with suppress(OSError):
        while piece := await reader.read(CHUNK_BYTES):
            writer.write(piece)
            await writer.drain()
    writer.close()


async def forward(listen: tuple[str, int], to: tuple[str, int]) -> None:
    """Forward every connection until cancelled."""

    async def connected(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        try:
            there, back = await asyncio.open_connection(*to)
        except OSError as error:
            sys.stderr.write(f"{to[0]}:{to[1]}: {error}\n")
            writer.close()
            return
        await asyncio.gather(_copy_stream(reader, back), _copy_stream(there, writer))

    server = await asyncio.start_server(connected, *listen)
    async with server:
        await server.serve_forever()


def _address(text: str) -> tuple[str, int]:
    host, _, port = text.rpartition(":")
    return host, int(port)


if __name__ == "__main__":
    asyncio.run(forward(_address(sys.argv[1]), _address(sys.argv[2])))
