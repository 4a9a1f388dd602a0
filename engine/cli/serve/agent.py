"""``serve agent`` and ``admin replace-agent``: run one agent, or replace its key and process."""

import argparse
from pathlib import Path

from engine.cli import CommandError
from engine.cli.common.component import (
    add_distributed_arguments,
    add_optional_data_dir,
    find_instance,
    paths_of,
    prioritize,
    run_component,
)
from engine.cli.common.replace_agent import TIMEOUT_S, replace_agent
from engine.consensus.cluster.agent_generations import MAX_KEY_VERSIONS
from engine.core.installation import COMMAND
from engine.core.paths import DataPaths
from engine.core.types import AgentId, AgentRole, AuthorId


def agent_id(text: str) -> AgentId:
    """Parse an agent ID. The ID is also used in directory names and bus subjects.

    Raises:
        ArgumentTypeError: ``text`` is not a valid agent ID.
    """
    role, _, number = text.rpartition("-")
    if role not in set(AgentRole) or not number.isascii() or not number.isdecimal():
        roles = ", ".join(AgentRole)
        raise argparse.ArgumentTypeError(
            f"{text!r} is not an agent ID. Use ROLE-NUMBER, where ROLE is one of: {roles}"
        )
    return AgentId(AuthorId(text))


def _replace(paths: DataPaths, agent: AgentId, timeout_s: float) -> int:
    """Replace ``agent`` with a new one on the engine's host, and return the exit code."""
    from engine.cli.common.move_agents import move_agents  # Not needed to run an agent.
    from engine.cli.common.operator_client import run_engine_request
    from engine.server.nodes.agent_placement import ENGINE_HOST
    from engine.server.nodes.enrolment import hosted_anywhere

    if agent not in {it for it, _ in hosted_anywhere(paths)}:
        return replace_agent(paths, agent, timeout_s)
    # The node that hosted the agent stops its process and no longer hosts it.
    run_engine_request(lambda: move_agents(paths, {agent: ENGINE_HOST}))
    print(
        f"the agent now runs on the engine's host. To move it to a node, run: {COMMAND} node spread"
    )
    return 0


def add_serve_arguments(parser: argparse.ArgumentParser) -> None:
    """Add the arguments of ``serve agent``."""
    parser.add_argument(
        "--data-dir",
        type=Path,
        required=True,
        metavar="DIR",
        help="select the Incident Commander instance by its data directory (required)",
    )
    add_distributed_arguments(parser)
    parser.add_argument(
        "--id",
        type=agent_id,
        required=True,
        help="run the agent with this ID, such as diagnosis-1 (required)",
    )
    parser.add_argument(
        "--generation",
        type=int,
        default=0,
        metavar="N",
        help=(
            "use the agent's Nth signing key; the number rises each time 'admin "
            "replace-agent' replaces the agent (default: 0, the original key)"
        ),
    )


def add_replace_arguments(parser: argparse.ArgumentParser) -> None:
    """Add the arguments of ``admin replace-agent``."""
    parser.add_argument(
        "agent",
        type=agent_id,
        metavar="ID",
        help="replace the agent with this ID, such as diagnosis-1",
    )
    add_optional_data_dir(parser)
    parser.add_argument(
        "--timeout",
        type=float,
        default=TIMEOUT_S,
        metavar="S",
        help=f"wait up to S seconds for the new agent to take over (default: {TIMEOUT_S:.0f})",
    )


def run(args: argparse.Namespace) -> int:
    """Run one agent until standard input closes or, for ``replace``, replace a running agent."""
    if args.command == "admin replace-agent":
        return _replace(find_instance(args.data_dir), args.agent, args.timeout)
    if not 0 <= args.generation <= MAX_KEY_VERSIONS:
        raise CommandError(f"--generation must be between 0 and {MAX_KEY_VERSIONS}", exit_code=2)
    from engine.server.agent.agent_process import run_agent  # Slow; most importers do not need it.

    paths = paths_of(args)
    prioritize(paths)
    part = run_agent(paths, args.id, key_version=args.generation, servers=args.bus)
    return run_component(part)
