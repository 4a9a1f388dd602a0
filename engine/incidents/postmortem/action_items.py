"""Derives a postmortem's action items from the ledger. No I/O."""

from collections.abc import Iterable, Iterator, Sequence

from engine.consensus.state_machine.state import IncidentLifecycleState, IncidentStatus
from engine.core.types import FaultKind, RollBack
from engine.incidents.postmortem.model import ActionItem, EarlierIncident
from engine.incidents.postmortem.wording import completed_actions, format_elapsed, join_with_and
from engine.incidents.views.blockers import not_done_because
from engine.notify.summary.formatting import capitalize_first
from engine.telemetry.known_causes import CAUSES

REPLACE = "main.py agent replace"
"""The command that gives a Byzantine agent a new key."""
SLOW_TO_NOTICE_MS = 60_000
"""If detection took at least this long, an action item suggests better alerting."""
_FOLLOW_UP_BY_KIND = {
    FaultKind.CRASH: "Find out why {} crashed, and keep it from happening again.",
    FaultKind.HANG: "Find out what {} was waiting for when it stopped answering.",
    FaultKind.BAD_DEPLOY: "Find out why the new release of {} passed its tests, and mend it before it goes live again.",
    FaultKind.ERRORS: "Find out why {} failed its requests.",
    FaultKind.SLOW: "Find out what made {} slow.",
    FaultKind.LEAK: "Find out what {} does not give back.",
    FaultKind.BAD_SETTINGS: "Correct the settings of {} before they go live again.",
    FaultKind.LOCKED: "Find out which work held the lock in {}, and let it hold it for less long.",
    FaultKind.USED_UP: "Give {} more of what it had used up, or have it use less.",
    FaultKind.UNREACHABLE: "Find out what stood between {} and its callers.",
    FaultKind.REFUSED: "Renew the password, key, certificate or license of {}, and have somebody told before the next one expires.",
    FaultKind.OVERLOADED: "Find out who asked so much of {}, and how much it has to bear.",
    FaultKind.BACKLOG: "Find out what kept {} from its work, and how much it has to get through.",
    FaultKind.FAILED: "Find out why {} ended early, and whether its work was done since.",
}


def derive_action_items(
    incident: IncidentLifecycleState,
    alike: Sequence[EarlierIncident],
    notice_ms: int | None,
    liars: Iterable[str],
    *,
    is_sure: bool = True,
    told: str = "",
    meanwhile: Sequence[str] = (),
    is_frozen: bool = False,
) -> Iterator[ActionItem]:
    """Yield the action items for an incident: first what unblocks it, then follow-ups on its cause.

    Args:
        incident: The incident's state.
        alike: Earlier incidents with the same suspected cause.
        notice_ms: How long detection took, if known.
        liars: The agents that are proven Byzantine and have no new key yet.
        is_sure: Whether the top suspect is certain enough to be treated as the cause.
        told: The ID of a known cause found in the service's log, such as ``certificate-expired``.
        meanwhile: Descriptions of concurrent incidents.
        is_frozen: Whether a freeze of automation is blocking the fix.
    """
    if is_frozen:
        yield ActionItem(text="Let automation go on, or mend it yourself.", command="main.py thaw")
    diagnosis = incident.told_diagnosis
    suspect = diagnosis.hypotheses[0] if diagnosis is not None and diagnosis.hypotheses else None
    if suspect is not None and is_sure:
        known = CAUSES.get(told)
        exactly = (
            f"{capitalize_first(suspect.service)}: {known.remedy}." if known is not None else ""
        )
        if exactly and incident.status.is_closed:
            # Somebody may already have done this without recording it.
            exactly = f"{exactly} If that is done, keep it from coming back."
        yield ActionItem(text=exactly or _FOLLOW_UP_BY_KIND[suspect.kind].format(suspect.service))
    elif suspect is None and meanwhile:
        others = join_with_and(meanwhile)
        yield ActionItem(text=f"Find out whether it was because {others}: the agents did not.")
    else:
        yield ActionItem(
            text=f"Find out what was wrong with {incident.subject}: the agents did not."
        )
    if alike:
        times = len(alike) + 1
        keys = join_with_and([it.key for it in alike[-3:]])
        yield ActionItem(
            text=f"Mend the cause for good: it has happened {times} times by now, before in {keys}."
        )
    yield from _after_a_roll_back(incident)
    yield from _after_escalation(incident, suspect.service if suspect else incident.subject)
    for attempt in incident.attempts:
        if why_not := not_done_because(attempt):
            yield ActionItem(text=f"Find out why a repair could not be done: {why_not}")
        if attempt.undo_outcomes:
            yield ActionItem(text="Find out why a repair made it worse and had to be undone.")
    if notice_ms is not None and notice_ms >= SLOW_TO_NOTICE_MS:
        took = format_elapsed(notice_ms)
        yield ActionItem(text=f"Find what would have told of it sooner: nobody noticed for {took}.")
    for name in liars:
        yield ActionItem(
            text=f"Give {name} a new key: it was proven to have lied.",
            command=f"{REPLACE} {name}",
        )


def _after_a_roll_back(incident: IncidentLifecycleState) -> Iterator[ActionItem]:
    for attempt in incident.attempts:
        for action in () if attempt.undo_outcomes else completed_actions(attempt):
            if isinstance(action, RollBack):
                release = action.generation.release
                yield ActionItem(
                    text=f"Keep release {release} of {action.service} from going live again."
                )


def _after_escalation(incident: IncidentLifecycleState, service: str) -> Iterator[ActionItem]:
    if incident.status in (IncidentStatus.OBSERVED, IncidentStatus.UNAIDED):
        yield ActionItem(
            text=f"Decide whether the swarm may repair {service} next time, after asking you.",
            command=f"main.py trust {service} ask",
        )
    elif incident.status is IncidentStatus.HANDED_OVER:
        tried = any(map(completed_actions, incident.attempts))
        why = "has no repair left to try" if tried else "has repaired nothing"
        yield ActionItem(text=f"Mend it: the swarm {why}.")
