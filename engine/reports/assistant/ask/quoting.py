"""Size-limited quotes from runbooks and external tool results, with evidence ids. No I/O."""

import re
from collections.abc import Iterable, Iterator, Sequence

from engine.llm.mcp.tool_results import ExternalToolResult
from engine.llm.request import ExternalQuote
from engine.reports.assistant.ask.evidence_ids import runbook_id, tool_result_id
from engine.reports.assistant.ask.question import ParsedQuestion
from engine.reports.incidents.runbooks.entry import RunbookQuery as Sought
from engine.reports.incidents.runbooks.entry import SearchEntrySource, SearchMatch
from engine.reports.incidents.runbooks.keyword_search import query_for_incident
from engine.reports.incidents.runbooks.terms import search_terms
from engine.stream.past_incidents import PastIncident

MAX_RUNBOOKS = 2
MAX_QUOTE_CHARACTERS = 2_500
"""Maximum length of one quote. Its evidence id opens the full text."""
CONTEXT_CHARACTERS = 400
"""Number of characters included before the best-matching passage."""
ANCHOR_WORDS = 3
"""Number of words from the excerpt that are used to locate it in the full text."""


def search_query_for(question: ParsedQuestion, row: PastIncident | None) -> Sought:
    """Return the runbook search query for the given incident or, without one, for the question's text."""
    if row is not None:
        return query_for_incident(row)
    return Sought(question.text, next(iter(question.services), ""))


def relevant_runbooks(
    found: Iterable[SearchMatch], service: str, search_text: str
) -> list[SearchMatch]:
    """Return the top runbooks among the search results that are clearly relevant.

    A runbook is relevant if it covers ``service``, or if its title shares a word with the service
    name or with the query. The filter is strict because a wrong runbook is worse than none during
    an incident.
    """
    wanted = {*search_terms(search_text), *search_terms(service)}
    chosen = (
        it
        for it in found
        if it.entry.source is SearchEntrySource.RUNBOOK
        and (service in it.entry.services or wanted & {*search_terms(it.entry.title)})
    )
    return [it for it, _ in zip(chosen, range(MAX_RUNBOOKS), strict=False)]


def quote_runbooks(found: Iterable[SearchMatch]) -> Iterator[ExternalQuote]:
    """Yield a quote of the matching part of each runbook."""
    for it in found:
        entry = it.entry
        text = _text_around(entry.text, it.excerpt)
        yield ExternalQuote(runbook_id(entry.key), f"the runbook {entry.key}", text, advises=True)


def quote_tool_results(
    answers: Sequence[ExternalToolResult], at_ms: int
) -> Iterator[ExternalQuote]:
    """Yield each non-empty MCP tool result as a size-limited quote for the LLM.

    ``at_ms`` is the time of the results, which becomes part of the id by which each is cited.
    """
    for it in answers:
        if it.lines:
            text = "\n".join(it.lines)[:MAX_QUOTE_CHARACTERS]
            yield ExternalQuote(
                tool_result_id(it.server, it.tool, at_ms), f"{it.tool} of {it.server}", text
            )


def _text_around(text: str, excerpt: str) -> str:
    """Return a size-limited part of ``text`` that starts shortly before ``excerpt``."""
    if len(text) <= MAX_QUOTE_CHARACTERS:
        return text
    words = excerpt.strip("… ").split()[:ANCHOR_WORDS]
    found = re.search(r"\s+".join(map(re.escape, words)), text)
    begins = (
        text.rfind("\n", 0, max(0, found.start() - CONTEXT_CHARACTERS)) + 1
        if found is not None
        else 0
    )
    return text[begins : begins + MAX_QUOTE_CHARACTERS]
