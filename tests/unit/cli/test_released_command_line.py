"""Released commands and flags parse as they did, and the current spellings mean the same.

``released_command_lines.jsonl`` was recorded from the parsers of 7098983c and 38a4ac97. It has every
command, every flag and the shortest abbreviation of every flag. Each row holds a command line, the
values that differ from the previous row, and the names that the previous row had and this one lacks.
"""

import argparse
import json
import re
import shlex
from pathlib import Path

import pytest

import main
from engine._compat.command_aliases import renamed_flags
from engine.stream.remote_queries import remote_arguments, remote_query_error

RELEASED = Path(__file__).with_name("released_command_lines.jsonl")
VARIABLE = {"since", "until"}
"""Values that depend on the clock or the time zone."""


def parse(line: str) -> argparse.Namespace:
    return main.make_parser(None).parse_args(shlex.split(line))


def values(line: str) -> dict[str, object]:
    return {
        name: value if isinstance(value, bool | None) else repr(value)
        for name, value in vars(parse(line)).items()
        if not callable(value) and name != "arguments"
    }


def test_every_released_command_line_gives_the_same_namespace() -> None:
    expected: dict[str, object] = {}
    differences = []
    for row in RELEASED.read_text(encoding="utf-8").splitlines():
        line, changed, dropped = json.loads(row)
        expected = {name: it for name, it in expected.items() if name not in dropped} | changed
        found = values(line)
        if line.startswith("operator invite") and " --d" not in line:
            # The default role was lowered from admin to responder after that release.
            found["duty"] = expected["duty"]
        differences += [
            (line, name, value, found.get(name, "missing"))
            for name, value in expected.items()
            if name not in found or (name not in VARIABLE and found[name] != value)
        ]

    assert differences == []


@pytest.mark.parametrize(
    ("current", "released"),
    [
        ("demo --notify a --agent-fault kill-primary", "up --tell a --against-swarm kill-primary"),
        ("connect --mode ask --install", "connect --may ask --keep"),
        ("connect --prometheus u", "connect --prom u"),
        ("unfreeze --data-dir=d", "thaw --run-dir=d"),
        ("maintenance start a --reason disks", "pause a --why disks"),
        ("maintenance list", "pause"),
        ("fleet show", "fleet"),
        ("fleet alias a b --data-dir d", "fleet --run-dir d alias a b"),
        ("policy show", "policy"),
        ("policy set --timeout 3 f", "policy --within 3 set f"),
        ("policy trust a ask --fix restart-service", "trust a ask --repair restart-service"),
        ("node permit a --period 2h", "place permit a --within 2h"),
        ("admin upgrade --cancel --timeout 3", "upgrade --back --within 3"),
        ("incident runbook --dir d", "runbook --folder d"),
        ("ask --fallback-model", "ask --strong"),
        ("ask --no-llm", "ask --no-model"),
        ("demo --llm f", "up --models f"),
        ("lab drill --llm f --parallel 2", "drill --models f --at-once 2"),
        ("lab evaluate d --out f --slo 990/5", "evaluate d --out f --objective 990/5"),
        ("policy trust a auto --force", "trust a auto --anyway"),
        ("notify status", "tell"),
        ("notify test", "tell --test"),
        ("notify test --config f slack", "tell --test slack --config f"),
        ("notify link ana", "tell --link ana"),
        ("notify authorize", "tell --appoint"),
        ("node token create --mode ask --address a", "place token create --may ask --at a"),
        ("node join w --rescan --external-monitor", "join w --look --outside"),
        ("access invite ana --role observer", "operator invite ana --duty answer"),
        ("access invite ana --role admin", "operator invite ana --duty govern"),
        ("access revoke ana", "operator dismiss ana"),
        ("access token issue wall", "token issue wall"),
        ("admin replace-agent diagnosis-1", "agent replace diagnosis-1"),
        ("admin mcp ask 7", "mcp ask 7"),
        ("admin mcp tools", "mcp tools"),
        ("serve mcp", "mcp"),
        ("serve agent --data-dir d --id diagnosis-1", "agent --run-dir d --id diagnosis-1"),
        ("lab bench ablation", "bench worth"),
        ("lab soak f --restart", "day f --anew"),
    ],
)
def test_the_current_spelling_means_the_same(current: str, released: str) -> None:
    assert values(current) == values(released)
    assert parse(current).run is parse(released).run


def test_a_remote_engine_receives_the_released_spelling() -> None:
    sent = remote_arguments(parse("incident runbook disk --limit=3 --connect prod").arguments)

    assert sent == ("runbook", "disk", "--most=3")
    assert remote_query_error(sent) == ""


def test_only_the_status_of_notifications_is_a_remote_query():
    assert not remote_query_error(remote_arguments(parse("notify status --connect prod").arguments))
    assert all(remote_query_error(("tell", it)) for it in ("--link=ana", "--test", "--appoint"))


@pytest.mark.parametrize(
    "line", ["maintenance list a", "tell link ana", "maintenance start", "admin", "lab up"]
)
def test_a_missing_or_extra_word_is_a_usage_error(line: str) -> None:
    with pytest.raises(SystemExit, match="2"):
        parse(line)


def test_the_help_lists_every_current_command_and_no_released_one() -> None:
    listed = re.findall(r"^  ([a-z]+)  ", main.make_parser(None).format_help(), re.MULTILINE)

    assert set(listed) == {command.name.split()[0] for command in main.COMMANDS}


@pytest.mark.parametrize("command", main.COMMANDS, ids=lambda command: command.name)
def test_examples_parse_and_the_help_hides_released_flags(
    command: main.Command, capsys: pytest.CaptureFixture[str]
) -> None:
    for example in command.examples:
        parse(example.partition("  #")[0])
    with pytest.raises(SystemExit, match="0"):
        parse(f"{command.name} --help")

    shown = set(re.findall(r"--[a-z-]+", capsys.readouterr().out))
    assert not shown & set(renamed_flags(command.released[0]))
