"""Lookup of the local processes that run as ECS tasks of the emulator."""

from contextlib import suppress
from pathlib import Path

from infra.localaws.local import RunningEmulator


def pids_in(directory: Path) -> list[int]:
    """Return the PIDs of the processes whose working directory is in ``directory``."""
    found = list[int]()
    for entry in Path("/proc").glob("[0-9]*"):
        with suppress(OSError):
            if (entry / "cwd").readlink().is_relative_to(directory):
                found.append(int(entry.name))
    return found


def task_pids(aws: RunningEmulator) -> list[int]:
    """Return the PIDs of the emulator's tasks and of their children."""
    return pids_in(aws.folder / "tasks")
