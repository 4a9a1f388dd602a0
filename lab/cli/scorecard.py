"""``lab scorecard``: run the scenarios of the reference fleets and print the scores."""

import argparse
import asyncio
import compileall
import os
import signal
import sys
import time
from collections.abc import Sequence
from pathlib import Path

import msgspec
import platformdirs

from engine.cli import CommandError
from engine.core.codec import Malformed
from engine.core.io.files import replace_file
from lab.replay.cutting import save_recordings
from lab.scorecard.comparison import Pair, compare, comparison_lines
from lab.scorecard.fleets import (
    CHECKOUT,
    GROUPS,
    FaultScene,
    Fleet,
    Scene,
    fleet_names,
    load_fleet,
    selectors_of,
)
from lab.scorecard.impact import measure
from lab.scorecard.inspection_scores import InspectionScore, inspection_lines, judge_inspection
from lab.scorecard.judge import judge
from lab.scorecard.responder import INSPECT, MONIT, PRODUCT, RESPONDERS
from lab.scorecard.results import ResponderStores, ResultStore
from lab.scorecard.runner import FleetRunner, label_of
from lab.scorecard.table import Report, Row, gate_of, table_lines

CACHE_VARIABLE = "INCIDENT_COMMANDER_FLEETS"
EXIT_CODES = {"holds": 0, "broken": 1, "incomplete": 3}
Selection = list[tuple[Fleet, list[Scene]]]


def add_arguments(parser: argparse.ArgumentParser) -> None:
    """Declare the command's arguments."""
    add = parser.add_argument
    add(
        "fleets",
        nargs="*",
        metavar="FLEET",
        help=f"inject faults into these test applications: {', '.join(fleet_names())} (default: all)",
    )
    parser.add_argument(
        "--scenario",
        dest="scene",
        action="extend",
        nargs="+",
        default=[],
        metavar="NAME",
        help=f"run only these scenarios, or these groups of scenarios: {', '.join(GROUPS)} "
        "(default: all)",
    )
    add(
        "--app",
        default="",
        metavar="NAME",
        help="choose the application to test under Docker Compose: redmine, or a small "
        "substitute named light (default: light)",
    )
    add(
        "--responder",
        choices=RESPONDERS,
        default=PRODUCT,
        help="choose the program that monitors and repairs the test applications; once Monit has "
        f"results, the scorecard compares the two; {INSPECT} only runs that command once in each "
        f"scenario (default: {PRODUCT})",
    )
    add(
        "--jobs",
        type=int,
        default=2,
        metavar="N",
        help="run this many test applications in parallel (default: 2)",
    )
    add(
        "--restart",
        action="store_true",
        help="discard the stored results of the selected fault scenarios and run them again "
        "(default: resume)",
    )
    add(
        "--report",
        action="store_true",
        help="print the scorecard from the stored results, without running any test",
    )
    add("--list", action="store_true", help="list the fault scenarios and exit")
    add(
        "--json",
        metavar="FILE",
        help="write the scorecard as JSON to this file; use '-' to print the JSON instead of "
        "the table",
    )
    add(
        "--recordings",
        type=Path,
        metavar="DIR",
        help="write a recording of each scenario with a valid result into this directory, for "
        "`lab replay`",
    )
    add(
        "--cache",
        type=Path,
        metavar="DIR",
        help="keep the built test applications, logs and results in this directory (default: "
        f"${CACHE_VARIABLE}, else ~/.cache/incident-commander/fleets)",
    )
    add(
        "--results",
        type=Path,
        metavar="DIR",
        help="store the results in this directory, and resume from them even after the Git "
        "commit changes (default: results/COMMIT in the --cache directory)",
    )


def run(args: argparse.Namespace) -> int:
    """Run the fault scenarios on the reference fleets and print the scores.

    Return 0 if the scores meet the pass criteria, 1 if they do not, and 3 if results are missing.
    Monit has no pass criteria.

    Raises:
        CommandError: an argument is wrong, or the user is not root.
    """
    selection = _select(args)
    if args.list:
        for fleet, scenes in selection:
            for scene in scenes:
                kind = "fault" if isinstance(scene, FaultScene) else "quiet"
                print(f"{fleet.name:<10} {scene.name:<18} {kind}  {scene.summary}")
        return 0
    cache = Path(args.cache).resolve() if args.cache else default_cache()
    stores = ResponderStores(cache, args.results, [fleet for fleet, _ in selection])
    stopped_by = 0 if args.report else _play(args, selection, cache, stores)
    if args.responder == INSPECT:
        code = _report_inspections(args, selection, stores)
        return 128 + stopped_by if stopped_by else code
    for fleet, scenes in selection if args.recordings and not stopped_by else ():
        store, label = stores.store(PRODUCT, fleet), label_of(fleet, args.app)
        for line in save_recordings(store, label, scenes, args.recordings):
            _progress(line)
    chosen = [
        (fleet, label_of(fleet, args.app), it) for fleet, scenes in selection for it in scenes
    ]
    rows = [_row(stores.store(PRODUCT, fleet), label, scene) for fleet, label, scene in chosen]
    pairs = [_pair(stores, *it) for it in chosen]
    gate = gate_of(rows)
    fields, lines = msgspec.to_builtins(Report(gate, rows)), list(table_lines(rows))
    if args.responder == MONIT:  # The gate judges only the product.
        gate = "holds" if all(it.monit and not it.monit.invalid for it in pairs) else "incomplete"
    if args.responder == MONIT or any(it.monit and it.product for it in pairs):
        fields["comparison"] = comparison = compare(pairs)
        lines = [*([] if args.responder == MONIT else [*lines, ""]), *comparison_lines(comparison)]
    _print_report(args, fields, lines)
    return 128 + stopped_by if stopped_by else EXIT_CODES[gate]


def _report_inspections(
    args: argparse.Namespace, selection: Selection, stores: ResponderStores
) -> int:
    """Print the scores of ``inspect`` alone, and return the exit code."""
    scores: dict[str, InspectionScore] = {}
    for fleet, scenes in selection:
        store, label = stores.store(INSPECT, fleet), label_of(fleet, args.app)
        for scene in scenes:
            result = store.load(label, scene.name)
            recording = result.recording if result else None
            scores[f"{label}/{scene.name}"] = judge_inspection(scene, recording)
    gate = "holds" if scores and not any(it.invalid for it in scores.values()) else "incomplete"
    if any(it.breaks_gate for it in scores.values()):
        gate = "broken"
    _print_report(args, {"gate": gate, "inspections": scores}, list(inspection_lines(scores)))
    return EXIT_CODES[gate]


def _print_report(args: argparse.Namespace, fields: object, lines: Sequence[str]) -> None:
    report = msgspec.json.format(msgspec.json.encode(fields)).decode()
    print(report if args.json == "-" else "\n".join(lines))
    if args.json not in (None, "-"):
        replace_file(Path(args.json), report + "\n")


def _select(args: argparse.Namespace) -> Selection:
    """Return the selected fleets with their selected scenarios."""
    _require_known("fleet", args.fleets, fleet_names())
    try:
        fleets = [load_fleet(name) for name in dict.fromkeys(args.fleets or fleet_names())]
    except Malformed as error:
        raise CommandError(str(error), exit_code=2) from None
    known = [name for fleet in fleets for it in fleet.scenes for name in selectors_of(it)]
    _require_known("scenario", args.scene, known)
    _require_known(
        "application", [args.app] if args.app else [], [it for fleet in fleets for it in fleet.apps]
    )
    fleets = [it for it in fleets if _is_available(it, args)]
    if args.jobs < 1:
        raise CommandError(f"--jobs is {args.jobs}. Use 1 or more.", exit_code=2)
    if args.json not in (None, "-") and not Path(args.json).parent.is_dir():
        raise CommandError(
            f"--json: {Path(args.json).parent} is not a directory. Create it first.", exit_code=2
        )
    return [
        (fleet, [it for it in fleet.scenes if not args.scene or selectors_of(it) & set(args.scene)])
        for fleet in fleets
    ]


def _is_available(fleet: Fleet, args: argparse.Namespace) -> bool:
    """Check whether ``fleet`` has all that it needs, and report a fleet that is skipped.

    Raises:
        CommandError: the fleet cannot run, although the user named it.
    """
    runs_nothing = args.list or (args.report and args.fleets)
    if args.responder == MONIT and not (path := fleet.directory / "monitrc").is_file():
        problem = f"{path} does not exist"
    elif args.responder == INSPECT and not (fleet.job_log and fleet.install):
        problem = "`lab faults` scores `inspect` on fleets with a website"
    elif fleet.requires and not os.environ.get(fleet.requires) and not runs_nothing:
        problem = f"{fleet.requires} is not set (see {fleet.directory / 'README.md'})"
    else:
        return True
    if args.fleets:
        raise CommandError(f"The fleet {fleet.name} cannot run: {problem}.", exit_code=2)
    _progress(f"{fleet.name}: skipped, because {problem}")
    return False


def _require_known(what: str, chosen: Sequence[str], known: Sequence[str]) -> None:
    for name in chosen:
        if name not in known:
            choices = ", ".join(sorted(set(known))) or "none in these fleets"
            raise CommandError(f"There is no {what} {name!r}. Choices: {choices}.", exit_code=2)


def default_cache() -> Path:
    """Return the directory of the built fleets, unless an option names another."""
    usual = platformdirs.user_cache_path("incident-commander") / "fleets"
    return Path(os.environ.get(CACHE_VARIABLE) or usual).resolve()


def _row(store: ResultStore, label: str, scene: Scene) -> Row:
    is_fault, result = isinstance(scene, FaultScene), store.load(label, scene.name)
    if result is None:
        return Row(label, scene.name, is_fault)
    score = judge(scene, result.recording)
    return Row(label, scene.name, is_fault, score, result.commit, result.logs)


def _pair(stores: ResponderStores, fleet: Fleet, label: str, scene: Scene) -> Pair:
    results = (stores.store(it, fleet).load(label, scene.name) for it in (PRODUCT, MONIT))
    product, monit = (measure(scene, it.recording) if it else None for it in results)
    return Pair(label, scene.name, isinstance(scene, FaultScene), product, monit)


def _play(
    args: argparse.Namespace, selection: Selection, cache: Path, stores: ResponderStores
) -> int:
    """Run the scenarios that have no valid stored result.

    Return the number of the signal that interrupted the run, or 0 if there was none.
    """

    def store(fleet: Fleet) -> ResultStore:
        return stores.store(args.responder, fleet)

    def runner(fleet: Fleet) -> FleetRunner:
        version = stores.version(args.responder, fleet)
        return FleetRunner(fleet, args.app, cache, store(fleet), version, _progress, args.responder)

    def is_due(fleet: Fleet, scene: Scene) -> bool:
        score = _row(store(fleet), label_of(fleet, args.app), scene).score
        return args.restart or score is None or bool(score.invalid)

    due = [(fleet, [it for it in scenes if is_due(fleet, it)]) for fleet, scenes in selection]
    count = sum(len(scenes) for _, scenes in due)
    if count and os.geteuid() != 0:
        raise CommandError("The fleets need root to create namespaces. Use sudo.", exit_code=2)
    kept = sum(len(scenes) for _, scenes in selection) - count
    directories = ", ".join(sorted({str(store(fleet).directory) for fleet, _ in selection}))
    _progress(f"scenarios to run: {count}; already in {directories}: {kept}")
    if not count:
        return 0
    for fleet, scenes in due:
        for scene in scenes:
            store(fleet).discard(label_of(fleet, args.app), scene.name)
    # The checkout is read-only in a fleet, where each process would compile its imports again.
    for package in ("engine", "chaos", "lab/scorecard"):
        compileall.compile_dir(CHECKOUT / package, quiet=2)
    work = [(runner(fleet), scenes) for fleet, scenes in due]
    return asyncio.run(_play_fleets(work, args.jobs))


async def _play_fleets(work: Sequence[tuple[FleetRunner, list[Scene]]], jobs: int) -> int:
    slots, stopped_by = asyncio.Semaphore(jobs), 0

    async def play(runner: FleetRunner, scenes: list[Scene]) -> None:
        async with slots:
            await runner.play(scenes)

    def stop(number: int) -> None:
        nonlocal stopped_by
        if not stopped_by:  # A second signal must not interrupt the cleanup.
            stopped_by = number
            for task in tasks:
                task.cancel()
            _progress("stopping the fleets; run the same command to continue")

    async with asyncio.TaskGroup() as group:
        tasks = [group.create_task(play(*it)) for it in work]
        for number in (signal.SIGINT, signal.SIGTERM):
            asyncio.get_running_loop().add_signal_handler(number, stop, number)
    return int(stopped_by)


def _progress(text: str) -> None:
    print(time.strftime("%H:%M:%S"), text, file=sys.stderr, flush=True)
