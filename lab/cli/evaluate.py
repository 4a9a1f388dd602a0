"""``lab evaluate``: replay recorded incidents through the detectors, using all cores."""

import argparse
import math
import os
import re
import sys
import time
from collections.abc import Mapping
from pathlib import Path
from typing import NamedTuple

import msgspec
from msgspec.structs import replace

from engine.cli import CommandError
from engine.cli.common.parallel import parallel_map
from engine.core.codec import Malformed
from engine.core.installation import COMMAND
from engine.core.io.bounded_files import read_bounded_text
from engine.core.io.files import replace_file
from engine.observe.fleet.manifest import EXTERNAL_CALLER, Slo
from engine.observe.telemetry import recording as recordings
from engine.reports.incidents.postmortem.escaping import plain

MAX_ONSETS_BYTES = 4 << 20
"""Size limit for the onsets file, enough for 50,000 recordings."""
HOLD_MS = 5_000
"""Placeholder for a required SLO field. A replay never checks for recovery."""
_SLO_PATTERN = re.compile(r"([1-9]\d{0,2})/([1-9]\d{0,6})", re.ASCII)
_ONE_THREAD = ("OPENBLAS_NUM_THREADS", "OMP_NUM_THREADS", "MKL_NUM_THREADS")


def add_arguments(parser: argparse.ArgumentParser) -> None:
    """Add the command's arguments to ``parser``."""
    for name in _ONE_THREAD:
        # Recordings are already processed in parallel, so library threads would only compete for
        # cores.
        os.environ.setdefault(name, "1")
    from lab.evaluation.methods import METHODS, OWN

    parser.add_argument(
        "directory",
        type=Path,
        metavar="DIR",
        help="replay the recorded telemetry in this directory and its subdirectories",
    )
    parser.add_argument(
        "--out",
        type=Path,
        required=True,
        metavar="FILE",
        help="write the detection and diagnosis results to FILE, as one JSON object for each "
        "replayed recording (required)",
    )
    parser.add_argument(
        "--onsets",
        type=Path,
        metavar="FILE",
        help="read the true start time of each fault from this JSON file, which maps recording "
        "IDs to Unix seconds, and pass that time to the diagnosis",
    )
    parser.add_argument(
        "--method",
        choices=METHODS,
        default=OWN.name,
        metavar="NAME",
        help=f"evaluate this method (default: {OWN.name}). "
        + "; ".join(f"{it.name}: {it.summary}" for it in METHODS.values()),
    )
    parser.add_argument(
        "--slo",
        metavar="PERMILLE/MS",
        help="also alert on the burn rate of this SLO: PERMILLE of 1,000 requests succeed within MS "
        "milliseconds (default: no SLO)",
    )
    parser.add_argument(
        "--jobs",
        type=int,
        metavar="N",
        help="replay N telemetry recordings in parallel (default: the number of CPU cores)",
    )


class _Job(NamedTuple):
    """A recording to replay, with the method to use and the fault's onset time if it is given."""

    position: int
    """The position of this recording's line in the output file."""
    directory: Path
    method: str
    fault_start_s: float | None
    slo: Slo | None


class _ReplayResult(NamedTuple):
    """The result of a replay job: an output line or an error message."""

    position: int
    line: bytes
    error: str


def run(args: argparse.Namespace) -> int:
    """Replay every recording. The exit code is 1 if any of them cannot be read.

    Raises:
        CommandError: The arguments are invalid, or there is nothing to replay.
    """
    _check(args)
    try:
        slo = _parse_slo(args.slo)
        jobs = _jobs(args.directory, args.method, _onsets(args.onsets), slo)
    except Malformed as error:
        raise CommandError(str(error)) from None
    lines, errors = [b""] * len(jobs), []
    started_s = time.monotonic()
    workers = min(args.jobs or os.cpu_count() or 1, len(jobs))
    for done, played in enumerate(parallel_map(_replay_recording, jobs, workers), start=1):
        lines[played.position] = played.line
        if played.error:
            errors.append(played.error)
            _clear_progress()
            print(f"{COMMAND} lab evaluate: {plain(played.error)}", file=sys.stderr)
        _progress(done, len(jobs), len(errors), started_s)
    _clear_progress()
    _write(args.out, lines)
    if errors:
        first = f"{len(errors)} of {len(jobs)} recordings could not be read"
        raise CommandError(f"{first}; the results of the others are in {args.out}")
    took_s = time.monotonic() - started_s
    print(f"{len(jobs)} recordings in {took_s:.1f} s: {args.out}", file=sys.stderr)
    return 0


def _check(args: argparse.Namespace) -> None:
    if args.jobs is not None and args.jobs < 1:
        raise CommandError("--jobs must be 1 or more", exit_code=2)
    if args.out.is_dir() or not args.out.absolute().parent.is_dir():
        raise CommandError(
            f"--out {args.out}: expected a file in an existing directory", exit_code=2
        )


def _onsets(path: Path | None) -> Mapping[str, float]:
    """Read the fault onset times from ``path``, keyed by recording ID.

    Raises:
        Malformed: The file is missing or invalid.
    """
    if path is None:
        return {}
    try:
        raw_onsets = msgspec.json.decode(
            read_bounded_text(path, MAX_ONSETS_BYTES, "remove some entries"),
            type=dict[str, float | None],
        )
    except OSError as error:
        raise Malformed(
            f"{path}: cannot be read: {error.strerror}; create the file first"
        ) from None
    except (msgspec.DecodeError, UnicodeDecodeError, RecursionError) as error:
        raise Malformed(f'{path}: {error}; expected {{"ID": SECONDS}}') from None
    for name, onset_s in raw_onsets.items():
        if onset_s is not None and not math.isfinite(onset_s):
            raise Malformed(f"{path}: {name}: {onset_s} is not a valid time; use Unix seconds")
    return {name: onset_s for name, onset_s in raw_onsets.items() if onset_s is not None}


def _parse_slo(text: str | None) -> Slo | None:
    """Parse the SLO given as ``--slo PERMILLE/MS``.

    Raises:
        Malformed: The text has the wrong format.
    """
    if text is None:
        return None
    written = _SLO_PATTERN.fullmatch(text)
    if written is None:
        raise Malformed(f"--slo {text}: expected PERMILLE/MS, such as 990/1000")
    return Slo(EXTERNAL_CALLER, int(written[1]), int(written[2]), hold_ms=HOLD_MS)


def _jobs(directory: Path, method: str, onsets: Mapping[str, float], slo: Slo | None) -> list[_Job]:
    """Create one replay job for each recording in the given directory.

    A recording with an unreadable header gets a job too, which reports the error when it runs.

    Raises:
        Malformed: There is no recording, or two recordings have the same ID.
    """
    jobs, seen = list[_Job](), dict[str, Path]()
    for recording_path in recordings.find(directory):
        try:
            name = recordings.read(recording_path).id
        except Malformed:
            jobs.append(_Job(len(jobs), recording_path, method, None, slo))
            continue
        if name in seen:
            raise Malformed(
                f"{recording_path} and {seen[name]} both have the ID {name}; remove one"
            )
        seen[name] = recording_path
        jobs.append(_Job(len(jobs), recording_path, method, onsets.get(name), slo))
    return jobs


# --- replay ---------------------------------------------------------------------------------------


def _replay_recording(job: _Job) -> _ReplayResult:
    """Replay one recording in a worker process."""
    from lab.evaluation.methods import METHODS
    from lab.evaluation.replay import play

    try:
        recording = replace(recordings.read(job.directory), slo=job.slo)
        line = play(recording, METHODS[job.method], job.fault_start_s)
    except Malformed as error:
        return _ReplayResult(job.position, b"", str(error))
    return _ReplayResult(job.position, msgspec.json.encode(line), "")


# --- output ---------------------------------------------------------------------------------------


def _write(path: Path, lines: list[bytes]) -> None:
    """Write the non-empty result lines to ``path`` atomically, in recording order."""
    replace_file(path, (line + b"\n" for line in lines if line))


def _progress(done: int, total: int, failed: int, started_s: float) -> None:
    """Print progress: updated in place on a terminal, otherwise after every tenth recording."""
    left_s = (time.monotonic() - started_s) / done * (total - done)
    text = f"{done} of {total} recordings, {failed} unreadable, about {left_s:.0f} s to go"
    if sys.stderr.isatty():
        print(f"\r\033[K{text}", end="", file=sys.stderr, flush=True)
    elif done % 10 == 0:
        print(text, file=sys.stderr, flush=True)


def _clear_progress() -> None:
    if sys.stderr.isatty():
        print("\r\033[K", end="", file=sys.stderr, flush=True)
