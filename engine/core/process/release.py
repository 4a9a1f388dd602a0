"""Identification of the running release, and restart into the release that is now on disk."""

import hashlib
import os
import signal
import sys
from functools import cache
from pathlib import Path
from typing import NoReturn

from engine import VERSION

CODE_ROOT = Path(__file__).resolve().parents[3]
"""The directory from which ``python -m engine…`` finds the code, whether installed or checked out."""
_restart_requested: list[bool] = []


def release_on_disk(root: Path = CODE_ROOT) -> str:
    """Return a digest of the engine's installed source code, which differs for each release."""
    digest = hashlib.sha256()
    for path in sorted((root / "engine").rglob("*.py")):
        digest.update(f"{path.relative_to(root)}\n".encode() + path.read_bytes())
    return digest.hexdigest()[:12]


@cache
def release_running() -> str:
    """Return the hash of the source code that this process was started with.

    The hash is cached by the first call, which is made at startup.
    """
    return release_on_disk()


def version_running() -> str:
    """Return the package version with the digest of the running source, as in ``0.6.0+3f2a9c01b7de``."""
    return f"{VERSION}+{release_running()}"


def request_restart() -> None:
    """Send SIGTERM to this process, and mark it so that ``restart_if_requested`` restarts it after shutdown."""
    _restart_requested.append(True)
    os.kill(os.getpid(), signal.SIGTERM)


def restart_if_requested() -> None:
    """If a restart was requested, replace this process with the version that is now installed.

    The process keeps its PID, arguments and parent.
    """
    if _restart_requested:
        _reexec()


def _reexec() -> NoReturn:
    os.execv(sys.executable, [sys.executable, *sys.orig_argv[1:]])  # noqa: S606 -- what runs already
