"""Detection of a package upgrade on this host, from the package manager's lock.

The lock is only inspected, never taken: taking it even for a moment could make an upgrade fail.
"""

import os
from collections.abc import Collection, Sequence
from pathlib import Path

from engine.observe.host import kernel
from engine.observe.host.files import exists
from engine.observe.host.processes import proc_text

LOCK_FILES = (
    Path("/var/lib/dpkg/lock-frontend"),
    Path("/var/lib/dpkg/lock"),
    Path("/var/lib/rpm/.rpm.lock"),  # Also dnf, yum and zypper, during a transaction.
    Path("/usr/lib/sysimage/rpm/.rpm.lock"),
    Path("/lib/apk/db/lock"),
)
"""Files that always exist, and that a package manager locks for writing while it works."""
MARKER_FILES = (Path("/var/lib/pacman/db.lck"),)
"""Files that exist only while a package manager works."""
MAX_UPGRADE_MS = 1_800_000
"""A lock that is held for longer is ignored: apt also holds it while it waits at a forgotten prompt."""
LINGER_MS = 10_000
"""An upgrade counts as running for this long after the lock was last seen, while its services start."""
CHECK_EVERY_MS = 3_000
"""Reading ``/proc/locks`` briefly blocks all locking on the host."""
MAX_TABLE_BYTES = 4 << 20
"""Read limit for a table in ``/proc``, which is about 60,000 locks."""


class PackageUpgrades:
    """Tracks whether the package manager is running an upgrade."""

    def __init__(
        self, locks: Sequence[Path] = LOCK_FILES, markers: Sequence[Path] = MARKER_FILES
    ) -> None:
        self._locks = locks
        self._markers = markers
        self._checked_ms: int | None = None
        self._first_ms = 0
        self._last_ms: int | None = None

    def in_progress(self, now_ms: int, *, fresh: bool = False) -> bool:
        """Check whether packages are being changed, at ``now_ms`` of a monotonic clock.

        The result may be a few seconds old unless ``fresh`` is set.
        """
        checked_ms = self._checked_ms
        if checked_ms is None or now_ms - checked_ms >= (1 if fresh else CHECK_EVERY_MS):
            self._checked_ms = now_ms
            if self._is_locked():
                if self._last_ms is None:
                    self._first_ms = now_ms
                self._last_ms = now_ms
            elif self._last_ms is not None and now_ms - self._last_ms > LINGER_MS:
                self._last_ms = None
        return self._last_ms is not None and now_ms - self._first_ms < MAX_UPGRADE_MS

    def _is_locked(self) -> bool:
        if any(exists(it, follow=False) for it in self._markers):
            return True
        files = {name for path in self._locks for name in _kernel_names(path)}
        return bool(files) and _has_write_lock(kernel.text("locks", MAX_TABLE_BYTES), files)


def _has_write_lock(locks: str, files: Collection[str]) -> bool:
    """Check ``/proc/locks`` for a line like ``1: POSIX ADVISORY WRITE 812 fe:01:1311 0 EOF``."""
    rows = (line.split() for line in locks.splitlines())
    return any(len(row) > 5 and row[3] == "WRITE" and row[5] in files for row in rows)


def _kernel_names(path: Path) -> set[str]:
    """Return the ``major:minor:inode`` names that ``/proc/locks`` may use for ``path``.

    On btrfs and overlayfs the table has the device of the mount, which ``stat`` does not report.
    """
    try:
        descriptor = os.open(path, os.O_PATH)  # Needs no permission on the file itself.
    except OSError:
        return set()
    try:
        found = os.fstat(descriptor)
        details = proc_text("self", f"fdinfo/{descriptor}")
    finally:
        os.close(descriptor)
    devices = {(os.major(found.st_dev), os.minor(found.st_dev))}
    mount = details.partition("mnt_id:")[2].split()[:1]
    for line in proc_text("self", "mountinfo").splitlines():
        row = line.split(maxsplit=3)
        if len(row) > 3 and row[:1] == mount:
            major, _, minor = row[2].partition(":")
            devices.add((int(major), int(minor)))
    return {f"{major:02x}:{minor:02x}:{found.st_ino}" for major, minor in devices}
