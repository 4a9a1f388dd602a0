"""The command line of Incident Commander.

Every command is a module with ``add_arguments(parser)`` and ``run(args) -> int``. Only the chosen
command's module is imported, so that ``--help`` stays fast and loads no UI library.
"""

import argparse
import importlib
import os
import sys
import traceback
from collections.abc import Callable, Generator, Iterable, Mapping, Sequence
from contextlib import suppress
from pathlib import Path
from typing import TYPE_CHECKING, Any, NoReturn, Protocol, cast

if sys.version_info < (3, 14):  # An older Python cannot parse the modules below
    sys.exit(
        f"Python 3.14 or later is required, but {sys.executable} is {sys.version.split()[0]}. "
        "Run make venv, then use .venv/bin/python"
    )

from engine import VERSION
from engine.cli import CommandError
from engine.cli.command_table import COMMANDS, FIRST_EXAMPLES, GROUPS, HEADINGS, Command
from engine.cli.common.redacted_output import redacted_output
from engine.cli.program import NAME, platform_error, use_utf8_output
from engine.core.installation import INSTALLED
from engine.core.redaction import redact_output
from engine.migrations.command_lines import current_arguments

if TYPE_CHECKING:
    from engine.core.paths import DataPaths
    from engine.stream.deploy_commands import Deployer
    from engine.stream.drill_commands import DrillController
    from engine.stream.remote import RemoteEngine

FAILED = 1
MISUSED = 2
INTERRUPTED = 130
"""128 + SIGINT, as shells report it."""
REMOTE_UNSUPPORTED = (
    "this command works only on the engine's host; commands that work remotely list "
    "--connect in their --help"
)
PIPE_CLOSED = 141
"""128 + SIGPIPE: the reader of standard output has closed the pipe."""


class CommandModule(Protocol):
    """The interface of a command's module, beside the function that adds its arguments."""

    def run(self, args: argparse.Namespace) -> int:
        """Run the command and return the exit code."""
        ...


def read_recording(ledger: Path, progress: Callable[[str], None]) -> object:
    """Load a ledger file for replay in a UI.

    This function is passed to the UI, which may not import ledger code itself.
    """
    return importlib.import_module("engine.reports.incidents.replay").read_recording(
        ledger, progress
    )


def open_past(path: Path) -> object:
    """Open the incident history of the given data directory or ledger, for the console."""
    past = importlib.import_module("engine.reports.incidents.postmortem.history")
    return past.IncidentHistory(past.ledger_at(path), for_people=True)


def answer_question(
    location: "Path | RemoteEngine", text: str, width: int
) -> Generator[str, None, object]:
    """Yield answers to a user's question for the console. Each answer replaces the previous one.

    The answers come from a data directory, a ledger or a remote engine. If an LLM wrote the answer,
    the generator returns a callback that records whether it helped.
    """
    if not isinstance(location, Path):
        yield "waiting for the engine …"
        try:
            there = importlib.import_module("engine.cli.common.engine_selection")
            yield there.remote_output(location, ("ask", text), width)
        except CommandError as error:
            raise ValueError(str(error)) from None
        return None
    ask_flow = importlib.import_module("engine.reports.assistant.ask.flow")
    loop = importlib.import_module("engine.reports.assistant.investigations.questions")
    return (yield from ask_flow.generate_answers(location, text, width, loop.investigate_question))


def request_investigation(location: "Path | RemoteEngine", incident: str) -> str:
    """Ask an engine to let a model investigate ``incident``, and return a message for the console."""
    try:
        command = importlib.import_module("engine.cli.incident.investigate")
        return str(command.request_in_background(location, incident))
    except CommandError as error:
        raise ValueError(str(error)) from None


def name_sender(data_dir: Path, service: str, name: str) -> str:
    """Make ``name``, an unknown service name seen in telemetry, an alias of ``service``.

    If ``service`` is empty, ignore the name instead. The console calls this with the instance's
    data directory, and shows the returned message.
    """
    try:
        return str(
            importlib.import_module("engine.cli.fleet.command").resolve_unknown_name(
                data_dir, service, name
            )
        )
    except (CommandError, OSError) as error:
        raise ValueError(str(error)) from None


def ensure_extras(extras: Sequence[str], packages: Sequence[str], *, install: bool) -> None:
    """Make sure that the optional packages that a UI needs are installed."""
    importlib.import_module("engine.cli.common.extras").ensure(extras, packages, install=install)


def run_aws_demo(*, install: bool) -> int:
    """Run ``demo --aws``. This function is passed to that command, which may not import the emulator."""
    return int(importlib.import_module("lab.cli.aws_demo").run_demo(install=install))


def measure_deploy(on_progress: Callable[[str], None]) -> object:
    """Benchmark a full deployment on the AWS emulator. This function is passed to ``lab bench``."""
    ensure_extras(("aws", "deploy"), ("boto3", "aws_cdk", "ministack"), install=True)
    from lab.bench.aws import BenchmarkStepError
    from lab.bench.aws.figures import figures

    try:
        return figures(on_progress)
    except BenchmarkStepError as error:
        raise CommandError(str(error)) from None


class OneLineParser(argparse.ArgumentParser):
    """An argument parser that prints errors as one line."""

    def error(self, message: str) -> NoReturn:
        """Exit with the error message and a pointer to ``--help``."""
        if message.startswith("unrecognized arguments: --connect"):
            message = f"argument --connect: {REMOTE_UNSUPPORTED}"
        self.exit(MISUSED, f"{self.prog}: {message} (see {self.prog} --help)\n")


def reject_remote(_: str) -> NoReturn:
    """Reject ``--connect`` for a command that cannot run remotely.

    Raises:
        ArgumentTypeError: Always.
    """
    raise argparse.ArgumentTypeError(REMOTE_UNSUPPORTED)


def examples_text(lines: tuple[str, ...]) -> str:
    """Format the examples that are shown below a help text."""
    return "\n".join(["examples:", *(f"  {NAME} {line}" for line in lines)])


def chosen_command(arguments: list[str]) -> str | None:
    """Return the first argument that is not an option, which is the command name, or None.

    This works because no global option takes a value.
    """
    return next((word for word in arguments if not word.startswith("-")), None)


class CommandParser(OneLineParser):
    """The argument parser of one command."""

    def subcommands(self) -> "Mapping[str, CommandParser]":
        """Return the parsers of the subcommands, by name."""
        for action in self._actions:
            if action.nargs == argparse.PARSER:
                return cast("Mapping[str, CommandParser]", action.choices)
        return {}

    def set_name(self, prog: str) -> None:
        """Set the program name shown in help and errors, here and in all subcommand parsers."""
        self.prog = prog
        for name, parser in self.subcommands().items():
            parser.set_name(f"{prog} {name}")


def commands_of(group: str) -> dict[str, Command]:
    """Return the commands in a group such as ``node``, keyed by subcommand name such as ``add``."""
    prefix = f"{group} "
    return {it.name.removeprefix(prefix): it for it in COMMANDS if it.name.startswith(prefix)}


def find_command(words: Sequence[str]) -> Command | None:
    """Return the command that the given arguments start with, or None."""
    for command in COMMANDS:
        if command.name in (" ".join(words[:1]), " ".join(words[:2])):
            return command
    return None


def command_parser(command: Command) -> tuple[CommandParser, tuple[str, ...]]:
    """Import the command's module and build its parser.

    Returns:
        The parser, and the words that select the command in it if the module has subcommands.
    """
    module = importlib.import_module(command.module)
    parser = CommandParser()
    getattr(module, command.add_arguments)(parser)
    with suppress(argparse.ArgumentError):  # The command has its own --connect.
        parser.add_argument("--connect", type=reject_remote, help=argparse.SUPPRESS)
    parser.set_defaults(
        command=command.name,
        run=cast(CommandModule, module).run,
        read_recording=read_recording,
        open_past=open_past,
        answer_question=answer_question,
        request_investigation=request_investigation,
        name_sender=name_sender,
        ensure=ensure_extras,
        make_deployer=make_deployer,
        make_drills=make_drills,
        measure_deploy=measure_deploy,
        run_aws_demo=run_aws_demo,
    )
    path = tuple(word for word in command.name.split()[1:] if word in parser.subcommands())
    shown = parser.subcommands()[path[0]] if path else parser
    shown.set_name(f"{NAME} {command.name}")
    parser.prog = shown.prog
    shown.description = _sentence(command.summary)
    shown.epilog = examples_text(command.examples)
    shown.formatter_class = argparse.RawDescriptionHelpFormatter
    return parser, path


def _sentence(summary: str) -> str:
    return f"{summary[0].upper()}{summary[1:]}."


def _command_list(heading: str, summaries: Mapping[str, str], width: int) -> str:
    return "\n".join(
        [f"{heading}:", *(f"  {name:{width}}  {it}" for name, it in summaries.items())]
    )


def _group_parser(group: str) -> OneLineParser:
    """Build the parser for a command group such as ``node``.

    It only prints the group's help, or an error about a missing or unknown subcommand.
    """
    commands = commands_of(group)
    summaries = {name: it.summary for name, it in commands.items()}
    listing = _command_list("commands", summaries, max(map(len, commands)))
    parser = OneLineParser(
        prog=f"{NAME} {group}",
        usage="%(prog)s COMMAND ...",
        description=f"{_sentence(GROUPS[group])}\n\n{listing}",
        epilog=examples_text(tuple(it.examples[0] for it in commands.values())),
        formatter_class=argparse.RawDescriptionHelpFormatter,
    )
    parser.add_argument(
        "verb", metavar="|".join(commands), choices=list(commands), help=argparse.SUPPRESS
    )
    return parser


class ProgramParser(OneLineParser):
    """The top-level parser. It parses the global options and passes the rest to the command's parser."""

    def parse_known_args(  # pyright: ignore[reportIncompatibleMethodOverride] -- the base has overloads
        self,
        args: Iterable[str] | None = None,
        namespace: Any = None,  # noqa: ANN401 -- as in argparse
    ) -> tuple[Any, list[str]]:
        """Parse a whole command line."""
        options, words = _split_at_command(list(sys.argv[1:] if args is None else args))
        namespace, unknown = super().parse_known_args(
            [it for it in options if it != "--"], namespace
        )
        if not words:
            self.error("the following arguments are required: COMMAND")
        command = find_command(words)
        if command is None:
            if words[0] in GROUPS:
                _group_parser(words[0]).parse_args(words[1:2])  # Exits with help or an error.
            if grouped := [it.name for it in COMMANDS if it.name.endswith(f" {words[0]}")]:
                self.error(
                    f"there is no command {words[0]!r}. Did you mean {' or '.join(grouped)}?"
                )
            known = ", ".join(name for names in HEADINGS.values() for name in names)
            self.error(f"argument COMMAND: invalid choice: {words[0]!r} (choose from {known})")
        parser, path = command_parser(command)
        rest = words[len(command.name.split()) :]
        namespace = parser.parse_args([*path, *rest], namespace)
        namespace.arguments = [*options, *words]  # Read-only commands send them to a remote engine.
        return namespace, unknown


def _split_at_command(arguments: list[str]) -> tuple[list[str], list[str]]:
    """Split the arguments into the global options and the rest, which starts with the command name."""
    chosen = chosen_command(arguments)
    at = len(arguments) if chosen is None else arguments.index(chosen)
    return arguments[:at], arguments[at:]


def make_parser() -> argparse.ArgumentParser:
    """Build the top-level parser. Only parsing imports the module of a command."""
    summaries = {it.name: it.summary for it in COMMANDS} | GROUPS
    width = max(len(name) for names in HEADINGS.values() for name in names)
    lists = (
        _command_list(
            heading, {name: summaries[name] for name in names if name in summaries}, width
        )
        for heading, names in HEADINGS.items()
    )
    about = "Incident Commander monitors your services, finds the cause of an outage and fixes it."
    parser = ProgramParser(
        prog=NAME,
        usage="%(prog)s [-h] [--version] [--traceback] COMMAND ...",
        description="\n\n".join((about, *lists)),
        epilog=examples_text(FIRST_EXAMPLES),
        formatter_class=argparse.RawDescriptionHelpFormatter,
    )
    parser.add_argument("--version", action="version", version=f"incident-commander {VERSION}")
    parser.add_argument(
        "--traceback", action="store_true", help="print the stack trace of an internal error"
    )
    return parser


def make_deployer(settings_file: Path | None = None) -> "Deployer":
    """Create the object with which the engine runs AWS deployments that operators request."""
    from infra.deploy.deployer import LocalDeployer

    return LocalDeployer(settings_file=settings_file)


def make_drills(paths: "DataPaths") -> "DrillController":
    """Create the object with which the engine starts fault-injection drills that operators request."""
    from chaos.drill.engine_drills import DrillLauncher

    return DrillLauncher(paths)


def print_error(chosen: str | None, message: str) -> None:
    """Print an error as one line on stderr, prefixed with the name of the command that failed.

    Control characters are removed, since the message may quote untrusted text.
    """
    name = f"{NAME} {chosen}" if chosen else NAME
    characters = (it if it.isprintable() else " " for it in redact_output(message))
    print(f"{name}: {' '.join(''.join(characters).split())}", file=sys.stderr)


def internal_error_line(error: BaseException) -> str:
    """Describe an internal error in one line, with its type, message and source location."""
    while isinstance(error, BaseExceptionGroup):
        error = error.exceptions[0]  # Report the task that failed first.
    frames = traceback.extract_tb(error.__traceback__)
    location = f" at {Path(frames[-1].filename).name}:{frames[-1].lineno}" if frames else ""
    what = f"{type(error).__name__}: {error}".removesuffix(": ")
    return f"internal error: {what}{location} (for the stack trace, run {NAME} --traceback COMMAND)"


def main(arguments: list[str]) -> int:
    """Run the command that ``arguments`` name and return its exit code."""
    arguments = current_arguments(arguments)
    command = find_command(_split_at_command(arguments)[1])
    chosen = command.name if command else None
    why_not = platform_error(sys.platform, chosen)
    if why_not and chosen != "doctor":
        print_error(chosen, why_not)
        return FAILED
    if chosen == "serve engine" and "--config" in arguments:
        # On an overloaded host, importing the engine at normal priority takes minutes.
        importlib.import_module("engine.core.process.priority").raise_priority()
    try:
        args = make_parser().parse_args(arguments)
        with redacted_output(command.module if command else ""):
            code = int(args.run(args))
        sys.stdout.flush()
    except KeyboardInterrupt:
        return INTERRUPTED
    except BrokenPipeError:
        # Python flushes stdout again at exit, so redirect it to /dev/null.
        os.dup2(os.open(os.devnull, os.O_WRONLY), sys.stdout.fileno())
        return PIPE_CLOSED
    except CommandError as error:
        print_error(chosen, str(error))
        return error.exit_code
    except ModuleNotFoundError as error:
        if why_not := platform_error(sys.platform, "serve engine"):
            print_error(chosen, f"{error.name} is missing: {why_not}")
            return FAILED
        remedy = "run make venv, then use .venv/bin/python"
        if INSTALLED:
            remedy = str(importlib.import_module("engine.cli.common.extras").install_command())
        print_error(chosen, f"{error.name} is not installed: {remedy}")
        return FAILED
    except Exception as error:  # The last-resort handler of the whole program.
        if isinstance(error, OSError) and str(error):
            print_error(chosen, str(error))
            return FAILED
        # An internal error. Report it in one line.
        if "--traceback" in arguments:
            raise
        print_error(chosen, internal_error_line(error))
        return FAILED
    return code


if __name__ == "__main__":
    use_utf8_output()
    sys.exit(main(sys.argv[1:]))
