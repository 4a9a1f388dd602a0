"""The address of an external bus must be complete and must not contain a password."""

import argparse
from pathlib import Path

import pytest

from engine.cli import CommandError
from engine.cli.common.component import (
    add_distributed_arguments,
    add_required_data_dir,
    bus_servers,
    paths_of,
)
from engine.cli.serve import engine


def parsed(*words: str) -> argparse.Namespace:
    parser = argparse.ArgumentParser()
    add_required_data_dir(parser)
    add_distributed_arguments(parser)
    return parser.parse_args(words)


def test_servers_come_from_the_option_or_else_from_the_environment(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setenv("IC_BUS", "nats://a:4222, nats://b.example:4222")

    assert parsed("--data-dir", "r").bus == ("nats://a:4222", "nats://b.example:4222")
    assert parsed("--data-dir", "r", "--bus", "nats://c:4222").bus == ("nats://c:4222",)

    monkeypatch.delenv("IC_BUS")
    assert parsed("--data-dir", "r").bus == ()


@pytest.mark.parametrize("text", ["http://a:4222", "nats://a", "a:4222", "nats://u:secret@a:4222"])
def test_anything_else_is_refused_and_a_password_is_not_repeated(text: str) -> None:
    with pytest.raises(argparse.ArgumentTypeError, match="is not a bus server URL") as refused:
        bus_servers(text)

    assert "secret" not in str(refused.value)


def test_an_external_bus_and_a_private_directory_must_be_given_together(tmp_path: Path) -> None:
    at, bus = ("--data-dir", str(tmp_path)), ("--bus", "nats://a:4222")

    with pytest.raises(CommandError, match="must be used together"):
        paths_of(parsed(*at, *bus))
    with pytest.raises(CommandError, match="must be used together"):
        paths_of(parsed(*at, "--private-dir", str(tmp_path)))
    with pytest.raises(CommandError, match="no such directory"):
        paths_of(parsed(*at, *bus, "--private-dir", str(tmp_path / "none")))

    paths = paths_of(parsed(*at, *bus, "--private-dir", str(tmp_path / "..")))
    assert paths.agents.parent == paths.apart


def test_an_operator_is_given_with_a_public_key(
    capsys: pytest.CaptureFixture[str], tmp_path: Path
) -> None:
    key = "ab" * 32
    parser = argparse.ArgumentParser()
    engine.add_arguments(parser)

    given = parser.parse_args(["--data-dir", str(tmp_path), "--operator", f"ana={key}"])

    assert given.operator == [("ana", bytes.fromhex(key))]
    with pytest.raises(CommandError, match="--operator needs --bus"):
        engine.run(given)
    for wrong in (key, f"ana={key[:-2]}", "ana=key"):
        with pytest.raises(SystemExit):
            parser.parse_args(["--operator", wrong])
        assert "Use NAME=KEY" in capsys.readouterr().err
