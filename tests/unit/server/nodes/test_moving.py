"""An agent that gets a new key leaves its node, and the log records the move once."""

import argparse
from pathlib import Path

import pytest

from engine.cli.common import move_agents
from engine.cli.serve import agent
from engine.consensus.cluster.operator_requests import ClusterConfigStatus
from engine.core.paths import DataPaths
from engine.core.types import AuthorId, CommandId, MemberMoved
from engine.server.nodes.enrolment import hosted_at, set_hosted_agents
from engine.server.nodes.reports import ENGINE
from tests.cluster_harness import COMMUNICATION
from tests.unit.server.nodes.test_reports import FLEET


@pytest.fixture
def paths(tmp_path: Path) -> DataPaths:
    paths = DataPaths(tmp_path).make()
    set_hosted_agents(paths, "db1", {COMMUNICATION: 1})
    return paths


@pytest.fixture
def moved(monkeypatch: pytest.MonkeyPatch, paths: DataPaths) -> list[MemberMoved]:
    """Make every replacement succeed at once, and return the list of submitted moves."""
    ordered: list[MemberMoved] = []

    class Replacement:
        def __init__(self, *given: object) -> None:
            self.watch = given[-1]

        async def carry_out(self, _timeout_s: float) -> None:
            await self.watch.on_key_change()

    async def have_ordered(_client: object, make: type[MemberMoved], _timeout_s: float) -> None:
        ordered.append(make(CommandId("c")))

    async def until_next_epoch(*_: object) -> None: ...

    monkeypatch.setattr(move_agents, "AgentReplacementRequest", Replacement)
    monkeypatch.setattr(move_agents, "submit_and_wait", have_ordered)
    monkeypatch.setattr(move_agents, "wait_for_next_epoch", until_next_epoch)
    monkeypatch.setattr(move_agents, "OperatorClient", lambda _: None)
    monkeypatch.setattr(agent, "find_instance", lambda _: paths)
    return ordered


@pytest.mark.parametrize(("node", "move_count"), [("db1", 1), ("", 0)])
def test_a_replaced_agent_returns_to_the_engine_host(
    paths: DataPaths,
    moved: list[MemberMoved],
    node: str,
    move_count: int,
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    posts = {AuthorId("db1"): "db1", ENGINE: ""}
    status = ClusterConfigStatus(0, 0, 0, 3, FLEET, posts=posts, agents={COMMUNICATION: node})

    async def fetch_status(_client: object) -> ClusterConfigStatus:
        return status

    monkeypatch.setattr(move_agents, "fetch_config_status", fetch_status)
    parser = argparse.ArgumentParser()
    agent.add_replace_arguments(parser)
    parser.set_defaults(command="admin replace-agent")

    assert agent.run(parser.parse_args([COMMUNICATION])) == 0

    assert hosted_at(paths, "db1") == {}
    assert [it.node for it in moved] == [""] * move_count
