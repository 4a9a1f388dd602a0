"""A disk whose writes fail on demand, for SQLite and for plain files.

SQLite lets a program replace the system calls of its VFS (``xSetSystemCall``, https://sqlite.org/c3ref/vfs.html).
Its ``pwrite`` fails here with a real ``errno``, so the errors and the rollbacks are SQLite's own.
"""

import _sqlite3
import ctypes
import errno
import os
from collections.abc import Callable, Generator, Iterator
from contextlib import contextmanager
from itertools import count
from typing import Any, NamedTuple

import pytest

_PWRITE = ctypes.CFUNCTYPE(
    ctypes.c_ssize_t, ctypes.c_int, ctypes.c_void_p, ctypes.c_size_t, ctypes.c_int64, use_errno=True
)
_SET_CALL = ctypes.CFUNCTYPE(ctypes.c_int, ctypes.c_void_p, ctypes.c_char_p, ctypes.c_void_p)
_GET_CALL = ctypes.CFUNCTYPE(ctypes.c_void_p, ctypes.c_void_p, ctypes.c_char_p)


class _Vfs(ctypes.Structure):
    """``sqlite3_vfs``, version 3."""

    _fields_ = (
        ("numbers", ctypes.c_int * 3),
        ("other_members", ctypes.c_void_p * 16),
        ("set_call", _SET_CALL),
        ("get_call", _GET_CALL),
    )


class Fault(NamedTuple):
    """How a disk fails."""

    code: int
    lasts: bool
    """Whether all later writes fail too, until the disk is repaired."""

    def __str__(self) -> str:
        return f"{errno.errorcode[self.code]}-{'lasting' if self.lasts else 'once'}"


DISK_FULL = Fault(errno.ENOSPC, lasts=True)
FAULTS = (DISK_FULL, Fault(errno.EIO, lasts=False), Fault(errno.EIO, lasts=True))


class FaultyDisk:
    """Counts writes, and fails the chosen ones."""

    def __init__(self) -> None:
        self.failures = 0
        self._fault: Fault | None = None
        self._writes_left = 0

    def fail(self, fault: Fault = DISK_FULL, after: int = 0) -> None:
        """Let ``after`` writes succeed, and fail the next one."""
        self._fault, self._writes_left, self.failures = fault, after, 0

    def repair(self) -> None:
        self._fault = None

    def each_write(self, step: int = 1) -> Iterator[int]:
        """Yield 0, ``step`` and so on, until a round ends without having reached its failing write."""
        for after in count(0, step):
            yield after
            self.repair()
            if not self.failures:
                assert after, "nothing was written"
                return

    def next_error(self) -> int:
        """Return the ``errno`` of the next write, or 0 if it succeeds."""
        fault = self._fault
        if fault is None:
            return 0
        self._writes_left -= 1
        if self._writes_left >= 0:
            return 0
        self.failures += 1
        if not fault.lasts:
            self._fault = None
        return fault.code


@contextmanager
def faulty_disk() -> Generator[FaultyDisk]:
    """Route this process's writes, syncs, renames and file creations through a ``FaultyDisk``."""
    disk = FaultyDisk()
    with pytest.MonkeyPatch.context() as patch, _sqlite_writes(disk):
        for name in ("open", "write", "fsync", "fdatasync", "ftruncate", "replace"):
            patch.setattr(os, name, _failing(name, disk))
        yield disk


def _failing(name: str, disk: FaultyDisk) -> Callable[..., Any]:
    real = getattr(os, name)

    def call(*args: Any, **kwargs: Any) -> Any:
        is_read = name == "open" and not args[1] & (os.O_WRONLY | os.O_RDWR)
        code = 0 if is_read else disk.next_error()
        if not code:
            return real(*args, **kwargs)
        if name == "write":
            real(args[0], args[1][: len(args[1]) // 2])
        raise OSError(code, os.strerror(code))

    return call


@contextmanager
def _sqlite_writes(disk: FaultyDisk) -> Generator[None]:
    try:
        find = ctypes.CDLL(getattr(_sqlite3, "__file__", None)).sqlite3_vfs_find
    except AttributeError:
        pytest.skip("this Python does not export SQLite's C interface")
    find.restype, find.argtypes = ctypes.c_void_p, [ctypes.c_char_p]
    address = find(None)
    vfs = _Vfs.from_address(address)
    name = next((it for it in (b"pwrite64", b"pwrite") if vfs.get_call(address, it)), None)
    if name is None:
        pytest.skip("this SQLite does not write with pwrite")
    original = vfs.get_call(address, name)
    real = _PWRITE(original)

    def pwrite(file: int, data: int, size: int, offset: int) -> int:
        code = disk.next_error()
        if not code:
            return int(real(file, data, size, offset))
        real(file, data, size // 2, offset)
        ctypes.set_errno(code)
        return -1

    replacement = _PWRITE(pwrite)
    vfs.set_call(address, name, ctypes.cast(replacement, ctypes.c_void_p))
    try:
        yield
    finally:
        vfs.set_call(address, name, original)
