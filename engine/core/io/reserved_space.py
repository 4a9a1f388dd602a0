"""Disk space that is allocated inside a file before it is needed.

Unlike space that is freed when the disk is full, no other program can take it.
"""

import ctypes
import os
from contextlib import suppress
from pathlib import Path

WAL_RESERVE_BYTES = 12 << 20
"""Room for several hundred commits. While a database cannot grow, SQLite keeps them in its WAL."""
LOG_RESERVE_BYTES = 3 << 20
"""Room for the votes on as many ledger entries."""
_FALLOC_FL_KEEP_SIZE = 1


def reserve_space(path: Path, size: int) -> bool:
    """Allocate ``size`` bytes after the end of a file, and return whether that has worked.

    Never pass an SQLite database itself, whose locks end when any descriptor closes. Its WAL has none.
    """
    with suppress(OSError):
        descriptor = os.open(path, os.O_WRONLY | os.O_NOFOLLOW)
        try:
            end = ctypes.c_int64(os.fstat(descriptor).st_size + size)
            libc = ctypes.CDLL(None)
            fallocate = getattr(libc, "fallocate64", None) or libc.fallocate
            return not fallocate(descriptor, _FALLOC_FL_KEEP_SIZE, ctypes.c_int64(0), end)
        finally:
            os.close(descriptor)
    return False
