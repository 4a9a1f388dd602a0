"""A bounded search for the files that fill a filesystem."""

import heapq
import os
import stat
import time
from collections import deque
from collections.abc import Collection, Iterator
from contextlib import suppress

from engine.checks.host.disks import FileUsage
from engine.checks.host.read import proc
from engine.checks.host.read.filesystem_identity import FilesystemIdentity

MAX_ENTRIES = 30_000
MAX_SEARCH_S = 1.0
"""The time limit of each of the two searches: in the directory tree and among the open files."""
MAX_KEPT = 64
MIN_INTERVAL_MS = 5_000
MAX_INTERVAL_MS = 600_000
_BLOCK_BYTES = 512


class LargeFileFinder:
    """Finds the largest files of one filesystem, and measures their growth between searches.

    The pause between searches doubles each time, so that a disk that stays full costs little.
    """

    def __init__(self) -> None:
        self._files: dict[str, FileUsage] = {}
        self._searched_ms = 0
        self._pause_ms = 0

    def files(
        self, root: str, mount_path: str, now_ms: int, skipped: Collection[str] = ()
    ) -> list[FileUsage]:
        """Return the largest files found below ``mount_path``, as seen from the directory ``root``.

        The paths in ``skipped`` are not touched.
        """
        elapsed_ms = now_ms - self._searched_ms
        if not 0 <= elapsed_ms < self._pause_ms:
            with suppress(OSError):
                disk = FilesystemIdentity(root + mount_path)
                walked = _walk(root, mount_path, disk, skipped)
                found = {it.path: it for it in (*walked, *_open(disk))}
                largest = heapq.nlargest(MAX_KEPT, found.values(), lambda it: it.size_bytes)
                self._files = {it.path: self._with_growth(it, elapsed_ms) for it in largest}
            self._searched_ms = now_ms
            self._pause_ms = min(MAX_INTERVAL_MS, max(MIN_INTERVAL_MS, 2 * self._pause_ms))
        return list(self._files.values())

    def _with_growth(self, file: FileUsage, elapsed_ms: int) -> FileUsage:
        grown = file.size_bytes - self._files.get(file.path, file).size_bytes
        rate = max(0, 1_000 * grown // max(1, elapsed_ms))
        return FileUsage(file.path, file.size_bytes, rate, file.held_by)


def _walk(
    root: str, mount_path: str, disk: FilesystemIdentity, skipped: Collection[str]
) -> Iterator[FileUsage]:
    """Yield files breadth first, without following links or leaving the filesystem."""
    end_s, seen = time.monotonic() + MAX_SEARCH_S, 0
    directories = deque([root + mount_path])
    while directories:
        with suppress(OSError), os.scandir(directories.popleft()) as entries:
            for entry in entries:
                seen += 1
                if seen > MAX_ENTRIES or time.monotonic() > end_s:
                    return
                if entry.path[len(root) :] in skipped:
                    continue
                with suppress(OSError):
                    status = entry.stat(follow_symlinks=False)
                    if stat.S_ISREG(status.st_mode):
                        yield FileUsage(entry.path[len(root) :], status.st_blocks * _BLOCK_BYTES)
                    elif stat.S_ISDIR(status.st_mode) and disk.holds(entry.path):
                        directories.append(entry.path)


def _open(disk: FilesystemIdentity) -> Iterator[FileUsage]:
    """Yield the files on ``disk`` that any process is writing, including deleted ones."""
    end_s = time.monotonic() + MAX_SEARCH_S
    for pid in proc.entries("/proc", proc.MAX_PROCESSES):
        if time.monotonic() > end_s:
            return
        for path, mount, status in proc.local_files(pid, proc.written_files(pid)):
            is_subvolume = mount is not None and mount.device == disk.btrfs_device
            if (is_subvolume or status.st_dev == disk.device) and stat.S_ISREG(status.st_mode):
                name = "" if status.st_nlink else proc.read(f"/proc/{pid}/comm").strip()
                holder = name and f"{name}, pid {pid}"
                size = status.st_blocks * _BLOCK_BYTES
                yield FileUsage(path.removesuffix(" (deleted)"), size, held_by=holder)
