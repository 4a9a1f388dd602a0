"""Atomic file replacement, so that a reader sees either the old or the new content."""

import os
import secrets
import shutil
import stat
from collections.abc import Generator, Iterable
from contextlib import contextmanager, suppress
from pathlib import Path

from engine.core.io.shared_files import (
    INBOX,
    is_isolated,
    is_shared,
    pinned_directory,
)

PRIVATE = 0o600
"""File mode that gives access to the owner only."""
CREATE_EXCLUSIVE = os.O_WRONLY | os.O_CREAT | os.O_EXCL | getattr(os, "O_BINARY", 0)
"""Flags that create a new file in binary mode. Without it, Windows would expand each newline byte."""
MIN_FREE_BYTES = 32 << 20
"""A disk with less free space counts as full.

An agent that has used up its reserved space waits for this much, because a vote must be on disk
before it is sent.
"""


def replace_file(
    path: Path,
    data: bytes | str | Iterable[bytes],
    *,
    mode: int = 0o666,
    durable: bool = False,
    keeps_owner: bool = False,
) -> None:
    """Atomically replace the file at ``path``. With concurrent writers, the last one wins.

    A file that root writes into another user's directory is given to that user. One that root
    writes to the top of a shared data directory is readable by that directory's group.

    Args:
        path: The file, which need not exist. Its directory must exist.
        data: The new content. Text is encoded as UTF-8.
        mode: The permissions, which apply from creation and are reduced by the umask.
        durable: Whether to sync the file and its directory before returning.
        keeps_owner: Whether root keeps the file to itself, whoever owns the directory.
    """
    if isinstance(data, str):
        data = data.encode()
    with pinned_directory(path.parent) as parent:
        _replace(parent / path.name, data, mode, durable=durable, keeps_owner=keeps_owner)


def _replace(
    path: Path, data: bytes | Iterable[bytes], mode: int, *, durable: bool, keeps_owner: bool
) -> None:
    # Each writer uses its own temporary file, even if two machines share the directory.
    scratch = path.with_name(f"{path.name}.{secrets.token_hex(4)}")
    descriptor = os.open(scratch, CREATE_EXCLUSIVE, mode)
    try:
        with os.fdopen(descriptor, "wb") as file:
            if not keeps_owner and hasattr(os, "geteuid") and os.geteuid() == 0:
                if (directory := path.parent.stat()).st_uid:
                    os.fchown(descriptor, directory.st_uid, directory.st_gid)
                elif is_shared(path.parent):
                    os.fchown(descriptor, 0, directory.st_gid)
                    os.fchmod(descriptor, 0o640 | mode & 0o004)
            file.writelines((data,) if isinstance(data, bytes) else data)
            if durable:
                file.flush()
                os.fsync(descriptor)
        scratch.replace(path)
    except BaseException:
        scratch.unlink(missing_ok=True)
        raise
    if durable:
        fsync_directory(path.parent)


def repoint_link(link: Path, target: Path) -> None:
    """Point ``link`` to ``target`` atomically, so that there is always a live release."""
    owner = link.lstat()
    beside = link.with_name(f".{link.name}.new")
    beside.unlink(missing_ok=True)
    beside.symlink_to(target)
    with suppress(PermissionError):
        os.lchown(beside, owner.st_uid, owner.st_gid)
    beside.replace(link)


def open_to_group(socket: Path) -> None:
    """Allow only the owner to use the Unix socket file ``socket``.

    If the group of the socket's directory has write access there, or the directory is one through
    which separate users communicate, allow that group too.
    """
    directory = socket.parent.stat()
    shared = bool(directory.st_mode & stat.S_IWGRP) or is_isolated(socket.parent)
    shared |= socket.parent.name == INBOX and bool(directory.st_mode & stat.S_ISGID)
    if shared:
        os.chown(socket, -1, directory.st_gid)
    socket.chmod(0o660 if shared else PRIVATE)


def fsync_directory(directory: Path) -> None:
    """Sync the entries of the given directory to disk."""
    descriptor = os.open(directory, os.O_RDONLY)
    try:
        os.fsync(descriptor)
    finally:
        os.close(descriptor)


@contextmanager
def atomic_directory(path: Path) -> Generator[Path]:
    """Yield a temporary directory that is renamed to ``path`` on success and removed on failure.

    Only one writer may use it at a time, because leftovers of an earlier writer are removed.
    """
    scratch = path.with_name(f".{path.name}.part")
    shutil.rmtree(scratch, ignore_errors=True)
    scratch.mkdir(parents=True)
    try:
        yield scratch
        scratch.rename(path)
    finally:
        shutil.rmtree(scratch, ignore_errors=True)
