"""Symlinks that select a service's live release among sibling directories."""

import shlex
from pathlib import Path

from engine.platforms.observed_state import StateUnavailableError
from engine.platforms.tools import ActionRefusedError


def live_release(link: Path, started_ms: int) -> str:
    """Return the release that ``link`` points to, or "" if it changed after the service started.

    Raises:
        StateUnavailableError: The link cannot be read.
    """
    try:
        changed_ms = link.lstat().st_mtime_ns // 1_000_000
        target = link.readlink()
    except OSError as error:
        why = f"cannot read the symlink {link}: {(error.strerror or str(error)).lower()}"
        raise StateUnavailableError(why, shlex.join(("ls", "-l", str(link)))) from None
    return "" if started_ms and changed_ms > started_ms else target.name


def release_target(link: Path, release: str) -> Path:
    """Return the symlink target for ``release``, relative or absolute like the current target.

    Raises:
        ActionRefusedError: The release's directory does not exist.
    """
    target = link.readlink().with_name(release)
    if release in {".", ".."} or not (link.parent / target).is_dir():
        raise ActionRefusedError(f"{link.parent / target} no longer exists: deploy {release} again")
    return target
