"""The bus server's configuration: loopback only, one user per process, no impersonation."""

import json
from pathlib import Path

import pytest

from engine.consensus.bus import server
from engine.consensus.bus.nats import read_credential
from engine.core.codec import Malformed
from engine.core.paths import DataPaths

AGENTS = ["agent-1", "agent-2"]


@pytest.fixture
def paths(tmp_path: Path) -> DataPaths:
    return DataPaths(tmp_path / "run").make()


def test_each_user_may_publish_only_under_its_own_name() -> None:
    permissions = server.bus_permissions(AGENTS, ["operator"])

    for user, right in permissions.items():
        if user != "engine":
            assert all(subject.split(".")[1] == user for subject in right.publish)
    assert permissions["actuator"].publish == (
        "submit.actuator",
        "frozen.actuator",
        "snapshot.actuator",
        "changes.actuator",
        "peers.actuator",
        "relay.actuator.*",
    )
    assert permissions["probe"].publish == ("submit.probe",)
    assert permissions["engine"].publish == (
        *("submit.operator", "fetch.engine", "freeze.engine", "news.engine"),
        *("seen.engine", "snapshots.engine", "trouble.engine", "changelog.engine"),
        "relay.engine",
    )
    assert [user for user, it in permissions.items() if "changes.*" in it.subscribe] == ["engine"]
    assert permissions["operator"].publish == ("submit.operator", "freeze.operator")
    everything = [s for right in permissions.values() for s in (*right.publish, *right.subscribe)]
    assert not any("_INBOX" in subject or ">" in subject for subject in everything)


def test_configuration_and_credentials_are_for_their_owner_only(paths: DataPaths) -> None:
    made = server.prepare(paths, AGENTS)

    for user in (*AGENTS, "actuator", "probe", "engine", "operator"):
        path = paths.bus_credential(user)
        assert path.stat().st_mode & 0o777 == 0o600
        assert read_credential(path).url == f"nats://127.0.0.1:{made.port}"
    assert made.configuration.stat().st_mode & 0o777 == 0o600
    assert json.loads(made.configuration.read_text())["host"] == "127.0.0.1"


def test_a_second_start_keeps_port_and_passwords(paths: DataPaths) -> None:
    first = server.prepare(paths, AGENTS)
    before = read_credential(paths.bus_credential("agent-1"))

    second = server.prepare(paths, [*AGENTS, "agent-3"])

    assert second.port == first.port
    assert read_credential(paths.bus_credential("agent-1")) == before


@pytest.mark.parametrize("name", ["a.b", "*", ">", "", "a b"])
def test_an_invalid_user_name_is_rejected(paths: DataPaths, name: str) -> None:
    with pytest.raises(ValueError, match="is not valid in a bus subject"):
        server.prepare(paths, [name])


def test_a_credential_that_others_can_read_is_refused(paths: DataPaths) -> None:
    server.prepare(paths, AGENTS)
    path = paths.bus_credential("agent-1")
    path.chmod(0o644)
    with pytest.raises(Malformed, match="chmod 600"):
        read_credential(path)


def test_a_missing_or_garbled_credential_is_refused(tmp_path: Path) -> None:
    with pytest.raises(Malformed, match="cannot read"):
        read_credential(tmp_path / "nobody.json")
    (tmp_path / "garbled.json").write_text("{}")
    (tmp_path / "garbled.json").chmod(0o600)
    with pytest.raises(Malformed, match="invalid bus credential"):
        read_credential(tmp_path / "garbled.json")
