"""``lab faults``: break a reference fleet in generated ways, and score ``inspect`` on each fault."""

import argparse
import asyncio
import lzma
import re
import sys
from pathlib import Path
from typing import cast

import msgspec
from msgspec.structs import replace

from engine.cli import CommandError
from engine.core.io.files import replace_file
from lab.faults.live_scoring import LiveScore, describe_live, live_totals, score_live
from lab.faults.planning import DOCKER_FLEETS
from lab.faults.scoring import (
    Attempt,
    Baseline,
    Inspection,
    Score,
    describe,
    false_alarms,
    score_fault,
    totals,
)
from lab.harness.environments import ReferenceFleet, default_cache
from lab.harness.fleets import CHECKOUT, Fleet, load_fleet
from lab.harness.results import (
    Result,
    write_json,
)
from lab.harness.runner import Runner, interruptible, print_progress
from lab.harness.table import format_table

FLEETS = ("apps", "go", "managed", "messy", "node", "vps", *DOCKER_FLEETS)
"""The reference fleets that have one server with systemd or Docker."""
MAX_STARTS = 5
"""A fleet that does not recover from a fault is started afresh, up to this many starts in all."""

_MESSAGE = cast("type[Baseline | Attempt]", Baseline | Attempt)


class ScoredFault(msgspec.Struct, frozen=True):
    """A fault that failed visits, with the output of ``inspect`` and its score."""

    score: Score | None
    """None if the product fixed the fault before ``inspect`` ended."""
    attempt: Attempt
    live: LiveScore | None = None

    @property
    def line(self) -> str:
        """The fault and its scores as one line."""
        scores = [f"live: {describe_live(self.live)}"] if self.live else []
        if self.score:
            scores.append(("inspect: " if self.live else "") + describe(self.score))
        beside = f" (beside {self.attempt.beside.label})" if self.attempt.beside else ""
        return f"{self.attempt.fault.label}{beside}: {'; '.join(scores)}"

    @property
    def is_failure(self) -> bool:
        """Whether the product stated something false, printed a failing repair or acted on an untouched service."""
        score, live = self.score, self.live
        is_false = score is not None and bool(
            score.wrong_causes or score.is_reported_fine or score.repair_failure
        )
        return is_false or (live is not None and bool(live.wrong_causes or live.wrong_actions))


class Results(msgspec.Struct):
    """The content of the results file."""

    fleet: str
    seed: int
    totals: dict[str, float] = {}
    false_alarms: list[str] = []
    healthy: Inspection | None = None
    """The inspection with which the faults are compared."""
    later_healthy: list[Inspection] = []
    """The inspections after the last fault and after each further start of the fleet."""
    faults: list[ScoredFault] = []
    without_effect: list[str] = []


def add_arguments(parser: argparse.ArgumentParser) -> None:
    """Declare the command's arguments."""
    add = parser.add_argument
    add("fleet", choices=FLEETS, metavar="FLEET", help=f"break this fleet: {', '.join(FLEETS)}")
    add("--seed", type=int, default=1, metavar="N", help="choose faults by this seed (default: 1)")
    add(
        "--count",
        type=int,
        default=10,
        metavar="K",
        help="score this many faults that fail visits (default: 10)",
    )
    mode = parser.add_mutually_exclusive_group().add_argument
    mode("--pairs", action="store_true", help="inject two faults at once, and score each")
    mode(
        "--live",
        action="store_true",
        help="install Incident Commander, and also score its notifications and actions",
    )
    add(
        "--json",
        type=Path,
        metavar="FILE",
        help="write the results to this file (default: faults.json in the run's directory)",
    )
    mode(
        "--recordings",
        type=Path,
        metavar="DIR",
        help="save a recording of each inspection in this directory, for `inspect --replay`",
    )


def run(args: argparse.Namespace) -> int:
    """Score ``inspect`` on generated faults. Return 0 if it passes, 1 if not, 3 if faults are missing.

    Raises:
        CommandError: an argument is wrong, or the user is not root.
    """
    if args.count < 1:
        raise CommandError(f"--count is {args.count}. Use 1 or more.", exit_code=2)
    if args.json and not args.json.parent.is_dir():
        raise CommandError(
            f"--json: {args.json.parent} is not a directory. Create it first.", exit_code=2
        )
    if args.recordings and not args.recordings.is_dir():
        raise CommandError("--recordings needs an existing directory.", exit_code=2)
    if (args.live or args.pairs) and args.fleet in DOCKER_FLEETS:
        option = "--live" if args.live else "--pairs"
        raise CommandError(
            f"{option} needs systemd, which {args.fleet} lacks. Omit {option}.", exit_code=2
        )
    results = Results(args.fleet, args.seed)
    if signal_code := asyncio.run(interruptible(_play(args, results))):
        return signal_code
    totals_table = [(name.replace("_", " "), str(value)) for name, value in results.totals.items()]
    totals_table.append(("critical findings on the healthy fleet", str(len(results.false_alarms))))
    print(*format_table(totals_table), sep="\n")
    if results.false_alarms or any(it.is_failure for it in results.faults):
        return 1
    inspections = [results.healthy, *results.later_healthy]
    inspections += [it.attempt.inspection for it in results.faults]
    is_inspected = all(it.output for it in inspections if it)
    return 0 if len(results.faults) >= args.count and is_inspected else 3


async def _play(args: argparse.Namespace, results: Results) -> None:
    """Add faults to ``results`` until there are enough, and write the file after each."""
    fleet = load_fleet(args.fleet)
    runner = Runner(ReferenceFleet(fleet, on_server=True), "lab.faults.player", _MESSAGE)
    chosen = {"live": args.live, "pairs": args.pairs, "record": args.recordings}
    mode = next((name for name, is_chosen in chosen.items() if is_chosen), "inspect")
    path: Path | None = args.json

    def arguments() -> list[str] | None:
        missing = args.count - len(results.faults)
        tried = [*results.without_effect, *(it.attempt.fault.label for it in results.faults)]
        return [fleet.name, mode, str(args.seed), str(missing), *tried] if missing > 0 else None

    def add_result(_name: str, result: Result[Baseline | Attempt]) -> None:
        nonlocal path
        _record(results, _without_recording(result.recording, args.recordings), fleet)
        path = path or Path(result.logs, "faults.json")
        write_json(path, results)

    await runner.run_until_done(arguments, add_result, MAX_STARTS)
    if results.healthy:
        print(f"results: {path}")


def _record(results: Results, message: Baseline | Attempt, fleet: Fleet) -> None:
    known, alarms = fleet.known_problems, list[str]()
    if isinstance(message, Baseline):
        if results.healthy:
            results.later_healthy.append(message.inspection)
        results.healthy = results.healthy or message.inspection
        alarms += false_alarms(message.inspection, known)
    elif message.counts and results.healthy:
        inspection, monitoring = message.inspection, message.monitoring
        score = score_fault(message, inspection, results.healthy, known) if inspection else None
        live = score_live(message, monitoring) if monitoring else None
        results.faults.append(ScoredFault(score, message, live))
        results.totals = totals([it.score for it in results.faults if it.score])
        if live:
            results.totals |= live_totals([it.live for it in results.faults if it.live])
        print(f"[{len(results.faults)}] {results.faults[-1].line}", flush=True)
    else:
        results.without_effect.append(message.fault.label)
        print_progress(f"{message.fault.label}: no lasting effect on visits")
    if isinstance(message, Attempt) and message.monitoring:
        alarms += message.monitoring.false_alarms
    for alarm in alarms:
        if alarm not in results.false_alarms:
            results.false_alarms.append(alarm)
            print(f"FALSE ALARM on the healthy fleet: {alarm}", flush=True)


def _without_recording(message: Baseline | Attempt, directory: Path | None) -> Baseline | Attempt:
    """Move the recording of an inspection to a file that is named after its fault."""
    if not (directory and message.inspection and message.inspection.recording):
        return message
    label = message.fault.label if isinstance(message, Attempt) else "healthy"
    name = "-".join(re.findall(r"[a-z\d]+", label.lower()))[:100]
    store_recording(message.inspection.recording, directory / f"{name}.json.xz")
    return replace(message, inspection=replace(message.inspection, recording=b""))


def store_recording(recording: bytes, destination: Path) -> None:
    """Store the recording of a fleet without the directories of the machine on which that fleet ran."""
    content = lzma.decompress(recording)
    own = {Path(sys.prefix).resolve(): b"p", CHECKOUT: b"c", default_cache(): b"f"}
    for path, padding in own.items():
        # The observers choose among mounts by the length of their paths.
        content = content.replace(bytes(path), b"/opt/".ljust(len(bytes(path)), padding))
    content = re.sub(rb"/runs/\d{8}-", b"/run-", content)
    replace_file(destination, lzma.compress(content), mode=0o600)
