"""``ask`` states what it understood, lists the incidents that fit, and refuses other questions."""

import re
from collections.abc import Callable, Iterator
from contextlib import closing
from datetime import UTC, datetime
from pathlib import Path

import pytest

from engine.core.types import FaultKind
from engine.reports.assistant.ask.answer import CitedAnswer, format_answer
from engine.reports.assistant.ask.builtin_answer import build_answer
from engine.reports.assistant.ask.lookup import EvidenceLookup
from engine.reports.assistant.ask.understanding import NOT_UNDERSTOOD
from engine.reports.assistant.investigations.cases import BUNDLED_CASES, unpack_recording
from tests.unit.incidents.ask.shop_week import NOW, Week, write_week

Ask = Callable[[str], CitedAnswer]
RECORDED = datetime(2026, 12, 26, 20, 50, tzinfo=UTC)
QUESTIONS = [
    it.split(" | ")
    for it in Path(__file__).with_name("on_call_questions.txt").read_text("utf-8").splitlines()
    if not it.startswith("#")
]


def open_assistant(directory: Path, ledger: Path, now: datetime) -> Iterator[Ask]:
    with pytest.MonkeyPatch.context() as patch:
        patch.setenv("XDG_CACHE_HOME", str(directory / "cache"))
        patch.setenv("XDG_STATE_HOME", str(directory / "state"))
        with closing(EvidenceLookup(ledger)) as lookup:
            yield lambda text: build_answer(
                lookup.for_people(lookup.look_up(text, now, lambda _: None)), UTC
            )


@pytest.fixture(scope="module")
def wordpress(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Ask]:
    directory = tmp_path_factory.mktemp("wordpress")
    recording = unpack_recording(
        BUNDLED_CASES.with_name("wordpress.tar.xz"), directory / "recording"
    )
    yield from open_assistant(directory, recording / "ledger.sqlite", RECORDED)


@pytest.fixture(scope="module")
def week(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Ask]:
    directory = tmp_path_factory.mktemp("week")
    yield from open_assistant(directory, write_week(directory), NOW)


@pytest.mark.parametrize(("question", "expected"), QUESTIONS, ids=[it[0] for it in QUESTIONS])
def test_an_on_call_question(wordpress: Ask, question: str, expected: str) -> None:
    answer = wordpress(question)

    assert format_answer(answer, 400).splitlines()[0] == answer.understood
    if expected == "refused":
        assert answer.understood == NOT_UNDERSTOOD
        assert [it.heading for it in answer.parts] == ["What you can ask"]
    elif expected.startswith("one of "):
        (fitting,) = answer.parts
        assert [it.evidence[0] for it in fitting.statements] == expected.split()[2:]
        assert not answer.lead[0].evidence
    else:
        assert re.search(f"^Understood: .*{expected}", f"{answer.understood} {answer.lead[0].text}")


def test_a_number_selects_one_of_the_incidents_that_fit(wordpress: Ask) -> None:
    assert "for incident #2," in wordpress("did the rollback of the release work #2").understood


@pytest.mark.parametrize(
    ("question", "number"),
    [
        ("how many requests failed because of the crash", 2),
        ("was anyone paged for the catalog incident", 2),
        ("who was paged for the password", 1),
        ("how long did the hang last", 3),
        ("why is it broken?", 4),
    ],
)
def test_the_open_incident_is_used_only_if_no_other_is_meant(
    week: Ask, question: str, number: int
) -> None:
    assert f"for incident #{number}," in week(question).understood


@pytest.mark.parametrize("question", ["how long did the rollback take", "impact of the bad deploy"])
def test_the_open_incident_does_not_stand_in_for_one_that_never_happened(
    week: Ask, question: str
) -> None:
    assert week(question).lead[0].text.startswith("The ledger does not record any incident")


def test_a_release_that_the_agents_suspect_is_not_denied(tmp_path: Path) -> None:
    history = Week()
    history.breaks("orders", FaultKind.BAD_DEPLOY, "gateway")
    history.at(11, 14, 50)

    for ask in open_assistant(tmp_path, history.write(tmp_path), NOW):
        for question in ("any deploys in the last hour", "was there a deploy before it broke?"):
            assert "The agents suspect a change" in ask(question).lead[0].text
