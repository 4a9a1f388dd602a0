"""Conversion of a log file to UTF-8. No I/O.

Windows programs write UTF-16 with a byte-order mark (SQL Server's errorlog, PowerShell redirection).
"""

import codecs
import json

HEAD_BYTES = 4
"""The length of the longest byte-order mark."""


class Utf8Transcoder:
    """Converts a file's contents to UTF-8, chunk by chunk."""

    def __init__(self, head: bytes) -> None:
        """Create a converter for the file that starts with ``head``, wherever reading begins."""
        # Other zeros are a stray byte, or the hole of a log that was truncated under its writer.
        is_wide = head[0] >= 0xFE or head.count(0) == 2
        encoding = json.detect_encoding(head) if is_wide else "utf-8"
        self._decoder = codecs.getincrementaldecoder(encoding)("replace")
        self._decoder.decode(head)
        _, self._byte_order = self._decoder.getstate()
        self.width = len("ab".encode(encoding)) - len("a".encode(encoding))
        """Size of a code unit in bytes. Read offsets must be a multiple of it."""
        self.restart()

    def restart(self) -> None:
        """Discard any partial character, after part of the file was skipped."""
        self._decoder.setstate((b"", self._byte_order))

    def in_utf8(self, chunk: bytes) -> bytes:
        """Convert ``chunk`` to UTF-8. A partial character at its end is kept for the next chunk."""
        return chunk if self.width == 1 else self._decoder.decode(chunk).encode()
