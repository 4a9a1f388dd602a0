"""``admin upgrade`` takes one backup, checks the nodes and the actuator, and can be repeated."""

import asyncio
from pathlib import Path

import pytest

from engine.cli import CommandError
from engine.cli.admin import upgrade
from engine.consensus.cluster.catalogues import NEWEST, RELEASED, Catalogue
from engine.consensus.cluster.node_status import NodeInfo
from engine.core.codec import encode
from engine.core.net.certificates import first_certificate, own_certificate, read_pem
from engine.core.paths import DataPaths
from engine.core.process.release import version_running
from engine.core.signing import Ed25519Signer
from engine.core.types import AuthorId, CatalogueUpgraded, EnrolledRole, MemberEnrolled
from engine.remediation.actuator.freeze_socket import serve_freeze_socket
from engine.server.actuator.actuator_status import serve_actuator_status, wait_for_actuator
from engine.server.format_upgrade import backup_path
from engine.server.nodes.node_registry import NodeRegistry
from engine.stream.remote import RemoteEngine
from engine.stream.remote_listener import read_remote_listener_status
from engine.stream.saved_engines import SavedEngine
from engine.stream.state import ScreenState
from main import make_parser
from tests.cluster_harness import MANIFEST, OPERATOR
from tests.unit.server.nodes.instance import Instance

pytestmark = pytest.mark.timeout(120)
THIRD = next(it for it in RELEASED if it.format_version == 3)
DB1, WEB1 = AuthorId("db1"), AuthorId("web1")


def with_nodes(directory: Path, monkeypatch: pytest.MonkeyPatch, *current: AuthorId) -> Instance:
    """Return an instance of format 3 with two nodes, of which only ``current`` report a version."""
    instance = Instance(directory, monkeypatch, THIRD)
    harness, registry = instance.harness, NodeRegistry(MANIFEST, version_running())
    for name, node in ((DB1, DB1), (WEB1, WEB1), (AuthorId("engine"), "")):
        instance.submit(
            OPERATOR,
            MemberEnrolled(
                harness.command(), name, EnrolledRole.EXECUTOR, *harness.key_of(name), node
            ),
        )
    harness.begin_epoch()
    registry.follow(instance.state_machine.epoch_configs)
    for name in current:
        registry.take_info(NodeInfo(instance.state_machine.cluster, name, version_running()), 1)

    async def read_state(*_: object) -> tuple[ScreenState, str]:
        return ScreenState(nodes=registry.rows(1, frozen=False, bus_servers=())), ""

    monkeypatch.setattr(upgrade, "read_state", read_state)
    return instance


async def run_upgrade(instance: Instance, *options: str) -> None:
    args = make_parser().parse_args(["admin", "upgrade", str(instance.paths.root), *options])
    await asyncio.to_thread(args.run, args)


async def test_a_node_of_an_older_release_stops_the_upgrade(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    instance = with_nodes(tmp_path, monkeypatch, WEB1)
    async with instance.running():
        with pytest.raises(CommandError, match=r"another release: db1\. "):
            await run_upgrade(instance)
        assert instance.state_machine.changes.boundary is None
        assert instance.state_machine.effective_policy.catalogue == THIRD

        await run_upgrade(instance, "--force")

    assert instance.state_machine.effective_policy.format_version == NEWEST.format_version


async def test_nodes_of_an_unknown_release_stop_the_upgrade(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    async def no_state(*_: object) -> tuple[None, str]:
        return None, ""

    instance = with_nodes(tmp_path, monkeypatch, DB1, WEB1)
    monkeypatch.setattr(upgrade, "read_state", no_state)
    async with instance.running():
        with pytest.raises(CommandError, match="cannot check the release of db1, web1"):
            await run_upgrade(instance)

    assert instance.state_machine.effective_policy.catalogue == THIRD


async def test_nodes_of_this_release_do_not_stop_the_upgrade(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    instance = with_nodes(tmp_path, monkeypatch, DB1, WEB1)
    async with instance.running():
        await run_upgrade(instance)

    assert instance.state_machine.effective_policy.format_version == NEWEST.format_version


async def test_an_actuator_of_an_older_release_is_reported(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    instance = Instance(tmp_path, monkeypatch)
    instance.paths.bus_credential("actuator").touch()
    async with instance.running(), serve_freeze_socket(instance.paths.freeze_socket, bytes.hex):
        with pytest.raises(CommandError, match="the actuator runs an older release"):
            await run_upgrade(instance, "--timeout", "0.1")


@pytest.mark.parametrize("pending", [RELEASED[-2], NEWEST], ids=lambda it: it.label)
async def test_an_interrupted_upgrade_is_completed(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, pending: Catalogue
) -> None:
    instance = Instance(tmp_path, monkeypatch, THIRD)
    instance.submit(OPERATOR, CatalogueUpgraded(instance.harness.command(), encode(pending)))
    backup = backup_path(instance.paths, THIRD)
    backup.parent.mkdir(parents=True)
    backup.with_name(f"{backup.name}.0123abcd").write_text("half of a backup")

    async with instance.running():
        await run_upgrade(instance, "--no-restart")

    assert instance.state_machine.effective_policy.catalogue == NEWEST
    assert {path.name for path in backup.parent.iterdir()} == {backup.name, "lock"}


async def test_an_admin_on_another_machine_signs_the_upgrade_after_the_engines_backup(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    instance = Instance(tmp_path, monkeypatch, THIRD)
    admin_key = instance.paths.operator_key.rename(tmp_path / "admin.key")
    async with instance.running():
        url = read_remote_listener_status(instance.paths).url
        certificate = first_certificate(read_pem(own_certificate(instance.paths.secrets)[0]))
        saved = SavedEngine(url, OPERATOR, instance.state_machine.cluster, certificate)
        remote = RemoteEngine(saved, Ed25519Signer.load(admin_key))
        monkeypatch.setattr(upgrade, "select_engine", lambda _: remote)
        args = make_parser().parse_args(["admin", "upgrade", "--connect", "prod"])

        with pytest.raises(CommandError, match="the engine has no backup"):
            await asyncio.to_thread(args.run, args)
        with pytest.raises(CommandError, match="admin upgrade --connect"):
            await run_upgrade(instance, "--no-restart")  # As the engine does when it starts.
        await asyncio.to_thread(args.run, args)

    assert instance.state_machine.effective_policy.catalogue == NEWEST


async def test_an_actuator_that_is_down_or_in_an_old_epoch_is_noticed(tmp_path: Path) -> None:
    paths, version = DataPaths(tmp_path), version_running()
    assert await wait_for_actuator(paths, version, 1, 0) == "does not respond"
    async with (
        serve_actuator_status(paths, lambda: 1),
        serve_freeze_socket(paths.freeze_socket, bytes.hex),
    ):
        assert await wait_for_actuator(paths, version, 1, 0) == ""
        assert await wait_for_actuator(paths, version, 2, 0) == "is in epoch 1 instead of 2"
