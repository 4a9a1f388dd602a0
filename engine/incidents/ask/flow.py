"""Two-stage answering: the built-in answer immediately, then the LLM's if one is configured."""

import asyncio
from collections.abc import Callable, Generator
from contextlib import closing
from datetime import datetime
from functools import partial
from pathlib import Path

from engine.core.paths import RunPaths
from engine.incidents.ask.answer import in_words
from engine.incidents.ask.briefing import order_of
from engine.incidents.ask.builtin_answer import answer
from engine.incidents.ask.evidence_ids import parse
from engine.incidents.ask.external_context import with_others
from engine.incidents.ask.lookup import Library
from engine.incidents.ask.rewriting import first_line, rewritten
from engine.incidents.postmortem.escaping import plain
from engine.incidents.postmortem.history import ledger_at
from engine.llm.budget import Accounts, accounts_of
from engine.llm.request import Order, Task, Unwritten, Written
from engine.llm.request_socket import have_written

Tell = Callable[[str], None]
Judge = Callable[[bool], None]
"""Callback that records whether the user found the last LLM answer helpful."""


def scribe_of(folder: Path | None) -> Path | None:
    """Return the LLM worker's socket in the data directory ``folder``, or None if there is none."""
    path = RunPaths(folder).scribe_socket if folder is not None else None
    return path if path is not None and path.exists() else None


def written_by_model(order: Order, scribe: Path, tell: Tell) -> Written | Unwritten:
    """Send ``order`` to the LLM worker at the socket ``scribe`` and return its result."""
    try:
        return asyncio.run(have_written(scribe, order, tell))
    except OSError:
        return Unwritten("the run's scribe does not answer")


def answers(place: Path, text: str, width: int) -> Generator[str, None, Judge | None]:
    """Yield successive answers to the question ``text``; each replaces the previous one.

    ``place`` is a data directory or a ledger file. If ``text`` is an evidence id, that evidence is
    shown. If an LLM wrote the answer, the generator returns a callback that records whether it
    helped.

    Raises:
        Malformed: The ledger is unusable or has no such incident.
    """
    named = parse(text)
    with closing(Library(ledger_at(place))) as library:
        if named is not None and not named.is_incident:
            yield "\n".join(map(plain, library.open(named)))
            return None
        asked = f"incident {named.incident}" if named is not None else text
        known = library.look_up(asked, datetime.now().astimezone(), lambda _: None)
        services = tuple(it.name for it in library.fleet.service)
    ours, task = answer(known), Task.ANSWER if text else Task.EXPLAIN
    order = order_of(known, task, services, ours=first_line(ours))
    scribe = scribe_of(place if place.is_dir() else None)
    words = in_words(ours, width)
    if scribe is None or not order.pieces:
        yield words
        return None
    yield f"{words}\na model is writing …"
    order = with_others(library.ledger, known, lambda _: None, order)
    written = written_by_model(order, scribe, lambda _: None)
    if isinstance(written, Written):
        yield in_words(rewritten(ours, written), width)
        return partial(_judge, place)
    yield f"{words}\nour own words stay: {written.why}"
    return None


def _judge(place: Path, helped: bool) -> None:
    with closing(Accounts(accounts_of(RunPaths(place)))) as accounts:
        accounts.judge(helped=helped)
