"""Size-limited quotes from runbooks and external tool results, with evidence ids. No I/O."""

import re
from collections.abc import Iterable, Iterator, Sequence

from engine.incidents.ask.evidence_ids import runbook_id, told_id
from engine.incidents.ask.question import Question
from engine.incidents.runbooks.entry import Found, Source
from engine.incidents.runbooks.entry import Question as Sought
from engine.incidents.runbooks.keyword_search import question_for
from engine.incidents.runbooks.terms import words_of
from engine.llm.mcp.tool_results import Told
from engine.llm.request import Quote
from engine.stream.past_incidents import PastIncident

MOST_RUNBOOKS = 2
MOST_CHARACTERS = 2_500
"""Maximum length of one quote. Its evidence id opens the full text."""
BEFORE = 400
"""Number of characters included before the best-matching passage."""
FEW = 3
"""Number of words from the excerpt that are used to locate it in the full text."""


def sought_for(question: Question, row: PastIncident | None) -> Sought:
    """Return the runbook search query for the incident ``row``, or else for the question text."""
    if row is not None:
        return question_for(row)
    return Sought(question.text, next(iter(question.services), ""))


def fitting(found: Iterable[Found], service: str, said: str) -> list[Found]:
    """Return the best runbooks that cover ``service`` or share a title word with the query.

    The query is ``said`` and the service name. The filter is strict because a wrong runbook is
    worse than none during an incident.
    """
    wanted = {*words_of(said), *words_of(service)}
    chosen = (
        it
        for it in found
        if it.entry.source is Source.RUNBOOK
        and (service in it.entry.services or wanted & {*words_of(it.entry.title)})
    )
    return [it for it, _ in zip(chosen, range(MOST_RUNBOOKS), strict=False)]


def of_runbooks(found: Iterable[Found]) -> Iterator[Quote]:
    """Yield a quote of the matching part of each runbook."""
    for it in found:
        entry = it.entry
        text = _around(entry.text, it.excerpt)
        yield Quote(runbook_id(entry.key), f"the runbook {entry.key}", text, advises=True)


def of_tools(answers: Sequence[Told], at_ms: int) -> Iterator[Quote]:
    """Yield a quote of each non-empty tool result, with an evidence id for the time ``at_ms``."""
    for it in answers:
        if it.lines:
            text = "\n".join(it.lines)[:MOST_CHARACTERS]
            yield Quote(told_id(it.server, it.tool, at_ms), f"{it.tool} of {it.server}", text)


def _around(text: str, excerpt: str) -> str:
    """Return a size-limited part of ``text`` that starts shortly before ``excerpt``."""
    if len(text) <= MOST_CHARACTERS:
        return text
    words = excerpt.strip("… ").split()[:FEW]
    found = re.search(r"\s+".join(map(re.escape, words)), text)
    begins = text.rfind("\n", 0, max(0, found.start() - BEFORE)) + 1 if found is not None else 0
    return text[begins : begins + MOST_CHARACTERS]
