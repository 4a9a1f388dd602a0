"""The engine rejects any data from a joined node that would prevent the bus from starting."""

from pathlib import Path
from types import SimpleNamespace

import msgspec
import pytest
from msgspec.structs import replace

from engine.consensus.bus.nkey import BusKey
from engine.consensus.bus.remote import (
    RemoteBusConfig,
    RemoteBusMember,
    RemoteBusServer,
    write_remote_bus,
)
from engine.consensus.bus.server import own_server
from engine.consensus.cluster.effective_policy import Amendments, EnrolledKey
from engine.core.paths import DataPaths
from engine.core.types import AutomationFrozen, CommandId, EnrolledRole, LedgerEntry
from engine.remediation.actuator.socket_reply import SocketReply
from engine.server.nodes.bus_servers import BusServers
from engine.server.nodes.enrolment import Enrolment, server_at, store_freeze_command
from engine.server.nodes.join_protocol import NodeRequest, NodeResponse, signed_request
from tests.cluster_harness import (
    DETECTION,
    MANIFEST,
    OPERATOR,
    VERIFIER,
    ClusterHarness,
    epoch_config_with,
)
from tests.unit.remediation.actuator.fake_orchestrator import ManualClock
from tests.unit.server.nodes.test_join_protocol import KEY, NOTHING

EPOCH_CONFIG = epoch_config_with(
    Amendments(posts={"db1": EnrolledKey(EnrolledRole.EXECUTOR, KEY.public_key)})
)


@pytest.fixture
def paths(tmp_path: Path) -> DataPaths:
    paths = DataPaths(tmp_path).make()
    paths.awaited.mkdir()  # This exists once the first node has been invited.
    return paths


@pytest.fixture
def server(paths: DataPaths) -> RemoteBusServer:
    return own_server(paths, "127.0.0.1:8800")


def answered(paths: DataPaths, bus_key: str, server: RemoteBusServer | None = None) -> SocketReply:
    """Return the engine's reply to db1."""
    replay = SimpleNamespace(state_machine=SimpleNamespace(genesis=EPOCH_CONFIG, manifest=MANIFEST))
    at_ms = ManualClock().unix_ms()
    request = NodeRequest(
        *(EPOCH_CONFIG.cluster, "db1", at_ms, EPOCH_CONFIG.epoch, KEY.public_key, b"", bus_key),
        *(NOTHING.packed(), EPOCH_CONFIG.epoch, (), server),
    )
    return Enrolment(paths, replay, VERIFIER, ManualClock()).answer(signed_request(request, KEY))


def refusal(paths: DataPaths, bus_key: str, server: RemoteBusServer | None = None) -> str:
    """Return why the engine rejects db1's request, or an empty string if it accepts it."""
    answer = answered(paths, bus_key, server)
    return answer.words if answer.refused else ""


def test_a_node_joins_the_bus_with_its_key_and_runs_a_server(
    paths: DataPaths, server: RemoteBusServer, tmp_path: Path
) -> None:
    key = BusKey(tmp_path / "one").public
    BusServers(paths).allow("db1", KEY.public_key)

    assert not refusal(paths, key, server)
    assert paths.bus_member("db1").read_text().strip() == key
    assert server_at(paths, "db1") == server


def test_a_server_from_before_permissions_stays_but_does_not_move(
    paths: DataPaths, server: RemoteBusServer, tmp_path: Path
) -> None:
    key = BusKey(tmp_path / "one").public
    (paths.awaited / "db1.server").write_bytes(msgspec.json.encode(server) + b"\n")

    for requested in (server, own_server(paths, "127.0.0.1:8900")):
        assert not refusal(paths, key, requested)
        assert server_at(paths, "db1") == server


def test_no_node_can_use_the_key_of_another(paths: DataPaths, tmp_path: Path) -> None:
    key = BusKey(tmp_path / "one").public
    paths.bus_member("db2").write_text(key + "\n")

    assert "another client already uses this bus key" in refusal(paths, key)
    assert "invalid bus key" in refusal(paths, "U")
    assert not paths.bus_member("db1").exists()


@pytest.mark.parametrize(
    "but",
    [
        {"servers": "127.0.0.1:65536"},
        {"servers": "127.0.0.1 8801"},
        {"callers": ""},
        {"certificate": "none"},
    ],
)
def test_a_server_that_others_could_not_read_is_refused(
    paths: DataPaths, server: RemoteBusServer, tmp_path: Path, but: dict[str, str]
) -> None:
    assert refusal(paths, BusKey(tmp_path / "one").public, replace(server, **but))
    assert server_at(paths, "db1") is None


def test_a_returning_node_is_informed_of_a_freeze(paths: DataPaths, tmp_path: Path) -> None:
    harness = ClusterHarness()
    _, noted = harness.sign(DETECTION, AutomationFrozen(CommandId("not his to say")))
    _, frozen = harness.sign(OPERATOR, AutomationFrozen(CommandId("f")))

    store_freeze_command(paths, LedgerEntry(1, 0, (b"anything", frozen, noted), ()), OPERATOR)

    answer = answered(paths, BusKey(tmp_path / "one").public)
    assert msgspec.json.decode(answer.words, type=NodeResponse).word == frozen


def test_only_bus_servers_get_the_cluster_password(
    paths: DataPaths, server: RemoteBusServer, tmp_path: Path
) -> None:
    key = BusKey(tmp_path / "one").public
    write_remote_bus(
        paths,
        RemoteBusConfig((server,), {"db1": RemoteBusMember(key, EnrolledRole.EXECUTOR)}, "word"),
    )
    assert not msgspec.json.decode(
        answered(paths, key, server).words, type=NodeResponse
    ).far.password
    BusServers(paths).forget("db1")
    BusServers(paths).allow("db1", KEY.public_key)

    def config_for(own: RemoteBusServer | None) -> RemoteBusConfig:
        return msgspec.json.decode(answered(paths, key, own).words, type=NodeResponse).far

    assert config_for(None) == RemoteBusConfig((server,))
    assert config_for(server).password == "word"
