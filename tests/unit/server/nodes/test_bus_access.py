"""The bus listener for other nodes while the engine's listener is open, unavailable or closed."""

from pathlib import Path

import msgspec
import pytest

from engine.consensus.bus.nkey import BusKey
from engine.consensus.bus.remote import RemoteBusConfig
from engine.consensus.cluster.effective_policy import Amendments, EnrolledKey
from engine.core.paths import DataPaths
from engine.core.types import EnrolledRole
from engine.server.nodes.bus_access import _wanted
from engine.stream.remote_listener import RemoteListenerStatus
from tests.cluster_harness import charter_with
from tests.unit.server.nodes.test_join_protocol import KEY

OPEN = RemoteListenerStatus("wss://127.0.0.1:20700", b"", "127.0.0.1:20700")
CHARTER = charter_with(Amendments(posts={"db1": EnrolledKey(EnrolledRole.HANDS, KEY.public_key)}))


@pytest.fixture
def paths(tmp_path: Path) -> DataPaths:
    paths = DataPaths(tmp_path).make()
    paths.bus_member("db1").write_text(BusKey(tmp_path / "one").public)
    return paths


def wanted(
    paths: DataPaths, outside: RemoteListenerStatus, before: RemoteBusConfig
) -> RemoteBusConfig:
    paths.stream_outside.write_bytes(msgspec.json.encode(outside))
    return _wanted(paths, CHARTER, before)


def test_connected_nodes_stay_while_the_engine_listener_is_unavailable(paths: DataPaths) -> None:
    before = wanted(paths, OPEN, RemoteBusConfig())
    assert [*before.members] == ["db1"]

    assert (
        wanted(paths, RemoteListenerStatus(asked=OPEN.asked, why="not here yet"), before) == before
    )
    assert wanted(paths, OPEN, before) == before
    assert wanted(paths, RemoteListenerStatus(), before) == RemoteBusConfig()
