"""``main.py admin llm-usage``: the cost per accepted answer, compared with only the fallback model."""

from contextlib import closing
from pathlib import Path

import pytest

import main
from engine.core.clock import SystemClock
from engine.core.paths import DataPaths
from engine.llm.budget import LlmCall, LlmCallOutcome, LlmCostStore, cost_store_path
from engine.llm.model import TokenUsage
from engine.llm.routing_estimate import ModelBenchmarkResult, estimate_routing
from engine.llm.settings import LlmBudget

CENT = 10_000_000


def test_cost_is_reported_by_task(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path / "state"))
    paths = DataPaths(tmp_path / "run").make()
    assert main.main(["admin", "llm-usage", "--data-dir", str(paths.root)]) == 0
    assert "no LLM has been used yet" in capsys.readouterr().out
    now_ms = SystemClock().unix_ms()
    with closing(LlmCostStore(cost_store_path(paths))) as accounts:
        for request_id, tier, verdict, cost in (
            ("1", "cheap", "accepted", CENT),
            ("2", "cheap", "refused", CENT),
            ("2", "strong", "accepted", 10 * CENT),
        ):
            call = LlmCall(request_id, "", "answer", tier, f"{tier}-1", 20 * CENT)
            number = accounts.reserve(call, LlmBudget(), now_ms)
            assert isinstance(number, int)
            why = "" if verdict == "accepted" else "the answer has 9 sentences"
            accounts.settle(number, LlmCallOutcome(verdict, why, TokenUsage(1, 1), cost, 10 * CENT))

    assert main.main(["admin", "llm-usage", "--data-dir", str(paths.root)]) == 0

    output = capsys.readouterr().out
    assert "spent $0.1200 today" in output
    assert "cheap-1,strong-1 2 2 unknown 0.1200 unknown 0.2000" in " ".join(output.split())
    assert "saved" not in output
    assert "0 answers were rated, and 10 " in output
    assert "rejected 1 times: the answer has 9 sentences" in output


def test_helpfulness_comes_from_reader_ratings(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path / "state"))
    paths = DataPaths(tmp_path / "run").make()
    arguments = ["admin", "llm-usage", "--data-dir", str(paths.root)]
    with closing(LlmCostStore(cost_store_path(paths))) as accounts:
        assert accounts.judge(helped=True) == ""
        for number in range(10):
            call = LlmCall(str(number), "", "answer", "cheap", "cheap-1", CENT)
            reserved = accounts.reserve(call, LlmBudget(), SystemClock().unix_ms())
            assert isinstance(reserved, int)
            accounts.settle(
                reserved, LlmCallOutcome("accepted", "", TokenUsage(1, 1), CENT, 5 * CENT)
            )
            text = "--helped" if number < 4 else "--did-not-help"
            assert main.main([*arguments, text]) == 0
    assert "rating saved for the last answer (answer)" in capsys.readouterr().out

    assert main.main(arguments) == 0

    text = capsys.readouterr().out
    assert "4 of 10 0.1000 0.02500 0.5000" in " ".join(text.split())
    assert "4 of 10 rated answers were helpful" in text
    assert "80% saved" in text


def test_a_limit_counts_what_is_reserved(tmp_path: Path) -> None:
    call = LlmCall("1", "shop/payments#1", "answer", "cheap", "cheap-1", 20 * CENT)
    with closing(LlmCostStore(tmp_path / "models.sqlite")) as accounts:
        assert isinstance(accounts.reserve(call, LlmBudget(incident=0.5), 0), int)
        assert isinstance(accounts.reserve(call, LlmBudget(incident=0.5), 0), int)
        assert "raise incident in [llm.budget_usd]" in str(
            accounts.reserve(call, LlmBudget(incident=0.5), 0)
        )
        assert "raise day in" in str(accounts.reserve(call, LlmBudget(incident=9, day=0.5), 0))
        # The budget resets the next day, and free calls are always allowed.
        assert isinstance(accounts.reserve(call, LlmBudget(incident=9, day=0.5), 86_400_000), int)
        free = LlmCall("1", "", "answer", "cheap", "little-1", 0)
        assert isinstance(accounts.reserve(free, LlmBudget(0, 0, 0), 0), int)


def test_what_the_router_would_save_is_reckoned_from_published_results(
    capsys: pytest.CaptureFixture[str],
) -> None:
    assert main.main(["admin", "llm-usage", "--what-if"]) == 0

    output = capsys.readouterr().out
    assert "using only opus-5.5: 100% correct, $0.2308 per answer" in output
    row = next(line for line in output.splitlines() if line.startswith("haiku-5.5"))
    assert "+72 % at 98 %" in row
    assert (
        next(line for line in output.splitlines() if line.startswith("haiku-4.5")).count("-") == 4
    )


def test_a_perfect_check_costs_only_what_it_must() -> None:
    cheap, fallback = ModelBenchmarkResult(50, 100, 1.0), ModelBenchmarkResult(100, 100, 10.0)

    found = estimate_routing(cheap, fallback, caught=1.0)

    # All wrong answers and one in ten correct ones are retried.
    assert found.saved == pytest.approx(1 - (0.01 + 0.55 * 0.1) / 0.1)
    assert found.quality == 1.0


@pytest.mark.parametrize(
    ("text", "why"),
    [
        ("study = 1", "Expected `array`"),
        ('[[study]]\nname = "a"\nsource = "b"\n[study.model]\n', "length >= 2"),
        (
            (
                '[[study]]\nname = "a"\nsource = "b"\n[study.model]\n'
                "x = { right = 3, of = 2, dollars = 1 }\ny = { right = 1, of = 2, dollars = 1 }\n"
            ),
            "3 correct answers exceed the 2 tasks",
        ),
    ],
)
def test_wrong_results_are_refused_with_a_remedy(
    tmp_path: Path, capsys: pytest.CaptureFixture[str], text: str, why: str
) -> None:
    (tmp_path / "results.toml").write_text(text)

    assert main.main(["admin", "llm-usage", "--what-if", str(tmp_path / "results.toml")]) == 1

    error = capsys.readouterr().err
    assert why in error
    assert "model-results.toml for an example" in error
