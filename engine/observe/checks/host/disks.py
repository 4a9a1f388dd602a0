"""The checks of filesystems: space, inodes and read-only mounts. No I/O."""

import posixpath
import re
import shlex
from collections.abc import Iterator, Mapping, Sequence

import msgspec
from msgspec.structs import replace

from engine.core.quantities import format_size, pluralize
from engine.core.types import FaultKind
from engine.observe.checks.container_commands import exec_prefix
from engine.observe.checks.host.forecast import CONDITION, Forecaster, Plateau
from engine.observe.checks.model import (
    Check,
    CheckedObject,
    CheckFinding,
    CheckRole,
    FindingSeverity,
)

FULL_BYTES = 100 << 20
FULL_INODES = 100
FULL_SHARE = 0.05
"""A small filesystem is full only below this share, because 100 MiB may be most of it."""
PLENTY_BYTES = 20 << 30
"""With this much free space, a high percentage alone is no risk."""
MINUTE_MS = 60_000
MAX_FILES = 5
DELETED_LOG_SHARE = 0.25
_PERMISSION = "root access, to see containers' mounts and other users' files"

FULL = Check(
    id="disk.full",
    title="A filesystem has no space or no inodes left",
    why="Services cannot write to a full filesystem, and databases stop.",
    condition="A filesystem counts as full if its free space is below both 5 % and 100 MiB. A "
    "filesystem also counts as full if its free inodes are below both 5 % and 100. The "
    "finding ends when the free space or inodes rise to 1.5 times the threshold. The "
    "finding is critical if it was forecast, or the filesystem is the root filesystem or a service "
    "writes to it. Any other full filesystem causes a warning, except that the finding is "
    "only informational under `/boot`, `/efi`, `/media` and `/run/user`.",
    unit="bytes or inodes in use",
    permission=_PERMISSION,
    fault=FaultKind.USED_UP,
    cause="disk-full",
)
FILLING = Check(
    id="disk.filling",
    title="A filesystem is running out of space or inodes",
    why="Writes will fail when the filesystem is full.",
    condition="The finding is a warning if 90 % of a filesystem's inodes are used, or if 90 % of "
    "its space is used and less than 20 GiB is free. "
    f"{CONDITION} Under `/boot`, `/efi`, `/media` and `/run/user`, the finding is only "
    "informational unless a service writes there.",
    unit="bytes or inodes in use",
    permission=_PERMISSION,
    role=CheckRole.SYMPTOM,
    fault=FaultKind.USED_UP,
    is_forecast=True,
)
READ_ONLY = Check(
    id="disk.read_only",
    title="A filesystem has become read-only",
    why="The kernel makes a filesystem read-only after I/O errors, and all writes then fail.",
    condition="This check reports a read-only filesystem that was writable earlier or was mounted "
    "as writable. The finding is critical if the read-only filesystem is the root "
    "filesystem or a service writes to it. Any other filesystem causes a warning if the "
    "kernel made it read-only. If a person remounted such a filesystem as read-only, the "
    "finding is only informational.",
    unit="",
    fault=FaultKind.ERRORS,
    cause="read-only",
)
DELETED_LOG = Check(
    id="disk.deleted_log",
    title="A service fills a filesystem with a log that was deleted",
    why="The space is freed only when the service closes the file.",
    condition="This finding replaces a critical `disk.filling` if one service's deleted logs take a "
    "quarter of the filesystem.",
    unit="bytes in use",
    permission=_PERMISSION,
    role=CheckRole.SYMPTOM,
    fault=FaultKind.LEAK,
    restart_helps=True,
    is_forecast=True,
)
CHECKS = (FULL, FILLING, READ_ONLY)
"""The checks that need only a filesystem's totals."""

_IGNORED_TYPES = frozenset(
    {
        *("autofs", "binfmt_misc", "bpf", "cgroup", "cgroup2", "configfs", "debugfs", "devpts"),
        *("devtmpfs", "efivarfs", "erofs", "fusectl", "hugetlbfs", "iso9660", "mqueue", "nsfs"),
        *("proc", "pstore", "ramfs", "rpc_pipefs", "securityfs", "squashfs", "sysfs", "tracefs"),
    }
)
_NETWORK_TYPES = ("nfs", "cifs", "smb", "ceph", "9p", "fuse.", "glusterfs", "lustre")
_SYSTEM_PATH = re.compile(r"/(?:proc|sys|dev(?!/shm))(?:/|$)|/etc/(?:hosts|hostname|resolv\.conf)$")
_SIDE_PATH = re.compile(r"/(?:boot|efi|media|run/(?:user|media|credentials))(?:/|$)")
"""Filesystems that are often nearly full on a healthy server."""
_ESCAPE = re.compile(r"\\([0-7]{3})")


class Mount(msgspec.Struct, frozen=True):
    """One line of ``/proc/PID/mountinfo``."""

    device: str
    """The device number as ``major:minor``. All mounts of one filesystem share it."""
    path: str
    type: str
    is_writable: bool
    """Whether the mount was requested as writable."""
    is_frozen: bool
    """Whether the filesystem itself is read-only, whatever the mount requests."""

    @property
    def is_network(self) -> bool:
        """Whether reading the filesystem's size can block, because a server or a process answers it."""
        return self.type.startswith(_NETWORK_TYPES)


class FileUsage(msgspec.Struct, frozen=True):
    """A large file on a filesystem that is short of space."""

    path: str
    size_bytes: int
    growth_bytes_per_s: int = 0
    held_by: str = ""
    """The process that keeps the file open although it was deleted."""


class NewFiles(msgspec.Struct, frozen=True):
    """The files of one directory that were written within the last hour."""

    directory: str
    count: int
    size_bytes: int


class Filesystem(msgspec.Struct, frozen=True, kw_only=True):
    """One reading of a filesystem."""

    mount: Mount
    total_bytes: int
    free_bytes: int
    """The space that users other than root can still write."""
    total_inodes: int = 0
    free_inodes: int = 0
    writers: tuple[str, ...] = ()
    """The services that write to the filesystem."""
    container: str = ""
    """The container in which ``mount.path`` is valid, if the host has no mount of the filesystem."""

    def command(self, *words: str) -> str:
        """Return a shell command that runs where the filesystem's path is valid."""
        return shlex.join((*exec_prefix(self.container), *words))


def parse_mounts(mountinfo: str) -> list[Mount]:
    """Return the visible mounts that store data, from the text of ``/proc/PID/mountinfo``."""
    mounts: dict[str, Mount] = {}
    for line in mountinfo.splitlines():
        left, _, right = line.partition(" - ")
        fields, source = left.split(" "), right.split(" ")
        if len(fields) < 6 or len(source) < 3:
            continue
        path = _ESCAPE.sub(lambda it: chr(int(it[1], 8)), fields[4])
        mounts.pop(path, None)  # A later mount hides an earlier one at the same path.
        if source[0] not in _IGNORED_TYPES and not _SYSTEM_PATH.match(path):
            is_frozen = not {"ro", "emergency_ro"}.isdisjoint(source[2].split(","))
            is_writable = "rw" in fields[5].split(",")
            mounts[path] = Mount(fields[2], path, source[0], is_writable, is_frozen)
    return list(mounts.values())


def mount_of(path: str, mounts: Sequence[Mount]) -> Mount | None:
    """Return the innermost of ``mounts`` that contains ``path``."""
    above = (it for it in mounts if f"{path}/".startswith(f"{it.path.rstrip('/')}/"))
    return max(above, key=lambda it: len(it.path), default=None)


class DiskEvaluator:
    """Turns successive readings of filesystems into findings."""

    def __init__(self) -> None:
        self._trends: dict[tuple[str, str], Forecaster] = {}
        self.plateaus: dict[str, Plateau] = {}
        """By resource and mount point, because a device may get another number at the next boot."""
        self._forecast_full: set[tuple[str, str]] = set()
        self._was_writable: set[str] = set()
        self._filling: set[tuple[str, str]] = set()
        self._full: set[tuple[str, str]] = set()

    def evaluate(
        self, filesystems: Sequence[Filesystem], now_ms: int
    ) -> list[tuple[Filesystem, CheckFinding]]:
        """Return the current findings, each with its filesystem."""
        devices = {it.mount.device for it in filesystems}
        self._trends = {key: it for key, it in self._trends.items() if key[0] in devices}
        self._filling &= self._trends.keys()
        self._forecast_full &= self._trends.keys()
        self._full &= self._trends.keys()
        self._was_writable &= devices
        return [(it, found) for it in filesystems for found in self._findings(it, now_ms)]

    def growth_bytes_per_s(self, disk: Filesystem) -> float:
        """Return how fast the used space of ``disk`` grows steadily, or 0."""
        return self.growth_per_s(disk, "space")

    def growth_per_s(self, disk: Filesystem, resource: str) -> float:
        """Return how fast the used ``space`` or ``inodes`` of ``disk`` grow steadily, or 0."""
        trend = self._trends.get((disk.mount.device, resource))
        return trend.growth_per_s if trend else 0.0

    def _findings(self, disk: Filesystem, now_ms: int) -> Iterator[CheckFinding]:
        mount = disk.mount
        if mount.is_frozen and (mount.is_writable or mount.device in self._was_writable):
            summary = f"The filesystem {_name(disk)} has become read-only."
            severity = _failure_severity(disk)
            if severity is not FindingSeverity.CRITICAL:
                # After an error the kernel leaves the mount's own flag writable; a remount does not.
                severity = FindingSeverity.WARNING if mount.is_writable else FindingSeverity.INFO
            yield _finding(READ_ONLY, severity, disk, summary, "dmesg -T -l err,crit")
        if mount.is_frozen or not mount.is_writable:
            return
        self._was_writable.add(mount.device)
        found = (
            self._usage(disk, "space", disk.total_bytes, disk.free_bytes, now_ms),
            self._usage(disk, "inodes", disk.total_inodes, disk.free_inodes, now_ms),
        )
        if worst := max(filter(None, found), key=_urgency, default=None):
            yield worst

    def _usage(
        self, disk: Filesystem, resource: str, total: int, free: int, now_ms: int
    ) -> CheckFinding | None:
        """Return a finding if the filesystem is full or filling up. ``resource`` is ``space`` or ``inodes``."""
        if total <= 0:
            return None
        key, is_space, used = (disk.mount.device, resource), resource == "space", 1 - free / total
        trend = self._trends[key] = self._trends.get(key) or Forecaster()
        name = f"{resource} of {disk.mount.path}"
        trend.plateau = self.plateaus.pop(name, Plateau())
        ahead, max_severity = trend.step(now_ms, total - free, total), _failure_severity(disk)
        if trend.plateau.share:
            self.plateaus[name] = trend.plateau
        if ahead and ahead.is_critical:
            self._forecast_full.add(key)
        elif key not in self._full:
            self._forecast_full.discard(key)
        if max_severity and key in self._forecast_full:
            # Steady growth proves that there is a writer, even if none of its files is seen open.
            max_severity = FindingSeverity.CRITICAL
        left = (
            f"{format_size(free)} of {format_size(total)}"
            if is_space
            else f"{free:,} of {total:,} inodes"
        )
        options = ("-xh",) if is_space else ("-x", "--inodes")
        command = disk.command("du", *options, "-d", "2", disk.mount.path) + " | sort -rh | head"
        # Usage that hovers at the threshold must not open one incident after another.
        margin = 1.5 if key in self._full else 1
        self._full.discard(key)
        if free < margin * min(FULL_SHARE * total, FULL_BYTES if is_space else FULL_INODES):
            self._full.add(key)
            state = "is full" if is_space else "has no inodes left"
            summary = f"The filesystem {_name(disk)} {state} ({left} free)."
            found = _finding(FULL, max_severity, disk, summary, command)
            return replace(found, value=total - free, limit=total)
        # A warning ends only a little below its threshold, so that it does not flap.
        is_high = used >= (0.88 if key in self._filling else 0.9)
        if ahead is None and not (is_high and (free < PLENTY_BYTES or not is_space)):
            self._filling.discard(key)
            return None
        self._filling.add(key)
        forecast = f" and will be full {ahead.when}" if ahead else ""
        summary = f"The filesystem {_name(disk)} is {used:.0%} used ({left} free){forecast}."
        worst = min(ahead.severity if ahead else FindingSeverity.WARNING, max_severity)
        found = _finding(FILLING, worst, disk, summary, command)
        return replace(found, value=total - free, limit=total)


def with_files(
    finding: CheckFinding, files: Sequence[FileUsage], new: Sequence[NewFiles] = ()
) -> CheckFinding:
    """Add the fastest-growing file or directory, and the largest files, to a finding about disk space."""
    by_size = sorted(files, key=lambda it: -it.size_bytes)
    growing = sorted(files, key=lambda it: -it.growth_bytes_per_s)[:2]
    shown = list(dict.fromkeys((*(it for it in growing if it.growth_bytes_per_s > 0), *by_size)))
    if not shown:
        return finding
    # A log that grows by a few bytes does not explain a full disk.
    is_fast = shown[0].growth_bytes_per_s * 86_400 > finding.limit // 10
    lead = (
        f"Growing fastest: {_file(shown[0])}" if is_fast else f"Largest file: {_file(by_size[0])}"
    )
    spool = max(
        (it for it in new if it.count > MAX_FILES), key=lambda it: it.size_bytes, default=None
    )
    grown = min(shown[0].size_bytes, 3_600 * shown[0].growth_bytes_per_s)
    is_minor = is_fast and 10 * shown[0].size_bytes < by_size[0].size_bytes
    if spool and spool.size_bytes > max(2 * grown, finding.limit // 240):
        lead, is_minor = _growing(spool), _outweighs(by_size[0], spool)
        # The first search measures no growth, so a larger file that is in use may be what grows.
        if rival := _larger_written_file(by_size, new, spool):
            lead = f"Written recently: {_file(rival)} and {_directory(spool)}"
            is_minor = is_minor and rival != by_size[0]
    # A file that was written at once shows no growth, but may be what has filled the disk.
    if finding.check == FULL.id and is_minor:
        lead = f"Largest file: {_file(by_size[0])}. {lead}"
    details = tuple(map(_file, shown[:MAX_FILES]))
    return replace(finding, summary=f"{finding.summary} {lead}.", details=details)


def with_new_files(finding: CheckFinding, new: Sequence[NewFiles]) -> CheckFinding:
    """Add the directory with the most new files to a finding about inodes."""
    largest = max(new, key=lambda it: it.count, default=None)
    if largest is None or largest.count <= MAX_FILES:
        return finding
    return replace(finding, summary=f"{finding.summary} {_growing(largest)}.")


def with_deleted_log(finding: CheckFinding, held_bytes: Mapping[str, int]) -> CheckFinding:
    """Blame an urgent lack of space on the service whose deleted logs take it, if there is one."""
    service, held = max(held_bytes.items(), key=lambda it: it[1], default=("", 0))
    is_urgent = finding.check == FILLING.id and finding.severity is FindingSeverity.CRITICAL
    if not is_urgent or finding.cleanups or held < DELETED_LOG_SHARE * finding.limit:
        return finding
    return replace(
        finding, check=DELETED_LOG.id, service=service, affected=(), next_command="lsof -nP +L1"
    )


def _outweighs(file: FileUsage, new: NewFiles) -> bool:
    """Return whether the file is far larger than the new files, or may be most of them."""
    if posixpath.dirname(file.path) == new.directory:
        return 2 * file.size_bytes > new.size_bytes
    return file.size_bytes > 10 * new.size_bytes


def _larger_written_file(
    by_size: Sequence[FileUsage], new: Sequence[NewFiles], spool: NewFiles
) -> FileUsage | None:
    """Return the largest file that exceeds ``spool`` and may be among another directory's new files."""
    written = {it.directory: it.size_bytes for it in new}
    return next(
        (
            it
            for it in by_size
            if spool.size_bytes < it.size_bytes <= 2 * written.get(posixpath.dirname(it.path), 0)
            and posixpath.dirname(it.path) != spool.directory
        ),
        None,
    )


def _growing(new: NewFiles) -> str:
    return f"Growing fastest: {_directory(new)}"


def _directory(new: NewFiles) -> str:
    written = f"{pluralize(new.count, 'file')} with {format_size(new.size_bytes)}"
    return f"{new.directory} ({written} written within an hour)"


def _urgency(finding: CheckFinding) -> tuple[bool, FindingSeverity]:
    return finding.check == FULL.id, finding.severity


def _file(file: FileUsage) -> str:
    notes = [format_size(file.size_bytes)]
    notes += [f"grows by {format_size(file.growth_bytes_per_s)}/s"] * (file.growth_bytes_per_s > 0)
    notes += [f"deleted, but still open in {file.held_by}"] * bool(file.held_by)
    return f"{file.path} ({', '.join(notes)})"


def _name(disk: Filesystem) -> str:
    owner = f" of {disk.writers[0]}" if len(disk.writers) == 1 and disk.mount.path != "/" else ""
    return f"{disk.mount.path}{owner}"


def _failure_severity(disk: Filesystem) -> FindingSeverity:
    if disk.writers or disk.mount.path == "/":
        return FindingSeverity.CRITICAL
    return FindingSeverity.INFO if _SIDE_PATH.match(disk.mount.path) else FindingSeverity.WARNING


def _finding(
    check: Check, severity: FindingSeverity, disk: Filesystem, summary: str, command: str
) -> CheckFinding:
    is_own = len(disk.writers) == 1 and (disk.mount.path != "/" or disk.container)
    return CheckFinding(
        check=check.id,
        severity=severity,
        object=CheckedObject("mount", disk.mount.path),
        summary=summary,
        next_command=command,
        service=disk.writers[0] if is_own else "",
        affected=() if is_own else disk.writers,
    )
