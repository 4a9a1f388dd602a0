"""``console``: show a running engine in the terminal, or print its events as text."""

import argparse
import asyncio
import signal
import sys
import time
from contextlib import suppress
from pathlib import Path
from typing import TYPE_CHECKING

from controlroom.cli.common_arguments import add_engine_arguments, engine_from_arguments
from controlroom.shared.recording_player import RecordingSource, StreamSource
from engine.core.installation import COMMAND
from engine.stream.local_instances import EngineLocator
from engine.stream.remote import RemoteEngine

if TYPE_CHECKING:
    from controlroom.console.alias_prompt import AliasSetter
    from controlroom.console.app import ConsoleApp, ConsoleTarget, ExitChoice
    from controlroom.shared.known_fleets import KnownFleets

LEAVE_RUNNING = 3
"""Exit code when the console was started with ``--ask-to-stop`` and the user leaves the instance running."""


def add_arguments(parser: argparse.ArgumentParser) -> None:
    add_engine_arguments(parser)
    parser.add_argument(
        "--all",
        action="store_true",
        help="show an overview of all your fleets (groups of monitored services), least "
        "healthy first (default: offer the overview if there are several fleets)",
    )
    parser.add_argument(
        "--plain",
        action="store_true",
        help="print events as lines of text (default when the output is not a terminal)",
    )

    parser.add_argument(
        "--ask-to-stop",
        action="store_true",
        help="when you quit the console, ask whether to stop Incident Commander too; exit "
        "code 3 means that it should keep running",
    )


def run(args: argparse.Namespace) -> int:
    """Show the console until the user quits, and return the exit code."""
    source: StreamSource
    names_one = any((args.connect, args.data_dir, args.replay, args.token_file, args.ask_to_stop))
    if args.all and names_one:
        return _usage_error(
            "--all shows every fleet; do not combine it with an option that selects one fleet"
        )
    if args.all or not (names_one or args.plain):
        from controlroom.shared.known_fleets import KnownFleets

        known = KnownFleets()
        if args.all or len(known()) > 1:
            return _show_all(args, known)
    try:
        if args.replay is not None:
            source = RecordingSource(
                args.read_recording(args.replay, _progress),
                time.monotonic_ns,
                at_once=args.plain,
            )
        else:
            source = engine_from_arguments(args)
    except ValueError as error:
        return _usage_error(str(error))
    if args.plain:
        asyncio.run(_print_events(source))
        return 0
    return _show(args, source)


def _show_all(args: argparse.Namespace, known: KnownFleets) -> int:
    """Show the list of all known fleets, from which the user can open each one."""
    from controlroom.shared.fleet_poller import FleetPoller

    watch = FleetPoller(known, _unix_ms)
    if args.plain:
        from controlroom.console.plain_fleets import print_fleet_changes

        asyncio.run(print_fleet_changes(watch, _unix_ms))
        return 0
    if why := _terminal_error():
        return _usage_error(why)
    from controlroom.console.fleets_app import FleetsApp

    try:
        keymap = _keymap(args.keys)
    except ValueError as error:
        return _usage_error(str(error))
    console = FleetsApp(watch, lambda fleet: _console_target(args, fleet.locator), keymap=keymap)
    asyncio.run(run_until_exit(console))
    return 0


def _unix_ms() -> int:
    return time.time_ns() // 1_000_000


def _terminal_error() -> str:
    """Return an error message if the output is not a terminal, otherwise an empty string."""
    # Textual draws on standard error.
    is_one = sys.stdout.isatty() and sys.stderr.isatty()
    return "" if is_one else "the output is not a terminal; use --plain for a pipe"


def _console_target(args: argparse.Namespace, source: StreamSource) -> ConsoleTarget:
    """Bundle the engine or recording to display with the callbacks that the console needs.

    The callbacks open past incidents, answer the user's questions and set service aliases.
    """
    from controlroom.console.app import ConsoleTarget

    return ConsoleTarget(
        source,
        lambda: args.open_past(_ledger_source(args, source)),
        lambda text, width: args.answer_question(
            source if isinstance(source, RemoteEngine) else _ledger_source(args, source),
            text,
            width,
        ),
        _name_sender(args, source),
        lambda incident: args.request_investigation(
            source if isinstance(source, RemoteEngine) else _ledger_source(args, source), incident
        ),
    )


def _progress(line: str) -> None:
    if sys.stderr.isatty():
        sys.stderr.write(f"\r\x1b[K{line}")
        sys.stderr.flush()


async def _print_events(source: StreamSource) -> None:
    from controlroom.console.plain_text import print_events

    await print_events(source, _unix_ms)


def _ledger_source(args: argparse.Namespace, source: StreamSource) -> Path:
    """Return the data directory of the displayed engine, or the ledger file of a replay.

    Raises:
        ValueError: The ledger is on another machine or does not exist yet.
    """
    if args.replay is not None:
        return Path(args.replay)
    if isinstance(source, RemoteEngine) or (args.connect and args.data_dir is None):
        raise ValueError(
            "the ledger is on the engine's machine; open a console there to see the history"
        )
    assert isinstance(source, EngineLocator), "a source is a recording or an engine"
    return source.paths().private


def _name_sender(args: argparse.Namespace, source: StreamSource) -> AliasSetter | None:
    """Return the callback that sets a service alias, or None if the settings are on another machine."""
    if not isinstance(source, EngineLocator) or (args.connect and args.data_dir is None):
        return None
    return lambda service, name: args.name_sender(source.paths().root, service, name)


def _show(args: argparse.Namespace, source: StreamSource) -> int:
    if why := _terminal_error():
        return _usage_error(why)
    from controlroom.console.app import ConsoleApp, ExitChoice

    try:
        keymap = _keymap(args.keys)
    except ValueError as error:
        return _usage_error(str(error))
    sight = _console_target(args, source)
    console = ConsoleApp(
        source,
        keymap=keymap,
        started_by_up=args.ask_to_stop,
        past=sight.past,
        answer=sight.answer,
        investigate=sight.investigate,
        name_sender=sight.name_sender,
    )
    how = asyncio.run(run_until_exit(console))
    return LEAVE_RUNNING if args.ask_to_stop and how is ExitChoice.ALONE else 0


def _keymap(keys: Path | None) -> dict[str, str]:
    """Load the user's custom key bindings.

    Raises:
        BadKeymap: The keymap file is invalid.
    """
    from controlroom.console.app import remappable_key_ids
    from controlroom.shared.keymap import default_keymap_path, read_keymap

    path = keys or default_keymap_path()
    return read_keymap(path, remappable_key_ids()) if keys or path.exists() else {}


async def run_until_exit(console: ConsoleApp) -> ExitChoice | None:
    """Run the console until the user quits or a signal arrives, then restore the terminal."""
    # Windows has no signal handlers in asyncio, and only some of these signals.
    with suppress(NotImplementedError):
        # SIGHUP must end the process at once, because Textual hangs if it writes to a closed terminal.
        for name in ("SIGTERM", "SIGINT", "SIGQUIT"):
            number = getattr(signal, name)
            if signal.getsignal(number) is not signal.SIG_IGN:
                asyncio.get_running_loop().add_signal_handler(number, console.exit)
    return await console.run_async()


def _usage_error(why: str) -> int:
    sys.stderr.write(f"{COMMAND} console: {why}\n")
    return 2
