"""Tailing of a log whose file name changes, such as ``shop-2026-05-12.log``."""

import os
import re
import stat
from collections.abc import Collection
from contextlib import suppress
from itertools import islice
from pathlib import Path
from typing import NamedTuple

from engine.observe.telemetry.log_names import name_patterns
from engine.observe.telemetry.logs import (
    MAX_LINE_BYTES,
    FileOpener,
    OpenLog,
    Tail,
    open_log_file,
    read_problem,
)

MAX_OPEN = 4
"""Number of most recently changed files to follow, and of directories to search per level."""
MAX_ENTRIES = 20_000
"""Maximum number of entries read per directory."""
SCAN_EVERY_POLLS = 8
"""Polls between two searches while the current directory is unchanged: about two seconds."""


class _File(NamedTuple):
    changed_ns: int
    path: Path
    identity: tuple[int, int]
    size: int


def tail_of(
    path: str, excluded: Collection[str] = (), opener: FileOpener = open_log_file
) -> Tail | RotatingTail:
    """Return a reader that follows the log at ``path``, also across dated or numbered file names.

    ``excluded`` lists the paths of other logs, which must not be read.
    """
    is_fixed = all(isinstance(it, str) for it in name_patterns(path))
    return Tail(Path(path), opener) if is_fixed else RotatingTail(path, excluded, opener)


def current_file(path: str) -> Path:
    """Return the newest file of the log at ``path``; ``path`` itself if there is none."""
    with suppress(OSError):
        return next((it.path for it in _files(name_patterns(path))), Path(path))
    return Path(path)


def _files(patterns: list[str | re.Pattern[str]]) -> list[_File]:
    """Return the regular files whose path components match ``patterns``, newest first.

    Raises:
        OSError: Nothing matches and a directory cannot be read.
    """
    directories, found, error = [Path()], list[_File](), None
    for depth, pattern in enumerate(patterns, 1):
        is_wanted = stat.S_ISREG if depth == len(patterns) else stat.S_ISDIR
        found = []
        for directory in directories:
            try:
                names = _names(directory, pattern)
            except OSError as failure:
                names, error = [], failure
            for path in map(directory.joinpath, names):
                try:
                    status = path.stat()
                except OSError as failure:
                    error = failure
                    continue
                if is_wanted(status.st_mode):
                    identity = (status.st_dev, status.st_ino)
                    found.append(_File(status.st_mtime_ns, path, identity, status.st_size))
        found.sort(reverse=True)
        directories = [it.path for it in found[:MAX_OPEN]]
    if error is not None and not found:
        raise error
    return found


def _names(directory: Path, pattern: str | re.Pattern[str]) -> list[str]:
    if isinstance(pattern, str):
        return [pattern]
    with os.scandir(directory) as entries:
        return [it.name for it in islice(entries, MAX_ENTRIES) if pattern.fullmatch(it.name)]


class RotatingTail:
    """Follows the most recently written files whose names are variants of one path.

    Files are identified by inode, so a file that is renamed is not read twice.
    """

    def __init__(
        self, path: str, excluded: Collection[str] = (), opener: FileOpener = open_log_file
    ) -> None:
        """Follow ``path`` and its variants, except the ``excluded`` paths."""
        self.problem = ""
        """Why the newest file cannot be read, or an empty string."""
        self._path = Path(path)
        self._opener = opener
        self._patterns = name_patterns(path)
        self._excluded = {Path(it) for it in excluded} - {self._path}
        self._open: dict[tuple[int, int], OpenLog] = {}
        self._sizes: dict[tuple[int, int], int] | None = None
        """The size of each matching file at the last search. None before the first search."""
        self._directory = self._path.parent
        self._directory_ns = 0
        self._newest_ns = 0
        """Modification time of the newest file in the last search. Older files have no new lines."""
        self._polls = 0
        self._lost = 0

    @property
    def lost(self) -> int:
        """Number of lines dropped so far in all files, plus an estimate for skipped bytes."""
        return self._lost + sum(map(_lost_in, self._open.values()))

    def poll(self) -> list[bytes]:
        """Return the complete lines written since the last poll."""
        wanted = self._search() if self._is_search_due() else set(self._open)
        lines: list[bytes] = []
        for identity, file in tuple(self._open.items()):
            try:
                lines += file.read()
            except OSError:
                wanted.discard(identity)
            if identity not in wanted:
                self._lost += _lost_in(self._open.pop(identity))
                file.close()
        return lines

    def _is_search_due(self) -> bool:
        before_ns, self._polls = self._directory_ns, self._polls + 1
        with suppress(OSError):
            self._directory_ns = self._directory.stat().st_mtime_ns
        return self._polls % SCAN_EVERY_POLLS == 1 or self._directory_ns != before_ns

    def _search(self) -> set[tuple[int, int]]:
        """Open the newest files of this log, and return their (device, inode) pairs."""
        self.problem = ""
        try:
            files = [it for it in self._matches() if it.path not in self._excluded]
        except OSError as error:
            files, self.problem = [], read_problem(error)
        before = self._sizes
        if files or before is None:
            self._sizes = {it.identity: it.size for it in files}
        # After logrotate's copytruncate, the new file is a copy of lines that were read already.
        is_truncated = before is not None and any(
            it.identity in self._open and it.size < before.get(it.identity, 0) for it in files
        )
        newest = files[:MAX_OPEN]
        for file in reversed(newest):
            if file.identity in self._open:
                continue
            is_old = before is None or is_truncated or file.changed_ns < self._newest_ns
            offset = file.size if is_old else (before or {}).get(file.identity, 0)
            try:
                self._open[file.identity] = OpenLog(
                    file.path, from_end=False, offset=offset, opener=self._opener
                )
            except OSError as error:
                self.problem = read_problem(error) if file is newest[0] else self.problem
        if newest:
            self._directory, self._newest_ns = newest[0].path.parent, newest[0].changed_ns
        return {it.identity for it in newest}

    def _matches(self) -> list[_File]:
        # A directory that cannot be listed may still allow its file to be opened by name.
        with suppress(OSError):
            if found := _files(self._patterns):
                return found
        return _files(list(self._path.parts))


def _lost_in(file: OpenLog) -> int:
    return file.lines.dropped + file.skipped_bytes // MAX_LINE_BYTES
