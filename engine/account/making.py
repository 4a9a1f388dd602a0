"""The account of an incident, out of the log and of what the engine saw (pure)."""

import re
from collections.abc import Callable, Collection, Iterable, Iterator, Sequence
from functools import lru_cache

import msgspec
from msgspec.structs import replace

from engine.account.deeds import changes_before, deeds_in
from engine.account.model import Account, Alert, Beside, Called, Cause, Commits, Felt, Said
from engine.account.phrases import sign
from engine.cluster.constitution import amendments_of
from engine.council import Council
from engine.council.memory import incident_in
from engine.council.state import Incident, IncidentStatus
from engine.stream.state import TimelineEntry
from engine.telemetry.known_causes import cause_in
from engine.telemetry.probe_failures import TLS_CAUSES, reason_in
from engine.vocabulary import (
    Acknowledged,
    Anomaly,
    Doer,
    Evidence,
    FaultKind,
    Hypothesis,
    Policy,
    SignalKind,
)

SURE_PERMILLE = 800
"""From here on a suspicion is told as a fact."""
HELD_PERMILLE = 500
"""The same for what was the cause here before, and was mended as such."""
MOST_SUSPECTS = 3

Reads = Callable[[Evidence], str | None]
"""What a quoted line tells, as an id in ``engine.telemetry.known_causes``; None where nobody may believe it."""


class Seen(msgspec.Struct, frozen=True):
    """What the incident's own state does not say."""

    since_ms: int = 0
    """Since when it hurt, as far as anybody knows."""
    ended_ms: int = 0
    felt: Felt = Felt()
    signs: Sequence[Anomaly] | None = None
    """What agents saw, where not all of it is to be told."""
    alerts: tuple[Alert, ...] = ()
    said: tuple[Said, ...] = ()
    called: tuple[Called, ...] = ()
    commits: tuple[Commits, ...] = ()
    """Between releases, those of other incidents too."""
    approved_by: str = ""
    taken_over_by: str = ""
    was_handed_over: bool = False
    noticed_ms: int = 0
    """When agents said so first; 0 where that is ``since_ms``. What was altered until then is no answer to it."""
    frozen_ms: int = 0
    thawed_by: str = ""


NOTHING_MORE = Seen()


def as_quoted(evidence: Evidence) -> str:
    """Believe each line that an agent quotes, and read what is left of it: less than the line itself told."""
    return "" if evidence.signal.kind is SignalKind.EVENTS else _cause_in(evidence.template)


def as_heard(beside: Beside) -> Reads:
    """Read each line as the engine did when it was whole."""
    heard = dict(beside.lines)
    return lambda it: heard.get(it.template) or as_quoted(it)


def account_of(
    incident: Incident,
    council: Council | None,
    seen: Seen = NOTHING_MORE,
    reads: Reads = as_quoted,
) -> Account:
    """All that is known of ``incident``; of what speaks for a suspicion only what ``reads`` accepts.

    Without the ``council`` nobody knows what others did meanwhile.
    """
    is_over = incident.status.is_closed
    signs = incident.anomalies if seen.signs is None else seen.signs
    signs = sorted(signs, key=lambda it: -it.likelihood_permille)
    ended = incident.ended
    noticed_ms = seen.noticed_ms or seen.since_ms
    deeds = tuple(deeds_in(incident, council, noticed_ms, seen.ended_ms, seen.taken_over_by))
    in_vain = {it.service for it in deeds if it.by is Doer.SWARM and it.helped is False}
    return Account(
        incident=incident.key,
        status=incident.status,
        subject=incident.subject,
        is_over=is_over,
        since_ms=seen.since_ms,
        ended_ms=seen.ended_ms,
        felt=seen.felt,
        signs=tuple(sign(it, over=is_over) for it in signs),
        alerts=seen.alerts,
        suspects=tuple(
            replace(it, is_sure=False) if _is_in_doubt(it, in_vain) else it
            for it in suspects_of(incident, council, reads)
        ),
        changes=tuple(changes_before(incident, council, noticed_ms, seen.commits)),
        called=seen.called,
        deeds=deeds,
        said=seen.said,
        approved_by=_approver(incident, seen),
        looked_after_by=_people(incident, seen),
        ended_as=str(ended.how) if ended is not None else "",
        was_handed_over=seen.was_handed_over,
        has_calls=council is None or bool(amendments_of(council.genesis).speakers),
        is_frozen=council is not None and is_held_by_freeze(incident, council),
        frozen_ms=seen.frozen_ms,
        thawed_by=seen.thawed_by,
    )


def is_held_by_freeze(incident: Incident, council: Council) -> bool:
    """Whether a freeze is in the way: the incident is the swarm's to mend, and not yet repaired."""
    live = incident.attempt.live
    only_observes = live is not None and council.mode(live.plan) is Policy.OBSERVE
    return is_stopped_by_freeze(incident, council) and not only_observes


def is_stopped_by_freeze(incident: Incident, council: Council) -> bool:
    """Whether it gets no further than a plan until the thaw, whatever anybody says to that."""
    status = incident.status
    is_ours = status.is_automatic and status not in (IncidentStatus.CLAIMED, IncidentStatus.ACTED)
    return council.frozen and is_ours


def said_in(timeline: Iterable[TimelineEntry]) -> tuple[Said, ...]:
    """What people wrote, each with his name."""
    return tuple(
        Said(it.text if it.kind == "remarked" else f"{it.who}: {it.text}", it.at_ms)
        for it in timeline
        if it.kind in ("noted", "remarked")
    )


def taken_over_in(timeline: Iterable[TimelineEntry]) -> str:
    """Who took the incident out of the swarm's hands; empty for nobody."""
    return next((it.who for it in timeline if it.kind == "taken-over"), "")


def approved_in(timeline: Iterable[TimelineEntry]) -> str:
    """Who approved a plan last; empty for nobody."""
    return next((it.who for it in reversed(tuple(timeline)) if it.kind == "approved"), "")


def thawed_in(timeline: Iterable[TimelineEntry]) -> str:
    """Who ended a freeze before the swarm last acted; empty for nobody.

    A thaw may be given where nothing is frozen. Of a freeze that is older than the incident, only the
    decision tells that comes in the very entry of the thaw.
    """
    found = newest = ""
    is_frozen, thaw = False, None
    for it in timeline:
        if it.kind == "frozen":
            is_frozen = True
        elif it.kind == "thawed":
            newest, is_frozen, thaw = it.who if is_frozen else newest, False, it
        elif it.kind == "decided" and thaw and thaw.sequence_number == it.sequence_number:
            newest = thaw.who
        elif it.kind == "acted":
            found = newest
    return found


def was_handed_over_in(timeline: Iterable[TimelineEntry]) -> bool:
    """Whether the swarm gave the incident to people."""
    return any(it.kind == "handed over" for it in timeline)


def _approver(incident: Incident, seen: Seen) -> str:
    """Who allowed what the swarm then did; empty where nobody had to."""
    decided = [it.live for it in incident.attempts if it.body is not None]
    is_approved = any(it is not None and it.approval is not None for it in decided)
    return (seen.approved_by or "an operator") if is_approved else ""


def _people(incident: Incident, seen: Seen) -> tuple[str, ...]:
    timed = incident.acknowledged
    found = [seen.taken_over_by]
    if timed is not None and isinstance(timed.order, Acknowledged):
        found.append(timed.order.person or timed.operator)
    found += [it.person for it in seen.called if it.answered]
    return tuple(dict.fromkeys(filter(None, found)))


# --- why ------------------------------------------------------------------------------------------


def suspects_of(
    incident: Incident, council: Council | None, reads: Reads = as_quoted
) -> Iterator[Cause]:
    """Whom the newest diagnosis suspects, as far as it names services of the fleet."""
    diagnosis = incident.told_diagnosis
    for it in diagnosis.hypotheses[:MOST_SUSPECTS] if diagnosis is not None else ():
        if council is None or council.manifest.spec(it.service) is not None:
            yield cause_of(it, council, reads)


def cause_of(it: Hypothesis, council: Council | None, reads: Reads = as_quoted) -> Cause:
    """A suspicion, with what speaks for it in words of others."""
    quoted = [one for one in it.evidence if one.template and not incident_in(one)]
    check = next((one.template for one in quoted if reason_in(one.template)), "")
    quoted = [one for one in quoted if not reason_in(one.template)]
    believed = [(one, said) for one in quoted if (said := reads(one)) is not None]
    lines = [(one.template, s) for one, s in believed if one.signal.kind is not SignalKind.EVENTS]
    # The first that says what is wrong, else the first.
    line, told = next((it for it in lines if it[1]), lines[0] if lines else ("", ""))
    complaints = (one.template for one, _ in believed if one.signal.kind is SignalKind.EVENTS)
    return Cause(
        service=it.service,
        kind=it.kind,
        permille=it.probability_permille,
        is_sure=_is_sure(it, council),
        told=TLS_CAUSES.get(reason_in(check), told),
        check=check,
        line=line,
        complaint=next(complaints, ""),
    )


def _is_sure(it: Hypothesis, council: Council | None) -> bool:
    if it.probability_permille >= SURE_PERMILLE:
        return True
    if it.probability_permille < HELD_PERMILLE or council is None:
        return False
    return any(
        (old.service, old.fault) == (it.service, it.kind)
        and any(helped for *_, helped in old.repairs)
        for old in council.memory
    )


def _is_in_doubt(it: Cause, in_vain: Collection[str]) -> bool:
    """Whether a repair at the suspect did not help, and only its callers' trouble speaks against it."""
    is_told = bool(it.told or it.complaint) or it.kind is FaultKind.CRASH
    return it.service in in_vain and not is_told


_cause_in = lru_cache(maxsize=1_024)(cause_in)
"""Screens and messages ask again and again about the same lines."""
_DATABASE = re.compile(
    r"\b(?:for|could not find) (?:user|role)\b|username-password|ora-\d|noauth", re.IGNORECASE
)


def is_about_database(cause: Cause) -> bool:
    """Whether a refused login is one to a database, by its own words."""
    is_login = cause.told == "credential-refused" or (
        not cause.told and cause.kind is FaultKind.REFUSED
    )
    return is_login and bool(_DATABASE.search(cause.line))
