"""Lists a database's schema as text in which only deliberate changes show. No I/O."""

import hashlib
import re
from collections.abc import Iterable

from engine.observe.changes.observer import MAX_CONTENT_BYTES

_TEMPORARY = re.compile(r"(?i)(?:^|\.)(?:#sql|te?mp_|_.*_(?:new|old|gho|ghc|del)$)|_te?mp$")
"""Scratch tables, and the copies that online schema changes make."""
_DATED = re.compile(r"(?i)_[py]?(?:19|20)\d\d(?:[_m]?\d\d){1,3}$")
"""Tables that are created for each day or month, like partitions."""


def format_schema(rows: Iterable[tuple[str, str]]) -> bytes:
    """Return one line for each table and definition, sorted, without scratch and dated tables."""
    lines = {
        f"{table}: {' '.join(definition.split())}\n"
        for table, definition in rows
        if not (_TEMPORARY.search(table) or _DATED.search(table))
    }
    content = "".join(sorted(lines)).encode(errors="replace")
    if len(content) <= MAX_CONTENT_BYTES:
        return content
    shown = content[: content.rfind(b"\n", 0, MAX_CONTENT_BYTES - 200) + 1]
    rest = hashlib.sha256(content[len(shown) :]).hexdigest()[:16]
    return shown + f"further definitions, with the digest {rest}\n".encode()
