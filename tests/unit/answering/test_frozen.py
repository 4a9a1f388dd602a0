"""Whoever asks while people have stopped all automation is told that first."""

from datetime import UTC, datetime

import pytest

from engine.answering.answer import in_words
from engine.answering.plain_answer import Known, answer
from engine.answering.question import understand
from tests.court import MANIFEST

NOW = datetime(2026, 1, 31, 12, tzinfo=UTC)
NOW_MS = round(NOW.timestamp() * 1_000)


@pytest.mark.parametrize(
    ("text", "is_frozen", "said"),
    [
        ("is automation frozen?", True, "All automation is frozen"),
        ("is automation frozen?", False, "Automation is not frozen"),
        ("what is open?", True, "All automation is frozen"),
        ("what is open?", False, "Nothing is open"),
    ],
)
def test_a_freeze_comes_first(text: str, *, is_frozen: bool, said: str) -> None:
    question = understand(text, MANIFEST, NOW)
    known = Known(question, NOW_MS, seen_ms=NOW_MS - 1_000, is_frozen=is_frozen)

    assert in_words(answer(known, UTC), 100).startswith(said)
