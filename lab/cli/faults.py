"""``lab faults``: break a reference fleet in generated ways, and score ``inspect`` on each fault."""

import argparse
import compileall
import lzma
import os
import re
import signal
import subprocess
import sys
import tempfile
import time
from collections.abc import Generator
from contextlib import closing
from pathlib import Path

import msgspec
import platformdirs
from msgspec.structs import replace

from engine.cli import CommandError
from engine.core.io.files import replace_file
from engine.core.process.parent_watch import die_with_parent_hook
from lab.cli.scorecard import CACHE_VARIABLE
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
from lab.scorecard.fleets import CHECKOUT, Fleet, load_fleet
from lab.scorecard.installed_product import ON_HOST

FLEETS = ("apps", "go", "messy", "node", "vps", *DOCKER_FLEETS)
"""The reference fleets that have one server with systemd or Docker."""
MAX_STARTS = 5
"""A fleet that does not recover from a fault is started afresh, up to this many starts in all."""

_MESSAGES: msgspec.json.Decoder[Baseline | Attempt] = msgspec.json.Decoder(Baseline | Attempt)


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
        return f"{self.attempt.fault.label}: {'; '.join(scores)}"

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
    add(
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
    add(
        "--recordings",
        type=Path,
        metavar="DIR",
        help="save a recording of each inspection in this directory, for `inspect --replay`",
    )


def run(args: argparse.Namespace) -> int:
    """Score ``inspect`` on generated faults. Return 0 if it passes, 1 if not, 3 if faults are missing.

    Raises:
        CommandError: an argument is wrong, the user is not root, or the fleet cannot be built.
    """
    if args.count < 1:
        raise CommandError(f"--count is {args.count}. Use 1 or more.", exit_code=2)
    if args.json and not args.json.parent.is_dir():
        raise CommandError(
            f"--json: {args.json.parent} is not a directory. Create it first.", exit_code=2
        )
    recordings: Path | None = getattr(args, "recordings", None)
    if recordings and (args.live or not recordings.is_dir()):
        raise CommandError("--recordings needs an existing directory, and no --live.", exit_code=2)
    if args.live and args.fleet in DOCKER_FLEETS:
        raise CommandError(
            f"--live needs systemd, which {args.fleet} lacks. Omit --live.", exit_code=2
        )
    if os.geteuid() != 0:
        raise CommandError("The fleets need root to create namespaces. Use sudo.", exit_code=2)
    fleet = load_fleet(args.fleet)
    directory = _prepare(fleet)
    path, results = args.json or directory / "faults.json", Results(fleet.name, args.seed)
    for start in range(MAX_STARTS):
        tried = [*results.without_effect, *(it.attempt.fault.label for it in results.faults)]
        out = directory / f"start-{start + 1}"
        mode = "live" if args.live else "record" if recordings else "inspect"
        arguments = [mode, str(args.seed), str(args.count - len(results.faults)), *tried]
        with closing(_play(fleet, out, arguments)) as messages:
            for message in messages:
                _record(results, _without_recording(message, recordings), fleet)
                replace_file(
                    path, msgspec.json.format(msgspec.json.encode(results)).decode() + "\n"
                )
        is_stuck = len(results.without_effect) + len(results.faults) == len(tried)
        if is_stuck or len(results.faults) >= args.count:
            break
    for name, value in results.totals.items():
        print(f"{name.replace('_', ' ')}: {value}")
    print(f"critical findings on the healthy fleet: {len(results.false_alarms)}\nresults: {path}")
    if results.false_alarms or any(it.is_failure for it in results.faults):
        return 1
    inspections = [results.healthy, *results.later_healthy]
    inspections += [it.attempt.inspection for it in results.faults]
    is_inspected = all(it.output for it in inspections if it)
    return 0 if len(results.faults) >= args.count and is_inspected else 3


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
        _progress(f"{message.fault.label}: no lasting effect on visits")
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
    own = {Path(sys.prefix).resolve(): b"p", CHECKOUT: b"c", _cache(): b"f"}
    for path, letter in own.items():
        # The observers choose among mounts by the length of their paths.
        content = content.replace(bytes(path), b"/opt/".ljust(len(bytes(path)), letter))
    content = re.sub(rb"/runs/\d{8}-", b"/run-", content)
    replace_file(destination, lzma.compress(content), mode=0o600)


def _cache() -> Path:
    default = platformdirs.user_cache_path("incident-commander") / "fleets"
    return Path(os.environ.get(CACHE_VARIABLE) or default).resolve()


def _prepare(fleet: Fleet) -> Path:
    """Build the fleet unless it is built, and return a new directory for this run."""
    runs = _cache() / fleet.name / "runs"
    runs.mkdir(parents=True, exist_ok=True)
    directory = Path(tempfile.mkdtemp(prefix=time.strftime("%Y%m%d-%H%M%S-"), dir=runs))
    _progress(f"preparing {fleet.name} (logs in {directory})")
    with (directory / "setup.log").open("wb") as log:
        setup = ("bash", str(fleet.directory / "setup.sh"))
        if subprocess.run(setup, stdout=log, stderr=log, check=False).returncode:
            raise CommandError(f"The build of {fleet.name} failed. See {log.name}.", exit_code=3)
    # The checkout is read-only in a fleet, where each `inspect` would compile its imports again.
    compileall.compile_dir(CHECKOUT / "engine", quiet=2)
    return directory


def _play(fleet: Fleet, out: Path, arguments: list[str]) -> Generator[Baseline | Attempt]:
    """Start a fresh fleet, run the player on its server, and yield the player's results."""
    python = Path(sys.prefix).resolve() / "bin" / Path(sys.executable).name
    prefixes = {str(Path(it).resolve()) for it in (sys.prefix, sys.base_prefix)}
    visible = ":".join(sorted(prefixes - {"/usr", "/usr/local"}))
    on_server = (*ON_HOST, fleet.install.engine) if fleet.install else ()
    player = ("env", "-C", str(CHECKOUT), str(python), "-m", "lab.faults.player", fleet.name)
    with subprocess.Popen(
        ("bash", str(fleet.directory / "run.sh"), *on_server, *player, *arguments),
        env={**os.environ, "OUT": str(out), "VISIBLE": visible},
        stdin=subprocess.DEVNULL,
        stdout=subprocess.PIPE,
        start_new_session=True,
        preexec_fn=die_with_parent_hook(os.getpid(), signal.SIGTERM),
    ) as process:
        assert process.stdout is not None
        try:
            for line in process.stdout:
                try:
                    yield _MESSAGES.decode(line)
                except msgspec.DecodeError:
                    _progress(line.decode(errors="replace").strip())
        finally:
            process.terminate()  # run.sh then removes the fleet.
            process.wait()


def _progress(text: str) -> None:
    print(time.strftime("%H:%M:%S"), text, file=sys.stderr, flush=True)
