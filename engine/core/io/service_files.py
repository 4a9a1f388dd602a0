"""Opens a service's file so that the service's user cannot redirect root to another file."""

import errno
import os
import pwd
import stat
from collections.abc import Sequence
from contextlib import ExitStack
from pathlib import Path

MAX_LINKS = 16
_ANY_USER = -1


def open_service_file(path: Path | str, chosen_by: int | None = None) -> int:
    """Open a regular file for reading, and return its descriptor.

    Root follows another user's symbolic link only to a file of that user, and opens no file with
    several hard links in a directory that another user can change. The user who chose the path must
    own the file or be able to read it, and so must the owner of each directory on the way. Without
    ``chosen_by``, anybody may have chosen a name in a directory such as ``/tmp``.

    Raises:
        OSError: The file cannot be opened, or is refused.
    """
    with ExitStack() as pins:
        pinned = _pin(pins, str(path), 0) if os.geteuid() else _resolve(pins, Path(path), chosen_by)
        if not stat.S_ISREG(os.fstat(pinned).st_mode):
            raise OSError(errno.EINVAL, "it is not a regular file")
        return os.open(f"/proc/self/fd/{pinned}", os.O_RDONLY | os.O_NONBLOCK)


def read_end(path: Path | str, max_bytes: int) -> bytes:
    """Return the end of a service's file, or nothing if it cannot be read."""
    try:
        with os.fdopen(open_service_file(path), "rb") as file:
            file.seek(max(0, os.fstat(file.fileno()).st_size - max_bytes))
            return file.read(max_bytes) or b""
    except OSError, ValueError:
        return b""


def _pin(pins: ExitStack, name: str, flags: int, directory: int | None = None) -> int:
    descriptor = os.open(name, os.O_PATH | flags, dir_fd=directory)
    pins.callback(os.close, descriptor)
    return descriptor


def _resolve(pins: ExitStack, path: Path, chosen_by: int | None) -> int:
    """Resolve a path one descriptor at a time, so that no part can be swapped after its check."""
    current, rest = _pin(pins, "/", 0), list(path.absolute().parts)
    # In a user namespace, the machine's root appears under another id.
    roots = {0, os.fstat(current).st_uid}
    authors, links, is_exposed = set[int](), 0, False
    directories: list[os.stat_result] = []
    while rest:
        directories.append(parent := os.fstat(current))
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
    # Each user has chosen the path from one of the directories on.
    choosers = [(chosen_by or 0, 0), *((it.st_uid, at) for at, it in enumerate(directories))]
    if chosen_by is None and directories[-1].st_mode & stat.S_IWOTH:
        choosers.append((_ANY_USER, len(directories)))
    for uid, at in choosers:
        if uid not in (*roots, status.st_uid) and not _can_read(uid, directories[at:], status):
            user = "every user" if uid == _ANY_USER else f"user {_user_name(uid)}"
            raise OSError(errno.EINVAL, f"{user} controls its path; let {user} read the file")
    return current


def _user_name(uid: int) -> str:
    try:
        return pwd.getpwuid(uid).pw_name
    except KeyError:
        return str(uid)


def _can_read(uid: int, directories: Sequence[os.stat_result], file: os.stat_result) -> bool:
    """Check by the modes whether a user can pass through ``directories`` and read ``file``."""
    try:
        account = pwd.getpwuid(uid)
        groups = os.getgrouplist(account.pw_name, account.pw_gid)
    except KeyError:
        groups = []

    def permits(it: os.stat_result, bit: int) -> bool:
        return it.st_uid == uid or bool(it.st_mode & (bit << 3 if it.st_gid in groups else bit))

    return permits(file, stat.S_IROTH) and all(permits(it, stat.S_IXOTH) for it in directories)
