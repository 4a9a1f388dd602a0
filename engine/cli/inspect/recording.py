"""The options ``--record`` and ``--replay`` of ``inspect``."""

import os
import sys
from datetime import UTC, datetime
from pathlib import Path

from engine.agents.recording.inspection_file import read_inspection, write_inspection
from engine.core.codec import Malformed
from engine.core.redaction import printable
from engine.server.inspection import Inspection
from engine.server.recorded_inspection import (
    InspectionRequest,
    Replay,
    record_inspection,
    replay_inspection,
)

MAX_LISTED = 10
CONTENTS = """\
It contains what this inspection read: names of hosts, users and files, IP addresses, command lines
and environment variables, configuration files, the ends of logs, the probed pages, and the status of
the data stores. Logs are masked as on the screen, and settings keep only values that are known to be
harmless. An application's own log messages stay only where the results above quote them.
To read the file, run: xzless {path}"""
ACCOUNT_CONTENTS = """\
It contains AWS's responses, also about resources outside the scope: the account's id, names, tags,
DNS records, security groups, variables, metrics, logged errors and CloudTrail events. Errors are
masked as on the screen, and variables keep only harmless values. To read the file, run: xzless {path}"""


def recorded(request: InspectionRequest, path: Path) -> tuple[Inspection, str]:
    """Inspect this machine and write the recording. Return the result, and a notice about the file.

    Raises:
        Malformed: The file cannot be written, or the request's target is unknown.
    """
    _require_writable(path)
    found, recording = record_inspection(request)
    write_inspection(path, recording)
    size = f"{max(1, path.stat().st_size >> 10):,} KiB"
    contents = CONTENTS if found.is_of_machine else ACCOUNT_CONTENTS
    lines = [f"Recorded {path} ({size}), which only you can read.", contents.format(path=path)]
    try:
        doubts = _doubts(replay_inspection(read_inspection(path)), "the result above")
    except Malformed as error:
        doubts = [f"It cannot be replayed: {error}"]
    lines += doubts or ["A replay of it has just given the same conclusions."]
    return found, printable("\n".join(lines))


def replayed(path: Path, target: str) -> tuple[Inspection, str]:
    """Inspect the machine in a recording. Return the result, and a notice about the replay.

    Raises:
        Malformed: The file is no usable recording, or the target is unknown.
    """
    recording = read_inspection(path)
    try:
        at = datetime.fromtimestamp(recording.host.start.unix_ns / 1e9, UTC)
        replay = replay_inspection(recording, target)
    except Malformed:
        raise
    except Exception as error:  # An edited answer can have any type.
        reason = f"{type(error).__name__}: {error}"[:200]
        raise Malformed(f"{path}: the recording is damaged or incomplete ({reason})") from None
    origin = f"at {at:%Y-%m-%d %H:%M} UTC by release {recording.release[:40]}"
    lines = [f"This is a replay of {path}, recorded {origin}. This machine was not inspected."]
    return replay.inspection, printable(
        "\n".join((*lines, *_doubts(replay, "the recorded result")))
    )


def _doubts(replay: Replay, original: str) -> list[str]:
    lines: list[str] = []
    for heading, found in (
        (f"The replay differs from {original}:", replay.differences),
        ("The recording lacks some answers, so the replay may be wrong:", replay.gaps),
    ):
        more = [f"and {len(found) - MAX_LISTED} more"] if found[MAX_LISTED:] else []
        lines += (
            [heading, *(f"  {it[:200]}" for it in (*found[:MAX_LISTED], *more))] if found else []
        )
    return lines


def _require_writable(path: Path) -> None:
    """Refuse before the inspection, and never replace a file that is no recording."""
    if not (path.parent.is_dir() and os.access(path.parent, os.W_OK)):
        raise Malformed(f"--record: {path.parent} is no directory in which you can write")
    if os.path.lexists(path):
        try:
            if path.is_symlink() or not path.is_file():
                raise Malformed(str(path))
            read_inspection(path)
        except Malformed:
            raise Malformed(
                f"--record: {path} exists and is no recording. Use another name."
            ) from None
    if sys.stderr.isatty():
        print("Recording takes a few seconds longer.\n", file=sys.stderr, flush=True)
