"""The evidence sent to an LLM: fixed phrases built from ledger values, and masked log templates.

No free text from a service, a person or an agent is included. People's notes, agents' reasons and
orchestrator messages are left out, and a release name is included only if it looks like one. No
I/O.
"""

import re
from collections.abc import Collection, Iterator

from engine.core.types import (
    Adjust,
    Deploy,
    EndSession,
    FaultKind,
    FlushCache,
    Repair,
    RestartService,
    RollBack,
)
from engine.incidents.ask.builtin_answer import Known, number_of
from engine.incidents.ask.evidence_ids import incident_id, seen_id
from engine.incidents.ask.masking import masked, release_name
from engine.incidents.ask.quoting import of_runbooks
from engine.incidents.postmortem.model import Postmortem, Suspect
from engine.incidents.postmortem.wording import broke_in_words, span_in_words
from engine.llm.request import Cause, Order, Piece, Task
from engine.stream.past_incidents import NOTHING_DONE, PastIncident

MOST_SUSPECTS = 3
MOST_REASONS = 6
MOST_BEFORE = 5
MOST_OF_A_TIME = 10
MOST_ODD = 8
TOLD_BY_OTHERS = frozenset({Task.EXPLAIN, Task.ANSWER, Task.POSTMORTEM})
"""LLM tasks that also receive runbooks and the results of external MCP tools."""
_OUTCOMES = ("done, and it helped", "done, and it did not help", "done, made it worse, and undone")
"""Built-in outcome texts that are safe to send to the LLM.

Others may contain orchestrator output.
"""
_DEEDS = {
    "restarted": "it was restarted",
    "rolled": "it was rolled back",
    "deployed": "a release was deployed",
    "set": "a setting was changed",
    "ended": "a session was ended",
    "emptied": "its cache was emptied",
}
"""Fixed descriptions of past fixes, keyed by the verb in the stored description."""


def order_of(
    known: Known,
    task: Task,
    services: tuple[str, ...],
    *,
    given: str = "",
    ours: str = "",
    strong: bool = False,
) -> Order:
    """Build the LLM worker's request for answering ``known.question``.

    ``ours`` is the built-in first line, which is shown above the LLM's text. External text, such as
    runbooks, is kept separate from the evidence.
    """
    told = known.told
    suspect = told.cause.suspect if told is not None else None
    return Order(
        task=task,
        pieces=tuple(_pieces(known, services)),
        services=services,
        cause=Cause(suspect.service, FaultKind(suspect.kind)) if suspect is not None else None,
        incident=f"{told.cluster[:12]} {told.incident}" if told is not None else "",
        question=known.question.text,
        given=given,
        ours=ours,
        quotes=tuple(of_runbooks(known.runbooks)) if task in TOLD_BY_OTHERS else (),
        strong=strong,
    )


def _pieces(known: Known, services: Collection[str]) -> Iterator[Piece]:
    told = known.told
    if told is not None:
        yield from _story(told, known.now_ms, services)
    ago = span_in_words(known.now_ms - known.seen_ms)
    for it in (*known.odd[:MOST_ODD], *known.asked):
        yield Piece(seen_id(it.service, it.at_ms), f"seen {ago} ago: {it.text}")
    then = known.incidents[1:MOST_OF_A_TIME] if known.question.since_ms else ()
    for row in dict.fromkeys((*then, *known.before[:MOST_BEFORE])):
        ago = span_in_words(known.now_ms - row.opened_ms)
        broke = "no cause was found"
        if row.service:
            broke = broke_in_words(row.service, FaultKind(row.kind), row.told)
        yield Piece(
            row.number, f"{ago} before now: {broke}; {_mended(row)}, and it ended as {row.status}"
        )


def _mended(row: PastIncident) -> str:
    """Describe a past incident's fix with fixed phrases, because release names are untrusted."""
    deeds = [
        words for verb, words in _DEEDS.items() if re.search(rf"(?:^|, | and ){verb} ", row.repair)
    ]
    return " and ".join(deeds) or NOTHING_DONE


def _story(told: Postmortem, now_ms: int, services: Collection[str]) -> Iterator[Piece]:
    number = number_of(told.incident)
    entries = {row.kind: row.sequence_number for row in told.record}

    def at(kind: str) -> str:
        return incident_id(number, entries.get(kind, 0))

    if told.ended_ms:
        ago = span_in_words(now_ms - told.ended_ms)
        over = f"the incident is over since {ago}; it ended as: {told.status}"
    else:
        over = f"the incident is open for {span_in_words(now_ms - told.began_ms)}; its status: {told.status}"
    yield Piece(number, f"{over}. {_felt(told)}")
    if told.cause.suspect is None:
        yield Piece(number, "the agents have found no cause")
    else:
        yield Piece(
            at("diagnosed"),
            f"{_agreed(told)}: {_suspect(told.cause.suspect, services)}",
        )
    for sign in told.impact.signs:
        yield Piece(at("opened"), f"the agents saw: {sign}")
    for proof in told.certificates:
        deeds = ", then ".join(_deed(it) for it in proof.certificate.plan.actions)
        tried = next((it for it in told.tries if it.certificate == proof.digest), None)
        outcome = tried.outcome if tried is not None and tried.outcome in _OUTCOMES else ""
        agreed = f"{len(tried.accepted_by)} agents were for it" if tried is not None else ""
        came = f"; {outcome}" if outcome else ""
        yield Piece(
            incident_id(number, proof.entry), f"the agents decided to {deeds}; {agreed}{came}"
        )
    for other in told.cause.less_likely[:MOST_SUSPECTS]:
        yield Piece(at("diagnosed"), f"less likely cause: {_suspect(other, services)}")
    times = told.times
    for what, ms in (
        ("until it was noticed", times.notice_ms),
        ("from then until a repair was decided", times.decide_ms),
        ("from then until users were served again", times.mend_ms),
        ("from the first sign to the end", times.total_ms),
    ):
        if ms is not None:
            yield Piece(number, f"it took {span_in_words(ms)} {what}")


def _agreed(told: Postmortem) -> str:
    if told.cause.is_sure:
        return "the agents agree on the cause"
    return "the cause is not known; the agents suspect most"


def _felt(told: Postmortem) -> str:
    felt = told.impact
    if not felt.subject:
        return "there is no data on user impact"
    if not felt.bad:
        return f"no user impact was measured: {felt.evidence}"
    return f"{felt.subject} failed for users for {span_in_words(felt.bad_ms)}"


def _suspect(it: Suspect, services: Collection[str]) -> str:
    reasons = [_reason(reason.text, services) for reason in it.reasons if reason.weight >= 0]
    because = f", because {'; '.join(reasons[:MOST_REASONS])}" if reasons else ""
    broke = broke_in_words(it.service, FaultKind(it.kind), it.told)
    return f"{broke}, {100 * it.probability:.0f} % sure{because}"


def _reason(text: str, services: Collection[str]) -> str:
    """Mask the quoted log template at the end of a reason."""
    words, quote, template = text.partition("“")
    return f"{words}“{masked(template, services)}”" if quote else words


def _deed(action: Repair) -> str:
    match action:
        case RestartService(service):
            return f"restart {service}"
        case RollBack(service, generation, to_release):
            return f"roll {service} back from release {release_name(generation.release)} to {release_name(to_release)}"
        case Deploy(service, to_release):
            return f"deploy release {release_name(to_release)} of {service}"
        case Adjust(service, _, old, new):
            return f"change a setting of {service} from {release_name(old)} to {release_name(new)}"
        case EndSession(service):
            return f"end a session of {service} that others waited for"
        case FlushCache(service):
            return f"empty the cache of {service}"
