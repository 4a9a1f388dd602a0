"""System calls that ``os`` lacks in portable builds of Python, such as those of conda and uv."""

import ctypes
import os
from functools import cache

_SYS_PIDFD_OPEN = 434
"""The same on x86-64 and ARM64. glibc has a wrapper only from version 2.36 on."""
_MFD_CLOEXEC = 1


def pidfd_open(pid: int) -> int:
    """Return a file descriptor that becomes readable when process ``pid`` exits.

    Raises:
        OSError: The process is gone, or the kernel is older than 5.3.
    """
    return _checked(_libc().syscall(*map(ctypes.c_long, (_SYS_PIDFD_OPEN, pid, 0))))


def memfd_create(name: str) -> int:
    """Return the non-inheritable file descriptor of a new file that exists only in memory."""
    return _checked(_libc().memfd_create(name.encode(), _MFD_CLOEXEC))


@cache
def _libc() -> ctypes.CDLL:
    return ctypes.CDLL(None, use_errno=True)


def _checked(descriptor: int) -> int:
    if descriptor < 0:
        raise OSError(ctypes.get_errno(), os.strerror(ctypes.get_errno()))
    return descriptor
