"""Detection of a log file's encoding, and conversion to UTF-8. No I/O.

Windows programs write UTF-16 (SQL Server's errorlog, PowerShell redirection), usually with a
byte-order mark (Unicode Standard 23.8).
"""

import codecs

HEAD_BYTES = 4
"""Number of bytes at the start of a file that are needed to detect its encoding."""
UTF_8 = "utf-8"
_MARKS = (
    (codecs.BOM_UTF32_LE, "utf-32-le"),
    (codecs.BOM_UTF32_BE, "utf-32-be"),
    (codecs.BOM_UTF16_LE, "utf-16-le"),
    (codecs.BOM_UTF16_BE, "utf-16-be"),
)
_WIDTHS = {UTF_8: 1, "utf-16-le": 2, "utf-16-be": 2, "utf-32-le": 4, "utf-32-be": 4}


def encoding_of(head: bytes) -> str | None:
    """Return the encoding of a file that starts with ``head``, or None if more bytes are needed."""
    is_wide = head[:1] in {b"\xff", b"\xfe"} or 0 in head
    if len(head) < 2 or (is_wide and len(head) < HEAD_BYTES):
        return None
    for mark, encoding in _MARKS:
        if head.startswith(mark):
            return encoding
    # No byte-order mark: in UTF-16, every other byte of Latin text is 0.
    empty = [byte == 0 for byte in head]
    if empty == [False, True, False, True]:
        return "utf-16-le"
    return "utf-16-be" if empty == [True, False, True, False] else UTF_8


class Utf8Transcoder:
    """Converts a file's contents to UTF-8, chunk by chunk."""

    def __init__(self, encoding: str) -> None:
        """Create a converter. Input must start at a character boundary."""
        self.width = _WIDTHS[encoding]
        """Size of a code unit in bytes. Read offsets must be a multiple of it."""
        self._encoding = encoding
        self.restart()

    def restart(self) -> None:
        """Discard any partial character, after part of the file was skipped."""
        self._decoder = codecs.getincrementaldecoder(self._encoding)(errors="replace")

    def in_utf8(self, chunk: bytes) -> bytes:
        """Convert ``chunk`` to UTF-8. A partial character at its end is kept for the next chunk."""
        return chunk if self._encoding == UTF_8 else self._decoder.decode(chunk).encode()


__all__ = ["HEAD_BYTES", "UTF_8", "Utf8Transcoder", "encoding_of"]
