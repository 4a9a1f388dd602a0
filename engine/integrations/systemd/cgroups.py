"""The processes of a unit, from its control group. A forking or SysV unit may have no ``MainPID``."""

import os
from collections.abc import Collection
from contextlib import suppress
from itertools import islice
from pathlib import Path

from engine.core.procfs.stat import ProcessStat
from engine.observe.host.procfs import read_process_stat
from engine.observe.host.readings import reading

MOUNTS = ("/sys/fs/cgroup", "/sys/fs/cgroup/unified", "/sys/fs/cgroup/systemd")
MAX_GROUPS = 64
MAX_PROCESSES = 1_024
MAX_MAIN_PROCESSES = 32


@reading("systemd.group_processes")
def processes_in(group: str) -> list[int]:
    """Return the processes in the control group ``group`` and below it."""
    found: list[int] = []
    for mount in MOUNTS if group.startswith("/") and ".." not in group.split("/") else ():
        for directory, _, _ in islice(os.walk(mount + group), MAX_GROUPS):
            with suppress(OSError):  # The unit has just stopped.
                found += map(int, Path(directory, "cgroup.procs").read_bytes().split())
        if found:
            break
    return sorted(filter(None, found))[:MAX_PROCESSES]


def main_processes(pids: Collection[int]) -> list[ProcessStat]:
    """Return those of ``pids`` whose parent is not among them, oldest first."""
    members = set(pids)
    found = (it for it in map(read_process_stat, pids) if it and it.parent_pid not in members)
    return sorted(found, key=lambda it: (it.start_ticks, it.pid))[:MAX_MAIN_PROCESSES]
