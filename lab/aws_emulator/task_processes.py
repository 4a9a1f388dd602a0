"""Lookup of the local processes that run as ECS tasks of the emulator."""

from pathlib import Path

from infra.localaws.local import RunningEmulator

__all__ = ["task_pids"]


def task_pids(aws: RunningEmulator) -> list[int]:
    """Return the PIDs of the emulator's tasks, identified by their working directory."""
    found = []
    for entry in Path("/proc").iterdir():
        if entry.name.isdigit():
            try:
                here = (entry / "cwd").readlink()
            except OSError:
                continue
            if here.is_relative_to(aws.folder / "tasks"):
                found.append(int(entry.name))
    return found
