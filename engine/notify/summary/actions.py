"""The actions taken during an incident, their effect, and the changes before it. No I/O."""

from collections.abc import Collection, Container, Iterable, Iterator

from engine.consensus.state_machine import Council, IncidentStatus
from engine.consensus.state_machine.state import Attempt, Incident
from engine.core.types import Alteration, Altered, AuthorId, Doer, OutcomeKind, Repair, Step
from engine.notify.summary.model import Change, Commits, Deed
from engine.notify.summary.phrases import ALTERED, deed

CHANGED_MS = 3_600_000
"""A change made up to this long before an incident is listed as a possible cause."""
MOST_CHANGES = 5

# --- changes before the incident ------------------------------------------------------------------


def _altered(
    incident: Incident,
    council: Council | None,
    from_ms: int,
    to_ms: int,
    what: Container[Alteration] = ALTERED,
) -> list[Altered]:
    """Return the changes in a time range to services that may have caused ``incident``."""
    if council is None or not council.lives:
        return []
    diagnosis = incident.told_diagnosis
    suspected = diagnosis.hypotheses if diagnosis is not None else ()
    shown = {incident.subject, *(it.signal.service for it in incident.anomalies)}
    near = {*shown, *(it.service for it in suspected)}
    callers_of = council.manifest.callers_of
    found = [
        it
        for life in council.lives.values()
        for it in life
        if from_ms <= it.at_ms and (not to_ms or it.at_ms < to_ms) and it.what in what
        # A dependency of an affected service may be the cause.
        if it.service in near or not shown.isdisjoint(callers_of(it.service))
    ]
    return sorted(found, key=lambda it: it.at_ms)


def changes_before(
    incident: Incident, council: Council | None, since_ms: int, commits: Iterable[Commits] = ()
) -> Iterator[Change]:
    """Yield the changes shortly before ``since_ms`` to services that may be the cause."""
    if not since_ms:
        return
    told = {*ALTERED, Alteration.ENDED}
    before = _altered(incident, council, since_ms - CHANGED_MS, since_ms, told)
    known = {(it.service, it.old, it.new): it for it in commits}
    for it in before[-MOST_CHANGES:]:
        values = f" ({it.old or '?'} → {it.new})" if it.new else ""
        text = f"{it.service} ended by itself"
        if it.what in ALTERED:
            text = f"{_DOERS[it.by]} {ALTERED[it.what].format(it.service)}{values}"
        is_release = it.what is Alteration.RELEASED
        between = known.get((it.service, it.old, it.new)) if is_release else None
        yield Change(it.service, text, it.at_ms, is_release, it.old, it.new, between)


_DOERS = {
    Doer.SWARM: "the swarm",
    Doer.PERSON: "somebody",
    Doer.DEPLOYMENT: "a deployment",
    Doer.ORCHESTRATOR: "its orchestrator",
    Doer.UNKNOWN: "somebody or something",
}


def doer(by: Doer) -> str:
    """Return the display name of the actor that made a change, such as "a deployment"."""
    return _DOERS[by]


# --- actions taken and their effect ---------------------------------------------------------------


def done_by(attempt: Attempt) -> tuple[Repair, ...]:
    """Return the actions of a remediation attempt that were carried out."""
    if attempt.certificate is None:
        return ()
    actions = attempt.certificate.plan.actions
    return tuple(
        action
        for step, action in enumerate(actions)
        if attempt.outcomes.get(step) is OutcomeKind.DONE
    )


def failed_in(attempt: Attempt) -> tuple[Repair, ...]:
    """Return the first action of an attempt if none of its actions is known to have completed."""
    if attempt.certificate is None or not attempt.outcomes or done_by(attempt):
        return ()
    return attempt.certificate.plan.actions[:1]


def _are_enough(voices: Collection[AuthorId], council: Council | None) -> bool:
    return len(voices) > 1 if council is None else council.says_enough(voices)


def deeds_in(
    incident: Incident,
    council: Council | None,
    since_ms: int,
    ended_ms: int,
    taken_over_by: str = "",
) -> Iterator[Deed]:
    """Yield the actions taken from ``since_ms`` to ``ended_ms``, the swarm's first."""
    others = []
    if since_ms:
        for it in _altered(incident, council, since_ms, ended_ms):
            if it.by is not Doer.SWARM:
                text = ALTERED[it.what].format(it.service)
                others.append(Deed(it.by, it.service, text, it.at_ms))
    for attempt in incident.attempts:
        helped, why = helped_by(incident, attempt, council)
        if helped and (others or taken_over_by):
            helped, why = None, "others did something, too"
            if taken_over_by:
                why = f"{taken_over_by} had taken it over"
        for action in done_by(attempt):
            yield Deed(Doer.SWARM, action.service, deed(action), 0, helped, why, attempt.number)
        for action in failed_in(attempt):
            text = f"tried to {deed(action, over=False)}"
            why = attempt.why_not if helped is False and attempt.why_not else why
            yield Deed(Doer.SWARM, action.service, text, 0, helped, why, attempt.number)
    yield from others


def helped_by(
    incident: Incident, attempt: Attempt, council: Council | None
) -> tuple[bool | None, str]:
    """Return whether ``attempt`` resolved the incident (None if unknown), and the reason."""
    case = council.cases.get(incident.key) if council is not None else None
    if attempt.undo_outcomes:
        return False, "it got worse, and that was undone"
    if attempt is not incident.attempt or _are_enough(
        attempt.elapsed.get(Step.RECOVER, ()), council
    ):
        return False, "it was no better in time"
    if case is not None and _are_enough(case.eased.get(attempt.number, ()), council):
        return None, "it was going away before"
    if incident.status is IncidentStatus.RECOVERED:
        if len(done_by(attempt)) < len(attempt.outcomes):
            return None, "not all of it was done"
        return True, "the agents saw everything back to normal after it"
    return None, ""
