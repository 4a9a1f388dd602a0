"""``node``: manages nodes, the other machines whose services the swarm monitors and fixes."""

import argparse
import sys

import msgspec

from engine.cli import CommandError
from engine.cli.common.engine_selection import add_engine_arguments, select_engine
from engine.cli.common.engine_state import read_state
from engine.cli.common.move_agents import move_agents
from engine.cli.common.operator_client import OperatorClient, run_engine_request
from engine.cli.common.service_argument import entry_for, service_argument
from engine.cli.common.submit import (
    fetch_config_status,
    fleet_change,
    submit_and_wait,
    wait_for_next_epoch,
)
from engine.cli.doctor.node_report import move_warnings, node_table
from engine.cli.maintenance.start import parse_duration_argument
from engine.cli.node.add import add_node
from engine.cli.node.bus_servers import add_bus_arguments, run_bus
from engine.cli.node.join_tokens import add_token_arguments, run_token
from engine.cli.node.spread import add_spread_arguments, run_spread
from engine.config.loader import settings_of
from engine.consensus.cluster.fleet_changes import remove_node_services
from engine.core.installation import COMMAND
from engine.core.paths import DataPaths
from engine.core.types import (
    AuthorId,
    KeyRevoked,
    Policy,
    ServiceName,
)
from engine.observe.fleet.manifest import Manifest, Permit
from engine.server.nodes.agent_placement import ENGINE_HOST
from engine.server.nodes.enrolment import request_of
from engine.server.nodes.join_protocol import decode_unverified_request
from engine.server.nodes.standby_registry import StandbyRegistry
from engine.stream.local_instances import EngineLocator
from engine.stream.remote import RemoteEngine
from engine.stream.saved_engines import NAME_RULE, is_name
from engine.stream.state import ScreenState

ENGINE = "engine"

INVITATION_TTL_MS = 3_600_000
TIMEOUT_S = 90.0
MAX_PERMIT_TIMES, MAX_PERMIT_WINDOW_S, MAX_PERMIT_LIFETIME_S = 100, 86_400, 30 * 86_400
"""Limits of a permit. The first two are the largest values that a ``Permit`` can hold."""


def add_arguments(parser: argparse.ArgumentParser) -> None:
    actions = parser.add_subparsers(
        dest="action", metavar="add|token|list|bus|move|permit|spread|remove", required=True
    )
    add = actions.add_parser(
        "add", help="print a one-time command that joins another machine as a node"
    )
    add.add_argument("name", help="give the new node this name, such as db1")
    add.add_argument(
        "--listen",
        metavar="HOST:PORT",
        help=(
            "make the engine (the central server) accept connections from other machines at "
            "this address from now on; its message bus uses the next free port"
        ),
    )
    add.add_argument(
        "--address",
        dest="at",
        metavar="ADDRESS",
        help=(
            "set the address at which the new node reaches the engine, for example behind "
            "NAT (default: the engine's listen address)"
        ),
    )
    add.add_argument(
        "--bus",
        action="store_true",
        help="allow the new node to run a message bus server, for redundancy",
    )
    add.add_argument(
        "--mode",
        type=Policy,
        choices=list(Policy),
        default=Policy.OBSERVE,
        help=(
            "limit fixes on the new node: 'observe' only reports them, 'ask' waits for "
            "approval, and 'auto' runs them (default: observe)"
        ),
    )
    add_engine_arguments(add)
    listing = actions.add_parser(
        "list",
        help="list the nodes (monitored machines) with their last contact, version and "
        "services, and whether their fixes are frozen",
    )
    listing.add_argument(
        "--json", action="store_true", help="print a JSON array instead of a table"
    )
    add_engine_arguments(listing)
    move = actions.add_parser("move", help="record that a service now runs on another node")
    move.add_argument("service", type=service_argument, help="name the service that has moved")
    move.add_argument(
        "node",
        metavar="node",
        help=(
            "name the node (machine) that now runs the service; 'engine' means the machine "
            "of the central server"
        ),
    )
    add_engine_arguments(move)
    permit = actions.add_parser(
        "permit",
        help="allow a node (a monitored machine) to restart one of its services while it "
        "cannot reach the agents",
    )
    permit.add_argument(
        "service",
        type=service_argument,
        help="allow the node to restart this service while it is disconnected",
    )
    permit.add_argument(
        "--times",
        type=int,
        default=1,
        help=(
            "while the node cannot reach the engine, let it restart the named service at "
            "most this many times per --period; 0 withdraws the permission (default: 1)"
        ),
    )
    permit.add_argument(
        "--period",
        type=parse_duration_argument,
        default="1h",
        metavar="TIME",
        help="set the period to which the --times limit on restarts applies (default: 1h)",
    )
    permit.add_argument(
        "--for",
        dest="lasts",
        type=parse_duration_argument,
        default="30d",
        metavar="TIME",
        help="let the permission to restart the service expire after this time (default: 30d)",
    )
    add_engine_arguments(permit)
    spread = actions.add_parser(
        "spread",
        help="distribute the agents, three message bus servers and a standby notifier over the "
        "nodes (monitored machines), and report which losses the result survives",
    )
    add_spread_arguments(spread)
    remove = actions.add_parser("remove", help="remove a node and stop monitoring its services")
    remove.add_argument("name", help="remove the node with this name")
    add_engine_arguments(remove)
    add_token_arguments(
        actions.add_parser("token", help="manage reusable tokens for joining nodes")
    )
    add_bus_arguments(
        actions.add_parser("bus", help="list the message bus servers, or allow a node to run one")
    )


def run(args: argparse.Namespace) -> int:
    """Run the selected subcommand.

    Raises:
        CommandError: The subcommand failed. The message gives the reason and the fix.
    """
    where = select_engine(args)
    match args.action:
        case "add":
            if not isinstance(where, DataPaths):
                raise CommandError("node add works only on the engine's host", exit_code=2)
            if not is_name(args.name) or args.name == ENGINE:
                raise CommandError(f"{args.name!r} is not a valid name: {NAME_RULE}", exit_code=2)
            paths = where
            run_engine_request(lambda: add_node(paths, args))
        case "list":
            run_engine_request(lambda: _list(where, as_json=args.json))
        case "spread":
            if not isinstance(where, DataPaths):
                raise CommandError("node spread works only on the engine's host", exit_code=2)
            run_spread(where, args)
        case "token":
            run_token(where, args)
        case "bus":
            run_bus(where, args)
        case "permit":
            _check_permit(args)
            run_engine_request(lambda: _permit(OperatorClient(where), args))
        case "move":
            run_engine_request(lambda: _move(where, args.service, args.node))
        case _:
            run_engine_request(lambda: _remove(where, AuthorId(args.name)))
    return 0


def _print_line(line: str) -> None:
    print(line, flush=True)


# --- Existing nodes -------------------------------------------------------------------------------


async def _state_of(where: DataPaths | RemoteEngine) -> tuple[ScreenState | None, str]:
    return await read_state(where if isinstance(where, RemoteEngine) else EngineLocator(where.root))


async def _list(where: DataPaths | RemoteEngine, *, as_json: bool) -> None:
    state, why = await _state_of(where)
    if state is None:
        raise CommandError(
            f"the engine does not respond: {why or 'timed out'}. Check that it is running"
        )
    if as_json:
        print(msgspec.json.format(msgspec.json.encode([*state.nodes.values()]).decode()))
    else:
        print("\n".join(node_table(state.nodes, state.at_ms)))


async def _move(where: DataPaths | RemoteEngine, service: str, node: str) -> None:
    client = OperatorClient(where)
    status = await fetch_config_status(client)
    fleet = status.fleet
    nodes = {ENGINE: ""} | {str(name): at for name, at in status.posts.items() if at}
    if node not in nodes:
        raise CommandError(f"unknown node {node!r}. Known nodes: {', '.join(nodes)}", exit_code=2)
    service = entry_for(fleet, service)
    if fleet.spec(ServiceName(service)) is None:
        raise CommandError(f"unknown service {service!r}", exit_code=2)
    # While both copies exist, the new one has the node's name as a suffix.
    twin = ServiceName(f"{service}-{node}")
    if isinstance(where, DataPaths) and not _runs_at(where, fleet, service, twin, nodes[node]):
        scan_command = f"{COMMAND} node join --rescan" if nodes[node] else f"{COMMAND} connect"
        raise CommandError(
            f"{node} has not reported that it runs {service}. On {node}, run: {scan_command}"
        )
    state, _ = await _state_of(where)
    for warning in move_warnings(service, node, fleet, state, client.now_ms):
        print(f"warning: {warning}", file=sys.stderr, flush=True)
    services = tuple(
        msgspec.structs.replace(it, node=nodes[node], bound="", commands=())
        if it.name == service
        else it
        for it in fleet.service
        if it.name != twin
    )
    calls = tuple(it for it in fleet.call if twin not in (it.caller, it.callee))
    # A permit for the old node does not carry over to the new one.
    permits = tuple(it for it in fleet.permit if it.service not in (service, twin))
    wanted = msgspec.structs.replace(fleet, service=services, call=calls, permit=permits)
    ordered = await submit_and_wait(client, fleet_change(status, wanted), TIMEOUT_S)
    after = await wait_for_next_epoch(client, ordered, _print_line, TIMEOUT_S)
    _print_line(
        f"{service} is assigned to {node} from epoch {after.epoch}; stop and disable the old copy"
    )


def _runs_at(paths: DataPaths, fleet: Manifest, service: str, twin: ServiceName, node: str) -> bool:
    """Check whether the given node has reported that it runs ``service``.

    The node may list the service under an alternative name, which has the node's name as a suffix.
    """
    if not node:
        settings = settings_of(paths)
        return settings is not None and service in settings.resources
    raw = request_of(paths, AuthorId(node))
    found = (
        {str(it.name) for it in decode_unverified_request(raw).what_runs().service}
        if raw
        else set[str]()
    )
    return fleet.spec(twin) is not None or bool(found & {service, str(twin)})


def _check_permit(args: argparse.Namespace) -> None:
    if not 0 <= args.times <= MAX_PERMIT_TIMES:
        raise CommandError(
            f"--times must be between 1 and {MAX_PERMIT_TIMES}, or 0 to withdraw the permission",
            exit_code=2,
        )
    if not 0 < args.period <= MAX_PERMIT_WINDOW_S:
        raise CommandError("--period must be between 1 second and 1 day", exit_code=2)
    if not 0 < args.lasts <= MAX_PERMIT_LIFETIME_S:
        raise CommandError("--for must be between 1 second and 30 days", exit_code=2)


async def _permit(client: OperatorClient, args: argparse.Namespace) -> None:
    status = await fetch_config_status(client)
    fleet, service = status.fleet, ServiceName(entry_for(status.fleet, args.service))
    spec = fleet.spec(service)
    if spec is None or not spec.node:
        at = ", ".join(str(it.name) for it in fleet.service if it.node) or "none"
        raise CommandError(
            f"{service} does not run on a remote node. Services on remote nodes: {at}", exit_code=2
        )
    others = tuple(it for it in fleet.permit if it.service != service)
    if args.times:
        until_ms = client.now_ms + 1_000 * args.lasts
        new = Permit(service, "restart-service", args.times, 1_000 * args.period, until_ms)
        others = (*others, new)
    wanted = msgspec.structs.replace(fleet, permit=others)
    if wanted == fleet:
        _print_line(f"{spec.node} has no permission to restart {service} while disconnected")
        return
    ordered = await submit_and_wait(client, fleet_change(status, wanted), TIMEOUT_S)
    after = await wait_for_next_epoch(client, ordered, _print_line, TIMEOUT_S)
    permission = (
        f"may restart {service} {args.times} times in {args.period} s"
        if args.times
        else f"may not restart {service}"
    )
    _print_line(f"from epoch {after.epoch}, {spec.node} {permission} while it is disconnected")
    if args.times:
        _print_line(
            "this does not apply to a Kubernetes workload, which the cluster may already "
            "have started elsewhere"
        )


async def _remove(where: DataPaths | RemoteEngine, name: AuthorId) -> None:
    client = OperatorClient(where)
    status = await fetch_config_status(client)
    if name not in status.posts or not status.posts[name]:
        known = ", ".join(it for it, at in status.posts.items() if at) or "none"
        raise CommandError(f"unknown node {str(name)!r}. Known nodes: {known}", exit_code=2)
    home = {agent: ENGINE_HOST for agent, at in status.agents.items() if at == status.posts[name]}
    if home and not isinstance(where, DataPaths):
        raise CommandError(
            f"this node hosts agents ({', '.join(home)}). Run this command on the engine's host"
        )
    if isinstance(where, DataPaths):
        await move_agents(where, home)
        status = await fetch_config_status(client)
    node, fleet = status.posts[name], status.fleet
    gone = {str(it.name) for it in fleet.service if it.node and it.node == node}
    wanted = remove_node_services(fleet, node)
    if gone and wanted.service:
        await submit_and_wait(client, fleet_change(status, wanted), TIMEOUT_S)
    ordered = await submit_and_wait(client, lambda command: KeyRevoked(command, name), TIMEOUT_S)
    await wait_for_next_epoch(client, ordered, _print_line, TIMEOUT_S)
    if isinstance(where, DataPaths) and StandbyRegistry(where).node() == name:
        StandbyRegistry(where).clear()
        _print_line(f"{name} ran the standby notifier. For a new one, run: {COMMAND} node spread")
    more = f"; no longer monitored: {', '.join(sorted(gone))}" if gone else ""
    _print_line(f"node {name} was removed{more}")
