"""``serve bus``: runs one server of the message bus, for a swarm on several machines."""

import argparse
from pathlib import Path

from engine.cli import CommandError
from engine.cli.common.component import add_required_data_dir, address, run_component
from engine.consensus.bus.cluster import BusServerAddresses, exec_server, prepare_server
from engine.consensus.bus.server import ServerMissing
from engine.consensus.bus.subjects import name_in_subject
from engine.core.paths import DataPaths


def add_arguments(parser: argparse.ArgumentParser) -> None:
    add_required_data_dir(parser)
    parser.add_argument(
        "--private-dir",
        type=Path,
        required=True,
        metavar="DIR",
        help=(
            "keep the message bus secrets in this directory, which only the bus servers may "
            "read (required)"
        ),
    )
    parser.add_argument(
        "--name",
        type=_name,
        required=True,
        help="set the name of this message bus server, such as bus-1 (required)",
    )
    parser.add_argument(
        "--cluster",
        type=_name,
        required=True,
        help=(
            "set the name of the NATS cluster, which must be the same on all message bus "
            "servers (required)"
        ),
    )
    parser.add_argument(
        "--listen",
        type=address,
        required=True,
        metavar="HOST:PORT",
        help="listen for message bus clients, such as the agents, at this address (required)",
    )
    parser.add_argument(
        "--routes",
        type=address,
        required=True,
        metavar="HOST:PORT",
        help="listen for the other message bus servers at this address (required)",
    )
    parser.add_argument(
        "--peer",
        type=address,
        action="append",
        default=[],
        metavar="HOST:PORT",
        help=(
            "connect to another message bus server at its --routes address; can be repeated, "
            "and may include this server"
        ),
    )


def _name(text: str) -> str:
    try:
        return name_in_subject(text)
    except ValueError as error:
        raise argparse.ArgumentTypeError(str(error)) from None


def run(args: argparse.Namespace) -> int:
    """Wait for the swarm's initial setup to finish, then run the message bus server."""
    for directory in (args.data_dir, args.private_dir):
        if not directory.is_dir():
            raise CommandError(f"{directory}: no such directory", exit_code=2)
    paths = DataPaths(args.data_dir, args.private_dir)
    addresses = BusServerAddresses(
        args.name, args.listen, args.routes, tuple(args.peer), args.cluster
    )
    ready: list[tuple[str, ...]] = []

    async def prepare() -> None:
        ready.append(await prepare_server(paths, addresses))

    try:
        run_component(prepare())
    except ServerMissing as error:
        raise CommandError(str(error)) from None
    if ready:
        exec_server(ready[0])
    return 0
