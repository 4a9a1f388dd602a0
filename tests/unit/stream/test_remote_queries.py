"""An engine runs only read-only commands for remote clients, and none that name files."""

from datetime import timedelta

import pytest

from engine.stream.remote_queries import (
    REMOTE_QUERIES,
    remote_arguments,
    remote_query_error,
    zone_name,
)
from main import make_parser


@pytest.mark.parametrize(
    "line",
    [
        "ask",
        "ask why is checkout slow?",
        "ask --json --line=ERROR",
        "incident list --service payments --since 36h timeout --json -",
        "incident show 7 --utc",
        "incident export --format html",
        "incident report --week",
        "incident runbook disk full --limit=3",
    ],
)
def test_read_only_commands_are_allowed(line: str) -> None:
    assert remote_query_error(line.split()) == ""


@pytest.mark.parametrize(
    "line",
    [
        "",
        "engine --config x",
        "incident",
        "ask --data-dir /elsewhere",
        "ask --run=/elsewhere",
        "ask --ledger=/etc/passwd",
        "ask --change /etc/passwd",
        "ask -- --ledger=x",
        "ask --json=x",
        "incident list --json /tmp/x",
        "incident list --csv=/tmp/x",
        "incident export --out x",
        "incident export --template /etc/passwd",
        "incident export --certificates x",
        "incident runbook --dir /",
        f"ask {'x' * 5_000}",
        "ask" + " x" * 70,
    ],
)
def test_other_commands_are_rejected(line: str) -> None:
    assert remote_query_error(line.split())


@pytest.mark.parametrize("command", REMOTE_QUERIES)
def test_each_allowed_option_takes_the_same_arguments_as_in_the_command(
    command: tuple[str, ...],
) -> None:
    values = {"--kind": "crash", "--format": "md", "--limit": "3", "--since": "36h"}
    if command[0] == "change":
        values |= {"--kind": "release", "--verdict": "healthy", "--until": "1h", "--limit": "3"}
    for option, takes in REMOTE_QUERIES[command].items():
        words = [
            *command,
            *(["3fa1b2c4"] if command == ("change", "show") else []),
            option,
            *([takes if takes == "-" else values.get(option, "x")] if takes else []),
        ]

        assert remote_query_error(words) == ""
        make_parser().parse_args([*words, "--data-dir", "run"])


def test_options_that_select_the_engine_are_not_forwarded() -> None:
    given = ["ask", "--connect", "shop", "why?", "--connect=shop", "--traceback"]

    assert remote_arguments(given) == ("ask", "why?")


@pytest.mark.parametrize(
    ("east", "name"),
    [(0, "<+00>+00:00"), (120, "<+02>-02:00"), (-210, "<-0330>+03:30"), (345, "<+0545>-05:45")],
)
def test_a_time_zone_is_given_in_posix_format(east: int, name: str) -> None:
    assert zone_name(timedelta(minutes=east)) == name
