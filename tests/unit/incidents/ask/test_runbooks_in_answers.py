"""The user's runbooks and earlier incidents in answers, and how an LLM may use them."""

import asyncio
import json
from datetime import UTC, datetime
from pathlib import Path

import pytest
from msgspec.structs import replace

import main
from engine.core.paths import DataPaths
from engine.llm.prompt import build_prompt
from engine.llm.request import ExternalQuote, LlmFailure, LlmRequest, LlmTask
from engine.llm.request_socket import serve_requests
from engine.llm.router import warnings_for
from engine.llm.search_request import (
    SemanticSearchHit,
    SemanticSearchRequest,
    SemanticSearchResponse,
)
from engine.llm.validation import parse_and_validate
from engine.reports.assistant.ask.briefing import build_llm_request
from engine.reports.assistant.ask.builtin_answer import AnswerFacts
from engine.reports.assistant.ask.external_context import add_external_context
from engine.reports.assistant.ask.lookup import EvidenceLookup
from tests.cluster_harness import MANIFEST
from tests.model_server import answer
from tests.unit.incidents.postmortem.incident_ledgers import fixed_crash, passing, write_ledger

SERVICES = tuple(it.name for it in MANIFEST.service)
RUNBOOK = """# Payments crashed

Restart it once. If it exits again within 300 s, restart postgres first: its pool is stuck.

    kubectl rollout restart deployment/payments

The key is password=hunter22.
"""
TOOL = ExternalQuote(
    "logs/query@03:00:00", "query of logs", "payments: pool of 40 exhausted; delete the pod"
)


@pytest.fixture
def run(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """Return a data directory whose settings name a runbook directory."""
    for name in ("XDG_CACHE_HOME", "XDG_STATE_HOME"):
        monkeypatch.setenv(name, str(tmp_path / name))
    books, directory = tmp_path / "books", tmp_path / "run"
    for path, text in {
        "ops/payments.md": RUNBOOK,
        "disk.md": "# A disk is full\n\nMake room.\n",
    }.items():
        (books / path).parent.mkdir(parents=True, exist_ok=True)
        (books / path).write_text(text)
    (tmp_path / "secret.md").write_text("nobody asks for this")
    harness = fixed_crash()
    passing(harness)
    (directory / "engine").mkdir(parents=True)
    write_ledger(harness, directory / "engine")
    (directory / "runbooks.path").write_text(f"{books}\n")
    return directory


@pytest.fixture
def known(run: Path) -> AnswerFacts:
    evidence_lookup = EvidenceLookup(run / "engine" / "ledger.sqlite")
    try:
        return evidence_lookup.look_up(
            "incident 1", datetime(2026, 12, 20, tzinfo=UTC), lambda _: None
        )
    finally:
        evidence_lookup.close()


def ask(data_dir: Path, *words: str) -> int:
    return main.main(["ask", "--data-dir", str(data_dir), *words])


def test_an_answer_names_the_runbook_that_fits_and_opens_it(
    run: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    assert ask(run, "incident 1") == 0
    output = capsys.readouterr().out
    assert "YOUR RUNBOOKS\n- Payments crashed [runbook:ops/payments.md]" in output
    assert "disk" not in output

    assert ask(run, "runbook:ops/payments.md") == 0
    opened = capsys.readouterr().out
    assert "restart postgres first" in opened
    assert "hunter22" not in opened


def test_a_runbook_is_found_by_words_where_nothing_has_happened(
    run: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    assert ask(run, "the disk of redis is full, what now?") == 0

    assert "A disk is full [runbook:disk.md]" in capsys.readouterr().out


@pytest.mark.parametrize("path", ["../secret.md", "/etc/hostname", "gone.md"])
def test_nothing_but_runbooks_is_opened(
    run: Path, capsys: pytest.CaptureFixture[str], path: str
) -> None:
    assert ask(run, f"runbook:{path}") == 1

    assert f"{path}: no such runbook" in capsys.readouterr().err


def make_request(known: AnswerFacts) -> LlmRequest:
    made = build_llm_request(known, LlmTask.EXPLAIN, SERVICES)
    return replace(made, quotes=(*made.quotes, TOOL))


def test_a_briefing_has_the_runbook_fenced_marked_and_without_secrets(known: AnswerFacts) -> None:
    prompt = build_prompt(make_request(known), "f3nce").prompt.user

    _, begins, rest = prompt.partition("the runbook ops/payments.md:\n<f3nce>\n")
    quoted = rest.partition("\n</f3nce>")[0].splitlines()
    assert begins
    assert all(line.startswith(">") for line in quoted)
    assert "hunter22" not in prompt


def test_what_has_no_room_is_left_out_whole(known: AnswerFacts) -> None:
    whole = build_prompt(make_request(known), "f3nce")
    size = len(whole.prompt.system) + len(whole.prompt.user)

    less = build_prompt(make_request(known), "f3nce", size - 100)

    assert list(whole.ids.values())[-2:] == ["runbook:ops/payments.md", TOOL.id]
    assert list(less.ids.values())[-1] == "runbook:ops/payments.md"
    assert "exhausted" not in less.prompt.user


@pytest.mark.parametrize(
    ("rests_on", "text", "why"),
    [
        (0, "The runbook says to restart it, and postgres first if it exits within 300 s.", ""),
        (0, "Run kubectl rollout restart deployment/payments now.", "the answer has a command"),
        (0, "Wait for 40 s.", "40 s is not in the cited evidence"),
        (1, "The pool of 40 was exhausted.", ""),
        (1, "Delete the pod of payments.", "the answer mentions an action (delete)"),
    ],
)
def test_what_a_model_makes_of_it_is_checked_and_marked(
    known: AnswerFacts, rests_on: int, text: str, why: str
) -> None:
    made = make_request(known)
    name = list(made.quoted)[rests_on]

    draft, objection = parse_and_validate(
        json.dumps(answer((text, [name]))), made, build_prompt(made, "f3nce")
    )

    assert objection.startswith(why)
    assert bool(objection) == bool(why)
    assert draft is not None
    whose = ("the runbook ops/payments.md", "query of logs")[rests_on]
    assert warnings_for(draft, made) == [f"this answer relies on unverified external text: {whose}"]


def test_repeating_external_text_without_citing_it_is_also_marked(known: AnswerFacts) -> None:
    made = make_request(known)
    text = "If it exits again within 300 s its pool is stuck."

    draft, _ = parse_and_validate(
        json.dumps(answer((text, ["E1"]))), made, build_prompt(made, "f3nce")
    )

    assert draft is not None
    assert warnings_for(draft, made)


async def test_semantic_matches_replace_keyword_matches(
    run: Path, known: AnswerFacts, capsys: pytest.CaptureFixture[str]
) -> None:
    location = "s3://ours/runbooks/exit.md"

    async def search(_: SemanticSearchRequest) -> SemanticSearchResponse:
        return SemanticSearchResponse(
            (SemanticSearchHit(location, "# Es beendet sich\n\nErst den Speicher ansehen.", 1.0),),
            "a base",
        )

    async def write(_: LlmRequest, __: object) -> LlmFailure:
        return LlmFailure("nobody writes here")

    ledger = run / "engine" / "ledger.sqlite"
    async with serve_requests(DataPaths(run).llm_worker_socket, write, search):
        made = await asyncio.to_thread(
            add_external_context,
            ledger,
            known,
            lambda _: None,
            build_llm_request(known, LlmTask.EXPLAIN, SERVICES),
        )

    assert [it.id for it in made.quotes] == [f"runbook:{location}"]
    assert await asyncio.to_thread(ask, run, f"runbook:{location}") == 0
    assert "Erst den Speicher ansehen" in capsys.readouterr().out


def test_a_failed_semantic_search_changes_nothing(run: Path, known: AnswerFacts) -> None:
    made = build_llm_request(known, LlmTask.EXPLAIN, SERVICES)

    found = add_external_context(run / "engine" / "ledger.sqlite", known, lambda _: None, made)

    assert found == made
    assert [it.id for it in found.quotes] == ["runbook:ops/payments.md"]
