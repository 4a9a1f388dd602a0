"""Which release of the program a process runs, and starting anew with the one that is on disk now."""

import hashlib
import os
import signal
import sys
from functools import cache
from pathlib import Path
from typing import NoReturn

from engine import VERSION

_ROOT = Path(__file__).resolve().parents[2]
_asked: list[bool] = []


def release_on_disk() -> str:
    """A digest of the engine's source as it is installed now: another one for each release."""
    digest = hashlib.sha256()
    for path in sorted((_ROOT / "engine").rglob("*.py")):
        digest.update(f"{path.relative_to(_ROOT)}\n".encode() + path.read_bytes())
    return digest.hexdigest()[:12]


@cache
def release_running() -> str:
    """The same as it was when this process first asked: at its start."""
    return release_on_disk()


def version_running() -> str:
    """Return the package version with the digest of the running source, as in ``0.1.0+3f2a9c01b7de``."""
    return f"{VERSION}+{release_running()}"


def ask_to_start_anew() -> None:
    """End this process as if it was asked to; whoever runs it then calls ``start_anew_if_asked``."""
    _asked.append(True)
    os.kill(os.getpid(), signal.SIGTERM)


def start_anew_if_asked() -> None:
    """Become a new process of the release that is on disk, with the same id, arguments and parent."""
    if _asked:
        _start_anew()


def _start_anew() -> NoReturn:
    os.execv(sys.executable, [sys.executable, *sys.orig_argv[1:]])  # noqa: S606 -- what runs already
