"""Reading and writing of the user's TOML files, with limits that keep parsing within about a second."""

import json
import os
import re
import stat
import tomllib
from collections.abc import Generator
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Any

from engine.core.codec import Malformed
from engine.core.io.bounded_files import read_bounded_text
from engine.core.io.bounded_json import gc_paused
from engine.core.io.files import PRIVATE, replace_file

BOM = "\ufeff"
MAX_BYTES = 1 << 20
"""Maximum file size: enough for 512 services with two kilobytes each, including their calls."""
MAX_PARTS = 1 << 16
"""Maximum number of tables, lists, keys and values, estimated by counting separators.

A fleet of 512 services has 40,000, and Python's parser takes about a second at this limit.
"""
MAX_DOTS = 32
"""Maximum number of dots in one key. Parsing time grows quadratically with it."""
_SEPARATORS = "=,[{."
_LONG_KEY = re.compile(
    rf"""(?:^|[\[{{,])[ \t]*+(?:(?:[\w-]++|"[^"\n]*+"|'[^'\n]*+')[ \t]*+\.[ \t]*+){{{MAX_DOTS + 1}}}""",
    re.MULTILINE,
)


def read_toml(path: Path) -> dict[str, Any]:
    """Read and parse a TOML file.

    Raises:
        OSError: The file cannot be read.
        Malformed: The file is too large or not TOML. The message gives the file, the location and the fix.
    """
    text = toml_text(path)
    try:
        return parse_toml(text)
    except Malformed as error:
        raise Malformed(f"{path}: {error}") from None


def toml_text(path: Path) -> str:
    """Return the unparsed text of a TOML file, for editing or forwarding.

    Raises:
        OSError: The file cannot be read.
        Malformed: The file is too large or is not text.
    """
    return read_bounded_text(path, MAX_BYTES, "remove what is not needed")


def replace_toml(path: Path, text: str) -> None:
    """Write settings to a private file, keeping the encoding, line endings and owner of an existing one.

    UTF-16 gets this machine's byte order.

    Raises:
        OSError: The file cannot be written.
    """
    try:
        with path.open("rb") as file:
            start, old = file.read(MAX_BYTES), path.stat()
    except FileNotFoundError:
        replace_file(path, text, mode=PRIVATE)
        return
    encoding = json.detect_encoding(start)  # This codec also writes the byte-order mark.
    styled = styled_like(text, start.decode(encoding, errors="replace"))
    replace_file(path, styled.encode(encoding), mode=PRIVATE, durable=True)
    with suppress(OSError, AttributeError), _opened(path) as descriptor:  # Windows has no owners.
        if path.parent.stat().st_uid in (0, os.geteuid()):  # Nobody else can have swapped the file.
            os.fchown(descriptor, old.st_uid, old.st_gid)
        os.fchmod(descriptor, _private_mode(old))


def make_private(path: Path) -> None:
    """Take the access to a settings file from other users, if this user may. It can hold passwords."""
    with suppress(OSError, AttributeError), _opened(path) as descriptor:
        found = os.fstat(descriptor)
        if stat.S_ISREG(found.st_mode):
            os.fchmod(descriptor, _private_mode(found))


def _private_mode(found: os.stat_result) -> int:
    """Return a mode without other users. A group keeps its access only if it was chosen to the exclusion of them."""
    return stat.S_IMODE(found.st_mode) & (0o700 if found.st_mode & 0o007 else 0o770)


@contextmanager
def _opened(path: Path) -> Generator[int]:
    # Root must not change the file to which another user's link leads.
    descriptor = os.open(path, os.O_RDONLY | os.O_NOFOLLOW | os.O_NONBLOCK)
    try:
        yield descriptor
    finally:
        os.close(descriptor)


def styled_like(text: str, original: str) -> str:
    """Return ``text`` with the byte-order mark and the line endings of ``original``."""
    plain = text.removeprefix(BOM).replace("\r\n", "\n")
    is_crlf = 2 * original.count("\r\n") > original.count("\n")
    return BOM * original.startswith(BOM) + (plain.replace("\n", "\r\n") if is_crlf else plain)


@gc_paused()
def parse_toml(text: str) -> dict[str, Any]:
    """Parse ``text`` as TOML.

    Raises:
        Malformed: The text has too many elements or is not TOML. The message gives the location.
    """
    parts = sum(map(text.count, _SEPARATORS))
    if parts > MAX_PARTS:
        raise Malformed(
            f"the file has {parts} keys and values, and the limit is {MAX_PARTS}; remove some"
        )
    if (found := _LONG_KEY.search(text)) is not None:
        line = text.count("\n", 0, found.end()) + 1
        raise Malformed(f"line {line}: a key has more than {MAX_DOTS} dots; use tables instead")
    try:
        return tomllib.loads(text)
    except (
        ValueError,
        RecursionError,
    ) as error:  # ValueError also covers a number that is too long.
        raise Malformed(f"invalid TOML: {error}; correct the syntax") from None
