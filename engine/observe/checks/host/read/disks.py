"""The collector of the filesystems of the host and of its services' containers."""

import errno
import os
import re
from collections import Counter
from collections.abc import Iterator
from pathlib import Path

from msgspec.structs import replace

from engine.observe.checks.collector import (
    CheckContext,
    CheckUnavailableError,
    Collector,
    CollectorResult,
    ServiceTarget,
)
from engine.observe.checks.host import disks
from engine.observe.checks.host.disks import (
    DiskEvaluator,
    Filesystem,
    Mount,
    parse_mounts,
    with_files,
)
from engine.observe.checks.host.forecast import Plateau
from engine.observe.checks.host.read import proc
from engine.observe.checks.host.read.expendable import AllowList, CleanupFinder
from engine.observe.checks.host.read.large_files import LargeFileFinder
from engine.observe.checks.model import CheckFinding, CollectorStatus, FindingSeverity, HostUsage
from engine.observe.checks.stored_value import StoredValue
from engine.observe.host import files
from engine.observe.host.processes import proc_link, proc_path, proc_text, root_of

MAX_MOUNTS = 256
"""Maximum number of filesystems that are read in one mount namespace."""
WRITER_SCAN_MS = 60_000
"""How often the services' open files are listed to find the filesystems that they write to."""
_DELETED_LOG = re.compile(r"[._]log(?:[-.]\d+)* \(deleted\)$")
"""Any other deleted file may be a temporary file that its service still needs."""
_BROKEN = frozenset({errno.EIO, errno.ESTALE, errno.EHOSTDOWN, errno.ETIMEDOUT})
"""The errors of a filesystem that is still mounted but does not work."""


class DiskCollector(Collector):
    """Reads the space, the inodes and the state of either the local or the network filesystems."""

    checks = tuple(it.id for it in (*disks.CHECKS, disks.DELETED_LOG))

    def __init__(
        self, *, network: bool, allowed: AllowList | None = None, state_dir: Path | None = None
    ) -> None:
        """Create the collector. With ``allowed``, its findings list the files that may be deleted."""
        self.cleanups = CleanupFinder(allowed) if allowed else None
        self.name = "network filesystems" if network else "disks"
        self.interval_s, self.deep_interval_s = (60.0, 20.0) if network else (5.0, 2.0)
        self._network = network
        self._evaluator = DiskEvaluator()
        file = "network-plateaus.json" if network else "plateaus.json"
        self._plateaus, self._is_loaded = StoredValue(state_dir, file, dict[str, Plateau]), False
        self._finders: dict[tuple[str, str], LargeFileFinder] = {}
        self._mounts: dict[str, list[Mount]] = {}
        """The parsed form of each mount table that the last run read."""
        self._writers: dict[str, set[str]] = {}
        """For each device, the services that were seen writing to it. A crashed service stays."""
        self._scanned: dict[str, tuple[tuple[int, ...], int]] = {}
        self._deleted_logs: dict[str, Counter[str]] = {}
        """For each service, the bytes of its deleted logs by device."""
        self._broken: dict[str, str] = {}
        """The error of each mount point that the last run could not read."""

    def collect(self, context: CheckContext) -> CollectorResult:
        """Read all filesystems, and search for large files on those that are short of space."""
        parsed, self._mounts, self._broken = self._mounts, {}, {}
        if not (table := proc_text("self", "mountinfo")):
            raise CheckUnavailableError(f"{proc_path('self', 'mountinfo')} cannot be read")
        found: dict[str, tuple[str, Filesystem]] = {}
        self._read(table, "", parsed, found)
        denied: list[str] = []
        names = {it.name for it in context.services}
        self._scanned = {name: it for name, it in self._scanned.items() if name in names}
        self._deleted_logs = {name: it for name, it in self._deleted_logs.items() if name in names}
        for service in context.services:
            if service.pids and not proc_link(service.pids[0], "root"):
                denied += [service.name] * files.exists(proc_path(service.pids[0]))
                continue
            self._note_writes(service, context.now_ms)
            for pid, container in zip(service.pids, service.containers, strict=False):
                table = proc_text(pid, "mountinfo")
                for device in self._read(table, root_of(pid), parsed, found, container):
                    self._writers.setdefault(device, set()).add(service.name)
        self._writers = {key: it for key, it in self._writers.items() if key in found}
        filesystems = [
            replace(it, writers=tuple(sorted(self._writers.get(device, ()))))
            for device, (_, it) in found.items()
        ]
        if not (self._is_loaded or context.once):
            self._evaluator.plateaus, self._is_loaded = self._plateaus.load(), True
        judged = self._evaluator.evaluate(filesystems, context.now_ms)
        if self._is_loaded and (plateaus := self._evaluator.plateaus):
            self._plateaus.save(plateaus, dict(plateaus), context.now_ms)
        wanted = {(it.mount.device, finding.check) for it, finding in judged}
        self._finders = {key: it for key, it in self._finders.items() if key in wanted}
        if self.cleanups is not None:
            self.cleanups.keep_only({it.mount.path for it, _ in judged})
        return CollectorResult(
            tuple(
                self._with_files(found[it.mount.device][0], it, finding, context)
                for it, finding in judged
            ),
            unavailable=(
                *(() if self._network else _denied(context, denied)),
                *(
                    CollectorStatus(name=f"filesystem {path!a}", checks=self.checks, error=error)
                    for path, error in self._broken.items()
                ),
            ),
            empty_reason="" if filesystems else "none found",
            usage=None if self._network else _fullest(filesystems),
        )

    def _read(
        self,
        table: str,
        root: str,
        parsed: dict[str, list[Mount]],
        found: dict[str, tuple[str, Filesystem]],
        container: str = "",
    ) -> list[str]:
        """Add the filesystems of one mount table to ``found``, and return the devices that are mounted as writable."""
        mounts = self._mounts[table] = parsed.get(table) or sorted(
            parse_mounts(table), key=lambda it: (not it.is_writable, len(it.path))
        )
        writable: list[str] = []
        for mount in mounts[:MAX_MOUNTS]:
            if mount.is_network != self._network or _is_container_layer(mount, root):
                continue
            device = mount.device
            if device not in found and (disk := self._measure(root, mount, container)):
                # A container's root reports the size of the host filesystem that stores its layers.
                same = (
                    key
                    for key, (_, it) in found.items()
                    if mount.type == "overlay" and it.total_inodes == disk.total_inodes
                    if abs(it.total_bytes - disk.total_bytes) <= disk.total_bytes // 100
                )
                device = next(same, device)
                found.setdefault(device, (root, disk))
            writable += [device] * mount.is_writable
        return writable

    def _measure(self, root: str, mount: Mount, container: str) -> Filesystem | None:
        try:
            return _filesystem(files.filesystem_status(root + mount.path), mount, container)
        except OSError as error:
            # After any other error, it was unmounted or belongs to another user's session.
            if error.errno in _BROKEN:
                self._broken[mount.path] = f"it cannot be read ({error.strerror})"
            return None

    def _note_writes(self, service: ServiceTarget, now_ms: int) -> None:
        """Record the devices that hold the working directory and the open files of ``service``."""
        pids, scanned_ms = self._scanned.get(service.name, ((), 0))
        if self._network or (pids == service.pids and 0 <= now_ms - scanned_ms < WRITER_SCAN_MS):
            return
        self._scanned[service.name] = (service.pids, now_ms)
        deleted = self._deleted_logs[service.name] = Counter[str]()
        counted: set[tuple[str, int]] = set()
        for pid in proc.processes_of(service):
            written = list(proc.written_files(pid))
            if (directory := proc_link(pid, "cwd")) not in ("", "/"):
                written.append((directory, proc_path(pid, "cwd")))
            for path, mount, status in proc.local_files(pid, written):
                device = f"{os.major(status.st_dev)}:{os.minor(status.st_dev)}"
                if mount is not None and mount.type == "btrfs":
                    device = mount.device  # A file reports the number of its subvolume instead.
                self._writers.setdefault(device, set()).add(service.name)
                if _DELETED_LOG.search(path) and (device, status.st_ino) not in counted:
                    counted.add((device, status.st_ino))
                    deleted[device] += status.st_blocks * 512

    def _with_files(
        self, root: str, disk: Filesystem, finding: CheckFinding, context: CheckContext
    ) -> CheckFinding:
        if finding.check == disks.READ_ONLY.id or self._network:
            return finding
        device, is_space = disk.mount.device, finding.limit == disk.total_bytes
        finder = self._finders.setdefault((device, finding.check), LargeFileFinder())
        remote = {it.path for mounts in self._mounts.values() for it in mounts if it.is_network}
        search = (root, disk.mount.path, context.now_ms, remote)
        growth = self._evaluator.growth_per_s(disk, "space" if is_space else "inodes")
        new = finder.new_files(*search) if growth else []
        if is_space:
            finding = with_files(finding, finder.files(*search), new)
        else:
            finding = disks.with_new_files(finding, new)
        if not root and self.cleanups is not None and finding.severity and (is_space or new):
            cleanups = self.cleanups.cleanups(
                disk,
                growth * is_space,
                context,
                is_critical=finding.severity is FindingSeverity.CRITICAL,
                inodes_per_s=0 if is_space else growth,
            )
            finding = replace(finding, cleanups=cleanups)
        held = {name: it[device] for name, it in self._deleted_logs.items() if is_space}
        return disks.with_deleted_log(finding, held)


def _fullest(filesystems: list[Filesystem]) -> HostUsage | None:
    """Return the usage of the fullest writable filesystem. A read-only image is always full."""
    writable = (it for it in filesystems if it.mount.is_writable and it.total_bytes)
    disk = min(writable, key=lambda it: it.free_bytes / it.total_bytes, default=None)
    if disk is None:
        return None
    mount = "".join(it for it in disk.mount.path[:200] if it.isprintable())
    return HostUsage(disk=round(100 - 100 * disk.free_bytes / disk.total_bytes), disk_mount=mount)


def _is_container_layer(mount: Mount, root: str) -> bool:
    """Check whether ``mount`` is a container's root directory as the host sees it."""
    return not root and mount.type == "overlay" and mount.path != "/"


def _filesystem(stats: os.statvfs_result, mount: Mount, container: str) -> Filesystem:
    return Filesystem(
        mount=mount,
        # Like df, leave out the blocks that are reserved for root.
        total_bytes=(stats.f_blocks - stats.f_bfree + stats.f_bavail) * stats.f_frsize,
        free_bytes=stats.f_bavail * stats.f_frsize,
        total_inodes=stats.f_files,
        free_inodes=stats.f_favail,
        container=container,
    )


def _denied(context: CheckContext, services: list[str]) -> Iterator[CollectorStatus]:
    for service in context.services:
        if service.name in services and service.containers:
            yield CollectorStatus(
                name=f"disks of {service.name}",
                checks=DiskCollector.checks,
                service=service.name,
                error="the mounts of its container cannot be read",
                permission="root",
            )
