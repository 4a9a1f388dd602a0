"""``main.py place``: manages nodes, the other machines whose services the swarm monitors and fixes."""

import argparse
import sys
from collections.abc import Iterator

import msgspec

from engine.cli import CommandError
from engine.cli.bus_servers import add_bus_arguments, run_bus
from engine.cli.engine_selection import add_which_engine, engine_named
from engine.cli.engine_state import read_state
from engine.cli.join_tokens import add_token_arguments, run_token
from engine.cli.move_agents import move_agents, spread_agents
from engine.cli.node_add import add_place
from engine.cli.node_report import move_warnings, node_table
from engine.cli.operator_client import Asking, run_errand
from engine.cli.pause import seconds_in
from engine.cli.submit import fleet_order, have_ordered, standing_of, until_next_epoch
from engine.config.loader import settings_of
from engine.consensus.cluster.fleet_changes import without_place
from engine.consensus.cluster.fleet_manifest import Manifest, Permit
from engine.consensus.cluster.operator_requests import LawStanding
from engine.core.paths import RunPaths
from engine.core.types import (
    AuthorId,
    Dismissed,
    Policy,
    ServiceName,
)
from engine.server.nodes.agent_placement import HERE
from engine.server.nodes.enrolment import request_of
from engine.server.nodes.join_protocol import unchecked
from engine.stream.local_instances import Place
from engine.stream.remote import Afar
from engine.stream.saved_engines import NO_NAME, is_name
from engine.stream.state import ScreenState

__all__ = ["add_arguments", "run"]

ENGINE = "engine"

HOLDS_MS = 3_600_000
WITHIN_S = 90.0
MOST_TIMES, MOST_WITHIN_S, LONGEST_PERMIT_S = 100, 86_400, 30 * 86_400
"""Limits of a permit. The first two are the largest values that a ``Permit`` can hold."""


def add_arguments(parser: argparse.ArgumentParser) -> None:
    actions = parser.add_subparsers(
        dest="action", metavar="add|token|list|bus|move|permit|spread|remove", required=True
    )
    add = actions.add_parser("add", help="print the one line that makes another machine a place")
    add.add_argument("name", help="what to call that machine: db1")
    add.add_argument(
        "--listen",
        metavar="HOST:PORT",
        help="let other machines in there, from now on; the bus has the next free port",
    )
    add.add_argument(
        "--at", metavar="ADDRESS", help="how it reaches the engine, where that is another address"
    )
    add.add_argument("--bus", action="store_true", help="allow the node to run a server of the bus")
    add.add_argument(
        "--may",
        type=Policy,
        choices=list(Policy),
        default=Policy.OBSERVE,
        help="what the swarm may do alone with what runs there: observe (default), ask or auto",
    )
    add_which_engine(add)
    listing = actions.add_parser(
        "list", help="list the nodes with last contact, version, freeze state and services"
    )
    listing.add_argument(
        "--json", action="store_true", help="print a JSON array instead of a table"
    )
    add_which_engine(listing)
    move = actions.add_parser("move", help="a service runs at another place from now on")
    move.add_argument("service")
    move.add_argument("place", help="its name; 'engine' for the engine's own machine")
    add_which_engine(move)
    permit = actions.add_parser(
        "permit", help="let a place restart a service of its own while it is cut off from the swarm"
    )
    permit.add_argument("service")
    permit.add_argument(
        "--times", type=int, default=1, help="how often at most (default 1); 0 takes it back"
    )
    permit.add_argument(
        "--within", type=seconds_in, default="1h", metavar="TIME", help="in which time (default 1h)"
    )
    permit.add_argument(
        "--for",
        dest="lasts",
        type=seconds_in,
        default="30d",
        metavar="TIME",
        help="how long that is permitted (default 30d)",
    )
    add_which_engine(permit)
    spread = actions.add_parser(
        "spread", help="let the agents stand on as many machines as there are, each with a new key"
    )
    add_which_engine(spread)
    remove = actions.add_parser("remove", help="look after a place and its services no more")
    remove.add_argument("name")
    add_which_engine(remove)
    add_token_arguments(
        actions.add_parser("token", help="manage reusable tokens for joining nodes")
    )
    add_bus_arguments(actions.add_parser("bus", help="list or allow the servers of the bus"))


def run(args: argparse.Namespace) -> int:
    """Run the selected subcommand.

    Raises:
        CommandError: The subcommand failed. The message gives the reason and the fix.
    """
    where = engine_named(args)
    match args.action:
        case "add":
            if not isinstance(where, RunPaths):
                raise CommandError("place add works on the engine's own machine", exit_code=2)
            if not is_name(args.name) or args.name == ENGINE:
                raise CommandError(f"{args.name!r} is no name: {NO_NAME}", exit_code=2)
            paths = where
            run_errand(lambda: add_place(paths, args))
        case "list":
            run_errand(lambda: _list(where, as_json=args.json))
        case "spread":
            if not isinstance(where, RunPaths):
                raise CommandError("place spread works on the engine's own machine", exit_code=2)
            paths = where
            run_errand(lambda: spread_agents(paths))
        case "token":
            run_token(where, args)
        case "bus":
            run_bus(where, args)
        case "permit":
            _check_permit(args)
            run_errand(lambda: _permit(Asking(where), args))
        case "move":
            run_errand(lambda: _move(where, args.service, args.place))
        case _:
            run_errand(lambda: _remove(where, AuthorId(args.name)))
    return 0


def _say(line: str) -> None:
    print(line, flush=True)


# --- Existing nodes -------------------------------------------------------------------------------


async def _state_of(where: RunPaths | Afar) -> tuple[ScreenState | None, str]:
    return await read_state(where if isinstance(where, Afar) else Place(where.root))


async def _list(where: RunPaths | Afar, *, as_json: bool) -> None:
    state, why = await _state_of(where)
    if state is None:
        raise CommandError(f"the engine does not answer: {why or 'no reply in time'}; is it up?")
    if state.nodes and as_json:
        print(msgspec.json.format(msgspec.json.encode([*state.nodes.values()]).decode()))
    elif state.nodes:
        print("\n".join(node_table(state.nodes, state.at_ms)))
    elif as_json:
        raise CommandError("this engine is too old to report its nodes; upgrade it, or omit --json")
    else:
        print("\n".join(in_words(await standing_of(Asking(where)))))


def in_words(standing: LawStanding) -> Iterator[str]:
    """Yield one line for each node, with its services."""
    at: dict[str, list[str]] = {place: [] for place in ("", *standing.posts.values())}
    for spec in standing.fleet.service:
        at.setdefault(spec.place, []).append(str(spec.name))
    for place, names in at.items():
        yield f"{place or ENGINE:<16} {', '.join(names) or 'no service'}"


async def _move(where: RunPaths | Afar, service: str, place: str) -> None:
    asking = Asking(where)
    standing = await standing_of(asking)
    fleet = standing.fleet
    places = {ENGINE: ""} | {str(name): at for name, at in standing.posts.items() if at}
    if place not in places:
        raise CommandError(f"no place {place!r}; there are {', '.join(places)}", exit_code=2)
    if fleet.spec(ServiceName(service)) is None:
        raise CommandError(f"no service {service!r} in this fleet", exit_code=2)
    # While both copies exist, the new one has the node's name as a suffix.
    twin = ServiceName(f"{service}-{place}")
    if isinstance(where, RunPaths) and not _runs_at(where, fleet, service, twin, places[place]):
        look = "main.py join --look" if places[place] else "main.py connect"
        raise CommandError(f"{place} has not said that {service} runs there; on {place}: {look}")
    state, _ = await _state_of(where)
    for warning in move_warnings(service, place, fleet, state, asking.now_ms):
        print(f"warning: {warning}", file=sys.stderr, flush=True)
    services = tuple(
        msgspec.structs.replace(it, place=places[place], bound="") if it.name == service else it
        for it in fleet.service
        if it.name != twin
    )
    calls = tuple(it for it in fleet.call if twin not in (it.caller, it.callee))
    # A permit for the old node does not carry over to the new one.
    permits = tuple(it for it in fleet.permit if it.service not in (service, twin))
    wanted = msgspec.structs.replace(fleet, service=services, call=calls, permit=permits)
    ordered = await have_ordered(asking, fleet_order(standing, wanted), WITHIN_S)
    after = await until_next_epoch(asking, ordered, _say, WITHIN_S)
    _say(f"{service} runs at {place} from epoch {after.epoch} on; stop and disable the old copy")


def _runs_at(paths: RunPaths, fleet: Manifest, service: str, twin: ServiceName, place: str) -> bool:
    """Check whether the node ``place`` has discovered ``service``, under that name or as ``twin``."""
    if not place:
        settings = settings_of(paths)
        return settings is not None and service in settings.resources
    raw = request_of(paths, AuthorId(place))
    found = {str(it.name) for it in unchecked(raw).what_runs().service} if raw else set[str]()
    return fleet.spec(twin) is not None or bool(found & {service, str(twin)})


def _check_permit(args: argparse.Namespace) -> None:
    if not 0 <= args.times <= MOST_TIMES:
        raise CommandError(f"--times is 1 to {MOST_TIMES}, or 0 to take it back", exit_code=2)
    if not 0 < args.within <= MOST_WITHIN_S:
        raise CommandError("--within is a second to a day", exit_code=2)
    if not 0 < args.lasts <= LONGEST_PERMIT_S:
        raise CommandError("--for is a second to 30 days", exit_code=2)


async def _permit(asking: Asking, args: argparse.Namespace) -> None:
    standing = await standing_of(asking)
    fleet, service = standing.fleet, ServiceName(args.service)
    spec = fleet.spec(service)
    if spec is None or not spec.place:
        at = ", ".join(str(it.name) for it in fleet.service if it.place) or "none"
        raise CommandError(f"{service} stands at no other place; those that do: {at}", exit_code=2)
    others = tuple(it for it in fleet.permit if it.service != service)
    if args.times:
        until_ms = asking.now_ms + 1_000 * args.lasts
        new = Permit(service, "restart-service", args.times, 1_000 * args.within, until_ms)
        others = (*others, new)
    wanted = msgspec.structs.replace(fleet, permit=others)
    if wanted == fleet:
        _say(f"{spec.place} may do nothing alone with {service}")
        return
    ordered = await have_ordered(asking, fleet_order(standing, wanted), WITHIN_S)
    after = await until_next_epoch(asking, ordered, _say, WITHIN_S)
    may = (
        f"may restart {service} {args.times} times in {args.within} s"
        if args.times
        else "may do nothing"
    )
    _say(f"from epoch {after.epoch} on {spec.place} {may} while it is cut off")
    if args.times:
        _say("not if Kubernetes runs it: a cluster may have started it elsewhere by then")


async def _remove(where: RunPaths | Afar, name: AuthorId) -> None:
    asking = Asking(where)
    standing = await standing_of(asking)
    if name not in standing.posts or not standing.posts[name]:
        known = ", ".join(it for it, at in standing.posts.items() if at) or "none"
        raise CommandError(f"no place {str(name)!r}; there are: {known}", exit_code=2)
    home = {agent: HERE for agent, at in standing.agents.items() if at == standing.posts[name]}
    if home and not isinstance(where, RunPaths):
        raise CommandError(f"{', '.join(home)} stands there: do so on the engine's own machine")
    if isinstance(where, RunPaths):
        await move_agents(where, home)
        standing = await standing_of(asking)
    place, fleet = standing.posts[name], standing.fleet
    gone = {str(it.name) for it in fleet.service if it.place and it.place == place}
    wanted = without_place(fleet, place)
    if gone and wanted.service:
        await have_ordered(asking, fleet_order(standing, wanted), WITHIN_S)
    ordered = await have_ordered(asking, lambda command: Dismissed(command, name), WITHIN_S)
    await until_next_epoch(asking, ordered, _say, WITHIN_S)
    more = f"; looked after no more: {', '.join(sorted(gone))}" if gone else ""
    _say(f"{name} is no place any more{more}")
