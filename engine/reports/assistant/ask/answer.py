"""Data types and terminal formatting of an answer whose statements cite evidence. No I/O."""

import textwrap
from collections.abc import Iterable, Iterator

import msgspec

from engine.reports.incidents.postmortem.escaping import plain


class Statement(msgspec.Struct, frozen=True):
    """One statement of an answer, with the ids of its evidence."""

    text: str
    evidence: tuple[str, ...] = ()
    """Evidence ids, which the user can open with ``ask ID``."""


class Part(msgspec.Struct, frozen=True):
    """A group of related statements under a heading."""

    heading: str
    statements: tuple[Statement, ...]


class CitedAnswer(msgspec.Struct, frozen=True):
    """The answer to one question."""

    lead: tuple[Statement, ...]
    """The opening statements, which contain the essential answer."""
    parts: tuple[Part, ...] = ()
    written_by: str = ""
    """The LLM that wrote the answer and its cost. Empty for a built-in answer."""
    marks: tuple[str, ...] = ()
    """Warnings about the answer's reliability, shown above it."""
    understood: str = ""
    """Which question and which incidents the answer is about. It is shown first."""


def format_answer(answer: CitedAnswer, width: int) -> str:
    """Format ``answer`` for a terminal, wrapped at ``width`` columns."""
    # The direct answer gets its own paragraph; the LLM's sentences share the next one.
    alone = 1 if answer.parts or answer.written_by else 0
    leads = (answer.lead[:alone], answer.lead[alone:])
    blocks = [
        textwrap.fill(" ".join(_format_statements(it)), width, break_on_hyphens=False)
        for it in leads
        if it
    ]
    blocks[:0] = [textwrap.fill(f"▲ {plain(mark)}", width) for mark in answer.marks]
    if answer.understood:
        blocks.insert(0, textwrap.fill(plain(answer.understood), width, break_on_hyphens=False))
    for part in answer.parts:
        items = (
            textwrap.fill(f"- {statement}", width, subsequent_indent="  ", break_on_hyphens=False)
            for statement in _format_statements(part.statements)
        )
        blocks.append("\n".join([plain(part.heading).upper(), *items]))
    if answer.written_by:
        blocks.append(f"— {plain(answer.written_by)}")
    return "\n\n".join(blocks) + "\n"


def _format_statements(statements: Iterable[Statement]) -> Iterator[str]:
    """Format each statement, omitting evidence ids that repeat those of the previous one."""
    before: tuple[str, ...] = ()
    for it in statements:
        yield _format_statement(it) if it.evidence != before else plain(it.text)
        before = it.evidence


def _format_statement(statement: Statement) -> str:
    named = f" [{', '.join(statement.evidence)}]" if statement.evidence else ""
    return plain(statement.text) + named
