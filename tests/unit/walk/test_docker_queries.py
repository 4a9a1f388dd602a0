"""One walk starts ``docker`` only once for each question, and stops asking a daemon that hangs."""

import pytest

from engine.host.local import ProgramOutput
from engine.integrations.docker import walk
from engine.walk.model import WalkedService

STOPPED = [WalkedService(name=it, is_running=False, containers=(it,)) for it in ("web", "db")]


@pytest.fixture(autouse=True)
def without_a_socket(monkeypatch):
    monkeypatch.setattr(walk.client, "known_socket", str)


def test_a_stopped_containers_definition_is_read_once(monkeypatch):
    asked = []

    def answer(*argv):
        asked.append(argv[-1])
        return ProgramOutput(0, argv[-1].encode(), b"")

    monkeypatch.setattr(walk, "query_tool", answer)
    platform = walk.DockerWalk({})
    assert [platform.definition(it) for it in STOPPED * 2] == ["web", "db", "web", "db"]
    assert asked == ["web", "db"]


def test_no_further_container_is_inspected_after_a_timeout(monkeypatch):
    asked = []

    def hang(*argv):
        asked.append(argv[-1])
        raise TimeoutError

    monkeypatch.setattr(walk, "query_tool", hang)
    platform = walk.DockerWalk({})
    assert [platform.definition(it) for it in STOPPED] == ["", ""]
    assert asked == ["web"]
