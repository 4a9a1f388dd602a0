"""``upgrade`` does not leave behind a node or an actuator with an older release."""

import asyncio
from pathlib import Path

import pytest

from engine.cli import CommandError, upgrade
from engine.consensus.cluster.catalogues import NEWEST, RELEASED
from engine.consensus.cluster.node_status import NodeInfo
from engine.core.paths import DataPaths
from engine.core.process.release import version_running
from engine.core.types import AuthorId, EnrolledRole, MemberEnrolled
from engine.remediation.actuator.freeze_socket import serve_freeze_socket
from engine.server.actuator.actuator_status import serve_actuator_status, wait_for_actuator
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
    args = make_parser().parse_args(["admin", "upgrade", str(instance.paths.root), *options])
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


async def test_an_actuator_of_an_older_release_stops_the_upgrade(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    instance = with_nodes(tmp_path, monkeypatch, DB1, WEB1)
    instance.paths.bus_credential("actuator").touch()
    async with instance.running(), serve_freeze_socket(instance.paths.freeze_socket, bytes.hex):
        with pytest.raises(CommandError, match="the actuator runs an older release"):
            await run_upgrade(instance, "--timeout", "0.1")

    assert instance.council.changes.boundary is None


async def test_an_actuator_that_is_down_or_in_an_old_epoch_is_noticed(tmp_path: Path) -> None:
    paths, version = DataPaths(tmp_path), version_running()
    assert await wait_for_actuator(paths, version, 1, 0) == "does not respond"
    async with (
        serve_actuator_status(paths, lambda: 1),
        serve_freeze_socket(paths.freeze_socket, bytes.hex),
    ):
        assert await wait_for_actuator(paths, version, 1, 0) == ""
        assert await wait_for_actuator(paths, version, 2, 0) == "is in epoch 1 instead of 2"
