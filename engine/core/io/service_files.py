"""Opens a service's file so that the service's user cannot redirect root to another file."""

import errno
import os
import stat
from contextlib import ExitStack
from pathlib import Path

MAX_LINKS = 16


def open_service_file(path: Path | str) -> int:
    """Open a regular file for reading, and return its descriptor.

    Root follows another user's symbolic link only to a file of that user, and opens no file with
    several hard links in a directory that another user can change.

    Raises:
        OSError: The file cannot be opened, or is refused.
    """
    with ExitStack() as pins:
        pinned = _pin(pins, str(path), 0) if os.geteuid() else _resolve(pins, Path(path))
        if not stat.S_ISREG(os.fstat(pinned).st_mode):
            raise OSError(errno.EINVAL, "it is not a regular file")
        return os.open(f"/proc/self/fd/{pinned}", os.O_RDONLY | os.O_NONBLOCK)


def read_end(path: Path | str, max_bytes: int) -> bytes:
    """Return the end of a service's file, or nothing if it cannot be read."""
    try:
        with os.fdopen(open_service_file(path), "rb") as file:
            file.seek(max(0, os.fstat(file.fileno()).st_size - max_bytes))
            return file.read(max_bytes) or b""
    except (OSError, ValueError):
        return b""


def _pin(pins: ExitStack, name: str, flags: int, directory: int | None = None) -> int:
    descriptor = os.open(name, os.O_PATH | flags, dir_fd=directory)
    pins.callback(os.close, descriptor)
    return descriptor


def _resolve(pins: ExitStack, path: Path) -> int:
    """Resolve a path one descriptor at a time, so that no part can be swapped after its check."""
    current, rest = _pin(pins, "/", 0), list(path.absolute().parts)
    # In a user namespace, the machine's root appears under another id.
    roots = {0, os.fstat(current).st_uid}
    authors, links, is_exposed = set[int](), 0, False
    while rest:
        parent = os.fstat(current)
        is_exposed |= parent.st_uid not in roots or bool(parent.st_mode & 0o022)
        entry = _pin(pins, rest.pop(0), os.O_NOFOLLOW, current)
        if not stat.S_ISLNK((status := os.fstat(entry)).st_mode):
            current = entry
            continue
        if (links := links + 1) > MAX_LINKS:
            raise OSError(errno.ELOOP, os.strerror(errno.ELOOP))
        # The owner of a directory can rename root's links in it.
        authors |= {status.st_uid, parent.st_uid} - roots
        rest[:0] = Path(os.readlink("", dir_fd=entry)).parts
    status = os.fstat(current)
    if authors - {status.st_uid}:
        raise OSError(
            errno.ELOOP, "a user's link leads to another user's file; name the file itself"
        )
    if is_exposed and stat.S_ISREG(status.st_mode) and status.st_nlink > 1:
        raise OSError(errno.EMLINK, "it has several hard links, so it may be another file")
    return current
