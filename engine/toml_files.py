"""TOML that people write, within what its reader takes in a second."""

import re
import stat
import tomllib
from pathlib import Path
from typing import Any

from engine.bounded_files import text_in
from engine.bounded_json import uncollected
from engine.codec import Malformed
from engine.files import replace_file
from engine.text_encoding import encoding_of

BOM = "\ufeff"
MAX_BYTES = 1 << 20
"""A fleet of 512 services, with two kilobytes for each and its calls."""
MAX_PARTS = 1 << 16
"""Tables, lists, keys and values, told by the signs between them. That fleet has 40,000, and Python's reader
takes a second for these."""
MAX_DOTS = 32
"""Of one key: the reader's time grows with the square of them."""
_SIGNS = "=,[{."
_LONG_KEY = re.compile(
    rf"""(?:^|[\[{{,])[ \t]*+(?:(?:[\w-]++|"[^"\n]*+"|'[^'\n]*+')[ \t]*+\.[ \t]*+){{{MAX_DOTS + 1}}}""",
    re.MULTILINE,
)


def tables_in(path: Path) -> dict[str, Any]:
    """What a TOML file holds.

    Raises:
        OSError: it cannot be read.
        Malformed: it is too long, or no TOML; names the file, the place and the remedy.
    """
    text = toml_text(path)
    try:
        return parsed(text)
    except Malformed as error:
        raise Malformed(f"{path}: {error}") from None


def toml_text(path: Path) -> str:
    """A TOML file as it was written, to be changed or passed on.

    Raises:
        OSError: it cannot be read.
        Malformed: it is too long, or no text.
    """
    return text_in(path, MAX_BYTES, "leave out what is not needed")


def replace_toml(path: Path, text: str) -> None:
    """Write ``text`` to ``path``, keeping the encoding, line endings and permissions of an existing file.

    Raises:
        OSError: it cannot be written.
    """
    try:
        with path.open("rb") as file:
            start, mode = file.read(MAX_BYTES), stat.S_IMODE(path.stat().st_mode)
    except FileNotFoundError:
        replace_file(path, text)
        return
    encoding = encoding_of(start)  # Its codec writes the byte-order mark.
    styled = styled_like(text, start.decode(encoding, errors="replace"))
    replace_file(path, styled.encode(encoding), mode=mode)


def styled_like(text: str, original: str) -> str:
    """Return ``text`` with the byte-order mark and the line endings of ``original``."""
    plain = text.removeprefix(BOM).replace("\r\n", "\n")
    is_crlf = 2 * original.count("\r\n") > original.count("\n")
    return BOM * original.startswith(BOM) + (plain.replace("\n", "\r\n") if is_crlf else plain)


@uncollected()
def parsed(text: str) -> dict[str, Any]:
    """What ``text`` says in TOML.

    Raises:
        Malformed: it has too many parts, or is no TOML; says where.
    """
    parts = sum(map(text.count, _SIGNS))
    if parts > MAX_PARTS:
        raise Malformed(f"{parts} keys and values; {MAX_PARTS} are read: leave some out")
    if (found := _LONG_KEY.search(text)) is not None:
        line = text.count("\n", 0, found.end()) + 1
        raise Malformed(f"line {line}: a key with over {MAX_DOTS} dots; write tables instead")
    try:
        return tomllib.loads(text)
    except (ValueError, RecursionError) as error:  # Also for a number that is too long.
        raise Malformed(f"no TOML: {error}; write it anew") from None
