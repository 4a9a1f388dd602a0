"""Asks the foreign tools that the settings name, for a model's briefing: bounded, and never before our own words."""

import asyncio
from collections.abc import Callable, Sequence
from pathlib import Path

from msgspec.structs import replace

from engine.answering.briefing import TOLD_BY_OTHERS
from engine.answering.ids import runbook_id, told_id
from engine.answering.kept_answers import Kept, keep
from engine.answering.plain_answer import Known
from engine.answering.quoting import MOST_RUNBOOKS, of_runbooks, of_tools, sought_for
from engine.clock import SystemClock
from engine.codec import Malformed
from engine.library.entry import Source
from engine.library.of_run import RunLibrary, root_of
from engine.mcp.told import Told, one_line
from engine.paths import RunPaths
from engine.scribe.order import Order, Quote

WITHIN_S = 15.0
"""Whoever waits for a model does not wait longer for what it is told; what came by then counts."""


def with_others(ledger: Path, known: Known, tell: Callable[[str], None], order: Order) -> Order:
    """``order`` with what the listed tools say of its incident, and the runbooks that mean the same."""
    if order.task not in TOLD_BY_OTHERS:
        return order
    books = found_by_meaning(ledger, known) or order.quotes
    return replace(order, quotes=(*books, *told_by_others(ledger, known, tell)))


def found_by_meaning(ledger: Path, known: Known) -> Sequence[Quote]:
    """The runbooks that fit best, where the settings name who finds them by what they mean; else none."""
    row = known.incidents[0] if known.told is not None else None
    sought = replace(sought_for(known.question, row), source=Source.RUNBOOK)
    try:
        library = RunLibrary(ledger)
    except Malformed:
        return ()
    try:
        found = library.find(sought, MOST_RUNBOOKS)
        # Either a name, or "name: why not": then the words alone have found these, as they had before.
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
    """What every listed tool says of the incident that ``known`` is about; ``tell`` hears who does not answer."""
    if known.told is None:
        return ()
    from engine.mcp.foreign import ask_all, case_of  # Only where a model runs beside the engine.
    from engine.settings import settings_of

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
