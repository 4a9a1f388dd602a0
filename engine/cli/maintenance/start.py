"""``maintenance``: starts, lists and ends maintenance windows.

During the window, services are monitored but not fixed. It expires automatically.
"""

import argparse
from datetime import datetime

from engine.cli import CommandError
from engine.cli.common.engine_selection import add_engine_arguments
from engine.cli.common.external_names import externals_named
from engine.cli.common.node_selection import select_engine_or_node
from engine.cli.common.operator_client import OperatorClient, run_engine_request
from engine.cli.common.service_argument import selected_entry, service_argument
from engine.cli.common.submit import fetch_config_status, own_node, resolve_service, submit_and_wait
from engine.cli.maintenance.externals import TIMEOUT_S, ExternalWindows
from engine.consensus.state_machine.maintenance_windows import MAX_NODE_WINDOW_MS
from engine.core.codec import Malformed
from engine.core.paths import DataPaths
from engine.core.quantities import parse_duration_s
from engine.core.types import MAX_TEXT, CommandId, MaintenanceEnded, MaintenanceStarted, ServiceName
from engine.observe.fleet.instances import label_of
from engine.stream.remote import RemoteEngine

MAX_DURATION_S = 30 * 86_400


def parse_duration_argument(text: str) -> int:
    """Parse a duration such as ``90m``, ``1h`` or ``1h30m`` into seconds.

    Raises:
        ArgumentTypeError: ``text`` is not a duration.
    """
    try:
        return parse_duration_s(text)
    except Malformed as error:
        raise argparse.ArgumentTypeError(str(error)) from None


def parse_maintenance_duration(text: str) -> int:
    """Parse the length of a maintenance window into seconds.

    Raises:
        ArgumentTypeError: ``text`` is not a duration between one second and 30 days.
    """
    found = parse_duration_argument(text)
    if not 0 < found <= MAX_DURATION_S:
        raise argparse.ArgumentTypeError(
            f"{text}: a maintenance window must last between 1 second and 30 days"
        )
    return found


def _add_window_options(parser: argparse.ArgumentParser) -> None:
    parser.add_argument(
        "--for",
        dest="span",
        type=parse_maintenance_duration,
        default=3_600,
        metavar="TIME",
        help="end the maintenance window after this time, such as 30m or 1h30m (default: 1h)",
    )
    parser.add_argument(
        "--reason",
        dest="why",
        metavar="TEXT",
        default="",
        help="give a reason for the maintenance, which the console shows",
    )
    add_engine_arguments(parser)


def add_start_arguments(parser: argparse.ArgumentParser) -> None:
    """Add the arguments of ``maintenance start``."""
    parser.add_argument(
        "service",
        type=service_argument,
        nargs="+",
        metavar="SERVICE",
        help="put these services or external dependencies into maintenance",
    )
    _add_window_options(parser)


def add_list_arguments(parser: argparse.ArgumentParser) -> None:
    """Add the arguments of ``maintenance list``."""
    add_engine_arguments(parser)
    parser.set_defaults(service=[], span=3_600, why="")


def run(args: argparse.Namespace) -> int:
    """Start a maintenance window, or list the active ones.

    Raises:
        CommandError: The engine does not respond, or the state machine rejects the command.
    """
    where = select_engine_or_node(args)
    if len(args.why) > MAX_TEXT:
        raise CommandError(f"--reason has {len(args.why)} characters; the limit is {MAX_TEXT}")
    run_engine_request(lambda: _start_maintenance(where, args.service, args.span, args.why))
    return 0


async def _start_maintenance(
    where: DataPaths | RemoteEngine, typed: list[str], for_s: int, why: str
) -> None:
    client = OperatorClient(where)
    externals, until_ms = ExternalWindows(where, client), client.now_ms + 1_000 * for_s
    if services := await externals.start(typed, until_ms, why):
        if client.is_node and 1_000 * for_s > MAX_NODE_WINDOW_MS:
            raise CommandError(
                "a node's key may start a maintenance window of at most 24 hours. Shorten --for, "
                "or run the command on the engine's host"
            )
        services = [await resolve_service(client, it) for it in services]

        def make_operation(command: CommandId) -> MaintenanceStarted:
            return MaintenanceStarted(command, tuple(map(ServiceName, services)), until_ms, why)

        await submit_and_wait(client, make_operation, TIMEOUT_S)
    status = await fetch_config_status(client)
    windows = [(label_of(status.fleet, it), ms) for it, ms in status.maintenance_until_ms.items()]
    windows += ((it.name, it.until_ms) for it in (await externals.active()).values())
    for service, until_ms in sorted(windows):
        until = datetime.fromtimestamp(until_ms / 1_000).astimezone()
        print(f"{service}: in maintenance until {until:%a %H:%M}; monitored, but not fixed")
    if not windows:
        print("no active maintenance windows")


async def resume(where: DataPaths | RemoteEngine, typed: list[str]) -> None:
    """End the maintenance windows of the services and dependencies in ``typed`` early, or else all."""
    client = OperatorClient(where)
    externals = ExternalWindows(where, client)
    active = await externals.active()
    ended = [row for it in typed for row in externals_named(it, active)]
    ended = ended if typed else list(active.values())
    await externals.end(ended)
    for row in ended:
        print(f"{row.name}: maintenance ended")
    status = await fetch_config_status(client)
    planned = status.maintenance_until_ms
    services = [it for it in typed if it in planned or not externals_named(it, active)]
    if typed and not services:
        return
    node = own_node(client, status)
    own = {it.name for it in status.fleet.service if it.node == node}
    named = [selected_entry(status.fleet, it, node) for it in services] or sorted(
        it for it in status.maintenance_until_ms if it in own or not client.is_node
    )
    if not named:
        if not ended:
            print("no active maintenance windows" + f" on node {node}" * client.is_node)
        return

    def make_operation(command: CommandId) -> MaintenanceEnded:
        return MaintenanceEnded(command, tuple(map(ServiceName, named)))

    await submit_and_wait(client, make_operation, TIMEOUT_S)
    print(f"{', '.join(sorted(label_of(status.fleet, it) for it in named))}: maintenance ended")
