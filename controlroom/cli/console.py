"""``main.py console``: show a running engine in the terminal, or print its events as text."""

import argparse
import asyncio
import signal
import sys
import time
from contextlib import suppress
from pathlib import Path
from typing import TYPE_CHECKING

from controlroom.cli.common_arguments import add_place, place_named
from controlroom.shared.recording_player import PlaceLike, Replayed
from engine.stream.local_instances import Place
from engine.stream.remote import Afar

if TYPE_CHECKING:
    from controlroom.console.alias_prompt import NameSender
    from controlroom.console.app import ConsoleApp, Leave, Sight
    from controlroom.shared.known_fleets import KnownFleets

LEAVE_RUNNING = 3
"""Exit code when the console was started ``--with-run`` and the user leaves the instance running."""


def add_arguments(parser: argparse.ArgumentParser) -> None:
    add_place(parser)
    parser.add_argument(
        "--all",
        action="store_true",
        help="every fleet that is known here on one screen, the worst first; without it that is offered "
        "where there are several and none is named",
    )
    parser.add_argument(
        "--plain", action="store_true", help="tell the story line by line, as to a pipe"
    )

    parser.add_argument(
        "--with-run",
        action="store_true",
        help="leaving asks what becomes of the run; exit code 3 says: leave it running",
    )


def run(args: argparse.Namespace) -> int:
    """Show the console until the user quits, and return the exit code."""
    place: PlaceLike
    names_one = any((args.connect, args.run_dir, args.replay, args.token_file, args.with_run))
    if args.all and names_one:
        return _refused("--all shows every fleet: leave out what names one")
    if args.all or not (names_one or args.plain):
        from controlroom.shared.known_fleets import KnownFleets

        known = KnownFleets()
        if args.all or len(known()) > 1:
            return _show_all(args, known)
    try:
        if args.replay is not None:
            place = Replayed(
                args.read_recording(args.replay, _progress),
                time.monotonic_ns,
                at_once=args.plain,
            )
        else:
            place = place_named(args)
    except ValueError as error:
        return _refused(str(error))
    if args.plain:
        asyncio.run(_tell(place))
        return 0
    return _show(args, place)


def _show_all(args: argparse.Namespace, known: "KnownFleets") -> int:
    """Show the list of all ``known`` fleets, from which the user can open each one."""
    from controlroom.shared.fleet_poller import FleetPoller

    watch = FleetPoller(known, _unix_ms)
    if args.plain:
        from controlroom.console.plain_fleets import tell_all

        asyncio.run(tell_all(watch, _unix_ms))
        return 0
    if why := _no_terminal():
        return _refused(why)
    from controlroom.console.fleets_app import FleetsApp

    try:
        keymap = _keymap(args.keys)
    except ValueError as error:
        return _refused(str(error))
    console = FleetsApp(watch, lambda fleet: _sight(args, fleet.place), keymap=keymap)
    asyncio.run(until_left(console))
    return 0


def _unix_ms() -> int:
    return time.time_ns() // 1_000_000


def _no_terminal() -> str:
    """Return an error message if the output is not a terminal, otherwise an empty string."""
    # Textual draws on standard error.
    is_one = sys.stdout.isatty() and sys.stderr.isatty()
    return "" if is_one else "this is no terminal: use --plain for a pipe"


def _sight(args: argparse.Namespace, place: PlaceLike) -> "Sight":
    """Bundle the engine ``place`` with its callbacks for history, questions and service aliases."""
    from controlroom.console.app import Sight

    return Sight(
        place,
        lambda: args.open_past(_whose(args, place)),
        lambda text, width: args.answer_question(
            place if isinstance(place, Afar) else _whose(args, place), text, width
        ),
        _name_sender(args, place),
    )


def _progress(line: str) -> None:
    if sys.stderr.isatty():
        sys.stderr.write(f"\r\x1b[K{line}")
        sys.stderr.flush()


async def _tell(place: PlaceLike) -> None:
    from controlroom.console.plain_text import tell

    await tell(place, _unix_ms)


def _whose(args: argparse.Namespace, place: PlaceLike) -> Path:
    """Return the data directory of the displayed engine, or the ledger file of a replay.

    Raises:
        ValueError: The ledger is on another machine or does not exist yet.
    """
    if args.replay is not None:
        return Path(args.replay)
    if isinstance(place, Afar) or (args.connect and args.run_dir is None):
        raise ValueError(
            "the ledger is on the engine's machine: open a console there for its history"
        )
    assert isinstance(place, Place), "what is no recording is an engine"
    return place.paths().private


def _name_sender(args: argparse.Namespace, place: PlaceLike) -> "NameSender | None":
    """Return the callback that sets a service alias, or None if the settings are on another machine."""
    if not isinstance(place, Place) or (args.connect and args.run_dir is None):
        return None
    return lambda service, name: args.name_sender(place.paths().root, service, name)


def _show(args: argparse.Namespace, place: PlaceLike) -> int:
    if why := _no_terminal():
        return _refused(why)
    from controlroom.console.app import ConsoleApp, Leave

    try:
        keymap = _keymap(args.keys)
    except ValueError as error:
        return _refused(str(error))
    sight = _sight(args, place)
    console = ConsoleApp(
        place,
        keymap=keymap,
        started_by_up=args.with_run,
        past=sight.past,
        answer=sight.answer,
        name_sender=sight.name_sender,
    )
    how = asyncio.run(until_left(console))
    return LEAVE_RUNNING if args.with_run and how is Leave.ALONE else 0


def _keymap(keys: Path | None) -> dict[str, str]:
    """Load the user's custom key bindings.

    Raises:
        BadKeymap: The keymap file is invalid.
    """
    from controlroom.console.app import own_key_ids
    from controlroom.shared.keymap import default_keymap_path, read_keymap

    path = keys or default_keymap_path()
    return read_keymap(path, own_key_ids()) if keys or path.exists() else {}


async def until_left(console: "ConsoleApp") -> "Leave | None":
    """Run the console until the user quits or SIGTERM arrives, then restore the terminal."""
    with suppress(NotImplementedError):  # Windows has no signal handlers in asyncio.
        asyncio.get_running_loop().add_signal_handler(signal.SIGTERM, console.exit)
    return await console.run_async()


def _refused(why: str) -> int:
    sys.stderr.write(f"main.py console: {why}\n")
    return 2
