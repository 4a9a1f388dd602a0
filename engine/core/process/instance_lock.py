"""An exclusive lock on a directory, so that only one process uses it. A second process waits.

Two processes with the same key could vote twice, act twice or both write one ledger. A service
manager may start a replacement before the old process has fully exited.
"""

import asyncio
import errno
import fcntl
import os
from pathlib import Path

import structlog

from engine.core.codec import Malformed
from engine.core.io.shared_files import open_descriptor
from engine.core.process.logging_setup import log_to_stderr

POLL_INTERVAL_S = 0.1

log = structlog.get_logger()

_PROCESS_LABELS = {"teller": "notifier", "scribe": "LLM worker", "place": "node process"}
"""Display names of the processes whose names in the log keep their released spelling."""


def is_locked(directory: Path) -> bool:
    """Check whether a process holds the lock on the given directory, without acquiring the lock."""
    try:
        descriptor = open_descriptor(directory / "lock", os.O_RDONLY)
    except OSError:
        return False
    try:
        fcntl.flock(descriptor, fcntl.LOCK_SH | fcntl.LOCK_NB)
    except BlockingIOError:
        return True
    finally:
        os.close(descriptor)
    return False


def lock_holder_pid(directory: Path) -> int:
    """Return the PID that holds the lock on a directory, or 0 if ``/proc/locks`` shows none (proc(5))."""
    try:
        number = (directory / "lock").stat().st_ino
        rows = Path("/proc/locks").read_text().splitlines()
    except OSError:
        return 0
    found = (row.split() for row in rows if f":{number} " in row and " FLOCK " in row)
    return next((int(row[4]) for row in found if row[1] != "->"), 0)


def try_lock(directory: Path) -> bool:
    """Lock a directory for the life of this process. Return False if another process holds the lock."""
    try:
        descriptor = open_descriptor(directory / "lock", os.O_RDWR | os.O_CREAT, 0o600)
    except OSError as error:
        if error.errno != errno.EROFS:
            raise
        descriptor = open_descriptor(directory / "lock", os.O_RDONLY)
    try:
        fcntl.flock(descriptor, fcntl.LOCK_EX | fcntl.LOCK_NB)
    except BlockingIOError:
        os.close(descriptor)
        return False
    return True


async def acquire_instance_lock(directory: Path, who: str, timeout_s: float = 0.0) -> None:
    """Lock a directory for the life of this process, waiting for the current holder to exit.

    Raises:
        Malformed: Another process still held the lock when the timeout expired.
    """
    deadline = asyncio.get_running_loop().time() + timeout_s
    has_warned = False
    while not try_lock(directory):
        if asyncio.get_running_loop().time() >= deadline:
            name = _PROCESS_LABELS.get(who, who)
            raise Malformed(f"{directory}/lock: another {name} is running. Stop it first.")
        if not has_warned:
            log.warning("waits_for_predecessor", directory=str(directory), timeout_s=timeout_s)
            has_warned = True
        # Poll, because another process holds the lock and there is no event to wait for.
        await asyncio.sleep(POLL_INTERVAL_S)


async def init_locked_process(directory: Path, who: str, timeout_s: float = 0.0) -> None:
    """Set up logging for the named process, then create its directory and lock that directory exclusively."""
    log_to_stderr(who)
    directory.mkdir(mode=0o700, parents=True, exist_ok=True)
    await acquire_instance_lock(directory, who, timeout_s)
