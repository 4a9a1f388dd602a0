"""Disk space that is allocated inside a file before it is needed.

Unlike space that is freed when the disk is full, no other program can take it.
"""

import ctypes
import os
from contextlib import suppress
from pathlib import Path

from engine.core.io.files import PRIVATE

WAL_RESERVE_BYTES = 12 << 20
"""Room for several hundred commits. While a database cannot grow, SQLite keeps them in its WAL."""
LOG_RESERVE_BYTES = 2 << 20
"""Room for the votes between two checkpoints."""
_FALLOC_FL_KEEP_SIZE = 1


def spare_of(path: Path) -> Path:
    """Return the empty file whose reserved space the log at ``path`` gets when it is next replaced."""
    return path.with_suffix(".spare")


def reserve_space(path: Path, size: int) -> bool:
    """Allocate ``size`` bytes after the end of a file, and return whether that has worked.

    Only a spare file is created if it is missing. Never pass an SQLite database itself, whose locks
    end when any descriptor closes. Its WAL has none.
    """
    creation = os.O_CREAT if path == spare_of(path) else 0
    with suppress(OSError):
        descriptor = os.open(path, os.O_WRONLY | os.O_NOFOLLOW | creation, PRIVATE)
        try:
            end = ctypes.c_int64(os.fstat(descriptor).st_size + size)
            libc = ctypes.CDLL(None)
            fallocate = getattr(libc, "fallocate64", None) or libc.fallocate
            return not fallocate(descriptor, _FALLOC_FL_KEEP_SIZE, ctypes.c_int64(0), end)
        finally:
            os.close(descriptor)
    return False
