"""Finds the SQLite files of a service and reads their schemas, so that a migration is a change."""

import os
from collections.abc import Iterator, Mapping
from contextlib import ExitStack, suppress
from itertools import islice

from engine.core.types import ChangeKind
from engine.observe.changes.host import sqlite_format
from engine.observe.changes.host.releases import is_system_path
from engine.observe.changes.observer import Part
from engine.observe.changes.read.files import signature_of
from engine.observe.changes.read.host.processes import writable_files
from engine.observe.changes.read.host.scan import PartKey, ServiceScan
from engine.observe.changes.store.program_copies import open_program
from engine.observe.host import files as host_files
from engine.observe.host import identity
from engine.observe.host.as_user import may_read
from engine.observe.host.processes import process_tree
from engine.observe.host.users import User

MAX_DATABASES = 8
MAX_CANDIDATES = 128
MAX_PROCESSES = 8
MAX_ENTRIES = 1_000
MAX_LOG_BYTES = 1 << 30
"""With a larger write-ahead log, the schema is read only after the log's next checkpoint."""
_DATA_DIRECTORIES = ("", "/db", "/data", "/database", "/instance", "/prisma", "/storage", "/var")
_LOG_HEADER_BYTES, _FRAME_HEADER_BYTES = 32, 24


class SqliteSchemas:
    """The SQLite files of one service. An unchanged one costs two ``stat`` calls for each reading."""

    def __init__(self) -> None:
        self._scan: ServiceScan | None = None
        self._files: dict[str, _Database] = {}

    def parts(self, scan: ServiceScan, known: Mapping[PartKey, Part]) -> Iterator[Part]:
        """Yield the schema of each file that the service's user can read."""
        if scan is not self._scan:
            earlier = [it[2] for it in known if it[:2] == (scan.name, ChangeKind.SCHEMA)]
            paths = _databases(scan, [it for it in earlier if it.startswith("/")])
            self._scan, self._files = (
                scan,
                {it: self._files.get(it) or _Database(it) for it in paths},
            )
        for path, database in self._files.items():
            with suppress(OSError, ValueError):
                if (schema := database.schema(scan.user)) is not None:
                    yield Part(service=scan.name, kind=ChangeKind.SCHEMA, name=path, content=schema)


def _databases(scan: ServiceScan, earlier: list[str]) -> list[str]:
    found = [*earlier, *scan.named_paths]
    # Many applications open their database only during a request.
    for top in (*scan.code_directories, f"/var/lib/{scan.name}"):
        for directory in (top + it for it in _DATA_DIRECTORIES):
            names = sorted(host_files.names(directory, MAX_ENTRIES))
            found += (f"{directory}/{it}" for it in names if it.endswith(sqlite_format.SUFFIXES))
    family = islice(process_tree(scan.pids[0]), MAX_PROCESSES) if scan.pids else ()
    opened = [path for it in family for path in writable_files(it) if not is_system_path(path)]
    paths = (*islice(dict.fromkeys(opened), MAX_CANDIDATES), *found[:MAX_CANDIDATES])
    real = dict.fromkeys(map(host_files.real_path, filter(host_files.is_file, paths)))
    # Closing a file would release the locks that this process holds on it.
    own = set(writable_files(identity.own_pid())) if real else set[str]()
    return list(islice((it for it in real if it not in own and _is_sqlite(it)), MAX_DATABASES))


def _is_sqlite(path: str) -> bool:
    with suppress(OSError), open_program(path) as file:
        return file.read(len(sqlite_format.MAGIC)) == sqlite_format.MAGIC
    return False


class _Database:
    """One file with its write-ahead log, of which only the new frames are read."""

    def __init__(self, path: str) -> None:
        self._path, self._log_path = path, f"{path}-wal"
        self._signatures: object = None
        self._version: object = None
        self._schema: bytes | None = None
        self._salt, self._log_end = b"", _LOG_HEADER_BYTES
        self._frames: dict[int, int] = {}
        """By page number, where the log has the page's last committed version."""

    def schema(self, user: User | None) -> bytes | None:
        paths = [self._path, *filter(os.path.isfile, [self._log_path])]
        signatures = [signature_of(host_files.status(it)) for it in paths]
        if signatures != self._signatures:
            with ExitStack() as stack:
                self._read(user, *(stack.enter_context(open_program(it)).fileno() for it in paths))
            self._signatures = signatures
        return self._schema

    def _read(self, user: User | None, file: int, log: int = -1) -> None:
        size, inode = sqlite_format.page_size(os.pread(file, 100, 0)), os.fstat(file).st_ino
        if not size:
            raise ValueError("the file is no database")

        def page(number: int) -> bytes:
            if number in self._frames:
                return os.pread(log, size, self._frames[number])
            return os.pread(file, size, (number - 1) * size)

        def version() -> tuple[object, ...]:
            self._follow_log(log, size)
            return (user, inode, sqlite_format.schema_version(page(1)))

        if (before := version()) == self._version:
            return
        schema = None
        if user is None or may_read(user, self._path, inode):
            schema = sqlite_format.describe_schema(page)
            if version() != before or sqlite_format.describe_schema(page) != schema:
                raise ValueError("the schema is being changed")
        self._version, self._schema = before, schema

    def _follow_log(self, log: int, size: int) -> None:
        salt, length = (os.pread(log, 8, 16), os.fstat(log).st_size) if log >= 0 else (b"", 0)
        if salt != self._salt or length < self._log_end:
            self._salt, self._log_end, self._frames = salt, _LOG_HEADER_BYTES, {}
        step, uncommitted = _FRAME_HEADER_BYTES + size, dict[int, int]()
        for at in range(self._log_end, length - step + 1, step):
            header = os.pread(log, _FRAME_HEADER_BYTES, at)
            if header[8:16] != salt:
                break
            if at > MAX_LOG_BYTES:
                raise ValueError("the write-ahead log is too large")
            uncommitted[int.from_bytes(header[:4])] = at + _FRAME_HEADER_BYTES
            if any(header[4:8]):
                self._frames |= uncommitted
                self._log_end, uncommitted = at + step, {}
