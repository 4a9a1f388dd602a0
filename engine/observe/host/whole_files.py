"""Reads a regular file with everything that is needed to restore it."""

import errno
import hashlib
import os
import stat
from pathlib import Path

import msgspec

from engine.observe.host import files, identity
from engine.observe.host.attributes import read_attributes
from engine.observe.host.readings import reading

MAX_HASHED_BYTES = 512 << 20
"""Only this much of a file is hashed, which takes about a second."""


class FileContent(msgspec.Struct, frozen=True, kw_only=True):
    """One regular file as it was read."""

    real_path: str
    data: bytes
    """The file's bytes, or its digest and size if ``is_complete`` is false."""
    is_complete: bool
    mode: int
    uid: int
    gid: int
    changed_ms: int
    """The inode's change time. Unlike the modification time, ``mv`` and ``cp -p`` do not preserve it."""
    inode: int = 0
    attributes: dict[str, str] = {}
    """The extended attributes, in hexadecimal."""

    @property
    def text(self) -> str:
        """The file's text, or "" if the file is too large."""
        return self.data.decode(errors="replace") if self.is_complete else ""

    def is_readable_by(self, uid: int) -> bool:
        """Check whether the file's mode lets a user read it."""
        if uid in (0, self.uid) or self.mode & stat.S_IROTH:
            return True
        try:
            user = identity.account(uid)
        except KeyError:
            return False
        groups = identity.groups_of(user.pw_name, user.pw_gid)
        return bool(self.mode & stat.S_IRGRP) and self.gid in groups

    def may_be_restored(self) -> bool:
        """Check whether this process may write the file, or replace it by one with the same owner."""
        may_own = identity.own_uid() in (0, self.uid)
        return files.is_accessible(self.real_path, os.W_OK) or (
            may_own and files.is_accessible(Path(self.real_path).parent, os.W_OK)
        )


@reading("file.whole")
def read_whole(path: str, limit: int) -> tuple[FileContent, os.stat_result]:
    """Return a file and its status, following symbolic links. One above ``limit`` is only hashed.

    Raises:
        OSError: The file is missing or not readable, or is not a regular file.
    """
    # Opening a device or a pipe can block or have an effect. O_PATH does not open the file.
    handle = os.open(path, os.O_PATH)
    try:
        status = os.fstat(handle)
        if not stat.S_ISREG(status.st_mode):
            raise OSError(errno.EINVAL, "Not a regular file", path)
        held = f"/proc/self/fd/{handle}"
        return _read_handle(held, os.path.realpath(path), status, limit), status
    finally:
        os.close(handle)


def _read_handle(handle: str, real_path: str, status: os.stat_result, limit: int) -> FileContent:
    try:
        # The access time shows whether the service has read the file since it was edited.
        descriptor = os.open(handle, os.O_RDONLY | os.O_NOATIME)
    except PermissionError:
        descriptor = os.open(handle, os.O_RDONLY)
    with open(descriptor, "rb") as file:  # noqa: PTH123
        data = file.read(limit + 1)
        is_complete = len(data) <= limit
        if not is_complete:
            digest = hashlib.sha256(data)
            while file.tell() < MAX_HASHED_BYTES and (block := file.read(1 << 20)):
                digest.update(block)
            data = f"sha256 {digest.hexdigest()}\n{status.st_size} bytes\n".encode()
    return FileContent(
        real_path=real_path,
        data=data,
        is_complete=is_complete,
        mode=stat.S_IMODE(status.st_mode),
        uid=status.st_uid,
        gid=status.st_gid,
        changed_ms=status.st_ctime_ns // 1_000_000,
        inode=status.st_ino,
        attributes=read_attributes(handle),
    )
