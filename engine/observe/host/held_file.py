"""Readings of a log file that stays open, so that it can be read after a rotation or a deletion."""

import os
from typing import NamedTuple

from engine.observe.host.readings import current_host, reading


class LineBlock(NamedTuple):
    """A part of a text file. The sizes stay valid if a recording masks the text."""

    text: bytes
    """The bytes up to and including the last line break."""
    size: int
    """The number of bytes that were read."""
    rest: int
    """How many of them follow the last line break."""

    @property
    def lines(self) -> list[bytes]:
        """The lines that end in the block. The first may have begun before it."""
        return self.text.split(b"\n")[:-1]


class HeldFile:
    """A file that is open for reading. During a replay, nothing is open."""

    def __init__(self, path: str) -> None:
        """Open ``path`` without waiting for a FIFO, or raise the error of ``os.open``."""
        self.path = path
        descriptor = _open(path)
        self._descriptor = descriptor if current_host().is_this_machine else -1

    def close(self) -> None:
        """Close the file."""
        descriptor, self._descriptor = self._descriptor, -1
        if descriptor >= 0:
            os.close(descriptor)

    @reading("held_file.status", key=lambda self: self.path)
    def status(self) -> os.stat_result:
        """Return the result of ``os.fstat``."""
        return os.fstat(self._descriptor)

    @reading("held_file.system", key=lambda self: self.path)
    def filesystem_status(self) -> os.statvfs_result:
        """Return the result of ``os.fstatvfs``, or raise its error."""
        return os.fstatvfs(self._descriptor)

    @reading("held_file.lines", key=lambda self, offset, limit: (self.path, offset, limit))
    def read_lines(self, offset: int, limit: int) -> LineBlock:
        """Read up to ``limit`` bytes at ``offset``, or raise the error of ``os.pread``."""
        data = os.pread(self._descriptor, limit, offset)
        end = data.rfind(b"\n") + 1
        return LineBlock(data[:end], len(data), len(data) - end)


@reading("held_file.open")
def _open(path: str) -> int:
    return os.open(path, os.O_RDONLY | os.O_CLOEXEC | os.O_NONBLOCK)
