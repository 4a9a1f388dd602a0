"""``main.py node join`` and ``main.py node`` when a node's request differs from what was expected."""

import argparse
from pathlib import Path

import pytest
from msgspec.structs import replace

from engine.cli import CommandError
from engine.cli.common import remote_address
from engine.cli.common.operator_client import OperatorClient
from engine.cli.node import add as node_add
from engine.cli.node import command as node
from engine.cli.node import join
from engine.consensus.bus.remote import RemoteBusConfig, RemoteBusMember, write_remote_bus
from engine.consensus.cluster.operator_requests import ClusterConfigStatus
from engine.core.paths import DataPaths
from engine.core.signing import Ed25519Signer
from engine.core.types import AuthorId, Digest, EnrolledRole, Policy
from engine.server.nodes.membership import NodeCredentials
from engine.stream.remote_listener import RemoteListenerStatus
from engine.stream.saved_engines import SavedEngine
from tests.unit.server.nodes.test_join_protocol import KEY, request
from tests.unit.server.nodes.test_reports import FLEET


def parsed(*words: str) -> argparse.Namespace:
    parser = argparse.ArgumentParser()
    join.add_arguments(parser)
    return parser.parse_args(words)


def test_a_machine_that_has_joined_gets_a_server_of_the_bus_all_the_same(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    credentials = NodeCredentials(DataPaths(tmp_path).make())
    credentials.begin(SavedEngine("wss://10.0.0.1:8700", AuthorId("db1"), Digest(bytes(32))))
    credentials.paths.genesis.touch()
    monkeypatch.setattr(join, "_only_node", lambda: credentials)
    monkeypatch.setattr(join, "_run_node", lambda _: 0)

    assert join.run(parsed("--bus", "192.168.1.7:8800")) == 0

    assert credentials.serves == "192.168.1.7:8800"


def test_a_node_can_be_given_the_new_address_of_the_engine(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    credentials = NodeCredentials(DataPaths(tmp_path).make())
    known = SavedEngine(
        "wss://10.0.0.1:8700", AuthorId("db1"), Digest(bytes(32)), "its certificate"
    )
    credentials.begin(known)
    credentials.paths.genesis.touch()
    monkeypatch.setattr(join, "_only_node", lambda: credentials)
    monkeypatch.setattr(join, "_run_node", lambda _: 0)

    assert join.run(parsed("--address", "10.0.0.2:8700")) == 0

    assert credentials.known == replace(known, url="wss://10.0.0.2:8700")


async def test_changing_the_listen_address_prints_the_command_for_each_node(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    paths = DataPaths(tmp_path).make()
    write_remote_bus(
        paths,
        RemoteBusConfig(
            (),
            {
                "db1": RemoteBusMember("U", EnrolledRole.EXECUTOR),
                "detection-1": RemoteBusMember("U"),
            },
        ),
    )
    before = RemoteListenerStatus("wss://10.0.0.1:8700", b"", "10.0.0.1:8700")
    after = RemoteListenerStatus("wss://10.0.0.2:8700", b"", "10.0.0.2:8700")
    statuses = iter([before, before, after])
    monkeypatch.setattr(remote_address, "read_remote_listener_status", lambda _: next(statuses))

    await remote_address.resolve_remote_address(
        paths, "10.0.0.2:8700", None, "db2", "main.py node add db2"
    )

    assert (
        "on db1, run: incident-commander node join --address 10.0.0.2:8700"
        in capsys.readouterr().out
    )


@pytest.mark.parametrize("address", ["192.168.1.7", "192.168.1.7:65535"])
def test_a_server_of_the_bus_needs_two_ports(
    address: str, capsys: pytest.CaptureFixture[str]
) -> None:
    with pytest.raises(SystemExit):
        parsed("--bus", address)

    assert address in capsys.readouterr().err


async def test_a_machine_that_is_already_a_node_gets_the_next_steps(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    name, paths = AuthorId("db1"), DataPaths(tmp_path).make()
    status = ClusterConfigStatus(0, 0, 0, 3, FLEET, posts={name: "db1"})

    await node_add._add_new_services(paths, None, status, name, Policy.OBSERVE)

    output = capsys.readouterr().out
    assert "db1 is already a node, with stock" in output
    assert "node join --rescan" in output
    assert "node remove db1" in output


async def test_the_committed_key_is_that_of_the_machine_that_was_shown(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    status = ClusterConfigStatus(0, 0, 0, 3, FLEET)

    async def fetch_status(_: OperatorClient) -> ClusterConfigStatus:
        return status

    monkeypatch.setattr(node_add, "fetch_config_status", fetch_status)
    other = replace(request(), public_key=Ed25519Signer.from_seed(bytes([1]) * 32).public_key)

    with pytest.raises(CommandError, match="two machines used this join command"):
        await node_add._enrol(None, AuthorId("db1"), lambda: other, KEY.public_key)


@pytest.mark.parametrize(
    "wrong", [("--times", "101"), ("--times", "-1"), ("--period", "2d"), ("--for", "31d")]
)
def test_a_permission_beyond_its_limits_is_refused_by_its_flag(
    tmp_path: Path, wrong: tuple[str, str]
) -> None:
    parser = argparse.ArgumentParser()
    node.add_arguments(parser)

    with pytest.raises(CommandError, match=f"^{wrong[0]} must be"):
        node.run(parser.parse_args(["permit", "db", *wrong, "--data-dir", str(tmp_path)]))
