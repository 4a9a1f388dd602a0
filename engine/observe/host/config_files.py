"""Readings of a service's configuration files, which it may have turned into links or devices."""

import errno
import os
import stat
from pathlib import Path

from engine.observe.host.processes import proc_path
from engine.observe.host.readings import reading

MAX_LINKS = 40


@reading("config.path")
def resolve_below(root: Path, path: str) -> Path:
    """Return where ``path`` is visible from this process, if it and all links start at ``root``.

    Raises:
        OSError: The links form a loop, or a directory cannot be searched.
    """
    current, steps, links = root, path.split("/")[::-1], 0
    while steps:
        step = steps.pop()
        if step in ("", "."):
            continue
        if step == "..":
            current = current if current == root else current.parent
        elif (current / step).is_symlink():
            if (links := links + 1) > MAX_LINKS:
                raise OSError(errno.ELOOP, os.strerror(errno.ELOOP))
            target = (current / step).readlink()
            steps += str(target).split("/")[::-1]
            current = root if target.is_absolute() else current
        else:
            current /= step
    return current


@reading("config.bytes")
def read_unnoticed(path: Path, limit: int) -> bytes:
    """Return the start of a regular file that is no link, and keep its access time if possible.

    The change log tells by that time whether a service has loaded an edit.

    Raises:
        OSError: The file cannot be read, or is no regular file.
    """
    # Opening a device or a pipe can have effects, so the type is checked on a mere handle.
    handle = os.open(path, os.O_PATH | os.O_NOFOLLOW)
    try:
        if not stat.S_ISREG((status := os.fstat(handle)).st_mode):
            raise OSError(errno.EINVAL, "it is not a regular file")
        pinned = proc_path("self", f"fd/{handle}")
        try:
            descriptor = os.open(pinned, os.O_RDONLY | os.O_NOATIME)
        except PermissionError:
            descriptor = os.open(pinned, os.O_RDONLY)
        with os.fdopen(descriptor, "rb") as file:
            # The kernel's own files have the size 0, and some of them block a reader.
            return file.read(min(status.st_size, limit))
    finally:
        os.close(handle)
