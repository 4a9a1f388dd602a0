"""Lets the investigation loop answer a question of ``ask``, below the built-in answer's first line."""

import asyncio
from collections.abc import Callable
from pathlib import Path

from engine.llm.investigation.record import Investigation
from engine.llm.request import LlmFailure
from engine.reports.assistant.ask.answer import CitedAnswer, Part, Statement
from engine.reports.assistant.ask.builtin_answer import AnswerFacts, answered_incident
from engine.reports.assistant.investigations.runner import answer_question
from engine.reports.incidents.opinions.wording import describe_step, opinion_of

PASSED_ON = (
    "Not understood by the built-in rules, so a model answered the question as you typed it."
)


def investigate_question(
    data_dir: Path,
    worker: Path,
    known: AnswerFacts,
    builtin: CitedAnswer,
    progress: Callable[[str], None] = lambda _: None,
    *,
    fallback_only: bool = False,
) -> CitedAnswer | LlmFailure | None:
    """Return a model's answer to the question in ``known``, or why the model gave none.

    Return None if no model called a tool. Such a model may still be able to describe the evidence.
    """

    def show(record: Investigation) -> None:
        progress(describe_step(record.steps[-1]) if record.steps else "the model is investigating")

    question = known.question
    record = asyncio.run(
        answer_question(
            *(data_dir, worker, question.text, show),
            # An incident that the rules only inferred would mislead the model if they are wrong.
            incident=answered_incident(known) if question.incident else "",
            fallback_only=fallback_only,
        )
    )
    progress("")
    if record.report is None:
        return LlmFailure(record.why) if any(it.call for it in record.steps) else None
    opinion = opinion_of(record)
    conclusion = Statement(f"{opinion.label}: {opinion.conclusion}")
    parts = tuple(
        Part(f"{title} (model)", tuple(map(Statement, texts)))
        for title, texts in opinion.sections()
    )
    written_by = f"written by {record.model}: {opinion.usage}; use --no-llm for the built-in answer"
    if question.is_foreign:
        return CitedAnswer((conclusion,), parts, written_by, understood=PASSED_ON)
    if not answered_incident(known):
        parts += builtin.parts[:1]
    lead = (*builtin.lead[:1], conclusion)
    return CitedAnswer(lead, parts, written_by, understood=builtin.understood)
