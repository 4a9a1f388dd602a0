"""The command line prints one clear line for each kind of failure."""

import argparse
import sys
from collections.abc import Generator
from pathlib import Path
from types import ModuleType

import pytest

import main
from engine.cli import CommandError
from engine.cli.common.finding import DoctorFinding, DoctorStatus
from engine.cli.doctor.command import format_finding
from engine.reports.assistant.ask import flow


def install_command(monkeypatch: pytest.MonkeyPatch, failure: BaseException | None) -> None:
    """Register a command ``try`` that raises ``failure``, or returns 3."""
    module = ModuleType("command_under_test")

    def add_arguments(parser: argparse.ArgumentParser) -> None:
        parser.add_argument("--size", type=int)

    def run(args: argparse.Namespace) -> int:
        assert args.command == "try"
        if failure is not None:
            raise failure
        return 3

    vars(module).update(add_arguments=add_arguments, run=run)
    monkeypatch.setitem(sys.modules, module.__name__, module)
    command = main.Command("try", "tries", module.__name__, ("try",))
    monkeypatch.setattr(main, "COMMANDS", (command,))


def test_exit_code_is_the_commands(monkeypatch: pytest.MonkeyPatch) -> None:
    install_command(monkeypatch, None)

    assert main.main(["try"]) == 3


@pytest.mark.parametrize(
    ("failure", "code", "line"),
    [
        (CommandError("no\nfleet"), 1, "main.py try: no fleet\n"),
        (CommandError("not so", exit_code=2), 2, "main.py try: not so\n"),
        (OSError("disk full"), 1, "main.py try: disk full\n"),
        (KeyboardInterrupt(), 130, ""),
    ],
)
def test_failure_is_one_line(
    monkeypatch: pytest.MonkeyPatch,
    capsys: pytest.CaptureFixture[str],
    failure: BaseException,
    code: int,
    line: str,
) -> None:
    install_command(monkeypatch, failure)

    assert main.main(["try"]) == code
    assert capsys.readouterr() == ("", line)


def test_a_failure_without_a_message_shows_its_type_and_location(
    monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    install_command(monkeypatch, TimeoutError())

    assert main.main(["try"]) == 1
    assert "internal error: TimeoutError at test_command_line.py:" in capsys.readouterr().err


def test_an_internal_error_names_its_location(
    monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    install_command(monkeypatch, ZeroDivisionError("by zero"))

    assert main.main(["try"]) == 1
    stderr = capsys.readouterr().err
    assert stderr.count("\n") == 1
    assert "internal error: ZeroDivisionError: by zero at test_command_line.py:" in stderr
    with pytest.raises(ZeroDivisionError):
        main.main(["--traceback", "try"])


@pytest.mark.parametrize("arguments", [[], ["nope"], ["try", "--size", "x"], ["try", "--nope"]])
def test_misuse_is_one_line_and_exit_2(
    monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str], arguments: list[str]
) -> None:
    install_command(monkeypatch, None)

    with pytest.raises(SystemExit, match="2"):
        main.main(arguments)

    stderr = capsys.readouterr().err
    assert stderr.count("\n") == 1
    assert "--help" in stderr


@pytest.mark.parametrize("command", main.COMMANDS, ids=lambda command: command.name)
def test_every_command_has_help_with_examples(
    command: main.Command, capsys: pytest.CaptureFixture[str]
) -> None:
    with pytest.raises(SystemExit, match="0"):
        main.main([*command.name.split(), "--help"])

    assert f"examples:\n  main.py {command.name}" in capsys.readouterr().out


def test_finding_shows_glyph_word_and_remedy() -> None:
    finding = DoctorFinding("NATS", DoctorStatus.MISSING, "no binary found", "make venv")

    assert format_finding(finding, plain=False).splitlines() == [
        "✗ missing  NATS             no binary found",
        "  fix:     make venv",
    ]
    assert "✗" not in format_finding(finding, plain=True)


@pytest.mark.parametrize(
    "line",
    ["fleet ignore a --connect x", "admin backup --connect=x", "access token list --connect x"],
)
def test_what_works_on_the_engines_machine_only_reports_that_limit(
    line: str, capsys: pytest.CaptureFixture[str]
) -> None:
    with pytest.raises(SystemExit) as left:
        main.main(line.split())

    assert left.value.code == 2
    assert "works only on the engine's host" in capsys.readouterr().err


def test_a_console_question_is_answered_from_the_local_data_directory(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    def answers(*_: object) -> Generator[str, None, str]:
        yield "all is well"
        return "judge"

    monkeypatch.setattr(flow, "generate_answers", answers)
    output = main.answer_question(Path("run"), "how are things?", 80)

    assert next(output) == "all is well"
    with pytest.raises(StopIteration) as ended:
        next(output)
    assert ended.value.value == "judge"


def test_a_subcommand_has_its_own_help(capsys: pytest.CaptureFixture[str]) -> None:
    with pytest.raises(SystemExit) as exit_:
        main.main(["node", "list", "--help"])

    assert exit_.value.code == 0
    assert "--json" in capsys.readouterr().out
