"""An agent that gets a new key leaves whatever machine had its process, and the log says so once."""

import argparse
from pathlib import Path

import pytest

from engine.cli import agent
from engine.cli import move_agents as spreading
from engine.consensus.cluster.operator_requests import LawStanding
from engine.core.paths import RunPaths
from engine.core.types import AuthorId, CommandId, Moved
from engine.server.nodes.engine_reporter import ENGINE
from engine.server.nodes.enrolment import host_at, hosted_at
from tests.court import COMMUNICATION
from tests.unit.server.nodes.test_reports import FLEET


@pytest.fixture
def paths(tmp_path: Path) -> RunPaths:
    paths = RunPaths(tmp_path).make()
    host_at(paths, "db1", {COMMUNICATION: 1})
    return paths


@pytest.fixture
def moved(monkeypatch: pytest.MonkeyPatch, paths: RunPaths) -> list[Moved]:
    """What is ordered, where every replacement succeeds at once."""
    ordered: list[Moved] = []

    class Replacement:
        def __init__(self, *given: object) -> None:
            self.watch = given[-1]

        async def carry_out(self, _within_s: float) -> None:
            await self.watch.on_key_change()

    async def have_ordered(_asking: object, make: type[Moved], _within_s: float) -> None:
        ordered.append(make(CommandId("c")))

    async def until_next_epoch(*_: object) -> None: ...

    monkeypatch.setattr(spreading, "Replacement", Replacement)
    monkeypatch.setattr(spreading, "have_ordered", have_ordered)
    monkeypatch.setattr(spreading, "until_next_epoch", until_next_epoch)
    monkeypatch.setattr(spreading, "Asking", lambda _: None)
    monkeypatch.setattr(agent, "run_named", lambda _: paths)
    return ordered


@pytest.mark.parametrize(("stands", "said"), [("db1", 1), ("", 0)])
def test_who_is_replaced_comes_home(
    paths: RunPaths,
    moved: list[Moved],
    stands: str,
    said: int,
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    posts = {AuthorId("db1"): "db1", ENGINE: ""}
    standing = LawStanding(0, 0, 0, 3, FLEET, posts=posts, agents={COMMUNICATION: stands})

    async def standing_now(_asking: object) -> LawStanding:
        return standing

    monkeypatch.setattr(spreading, "standing_of", standing_now)
    parser = argparse.ArgumentParser()
    agent.add_arguments(parser)

    assert agent.run(parser.parse_args(["replace", COMMUNICATION])) == 0

    assert hosted_at(paths, "db1") == {}
    assert [it.place for it in moved] == [""] * said
