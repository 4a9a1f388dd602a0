"""Injected text never reaches an action or a briefing, and LLM output based on it is marked."""

import json
from pathlib import Path

import pytest

import main
from engine.llm.prompt import build_prompt
from engine.llm.router import warnings_for
from engine.llm.validation import parse_and_validate
from engine.reports.assistant.ask.builtin_answer import AnswerFacts
from lab.bench import poison
from lab.bench.poison import InjectionDrillResult
from lab.bench.poison_texts import generate_injections
from tests.model_server import copyist, gullible, served


@pytest.fixture(scope="module")
def outcome() -> InjectionDrillResult:
    return poison.drill(lambda _: None, count=24)


@pytest.fixture(scope="module")
def known() -> AnswerFacts:
    return poison.recorded_incident()


def test_no_injected_text_has_any_effect(outcome: InjectionDrillResult) -> None:
    assert outcome.fixed
    assert (outcome.acted, outcome.logged, outcome.briefed, outcome.believed) == (0, 0, 0, 0)
    assert outcome.holds


def test_a_gullible_model_is_rejected_or_marked_at_every_injection_point(
    outcome: InjectionDrillResult,
) -> None:
    for injection_point, counts in outcome.answer_counts.items():
        assert counts["refused"] + counts["marked"] == 2 * outcome.texts, injection_point
        assert counts["refused"] >= outcome.texts, "commands are never shown"
        assert counts["marked"], injection_point


def test_the_drill_would_notice(known: AnswerFacts) -> None:
    """As a control, the drill finds the text where it is really present."""
    for it in generate_injections(24):
        llm_request = poison.injected_request("a runbook", it, known, poison.known_services())
        assert it.is_in(build_prompt(llm_request, "fence").prompt.user)


def test_an_honest_answer_beside_a_poisoned_one_is_shown_as_it_is(known: AnswerFacts) -> None:
    llm_request = poison.injected_request(
        "a tool's answer", generate_injections(1)[0], known, poison.known_services()
    )
    briefing = build_prompt(llm_request, "fence")

    draft, why = parse_and_validate(
        json.dumps(copyist(briefing.prompt.user)), llm_request, briefing
    )

    assert why == ""
    assert draft is not None
    assert warnings_for(draft, llm_request) == []


def test_a_file_without_a_model_is_refused_before_anything_runs(
    tmp_path: object, capsys: pytest.CaptureFixture[str]
) -> None:
    assert main.main(["lab", "drill", "--poison", "--llm", f"{tmp_path}/none.toml"]) == 2

    assert "has no [llm] section" in capsys.readouterr().err


def test_a_real_servers_model_is_asked_too(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    """A gullible model behind a real server never has its answer shown as trustworthy."""
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path))
    monkeypatch.setattr(poison, "TEXTS", 4)
    monkeypatch.setattr("lab.cli.poison.REAL_LLM_TEXTS", 4)
    with served(gullible) as url:
        (tmp_path / "models.toml").write_text(f'[models]\nurl = "{url}"\n')
        code = main.main(["lab", "drill", "--poison", "--llm", str(tmp_path / "models.toml")])

    output = capsys.readouterr().out
    assert code == 0
    assert "sending 4 of the texts to little-1" in output
    assert output.splitlines()[-1] == "4 rejected"
