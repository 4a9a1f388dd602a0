"""Bounded readings of the machine's files. No function writes, and none waits for a FIFO."""

import errno
import glob as patterns
import os
import shutil
import stat
from contextlib import suppress
from itertools import islice
from pathlib import PurePath
from typing import NamedTuple

from engine.observe.host.readings import reading

AnyPath = str | PurePath
MAX_BYTES = 1 << 20
MAX_ENTRIES = 4_096
_BLOCK_BYTES = 1 << 16


class Entry(NamedTuple):
    """One name in a directory. A symbolic link is not followed."""

    name: str
    is_directory: bool
    is_file: bool
    is_link: bool


class Content(NamedTuple):
    """A part of a regular file, and the status of that same file."""

    data: bytes
    status: os.stat_result


@reading("file.bytes")
def read_bytes(path: AnyPath, limit: int = MAX_BYTES) -> bytes:
    """Return the start of a file that no service controls, such as one of the kernel.

    Raises:
        OSError: The file cannot be read.
    """
    # Some callers run every second, and a file object would cost more than the read itself.
    descriptor = os.open(path, os.O_RDONLY | os.O_NONBLOCK | os.O_NOCTTY)
    try:
        data = bytearray()
        while block := os.read(descriptor, min(limit - len(data), _BLOCK_BYTES)):
            data += block
        return bytes(data)
    finally:
        os.close(descriptor)


def read_text(path: AnyPath, limit: int = MAX_BYTES) -> str:
    """Do the same as ``read_bytes``, but return text, and "" if the file cannot be read."""
    try:
        return read_bytes(path, limit).decode(errors="replace")
    except OSError, ValueError:
        return ""


@reading("file.regular")
def read_regular(
    path: AnyPath, limit: int = MAX_BYTES, *, offset: int = 0, follow: bool = True
) -> Content:
    """Return a part of a file that a service may control. A negative offset counts from the end.

    Anything but a regular file is not opened, because ``/dev/watchdog`` would restart the machine.
    Without ``follow``, the last part of the path must be no symbolic link.

    Raises:
        OSError: The file cannot be read, or is no regular file.
    """
    # Hold the file while it is examined, so that the service cannot swap it for a device.
    held = os.open(path, os.O_PATH | (0 if follow else os.O_NOFOLLOW))
    try:
        if not stat.S_ISREG((found := os.fstat(held)).st_mode):
            raise OSError(errno.EINVAL, "Not a regular file", str(path))
        start = offset if offset >= 0 else max(0, found.st_size + offset)
        with open(f"/proc/self/fd/{held}", "rb") as file:
            file.seek(start)
            # A file such as /proc/kmsg has the size 0, and is thus not consumed.
            return Content(file.read(max(0, min(limit, found.st_size - start))), found)
    finally:
        os.close(held)


def regular_text(path: AnyPath, limit: int = MAX_BYTES, *, follow: bool = True) -> str | None:
    """Return the start of a regular file as text, or None if it cannot be read."""
    try:
        return read_regular(path, limit, follow=follow).data.decode(errors="replace")
    except OSError, ValueError:
        return None


@reading("file.status")
def status(path: AnyPath, *, follow: bool = True) -> os.stat_result:
    """Return the result of ``os.stat``, or raise its error."""
    return os.stat(path, follow_symlinks=follow)


def status_or_none(path: AnyPath, *, follow: bool = True) -> os.stat_result | None:
    """Return the result of ``os.stat``, or None."""
    try:
        return status(path, follow=follow)
    except OSError, ValueError:
        return None


def exists(path: AnyPath, *, follow: bool = True) -> bool:
    """Check whether a path is visible. Without ``follow``, a broken link exists too."""
    return status_or_none(path, follow=follow) is not None


def is_file(path: AnyPath) -> bool:
    """Check whether a path leads to a regular file."""
    return _has_type(path, stat.S_IFREG)


def is_directory(path: AnyPath) -> bool:
    """Check whether a path leads to a directory."""
    return _has_type(path, stat.S_IFDIR)


def is_socket(path: AnyPath) -> bool:
    """Check whether a path leads to a Unix socket."""
    return _has_type(path, stat.S_IFSOCK)


def is_link(path: AnyPath) -> bool:
    """Check whether a path is a symbolic link."""
    return _has_type(path, stat.S_IFLNK, follow=False)


def _has_type(path: AnyPath, kind: int, *, follow: bool = True) -> bool:
    found = status_or_none(path, follow=follow)
    return found is not None and stat.S_IFMT(found.st_mode) == kind


def is_same_file(first: AnyPath, second: AnyPath) -> bool:
    """Check whether two paths lead to one file, or raise the error of ``os.stat``."""
    return os.path.samestat(status(first), status(second))


@reading("file.link")
def read_link(path: AnyPath) -> str:
    """Return the target of a symbolic link, or raise the error of ``os.readlink``."""
    return os.readlink(path)


def link_target(path: AnyPath) -> str:
    """Return the target of a symbolic link, or "" if the link is missing or not readable."""
    try:
        return read_link(path)
    except OSError, ValueError:
        return ""


@reading("file.real_path")
def real_path(path: AnyPath) -> str:
    """Return an absolute path without symbolic links. The file need not exist."""
    return os.path.realpath(path)


@reading("file.entries")
def entries(path: AnyPath, limit: int = MAX_ENTRIES) -> list[Entry]:
    """Return up to ``limit`` entries of a directory, in the kernel's order.

    Raises:
        OSError: The directory cannot be listed.
    """
    with os.scandir(path) as found:
        return [
            Entry(
                it.name,
                it.is_dir(follow_symlinks=False),
                it.is_file(follow_symlinks=False),
                it.is_symlink(),
            )
            for it in islice(found, limit)
        ]


@reading("file.names")
def names(path: AnyPath, limit: int = MAX_ENTRIES) -> list[str]:
    """Return up to ``limit`` names in a directory, or none if it cannot be listed."""
    with suppress(OSError, ValueError), os.scandir(path) as found:
        return [it.name for it in islice(found, limit)]
    return []


@reading("file.glob")
def glob(
    pattern: AnyPath, limit: int = MAX_ENTRIES, *, hidden: bool = False, recursive: bool = False
) -> list[str]:
    """Return up to ``limit`` paths that match a shell pattern, sorted.

    With ``hidden``, ``*`` also matches a leading dot. With ``recursive``, ``**`` matches directories.
    """
    found = patterns.iglob(str(pattern), include_hidden=hidden, recursive=recursive)
    try:
        return sorted(islice(found, limit))
    except ValueError:  # The pattern has a null byte.
        return []


@reading("file.access")
def is_accessible(path: AnyPath, mode: int) -> bool:
    """Check ``os.access`` for this process."""
    return os.access(path, mode)


@reading("file.system")
def filesystem_status(path: AnyPath) -> os.statvfs_result:
    """Return the result of ``os.statvfs``, or raise its error."""
    return os.statvfs(path)


@reading("file.program")
def which(program: str, search_path: str | None = None) -> str | None:
    """Return the path of a program in ``search_path``, by default in this process's ``PATH``."""
    return shutil.which(program, path=search_path)
