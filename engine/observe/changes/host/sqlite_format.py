"""Reads the schema from the pages of a SQLite file (https://sqlite.org/fileformat2.html). No I/O.

The library would take locks, which can fail the application's writes, and create files beside it.
"""

import hashlib
import re
from collections.abc import Callable, Iterable, Iterator
from itertools import islice

MAGIC = b"SQLite format 3\0"
SUFFIXES = (".sqlite", ".sqlite3", ".db", ".db3")
MAX_NAMES = 32
MAX_SCHEMA_BYTES = 8 << 20
"""A schema of several thousand tables fits. The limit also ends a cycle of pages."""
MAX_OBJECTS = 8_000
MAX_NAME_CHARS = 80
_INTERIOR, _LEAF = 5, 13
_ENCODINGS = {2: "utf-16-le", 3: "utf-16-be"}
_WORD = re.compile(r"[\w./@+-]+")

PageReader = Callable[[int], bytes]


def database_names(texts: Iterable[str]) -> list[str]:
    """Return the paths in commands and settings that are named like a SQLite file."""
    likely = (it for it in texts if ".db" in it or ".sqlite" in it)
    words = (it for text in likely for it in _WORD.findall(text) if it.endswith(SUFFIXES))
    # Frameworks disagree on whether the path in sqlite:///a.db is relative.
    return [
        name
        for it in islice(words, MAX_NAMES)
        for name in ((it.lstrip("/"), f"/{it.lstrip('/')}") if it.startswith("//") else (it,))
    ]


def page_size(header: bytes) -> int:
    """Return the page size of a database, or 0 if ``header`` is not the start of one."""
    size = int.from_bytes(header[16:18]) if header.startswith(MAGIC) else 0
    return 65_536 if size == 1 else size if size >= 512 else 0


def schema_version(first_page: bytes) -> bytes:
    """Return a value that differs after each change of the schema, and after ``VACUUM``."""
    return first_page[40:44]


def describe_schema(read_page: PageReader) -> bytes:
    """Return one line for each table, index, view and trigger, with a digest of its definition.

    Raises:
        ValueError: The pages are inconsistent or the schema is too large.
    """
    left = MAX_SCHEMA_BYTES

    def limited(number: int) -> bytes:
        nonlocal left
        page = read_page(number) if number else b""
        left -= len(page)
        if left < 0 or len(page) < 512:
            raise ValueError("the schema is incomplete or too large")
        return page

    first, lines = limited(1), list[str]()
    encoding = _ENCODINGS.get(first[59], "utf-8")
    try:
        for row in islice(_rows(limited, len(first) - first[20]), MAX_OBJECTS):
            kind, name, _, _, sql = (it.decode(encoding, "replace") for it in _columns(row))
            if not name.startswith("sqlite_"):
                digest = hashlib.sha256(sql.encode()).hexdigest()[:8]
                lines.append(f"{kind[:8]} {name[:MAX_NAME_CHARS]} ({digest})\n")
    except IndexError:
        raise ValueError("a page of the schema is damaged") from None
    return "".join(sorted(lines)).encode()


def _rows(read_page: PageReader, usable: int) -> Iterator[bytes]:
    pending = [1]
    while pending:
        number = pending.pop()
        page, start = read_page(number), 100 if number == 1 else 0
        pointers = start + (12 if page[start] == _INTERIOR else 8)
        end = pointers + 2 * int.from_bytes(page[start + 3 : start + 5])
        if page[start] not in (_INTERIOR, _LEAF) or end > len(page) or len(pending) > MAX_OBJECTS:
            raise ValueError("a page of the schema is damaged")
        cells = [int.from_bytes(page[at : at + 2]) for at in range(pointers, end, 2)]
        if page[start] == _INTERIOR:
            pending += (int.from_bytes(page[at : at + 4]) for at in (start + 8, *cells))
        else:
            yield from (_payload(page, at, read_page, usable) for at in cells)


def _payload(page: bytes, at: int, read_page: PageReader, usable: int) -> bytes:
    size, at = _varint(page, at)
    _, at = _varint(page, at)
    local, minimum = size, (usable - 12) * 32 // 255 - 23
    if size > usable - 35:
        local = minimum + (size - minimum) % (usable - 4)
        local = local if local <= usable - 35 else minimum
    data, following = bytearray(page[at : at + local]), page[at + local : at + local + 4]
    while len(data) < size:
        overflow = read_page(int.from_bytes(following))
        following = overflow[:4]
        data += overflow[4:usable]
    return bytes(data[:size])


def _columns(row: bytes) -> Iterator[bytes]:
    start, at = _varint(row, 0)
    for _ in range(5):
        kind, at = _varint(row, at)
        size = (kind - 12) // 2 if kind >= 12 else (0, 1, 2, 3, 4, 6, 8, 8, 0, 0)[kind]
        yield row[start : start + size]
        start += size


def _varint(data: bytes, at: int) -> tuple[int, int]:
    value = 0
    for index in range(at, at + 8):
        value = value << 7 | data[index] & 0x7F
        if data[index] < 0x80:
            return value, index + 1
    return value << 8 | data[at + 8], at + 9
