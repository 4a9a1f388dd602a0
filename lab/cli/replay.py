"""``lab replay``: run the real planners on recorded incidents, and score their answers."""

import argparse
import multiprocessing
import os
import signal
import sys
from collections.abc import Iterator, Sequence
from functools import partial
from pathlib import Path

from engine.cli import CommandError
from engine.core.codec import Malformed
from engine.core.installation import COMMAND
from lab.harness.results import format_json
from lab.replay.report import result_lines, total_lines
from lab.replay.suite import RECORDINGS_DIR, ReplayResult, accept, find_recordings, replay_file

MAX_JITTER_S = 10
MAX_JITTER_RUNS = 100


def add_arguments(parser: argparse.ArgumentParser) -> None:
    """Declare the command's arguments."""
    add = parser.add_argument
    add(
        "recordings",
        nargs="*",
        type=Path,
        metavar="PATH",
        help="replay these recordings, or all recordings in these directories (default: those in "
        "the repository's tests/recordings)",
    )
    add(
        "--verbose",
        action="store_true",
        help="also print the notifications of each replay (default for a single recording)",
    )
    add(
        "--jitter",
        type=float,
        default=0.0,
        metavar="SECONDS",
        help="also replay with each kind of input delayed by up to this time, and count the "
        "runs that keep their answer",
    )
    add(
        "--runs",
        type=int,
        default=1,
        metavar="N",
        help="replay each recording with this many different delays for --jitter (default: 1)",
    )
    add(
        "--accept",
        action="store_true",
        help="store the scores beside the recordings, so that later replays are compared with them",
    )
    add(
        "--jobs",
        type=int,
        default=os.cpu_count() or 1,
        metavar="N",
        help="replay this many recordings in parallel (default: the number of CPUs)",
    )
    add("--json", action="store_true", help="print the results as JSON")


def run(args: argparse.Namespace) -> int:
    """Replay the recordings. Return 1 if a result is worse than expected, and 0 otherwise.

    Raises:
        CommandError: An argument or a recording is invalid.
    """
    if (
        args.jobs < 1
        or not 1 <= args.runs <= MAX_JITTER_RUNS
        or not 0 <= args.jitter <= MAX_JITTER_S
    ):
        raise CommandError(
            f"use 1 or more for --jobs, 1 to {MAX_JITTER_RUNS} for --runs and 0 to {MAX_JITTER_S} "
            "for --jitter",
            exit_code=2,
        )
    chosen = args.recordings or ([RECORDINGS_DIR] if RECORDINGS_DIR.is_dir() else [])
    if not (paths := find_recordings(chosen)):
        raise CommandError(
            f"no recording was found; name a file from `{COMMAND} incident export-recording`",
            exit_code=2,
        )
    if sys.stderr.isatty():
        print("Replaying. Each minute of an incident takes a few seconds.", file=sys.stderr)
    results = []
    try:
        for result in _replay_all(paths, args):
            results.append(result)
            lines = result_lines(result, is_verbose=args.verbose or len(paths) == 1)
            print("\n".join(lines), file=sys.stderr if args.json else sys.stdout, flush=True)
        if args.accept:
            accept({path: it.score for path, it in zip(paths, results, strict=True)})
    except (Malformed, OSError) as error:
        raise CommandError(str(error), exit_code=2) from None
    if args.json:
        print(format_json(results))
    elif len(results) > 1:
        print("", *total_lines(results), sep="\n")
    return int(not args.accept and any(it.regressions for it in results))


def _replay_all(paths: Sequence[Path], args: argparse.Namespace) -> Iterator[ReplayResult]:
    jitter_ms = round(args.jitter * 1_000)
    one = partial(replay_file, jitter_runs=args.runs if jitter_ms else 0, jitter_ms=jitter_ms)
    if min(args.jobs, len(paths)) == 1:
        yield from map(one, paths)
        return
    context = multiprocessing.get_context("fork")
    with context.Pool(
        min(args.jobs, len(paths)), signal.signal, (signal.SIGINT, signal.SIG_IGN)
    ) as pool:
        yield from pool.imap(one, paths)
