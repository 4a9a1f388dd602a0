"""Small, bounded reads of ``/proc``. A file that cannot be read counts as empty."""

import os
import stat
from collections.abc import Iterable, Iterator
from contextlib import suppress
from functools import lru_cache
from itertools import islice

from engine.checks.collector import ServiceTarget
from engine.checks.host.disks import Mount, mount_of, parse_mounts
from engine.host.halted import tree_of

MAX_FILE_BYTES = 1 << 20
MAX_PROCESSES = 4_096
"""Maximum number of processes that a scan of the whole host reads."""
MAX_SERVICE_PROCESSES = 64
MAX_OPEN_FILES = 256
"""Maximum number of file descriptors that are examined in one process."""


def read(path: str) -> str:
    """Return up to ``MAX_FILE_BYTES`` of a file, or "" if the file is missing or not readable."""
    try:
        with open(path, "rb", opener=lambda it, flags: os.open(it, flags | os.O_NONBLOCK)) as file:
            return (file.read(MAX_FILE_BYTES) or b"").decode(errors="replace")
    except OSError:
        return ""


def read_regular(path: str) -> str:
    """Read a file that a service controls. Anything but a regular file is not opened.

    Merely opening a device can have an effect: ``/dev/watchdog`` restarts the machine.
    """
    try:
        descriptor = os.open(path, os.O_PATH | os.O_NOFOLLOW)
    except OSError:
        return ""
    try:
        is_regular = stat.S_ISREG(os.fstat(descriptor).st_mode)
        return read(f"/proc/self/fd/{descriptor}") if is_regular else ""
    finally:
        os.close(descriptor)


def number(path: str, position: int = 0) -> int:
    """Return the whole number at ``position`` among a file's words, or 0 if there is none."""
    words = read(path).split()
    return int(words[position]) if len(words) > position and words[position].isdigit() else 0


def counters(path: str) -> dict[str, int]:
    """Return the ``name number`` lines of a file such as ``/proc/meminfo``."""
    rows = (it.split() for it in read(path).splitlines())
    return {it[0].rstrip(":"): int(it[1]) for it in rows if len(it) > 1 and it[1].isdigit()}


def entries(path: str, limit: int) -> list[str]:
    """Return up to ``limit`` numeric names in a directory, such as process ids or file descriptors."""
    try:
        with os.scandir(path) as found:
            return list(islice((it.name for it in found if it.name.isdigit()), limit))
    except OSError:
        return []


def link(path: str) -> str:
    """Return the target of a symbolic link, or "" if the link is missing or not readable."""
    try:
        return os.readlink(path)  # noqa: PTH115
    except OSError:
        return ""


def processes_of(service: ServiceTarget) -> list[int]:
    """Return the main processes of ``service`` and their descendants."""
    return [pid for it in service.pids for pid, _ in tree_of(it, limit=MAX_SERVICE_PROCESSES)]


def mounts_of(pid: int | str) -> tuple[Mount, ...]:
    """Return the mounts that store data, as a process sees them."""
    return _parsed_mounts(read(f"/proc/{pid}/mountinfo"))


@lru_cache(maxsize=32)
def _parsed_mounts(table: str) -> tuple[Mount, ...]:
    return tuple(parse_mounts(table))


def written_files(pid: int | str) -> Iterator[tuple[str, str]]:
    """Yield the path and the descriptor's link of each file that a process has open for writing.

    The files themselves are not touched, because that blocks on a network filesystem that hangs.
    """
    for name in entries(f"/proc/{pid}/fd", MAX_OPEN_FILES):
        descriptor = f"/proc/{pid}/fd/{name}"
        path = link(descriptor)
        if path.startswith("/") and not path.startswith(("/dev/", "/proc/", "/sys/", "/memfd:")):
            with suppress(OSError):
                # The link's own mode shows how the file was opened.
                if os.lstat(descriptor).st_mode & 0o200:
                    yield path, descriptor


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
                yield path, mount, os.stat(descriptor)  # noqa: PTH116
