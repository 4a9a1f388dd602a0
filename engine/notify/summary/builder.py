"""Construction of an incident summary from the ledger and the engine's observations. No I/O."""

import re
from collections.abc import Callable, Collection, Iterable, Iterator, Sequence
from functools import lru_cache

import msgspec
from msgspec.structs import replace

from engine.consensus.cluster.epoch_config import amendments_of
from engine.consensus.state_machine import Council
from engine.consensus.state_machine.incident_history import incident_in
from engine.consensus.state_machine.state import Incident, IncidentStatus
from engine.core.types import (
    Acknowledged,
    Anomaly,
    Doer,
    Evidence,
    FaultKind,
    Hypothesis,
    Policy,
    SignalKind,
)
from engine.notify.summary.actions import changes_before, deeds_in
from engine.notify.summary.model import Account, Alert, Beside, Called, Cause, Commits, Felt, Said
from engine.notify.summary.phrases import sign
from engine.stream.state import TimelineEntry
from engine.telemetry.known_causes import cause_in
from engine.telemetry.probe_failures import TLS_CAUSES, reason_in

SURE_PERMILLE = 800
"""Probability, in per mille, from which a suspected cause is reported as a fact."""
HELD_PERMILLE = 500
"""Lower probability threshold for reporting a cause as a fact if it occurred before and a fix for it worked."""
MOST_SUSPECTS = 3

Reads = Callable[[Evidence], str | None]
"""Function that maps a quoted log line to a cause id in ``engine.telemetry.known_causes``, or to None if the line is not trusted."""


class Seen(msgspec.Struct, frozen=True):
    """Inputs to an incident summary that are not part of the incident's own state."""

    since_ms: int = 0
    """Earliest known start of the impact."""
    ended_ms: int = 0
    felt: Felt = Felt()
    signs: Sequence[Anomaly] | None = None
    """The anomalies to report, or None to report all anomalies of the incident."""
    alerts: tuple[Alert, ...] = ()
    said: tuple[Said, ...] = ()
    called: tuple[Called, ...] = ()
    commits: tuple[Commits, ...] = ()
    """The commits between releases, including releases of other incidents."""
    approved_by: str = ""
    taken_over_by: str = ""
    was_handed_over: bool = False
    noticed_ms: int = 0
    """Time when the agents first reported the incident, or 0 if that is ``since_ms``.

    Earlier changes do not count as responses to it.
    """
    frozen_ms: int = 0
    thawed_by: str = ""


NOTHING_MORE = Seen()


def as_quoted(evidence: Evidence) -> str:
    """Return the cause id for a log template that an agent quoted, trusting every quote.

    A template has less information than the original log line.
    """
    return "" if evidence.signal.kind is SignalKind.EVENTS else _cause_in(evidence.template)


def as_heard(beside: Beside) -> Reads:
    """Return a classifier that prefers the causes the engine found in the original log lines."""
    heard = dict(beside.lines)
    return lambda it: heard.get(it.template) or as_quoted(it)


def account_of(
    incident: Incident,
    council: Council | None,
    seen: Seen = NOTHING_MORE,
    reads: Reads = as_quoted,
) -> Account:
    """Build the summary of ``incident``, using only the evidence that ``reads`` accepts.

    Without ``council``, the summary omits the actions of people, deployments and orchestrators.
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
    """Check whether a freeze blocks a fix that the swarm would otherwise apply."""
    live = incident.attempt.live
    only_observes = live is not None and council.mode(live.plan) is Policy.OBSERVE
    return is_stopped_by_freeze(incident, council) and not only_observes


def is_stopped_by_freeze(incident: Incident, council: Council) -> bool:
    """Check whether a freeze stops the incident at the planning stage, even if a plan is approved."""
    status = incident.status
    is_ours = status.is_automatic and status not in (IncidentStatus.CLAIMED, IncidentStatus.ACTED)
    return council.frozen and is_ours


def said_in(timeline: Iterable[TimelineEntry]) -> tuple[Said, ...]:
    """Return the notes that people wrote in the timeline, each with its author's name."""
    return tuple(
        Said(it.text if it.kind == "remarked" else f"{it.who}: {it.text}", it.at_ms)
        for it in timeline
        if it.kind in ("noted", "remarked")
    )


def taken_over_in(timeline: Iterable[TimelineEntry]) -> str:
    """Return the person who took the incident over from the swarm, or an empty string."""
    return next((it.who for it in timeline if it.kind == "taken-over"), "")


def approved_in(timeline: Iterable[TimelineEntry]) -> str:
    """Return the person who last approved a plan, or an empty string."""
    return next((it.who for it in reversed(tuple(timeline)) if it.kind == "approved"), "")


def thawed_in(timeline: Iterable[TimelineEntry]) -> str:
    """Return the person who lifted a freeze before the swarm's last action, or an empty string.

    An unfreeze command is also accepted when nothing is frozen. A freeze that began before the
    incident is not in its timeline, so it is inferred from a decision in the same ledger entry as
    the unfreeze.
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
    """Check whether the swarm escalated the incident to people."""
    return any(it.kind == "handed over" for it in timeline)


def _approver(incident: Incident, seen: Seen) -> str:
    """Return the person who approved the swarm's action, or "" if no approval was needed."""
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


# --- root cause -----------------------------------------------------------------------------------


def suspects_of(
    incident: Incident, council: Council | None, reads: Reads = as_quoted
) -> Iterator[Cause]:
    """Yield the top suspects of the latest diagnosis that are services of the fleet."""
    diagnosis = incident.told_diagnosis
    for it in diagnosis.hypotheses[:MOST_SUSPECTS] if diagnosis is not None else ():
        if council is None or council.manifest.spec(it.service) is not None:
            yield cause_of(it, council, reads)


def cause_of(it: Hypothesis, council: Council | None, reads: Reads = as_quoted) -> Cause:
    """Convert a hypothesis to a suspected cause with its supporting log line, check and finding."""
    quoted = [one for one in it.evidence if one.template and not incident_in(one)]
    check = next((one.template for one in quoted if reason_in(one.template)), "")
    quoted = [one for one in quoted if not reason_in(one.template)]
    believed = [(one, said) for one in quoted if (said := reads(one)) is not None]
    lines = [(one.template, s) for one, s in believed if one.signal.kind is not SignalKind.EVENTS]
    # Prefer the first line with a known cause; otherwise use the first line.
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
    """Check whether fixing the suspect failed and the only evidence is its callers' failures."""
    is_told = bool(it.told or it.complaint) or it.kind is FaultKind.CRASH
    return it.service in in_vain and not is_told


_cause_in = lru_cache(maxsize=1_024)(cause_in)
"""Cached, because screens and notifications classify the same lines repeatedly."""
_DATABASE = re.compile(
    r"\b(?:for|could not find) (?:user|role)\b|username-password|ora-\d|noauth", re.IGNORECASE
)


def is_about_database(cause: Cause) -> bool:
    """Check whether the cause is a refused database login, judging by its log line."""
    is_login = cause.told == "credential-refused" or (
        not cause.told and cause.kind is FaultKind.REFUSED
    )
    return is_login and bool(_DATABASE.search(cause.line))
