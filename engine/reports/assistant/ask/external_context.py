"""Extra context for an LLM from the configured MCP tools and from semantic runbook search.

The queries have time limits and run only after the built-in answer is shown.
"""

import asyncio
from collections.abc import Callable, Sequence
from pathlib import Path

from msgspec.structs import replace

from engine.core.aws.secret_store import AWS_SECRETS
from engine.core.clock import SystemClock
from engine.core.codec import Malformed
from engine.core.paths import DataPaths
from engine.llm.mcp.tool_results import ExternalToolResult, sanitize_line
from engine.llm.request import ExternalQuote, LlmRequest
from engine.reports.assistant.ask.briefing import TASKS_WITH_EXTERNAL_CONTEXT
from engine.reports.assistant.ask.builtin_answer import AnswerFacts
from engine.reports.assistant.ask.evidence_ids import runbook_id, tool_result_id
from engine.reports.assistant.ask.quoting import (
    MAX_RUNBOOKS,
    quote_runbooks,
    quote_tool_results,
    search_query_for,
)
from engine.reports.assistant.ask.tool_result_cache import CachedToolResult, cache_results
from engine.reports.incidents.runbooks.entry import SearchEntrySource
from engine.reports.incidents.runbooks.instance_search import (
    InstanceRunbookSearch,
    data_dir_of_ledger,
)

TOOL_TIMEOUT_S = 15.0
"""Maximum time to wait for external tools. The results received by then are used."""


def add_external_context(
    ledger: Path, known: AnswerFacts, on_progress: Callable[[str], None], llm_request: LlmRequest
) -> LlmRequest:
    """Add results from external tools and from semantic runbook search to the given LLM request."""
    if llm_request.task not in TASKS_WITH_EXTERNAL_CONTEXT:
        return llm_request
    books = semantic_runbook_quotes(ledger, known) or llm_request.quotes
    return replace(llm_request, quotes=(*books, *query_external_tools(ledger, known, on_progress)))


def semantic_runbook_quotes(ledger: Path, known: AnswerFacts) -> Sequence[ExternalQuote]:
    """Find the runbooks for a question by semantic search, and return excerpts for the LLM.

    Return nothing if semantic search is unavailable.
    """
    row = known.incidents[0] if known.postmortem is not None else None
    sought = replace(search_query_for(known.question, row), source=SearchEntrySource.RUNBOOK)
    try:
        runbook_search = InstanceRunbookSearch(ledger)
    except Malformed:
        return ()
    try:
        found = runbook_search.find(sought, MAX_RUNBOOKS)
        # After a failure, the results are only the keyword matches found earlier.
        if not runbook_search.searched_semantically:
            return ()
    finally:
        runbook_search.close()
    far = [it.entry for it in found if "://" in it.entry.key]
    cache_results(
        ledger,
        [
            CachedToolResult(
                runbook_id(it.key),
                ExternalToolResult(
                    "knowledge base", it.key, tuple(map(sanitize_line, it.text.splitlines()))
                ),
            )
            for it in far
        ],
    )
    return tuple(quote_runbooks(found))


def query_external_tools(
    ledger: Path, known: AnswerFacts, on_progress: Callable[[str], None]
) -> Sequence[ExternalQuote]:
    """Query every configured MCP tool about the incident that a user asked about.

    Return excerpts of the results for the LLM. Progress and error messages go to the given callback.
    """
    if known.postmortem is None:
        return ()
    from engine.config.loader import settings_of
    from engine.llm.mcp.external_tools import (  # Needed only if an LLM is configured.
        call_configured_tools,
        tool_context_for,
    )

    try:
        settings = settings_of(DataPaths(data_dir_of_ledger(ledger)))
    except Malformed as error:
        on_progress(str(error))
        return ()
    if settings is None or not settings.mcp:
        return ()
    AWS_SECRETS.add(settings.secret_references("mcp"))
    servers = {
        name: replace(it, timeout_s=min(it.timeout_s, TOOL_TIMEOUT_S))
        for name, it in settings.mcp.items()
    }
    on_progress(f"querying {', '.join(servers)}")
    answers = asyncio.run(
        call_configured_tools(servers, tool_context_for(known.incidents[0], known.now_ms))
    )
    for it in answers:
        if it.why_not:
            on_progress(f"{it.server}, {it.tool}: no result: {it.why_not}")
    at_ms = SystemClock().unix_ms()
    cache_results(
        ledger,
        [
            CachedToolResult(tool_result_id(it.server, it.tool, at_ms), it)
            for it in answers
            if it.lines
        ],
    )
    return tuple(quote_tool_results(answers, at_ms))
