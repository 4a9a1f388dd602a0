"""``lab scorecard``: run the scenarios of the reference fleets and print the scores."""

import argparse
import asyncio
import os
from collections.abc import Sequence
from functools import partial
from pathlib import Path

import msgspec

from engine.cli import CommandError
from engine.core.codec import Malformed
from lab.harness.environments import (
    CACHE_VARIABLE,
    ReferenceFleet,
    default_cache,
    require_root,
)
from lab.harness.fleets import (
    CHECKOUT,
    GROUPS,
    FaultScene,
    Fleet,
    Scenario,
    fleet_names,
    load_fleet,
    selectors_of,
)
from lab.harness.results import (
    Result,
    ResultStore,
    current_commit,
    fleet_version,
    format_json,
    write_json,
)
from lab.harness.runner import Runner, interruptible, print_progress, run_in_parallel
from lab.harness.table import format_table
from lab.replay.cutting import save_recordings
from lab.scorecard.comparison import Pair, compare, comparison_lines, summarize_impact
from lab.scorecard.impact import measure
from lab.scorecard.inspection_scores import (
    InspectionScore,
    inspection_lines,
    judge_inspection,
    summarize_inspection,
)
from lab.scorecard.judge import judge
from lab.scorecard.recording import Recording
from lab.scorecard.responder import INSPECT, MONIT, PRODUCT, RESPONDERS
from lab.scorecard.table import Report, Row, gate_of, summarize, table_lines

UNPACK_MONIT = CHECKOUT / "lab" / "scorecard" / "monit" / "unpack.sh"
EXIT_CODES = {"holds": 0, "broken": 1, "incomplete": 3}
Selection = list[tuple[Fleet, list[Scenario]]]


class ResponderStores:
    """The result stores of all responders.

    The product's results apply to one commit, and Monit's to one version of a fleet's files.
    A directory that the user has ``chosen`` holds the results of any version.
    """

    def __init__(self, cache: Path, chosen: Path | None, fleets: Sequence[Fleet], app: str) -> None:
        self._cache = cache
        self._chosen = chosen
        self._app = app
        self._commit = current_commit()
        self._fleet_versions = {it.name: fleet_version(it.directory) for it in fleets}

    def version(self, responder: str, fleet: Fleet) -> str:
        """Return the version to which new results of ``responder`` on ``fleet`` apply."""
        return self._fleet_versions[fleet.name] if responder == MONIT else self._commit

    def store(self, responder: str, fleet: Fleet) -> ResultStore[Recording]:
        """Return the store of the results of ``responder`` on ``fleet``."""
        directory = self._chosen or self._cache / "results"
        if responder != PRODUCT:
            directory /= responder
        if not self._chosen:
            directory /= self.version(responder, fleet)
        return ResultStore(directory / fleet.label(self._app), Recording)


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
        listed = [
            (fleet.name, it.name, "fault" if isinstance(it, FaultScene) else "quiet", it.summary)
            for fleet, scenarios in selection
            for it in scenarios
        ]
        print(*format_table(listed), sep="\n")
        return 0
    cache = Path(args.cache).resolve() if args.cache else default_cache()
    stores = ResponderStores(cache, args.results, [fleet for fleet, _ in selection], args.app)
    signal_code = 0 if args.report else _play(args, selection, cache, stores)
    if args.responder == INSPECT:
        code = _report_inspections(args, selection, stores)
        return signal_code or code
    for fleet, scenarios in selection if args.recordings and not signal_code else ():
        store, label = stores.store(PRODUCT, fleet), fleet.label(args.app)
        for line in save_recordings(store, label, scenarios, args.recordings):
            print_progress(line)
    chosen = [
        (fleet, fleet.label(args.app), it) for fleet, scenarios in selection for it in scenarios
    ]
    rows = [
        _row(stores.store(PRODUCT, fleet), label, scenario) for fleet, label, scenario in chosen
    ]
    pairs = [_pair(stores, *it) for it in chosen]
    gate = gate_of(rows)
    fields, lines = msgspec.to_builtins(Report(gate, rows)), list(table_lines(rows))
    if args.responder == MONIT:  # The gate judges only the product.
        gate = "holds" if all(it.monit and not it.monit.invalid for it in pairs) else "incomplete"
    if args.responder == MONIT or any(it.monit and it.product for it in pairs):
        fields["comparison"] = comparison = compare(pairs)
        lines = [*([] if args.responder == MONIT else [*lines, ""]), *comparison_lines(comparison)]
    _print_report(args, fields, lines)
    return signal_code or EXIT_CODES[gate]


def _report_inspections(
    args: argparse.Namespace, selection: Selection, stores: ResponderStores
) -> int:
    """Print the scores of ``inspect`` alone, and return the exit code."""
    scores: dict[str, InspectionScore] = {}
    for fleet, scenarios in selection:
        store, label = stores.store(INSPECT, fleet), fleet.label(args.app)
        for scenario in scenarios:
            result = store.load(scenario.name)
            recording = result.recording if result else None
            scores[f"{label}/{scenario.name}"] = judge_inspection(scenario, recording)
    gate = "holds" if scores and not any(it.invalid for it in scores.values()) else "incomplete"
    if any(it.breaks_gate for it in scores.values()):
        gate = "broken"
    _print_report(args, {"gate": gate, "inspections": scores}, list(inspection_lines(scores)))
    return EXIT_CODES[gate]


def _print_report(args: argparse.Namespace, fields: object, lines: Sequence[str]) -> None:
    print(format_json(fields) if args.json == "-" else "\n".join(lines))
    if args.json not in (None, "-"):
        write_json(Path(args.json), fields)


def _select(args: argparse.Namespace) -> Selection:
    """Return the selected fleets with their selected scenarios."""
    _require_known("fleet", args.fleets, fleet_names())
    try:
        fleets = [load_fleet(name) for name in dict.fromkeys(args.fleets or fleet_names())]
    except Malformed as error:
        raise CommandError(str(error), exit_code=2) from None
    known = [name for fleet in fleets for it in fleet.scenarios for name in selectors_of(it)]
    _require_known("scenario", args.scenario, known)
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
        (
            fleet,
            [
                it
                for it in fleet.scenarios
                if not args.scenario or selectors_of(it) & set(args.scenario)
            ],
        )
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
    elif args.responder == INSPECT and not fleet.install:
        problem = "it has no host for `inspect`. Use `lab faults`"
    elif fleet.requires and not os.environ.get(fleet.requires) and not runs_nothing:
        problem = f"{fleet.requires} is not set (see {fleet.directory / 'README.md'})"
    else:
        return True
    if args.fleets:
        raise CommandError(f"The fleet {fleet.name} cannot run: {problem}.", exit_code=2)
    print_progress(f"{fleet.name}: skipped, because {problem}")
    return False


def _require_known(what: str, chosen: Sequence[str], known: Sequence[str]) -> None:
    for name in chosen:
        if name not in known:
            choices = ", ".join(sorted(set(known))) or "none in these fleets"
            raise CommandError(f"There is no {what} {name!r}. Choices: {choices}.", exit_code=2)


def _row(store: ResultStore[Recording], label: str, scenario: Scenario) -> Row:
    is_fault, result = isinstance(scenario, FaultScene), store.load(scenario.name)
    if result is None:
        return Row(label, scenario.name, is_fault)
    score = judge(scenario, result.recording)
    return Row(label, scenario.name, is_fault, score, result.commit, result.logs)


def _pair(stores: ResponderStores, fleet: Fleet, label: str, scenario: Scenario) -> Pair:
    results = (stores.store(it, fleet).load(scenario.name) for it in (PRODUCT, MONIT))
    product, monit = (measure(scenario, it.recording) if it else None for it in results)
    return Pair(label, scenario.name, isinstance(scenario, FaultScene), product, monit)


def _play(
    args: argparse.Namespace, selection: Selection, cache: Path, stores: ResponderStores
) -> int:
    """Run the scenarios that have no valid stored result. Return 0, or the exit code of a signal."""
    runs, due_count, directories = [], 0, set[str]()
    for fleet, scenarios in selection:
        store = stores.store(args.responder, fleet)
        directories.add(str(store.directory.parent))
        if due := [it for it in scenarios if args.restart or not _has_valid_result(store, it)]:
            due_count += len(due)
            runs.append(partial(_play_fleet, args, fleet, due, cache, stores))
            # Without root, nothing runs that could replace the results.
            require_root()
            for scenario in due:
                store.discard(scenario.name)
    kept = sum(len(scenarios) for _, scenarios in selection) - due_count
    where = ", ".join(sorted(directories))
    print_progress(f"scenarios to run: {due_count}; already in {where}: {kept}")
    if signal_code := asyncio.run(interruptible(run_in_parallel(runs, args.jobs))):
        print_progress("the fleets have stopped; run the same command to continue")
    return signal_code


def _has_valid_result(store: ResultStore[Recording], scenario: Scenario) -> bool:
    result = store.load(scenario.name)
    return result is not None and not judge(scenario, result.recording).invalid


async def _play_fleet(
    args: argparse.Namespace,
    fleet: Fleet,
    scenarios: Sequence[Scenario],
    cache: Path,
    stores: ResponderStores,
) -> None:
    """Run each scenario once and store its result. A scenario that could not run gets no result."""
    responder, monit = args.responder, str(cache / MONIT)
    if responder == MONIT:
        unpack = ("bash", str(UNPACK_MONIT), monit)
        environment = ReferenceFleet(fleet, cache, args.app, [monit], further_setup=[unpack])
    else:
        environment = ReferenceFleet(fleet, cache, args.app)
    version = stores.version(responder, fleet)
    runner = Runner(environment, "lab.scorecard.player", Recording, commit=version)
    remaining = {scenario.name: scenario for scenario in scenarios}

    def arguments() -> list[str] | None:
        return [fleet.name, responder, monit, *remaining] if remaining else None

    def store_result(name: str, result: Result[Recording]) -> None:
        stores.store(responder, fleet).save(name, result)
        summary = _summary(responder, remaining.pop(name), result.recording)
        runner.report(f"[{len(scenarios) - len(remaining)}/{len(scenarios)}] {name}: {summary}")

    await runner.run_until_done(arguments, store_result)


def _summary(responder: str, scenario: Scenario, recording: Recording) -> str:
    if responder == MONIT:
        return summarize_impact(measure(scenario, recording))
    if responder == INSPECT:
        return summarize_inspection(judge_inspection(scenario, recording))
    return summarize(scenario, judge(scenario, recording))
