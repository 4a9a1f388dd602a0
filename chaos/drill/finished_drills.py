"""The results of the drills that have ended in one data directory, for UI clients.

A result names the fault, so ``lab drill`` stores none: its data directory must not reveal it.
"""

from contextlib import suppress
from pathlib import Path

import msgspec

from engine.core.io.files import PRIVATE, replace_file
from engine.core.paths import DataPaths
from engine.stream.state import FinishedDrill

MAX_FINISHED_DRILLS = 8
"""The Drills view has room for no more."""


def add_finished_drill(paths: DataPaths, drill: FinishedDrill) -> None:
    """Store the result of a drill. Only one drill runs at a time, so no other process writes."""
    drills = (*read_finished_drills(paths), drill)[-MAX_FINISHED_DRILLS:]
    with suppress(OSError):  # A full disk must not lose the result itself.
        replace_file(_file(paths), msgspec.json.encode(drills), mode=PRIVATE)


def read_finished_drills(paths: DataPaths) -> tuple[FinishedDrill, ...]:
    """Return the newest results, oldest first."""
    try:
        return msgspec.json.decode(_file(paths).read_bytes(), type=tuple[FinishedDrill, ...])
    except OSError, msgspec.DecodeError:
        return ()


def _file(paths: DataPaths) -> Path:
    return paths.fleet / "finished-drills.json"
