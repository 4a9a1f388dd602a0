"""Moves agents between nodes. Each moved agent gets a new process and a key created on its new node."""

from collections.abc import Mapping
from functools import partial

from engine.cli import CommandError
from engine.cli.operator_client import Asking
from engine.cli.replace import WITHIN_S, Replacement, Watch
from engine.cli.submit import have_ordered, standing_of, until_next_epoch
from engine.consensus.cluster.agent_generations import claimants
from engine.consensus.cluster.epoch_config import claimed_from_afar
from engine.consensus.cluster.operator_requests import LawStanding
from engine.core.paths import RunPaths
from engine.core.process.cpu_time import cpu_seconds
from engine.core.process.supervisor import read_states
from engine.core.types import AgentId, AuthorId, CommandId, Enrolled, Moved, Post
from engine.server.nodes.agent_placement import HERE, spread
from engine.server.nodes.engine_reporter import ENGINE, own_key
from engine.server.nodes.enrolment import host_at, hosted_at, reported_cpu_s

__all__ = ["move_agents", "spread_agents"]


async def spread_agents(paths: RunPaths) -> None:
    """Distribute the agents over as many nodes as possible.

    Raises:
        CommandError: There is no other node, or a node does not start its agent in time.
    """
    standing = await standing_of(Asking(paths))
    places = [at for at in standing.posts.values() if at]
    if not places:
        raise CommandError("there is no other machine yet: main.py place add NAME")
    moves = spread(standing.agents, places)
    if not moves:
        _say("the agents stand on as many machines as there are")
    await move_agents(paths, moves)


async def move_agents(paths: RunPaths, moves: Mapping[AgentId, str]) -> None:
    """Move each agent to its node in ``moves``, one at a time so that the quorum is kept.

    Raises:
        CommandError: An agent does not start in time. The agents before it have already moved.
    """
    asking = Asking(paths)
    if moves:
        await _be_heard(paths, asking)
    for agent, place in moves.items():
        _say(f"{agent} moves to {place or ENGINE}")
        standing = await standing_of(asking)
        start = partial(_start, paths, standing, agent, place) if place else None
        record = partial(_record_move, paths, asking, standing, agent, place)
        where = f"on {place}" if place else "on this host"
        advice = (
            f"see agents/{agent}*.err in the data directory {where}. The agent keeps starting by itself; "
            "repeat this command to continue"
        )
        watch = Watch(partial(_cpu_s, paths, agent, place), advice, record)
        await Replacement(paths, agent, _say, start, watch).carry_out(WITHIN_S)


async def _record_move(
    paths: RunPaths, asking: Asking, standing: LawStanding, agent: AgentId, place: str
) -> None:
    """Stop the agent's former process, and record in the ledger where the agent runs now."""
    for host, at in standing.posts.items():
        hosted = hosted_at(paths, host)
        if at != place and agent in hosted:
            host_at(paths, host, _without(hosted, agent))
    if standing.agents.get(agent, HERE) == place:
        return  # An interrupted command has already recorded the move.
    moved = partial(Moved, name=AuthorId(agent), place=place)
    ordered = await have_ordered(asking, moved, WITHIN_S)
    await until_next_epoch(asking, ordered, _say, WITHIN_S)


def _cpu_s(paths: RunPaths, agent: AgentId, place: str, generation: int) -> int:
    """Return the CPU seconds that the successor of ``agent`` has used."""
    if place:
        return reported_cpu_s(paths, agent, generation)
    states = read_states(paths.processes)
    state = states.get(f"{agent}.next") or states.get(agent)
    return cpu_seconds(state.pid) if state is not None else 0


def _say(line: str) -> None:
    print(line, flush=True)


def _start(paths: RunPaths, standing: LawStanding, agent: AgentId, place: str) -> int:
    """Ask the node ``place`` to start a successor of ``agent``, and return its generation number."""
    host = _host_of(standing, place)
    hosted = hosted_at(paths, host)
    if agent not in hosted:
        hosted[agent] = max([0, *claimants(paths, agent)]) + 1
        host_at(paths, host, hosted)
    return hosted[agent]


def _host_of(standing: LawStanding, place: str) -> AuthorId:
    """Return the author ID of the node process at ``place``, or "" for the engine's host."""
    return next((name for name, at in standing.posts.items() if at and at == place), AuthorId(""))


def _without(hosted: Mapping[AgentId, int], agent: AgentId) -> dict[AgentId, int]:
    return {name: generation for name, generation in hosted.items() if name != agent}


async def _be_heard(paths: RunPaths, asking: Asking) -> None:
    """Register the engine's reporting key, so that remote agents accept its reports about its host."""
    standing = await standing_of(asking)
    if ENGINE in standing.posts:
        return
    signer, cluster = own_key(paths), asking.operator.cluster

    def enrolled(command: CommandId) -> Enrolled:
        claim = claimed_from_afar(ENGINE, cluster, asking.operator.epoch, signer)
        return Enrolled(command, ENGINE, Post.WATCHER, signer.public_key, claim)

    ordered = await have_ordered(asking, enrolled, WITHIN_S)
    await until_next_epoch(asking, ordered, _say, WITHIN_S)
