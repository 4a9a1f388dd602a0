"""The documented output for the recorded incident matches what the commands print."""

import shlex
import time
from collections.abc import Iterator
from pathlib import Path

import pytest

import main

REPOSITORY = Path(__file__).resolve().parents[2]
LEDGER = "assets/incidents/kill-payments/ledger.sqlite"


@pytest.fixture(autouse=True)
def _from_a_checkout(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> Iterator[None]:
    monkeypatch.chdir(REPOSITORY)
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path))
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path))
    with pytest.MonkeyPatch.context() as patch:
        patch.setenv("TZ", "UTC")
        time.tzset()
        yield
    time.tzset()


def test_the_answers_in_the_manual_match_the_real_output(
    capsys: pytest.CaptureFixture[str],
) -> None:
    manual = (REPOSITORY / "docs/how-to/llm.md").read_text()
    _, *examples = manual.split("$ incident-commander ask ")
    assert len(examples) == 2

    for block in examples:
        command, _, shown = block.partition("```")[0].partition("\n")
        assert main.main(["ask", *shlex.split(command)]) == 0
        beginning, cut, _ = shown.partition("…")
        output = capsys.readouterr().out
        assert output.startswith(beginning) if cut else output == shown


def test_the_log_line_in_the_manual_is_understood(capsys: pytest.CaptureFixture[str]) -> None:
    manual = (REPOSITORY / "docs/how-to/llm.md").read_text()
    [command] = [it for it in manual.splitlines() if " ask --line " in it]

    assert main.main([*shlex.split(command)[1:], "--no-llm"]) == 0

    assert capsys.readouterr().out.startswith("This log line means that ")


def test_the_postmortem_in_the_manual_matches_the_start_of_the_real_one(
    capsys: pytest.CaptureFixture[str],
) -> None:
    lines = (REPOSITORY / "docs/how-to/incidents.md").read_text().splitlines()
    shown = [it.removeprefix(">").strip() for it in lines if it.startswith(">")]
    assert len(shown) > 10

    assert main.main(["incident", "export", "--utc", "--ledger", LEDGER]) == 0

    printed = [it.strip() for it in capsys.readouterr().out.splitlines()]
    assert printed[: len(shown)] == shown
