"""Gives the data directory to the unprivileged engine user, except for the actuator's files.

That user can then not read the operator key or the actuator's directory. It also cannot change the
settings, which name the commands that the actuator runs.
"""

import os
import stat
from contextlib import suppress
from pathlib import Path

from engine.core.paths import DataPaths

__all__ = ["give_to_engine_user", "reclaim_ownership"]

SHARED_DIR_MODE = 0o1771
"""The data directory's mode: its group may add files, and nobody may replace another user's file."""


def give_to_engine_user(paths: DataPaths, user: int, group: int) -> None:
    """Make ``user`` the owner of the data directory's files, so that it can run the engine and agents.

    The actuator's files, the settings and the operator key keep their owner.
    """
    kept = {paths.actuator, paths.settings, paths.manifest, paths.policy, paths.operator_key}
    # Operator commands write to the file that ``settings_place`` names, so protect it too.
    kept |= {paths.settings_place, paths.other_names}
    _chown_tree(paths.root, user, group, kept)
    for path in kept - {paths.actuator, paths.operator_key}:
        if path.exists():
            path.chmod(0o644)
    os.chown(paths.root, os.geteuid(), group)
    paths.root.chmod(SHARED_DIR_MODE)


def reclaim_ownership(paths: DataPaths) -> None:
    """Make the current user the sole owner of the data directory again."""
    if paths.root.is_dir() and stat.S_IMODE(paths.root.stat().st_mode) == SHARED_DIR_MODE:
        _chown_tree(paths.root, os.geteuid(), os.getegid(), set())
        os.chown(paths.root, os.geteuid(), os.getegid())
        paths.make()


def _chown_tree(folder: Path, user: int, group: int, kept: set[Path]) -> None:
    """Change the owner of everything below a directory, except the given paths.

    Symbolic links are not followed.
    """
    for parent, folders, files in os.walk(folder):
        here = Path(parent)
        folders[:] = [name for name in folders if here / name not in kept]
        for name in (*folders, *files):
            if here / name not in kept:
                # An exiting process may remove its sockets meanwhile.
                with suppress(FileNotFoundError):
                    os.lchown(here / name, user, group)
