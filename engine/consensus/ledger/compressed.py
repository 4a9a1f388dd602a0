"""Compression of stored data, and decompression with a size limit."""

import zlib
from typing import BinaryIO

from engine.core.codec import Malformed

MAX_STATE_BYTES = 16 << 20
"""Size limit for a state snapshot. With 4,096 signatures and 80 full incidents, it is a few megabytes."""
CHUNK_BYTES = 1 << 16


def compress_bytes(data: bytes) -> bytes:
    """Compress ``data`` with zlib."""
    return zlib.compress(data)


def decompress_bounded(data: bytes, max_bytes: int = MAX_STATE_BYTES) -> bytes:
    """Decompress ``data``, with a limit in bytes on the size of the result.

    Raises:
        Malformed: The data is corrupt, truncated or too large.
    """
    reader = zlib.decompressobj()
    try:
        found = reader.decompress(data, max_bytes)
        # Output of exactly ``max_bytes`` bytes may leave the end-of-stream marker unread.
        if not reader.eof and reader.decompress(reader.unconsumed_tail, 1):
            raise _too_long(max_bytes)
    except zlib.error as error:
        raise Malformed(str(error)) from None
    if not reader.eof or reader.unused_data:
        raise Malformed("the data is truncated")
    return found


def _too_long(max_bytes: int) -> Malformed:
    return Malformed(f"the decompressed data exceeds the limit of {max_bytes >> 20} MiB")


class BoundedDecompressor:
    """Decompresses a file as a stream, up to a size limit."""

    def __init__(self, file: BinaryIO, max_bytes: int) -> None:
        """Prepare to decompress ``file``, with a limit on the number of uncompressed bytes."""
        self._file = file
        self._reader = zlib.decompressobj()
        self._ready, self._at = b"", 0
        self._max_bytes = self._room = max_bytes

    def take(self, size: int) -> bytes:
        """Return the next ``size`` uncompressed bytes.

        Raises:
            Malformed: The data is corrupt, truncated or too large.
        """
        self._room -= size
        if self._room < 0:
            raise _too_long(self._max_bytes)
        found = self._ready[self._at : self._at + size]
        self._at += size
        if len(found) == size:
            return found
        parts, missing = [found], size - len(found)
        while missing:
            self._ready = self._next()
            if not self._ready:
                raise Malformed("the data is truncated")
            parts.append(self._ready[:missing])
            self._at = missing
            missing -= len(parts[-1])
        return b"".join(parts)

    def _next(self) -> bytes:
        """Return the next uncompressed chunk, or empty bytes at the end."""
        piece = b""
        try:
            while not piece and not self._reader.eof:
                packed = self._reader.unconsumed_tail or self._file.read(CHUNK_BYTES)
                piece = self._reader.decompress(packed, CHUNK_BYTES)
                if not piece and not packed:
                    break
        except zlib.error as error:
            raise Malformed(str(error)) from None
        return piece

    def end(self) -> None:
        """Check that all data was consumed.

        Raises:
            Malformed: There is trailing data, or the stream is truncated.
        """
        if self._at < len(self._ready) or self._next():
            raise Malformed("there is extra data after the last entry")
        if not self._reader.eof or self._reader.unused_data or self._file.read(1):
            raise Malformed("the data is truncated")
