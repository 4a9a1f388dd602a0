"""Every command parses its examples, and a mistyped command line is a usage error."""

import argparse
import re
import shlex

import pytest

import main
from engine.stream.remote_queries import remote_arguments, remote_query_error


def parse(line: str) -> argparse.Namespace:
    return main.make_parser().parse_args(shlex.split(line))


def test_only_the_status_of_notifications_is_a_remote_query():
    assert not remote_query_error(remote_arguments(parse("notify status --connect prod").arguments))
    assert all(remote_query_error(("notify", it)) for it in ("link", "test", "authorize"))


@pytest.mark.parametrize(
    "line", ["maintenance list a", "tell", "maintenance start", "admin", "lab up"]
)
def test_a_missing_or_extra_word_is_a_usage_error(line: str) -> None:
    with pytest.raises(SystemExit, match="2"):
        parse(line)


def test_the_help_lists_every_command() -> None:
    listed = re.findall(r"^  ([a-z]+)  ", main.make_parser().format_help(), re.MULTILINE)

    assert set(listed) == {command.name.split()[0] for command in main.COMMANDS}


@pytest.mark.parametrize("command", main.COMMANDS, ids=lambda command: command.name)
def test_the_examples_and_the_help_parse(command: main.Command) -> None:
    for example in command.examples:
        assert parse(example.partition("  #")[0]).command == command.name
    with pytest.raises(SystemExit, match="0"):
        parse(f"{command.name} --help")


def test_a_command_without_its_group_is_pointed_to(capsys: pytest.CaptureFixture[str]) -> None:
    with pytest.raises(SystemExit, match="2"):
        parse("backup prod.backup")

    assert "Did you mean admin backup?" in capsys.readouterr().err
