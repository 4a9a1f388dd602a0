"""For realistic questions, the first line answers or states that the log has no answer."""

import re
from collections.abc import Callable, Iterator
from contextlib import closing
from datetime import UTC
from pathlib import Path

import pytest

from engine.reports.assistant.ask.builtin_answer import build_answer
from engine.reports.assistant.ask.first_line import NOT_RECORDED
from engine.reports.assistant.ask.lookup import EvidenceLookup
from tests.unit.incidents.ask.shop_week import NOW, write_week

HERE = Path(__file__).parent


def listed(name: str) -> list[str]:
    return [it for it in (HERE / name).read_text().splitlines() if not it.startswith("#")]


@pytest.fixture(scope="module")
def first_line(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Callable[[str], str]]:
    directory = tmp_path_factory.mktemp("week")
    with pytest.MonkeyPatch.context() as patch:
        patch.setenv("XDG_CACHE_HOME", str(directory / "cache"))
        patch.setenv("XDG_STATE_HOME", str(directory / "state"))
        with closing(EvidenceLookup(write_week(directory))) as evidence_lookup:
            yield (
                lambda text: (
                    build_answer(evidence_lookup.look_up(text, NOW, lambda _: None), UTC)
                    .lead[0]
                    .text
                )
            )


def test_seven_of_eight_questions_are_answered(first_line: Callable[[str], str]) -> None:
    questions = [it.split(" | ") for it in listed("questions.txt")]
    answers = [(text, first_line(text), wanted) for text, wanted in questions]
    wrong = [
        (text, reply)
        for text, reply, wanted in answers
        if reply.startswith(NOT_RECORDED) or not re.search(wanted, reply, re.IGNORECASE)
    ]

    assert len(questions) == 80
    assert len(wrong) <= 10, wrong


def test_what_the_log_does_not_contain_is_not_made_up(first_line: Callable[[str], str]) -> None:
    questions = listed("unanswerable.txt")
    refusal = re.compile(f"{NOT_RECORDED}|no built-in answer|not a question about incidents")
    wrong = [(text, reply) for text in questions if not refusal.search(reply := first_line(text))]

    assert len(questions) == 40
    assert len(wrong) <= 2, wrong


def test_an_old_word_for_should_is_no_name(first_line: Callable[[str], str]) -> None:
    reply = first_line("why is the site down, and what shall I do?")

    assert "shall" not in reply
    assert not reply.startswith(NOT_RECORDED)


def test_a_question_about_the_first_failure_gets_the_oldest_incident(
    first_line: Callable[[str], str],
) -> None:
    assert "password" in first_line("why did it break the first time?")
    assert "password" not in first_line("why did it break?")
