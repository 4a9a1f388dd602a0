"""Keeps private copies of executables and JAR files, so that a release that replaces one can be undone."""

import hashlib
import os
import shutil
import stat
from contextlib import suppress
from pathlib import Path
from typing import BinaryIO

from engine.core.io.files import PRIVATE

MAX_PROGRAM_BYTES = 256 << 20
MAX_VERSIONS = 3
"""The number of copies of one program, including its current version."""
FREE_SHARE = 10
MIN_FREE_BYTES = 2 << 30
"""No copy is made that would leave less than a tenth of the filesystem, and less than this, free."""
_BLOCK_BYTES = 1 << 20


class ProgramCopies:
    """A directory with one subdirectory for each program, whose files are named by their SHA-256."""

    def __init__(self, directory: Path, max_bytes: int) -> None:
        self._directory, self._max_bytes = directory, max_bytes

    def keep(self, program: str, digest: str) -> Path | None:
        """Return the copy of the version ``digest`` of a program, and make it if necessary.

        Return None if the program has another version by now, or if there is no room for a copy.
        """
        copy = self._directory / hashlib.sha256(os.fsencode(program)).hexdigest()[:32] / digest
        try:
            if not copy.exists() and not self._make(program, copy):
                return None
            os.utime(copy)  # The modification time says when this version was last in use.
        except OSError:
            return None
        return copy

    def _make(self, program: str, copy: Path) -> bool:
        partial = copy.with_name("partial")
        with open_program(program) as source:
            size = os.fstat(source.fileno()).st_size
            self._directory.mkdir(mode=0o700, parents=True, exist_ok=True)
            copy.parent.mkdir(mode=0o700, exist_ok=True)
            partial.unlink(missing_ok=True)
            if size > MAX_PROGRAM_BYTES or not self._make_room(copy.parent, size):
                return False
            try:
                flags = os.O_WRONLY | os.O_CREAT | os.O_EXCL
                with os.fdopen(os.open(partial, flags, PRIVATE), "wb") as target:
                    if copy_program(source, target) != copy.name:
                        return False
                partial.rename(copy)
            finally:
                partial.unlink(missing_ok=True)
        return True

    def _make_room(self, own: Path, size: int) -> bool:
        """Delete the oldest copies until ``size`` bytes fit. The newest one of each program stays."""
        spare: list[Path] = []
        for directory in self._directory.iterdir():
            versions = sorted(directory.iterdir(), key=_last_use, reverse=True)
            if directory == own:
                for old in versions[MAX_VERSIONS - 1 :]:
                    old.unlink()
                del versions[MAX_VERSIONS - 1 :]
            spare += versions[1:]
        used = sum(it.stat().st_size for it in self._directory.glob("*/*"))
        if used - sum(it.stat().st_size for it in spare) + size > self._max_bytes:
            return False
        for old in sorted(spare, key=_last_use):
            if used + size > self._max_bytes:
                used -= old.stat().st_size
                old.unlink()
        disk = shutil.disk_usage(self._directory)
        return disk.free - size >= min(disk.total // FREE_SHARE, MIN_FREE_BYTES)


def open_program(path: str | Path, directory: int | None = None) -> BinaryIO:
    """Open a regular file that is not a symbolic link.

    Raises:
        OSError: The file is missing or not readable, or is of another type.
    """
    descriptor = os.open(path, os.O_RDONLY | os.O_NOFOLLOW | os.O_NONBLOCK, dir_fd=directory)
    if not stat.S_ISREG(os.fstat(descriptor).st_mode):
        os.close(descriptor)
        raise OSError(f"{path} is not a regular file")
    return os.fdopen(descriptor, "rb")


def copy_program(source: BinaryIO, target: BinaryIO | None) -> str:
    """Return the SHA-256 of a program, and write the program to ``target`` unless that is None."""
    digest = hashlib.sha256()
    while source.tell() <= MAX_PROGRAM_BYTES and (block := source.read(_BLOCK_BYTES)):
        digest.update(block)
        if target is not None:
            target.write(block)
    if target is not None:
        target.flush()
        os.fsync(target.fileno())
    return digest.hexdigest()


def _last_use(copy: Path) -> int:
    with suppress(OSError):
        return copy.stat().st_mtime_ns
    return 0
