"""Marker file that lets UI clients show that a drill is in progress.

The marker does not name the fault, so it cannot help the agents to diagnose it. Only the narration
of the demo's tour does, and only the engine reads that.
"""

import os
from pathlib import Path

import msgspec

from engine.core.io.files import PRIVATE, replace_file
from engine.core.paths import DataPaths


class _DrillMarker(msgspec.Struct, frozen=True):
    """Content of the marker file, which is in the data directory during a drill."""

    pid: int


class Narration(msgspec.Struct, frozen=True):
    """The newest text of the demo's tour."""

    text: str
    passed: bool | None = None
    """The result that the text reports. None for the announcement of a drill."""
    target: str = ""
    """The service that an announcement names as the drill's target."""
    banner: str = ""
    """What every view shows about a result, until the next drill begins."""


def write_narration(paths: DataPaths, narration: Narration) -> None:
    """Have UI clients show ``narration`` with the drill status."""
    replace_file(_narration_file(paths), msgspec.json.encode(narration), mode=PRIVATE)


def read_narration(paths: DataPaths) -> Narration | None:
    """Return the newest text of the demo's tour, or None if there is none."""
    try:
        return msgspec.json.decode(_narration_file(paths).read_bytes(), type=Narration)
    except OSError, msgspec.DecodeError:
        return None


def _narration_file(paths: DataPaths) -> Path:
    return paths.fleet / "narration.json"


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
    except OSError, OverflowError, msgspec.DecodeError:
        return False
    return pid > 0
