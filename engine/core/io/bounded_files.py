"""Reading of untrusted files with a size limit."""

import json
from pathlib import Path

from engine.core.codec import Malformed
from engine.core.io.shared_files import open_file
from engine.core.quantities import format_size

STATE_BYTES = 16 << 20
"""Size limit for the state files that our processes share. The largest of them fits."""


def read_bounded_bytes(path: Path, max_bytes: int, remedy: str) -> bytes:
    """Read a file, up to the given size limit in bytes. Reading stops just past that limit.

    Raises:
        OSError: The file cannot be read.
        Malformed: The file is too large. The message gives the file, the limit and the given fix.
    """
    with open_file(path) as file:
        data = file.read(max_bytes + 1)
    if len(data) > max_bytes:
        raise Malformed(f"{path}: the file is larger than {format_size(max_bytes)}; {remedy}")
    return data


def read_bounded_text(path: Path, max_bytes: int, remedy: str) -> str:
    """Read a text file up to a size limit in bytes, and normalize line endings.

    The file is UTF-8, UTF-16 or UTF-32, with or without a byte-order mark.

    Raises:
        OSError: The file cannot be read.
        Malformed: The file is too large or not Unicode text. The message gives the file and the fix.
    """
    data = read_bounded_bytes(path, max_bytes, remedy)
    try:
        return unicode_text(data)
    except Malformed as error:
        raise Malformed(f"{path}: {error}") from None


def unicode_text(data: bytes) -> str:
    """Decode a file's content, and normalize its line endings.

    Raises:
        Malformed: The content is not Unicode text. The message gives the line and the fix.
    """
    try:
        text = data.decode(json.detect_encoding(data))
    except UnicodeDecodeError as error:
        line = error.object.count(b"\n", 0, error.start) + 1
        raise Malformed(
            f"line {line} is not valid {error.encoding.upper()}. Save the file as UTF-8."
        ) from None
    return text.replace("\r\n", "\n")
