"""Follows the files of one access log through rotation and truncation."""

import re
import stat
from collections.abc import Hashable
from contextlib import suppress
from functools import lru_cache

from engine.observe.checks.traffic.batches import (
    Declaration,
    FileBatch,
    in_batches,
    parse_file_lines,
)
from engine.observe.checks.traffic.declared_formats import DeclaredLog
from engine.observe.checks.traffic.formats import MAX_LINE_BYTES, FormatState, RepeatFilter
from engine.observe.checks.traffic.log_fields import Parser, Request
from engine.observe.checks.traffic.read.processes import WrittenFile
from engine.observe.checks.traffic.read.worker import LOG_PARSER
from engine.observe.host.confined import WorkerError
from engine.observe.host.files import status as file_status
from engine.observe.host.held_file import HeldFile
from engine.observe.host.readings import current_host

MAX_READ_BYTES = 8 << 20
"""Bytes read from one file in one run. Older new lines are skipped, and their number is estimated."""
SNIFF_BYTES = 32_768
BACKLOG_BYTES = 1 << 20
"""The end of an existing log that is read to learn what is normal."""
SAMPLES = 16
"""Earlier parts of a busy log that are read too. Each is half as far again from the end as the last."""
MIN_UNKNOWN_LINES = 20
MAX_SNIFFED_FILES = 1_024
"""The files whose kind is remembered until they change, so that a search wakes no parser."""

_ROTATION_SUFFIX = re.compile(r"[-._]\d{4}[-._\dT]{4,}\d|[-.]\d+$")


def log_name(path: str) -> str:
    """Return ``path`` without the date or the number that rotation adds."""
    directory, _, name = path.rpartition("/")
    return f"{directory}/{_ROTATION_SUFFIX.sub('', name)}"


def file_at(path: str) -> WrittenFile:
    """Return the file at ``path``.

    Raises:
        OSError: The file does not exist or cannot be reached.
    """
    status = file_status(path)
    return WrittenFile(path, path, (status.st_dev, status.st_ino))


class OpenFile:
    """An open log file and the position up to which it was read."""

    def __init__(self, file: WrittenFile) -> None:
        """Open ``file`` at its start.

        Raises:
            OSError: The file cannot be read, or is not a regular file.
        """
        self.file = file
        self._held = HeldFile(file.link)
        status = self._held.status()
        if not stat.S_ISREG(status.st_mode) or (status.st_dev, status.st_ino) != file.identity:
            self._held.close()
            raise OSError("it is not a regular file")
        self._offset = 0
        self._is_mid_line = False

    def close(self) -> None:
        """Close the file."""
        self._held.close()

    @property
    def written_ms(self) -> int:
        """When the file was last written, in Unix milliseconds."""
        return self._held.status().st_mtime_ns // 1_000_000

    @property
    def is_deleted(self) -> bool:
        """Whether the file no longer has a name."""
        return self._held.status().st_nlink == 0

    def is_disk_full(self) -> bool:
        """Check whether the file's filesystem has no space left for users other than root."""
        with suppress(OSError):
            space = self._held.filesystem_status()
            return space.f_blocks > 0 and space.f_bavail == 0
        return False

    def has_moved(self) -> bool:
        """Check whether the writer has closed the file, or its path now names another file."""
        with suppress(OSError):
            return file_at(self.file.link).identity != self.file.identity
        return True

    def samples_before(self, tail_bytes: int) -> list[bytes]:
        """Return some of the lines before the last ``tail_bytes`` that were read, oldest first."""
        lines, end = list[bytes](), self._offset - tail_bytes
        for step in range(1, SAMPLES + 1):
            if end <= 0:
                break
            start = max(0, self._offset - int(tail_bytes * 1.5**step))
            block = self._held.read_lines(start, min(tail_bytes // 32, end - start))
            lines, end = block.lines[1:] + lines, start
        return lines

    def read(self, max_bytes: int = MAX_READ_BYTES) -> tuple[list[bytes], int]:
        """Return the new complete lines in the last ``max_bytes``, and an estimate of those skipped."""
        size = self._held.status().st_size
        if size < self._offset:  # logrotate's copytruncate
            self._offset, self._is_mid_line = 0, False
        start = max(self._offset, size - max_bytes)
        if start >= size:
            return [], 0
        block = self._held.read_lines(start, size - start)
        lines = block.lines
        skipped_bytes = start - self._offset
        if skipped_bytes or self._is_mid_line:
            self._is_mid_line = not lines
            lines = lines[1:]
        self._offset = start + block.size
        if block.rest > MAX_LINE_BYTES:
            self._is_mid_line = True
        else:
            self._offset -= block.rest
        return lines, skipped_bytes * len(lines) // max(1, block.size)


def is_access_log(file: WrittenFile) -> bool:
    """Check whether the end of ``file`` contains an access line.

    Raises:
        OSError: The file cannot be read or parsed.
    """
    status = file_status(file.link)
    return _has_access_line(file, current_host(), status.st_size, status.st_ctime_ns)


@lru_cache(maxsize=MAX_SNIFFED_FILES)
def _has_access_line(file: WrittenFile, *_version: Hashable) -> bool:
    opened = OpenFile(file)
    try:
        lines = opened.read(SNIFF_BYTES)[0]
    finally:
        opened.close()
    batches = (FileBatch(it, FormatState()) for it in in_batches(lines))
    return any(LOG_PARSER.call(parse_file_lines, it).state.has_format for it in batches)


class AccessLogFiles:
    """The files of one access log. During a rotation there are two."""

    def __init__(self) -> None:
        self._open: dict[tuple[int, int], OpenFile] = {}
        self._retired: list[OpenFile] = []
        """Files that are closed after their last lines have been read."""
        self.parse_error = ""
        """Why ``read`` lost lines without parsing them. The collector clears this."""
        self._state = FormatState()
        self._declared: Declaration | Parser | None = None
        self._repeats = RepeatFilter()
        self._unknown_lines = 0
        """The number of lines since the last one that was understood."""

    def declare(self, parser: DeclaredLog | Parser | None) -> None:
        """Try the configured format before the detected ones. A function runs in this process."""
        self._declared = Declaration.of(parser) if isinstance(parser, DeclaredLog) else parser

    @property
    def has_unknown_format(self) -> bool:
        """Whether the latest lines were not understood. An application's log also has other lines."""
        is_mixed = self.has_format and self._declared is None
        return self._unknown_lines >= MIN_UNKNOWN_LINES and not is_mixed

    @property
    def has_format(self) -> bool:
        """Whether the log has contained an access line."""
        return self._state.has_format

    def has_moved(self) -> bool:
        """Check whether a file was rotated or closed, so that the log must be searched again."""
        return any(it.has_moved() for it in self._open.values())

    def path_on_full_disk(self) -> str:
        """Return the path of a file to which no lines can be added for lack of space, or ""."""
        return next((it.file.path for it in self._open.values() if it.is_disk_full()), "")

    def follow(self, files: list[WrittenFile]) -> None:
        """Follow exactly ``files``. A new file is read from its start.

        Raises:
            OSError: A file cannot be read.
        """
        wanted = {it.identity: it for it in files}
        self._retired += [self._open.pop(it) for it in self._open.keys() - wanted.keys()]
        for identity, file in wanted.items():
            if identity in self._open:
                self._open[identity].file = file
            else:
                self._open[identity] = OpenFile(file)

    def release_deleted(self) -> None:
        """Stop following deleted files, whose disk space is not freed while they are open."""
        self.follow([it.file for it in self._open.values() if not it.is_deleted])

    def backlog(self, tail_bytes: int = BACKLOG_BYTES) -> tuple[list[Request], int]:
        """Return the requests at the end of the files, and when the last was written.

        Raises:
            OSError: The files cannot be read or parsed.
        """
        files = sorted(self._open.values(), key=lambda it: it.written_ms)
        lines = [line for it in files for line in it.read(tail_bytes)[0]]
        return self._parse(lines), files[-1].written_ms if files else 0

    def samples_before(self, tail_bytes: int) -> list[Request]:
        """Return some of the requests that precede those of ``backlog``."""
        oldest = min(self._open.values(), key=lambda it: it.written_ms, default=None)
        lines = oldest.samples_before(tail_bytes) if oldest else []
        return list(filter(None, self._parse_each(lines)))

    def read(self, limit: int) -> tuple[list[Request], int]:
        """Return the requests among the newest ``limit`` new lines, and the number of lines skipped."""
        lines, skipped = list[bytes](), 0
        for file in (*self._retired, *self._open.values()):
            with suppress(OSError):
                found, missed = file.read()
                lines += found
                skipped += missed
        while self._retired:
            self._retired.pop().close()
        try:
            return self._parse(lines[-limit:]), skipped + max(0, len(lines) - limit)
        except WorkerError as error:
            self.parse_error = error.strerror or str(error)
            return [], 0

    def close(self) -> None:
        """Close all files."""
        for file in (*self._retired, *self._open.values()):
            file.close()
        self._open, self._retired = {}, []

    def _parse_each(self, lines: list[bytes]) -> list[Request | None]:
        parsed, declared = list[Request | None](), self._declared
        for batch in in_batches(lines):
            if callable(declared):
                found = parse_file_lines(FileBatch(batch, self._state), declared)
            else:
                found = LOG_PARSER.call(parse_file_lines, FileBatch(batch, self._state, declared))
            self._state = found.state
            parsed += found.requests
        return list(map(self._repeats.first, parsed)) if declared else parsed

    def _parse(self, lines: list[bytes]) -> list[Request]:
        parsed = self._parse_each(lines)
        known = (at for at, it in enumerate(reversed(parsed)) if it is not None)
        self._unknown_lines = next(known, self._unknown_lines + len(lines))
        return list(filter(None, parsed))
