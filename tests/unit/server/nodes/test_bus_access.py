"""The bus's door for other machines, while the engine's own is open, cannot be had, or is closed."""

from pathlib import Path

import msgspec
import pytest

from engine.consensus.bus.nkey import BusKey
from engine.consensus.bus.remote import Far
from engine.consensus.cluster.effective_policy import Amendments, Posted
from engine.core.paths import RunPaths
from engine.core.types import Post
from engine.server.nodes.bus_access import _wanted
from engine.stream.remote_listener import Outside
from tests.court import charter_with
from tests.unit.server.nodes.test_join_protocol import KEY

OPEN = Outside("wss://127.0.0.1:20700", b"", "127.0.0.1:20700")
CHARTER = charter_with(Amendments(posts={"db1": Posted(Post.HANDS, KEY.public_key)}))


@pytest.fixture
def paths(tmp_path: Path) -> RunPaths:
    paths = RunPaths(tmp_path).make()
    paths.bus_member("db1").write_text(BusKey(tmp_path / "one").public)
    return paths


def wanted(paths: RunPaths, outside: Outside, before: Far) -> Far:
    paths.stream_outside.write_bytes(msgspec.json.encode(outside))
    return _wanted(paths, CHARTER, before)


def test_who_is_connected_stays_while_the_engines_own_door_cannot_be_had(paths: RunPaths) -> None:
    before = wanted(paths, OPEN, Far())
    assert [*before.members] == ["db1"]

    assert wanted(paths, Outside(asked=OPEN.asked, why="not here yet"), before) == before
    assert wanted(paths, OPEN, before) == before
    assert wanted(paths, Outside(), before) == Far()
