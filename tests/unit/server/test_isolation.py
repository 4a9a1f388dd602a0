"""Root and the unprivileged users of one data directory: owners, links and the exchange of files."""

import os
import sqlite3
import ssl
from collections.abc import Callable
from contextlib import suppress
from pathlib import Path
from typing import Any

import pytest

from engine.cli import CommandError
from engine.cli.doctor.isolation import replaceable_files
from engine.cli.fleet import command as fleet
from engine.config.loader import copy_settings, prepare
from engine.core.codec import Malformed
from engine.core.io.files import replace_file
from engine.core.io.shared_files import EXCHANGE_VARIABLE, INBOX, OUTBOX, read_file, remove_file
from engine.core.io.sqlite_files import open_or_recreate_database
from engine.core.net.token import read_token
from engine.core.paths import DataPaths
from engine.core.signing import Ed25519Signer
from engine.observe.telemetry.adapters.health_tls import Trust, context_for
from engine.server.data_dir.ownership import (
    give_to_engine_user,
    give_to_process,
    isolate,
    reclaim_ownership,
)
from engine.server.isolation.exchange import FileExchange
from engine.server.isolation.launcher import command_of
from engine.server.nodes.bus_servers import BusServers
from engine.server.nodes.engine_reporter import reporting_key

pytestmark = pytest.mark.skipif(os.geteuid() != 0, reason="needs root")
ENGINE, AGENT = 60_001, 60_002
Layout = Callable[[DataPaths, int, int], None]
both_layouts = pytest.mark.parametrize("share", [give_to_engine_user, isolate])


@pytest.fixture
def paths(tmp_path: Path) -> DataPaths:
    made = DataPaths(tmp_path / "data").make()
    Ed25519Signer.load_or_create(made.operator_key)
    copy_settings("", made)
    return made


@pytest.fixture
def private(tmp_path: Path) -> Path:
    (tmp_path / "private").mkdir(mode=0o700)
    replace_file(tmp_path / "private/file", "s" * 40, mode=0o600)
    return tmp_path / "private/file"


def plant(link: Path, target: Path) -> None:
    with suppress(FileNotFoundError):
        link.rename(link.with_name("moved"))
    link.symlink_to(target)
    os.lchown(link, ENGINE, ENGINE)


def access(path: Path) -> tuple[int, int, int]:
    return path.stat().st_uid, path.stat().st_gid, path.stat().st_mode & 0o777


@both_layouts
@pytest.mark.parametrize("is_directory", [False, True])
@pytest.mark.parametrize(
    "name",
    ["other-names.txt", "runbooks.path", "genesis.json", "charters.json", "fleet", "fleet/logs", "agents",
     "agents/diagnosis-1", "web", "engine/x", "secrets/operator.key", "isolated-processes"],
)  # fmt: skip
def test_no_planted_link_changes_roots_files(
    paths: DataPaths, private: Path, share: Layout, name: str, is_directory: bool
) -> None:
    give_to_engine_user(paths, ENGINE, ENGINE)
    plant(paths.root / name, private.parent if is_directory else private)

    share(paths, ENGINE, ENGINE)
    for home in (paths.agents / "diagnosis-1", paths.root / "web") if paths.is_isolated else ():
        give_to_process(paths, home.name, home, AGENT, AGENT)
    assert (access(private), access(private.parent)) == ((0, 0, 0o600), (0, 0, 0o700))
    reclaim_ownership(paths)

    assert [*private.parent.iterdir()] == [private]
    assert not [it for it in paths.root.rglob("*") if it.is_symlink() or it.stat().st_uid]


@both_layouts
def test_roots_commands_follow_no_link(paths: DataPaths, private: Path, share: Layout) -> None:
    share(paths, ENGINE, ENGINE)
    plant(paths.awaited, private.parent)
    for file in (paths.stream_token, paths.epoch_configs, paths.telemetry_buffer):
        plant(file, private)

    for attempt in (
        lambda: read_token(paths.stream_token),
        lambda: read_file(paths.root / "charters.json"),
        lambda: replace_file(paths.awaited / "file", ""),
        lambda: remove_file(paths.awaited / "file"),
        lambda: open_or_recreate_database(paths.telemetry_buffer, ""),
    ):
        with pytest.raises((OSError, Malformed, sqlite3.Error)):
            attempt()


@both_layouts
def test_a_renamed_operator_key_stays_roots_and_in_use(paths: DataPaths, share: Layout) -> None:
    key = paths.operator_key.read_bytes()
    share(paths, ENGINE, ENGINE)
    renamed = (paths.secrets / "operator.key").rename(paths.engine / "other")
    replace_file(paths.secrets / "operator.key", bytes(32), mode=0o600)

    share(paths, ENGINE, ENGINE)

    assert access(renamed) == (0, 0, 0o600)
    assert paths.operator_key.read_bytes() == key


@both_layouts
def test_only_the_instances_group_can_read_the_settings(paths: DataPaths, share: Layout) -> None:
    share(paths, ENGINE, ENGINE)
    assert access(paths.settings) == (0, ENGINE, 0o640)
    copy_settings("# edited", paths)
    assert access(paths.settings) == (0, ENGINE, 0o640)


@both_layouts
def test_what_root_creates_for_the_engine_is_the_engines(paths: DataPaths, share: Layout) -> None:
    share(paths, ENGINE, ENGINE)
    reporting_key(paths)
    BusServers(paths).allow("db", b"key")
    assert [it.stat().st_uid for it in paths.engine.rglob("*")] == [ENGINE] * 3


def test_a_migration_takes_the_genesis_from_the_actuators_copy(paths: DataPaths) -> None:
    give_to_engine_user(paths, ENGINE, ENGINE)
    (paths.actuator / "genesis.json").write_text("original")
    paths.genesis.write_text("replaced")
    isolate(paths, ENGINE, ENGINE)
    assert paths.genesis.read_text() == "original"


def test_an_agent_can_publish_only_its_own_claim(paths: DataPaths, private: Path) -> None:
    isolate(paths, ENGINE, ENGINE)
    give_to_process(paths, "diagnosis-1.1", None, AGENT, AGENT)
    outbox = paths.exchanges / "diagnosis-1.1" / OUTBOX
    for name in ("diagnosis-1.1", "diagnosis-1.2", "detection-1.1"):
        (outbox / f"{name}.claim").write_text("{}")
    plant(outbox / "diagnosis-1.1.pub", private)

    FileExchange(paths, "diagnosis-1.1").sync()

    assert [it.name for it in paths.public_keys.iterdir()] == ["diagnosis-1.1.claim"]


def test_an_agent_gets_a_rotated_token_until_the_settings_drop_it(
    paths: DataPaths, private: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    (config := tmp_path / "shop.toml").write_text(
        f'service = [{{name = "web"}}]\n[[prometheus]]\nurl = "http://127.0.0.1:9"\ntoken_file = "{private}"'
    )
    isolate(paths, 0, ENGINE)
    give_to_process(paths, "diagnosis-1", None, AGENT, AGENT)
    exchange = FileExchange(paths, "diagnosis-1")
    exchange.configure(prepare(config, paths))
    exchange.sync()
    replace_file(private, "rotated", mode=0o600)
    exchange.sync()
    private.unlink()

    monkeypatch.setenv(EXCHANGE_VARIABLE, str(paths.exchanges / "diagnosis-1"))
    assert read_token(private, is_ours=False) == "rotated"
    (copy,) = (paths.exchanges / "diagnosis-1" / INBOX).iterdir()
    assert access(copy) == (0, AGENT, 0o640)
    exchange.configure(None)
    assert not copy.exists()


@pytest.mark.parametrize(
    "name", ["", "engine", "../actuator", "diagnosis-2", "diagnosis-1.65", "-c"]
)
def test_the_launcher_starts_only_known_processes(paths: DataPaths, name: str) -> None:
    with pytest.raises(ValueError, match="not a process"):
        command_of(paths, 5, name)


def test_doctor_names_the_directory_through_which_roots_code_can_be_replaced(private: Path) -> None:
    assert not [*replaceable_files([private])]
    os.chown(private.parent, ENGINE, ENGINE)
    (finding,) = replaceable_files([private])
    assert f"{private.parent}," in finding.detail


@both_layouts
@pytest.mark.parametrize("name", ["engine", "agents/diagnosis-1", "actuator"])
def test_a_migration_stops_at_data_that_was_moved_to_another_disk(
    paths: DataPaths, tmp_path: Path, share: Layout, name: str
) -> None:
    (link := paths.root / name).mkdir(exist_ok=True)
    (link / "ledger.sqlite").write_text("history")
    give_to_engine_user(paths, ENGINE, ENGINE)
    link.symlink_to(link.rename(tmp_path / "disk"))
    os.lchown(link, link.stat().st_uid, -1)
    before = access(paths.root)

    with pytest.raises(OSError, match="bind mount"):
        share(paths, ENGINE, ENGINE)

    assert (link / "ledger.sqlite").read_text() == "history"
    assert access(paths.root) == before


def test_a_data_directory_that_is_itself_a_link_returns_to_root(
    paths: DataPaths, tmp_path: Path
) -> None:
    (tmp_path / "link").symlink_to(paths.root)
    isolate(linked := DataPaths(tmp_path / "link"), ENGINE, ENGINE)
    reclaim_ownership(linked)
    assert not [it for it in paths.root.rglob("*") if it.stat().st_uid]


def test_an_agent_reads_its_copy_of_the_probes_ca_file(
    paths: DataPaths, private: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    (config := tmp_path / "shop.toml").write_text(
        f'service = [{{name = "web"}}]\n[probe]\nurl = "https://127.0.0.1:9"\nca_file = "{private}"'
    )
    isolate(paths, 0, ENGINE)
    give_to_process(paths, "diagnosis-1", None, AGENT, AGENT)
    exchange = FileExchange(paths, "diagnosis-1")
    exchange.configure(prepare(config, paths))
    exchange.sync()
    private.unlink()

    monkeypatch.setenv(EXCHANGE_VARIABLE, str(paths.exchanges / "diagnosis-1"))
    with pytest.raises(ssl.SSLError):  # The copy was read, and holds no certificate.
        context_for(Trust(str(private)))


async def test_changing_the_fleet_keeps_the_settings_private(
    paths: DataPaths, monkeypatch: pytest.MonkeyPatch
) -> None:
    def reject(*_: object) -> None:
        assert access(paths.settings) == (0, ENGINE, 0o640)
        raise CommandError("rejected")

    isolate(paths, ENGINE, ENGINE)
    monkeypatch.setattr(fleet, "fleet_change", reject)
    unused: Any = None
    with pytest.raises(CommandError):
        await fleet._apply_fleet(unused, paths, "# edited", unused, unused, print)
    assert access(paths.settings) == (0, ENGINE, 0o640)
