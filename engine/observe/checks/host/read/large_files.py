"""A bounded search for the files that fill a filesystem."""

import heapq
import os
import posixpath
import stat
import time
from collections import Counter, deque
from collections.abc import Collection, Iterator
from contextlib import suppress

from engine.observe.checks.host.disks import FileUsage, NewFiles
from engine.observe.checks.host.read import proc
from engine.observe.checks.host.read.filesystem_identity import FilesystemIdentity
from engine.observe.host import files as host_files
from engine.observe.host.processes import all_pids, name_of
from engine.observe.host.readings import NotRecordedError, reading

MAX_ENTRIES = 30_000
MAX_SEARCH_S = 1.0
"""The time limit of each of the two searches: in the directory tree and among the open files."""
MAX_KEPT = 64
MIN_INTERVAL_MS = 5_000
MAX_INTERVAL_MS = 600_000
NEW_S = 3_600
_PACKAGED = ("/usr", "/etc")
"""These directories would use up the search for new files."""
_BLOCK_BYTES = 512


class LargeFileFinder:
    """Finds the largest files of one filesystem, and measures their growth between searches.

    The pause between searches doubles each time, so that a disk that stays full costs little.
    """

    def __init__(self) -> None:
        self._files: dict[str, FileUsage] = {}
        self._searched_ms = 0
        self._interval_ms = 0
        self._new: list[NewFiles] = []
        self._new_due_ms = 0

    def new_files(
        self, root: str, mount_path: str, now_ms: int, skipped: Collection[str] = ()
    ) -> list[NewFiles]:
        """Return the directories with the most and with the largest new files."""
        if not 0 < self._new_due_ms - now_ms <= MAX_INTERVAL_MS:
            self._new_due_ms = now_ms + MAX_INTERVAL_MS
            with suppress(OSError, NotRecordedError):
                self._new = _new_files(root, mount_path, skipped, now_ms / 1_000 - NEW_S)
        return self._new

    def files(
        self, root: str, mount_path: str, now_ms: int, skipped: Collection[str] = ()
    ) -> list[FileUsage]:
        """Return the largest files found below ``mount_path``, as seen from the directory ``root``.

        The paths in ``skipped`` are not touched.
        """
        elapsed_ms = now_ms - self._searched_ms
        if not 0 <= elapsed_ms < self._interval_ms:
            with suppress(OSError):
                largest = _largest_files(root, mount_path, skipped)
                self._files = {it.path: self._with_growth(it, elapsed_ms) for it in largest}
            self._searched_ms = now_ms
            self._interval_ms = min(MAX_INTERVAL_MS, max(MIN_INTERVAL_MS, 2 * self._interval_ms))
        return list(self._files.values())

    def _with_growth(self, file: FileUsage, elapsed_ms: int) -> FileUsage:
        grown = file.size_bytes - self._files.get(file.path, file).size_bytes
        rate = max(0, 1_000 * grown // max(1, elapsed_ms))
        return FileUsage(file.path, file.size_bytes, rate, file.held_by)


@reading("disk.large_files", key=lambda root, mount_path, _: (root, mount_path))
def _largest_files(root: str, mount_path: str, skipped: Collection[str], /) -> list[FileUsage]:
    """Search the filesystem. This is one reading, because the searches stop at a time limit."""
    disk = FilesystemIdentity(root + mount_path)
    walked = _walk(root, mount_path, disk, skipped)
    stored = (FileUsage(path, it.st_blocks * _BLOCK_BYTES) for path, it in walked)
    found = {it.path: it for it in (*stored, *_open(disk))}
    return heapq.nlargest(MAX_KEPT, found.values(), lambda it: it.size_bytes)


@reading("disk.new_files", key=lambda root, mount_path, *_: (root, mount_path), is_optional=True)
def _new_files(
    root: str, mount_path: str, skipped: Collection[str], since_s: float, /
) -> list[NewFiles]:
    """Sum the recently written files of each directory. A spool's files are too small to stand out."""
    disk, counts, sizes = FilesystemIdentity(root + mount_path), Counter[str](), Counter[str]()
    for path, status in _walk(root, mount_path, disk, {*skipped, *_PACKAGED}):
        if status.st_mtime >= since_s:
            counts[directory := posixpath.dirname(path)] += 1
            sizes[directory] += status.st_blocks * _BLOCK_BYTES
    top = dict((*counts.most_common(4), *sizes.most_common(4)))
    return [NewFiles(it, counts[it], sizes[it]) for it in top]


def _walk(
    root: str, mount_path: str, disk: FilesystemIdentity, skipped: Collection[str]
) -> Iterator[tuple[str, os.stat_result]]:
    """Yield files breadth first, without following links or leaving the filesystem."""
    end_s, seen = time.monotonic() + MAX_SEARCH_S, 0
    directories = deque([root + mount_path])
    while directories:
        directory = directories.popleft()
        for name in host_files.names(directory, MAX_ENTRIES - seen + 1):
            seen += 1
            if seen > MAX_ENTRIES or time.monotonic() > end_s:
                return
            if (path := posixpath.join(directory, name))[len(root) :] in skipped:
                continue
            with suppress(OSError):
                status = host_files.status(path, follow=False)
                if stat.S_ISREG(status.st_mode):
                    yield path[len(root) :], status
                elif stat.S_ISDIR(status.st_mode) and disk.holds(path):
                    directories.append(path)


def _open(disk: FilesystemIdentity) -> Iterator[FileUsage]:
    """Yield the files on ``disk`` that any process is writing, including deleted ones."""
    end_s = time.monotonic() + MAX_SEARCH_S
    for pid in all_pids():
        if time.monotonic() > end_s:
            return
        for path, mount, status in proc.local_files(pid, proc.written_files(pid)):
            is_subvolume = mount is not None and mount.device == disk.btrfs_device
            if (is_subvolume or status.st_dev == disk.device) and stat.S_ISREG(status.st_mode):
                name = "" if status.st_nlink else name_of(pid)
                holder = name and f"{name}, pid {pid}"
                size = status.st_blocks * _BLOCK_BYTES
                yield FileUsage(path.removesuffix(" (deleted)"), size, held_by=holder)
