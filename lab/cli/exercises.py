"""``lab exercises``: score ``inspect`` on servers that follow public troubleshooting exercises."""

import argparse
import asyncio

import msgspec

from engine.cli import CommandError
from lab.exercises.catalogue import FLEET, Exercise, load_exercises
from lab.exercises.scoring import Reports, Score, score
from lab.harness.environments import ReferenceFleet, require_root
from lab.harness.runner import Runner, interruptible, print_progress
from lab.harness.table import format_table

COLUMNS = ("exercise", "reported", "critical", "explained", "false alarm")


def add_arguments(parser: argparse.ArgumentParser) -> None:
    """Declare the command's arguments."""
    parser.add_argument(
        "names",
        nargs="*",
        choices=[it.name for it in load_exercises()],
        metavar="EXERCISE",
        help="run only these exercises: %(choices)s (default: all)",
    )


def run(args: argparse.Namespace) -> int:
    """Print the scores. Return 1 for a false alarm, 3 if an exercise has no score, and otherwise 0.

    Raises:
        CommandError: the user is not root.
    """
    require_root()
    exercises = [it for it in load_exercises() if not args.names or it.name in args.names]
    scores: dict[str, Score] = {}
    signal_code = asyncio.run(interruptible(_play(exercises, scores)))
    marks = {name: msgspec.structs.astuple(it) for name, it in scores.items()}
    rows = [(name, *("yes" if it else "no" for it in row)) for name, row in marks.items()]
    sums = (str(sum(column)) for column in zip(*marks.values(), strict=True))
    if rows:
        print(*format_table([COLUMNS, *rows, (f"all {len(rows)}", *sums)]), sep="\n")
    if any(it.has_false_alarm for it in scores.values()):
        return signal_code or 1
    return signal_code or (0 if len(scores) == len(exercises) else 3)


async def _play(exercises: list[Exercise], scores: dict[str, Score]) -> None:
    runner = Runner(ReferenceFleet(FLEET), "lab.exercises.player", Reports)
    for exercise in exercises:
        print_progress(f"{exercise.name}: {exercise.summary}")
        try:
            result = await runner.run_once(exercise.name)
            scores[exercise.name] = score(exercise, result.recording)
        except (CommandError, msgspec.DecodeError) as error:
            print_progress(f"{exercise.name} has no score: {error}")
