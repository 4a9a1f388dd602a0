"""Reads a part of a service's log, without lending root's rights to that service."""

import errno
import os
import re
import stat

from engine.observe.host.as_user import may_read
from engine.observe.host.readings import reading
from engine.observe.host.users import controller_of

_DESCRIPTOR = re.compile(r"/proc/\d+/fd/\d+")


def is_descriptor(path: str) -> bool:
    """Check whether a path is the link of a process's file descriptor."""
    return _DESCRIPTOR.fullmatch(path) is not None


def _log_key(
    path: str, limit: int, start: int | None = None, identity: object = None, **_: bool
) -> object:
    return [path, limit, start, identity]


@reading("log.part", key=_log_key)
def read_log(
    path: str,
    limit: int,
    start: int | None = None,
    identity: tuple[int, int] | None = None,
    *,
    keeps_access_time: bool = False,
) -> bytes:
    """Return up to ``limit`` bytes from the offset ``start``, by default the last ones.

    A link does not show more than its owner could read.

    Raises:
        OSError: The log cannot be read, is unsafe, or lacks the device and inode in ``identity``.
    """
    handle = os.open(path, os.O_PATH)
    try:
        status, real_path = os.fstat(handle), os.readlink(held := f"/proc/self/fd/{handle}")
        is_linked = (real_path != path or status.st_nlink > 1) and not is_descriptor(path)
        controller = controller_of([path]) if is_linked else None
        if not stat.S_ISREG(status.st_mode) or (
            controller is not None and not may_read(controller, real_path, status.st_ino)
        ):
            raise PermissionError(errno.EACCES, "it is no regular file, or an unsafe link")
        if identity not in (None, (status.st_dev, status.st_ino)):
            raise OSError(errno.ESTALE, "it was replaced")
        with open(os.open(held, os.O_RDONLY | os.O_NOATIME * keeps_access_time), "rb") as file:
            offset = max(0, status.st_size - limit) if start is None else start
            return os.pread(file.fileno(), limit, offset)
    finally:
        os.close(handle)
