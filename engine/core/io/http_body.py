"""Reading of a whole HTTP response body, up to a size limit.

A single ``read`` call is not enough, because it returns only the bytes that have arrived so far.
"""

from typing import Protocol


class AsyncByteStream(Protocol):
    """A stream that is read in chunks, as in asyncio or aiohttp."""

    async def read(self, n: int = -1, /) -> bytes:
        """Return up to ``n`` bytes as soon as any are available, or empty bytes at the end."""
        ...


async def read_up_to(max_bytes: int, pieces: AsyncByteStream) -> bytes:
    """Read the stream to its end, or until the given maximum number of bytes has been read."""
    whole = bytearray()
    while len(whole) < max_bytes and (piece := await pieces.read(max_bytes - len(whole))):
        whole += piece
    return bytes(whole)
