"""Builds the incident summaries for notifications, so that no single agent controls any text. No I/O.

Service names come from the manifest. Anomalies must have been reported by f + 1 agents. Log lines
and alerts are included only if the engine received them itself.
"""

from collections import Counter
from collections.abc import Mapping, Sequence

from engine.agents.sources import alert_digest
from engine.consensus.state_machine import Council, IncidentStatus
from engine.consensus.state_machine.state import Incident
from engine.core.types import (
    Anomaly,
    Evidence,
    IncidentKey,
    ServiceName,
    SignalKind,
    SourceKind,
)
from engine.incidents.views.timelines import Story
from engine.notify.engine_status import Ended
from engine.notify.summary.builder import (
    Seen,
    account_of,
    approved_in,
    as_quoted,
    said_in,
    taken_over_in,
    thawed_in,
    was_handed_over_in,
)
from engine.notify.summary.formatting import headline, left_to_do, story
from engine.notify.summary.impact import LEAST_PERMILLE, Feelings
from engine.notify.summary.model import Account, Alert, Felt
from engine.telemetry.sliding_window import SlidingWindow

MOST_SIGNS = 2
MOST_ENDED = 16
"""Maximum number of closed incidents whose outcome is reported. No more than this are ever open at once."""


def ended(
    council: Council, timelines: Story | None = None, feelings: Feelings | None = None
) -> tuple[Ended, ...]:
    """Return the outcomes of the most recently closed incidents. ``timelines`` supplies times and notes."""
    closed = [it for it in council.incidents.values() if it.status.is_closed]
    newest = sorted(closed, key=lambda it: it.closed_at)[-MOST_ENDED:]
    return tuple(_ended(it, council, timelines, feelings) for it in newest)


def _ended(
    incident: Incident, council: Council, timelines: Story | None, feelings: Feelings | None
) -> Ended:
    key = incident.key
    before = feelings.told.get(key) if feelings is not None else None
    known = before.suspects if before is not None else ()
    read = {it.complaint: "" for it in known} | {it.line: it.told for it in known}
    timeline = timelines.timeline(key) if timelines is not None else ()
    felt = _felt_in_all(incident, council, feelings)
    opened_ms = timelines.opened_ms.get(key, 0) if timelines is not None else 0
    seen = Seen(
        since_ms=_since_ms(opened_ms, felt, before),
        noticed_ms=opened_ms,
        ended_ms=timelines.closed_ms.get(key, 0) if timelines is not None else 0,
        felt=felt,
        alerts=before.alerts if before is not None else (),
        said=said_in(timeline),
        commits=feelings.commits if feelings is not None else (),
        approved_by=approved_in(timeline),
        thawed_by=thawed_in(timeline),
        taken_over_by=taken_over_in(timeline),
        was_handed_over=was_handed_over_in(timeline),
    )
    # Use a log line that agents quote only if the engine saw it too while the incident was open.
    account = account_of(incident, council, seen, lambda it: read.get(it.template))
    return Ended(key, story(account), headline(account), left_to_do(account), account.ended_ms)


def told(
    incident: Incident,
    council: Council,
    window: SlidingWindow | None,
    opened_ms: Mapping[IncidentKey, int],
    feelings: Feelings | None,
) -> Account:
    """Return the summary of an open incident. No single agent controls any of its text."""
    felt = _felt(incident, council, feelings)
    before = feelings.told.get(incident.key) if feelings is not None else None
    noticed_ms = opened_ms.get(incident.key, 0)
    seen = Seen(
        since_ms=_since_ms(noticed_ms, felt, before),
        noticed_ms=noticed_ms,
        felt=felt,
        signs=agreed_signs(incident, council)[:MOST_SIGNS],
        alerts=_alerts(incident, council, window),
        commits=feelings.commits if feelings is not None else (),
    )
    # The cause must not change when its log line leaves the window.
    earlier = {it.line: it.told for it in before.suspects if it.line} if before is not None else {}

    def reads(evidence: Evidence) -> str | None:
        found = read_line(window, evidence)
        return earlier.get(evidence.template) if found is None else found

    account = account_of(incident, council, seen, reads)
    if feelings is not None:
        feelings.told[incident.key] = account
    return account


def _since_ms(opened_ms: int, felt: Felt, before: Account | None) -> int:
    """Return the incident's start time. User impact may begin before the incident is opened.

    The start in the earlier summary ``before`` is kept, even if another incident may now explain that impact.
    """
    told_ms = before.since_ms if before is not None else 0
    return min(filter(None, (opened_ms, felt.since_ms, told_ms))) if opened_ms else 0


def _is_shared(incident: Incident, council: Council) -> bool:
    """Check whether another open incident may be the cause of the user impact."""
    others = [it for it in council.open_incidents if it.status is not IncidentStatus.CLAIMED]
    is_about_users = incident.subject == council.manifest.objective.subject
    return not is_about_users and any(it.key != incident.key for it in others)


def _felt_in_all(incident: Incident, council: Council, feelings: Feelings | None) -> Felt:
    if feelings is None:
        return Felt()
    is_shared = _is_shared(incident, council)
    return feelings.end(incident.key, council.manifest.objective.subject, is_shared=is_shared)


def _felt(incident: Incident, council: Council, feelings: Feelings | None) -> Felt:
    """Return the incident's current user impact, or none if another incident may be its cause."""
    subject = council.manifest.objective.subject
    if _is_shared(incident, council):
        return Felt()
    felt = feelings.of(incident.key, subject) if feelings is not None else Felt(subject)
    probe = council.probes.get(subject)
    is_broken = probe is not None and not probe.green
    return felt if is_broken or felt.permille >= LEAST_PERMILLE else Felt()


def _alerts(
    incident: Incident, council: Council, window: SlidingWindow | None
) -> tuple[Alert, ...]:
    """Return the alerts that f + 1 agents cited for ``incident``."""
    case = council.cases.get(incident.key)
    if window is None:
        return ()
    cited = {
        (source.service, source.digest)
        for source, voices in (case.sources.items() if case is not None else ())
        if source.kind is SourceKind.ALERT and council.says_enough(voices)
    }
    services = {service for service, _ in cited}
    found = (
        Alert(it.name, service)
        for service in sorted(services)
        for it in window.alerts(service)
        if it.name and (service, alert_digest(it.fingerprint)) in cited
    )
    return tuple(dict.fromkeys(found))


def agreed_signs(incident: Incident, council: Council) -> Sequence[Anomaly]:
    """Return the anomalies that f + 1 agents reported, most likely first, each with one agent's values."""
    known = {spec.name for spec in council.manifest.service}
    callers = {call.caller for call in council.manifest.call} | known | {""}
    voices = Counter(
        signal for seen in incident.witnesses.values() for signal in {it.signal for it in seen}
    )
    found: dict[object, list[Anomaly]] = {}
    for seen in incident.witnesses.values():
        for it in seen:
            signal = it.signal
            named = signal.service in known and signal.caller in callers
            if named and voices[signal] > council.genesis.f:
                found.setdefault(signal, []).append(it)
    # Use the median of the agents' measurements.
    middle = [
        sorted(them, key=lambda it: it.observed_permille)[len(them) // 2] for them in found.values()
    ]
    return sorted(middle, key=lambda it: -it.likelihood_permille)


def read_line(window: SlidingWindow | None, evidence: Evidence) -> str | None:
    """Return the cause that the engine itself read from a quoted log line, or None if it has not seen it.

    The quoted template lacks the variable parts, such as which disk is full.
    """
    if window is None:
        return None
    service, text = ServiceName(evidence.signal.service), evidence.template
    if evidence.signal.kind is SignalKind.EVENTS:
        status = window.status(service)
        told = status.complaints if status is not None else ()
        return "" if any(it.in_words == text for it in told) else None
    causes = [it.cause for it in window.logs(service, 0, 1 << 62) if it.template == text]
    return (next(filter(None, causes), "") or as_quoted(evidence)) if causes else None
