"""``main.py pause`` and ``resume``: start and end a maintenance window.

During the window, services are monitored but not fixed. It expires automatically.
"""

import argparse
from datetime import datetime

from engine.cli import CommandError
from engine.cli.engine_selection import add_which_engine, engine_named
from engine.cli.operator_client import Asking, run_errand
from engine.cli.submit import have_ordered, standing_of
from engine.core.codec import Malformed
from engine.core.durations import seconds_of
from engine.core.types import MAX_TEXT, CommandId, Paused, Resumed, ServiceName

__all__ = ["add_arguments", "run"]

LONGEST_S = 30 * 86_400
WITHIN_S = 20.0


def seconds_in(text: str) -> int:
    """Parse a duration such as ``90m``, ``1h`` or ``1h30m`` into seconds.

    Raises:
        ArgumentTypeError: ``text`` is not a duration.
    """
    try:
        return seconds_of(text)
    except Malformed as error:
        raise argparse.ArgumentTypeError(str(error)) from None


def span_s(text: str) -> int:
    """Parse the length of a maintenance window into seconds.

    Raises:
        ArgumentTypeError: ``text`` is not a duration between one second and 30 days.
    """
    found = seconds_in(text)
    if not 0 < found <= LONGEST_S:
        raise argparse.ArgumentTypeError(f"{text}: work is planned for a second to 30 days")
    return found


def add_arguments(parser: argparse.ArgumentParser) -> None:
    parser.add_argument(
        "service", nargs="*", help="services to work on (without: what is paused now)"
    )
    parser.add_argument("--for", dest="span", type=span_s, default=3_600, metavar="TIME",
                        help="how long: 30m, 1h, 1h30m (default 1h)")  # fmt: skip
    parser.add_argument("--why", default="", help="for everybody who looks at a screen meanwhile")
    add_which_engine(parser)


def run(args: argparse.Namespace) -> int:
    """Start a maintenance window, or list the active ones.

    Raises:
        CommandError: The engine does not respond, or the state machine rejects the command.
    """
    where = engine_named(args)
    if len(args.why) > MAX_TEXT:
        raise CommandError(f"--why has {len(args.why)} characters; {MAX_TEXT} are allowed")
    run_errand(lambda: _pause(Asking(where), args.service, args.span, args.why))
    return 0


async def _pause(asking: Asking, services: list[str], for_s: int, why: str) -> None:
    if services:
        until_ms = asking.now_ms + 1_000 * for_s

        def order(command: CommandId) -> Paused:
            return Paused(command, tuple(map(ServiceName, services)), until_ms, why)

        await have_ordered(asking, order, WITHIN_S)
    standing = await standing_of(asking)
    for service, until_ms in sorted(standing.paused.items()):
        until = datetime.fromtimestamp(until_ms / 1_000).astimezone()
        print(f"{service}: planned work until {until:%a %H:%M}; watched, not mended")
    if not standing.paused:
        print("nothing is paused")


async def resume(asking: Asking, services: list[str]) -> None:
    """End the maintenance windows of ``services`` early, or all windows if the list is empty."""
    named = services or sorted((await standing_of(asking)).paused)
    if not named:
        print("nothing is paused")
        return

    def order(command: CommandId) -> Resumed:
        return Resumed(command, tuple(map(ServiceName, named)))

    await have_ordered(asking, order, WITHIN_S)
    print(f"{', '.join(named)}: the swarm looks after it again")
