"""Two-stage answering: the built-in answer immediately, then the LLM's if one is configured."""

import asyncio
from collections.abc import Callable, Generator
from contextlib import closing
from datetime import datetime
from functools import partial
from pathlib import Path

from engine.core.paths import DataPaths
from engine.llm.budget import LlmCostStore, cost_store_path
from engine.llm.request import LlmAnswer, LlmFailure, LlmRequest, LlmTask
from engine.llm.request_socket import request_llm_text
from engine.reports.assistant.ask.answer import CitedAnswer, format_answer
from engine.reports.assistant.ask.briefing import build_llm_request
from engine.reports.assistant.ask.builtin_answer import AnswerFacts, build_answer
from engine.reports.assistant.ask.evidence_ids import parse_evidence_id
from engine.reports.assistant.ask.external_context import add_external_context
from engine.reports.assistant.ask.lookup import EvidenceLookup
from engine.reports.assistant.ask.rewriting import first_line, merge_llm_text
from engine.reports.incidents.postmortem.escaping import plain
from engine.reports.incidents.postmortem.history import ledger_at

AskProgressCallback = Callable[[str], None]
AnswerFeedbackCallback = Callable[[bool], None]
"""Callback that records whether the user found the last LLM answer helpful."""
QuestionInvestigator = Callable[
    [Path, Path, AnswerFacts, CitedAnswer], CitedAnswer | LlmFailure | None
]
"""The signature of ``engine.reports.assistant.investigations.questions.investigate_question``."""


def llm_worker_socket(directory: Path | None) -> Path | None:
    """Return the LLM worker's socket in the given data directory, or None if there is none."""
    path = DataPaths(directory).llm_worker_socket if directory is not None else None
    return path if path is not None and path.exists() else None


def request_llm_answer(
    llm_request: LlmRequest, worker_socket: Path, on_progress: AskProgressCallback
) -> LlmAnswer | LlmFailure:
    """Send a request over the LLM worker's socket, and return the LLM's answer or the failure.

    Progress messages go to the given callback.
    """
    try:
        return asyncio.run(request_llm_text(worker_socket, llm_request, on_progress))
    except OSError:
        return LlmFailure("the LLM worker does not respond")


def generate_answers(
    data_dir: Path, text: str, width: int, investigate: QuestionInvestigator | None = None
) -> Generator[str, None, AnswerFeedbackCallback | None]:
    """Yield successive answers to a user's question; each replaces the previous one.

    The facts come from a data directory or a ledger file. If the user typed an evidence id such as
    ``7:41``, that evidence is shown. If an LLM wrote the answer, the generator returns a callback
    that records whether the answer helped. With ``investigate``, a model answers with its tools.

    Raises:
        Malformed: The ledger is unusable or has no such incident.
    """
    named = parse_evidence_id(text)
    with closing(EvidenceLookup(ledger_at(data_dir))) as evidence_lookup:
        if named is not None and not named.is_incident:
            yield "\n".join(map(plain, evidence_lookup.open(named)))
            return None
        query = f"incident {named.incident}" if named is not None else text
        known = evidence_lookup.look_up(query, datetime.now().astimezone(), lambda _: None)
        services = tuple(it.name for it in evidence_lookup.fleet.service)
        ours = build_answer(evidence_lookup.for_people(known))
    task = LlmTask.ANSWER if text else LlmTask.EXPLAIN
    llm_request = build_llm_request(known, task, services, ours=first_line(build_answer(known)))
    worker_socket = llm_worker_socket(data_dir if data_dir.is_dir() else None)
    words = format_answer(ours, width)
    if not text or named is not None:
        investigate = None
    if worker_socket is None or not (llm_request.pieces or investigate):
        yield words
        return None
    yield f"{words}\nwaiting for the LLM …"
    found = investigate(data_dir, worker_socket, known, ours) if investigate is not None else None
    if isinstance(found, CitedAnswer):
        yield format_answer(found, width)
        return partial(_record_feedback, data_dir)
    if found is not None or not llm_request.pieces or known.is_ambiguous:
        yield words if found is None else f"{words}\nshowing the built-in answer: {found.why}"
        return None
    llm_request = add_external_context(evidence_lookup.ledger, known, lambda _: None, llm_request)
    written = request_llm_answer(llm_request, worker_socket, lambda _: None)
    if isinstance(written, LlmAnswer):
        yield format_answer(merge_llm_text(ours, written), width)
        return partial(_record_feedback, data_dir)
    yield f"{words}\nshowing the built-in answer: {written.why}"
    return None


def _record_feedback(data_dir: Path, helped: bool) -> None:
    with closing(LlmCostStore(cost_store_path(DataPaths(data_dir)))) as accounts:
        accounts.judge(helped=helped)
