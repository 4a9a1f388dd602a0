"""The bus listener for other nodes while the engine's listener is open, unavailable or closed."""

import asyncio
from pathlib import Path
from types import SimpleNamespace

import msgspec
import pytest

from engine.consensus.bus.nkey import BusKey
from engine.consensus.bus.remote import RemoteBusConfig
from engine.consensus.cluster.effective_policy import Amendments, EnrolledKey
from engine.core.paths import DataPaths
from engine.core.process.scheduler import current_scheduler
from engine.core.types import EnrolledRole
from engine.server.nodes import bus_access
from engine.server.nodes.bus_access import _wanted
from engine.stream.remote_listener import RemoteListenerStatus
from tests.cluster_harness import epoch_config_with
from tests.memory_bus import MemoryBus
from tests.unit.server.nodes.test_join_protocol import KEY
from tests.until import until

OPEN = RemoteListenerStatus("wss://127.0.0.1:20700", b"", "127.0.0.1:20700")
EPOCH_CONFIG = epoch_config_with(
    Amendments(posts={"db1": EnrolledKey(EnrolledRole.EXECUTOR, KEY.public_key)})
)


@pytest.fixture
def paths(tmp_path: Path) -> DataPaths:
    paths = DataPaths(tmp_path).make()
    paths.bus_member("db1").write_text(BusKey(tmp_path / "one").public)
    return paths


def wanted(
    paths: DataPaths, remote_listener: RemoteListenerStatus, before: RemoteBusConfig
) -> RemoteBusConfig:
    paths.stream_remote_address.write_bytes(msgspec.json.encode(remote_listener))
    return _wanted(paths, EPOCH_CONFIG, before)


def test_connected_nodes_stay_while_the_engine_listener_is_unavailable(paths: DataPaths) -> None:
    before = wanted(paths, OPEN, RemoteBusConfig())
    assert [*before.members] == ["db1"]

    assert (
        wanted(
            paths,
            RemoteListenerStatus(requested_address=OPEN.requested_address, why="not here yet"),
            before,
        )
        == before
    )
    assert wanted(paths, OPEN, before) == before
    assert wanted(paths, RemoteListenerStatus(), before) == RemoteBusConfig()


async def test_an_idle_engine_keeps_sending_its_sign_of_life_to_nodes(
    paths: DataPaths, monkeypatch: pytest.MonkeyPatch
) -> None:
    config = wanted(paths, OPEN, RemoteBusConfig())
    monkeypatch.setattr(bus_access, "read_remote_bus", lambda _: config)
    monkeypatch.setattr(bus_access, "POLL_INTERVAL_S", 0.001)
    bus, received = MemoryBus(), []
    await bus.subscribe("trouble.*", lambda _, payload: received.append(payload))
    current_scheduler().allow_idle(0)

    engine = asyncio.create_task(
        bus_access.sync_bus_access(
            paths, lambda: EPOCH_CONFIG, SimpleNamespace(states=()), bus, bool
        )
    )
    await until(lambda: len(received) >= 10, 60)  # On idle ticks, these would take 108 s.
    engine.cancel()
    await asyncio.wait([engine])

    assert set(received) == {b"0"}
