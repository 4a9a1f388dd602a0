"""Hostile clients for ``lab bench stream``. Usage: ``stream_hostile.py PORT``.

Fifty concurrent clients send incomplete handshakes, wrong tokens and origins, huge frames, endless
fragments, and floods of pings, commands and garbage as fast as possible. The process prints nothing
and runs until it is killed.
"""

import asyncio
import os
import random
import sys

from engine.stream.wire import BINARY, SignedCommand, StartStream, encode_message
from lab.bench.stream_server import TOKEN

CONCURRENT_CLIENTS = 50
READ_S = 0.5


def _request(token: str = TOKEN, extra: str = "") -> bytes:
    return (
        "GET / HTTP/1.1\r\nHost: 127.0.0.1\r\nUpgrade: websocket\r\nConnection: Upgrade\r\n"
        "Sec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==\r\nSec-WebSocket-Version: 13\r\n"
        f"Sec-WebSocket-Protocol: {BINARY}\r\nAuthorization: Bearer {token}\r\n{extra}\r\n"
    ).encode()


def masked(opcode: int, payload: bytes) -> bytes:
    """Build a client WebSocket frame with an all-zero mask."""
    size = len(payload)
    if size < 126:
        return bytes((opcode, 0x80 | size)) + bytes(4) + payload
    if size < 1 << 16:
        return bytes((opcode, 0xFE)) + size.to_bytes(2, "big") + bytes(4) + payload
    return bytes((opcode, 0xFF)) + size.to_bytes(8, "big") + bytes(4) + payload


_STARTED = _request() + masked(0x81, encode_message(StartStream()))
ATTACKS: dict[str, bytes] = {
    "half a request": b"GET / HTTP/1.1\r\nHost: 127",
    "a request without an end": b"GET /" + b"x" * 1_000_000,
    "a wrong token": _request("wrong"),
    "a wrong origin": _request(extra="Origin: https://evil.example\r\n"),
    "a giant frame": _request() + masked(0x82, bytes(1_000_000)),
    "a claim of a giant": _request() + b"\x82\xff" + (1 << 62).to_bytes(8, "big"),
    "fragments without an end": _request() + masked(0x01, b"") + masked(0x00, b"") * 50_000,
    "a flood of pings": _STARTED + masked(0x89, b"p" * 100) * 5_000,
    "a flood of commands": _STARTED
    + masked(0x81, encode_message(SignedCommand("c", b"x" * 1000))) * 300,
    "a flood of resyncs": _STARTED + masked(0x81, b'{"op":"resync"}') * 5_000,
    "nonsense": _request() + b"\xff" * 1000,
}
"""The bytes that each kind of hostile client sends in a single write."""


async def _attack(port: int, rng: random.Random) -> None:
    while True:
        try:
            reader, writer = await asyncio.open_connection("127.0.0.1", port)
            writer.write(rng.choice(list(ATTACKS.values())))
            async with asyncio.timeout(READ_S):
                await reader.read()
        except OSError, TimeoutError:
            pass
        else:
            writer.close()


async def main(port: int) -> None:
    """Run the hostile clients until the process is killed."""
    os.nice(19)  # Yield the shared core, so that only the server can slow the readers.
    async with asyncio.TaskGroup() as tasks:
        for number in range(CONCURRENT_CLIENTS):
            tasks.create_task(_attack(port, random.Random(number)))


if __name__ == "__main__":
    asyncio.run(main(int(sys.argv[1])))
