"""``freeze``, ``thaw`` and ``join --external-monitor`` on a host that is not the engine's."""

import argparse
from pathlib import Path

import pytest

from engine.cli import CommandError
from engine.cli.freeze import command as freeze
from engine.cli.freeze import on_node as freeze_nodes
from engine.cli.node import join
from engine.core.paths import DataPaths
from engine.remediation.actuator.journal import ActionJournal
from engine.server.nodes.directories import local_node_dirs, node_data_dir
from engine.server.nodes.membership import NodeCredentials
from engine.stream.saved_engines import SavedEngine
from tests.cluster_harness import make_genesis, signer_of
from tests.unit.server.nodes.small_cluster import M2, make_epoch_config


@pytest.fixture(autouse=True)
def _home(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path / "state"))
    monkeypatch.setenv("XDG_CONFIG_HOME", str(tmp_path / "config"))


@pytest.fixture
def node(monkeypatch: pytest.MonkeyPatch) -> DataPaths:
    """Return the data directory of a node that cannot reach the bus."""
    credentials = NodeCredentials(DataPaths(node_data_dir("shop")))
    credentials.begin(SavedEngine("wss://127.0.0.1:1", M2, make_genesis().cluster))
    monkeypatch.setattr(NodeCredentials, "signer", signer_of(M2))
    monkeypatch.setattr(freeze_nodes, "newest_epoch_config", lambda _: make_epoch_config())
    monkeypatch.setattr(freeze_nodes.structlog, "configure", lambda **_: None)
    return credentials.paths


def run_freeze(command: str) -> int:
    parser = argparse.ArgumentParser()
    freeze.add_arguments(parser)
    return freeze.run(parser.parse_args([], argparse.Namespace(command=command)))


def run_join(*words: str) -> int:
    parser = argparse.ArgumentParser()
    join.add_arguments(parser)
    return join.run(parser.parse_args(words))


def test_freeze_on_a_cut_off_node_stops_it_and_names_the_others(
    node: DataPaths, capsys: pytest.CaptureFixture[str]
) -> None:
    assert run_freeze("freeze") == 0

    journal = ActionJournal(node.actuator / "journal.sqlite")
    assert journal.frozen
    journal.close()
    assert "confirmed by: m2\nNOT confirmed by: engine, m3\n" in capsys.readouterr().out


@pytest.mark.usefixtures("node")
def test_unfreeze_on_a_node_explains_where_to_run_it() -> None:
    with pytest.raises(CommandError, match="on the engine's host"):
        run_freeze("unfreeze")


def test_a_monitor_that_could_not_start_is_not_enrolled(tmp_path: Path) -> None:
    config = tmp_path / "outside.toml"
    config.write_text('[handover]\ncommand = ["true"]\n')

    with pytest.raises(CommandError, match="--also"):
        run_join("far@127.0.0.1:1/token", "--external-monitor", "--config", str(config))

    assert not local_node_dirs()


@pytest.mark.usefixtures("node")
def test_a_monitor_that_joins_again_is_asked_for_its_settings() -> None:
    with pytest.raises(CommandError, match="--config"):
        run_join("--external-monitor")
