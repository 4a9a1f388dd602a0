"""``lab prevention``: run slow faults with and without the product, and count those it prevents."""

import argparse
import asyncio
import os
from functools import partial
from pathlib import Path

import msgspec
import platformdirs

from engine.cli import CommandError
from engine.core.io.files import replace_file
from lab.cli.scorecard import CACHE_VARIABLE
from lab.prevention import player
from lab.prevention.scenarios import fleets_with_trends, load_trends
from lab.prevention.scoring import Outcome, Run, Score, score, side_effects, totals
from lab.scorecard.fleets import load_fleet
from lab.scorecard.results import ResultStore
from lab.scorecard.runner import FleetRunner

MODES = ("control", "product")


def add_arguments(parser: argparse.ArgumentParser) -> None:
    """Add the command's options to ``parser``."""
    parser.add_argument(
        "fleets",
        nargs="*",
        metavar="FLEET",
        help="run these fleets (default: all with slow faults)",
    )
    parser.add_argument(
        "--only",
        choices=(*MODES, "report"),
        help="run only this step, and use the stored results of the others (default: all steps)",
    )


def run(arguments: argparse.Namespace) -> int:
    """Print the scores. Return 1 after a false alarm, an unproven scenario or a loss of data."""
    known = fleets_with_trends()
    if unknown := set(arguments.fleets).difference(known):
        raise CommandError(f"{min(unknown)} has no slow faults. Use one of {', '.join(known)}.")
    default = platformdirs.user_cache_path("incident-commander") / "fleets"
    cache = Path(os.environ.get(CACHE_VARIABLE) or default).resolve()
    scores: list[Score] = []
    for fleet in arguments.fleets or known:
        paths = {it: cache / fleet / f"prevention-{it}.json" for it in MODES}
        for mode, path in paths.items():
            if arguments.only in (None, mode):
                replace_file(path, _play(fleet, mode, cache))
        if missing := [mode for mode, it in paths.items() if not it.exists()]:
            print(f"{fleet}: no score yet. Run `lab prevention {fleet} --only {missing[0]}`.")
            continue
        control, played = (msgspec.json.decode(it.read_bytes(), type=Run) for it in paths.values())
        scenarios = load_trends(fleet).scenario
        for it in scenarios:
            scores.append(score(it, played, control))
            print(f"{fleet}: {it.name} ({it.resource}): {scores[-1]}")
        print(f"{fleet}: {side_effects(scenarios, played)}")
    print(totals(scores))
    bad = (Outcome.FALSE_ALARM, Outcome.UNPROVEN)
    return int(any(it.has_lost_data or it.outcome in bad for it in scores))


def _play(fleet: str, mode: str, cache: Path) -> bytes:
    if os.geteuid():
        raise CommandError("A reference fleet needs root. Run this command with sudo.")
    report = partial(print, flush=True)
    runner = FleetRunner(load_fleet(fleet), "", cache, ResultStore(cache), "", report)
    if (out := asyncio.run(runner.run_module(player.__name__, (fleet, mode)))) is None:
        raise CommandError(f"The {mode} run of {fleet} failed. See the log that is named above.")
    return (out / player.RESULT).read_bytes()
