"""``main.py join`` and ``main.py place``, where a machine says something else than it was asked for."""

import argparse
from pathlib import Path

import pytest
from msgspec.structs import replace

from engine.cli import CommandError, join
from engine.cli import node as place
from engine.cli import node_add as adding_place
from engine.cli import remote_address as way_in
from engine.cli.operator_client import Asking
from engine.consensus.bus.remote import Far, Member, write_far
from engine.consensus.cluster.operator_requests import LawStanding
from engine.core.paths import RunPaths
from engine.core.signing import Ed25519Signer
from engine.core.types import AuthorId, Digest, Policy, Post
from engine.server.nodes.membership import Papers
from engine.stream.remote_listener import Outside
from engine.stream.saved_engines import Known
from tests.unit.server.nodes.test_join_protocol import KEY, request
from tests.unit.server.nodes.test_reports import FLEET


def parsed(*words: str) -> argparse.Namespace:
    parser = argparse.ArgumentParser()
    join.add_arguments(parser)
    return parser.parse_args(words)


def test_a_machine_that_has_joined_gets_a_server_of_the_bus_all_the_same(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    papers = Papers(RunPaths(tmp_path).make())
    papers.begin(Known("wss://10.0.0.1:8700", AuthorId("db1"), Digest(bytes(32))))
    papers.paths.genesis.touch()
    monkeypatch.setattr(join, "_only_place", lambda: papers)
    monkeypatch.setattr(join, "_be", lambda _: 0)

    assert join.run(parsed("--bus", "192.168.1.7:8800")) == 0

    assert papers.serves == "192.168.1.7:8800"


def test_a_place_is_told_where_the_engine_is_now(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    papers = Papers(RunPaths(tmp_path).make())
    known = Known("wss://10.0.0.1:8700", AuthorId("db1"), Digest(bytes(32)), "its certificate")
    papers.begin(known)
    papers.paths.genesis.touch()
    monkeypatch.setattr(join, "_only_place", lambda: papers)
    monkeypatch.setattr(join, "_be", lambda _: 0)

    assert join.run(parsed("--at", "10.0.0.2:8700")) == 0

    assert papers.known == replace(known, url="wss://10.0.0.2:8700")


async def test_who_opens_another_door_reads_what_to_do_at_each_place(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    paths = RunPaths(tmp_path).make()
    write_far(paths, Far((), {"db1": Member("U", Post.HANDS), "detection-1": Member("U")}))
    before = Outside("wss://10.0.0.1:8700", b"", "10.0.0.1:8700")
    after = Outside("wss://10.0.0.2:8700", b"", "10.0.0.2:8700")
    looks = iter([before, before, after])
    monkeypatch.setattr(way_in, "outside_of", lambda _: next(looks))

    await way_in.way_in(paths, "10.0.0.2:8700", None, "db2", "main.py place add db2")

    assert "on db1: incident-commander join --at 10.0.0.2:8700" in capsys.readouterr().out


@pytest.mark.parametrize("address", ["192.168.1.7", "192.168.1.7:65535"])
def test_a_server_of_the_bus_needs_two_ports(
    address: str, capsys: pytest.CaptureFixture[str]
) -> None:
    with pytest.raises(SystemExit):
        parsed("--bus", address)

    assert address in capsys.readouterr().err


async def test_a_machine_that_is_a_place_already_is_told_how_to_go_on(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    name, paths = AuthorId("db1"), RunPaths(tmp_path).make()
    standing = LawStanding(0, 0, 0, 3, FLEET, posts={name: "db1"})

    await adding_place._take_new(paths, None, standing, name, Policy.OBSERVE)

    said = capsys.readouterr().out
    assert "db1 is a place already, with stock" in said
    assert "join --look" in said
    assert "place remove db1" in said


async def test_the_key_that_is_ordered_in_is_that_of_the_machine_which_was_shown(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    standing = LawStanding(0, 0, 0, 3, FLEET)

    async def standing_now(_: Asking) -> LawStanding:
        return standing

    monkeypatch.setattr(adding_place, "standing_of", standing_now)
    other = replace(request(), public_key=Ed25519Signer.from_seed(bytes([1]) * 32).public_key)

    with pytest.raises(CommandError, match="two machines have come"):
        await adding_place._enrol(None, AuthorId("db1"), lambda: other, KEY.public_key)


@pytest.mark.parametrize(
    "wrong", [("--times", "101"), ("--times", "-1"), ("--within", "2d"), ("--for", "31d")]
)
def test_a_permission_beyond_its_limits_is_refused_by_its_flag(
    tmp_path: Path, wrong: tuple[str, str]
) -> None:
    parser = argparse.ArgumentParser()
    place.add_arguments(parser)

    with pytest.raises(CommandError, match=f"^{wrong[0]} is"):
        place.run(parser.parse_args(["permit", "db", *wrong, "--run-dir", str(tmp_path)]))
