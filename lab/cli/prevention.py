"""``lab prevention``: run slow faults with and without the product, and count those it prevents."""

import argparse
import asyncio

from engine.cli import CommandError
from lab.harness.environments import ReferenceFleet, default_cache
from lab.harness.fleets import load_fleet
from lab.harness.results import ResultStore
from lab.harness.runner import Runner
from lab.harness.table import format_table
from lab.prevention.scenarios import fleets_with_trends, load_trends
from lab.prevention.scoring import HEADINGS, Outcome, Run, Score, score, side_effects, totals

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
    scores: list[Score] = []
    for fleet in arguments.fleets or known:
        store = ResultStore(default_cache() / fleet, Run)
        for mode in MODES:
            if arguments.only in (None, mode):
                runner = Runner(ReferenceFleet(load_fleet(fleet)), "lab.prevention.player", Run)
                store.save(f"prevention-{mode}", asyncio.run(runner.run_once(fleet, mode)))
        control, product = (store.load(f"prevention-{mode}") for mode in MODES)
        if control and product:
            scores += _print_scores(fleet, product.recording, control.recording)
        else:
            missing = "product" if control else "control"
            print(f"{fleet}: no score yet. Run `lab prevention {fleet} --only {missing}`.")
    print(totals(scores))
    bad = (Outcome.FALSE_ALARM, Outcome.UNPROVEN)
    return int(any(it.has_lost_data or it.outcome in bad for it in scores))


def _print_scores(fleet: str, product: Run, control: Run) -> list[Score]:
    scenarios = load_trends(fleet).scenario
    scores = [score(scenario, product, control) for scenario in scenarios]
    rows: list[tuple[str, ...]] = [("fleet", "scenario", "resource", *HEADINGS)]
    for scenario, scored in zip(scenarios, scores, strict=True):
        rows.append((fleet, scenario.name, scenario.resource, *scored.cells()))
    print(*format_table(rows), f"{fleet}: {side_effects(scenarios, product)}", "", sep="\n")
    return scores
