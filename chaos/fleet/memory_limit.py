"""Limits a process's memory with a cgroup, so that the kernel OOM-kills it at the limit.

The cgroup is created below this process's own cgroup, or at the root with cgroup v2, which allows
it nowhere else. It holds one process and counts only the memory allocated after the process joins.
"""

import os
from collections.abc import Callable
from contextlib import suppress
from pathlib import Path
from typing import NamedTuple

CGROUP_V1_MEMORY = Path("/sys/fs/cgroup/memory")
CGROUP_V2_ROOT = Path("/sys/fs/cgroup")
PREFIX = "incident-commander-"


class CgroupMemoryController(NamedTuple):
    """The directory in which cgroups are created, and the names of their limit and event files."""

    directory: Path
    limit: str
    events: str


def find_memory_controller(
    memory: Path = CGROUP_V1_MEMORY, unified: Path = CGROUP_V2_ROOT
) -> CgroupMemoryController | None:
    """Return the cgroup memory controller, or None if it is missing or not writable."""
    if (memory / "memory.limit_in_bytes").exists():
        found = CgroupMemoryController(
            _own_cgroup(memory), "memory.limit_in_bytes", "memory.oom_control"
        )
    elif "memory" in _read(unified / "cgroup.subtree_control").split():
        found = CgroupMemoryController(unified, "memory.max", "memory.events")
    else:
        return None
    return found if os.access(found.directory, os.W_OK) else None


def _own_cgroup(memory: Path) -> Path:
    lines = _read(Path("/proc/self/cgroup")).splitlines()
    groups = [line.split(":", 2)[2] for line in lines if line.split(":", 2)[1] == "memory"]
    own = memory / groups[0].lstrip("/") if groups else memory
    # In a container, the mount point may already be the process's own cgroup.
    return own if own.is_dir() else memory


def _read(path: Path) -> str:
    try:
        return path.read_text()
    except OSError:
        return ""


class CgroupMemoryLimit:
    """A cgroup memory limit that applies to one process at a time."""

    def __init__(
        self, find: Callable[[], CgroupMemoryController | None] = find_memory_controller
    ) -> None:
        """Start without a limit."""
        self._find = find
        self._group: Path | None = None
        self._events = ""

    def put_on(self, pid: int, megabytes: int) -> None:
        """Limit a process to its current memory use plus ``megabytes``.

        Raises:
            OSError: The cgroup cannot be created or configured.
        """
        self.take_off()
        found = self._find()
        if found is None:
            raise PermissionError("cannot create a memory cgroup on this machine")
        for left in found.directory.glob(f"{PREFIX}*"):
            if not Path(f"/proc/{left.name.removeprefix(PREFIX)}").exists():
                with suppress(OSError):
                    left.rmdir()  # Left behind by a process that was killed.
        self._group, self._events = found.directory / f"{PREFIX}{os.getpid()}", found.events
        self._group.mkdir()
        (self._group / found.limit).write_text(str(megabytes << 20))
        (self._group / "cgroup.procs").write_text(str(pid))

    @property
    def killed(self) -> int:
        """Number of processes that the kernel has OOM-killed in this cgroup."""
        events_text = _read(self._group / self._events) if self._group is not None else ""
        counts = dict(line.split(" ", 1) for line in events_text.splitlines() if " " in line)
        return int(counts.get("oom_kill", 0))

    def take_off(self) -> None:
        """Remove the limit: move the remaining processes to the parent cgroup and delete this one."""
        if self._group is None:
            return
        for pid in _read(self._group / "cgroup.procs").split():
            (self._group.parent / "cgroup.procs").write_text(pid)
        self._group.rmdir()
        self._group = None
