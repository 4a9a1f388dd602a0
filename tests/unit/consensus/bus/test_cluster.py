"""A server of a clustered bus admits users according to the genesis and the published keys."""

import json
from pathlib import Path
from typing import Any

import pytest

from engine.consensus.bus.cluster import BusServerAddresses, bus_members, prepare_server
from engine.consensus.bus.nkey import BusKey, publish_bus_key
from engine.consensus.cluster import genesis as genesis_file
from engine.core.codec import Malformed
from engine.core.paths import DataPaths
from tests.cluster_harness import ClusterHarness

PEERS = (("b.example", 6222), ("c.example", 6222))


@pytest.fixture
def paths(tmp_path: Path) -> DataPaths:
    paths = DataPaths(tmp_path / "run", tmp_path / "own").make()
    genesis_file.write(ClusterHarness().genesis, paths.genesis)
    for member in bus_members(ClusterHarness().genesis):
        publish_bus_key(paths.bus_member(member), BusKey(tmp_path / f"{member}.key"))
    return paths


def server_addresses(name: str) -> BusServerAddresses:
    return BusServerAddresses(name, ("127.0.0.1", 4222), ("127.0.0.1", 6222), PEERS, "swarm")


def configured(argv: tuple[str, ...]) -> dict[str, Any]:
    found: dict[str, Any] = json.loads(Path(argv[-1]).read_bytes())
    return found


async def test_every_member_connects_with_its_own_key_and_permissions(paths: DataPaths) -> None:
    settings = configured(await prepare_server(paths, server_addresses("bus-1"), 0.0))

    users = settings["authorization"]["users"]
    assert len(users) == len(bus_members(ClusterHarness().genesis))
    for user in users:
        assert set(user) == {"nkey", "permissions"}
        assert user["permissions"]["publish"]["allow"]
    assert settings["host"] == "127.0.0.1"


async def test_servers_share_a_password_that_appears_on_no_command_line(paths: DataPaths) -> None:
    one = await prepare_server(paths, server_addresses("bus-1"), 0.0)
    two = await prepare_server(paths, server_addresses("bus-2"), 0.0)

    passwords = {configured(argv)["cluster"]["authorization"]["password"] for argv in (one, two)}
    [password] = passwords
    assert len(password) >= 32
    assert password not in " ".join((*one, *two))
    assert configured(one)["cluster"]["routes"] == [
        f"nats-route://server:{password}@{host}:{port}" for host, port in PEERS
    ]
    for file in paths.bus.iterdir():
        assert file.stat().st_mode & 0o777 == 0o600, file


async def test_a_missing_key_is_named(paths: DataPaths) -> None:
    paths.bus_member("actuator").unlink()

    with pytest.raises(Malformed, match=r"actuator\.bus did not appear"):
        await prepare_server(paths, server_addresses("bus-1"), 0.0)


async def test_no_member_can_connect_with_another_members_key(paths: DataPaths) -> None:
    paths.bus_member("actuator").write_text(paths.bus_member("engine").read_text())

    with pytest.raises(Malformed, match="two processes have the same bus key"):
        await prepare_server(paths, server_addresses("bus-1"), 0.0)


def test_anyone_can_add_to_the_key_directory_but_not_replace_a_key(paths: DataPaths) -> None:
    assert paths.public_keys.stat().st_mode & 0o7777 == 0o1777
    assert paths.secrets.stat().st_mode & 0o777 == 0o700
    assert paths.secrets.parent == paths.apart
