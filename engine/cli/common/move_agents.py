"""Moves agents between nodes. Each moved agent gets a new process and a key created on its new node."""

from collections.abc import Mapping
from functools import partial

from engine.cli import CommandError
from engine.cli.common.operator_client import OperatorClient
from engine.cli.common.replace_agent import TIMEOUT_S, AgentReplacementRequest, SuccessorMonitor
from engine.cli.common.submit import fetch_config_status, submit_and_wait, wait_for_next_epoch
from engine.consensus.cluster.agent_generations import claimed_key_versions
from engine.consensus.cluster.epoch_config import sign_key_claim
from engine.consensus.cluster.operator_requests import ClusterConfigStatus
from engine.core.installation import COMMAND
from engine.core.paths import DataPaths
from engine.core.process.supervisor import read_states
from engine.core.types import (
    AgentId,
    AuthorId,
    CommandId,
    EnrolledRole,
    MemberEnrolled,
    MemberMoved,
)
from engine.observe.host.cpu_time import cpu_seconds
from engine.server.nodes.agent_placement import ENGINE_HOST, plan_agent_moves
from engine.server.nodes.engine_reporter import reporting_key
from engine.server.nodes.enrolment import hosted_at, reported_cpu_s, set_hosted_agents
from engine.server.nodes.reports import ENGINE


async def spread_agents(paths: DataPaths) -> None:
    """Distribute the agents over as many nodes as possible.

    Raises:
        CommandError: There is no other node, or a node does not start its agent in time.
    """
    status = await fetch_config_status(OperatorClient(paths))
    nodes = [at for at in status.posts.values() if at]
    if not nodes:
        raise CommandError(
            f"there are no other nodes yet. To add one, run: {COMMAND} node add NAME"
        )
    moves = plan_agent_moves(status.agents, nodes)
    if not moves:
        _print_line("the agents are already spread over all machines")
    await move_agents(paths, moves)


async def move_agents(paths: DataPaths, moves: Mapping[AgentId, str]) -> None:
    """Move each agent to its node in ``moves``, one at a time so that the quorum is kept.

    Raises:
        CommandError: An agent does not start in time. The agents before it have already moved.
    """
    client = OperatorClient(paths)
    if moves:
        await _enrol_engine_reporter(paths, client)
    for agent, node in moves.items():
        _print_line(f"moving {agent} to {node or ENGINE}")
        status = await fetch_config_status(client)
        start = partial(_start, paths, status, agent, node) if node else None
        record = partial(_record_move, paths, client, status, agent, node)
        where = f"on {node}" if node else "on this host"
        advice = (
            f"see */{agent}*.err in the data directory {where}. The agent continues "
            "to start in the background; repeat this command to continue"
        )
        watch = SuccessorMonitor(partial(_cpu_s, paths, agent, node), advice, record)
        await AgentReplacementRequest(paths, agent, _print_line, start, watch).carry_out(TIMEOUT_S)


async def _record_move(
    paths: DataPaths,
    client: OperatorClient,
    status: ClusterConfigStatus,
    agent: AgentId,
    node: str,
) -> None:
    """Stop the agent's former process, and record in the ledger where the agent runs now."""
    for host, at in status.posts.items():
        hosted = hosted_at(paths, host)
        if at != node and agent in hosted:
            set_hosted_agents(paths, host, _without(hosted, agent))
    if status.agents.get(agent, ENGINE_HOST) == node:
        return  # An interrupted command has already recorded the move.
    moved = partial(MemberMoved, name=AuthorId(agent), node=node)
    ordered = await submit_and_wait(client, moved, TIMEOUT_S)
    await wait_for_next_epoch(client, ordered, _print_line, TIMEOUT_S)


def _cpu_s(paths: DataPaths, agent: AgentId, node: str, key_version: int) -> int:
    """Return the CPU seconds used so far by the new process that is replacing ``agent``."""
    if node:
        return reported_cpu_s(paths, agent, key_version)
    states = read_states(paths.processes)
    state = states.get(f"{agent}.next") or states.get(agent)
    return cpu_seconds(state.pid) if state is not None else 0


def _print_line(line: str) -> None:
    print(line, flush=True)


def _start(paths: DataPaths, status: ClusterConfigStatus, agent: AgentId, node: str) -> int:
    """Ask the given node to start a replacement process for ``agent``.

    Return the new process's generation number, which counts the agent's replacements.
    """
    host = _host_of(status, node)
    hosted = hosted_at(paths, host)
    if agent not in hosted:
        hosted[agent] = max([0, *claimed_key_versions(paths, agent)]) + 1
        set_hosted_agents(paths, host, hosted)
    return hosted[agent]


def _host_of(status: ClusterConfigStatus, node: str) -> AuthorId:
    """Return the ID under which the named node signs messages, or "" for the engine's host."""
    return next((name for name, at in status.posts.items() if at and at == node), AuthorId(""))


def _without(hosted: Mapping[AgentId, int], agent: AgentId) -> dict[AgentId, int]:
    return {name: key_version for name, key_version in hosted.items() if name != agent}


async def _enrol_engine_reporter(paths: DataPaths, client: OperatorClient) -> None:
    """Register the key that signs telemetry from the engine's host, so agents on other nodes accept it."""
    status = await fetch_config_status(client)
    if ENGINE in status.posts:
        return
    signer, cluster = reporting_key(paths), client.operator.cluster

    def enrolled(command: CommandId) -> MemberEnrolled:
        claim = sign_key_claim(ENGINE, cluster, client.operator.epoch, signer)
        return MemberEnrolled(
            command, ENGINE, EnrolledRole.EXTERNAL_MONITOR, signer.public_key, claim
        )

    ordered = await submit_and_wait(client, enrolled, TIMEOUT_S)
    await wait_for_next_epoch(client, ordered, _print_line, TIMEOUT_S)
