"""The command line of Incident Commander.

Every command is a module with ``add_arguments(parser)`` and ``run(args) -> int``. Only the chosen
command's module is imported, so that ``--help`` stays fast and loads no UI library.
"""

import argparse
import importlib
import os
import sys
import traceback
from collections.abc import Callable, Generator, Sequence
from contextlib import suppress
from pathlib import Path
from typing import TYPE_CHECKING, NamedTuple, NoReturn, Protocol, cast

from engine.cli import CommandError
from engine.cli.program import INSTALLED, NAME, VERSION, platform_error, rename_output
from engine.core.net.url_passwords import mask_url_passwords

if TYPE_CHECKING:
    from engine.core.paths import DataPaths
    from engine.stream.deploy_commands import Deployer
    from engine.stream.drill_commands import DrillController
    from engine.stream.remote import RemoteEngine

FAILED = 1
MISUSED = 2
INTERRUPTED = 130
"""128 + SIGINT, as shells report it."""
NOT_FROM_AFAR = (
    "this works on the engine's own machine only; what also works from another has it in --help"
)
PIPE_CLOSED = 141
"""128 + SIGPIPE: the reader of standard output has closed the pipe."""
ALIASES = {"node": "place"}


class Command(NamedTuple):
    """One row of the command table."""

    name: str
    summary: str
    module: str
    """The module that implements the command. It is imported only when the command is chosen."""
    examples: tuple[str, ...]
    """The example arguments, after ``main.py``, that are shown below the command's help."""


COMMANDS = (
    Command(
        "up",
        "a fleet, the swarm that looks after it, and the console in front",
        "chaos.cli.up",
        (
            "up --drill demo",
            "up --no-drill",
            "up --plain",
            "up --drill demo --window",
            "up --drill database-lock --dry-run",
        ),
    ),
    Command(
        "connect",
        "find the services that run here, write one file about them, and watch them",
        "engine.cli.connect",
        (
            "connect",
            "connect --yes --no-start",
            "connect shop.toml --only docker --only systemd",
            "connect --may ask",
            "connect --keep",
            "connect --rights",
        ),
    ),
    Command(
        "place",
        "other machines that the swarm looks after too: add, list, move a service, remove",
        "engine.cli.node",
        (
            "place add db1 --listen 192.168.1.5:8700",
            "place token create --expires 7d",
            "place list",
            "place spread",
            "place permit postgres --times 2 --within 1h",
            "place remove db1",
        ),
    ),
    Command(
        "join",
        "make this machine a place of a swarm that runs elsewhere",
        "engine.cli.join",
        ("join WORD", "join WORD --keep", "join", "join WORD --outside --config outside.toml"),
    ),
    Command(
        "leave",
        "be a place of that swarm no more",
        "engine.cli.leave",
        ("leave",),
    ),
    Command(
        "disconnect",
        "take away what connect --keep has installed, and say what is left",
        "engine.cli.disconnect",
        ("disconnect", "disconnect shop.toml"),
    ),
    Command(
        "drill",
        "real faults on a real fleet, headless, measured by those who saw them",
        "lab.cli.drill",
        (
            "drill kill-payments --seed 1",
            "drill --all --policy swarm --policy runbook --policy restart --policy off --repeat 3 --report comparison",
            "drill bad-deploy --against-swarm kill-primary --repeat 10",
            "drill kill-payments --against-swarm byzantine:conflicting_votes",
            "drill kill-payments --against-swarm kill-30-percent",
            "drill --kill-matrix",
            "drill --poison",
        ),
    ),
    Command(
        "day",
        "an ordinary day on your own fleet: restarts, jobs and faults, and how the swarm answers each",
        "lab.cli.day",
        (
            "day day.toml",
            "day day.toml --list",
            "day day.toml --only restart-nginx disk-full",
            "day day.toml --yes --json results.json",
        ),
    ),
    Command(
        "scorecard",
        "play faults and quiet scenes on real software, and score how each was handled",
        "lab.cli.scorecard",
        (
            "scorecard",
            "scorecard --list",
            "scorecard vps compose --json scorecard.json",
            "scorecard vps --scene certificate --restart",
        ),
    ),
    Command(
        "console",
        "a screen of a run: live, in this terminal",
        "controlroom.cli.console",
        ("console", "console --all", "console --plain", "console --replay LEDGER"),
    ),
    Command(
        "window",
        "the 3D window: fleet, council and every message, live or replayed",
        "controlroom.cli.window",
        (
            "window",
            "window --connect ws://127.0.0.1:8700",
            "window --replay LEDGER --presentation",
        ),
    ),
    Command(
        "screenshots",
        "the pictures of the window in the documentation, from recorded runs",
        "lab.cli.screenshots",
        ("screenshots", "screenshots --out FOLDER"),
    ),
    Command(
        "bench",
        "measure a start, an idle swarm, consensus, the stream or the senses, with their aims beside them",
        "lab.cli.bench",
        (
            "bench loop --repeat 5 --json bench.json",
            "bench consensus",
            "bench stream",
            "bench senses --json senses.json",
            "bench worth --only diagnosis --recordings FOLDER",
            "bench deploy",
        ),
    ),
    Command(
        "evaluate",
        "recorded incidents through the senses, point by point on a virtual clock",
        "lab.cli.evaluate",
        (
            "evaluate FOLDER --out results.jsonl",
            "evaluate FOLDER --out told.jsonl --onsets onsets.json",
            "evaluate FOLDER --out baseline.jsonl --method robust-floor",
        ),
    ),
    Command(
        "compare",
        "results of evaluate against the truth: own beside baselines, with paired intervals",
        "lab.cli.compare",
        (
            "compare FOLDER --own told.jsonl --with robust-floor.jsonl spans-logs.jsonl",
            "compare FOLDER --own results.jsonl --with ewma-z.jsonl --for detection",
        ),
    ),
    Command(
        "hindsight",
        "what it would have noticed and proposed in your last thirty days, by your Prometheus alone",
        "engine.cli.backtest",
        (
            "hindsight --prometheus http://localhost:9090",
            "hindsight --prometheus http://localhost:9090 --since 7d --out report.md --out report.json",
            "hindsight --prometheus http://localhost:9090 --releases releases.csv --pages incidents.csv",
            "hindsight --prometheus http://localhost:9090 --settings shop.toml",
        ),
    ),
    Command(
        "record",
        "a stretch of live telemetry as a recording, so that yesterday's incident is a test",
        "engine.cli.record",
        ("record incident-7 --last 10m", "record last-drill --ledger LEDGER"),
    ),
    Command(
        "simulate",
        "consensus under seeded faults and attacks; prints violations and coverage",
        "lab.cli.simulate",
        (
            "simulate",
            "simulate --seeds 0..2000",
            "simulate --minutes 10 --agents 5",
            "simulate --seeds 7..8 --trace 7.trace",
            "simulate --model-check",
            "simulate --twins --rounds 3",
        ),
    ),
    Command(
        "bus",
        "one server of the bus, for a swarm over several machines",
        "engine.cli.bus",
        (
            "bus --run-dir DIR --private-dir OWN --name bus-1 --cluster c --listen HOST:4222 --routes HOST:6222",
        ),
    ),
    Command(
        "verify",
        "check a ledger or a certificate offline, trusting nothing but public keys",
        "engine.cli.verify",
        ("verify LEDGER", "verify --trust KEYS LEDGER"),
    ),
    Command(
        "freeze",
        "stop all automation of a run, with or without a quorum",
        "engine.cli.freeze",
        ("freeze",),
    ),
    Command("thaw", "let automation go on", "engine.cli.freeze", ("thaw",)),
    Command(
        "token",
        "let others look or command: issue, list and revoke tokens that expire",
        "engine.cli.token",
        (
            "token issue wall-display",
            "token issue alice --scope operator --hours 8 --out alice.token",
            "token list",
            "token revoke alice",
        ),
    ),
    Command(
        "operator",
        "people with keys of their own, who look and approve from their own machines",
        "engine.cli.operator",
        (
            "operator invite ana",
            "operator invite ana --listen 192.168.1.5:8700",
            "operator accept INVITATION",
            "operator list",
            "operator dismiss ana",
        ),
    ),
    Command(
        "engine",
        "bus, agents, actuator, ledger and stream of a run, without a screen",
        "engine.cli.engine",
        ("engine --config prod.toml", "engine --run-dir DIR"),
    ),
    Command(
        "agent",
        "one agent of a run's swarm; or a new key and a new process for one",
        "engine.cli.agent",
        ("agent replace diagnosis-1", "agent --run-dir DIR --id diagnosis-1"),
    ),
    Command(
        "fleet",
        "the services that are looked after: show them, or have another fleet ordered in",
        "engine.cli.fleet",
        (
            "fleet",
            "fleet set prod.toml",
            "fleet alias orders bookings-api",
            "fleet ignore kube-proxy",
        ),
    ),
    Command(
        "trust",
        "how much the swarm may do alone, service by service and repair by repair",
        "engine.cli.trust",
        (
            "trust",
            "trust payments ask",
            "trust payments auto --repair restart-service",
            "trust payments auto --anyway",
        ),
    ),
    Command(
        "report",
        "what the swarm did or would have done in each incident, beside what people did",
        "engine.cli.report",
        ("report", "report --week", "report --since 2026-05-01 --format md"),
    ),
    Command(
        "tell",
        "who is told, and by which way: try each, see what stands, let people answer",
        "engine.cli.notify",
        (
            "tell",
            "tell --test --config prod.toml",
            "tell --test slack --config prod.toml",
            "tell --appoint",
        ),
    ),
    Command(
        "ask",
        "ask in your own words: what is open, why, what was done, what happened before",
        "engine.cli.ask",
        (
            "ask",
            'ask "why is checkout slow?"',
            "ask what happened last night",
            "ask 7:41",
            'ask --json "is payments well?"',
        ),
    ),
    Command(
        "incident",
        "past incidents: find one, read its story, export its postmortem",
        "engine.cli.incident",
        (
            "incident list",
            "incident list --service payments --kind crash --since 90d timeout",
            "incident show",
            "incident show 7",
            "incident export 7 --format html --out postmortem.html",
            "incident export 7 --template ours.md --certificates proofs",
        ),
    ),
    Command(
        "runbook",
        "what helps: your own runbooks, and what was done when it happened before",
        "engine.cli.runbook",
        (
            "runbook",
            'runbook "checkout slow"',
            "runbook --folder ops/runbooks disk full",
            "runbook --service payments --kind crash timeout",
        ),
    ),
    Command(
        "mcp",
        "what is known here, for your own assistant, which starts this command; it changes nothing",
        "engine.cli.mcp",
        ("mcp", "mcp --run-dir RUN", "mcp tools --config prod.toml", "mcp ask 7"),
    ),
    Command(
        "models",
        "what language models cost, beside what the strong one alone would have cost",
        "engine.cli.llm_usage",
        ("models", "models --days 7", "models --what-if"),
    ),
    Command(
        "pause",
        "planned work: services are watched and not mended, and nobody is paged for them",
        "engine.cli.pause",
        ("pause", "pause payments --for 1h --why 'new disks'"),
    ),
    Command(
        "resume",
        "end planned work before its time",
        "engine.cli.resume",
        ("resume payments", "resume"),
    ),
    Command(
        "policy",
        "what the swarm may do alone: show it, or have another policy ordered in",
        "engine.cli.policy",
        ("policy", "policy set careful.toml", "policy set careful.toml --within 30"),
    ),
    Command(
        "upgrade",
        "bring a run that an older release founded to the newest format",
        "engine.cli.upgrade",
        ("upgrade", "upgrade RUN", "upgrade RUN --back"),
    ),
    Command(
        "backup",
        "a run in one file, whether it works or not; it holds private keys",
        "engine.cli.backup",
        ("backup run.backup", "backup --run-dir RUN /mnt/backups/prod.backup"),
    ),
    Command(
        "restore",
        "a new run's folder from a backup: its agents go on and say nothing twice",
        "engine.cli.restore",
        ("restore run.backup NEW_FOLDER",),
    ),
    Command(
        "actuator",
        "the process of a run that carries out what certificates allow",
        "engine.cli.actuator",
        ("actuator --run-dir DIR",),
    ),
    Command(
        "teller",
        "the process of a run that tells people; the only one with their tokens",
        "engine.cli.notifier",
        ("teller --run-dir DIR",),
    ),
    Command(
        "scribe",
        "the process of a run that has language models write; the only one with their key",
        "engine.cli.llm_worker",
        ("scribe --run-dir DIR",),
    ),
    Command(
        "deploy",
        "plan, apply, check, roll back and destroy an environment through real CDK",
        "infra.cli",
        (
            "deploy apply local",
            "deploy health local",
            "deploy plan dev",
            "deploy apply prod --approve 3f9c01d2ab44 --confirm prod",
            "deploy screens prod",
            "deploy screens prod --do freeze",
            "deploy rollback dev",
            "deploy pause dev",
            "deploy resume dev",
            "deploy history local --run 3",
            "deploy destroy local",
        ),
    ),
    Command(
        "doctor",
        "what works on this machine and what is missing, with the command that mends it",
        "engine.cli.doctor",
        ("doctor", "doctor --config prod.toml", "doctor --run-dir RUN"),
    ),
)


class CommandModule(Protocol):
    """The interface of a command's module."""

    def add_arguments(self, parser: argparse.ArgumentParser) -> None:
        """Add the command's arguments to ``parser``."""

    def run(self, args: argparse.Namespace) -> int:
        """Run the command and return the exit code."""
        ...


def read_recording(ledger: Path, progress: Callable[[str], None]) -> object:
    """Read a ledger as a recording. It is injected into the UI, which may not import ledger code."""
    return importlib.import_module("engine.incidents.replay").read_recording(ledger, progress)


def open_past(place: Path) -> object:
    """Open the incident history of the data directory or ledger at ``place``, for the console."""
    past = importlib.import_module("engine.incidents.postmortem.history")
    return past.IncidentHistory(past.ledger_at(place))


def answer_question(
    place: "Path | RemoteEngine", text: str, width: int
) -> Generator[str, None, object]:
    """Yield answers to the question ``text`` for the console. Each answer replaces the previous one.

    ``place`` is a data directory, a ledger or a remote engine. If an LLM wrote the answer, the
    generator returns a callback that records whether it helped.
    """
    if not isinstance(place, Path):
        yield "the engine is looking …"
        try:
            there = importlib.import_module("engine.cli.engine_selection")
            yield there.remote_output(place, ("ask", text), width)
        except CommandError as error:
            raise ValueError(str(error)) from None
        return None
    asking = importlib.import_module("engine.incidents.ask.flow")
    return (yield from asking.generate_answers(place, text, width))


def name_sender(place: Path, service: str, name: str) -> str:
    """Map the telemetry ``name`` to ``service`` for the console, or ignore it if ``service`` is empty."""
    try:
        return str(
            importlib.import_module("engine.cli.fleet").resolve_unknown_name(place, service, name)
        )
    except (CommandError, OSError) as error:
        raise ValueError(str(error)) from None


def ensure_extras(extras: Sequence[str], packages: Sequence[str], *, install: bool) -> None:
    """Make sure that the optional packages that a UI needs are installed."""
    importlib.import_module("engine.cli.extras").ensure(extras, packages, install=install)


def measure_deploy(told: Callable[[str], None]) -> object:
    """Measure a full deployment on the AWS emulator. It is injected into the benchmark command."""
    ensure_extras(("aws", "deploy"), ("boto3", "aws_cdk", "ministack"), install=True)
    from lab.bench.aws import BenchmarkStepError
    from lab.bench.aws.figures import figures

    try:
        return figures(told)
    except BenchmarkStepError as error:
        raise CommandError(str(error)) from None


class OneLineParser(argparse.ArgumentParser):
    """An argument parser that prints errors as one line."""

    def error(self, message: str) -> NoReturn:
        """Exit with the error message and a pointer to ``--help``."""
        if message.startswith("unrecognized arguments: --connect"):
            message = f"argument --connect: {NOT_FROM_AFAR}"
        self.exit(MISUSED, f"{self.prog}: {message} (see {self.prog} --help)\n")


def not_from_afar(_: str) -> NoReturn:
    """Reject ``--connect`` for a command that cannot run remotely.

    Raises:
        ArgumentTypeError: Always.
    """
    raise argparse.ArgumentTypeError(NOT_FROM_AFAR)


def examples_text(lines: tuple[str, ...]) -> str:
    """Format the examples that are shown below a help text."""
    return "\n".join(["examples:", *(f"  {NAME} {line}" for line in lines)])


def chosen_command(arguments: list[str]) -> str | None:
    """Return the command name in ``arguments``. This relies on no global option taking a value."""
    return next((word for word in arguments if not word.startswith("-")), None)


def without_alias(arguments: list[str]) -> list[str]:
    """Return ``arguments`` with an alias of a command replaced by its name in ``COMMANDS``."""
    chosen = chosen_command(arguments)
    if chosen is None or chosen not in ALIASES:
        return arguments
    at = arguments.index(chosen)
    return [*arguments[:at], ALIASES[chosen], *arguments[at + 1 :]]


def make_parser(chosen: str | None) -> argparse.ArgumentParser:
    """Build the parser, with all command names but only the chosen command's arguments."""
    parser = OneLineParser(
        prog=NAME,
        description="Incident Commander: a control room for a swarm of incident-response agents.",
        epilog=examples_text(tuple(command.examples[0] for command in COMMANDS)),
        formatter_class=argparse.RawDescriptionHelpFormatter,
    )
    parser.add_argument("--version", action="version", version=f"incident-commander {VERSION}")
    parser.add_argument(
        "--traceback", action="store_true", help="show where an internal error came from"
    )
    subparsers = parser.add_subparsers(dest="command", metavar="COMMAND", required=True)
    for command in COMMANDS:
        subparser = subparsers.add_parser(
            command.name,
            help=command.summary,
            description=f"{command.summary[0].upper()}{command.summary[1:]}.",
            epilog=examples_text(command.examples),
            formatter_class=argparse.RawDescriptionHelpFormatter,
        )
        if command.name == chosen:
            module = cast(CommandModule, importlib.import_module(command.module))
            module.add_arguments(subparser)
            with suppress(argparse.ArgumentError):  # The command has its own --connect.
                subparser.add_argument("--connect", type=not_from_afar, help=argparse.SUPPRESS)
            subparser.set_defaults(
                run=module.run,
                read_recording=read_recording,
                open_past=open_past,
                answer_question=answer_question,
                name_sender=name_sender,
                ensure=ensure_extras,
                make_deployer=make_deployer,
                make_drills=make_drills,
                measure_deploy=measure_deploy,
            )
    return parser


def make_deployer() -> "Deployer":
    """Create the deployer that is injected into the engine."""
    from infra.deploy.deployer import LocalDeployer

    return LocalDeployer()


def make_drills(paths: "DataPaths") -> "DrillController":
    """Create the drill runner that is injected into the engine, which starts drills for operators."""
    from chaos.drill.engine_drills import DrillLauncher

    return DrillLauncher(paths)


def complain(chosen: str | None, message: str) -> None:
    """Print an error as one line on stderr, without control characters, since it may quote untrusted text."""
    name = f"{NAME} {chosen}" if chosen else NAME
    letters = (it if it.isprintable() else " " for it in mask_url_passwords(message))
    print(f"{name}: {' '.join(''.join(letters).split())}", file=sys.stderr)


def internal_error_line(error: BaseException) -> str:
    """Describe an internal error in one line, with its type, message and source location."""
    while isinstance(error, BaseExceptionGroup):
        error = error.exceptions[0]  # Report the task that failed first.
    frames = traceback.extract_tb(error.__traceback__)
    place = f" at {Path(frames[-1].filename).name}:{frames[-1].lineno}" if frames else ""
    what = f"{type(error).__name__}: {error}".removesuffix(": ")
    return f"internal error: {what}{place} (main.py --traceback says more)"


def main(arguments: list[str]) -> int:
    """Run the command that ``arguments`` name and return its exit code."""
    arguments = without_alias(arguments)
    chosen = chosen_command(arguments)
    why_not = platform_error(sys.platform, sys.version_info[:2], chosen)
    if why_not and chosen != "doctor":
        complain(chosen, why_not)
        return FAILED
    try:
        args = make_parser(chosen).parse_args(arguments)
        args.arguments = arguments  # Read-only commands forward these to a remote engine.
        code = int(args.run(args))
        sys.stdout.flush()
    except KeyboardInterrupt:
        return INTERRUPTED
    except BrokenPipeError:
        # Python flushes stdout again at exit, so redirect it to /dev/null.
        os.dup2(os.open(os.devnull, os.O_WRONLY), sys.stdout.fileno())
        return PIPE_CLOSED
    except CommandError as error:
        complain(chosen, str(error))
        return error.exit_code
    except ModuleNotFoundError as error:
        if why_not := platform_error(sys.platform, sys.version_info[:2], "engine"):
            complain(chosen, f"{error.name} is missing: {why_not}")
            return FAILED
        mend = "make venv, then .venv/bin/python"
        if INSTALLED:
            mend = str(importlib.import_module("engine.cli.extras").install_command())
        complain(chosen, f"{error.name} is not installed here: {mend}")
        return FAILED
    except Exception as error:  # The last-resort handler of the whole program.
        if isinstance(error, OSError) and str(error):
            complain(chosen, str(error))
            return FAILED
        # An internal error. Report it in one line.
        if "--traceback" in arguments:
            raise
        complain(chosen, internal_error_line(error))
        return FAILED
    return code


if __name__ == "__main__":
    rename_output(command.name for command in COMMANDS)
    sys.exit(main(sys.argv[1:]))
