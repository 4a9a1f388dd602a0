"""Direct HTTP requests for health checks and probes, without proxy, connection pool or retry."""

import asyncio

from chaos.fleet.wiring import LOOPBACK

MAX_HEAD_BYTES = 16 * 1024
MAX_PAGE_BYTES = 64 * 1024


async def get_status(
    port: int, target: str, *, request_id: str = "", timeout_s: float = 1.0
) -> int:
    """Send ``GET target`` and return the HTTP status code.

    Raises:
        OSError: The connection was refused, reset or timed out (``TimeoutError``), or the response
            is not HTTP.
    """
    extra = f"X-Request-Id: {request_id}\r\n" if request_id else ""
    head = f"GET {target} HTTP/1.1\r\nHost: {LOOPBACK}\r\n{extra}Connection: close\r\n\r\n"
    async with asyncio.timeout(timeout_s):
        reader, writer = await asyncio.open_connection(LOOPBACK, port, limit=MAX_HEAD_BYTES)
        try:
            writer.write(head.encode())
            line = await reader.readline()
        except ValueError:
            raise ConnectionError("the HTTP status line is too long") from None
        finally:
            writer.close()
    parts = line.split(b" ", 2)
    if len(parts) < 2 or not parts[0].startswith(b"HTTP/1.") or not parts[1].isdigit():
        raise ConnectionError("not an HTTP response")
    return int(parts[1])


async def get_body(port: int, target: str, *, timeout_s: float = 1.0) -> bytes:
    """Send ``GET target`` and return the response body, up to ``MAX_PAGE_BYTES``.

    Raises:
        OSError: The connection was refused, reset or timed out (``TimeoutError``).
    """
    head = f"GET {target} HTTP/1.0\r\nHost: {LOOPBACK}\r\n\r\n"
    async with asyncio.timeout(timeout_s):
        reader, writer = await asyncio.open_connection(LOOPBACK, port)
        try:
            writer.write(head.encode())
            answer = b""
            while len(answer) < MAX_PAGE_BYTES and (data := await reader.read(MAX_PAGE_BYTES)):
                answer += data
        finally:
            writer.close()
    return answer.partition(b"\r\n\r\n")[2]


async def is_listening(port: int, timeout_s: float = 1.0) -> bool:
    """Check whether ``port`` accepts connections.

    Raises:
        TimeoutError: The connection was neither accepted nor refused in time.
    """
    async with asyncio.timeout(timeout_s):
        try:
            _, writer = await asyncio.open_connection(LOOPBACK, port)
        except ConnectionRefusedError:
            return False
    writer.close()
    return True
