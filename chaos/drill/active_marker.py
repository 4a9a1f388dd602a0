"""Marker file that lets UI clients show that a drill is in progress.

The marker does not name the fault, so it cannot help the agents to diagnose it.
"""

import os
from pathlib import Path

import msgspec

from engine.core.io.files import PRIVATE, replace_file
from engine.core.paths import DataPaths


class _DrillMarker(msgspec.Struct, frozen=True):
    """Content of the marker file, which is in the data directory during a drill."""

    pid: int


def mark_drill_active(paths: DataPaths) -> None:
    """Write a marker file to the data directory to show that this process is running a drill."""
    replace_file(paths.drill_note, msgspec.json.encode(_DrillMarker(os.getpid())), mode=PRIVATE)


def clear_drill_marker(paths: DataPaths) -> None:
    """Remove the marker at the end of the drill."""
    paths.drill_note.unlink(missing_ok=True)


def is_drill_active(paths: DataPaths) -> bool:
    """Check whether the data directory has a drill marker file whose process is still alive."""
    return _marker_process_alive(paths.drill_note)


def _marker_process_alive(note: Path) -> bool:
    try:
        pid = msgspec.json.decode(note.read_bytes(), type=_DrillMarker).pid
        os.kill(pid, 0)
    except (OSError, OverflowError, msgspec.DecodeError):
        return False
    return pid > 0
