"""``node spread``: spreads the agents, the bus servers and a standby notifier over the hosts.

Each step only records what should run where, so an interrupted command can be repeated.
"""

import argparse
import asyncio
import sys
import time
from collections.abc import Callable, Iterator, Mapping
from contextlib import suppress

import msgspec

from engine.cli import CommandError
from engine.cli.common.engine_selection import add_engine_arguments
from engine.cli.common.engine_state import read_state
from engine.cli.common.move_agents import spread_agents
from engine.cli.common.operator_client import OperatorClient, run_engine_request
from engine.cli.common.process_view import ProcessView
from engine.cli.common.prompts import TerminalPrompter
from engine.cli.common.submit import fetch_config_status, require_role
from engine.cli.doctor.redundancy import layout_of, redundancy_findings
from engine.core.installation import COMMAND
from engine.core.paths import DataPaths
from engine.core.process.instance_lock import lock_holder_pid
from engine.core.types import AgentId, AuthorId, OperatorRole
from engine.outputs.notify.secrets import Secrets
from engine.server.external_monitor.standby_settings import StandbyChannels, standby_channels
from engine.server.nodes.agent_placement import plan_agent_moves
from engine.server.nodes.bus_servers import FIRST_PORT, BusServers
from engine.server.nodes.redundancy import REDUNDANT_BUS_SERVERS, choose_bus_nodes
from engine.server.nodes.reports import ENGINE
from engine.server.nodes.standby_registry import StandbyRegistry
from engine.server.views.notifier_client import notify_settings_of
from engine.stream.local_instances import EngineLocator
from engine.stream.state import Health, NodeRole, ScreenState

STEP_TIMEOUT_S = 90.0
SETTLE_TIMEOUT_S = 20.0
"""Time for a node that has just joined to report, and for a moved agent to become healthy."""
POLL_INTERVAL_S = 1.0


class SpreadPlan(msgspec.Struct, frozen=True):
    """The changes that ``node spread`` would make."""

    moves: Mapping[AgentId, str]
    buses: tuple[str, ...]
    """The nodes on which a bus server is to be started."""
    standby: str
    former_standby: str
    skipped: tuple[str, ...] = ()
    """The nodes that are unreachable or run another release than the engine."""

    @property
    def needs_consent(self) -> bool:
        """Whether the plan opens a port or sends secrets to a node."""
        return bool(self.buses) or self.standby not in ("", self.former_standby)


def add_spread_arguments(parser: argparse.ArgumentParser) -> None:
    """Add the arguments of ``node spread``."""
    parser.add_argument(
        "--yes",
        action="store_true",
        help="apply the plan without asking (default: ask; without a terminal, move only the agents)",
    )
    standby = parser.add_mutually_exclusive_group()
    standby.add_argument(
        "--standby",
        metavar="NODE",
        help="run the standby notifier on this node, which receives the secrets of the "
        "notification channels (default: the current standby, else a node with a bus server)",
    )
    standby.add_argument(
        "--no-standby",
        action="store_true",
        help="run no standby notifier; a node that runs one deletes its secrets",
    )
    add_engine_arguments(parser)


def run_spread(paths: DataPaths, args: argparse.Namespace) -> None:
    """Show the plan, ask, apply it, and report which losses the result survives.

    Raises:
        CommandError: There is no node, ``--standby`` names an unsuitable one, or a step timed out.
    """
    plans: list[SpreadPlan] = []

    async def prepare() -> None:
        plans.append(await _plan(paths, args))
        for line in describe_plan(plans[0], _channels(paths)):
            _print(line)

    run_engine_request(prepare)
    (plan,) = plans
    is_interactive = sys.stdin.isatty() and sys.stdout.isatty()
    if not args.yes and is_interactive and (plan.moves or plan.needs_consent):
        if not TerminalPrompter(take_defaults=False).agreed("Apply this plan?", default=False):
            _print("nothing was changed")
            return
    elif not args.yes and plan.needs_consent:
        _print("moving only the agents. To open ports and send secrets as well, add --yes")
        kept = plan.former_standby if plan.standby else ""
        plan = msgspec.structs.replace(plan, buses=(), standby=kept)
    run_engine_request(lambda: _apply(paths, plan))


def describe_plan(plan: SpreadPlan, channels: StandbyChannels) -> Iterator[str]:
    """Yield the plan's changes with their implications, one on each line."""
    for node in plan.skipped:
        yield f"{node} is unreachable or runs another release, so it gets no bus server or standby"
    for node in plan.buses:
        yield (
            f"plan: start a bus server on {node}. It opens TCP ports {FIRST_PORT} and "
            f"{FIRST_PORT + 1} (or the next free pair) for the other hosts, with TLS, and can "
            "read and drop the agents' messages"
        )
    if plan.former_standby not in ("", plan.standby):
        yield f"plan: stop the standby notifier on {plan.former_standby}, which deletes its secrets"
    if plan.standby not in ("", plan.former_standby):
        now = f" (now: {', '.join(channels.secrets)})" if channels.secrets else ""
        yield (
            f"plan: run the standby notifier on {plan.standby}. That node receives [notify] and "
            f"the secrets of its channels{now}, and all later changes to them"
        )
    for channel, why in channels.left_out.items() if plan.standby else ():
        yield f"the standby notifier cannot use {channel}: {why}"
    if plan.standby and not channels.can_page:
        yield "the standby notifier pages nobody until [notify] has a paging channel that it can use"
    for agent, node in plan.moves.items():
        yield f"plan: move {agent} to {node or ENGINE}, with a new key"


def _print(line: str) -> None:
    print(line, flush=True)


def _channels(paths: DataPaths) -> StandbyChannels:
    """Return the channels that the standby would get, with the secrets that the notifier's user has."""
    config = notify_settings_of(paths)
    if config is None or config.notify is None:
        return StandbyChannels()
    directory = config.notify.secrets
    if notifier_pid := lock_holder_pid(paths.notifier_dir):
        with suppress(OSError):
            directory = str(ProcessView(notifier_pid).config_directory(directory))
    return standby_channels(config.notify, Secrets(directory, {}))


async def _plan(paths: DataPaths, args: argparse.Namespace) -> SpreadPlan:
    client = OperatorClient(paths)
    status = await fetch_config_status(client)
    nodes = [at for at in status.posts.values() if at]
    if not nodes:
        raise CommandError(
            f"there are no other nodes yet. To add one, run: {COMMAND} node add NAME"
        )
    require_role(status, client.operator.name, OperatorRole.GOVERN)
    state, _ = await _wait(paths, lambda it: len(_usable(it)) >= len(nodes), SETTLE_TIMEOUT_S)
    usable, moves = _usable(state), plan_agent_moves(status.agents, nodes)
    former = StandbyRegistry(paths).node(status.node_keys)
    if args.standby is not None and args.standby not in usable:
        raise CommandError(
            f"--standby: {args.standby!r} is not a reachable node with the engine's release. "
            f"Eligible nodes: {', '.join(usable) or 'none'}",
            exit_code=2,
        )
    skipped = tuple(sorted(set(nodes) - set(usable)))
    standby = "" if args.no_standby else args.standby or former
    if 1 + len(usable) < REDUNDANT_BUS_SERVERS:
        _print(f"bus servers and a standby notifier need {REDUNDANT_BUS_SERVERS} reachable hosts")
        return SpreadPlan(moves, (), former if standby else "", former, skipped)
    running = [it.name for it in state.nodes.values() if it.role is NodeRole.NODE and it.bus_server]
    buses = choose_bus_nodes(running, usable, standby)
    if not standby and not args.no_standby:
        standby = next(it for it in (*buses, *usable) if it in usable)
    return SpreadPlan(
        moves, tuple(it for it in buses if it not in running), standby, former, skipped
    )


def _usable(state: ScreenState) -> list[str]:
    """Return the reachable nodes that run the engine's release."""
    release = next((it.version for it in state.nodes.values() if it.role is NodeRole.ENGINE), "")
    nodes = (it for it in state.nodes.values() if it.role is NodeRole.NODE)
    return [it.name for it in nodes if it.reachable and it.version == release]


async def _apply(paths: DataPaths, plan: SpreadPlan) -> None:
    keys = (await fetch_config_status(OperatorClient(paths))).node_keys
    registry, late = StandbyRegistry(paths), list[str]()
    for node in plan.buses:
        _print(f"starting a bus server on {node}")
        BusServers(paths).ask_for(node, keys[AuthorId(node)])
    if plan.buses:
        state, _ = await _wait(paths, lambda it: {*plan.buses} <= {*layout_of(it, paths).buses})
        working = layout_of(state, paths).buses
        late += [f"the bus server on {it}" for it in plan.buses if it not in working]
    if not plan.standby:
        registry.clear()
    elif plan.standby not in plan.skipped:
        if plan.standby != plan.former_standby:
            _print(f"starting the standby notifier on {plan.standby}")
            registry.assign(plan.standby, keys[AuthorId(plan.standby)])
        expected = (True,) if _channels(paths).can_page else (True, False)
        _, is_done = await _wait(paths, lambda it: registry.can_page(it.at_ms) in expected)
        late += [] if is_done else [f"the standby notifier on {plan.standby}"]
    await spread_agents(paths)
    state, _ = await _wait(paths, _is_settled, SETTLE_TIMEOUT_S)
    _print("if one host is lost:")
    for finding in redundancy_findings(state, paths):
        _print(f"  {finding.name}: {finding.detail}" + (finding.fix and f" ({finding.fix})"))
    if late:
        raise CommandError(
            f"{' and '.join(late)} did not become ready. See the node's log, check its firewall, "
            "and repeat this command"
        )


def _is_settled(state: ScreenState) -> bool:
    agents_are_healthy = all(it.health is Health.OK for it in state.agents.values())
    return agents_are_healthy and all(it.reachable for it in state.nodes.values())


async def _wait(
    paths: DataPaths, is_done: Callable[[ScreenState], bool], timeout_s: float = STEP_TIMEOUT_S
) -> tuple[ScreenState, bool]:
    """Return the engine's state once ``is_done`` accepts it or the time is up, and which it was.

    Raises:
        CommandError: The engine does not respond.
    """
    deadline = time.monotonic() + timeout_s
    while True:
        state, why = await read_state(EngineLocator(paths.root))
        if state is not None and is_done(state):
            return state, True
        if time.monotonic() >= deadline:
            if state is None:
                raise CommandError(f"the engine does not respond: {why or 'timed out'}")
            return state, False
        await asyncio.sleep(POLL_INTERVAL_S)
