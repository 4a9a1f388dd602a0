"""Views of ``engine.observe.host`` for the checks. A file that cannot be read counts as empty."""

import os
from collections.abc import Iterable, Iterator
from contextlib import suppress
from functools import lru_cache

from engine.observe.checks.collector import ServiceTarget
from engine.observe.checks.host.disks import Mount, mount_of, parse_mounts
from engine.observe.host import files as host_files
from engine.observe.host import kernel, processes
from engine.observe.host.halted import tree_of

MAX_FILE_BYTES = host_files.MAX_BYTES
MAX_PROCESSES = processes.MAX_HOST_PROCESSES
"""Maximum number of processes that a scan of the whole host reads."""
MAX_SERVICE_PROCESSES = 64
MAX_OPEN_FILES = 256
"""Maximum number of file descriptors that are examined in one process."""
_MAX_OTHER_NAMES = 256
"""Enough for the entries of the kernel's directories that are no numbers."""


def read(path: str) -> str:
    """Return up to ``MAX_FILE_BYTES`` of a file, or "" if the file is missing or not readable."""
    return host_files.read_text(path, MAX_FILE_BYTES)


def read_regular(path: str) -> str:
    """Read a file that a service controls. Anything but a regular file is not opened."""
    return host_files.regular_text(path, MAX_FILE_BYTES, follow=False) or ""


def number(path: str, position: int = 0) -> int:
    """Return the whole number at ``position`` among a file's words, or 0 if there is none."""
    words = read(path).split()
    return int(words[position]) if len(words) > position and words[position].isdigit() else 0


def counters(path: str) -> dict[str, int]:
    """Return the ``name number`` lines of a file such as ``/proc/meminfo``."""
    return kernel.parse_counters(read(path))


def entries(path: str, limit: int) -> list[str]:
    """Return up to ``limit`` numeric names in a directory, such as process ids or file descriptors."""
    return [it for it in host_files.names(path, limit + _MAX_OTHER_NAMES) if it.isdigit()][:limit]


def link(path: str) -> str:
    """Return the target of a symbolic link, or "" if the link is missing or not readable."""
    return host_files.link_target(path)


def processes_of(service: ServiceTarget) -> list[int]:
    """Return the main processes of ``service`` and their descendants."""
    return [pid for it in service.pids for pid, _ in tree_of(it, limit=MAX_SERVICE_PROCESSES)]


def mounts_of(pid: int | str) -> tuple[Mount, ...]:
    """Return the mounts that store data, as a process sees them."""
    return _parsed_mounts(read(processes.proc_path(pid, "mountinfo")))


@lru_cache(maxsize=32)
def _parsed_mounts(table: str) -> tuple[Mount, ...]:
    return tuple(parse_mounts(table))


def written_files(pid: int | str) -> Iterator[tuple[str, str]]:
    """Yield the path and the descriptor's link of each file that a process has open for writing.

    The files themselves are not touched, because that blocks on a network filesystem that hangs.
    """
    for it in processes.open_files(pid, MAX_OPEN_FILES):
        if it.is_written and not kernel.is_virtual(it.target):
            yield it.target, processes.proc_path(pid, f"fd/{it.number}")


def local_files(
    pid: int | str, files: Iterable[tuple[str, str]]
) -> Iterator[tuple[str, Mount | None, os.stat_result]]:
    """Yield the path, mount and ``os.stat`` result of each open file in ``files``, except on network filesystems."""
    mounts: tuple[Mount, ...] = ()
    for path, descriptor in files:
        mounts = mounts or mounts_of(pid)
        mount = mount_of(path, mounts)
        if mount is None or not mount.is_network:
            with suppress(OSError):
                yield path, mount, host_files.status(descriptor)
