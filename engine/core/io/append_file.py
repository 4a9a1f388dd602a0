"""An append-only file that stays consistent when a write fails, for an agent's vote log and statement log."""

import os
from collections.abc import Iterable
from contextlib import suppress
from pathlib import Path

from engine.core.io.files import PRIVATE, fsync_directory, replace_file
from engine.core.io.reserved_space import LOG_RESERVE_BYTES, reserve_space


class AppendFile:
    """An append-only file of records.

    If a write fails, the next ``append`` first removes the partly written record.
    """

    def __init__(self, path: Path, end: int) -> None:
        """Open the existing file at ``path``, and truncate it to ``end`` bytes.

        ``end`` is the offset at which its last complete record ends.
        """
        self._path = path
        self._descriptor = os.open(path, os.O_WRONLY | os.O_APPEND)
        self._end = end
        self._may_be_replaced = False
        try:
            self._cut()
        except OSError:
            self.close()
            raise

    def append(self, record: bytes) -> None:
        """Add ``record``. It is on the disk when this returns.

        Raises:
            OSError: the record may not be durable, and must not be acted on.
        """
        self._reopen()
        self._cut()
        try:
            rest = memoryview(record)
            while rest:
                rest = rest[os.write(self._descriptor, rest) :]
            os.fdatasync(self._descriptor)
        except OSError:
            with suppress(
                OSError
            ):  # The next append, or the next start, truncates the partial record.
                self._cut()
            raise
        self._end += len(record)

    def replace(self, content: Iterable[bytes]) -> None:
        """Replace the whole file. If it has reserved space, so does the new file.

        Raises:
            OSError: the file has either its old or its new content.
        """
        self._may_be_replaced = True
        has_reserve = (
            os.fstat(self._descriptor).st_blocks * 512 - self._end > LOG_RESERVE_BYTES // 8
        )
        replace_file(self._path, content, mode=PRIVATE, durable=True)
        self._reopen()
        if has_reserve:
            reserve_space(self._path, LOG_RESERVE_BYTES)

    def _reopen(self) -> None:
        """Reopen the file if ``replace()`` has put a new file at its path, even if that call then failed.

        Records written to the old file descriptor would be lost.
        """
        if not self._may_be_replaced:
            return
        found = self._path.stat()
        if not os.path.samestat(found, os.fstat(self._descriptor)):
            fsync_directory(self._path.parent)
            descriptor = os.open(self._path, os.O_WRONLY | os.O_APPEND)
            self.close()
            self._descriptor, self._end = descriptor, found.st_size
        self._may_be_replaced = False

    def _cut(self) -> None:
        if os.fstat(self._descriptor).st_size > self._end:
            os.ftruncate(self._descriptor, self._end)
            os.fsync(self._descriptor)

    def close(self) -> None:
        """Close the file. A second call does nothing."""
        if self._descriptor >= 0:
            os.close(self._descriptor)
            self._descriptor = -1
