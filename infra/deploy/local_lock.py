"""A ``flock`` that allows one deployment at a time on this machine.

It is freed if its holder dies.
"""

import fcntl
import os
from collections.abc import Generator
from contextlib import contextmanager
from pathlib import Path

import msgspec


class DeployLockHolder(msgspec.Struct, frozen=True):
    """The process that holds a deployment lock."""

    who: str
    """``user@host``, for display."""
    pid: int
    run: int
    since_ms: int
    beat: int = 0
    """Renewal counter, which gives each renewal a different ETag."""


class DeployLockHeld(Exception):
    """Another process is deploying this environment. The message identifies it."""


@contextmanager
def local_lock(path: Path, holder: DeployLockHolder) -> Generator[None]:
    """Hold this machine's deployment lock inside the context.

    Raises:
        DeployLockHeld: Another process on this machine holds the lock.
    """
    path.parent.mkdir(mode=0o700, parents=True, exist_ok=True)
    descriptor = os.open(path, os.O_RDWR | os.O_CREAT | os.O_CLOEXEC, 0o600)
    try:
        try:
            fcntl.flock(descriptor, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            raise DeployLockHeld(
                f"another deployment is running on this machine: {_describe_lock(path)}"
            ) from None
        os.ftruncate(descriptor, 0)
        os.pwrite(descriptor, msgspec.json.encode(holder), 0)
        yield
        os.ftruncate(descriptor, 0)
    finally:
        os.close(descriptor)


def holder_of(path: Path) -> DeployLockHolder | None:
    """Return the current holder of this machine's lock, or None if the lock is free."""
    try:
        descriptor = os.open(path, os.O_RDWR | os.O_CLOEXEC)
    except OSError:
        return None
    try:
        fcntl.flock(descriptor, fcntl.LOCK_SH | fcntl.LOCK_NB)
    except BlockingIOError:
        return read_holder(path.read_bytes())
    else:
        return None
    finally:
        os.close(descriptor)


def _describe_lock(path: Path) -> str:
    try:
        holder = read_holder(path.read_bytes())
    except OSError:
        holder = None
    return describe_holder(holder) if holder else "unknown process"


def read_holder(data: bytes) -> DeployLockHolder | None:
    """Parse a lock's content, or return None if it is empty or invalid."""
    try:
        return msgspec.json.decode(data, type=DeployLockHolder)
    except msgspec.DecodeError:
        return None


def describe_holder(holder: DeployLockHolder) -> str:
    """Describe a lock holder by user, process ID and run number."""
    return f"{holder.who}, pid {holder.pid}, run {holder.run}"
