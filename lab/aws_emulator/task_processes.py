"""Lookup of the local processes that run as ECS tasks of the emulator."""

from infra.localaws.local import RunningEmulator
from infra.localaws.processes import pids_in


def task_pids(aws: RunningEmulator) -> list[int]:
    """Return the PIDs of the emulator's tasks and of their children."""
    return pids_in(aws.directory / "tasks")
