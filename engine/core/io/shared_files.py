"""Access to the files of a data directory that root shares with unprivileged users.

Root follows no link that one of those users could have placed. An agent or web server with a user
of its own cannot open the engine's files, and reads the copies in its inbox instead.
"""

import errno
import hashlib
import os
import sqlite3
import stat
import sys
from collections.abc import Generator
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import BinaryIO

ISOLATION_DIR = "isolated-processes"
"""The subdirectory through which processes with different users exchange files."""
SHARED_DIR_MODE = 0o1771
"""The data directory's mode if the engine and the agents have one user, as under Docker Compose."""
EXCHANGE_VARIABLE = "IC_EXCHANGE_DIR"
"""The environment variable with the parent of an isolated process's inbox and outbox."""
INBOX, OUTBOX = "inbox", "outbox"
_DESCRIPTORS = Path("/proc/self/fd")


def is_isolated(root: Path) -> bool:
    """Check whether ``root`` is a data directory in which each agent has its own user."""
    try:
        found = (root / ISOLATION_DIR).lstat()
    except OSError:
        return False
    return stat.S_ISDIR(found.st_mode) and found.st_uid == 0


def is_shared(root: Path) -> bool:
    """Check whether ``root`` is a data directory that root shares with any other user."""
    try:
        return stat.S_IMODE(root.stat().st_mode) == SHARED_DIR_MODE or is_isolated(root)
    except OSError:
        return False


def _guarded_root(directory: Path) -> Path | None:
    """Return the shared data directory that contains ``directory``, if this process is root."""
    if sys.platform != "linux" or os.geteuid():
        return None
    if directory.parent == _DESCRIPTORS:
        return directory  # It is already pinned.
    return next(filter(is_shared, (*reversed(directory.parents), directory)), None)


@contextmanager
def pinned_directory(directory: Path) -> Generator[Path]:
    """Yield an alias of ``directory`` that no other user can redirect.

    Raises:
        OSError: The directory is missing, or root would reach it through another user's link.
    """
    if (root := _guarded_root(directory.absolute())) is None:
        yield directory
        return
    descriptor = os.open(root, os.O_PATH | os.O_DIRECTORY)
    try:
        for name in directory.absolute().relative_to(root).parts:
            parent = descriptor
            descriptor = os.open(name, os.O_PATH | os.O_DIRECTORY | os.O_NOFOLLOW, dir_fd=parent)
            os.close(parent)
        yield _DESCRIPTORS / str(descriptor)
    finally:
        os.close(descriptor)


def open_descriptor(path: Path, flags: int, mode: int = 0o600) -> int:
    """Open a file like ``os.open``. A new file of root in a shared directory goes to its owner.

    Raises:
        OSError: The file cannot be opened, or root would reach it through another user's link.
    """
    if (root := _guarded_root(path.absolute().parent)) is None:
        return os.open(path, flags, mode)
    if root == path.absolute().parent and is_isolated(root) and path.is_symlink():
        path = root / path.readlink()  # Only root can write to this directory.
    try:
        with pinned_directory(path.parent) as parent:
            descriptor = os.open(parent / path.name, flags | os.O_NOFOLLOW | os.O_NONBLOCK, mode)
            if flags & os.O_EXCL and (owner := parent.stat()).st_uid:
                os.fchown(descriptor, owner.st_uid, owner.st_gid)
    except OSError as error:
        raise OSError(error.errno, error.strerror, str(path)) from None
    return descriptor


def open_file(path: Path) -> BinaryIO:
    """Open a file for reading, by the rules of ``open_descriptor``."""
    return open(path, "rb", opener=lambda _, flags: open_descriptor(path, flags))


def read_file(path: Path) -> bytes:
    """Return the content of a file, or of its copy in this process's inbox."""
    with open_file(granted(path)) as file:
        return file.read()


def read_secret(path: Path) -> tuple[bytes, bool]:
    """Return a secret from a file or its copy in the inbox, and whether other users can read it."""
    copy = granted(path)
    with open_file(copy) as file:
        # The only member of an inbox's group is the recipient.
        others = 0o077 if copy == path else 0o007
        # Windows reports every file as readable by others. There, the directory restricts access.
        has_modes = sys.platform != "win32"
        return file.read(), has_modes and bool(os.fstat(file.fileno()).st_mode & others)


def read_regular_file(path: Path, max_bytes: int) -> bytes:
    """Return the start of a file that another user controls.

    Raises:
        OSError: The file cannot be read, or is a link or a special file.
    """
    flags = os.O_NOFOLLOW | os.O_NONBLOCK
    with open(path, "rb", opener=lambda name, given: os.open(name, given | flags)) as file:
        found = os.fstat(file.fileno())
        if not stat.S_ISREG(found.st_mode) or found.st_nlink > 1:
            raise OSError(errno.EINVAL, "not a regular file", str(path))
        return file.read(max_bytes)


def make_private_directory(path: Path) -> None:
    """Create a directory with mode 0700. In a shared data directory, it gets its parent's owner."""
    with pinned_directory(path.parent) as parent, suppress(FileExistsError):
        (parent / path.name).mkdir(mode=0o700)
        if parent != path.parent and (owner := parent.stat()).st_uid:
            with pinned_directory(path) as made:
                os.chown(made, owner.st_uid, owner.st_gid)


def remove_file(path: Path) -> None:
    """Delete a file if it exists. Root does not reach it through another user's link."""
    with suppress(FileNotFoundError), pinned_directory(path.parent) as parent:
        (parent / path.name).unlink()


def checked_database(path: Path) -> Path:
    """Return the path of an SQLite file, unless root would reach it through another user's link.

    SQLite opens files only by name, so a link that appears after this check is still followed.

    Raises:
        sqlite3.OperationalError: The path contains such a link.
    """
    root = _guarded_root(path.absolute().parent)
    if root is not None and path.resolve() != root.resolve() / path.absolute().relative_to(root):
        raise sqlite3.OperationalError("root does not follow a link in a shared data directory")
    return path


def own_exchange() -> Path | None:
    """Return the parent of this process's inbox and outbox, if the process has its own user."""
    directory = os.environ.get(EXCHANGE_VARIABLE)
    return Path(directory) if directory else None


def inbox_path(exchange: Path | None, path: Path) -> Path:
    """Return the path of a file's copy in the inbox below ``exchange``, or ``path`` without one."""
    if exchange is None:
        return path
    origin = hashlib.sha256(bytes(path.absolute().parent)).hexdigest()[:8]
    return exchange / INBOX / f"{origin}-{path.name}"


def granted(path: Path) -> Path:
    """Return the copy of a file in this process's inbox, or ``path`` if there is none."""
    copy = inbox_path(own_exchange(), path)
    return copy if copy != path and copy.exists() else path
