"""Conversion of a log file to UTF-8. No I/O.

Windows programs write UTF-16 with a byte-order mark (SQL Server's errorlog, PowerShell redirection).
"""

import webencodings

HEAD_BYTES = 2
"""The length of UTF-16's byte-order mark."""


class Utf8Transcoder:
    """Converts a file's contents to UTF-8, chunk by chunk."""

    def __init__(self, head: bytes) -> None:
        """Create a converter for the file that starts with ``head``, wherever reading begins."""
        _, self._encoding = webencodings.decode(head, "utf-8")
        self.width = 1 if self._encoding is webencodings.UTF8 else 2
        """Size of a code unit in bytes. Read offsets must be a multiple of it."""
        self.restart()

    def restart(self) -> None:
        """Discard any partial character, after part of the file was skipped."""
        self._decoder = self._encoding.codec_info.incrementaldecoder("replace")

    def in_utf8(self, chunk: bytes) -> bytes:
        """Convert ``chunk`` to UTF-8. A partial character at its end is kept for the next chunk."""
        return chunk if self.width == 1 else self._decoder.decode(chunk).encode()
