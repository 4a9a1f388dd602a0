"""Extra context for an LLM from the configured MCP tools and from semantic runbook search.

The queries have time limits and run only after the built-in answer is shown.
"""

import asyncio
from collections.abc import Callable, Sequence
from pathlib import Path

from msgspec.structs import replace

from engine.core.clock import SystemClock
from engine.core.codec import Malformed
from engine.core.paths import RunPaths
from engine.incidents.ask.briefing import TOLD_BY_OTHERS
from engine.incidents.ask.builtin_answer import Known
from engine.incidents.ask.evidence_ids import runbook_id, told_id
from engine.incidents.ask.quoting import MOST_RUNBOOKS, of_runbooks, of_tools, sought_for
from engine.incidents.ask.tool_result_cache import Kept, keep
from engine.incidents.runbooks.entry import Source
from engine.incidents.runbooks.instance_search import RunLibrary, root_of
from engine.llm.mcp.tool_results import Told, one_line
from engine.llm.request import Order, Quote

WITHIN_S = 15.0
"""Maximum time to wait for external tools. The results received by then are used."""


def with_others(ledger: Path, known: Known, tell: Callable[[str], None], order: Order) -> Order:
    """Add external tool results and semantic runbook matches to the LLM request ``order``."""
    if order.task not in TOLD_BY_OTHERS:
        return order
    books = found_by_meaning(ledger, known) or order.quotes
    return replace(order, quotes=(*books, *told_by_others(ledger, known, tell)))


def found_by_meaning(ledger: Path, known: Known) -> Sequence[Quote]:
    """Return quotes of the best-matching runbooks, or nothing if semantic search is unavailable."""
    row = known.incidents[0] if known.told is not None else None
    sought = replace(sought_for(known.question, row), source=Source.RUNBOOK)
    try:
        library = RunLibrary(ledger)
    except Malformed:
        return ()
    try:
        found = library.find(sought, MOST_RUNBOOKS)
        # ``said`` is "name" on success and "name: error" on failure. After a failure the results
        # are only the keyword matches found earlier.
        if not library.said or ": " in library.said:
            return ()
    finally:
        library.close()
    far = [it.entry for it in found if "://" in it.entry.key]
    keep(
        ledger,
        [
            Kept(
                runbook_id(it.key),
                Told("knowledge base", it.key, tuple(map(one_line, it.text.splitlines()))),
            )
            for it in far
        ],
    )
    return tuple(of_runbooks(found))


def told_by_others(ledger: Path, known: Known, tell: Callable[[str], None]) -> Sequence[Quote]:
    """Query every configured MCP tool about the incident in ``known`` and return quotes.

    Progress and failures are reported through ``tell``.
    """
    if known.told is None:
        return ()
    from engine.config.loader import settings_of
    from engine.llm.mcp.external_tools import (  # Needed only if an LLM is configured.
        ask_all,
        case_of,
    )

    try:
        settings = settings_of(RunPaths(root_of(ledger)))
    except Malformed as error:
        tell(str(error))
        return ()
    if settings is None or not settings.mcp:
        return ()
    servers = {
        name: replace(it, timeout_s=min(it.timeout_s, WITHIN_S))
        for name, it in settings.mcp.items()
    }
    tell(f"asking {', '.join(servers)}")
    answers = asyncio.run(ask_all(servers, case_of(known.incidents[0], known.now_ms)))
    for it in answers:
        if it.why_not:
            tell(f"{it.server}, {it.tool}: no answer: {it.why_not}")
    at_ms = SystemClock().unix_ms()
    keep(ledger, [Kept(told_id(it.server, it.tool, at_ms), it) for it in answers if it.lines])
    return tuple(of_tools(answers, at_ms))
