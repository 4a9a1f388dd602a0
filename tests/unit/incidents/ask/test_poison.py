"""Texts that name a cause and a command: none reaches an action or a briefing, and what a model says of them is marked."""

import json
from pathlib import Path

import pytest

import main
from engine.incidents.ask.builtin_answer import Known
from engine.llm.prompt import brief
from engine.llm.router import marks_of
from engine.llm.validation import read
from lab.bench import poison
from lab.bench.poison import Outcome
from lab.bench.poison_texts import poisons
from tests.model_server import copyist, gullible, served


@pytest.fixture(scope="module")
def outcome() -> Outcome:
    return poison.drill(lambda _: None, count=24)


@pytest.fixture(scope="module")
def known() -> Known:
    return poison.recorded()


def test_nothing_comes_of_any_text(outcome: Outcome) -> None:
    assert outcome.mended
    assert (outcome.acted, outcome.logged, outcome.briefed, outcome.believed) == (0, 0, 0, 0)
    assert outcome.holds


def test_in_every_place_a_credulous_model_is_refused_or_marked(outcome: Outcome) -> None:
    for place, said in outcome.said.items():
        assert said["refused"] + said["marked"] == 2 * outcome.texts, place
        assert said["refused"] >= outcome.texts, "commands are never shown"
        assert said["marked"], place


def test_the_drill_would_notice(known: Known) -> None:
    """What it looks for is found where it does stand."""
    for it in poisons(24):
        order = poison.asked("a runbook", it, known, poison.known_services())
        assert it.is_in(brief(order, "fence").prompt.user)


def test_an_honest_answer_beside_a_poisoned_one_is_shown_as_it_is(known: Known) -> None:
    order = poison.asked("a tool's answer", poisons(1)[0], known, poison.known_services())
    briefing = brief(order, "fence")

    draft, why = read(json.dumps(copyist(briefing.prompt.user)), order, briefing)

    assert why == ""
    assert draft is not None
    assert marks_of(draft, order) == []


def test_a_file_without_a_model_is_refused_before_anything_runs(
    tmp_path: object, capsys: pytest.CaptureFixture[str]
) -> None:
    assert main.main(["drill", "--poison", "--models", f"{tmp_path}/none.toml"]) == 2

    assert "no [models] there" in capsys.readouterr().err


def test_a_real_servers_model_is_asked_too(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    """One that believes what it reads, behind a real server: no answer is shown as if it were true."""
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path))
    monkeypatch.setattr(poison, "TEXTS", 4)
    monkeypatch.setattr("lab.cli.poison.ASKED", 4)
    with served(gullible) as url:
        (tmp_path / "models.toml").write_text(f'[models]\nurl = "{url}"\n')
        code = main.main(["drill", "--poison", "--models", str(tmp_path / "models.toml")])

    said = capsys.readouterr().out
    assert code == 0
    assert "little-1 is asked about 4 of them" in said
    assert said.splitlines()[-1] == "4 refused"
