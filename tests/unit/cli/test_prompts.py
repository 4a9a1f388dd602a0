"""Prompts accept Enter for the default and short answers, and are skipped without a user."""

import sys

import pytest

from engine.cli.common.prompts import TerminalPrompter


class Terminal:
    """Fake standard input and output for a user who types ``lines``."""

    def __init__(self, monkeypatch: pytest.MonkeyPatch, *lines: str) -> None:
        typed = iter(lines)
        self.questions: list[str] = []

        def read(question: str) -> str:
            self.questions.append(question)
            line = next(typed, None)
            if line is None:
                raise EOFError
            return line

        monkeypatch.setattr("builtins.input", read)
        monkeypatch.setattr(sys.stdin, "isatty", lambda: True, raising=False)
        monkeypatch.setattr(sys.stdout, "isatty", lambda: True, raising=False)


MODES = ("observe", "ask", "auto")


def test_answers_may_be_short_and_enter_takes_the_default(monkeypatch: pytest.MonkeyPatch) -> None:
    terminal = Terminal(monkeypatch, "AS", "", "a", "perhaps", "auto")
    questions = TerminalPrompter(take_defaults=False)

    assert questions.choice("What?", MODES, "observe") == "ask"
    assert questions.choice("What?", MODES, "observe") == "observe"
    assert questions.choice("What?", MODES, "observe") == "auto"
    assert terminal.questions == ["What? [OBSERVE/ask/auto] "] * 5
    assert questions.agreed("Sure?", default=False) is False


def test_the_default_is_used_and_printed_when_prompting_is_off(
    monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    terminal = Terminal(monkeypatch, "no")

    assert TerminalPrompter(take_defaults=True).agreed("Write it?", default=True)
    assert terminal.questions == []
    assert capsys.readouterr().out == "Write it? yes (default, not prompted)\n"
