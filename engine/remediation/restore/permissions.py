"""Gives one path an owner and a mode that the change log has recorded for it."""

import os
import stat
from collections.abc import Generator, Sequence
from contextlib import contextmanager
from pathlib import Path

from engine.core.types import RevertChange
from engine.observe.changes.machine.permissions import (
    PathAccess,
    PermissionChange,
    access_digest,
    restore_command,
    restore_obstacle,
)
from engine.observe.changes.read.machine.permissions import access_of
from engine.observe.host.users import controller_of
from engine.observe.platforms.tools import ActionRefusedError
from engine.remediation.restore.entries import pinned


class PermissionRestore:
    """The restore of one path's owner and mode. It follows no symbolic link and is not recursive."""

    def __init__(self, action: RevertChange, changes: Sequence[PermissionChange]) -> None:
        """``changes`` are the recorded changes of the path that the action's change is about.

        Raises:
            ActionRefusedError: There are none.
        """
        if not changes:
            raise ActionRefusedError("the change of permissions is no longer kept")
        self._action, self._path = action, changes[0].after.path
        self._recorded = [it for change in changes for it in (change.before, change.after.access)]

    def describe(self) -> str:
        """Check the path, and return the command that has the same effect as ``apply``."""
        with self._pinned() as handle:
            return restore_command(self._path, *self._states(handle))

    def apply(self) -> None:
        """Set the owner and the mode.

        Raises:
            ActionRefusedError: The path is not as the plan states, or nothing could be changed.
        """
        with self._pinned() as handle:
            current, wanted = self._states(handle)
            has_other_owner = (current.uid, current.gid) != (wanted.uid, wanted.gid)
            if has_other_owner:
                # In between, neither owner may have more access than one of the two states grants.
                handle.chmod(stat.S_IMODE(current.mode & wanted.mode))
                try:
                    os.chown(handle, wanted.uid, wanted.gid)
                except OSError:
                    handle.chmod(stat.S_IMODE(current.mode))
                    raise
            handle.chmod(stat.S_IMODE(wanted.mode))

    def failure(self) -> str:
        """Return an empty string if the path has the restored owner and mode, and otherwise why not."""
        try:
            with self._pinned() as handle:
                digest = access_digest(self._path, access_of(handle.stat()))
        except ActionRefusedError as error:
            return str(error)
        is_restored = digest == self._action.restored
        return "" if is_restored else f"{self._path} does not have its earlier owner and mode"

    @contextmanager
    def _pinned(self) -> Generator[Path]:
        try:
            with pinned(Path(self._path)) as handle:
                yield handle
        except OSError as error:
            raise ActionRefusedError(f"{self._path} cannot be changed: {error.strerror}") from None

    def _states(self, handle: Path) -> tuple[PathAccess, PathAccess]:
        """Return the path's state and the one to restore, if both are those that the plan names."""
        path, status = self._path, handle.stat()
        current = access_of(status)
        if access_digest(path, current) != self._action.expected:
            raise ActionRefusedError(
                f"somebody changed or replaced {path} after the fix was planned"
            )
        states = map(current.with_permissions_of, self._recorded)
        wanted = next(
            (it for it in states if access_digest(path, it) == self._action.restored), None
        )
        if wanted is None:
            raise ActionRefusedError(f"{path} was never seen with the owner and mode of the plan")
        if obstacle := restore_obstacle(current, wanted):
            raise ActionRefusedError(f"{path} is not restored, because {obstacle}")
        if stat.S_ISREG(status.st_mode) and status.st_nlink > 1:
            # A user could have linked another user's file to this name.
            raise ActionRefusedError(f"{path} is not restored, because it has other hard links")
        if (
            wanted not in self._recorded
            and _has_content(handle)
            and controller_of([Path(path).parent])
        ):
            # This inode never had these permissions, so it may be another user's renamed file.
            raise ActionRefusedError(
                f"{path} is not restored, because a user may have moved other data to that name"
            )
        return current, wanted


def _has_content(handle: Path) -> bool:
    if not handle.is_dir():
        return handle.stat().st_size > 0
    with os.scandir(handle) as entries:
        return next(entries, None) is not None
