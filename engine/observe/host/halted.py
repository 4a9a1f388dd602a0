"""Process trees in ``/proc``, and detection of processes that a signal has stopped."""

from collections.abc import Iterator
from pathlib import Path

from engine.observe.host.procfs import PROC, read_process_state, walk_tree

MAX_PROCESSES = 256
"""Maximum number of processes that are visited in one tree."""


def is_halted(first: int, proc: Path = PROC) -> bool:
    """Check whether the process with the given PID is suspended by a signal such as SIGSTOP.

    If it has descendants, those without children must all be suspended. Their parents are assumed
    to be only waiting.
    """
    workers = [pid for pid, is_parent in tree_of(first, proc) if not is_parent]
    return bool(workers) and all(is_stopped(it, proc) for it in workers)


def is_stopped(pid: int, proc: Path = PROC) -> bool:
    """Check whether a signal has stopped a process."""
    return read_process_state(pid, proc) == "T"


def tree_of(
    first: int, proc: Path = PROC, limit: int = MAX_PROCESSES
) -> Iterator[tuple[int, bool]]:
    """Yield (PID, has children) for the given process and each of its descendants."""
    return walk_tree(first, limit, proc)
