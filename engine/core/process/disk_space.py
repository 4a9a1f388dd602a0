"""Reserving disk space and waiting for it, so that a process never acts on data it cannot persist."""

import asyncio
import errno
import os
import sqlite3
from collections.abc import Callable, Mapping
from contextlib import suppress
from pathlib import Path

import structlog

from engine.core.installation import COMMAND
from engine.core.io.files import MIN_FREE_BYTES
from engine.core.io.reserved_space import reserve_space
from engine.core.process.scheduler import next_tick

POLL_INTERVAL_S = 1.0
RESERVE_INTERVAL_S = 60.0
DISK_FULL_ERRNOS = frozenset({errno.ENOSPC, errno.EDQUOT, errno.EFBIG})
"""The errors of a write that has no space: disk full, quota exceeded or file too large."""

log = structlog.get_logger()


def free_bytes(directory: Path) -> int:
    """Return the bytes that this user can still write on the file system of the given directory."""
    found = os.statvfs(directory)
    return found.f_bavail * found.f_frsize


async def keep_space_reserved(sizes: Mapping[Path, int]) -> None:
    """Renew the reserve of each file until cancelled, so that a cleanup can be agreed on a full disk."""
    while True:
        for path, size in sizes.items():
            with suppress(OSError):
                if free_bytes(path.parent) >= MIN_FREE_BYTES + size:
                    reserve_space(path, size)
        await next_tick(RESERVE_INTERVAL_S)


def _is_full(error: OSError | sqlite3.Error) -> bool:
    if isinstance(error, OSError):
        return error.errno in DISK_FULL_ERRNOS
    return getattr(error, "sqlite_errorcode", 0) == sqlite3.SQLITE_FULL


class RetriedWrites:
    """Whole-file writes that must not fail their caller, and are retried until they succeed."""

    def __init__(self) -> None:
        self._failed: dict[str, Callable[[], None]] = {}

    def write(self, name: str, writing: Callable[[], None]) -> None:
        """Call the given function that writes a file, and schedule a retry if the write fails.

        ``name`` identifies the file. A pending retry for the same file is dropped.
        """
        try:
            writing()
        except OSError as error:
            if name not in self._failed:
                log.warning("file_not_written", file=name, why=str(error))
            self._failed[name] = writing
        else:
            self._failed.pop(name, None)

    async def run(self) -> None:
        """Repeat the failed writes until cancelled."""
        while True:
            await next_tick(POLL_INTERVAL_S)
            for name, writing in list(self._failed.items()):
                self.write(name, writing)


class DiskSpaceGuard:
    """Delays writes to one directory while its disk is full."""

    def __init__(self, directory: Path, free: Callable[[Path], int] = free_bytes) -> None:
        self._directory = directory
        self._free = free
        self.is_there = True
        """Whether the disk has space. False while a write is waiting for it."""

    async def appears(self) -> None:
        """Wait until the disk has enough free space."""
        if self._free(self._directory) >= MIN_FREE_BYTES:
            return
        self._log_problem("too little disk space is free")
        # Poll, because other processes free the space and there is no event to wait for.
        while self._free(self._directory) < MIN_FREE_BYTES:  # noqa: ASYNC110
            await asyncio.sleep(POLL_INTERVAL_S)
        self._found()

    async def write(self, writing: Callable[[], None]) -> None:
        """Call the given write function, and retry while the disk is full.

        That function must leave nothing behind if it fails.

        Raises:
            OSError, sqlite3.Error: The write failed for a reason other than a full disk.
        """
        while True:
            try:
                writing()
            except (OSError, sqlite3.Error) as error:
                if not _is_full(error):
                    raise
                self._log_problem(str(error))
            else:
                self._found()
                return
            await asyncio.sleep(POLL_INTERVAL_S)
            await self.appears()

    def _log_problem(self, why: str) -> None:
        if self.is_there:
            self.is_there = False
            remedy = (
                f"free space on that disk, and the process resumes automatically ({COMMAND} "
                "doctor shows what uses the most)"
            )
            log.critical("disk_full", directory=str(self._directory), why=why, remedy=remedy)

    def _found(self) -> None:
        if not self.is_there:
            self.is_there = True
            log.warning("disk_has_room", directory=str(self._directory))
