"""The processes that work in a directory of the emulator."""

import os
import signal
from contextlib import suppress
from pathlib import Path


def pids_in(directory: Path) -> list[int]:
    """Return the PIDs of the processes whose working directory is in ``directory``."""
    found = list[int]()
    for entry in Path("/proc").glob("[0-9]*"):
        with suppress(OSError):
            if (entry / "cwd").readlink().is_relative_to(directory):
                found.append(int(entry.name))
    return found


def kill_all_in(directory: Path) -> None:
    """Kill the processes of the tasks in ``directory``, even those in a session of their own."""
    for pid in pids_in(directory):
        with suppress(ProcessLookupError):
            os.kill(pid, signal.SIGKILL)
