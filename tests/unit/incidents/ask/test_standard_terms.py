"""``ask`` understands the standard terms of incident response as well as the earlier wording."""

from datetime import UTC, datetime

import pytest

from chaos.drill.environment import manifest_path
from engine.observe.fleet.manifest import read_manifest
from engine.reports.assistant.ask.question import QuestionIntent, parse_question


@pytest.mark.parametrize(
    ("text", "intent"),
    [
        ("how was payments mended", QuestionIntent.DONE),
        ("how did we mitigate payments", QuestionIntent.DONE),
        ("payments remediation", QuestionIntent.DONE),
        ("who acknowledged it?", QuestionIntent.CALLED),
        ("did it escalate?", QuestionIntent.CALLED),
        ("what is the blast radius?", QuestionIntent.LOST),
        ("what was the MTTR?", QuestionIntent.LASTED),
        ("sitrep", None),
        ("which operator approved it?", QuestionIntent.APPROVED),
        ("was an agent convicted?", QuestionIntent.LIED),
        ("was an agent quarantined?", QuestionIntent.LIED),
        ("did anyone thaw it?", QuestionIntent.FROZEN),
        ("did anyone unfreeze it?", QuestionIntent.FROZEN),
    ],
)
def test_a_term_selects_its_intent(text: str, intent: QuestionIntent | None) -> None:
    fleet = read_manifest(manifest_path("shop"))

    question = parse_question(text, fleet, datetime(2026, 3, 11, tzinfo=UTC))

    assert (question.aim, question.unknown, question.is_foreign) == (intent, (), False)
