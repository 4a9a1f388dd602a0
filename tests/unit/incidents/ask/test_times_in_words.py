"""Parsing of times in questions: in words, in digits and as clock times."""

from datetime import UTC, datetime

import pytest

from engine.reports.assistant.ask.question import parse_question
from engine.reports.assistant.ask.time_ranges import parse_time_range
from tests.cluster_harness import MANIFEST

NOW = datetime(2026, 12, 22, 16, 4, tzinfo=UTC)
"""A Tuesday."""


def clock(at_ms: int) -> str:
    return f"{datetime.fromtimestamp(at_ms / 1_000, UTC):%d %H:%M}" if at_ms else ""


@pytest.mark.parametrize(
    ("text", "since", "until"),
    [
        ("in the last ten minutes", "22 15:54", ""),
        ("in the last 10 min", "22 15:54", ""),
        ("in the last half hour", "22 15:34", ""),
        ("twenty-five minutes ago", "22 15:39", ""),
        ("in the last couple of hours", "22 14:04", ""),
        ("last 90 seconds", "22 16:02", ""),
        ("since 15:40", "22 15:40", ""),
        ("since 3", "22 15:00", ""),
        ("since half past three", "22 15:30", ""),
        ("since quarter to four", "22 15:45", ""),
        ("since noon", "22 12:00", ""),
        ("from 15:30 to 15:40", "22 15:30", "22 15:40"),
        ("between three and four", "22 15:00", "22 16:00"),
        ("until 15:40", "22 00:00", "22 15:40"),
        ("this morning", "22 00:00", "22 12:00"),
        ("since this morning", "22 00:00", ""),
        ("yesterday evening", "21 18:00", "22 00:00"),
        ("seit halb vier", "22 15:30", ""),
        ("in den letzten zehn minuten", "22 15:54", ""),
        ("seit einer halben stunde", "22 15:34", ""),
        ("one of three services", "", ""),
    ],
)
def test_a_time_in_natural_language_is_parsed(text: str, since: str, until: str) -> None:
    span = parse_time_range(text, NOW)

    assert (clock(span.since_ms), clock(span.until_ms)) == (since, until)


def test_a_number_in_words_is_no_unknown_name() -> None:
    question = parse_question("what happened in the last ten minutes?", MANIFEST, NOW)

    assert not question.unknown
    assert not question.is_foreign
