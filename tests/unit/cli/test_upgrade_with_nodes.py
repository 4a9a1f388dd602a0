"""``upgrade`` does not leave behind a node whose release cannot read format 4."""

import asyncio
from pathlib import Path

import pytest

from engine.cli import CommandError, upgrade
from engine.consensus.cluster.catalogues import NEWEST, RELEASED
from engine.consensus.cluster.node_status import NodeInfo
from engine.core.types import AuthorId, EnrolledRole, MemberEnrolled
from engine.server.nodes.node_registry import NodeRegistry
from engine.stream.state import ScreenState
from main import make_parser
from tests.cluster_harness import MANIFEST, OPERATOR
from tests.unit.server.nodes.instance import Instance

pytestmark = pytest.mark.timeout(120)
THIRD = next(it for it in RELEASED if it.fold == 3)
DB1, WEB1 = AuthorId("db1"), AuthorId("web1")


def with_nodes(folder: Path, monkeypatch: pytest.MonkeyPatch, *current: AuthorId) -> Instance:
    """Return an instance of format 3 with two nodes, of which only ``current`` report a version."""
    instance = Instance(folder, monkeypatch, THIRD)
    harness, registry = instance.harness, NodeRegistry(MANIFEST, "1")
    for name, place in ((DB1, DB1), (WEB1, WEB1), (AuthorId("engine"), "")):
        instance.say(
            OPERATOR,
            MemberEnrolled(
                harness.command(), name, EnrolledRole.HANDS, *harness.key_of(name), place
            ),
        )
    harness.begin_epoch()
    registry.follow(instance.council.constitutions)
    for name in current:
        registry.take_info(NodeInfo(instance.council.cluster, name, "1"), 1)

    async def read_state(*_: object) -> tuple[ScreenState, str]:
        return ScreenState(nodes=registry.rows(1, frozen=False, bus_servers=())), ""

    monkeypatch.setattr(upgrade, "read_state", read_state, raising=False)
    monkeypatch.setattr(upgrade, "VERSION_REPORT_TIMEOUT_S", 0.0)
    return instance


async def run_upgrade(instance: Instance, *options: str) -> None:
    args = make_parser("upgrade").parse_args(["upgrade", str(instance.paths.root), *options])
    await asyncio.to_thread(args.run, args)


async def test_a_node_of_an_older_release_stops_the_upgrade(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    instance = with_nodes(tmp_path, monkeypatch, WEB1)
    async with instance.running():
        with pytest.raises(CommandError, match=r"older release: db1\. "):
            await run_upgrade(instance)
        assert instance.council.changes.boundary is None
        assert instance.council.law.fold == THIRD.fold

        await run_upgrade(instance, "--force")

    assert instance.council.law.fold == NEWEST.fold


async def test_nodes_of_this_release_do_not_stop_the_upgrade(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    instance = with_nodes(tmp_path, monkeypatch, DB1, WEB1)
    async with instance.running():
        await run_upgrade(instance)

    assert instance.council.law.fold == NEWEST.fold
