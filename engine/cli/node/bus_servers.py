"""``node bus``: shows and controls which nodes may run a message bus server."""

import argparse

from engine.cli import CommandError
from engine.cli.common.engine_selection import add_engine_arguments
from engine.cli.common.operator_client import OperatorClient, run_engine_request
from engine.cli.common.submit import fetch_config_status, require_role
from engine.core.installation import COMMAND
from engine.core.paths import DataPaths
from engine.core.types import AuthorId, OperatorRole
from engine.server.nodes.bus_servers import BusServers
from engine.stream.remote import RemoteEngine


def add_bus_arguments(parser: argparse.ArgumentParser) -> None:
    """Add the arguments of ``node bus``."""
    parser.add_argument(
        "name",
        nargs="?",
        help=(
            "allow the node with this name to run a message bus server (default: list the "
            "bus servers)"
        ),
    )
    parser.add_argument(
        "--deny",
        action="store_true",
        help="withdraw the node's permission to run a message bus server",
    )
    add_engine_arguments(parser)


def run_bus(where: DataPaths | RemoteEngine, args: argparse.Namespace) -> None:
    """List the message bus servers or, if a node is named, allow or forbid it to run one.

    Raises:
        CommandError: There is no such node, or the engine is on another host.
    """
    if not isinstance(where, DataPaths):
        raise CommandError("node bus works only on the engine's host", exit_code=2)
    if args.name is None and args.deny:
        raise CommandError(f"--deny needs a node name: {COMMAND} node bus NAME --deny", exit_code=2)
    if args.name is None:
        run_engine_request(lambda: _list(where))
    else:
        change = deny_bus_server if args.deny else allow_bus_server
        run_engine_request(lambda: change(where, AuthorId(args.name)))


def describe_bus_server(paths: DataPaths, node: str) -> str:
    """Return a status text: ``node`` runs a message bus server, may run one, or has asked to.

    Return "" if none of these applies.
    """
    servers = BusServers(paths)
    active, requested = servers.active(node), servers.requested(node)
    parts = [f"bus server at {active.callers}"] if active is not None else []
    if requested is not None:
        parts.append(
            f"waiting for permission to run a bus server at {requested.callers} (to allow "
            f"it: {COMMAND} node bus {node})"
        )
    if not parts and servers.is_allowed(node):
        return (
            f"may run a bus server (to start it, run on that node: {COMMAND} node join --bus "
            "HOST:PORT)"
        )
    return "; ".join(parts)


async def allow_bus_server(paths: DataPaths, node: AuthorId) -> None:
    """Allow ``node`` to run a message bus server."""
    BusServers(paths).allow(node, await _key_of(paths, node))
    print(f"{node}: {describe_bus_server(paths, node)}", flush=True)


async def deny_bus_server(paths: DataPaths, node: AuthorId) -> None:
    """Stop using the bus server on ``node`` and revoke its permission."""
    await _key_of(paths, node)
    BusServers(paths).forget(node)
    print(f"{node} is not a bus server. Check the redundancy with {COMMAND} doctor", flush=True)


async def _key_of(paths: DataPaths, node: AuthorId) -> bytes:
    client = OperatorClient(paths)
    status = await fetch_config_status(client)
    require_role(status, client.operator.name, OperatorRole.GOVERN)
    if node not in status.node_keys:
        known = ", ".join(sorted(status.node_keys)) or "none"
        raise CommandError(
            f"{node!r} is not a node that can run a bus server. Eligible nodes: {known}",
            exit_code=2,
        )
    return status.node_keys[node]


async def _list(paths: DataPaths) -> None:
    print(f"{'engine':<16} bus server")
    for node in sorted((await fetch_config_status(OperatorClient(paths))).node_keys):
        print(f"{node:<16} {describe_bus_server(paths, node) or 'no bus server'}")
