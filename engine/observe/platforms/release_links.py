"""Symlinks that select a service's live release among sibling directories."""

import shlex
from pathlib import Path

from engine.observe.host import files
from engine.observe.platforms.observed_state import StateUnavailableError
from engine.observe.platforms.tools import ActionRefusedError


def live_release(link: Path, started_ms: int) -> str:
    """Return the release that ``link`` points to, or "" if it changed after the service started.

    Raises:
        StateUnavailableError: The link cannot be read.
    """
    try:
        changed_ms = files.status(link, follow=False).st_mtime_ns // 1_000_000
        target = Path(files.read_link(link))
    except OSError as error:
        why = f"cannot read the symlink {link}: {(error.strerror or str(error)).lower()}"
        raise StateUnavailableError(why, shlex.join(("ls", "-l", str(link)))) from None
    return "" if started_ms and changed_ms > started_ms else target.name


def release_target(link: Path, release: str) -> Path:
    """Return the symlink target for ``release``, relative or absolute like the current target.

    Raises:
        ActionRefusedError: The release's directory does not exist.
    """
    target = Path(files.read_link(link)).with_name(release)
    if release in {".", ".."} or not files.is_directory(link.parent / target):
        raise ActionRefusedError(f"{link.parent / target} no longer exists: deploy {release} again")
    return target
