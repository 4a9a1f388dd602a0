"""Derives a postmortem's action items from the ledger. No I/O."""

from collections.abc import Iterable, Iterator, Sequence

from engine.agents.diagnosis.citations import citation_of
from engine.agents.symptoms.logged_causes import DEPENDENCY_FAILURE
from engine.consensus.state_machine import IncidentStateMachine
from engine.consensus.state_machine.fix_effect import FixEffect, fix_effect
from engine.consensus.state_machine.state import Attempt, IncidentLifecycleState, IncidentStatus
from engine.core.installation import COMMAND
from engine.core.quantities import format_time_span
from engine.core.types import CitationKind, FaultKind, OutcomeKind, RevertChange, RollBack
from engine.observe.checks.network.catalogue import HOST_DOWN, PATH_BROKEN
from engine.observe.checks.sites.catalogue import BLOCKED_CONNECTION
from engine.observe.telemetry.known_causes import CAUSES
from engine.outputs.summary.model import ExitKind, SuspectedCause
from engine.outputs.summary.names import command_name, label
from engine.reports.incidents.postmortem.model import ActionItem, EarlierIncident
from engine.reports.incidents.postmortem.wording import completed_actions, join_with_and
from engine.reports.incidents.views.blockers import not_done_because
from engine.reports.incidents.views.later_text import short_change_id

REPLACE = f"{COMMAND} admin replace-agent"
"""The command that gives a Byzantine agent a new key."""
_BLOCKED = (PATH_BROKEN.id, BLOCKED_CONNECTION.id)
SLOW_TO_NOTICE_MS = 60_000
"""If detection took at least this long, an action item suggests better alerting."""
_FOLLOW_UP_BY_EFFECT = {
    FixEffect.UNDONE: "Find out why a fix made the failure worse and had to be undone.",
    FixEffect.UNDO_FAILED: "Find out why an undo failed, and what it has left in place.",
}
_FOLLOW_UP_BY_KIND = {
    FaultKind.CRASH: "Find out why {} crashed, and prevent it from happening again.",
    FaultKind.HANG: "Find out what {} was waiting for when it stopped responding.",
    FaultKind.BAD_DEPLOY: (
        "Find out why tests did not catch the defect in the new release of {}, and fix it "
        "before you deploy again."
    ),
    FaultKind.ERRORS: "Find out why {} returned errors.",
    FaultKind.SLOW: "Find out what made {} slow.",
    FaultKind.LEAK: "Find and fix the resource leak in {}.",
    FaultKind.BAD_SETTINGS: "Correct the configuration of {} before you deploy it again.",
    FaultKind.LOCKED: (
        "Find the operation that held the lock in {}, and shorten the time for which it "
        "holds the lock."
    ),
    FaultKind.USED_UP: "Raise the limit of the resource that {} exhausted, or reduce its usage.",
    FaultKind.UNREACHABLE: "Find out why the callers of {} could not reach it.",
    FaultKind.REFUSED: (
        "Renew the password, key, certificate or license of {}, and set up an alert before "
        "the next expiry."
    ),
    FaultKind.OVERLOADED: "Find the source of the extra load on {}, and review its capacity.",
    FaultKind.BACKLOG: "Find out why the backlog of {} grew, and review its capacity.",
    FaultKind.FAILED: "Find out why {} exited early, and whether its work has been completed since.",
}


def derive_action_items(
    incident: IncidentLifecycleState,
    alike: Sequence[EarlierIncident],
    notice_ms: int | None,
    byzantine_agents: Iterable[str],
    *,
    is_sure: bool = True,
    cause_id: str = "",
    external: str = "",
    meanwhile: Sequence[str] = (),
    is_frozen: bool = False,
    confirmed: SuspectedCause | None = None,
    is_requested_undo: bool = False,
    state_machine: IncidentStateMachine | None = None,
) -> Iterator[ActionItem]:
    """Yield the action items for an incident: first what unblocks it, then follow-ups on its cause.

    Args:
        incident: The incident's state.
        alike: Earlier incidents with the same suspected cause.
        notice_ms: How long detection took, if known.
        byzantine_agents: The agents that are proven Byzantine and have no new key yet.
        is_sure: Whether the top suspect is certain enough to be treated as the cause.
        cause_id: The ID of a known cause found in the service's log, such as ``certificate-expired``.
        external: The external dependency in which the cause lies.
        meanwhile: Descriptions of concurrent incidents.
        is_frozen: Whether a freeze of automation is blocking the fix.
        confirmed: The confirmed cause, which takes the place of the diagnosis.
        is_requested_undo: Whether the incident is an operator's undo, and no defect is known.
        state_machine: The state machine, for the names of instances.
    """
    if is_frozen:
        yield ActionItem(
            text="Unfreeze automation, or fix the incident manually.", command=f"{COMMAND} unfreeze"
        )
    diagnosis = incident.last_conclusive_diagnosis
    suspect = confirmed or (diagnosis.hypotheses[0] if diagnosis is not None else None)
    finding = confirmed.finding if confirmed is not None else None
    if finding is not None and finding.next_command and not incident.status.is_closed:
        yield ActionItem(
            text="To see the current state of the cause, run:", command=finding.next_command
        )
    if is_requested_undo:
        alike = ()
    elif suspect is not None and is_sure:
        name = label(state_machine, suspect.service)
        exactly = _known_follow_up(incident, name, cause_id, external)
        yield ActionItem(text=exactly or _follow_up(incident, suspect.kind, confirmed).format(name))
    elif suspect is None and meanwhile:
        others = join_with_and(meanwhile)
        yield ActionItem(
            text=(
                "Find the root cause, which the agents did not identify. Start with what "
                f"happened at the same time: {others}."
            )
        )
    else:
        yield ActionItem(text="Find the root cause, which the agents did not identify.")
    yield from _after_recurrence(alike)
    yield from _after_a_roll_back(incident, state_machine)
    yield from _after_escalation(
        incident, suspect.service if suspect else _subject_service(incident), state_machine
    )
    for attempt in incident.attempts:
        if why_not := not_done_because(attempt):
            yield ActionItem(text=f"Find out why a fix could not be applied: {why_not}")
        if text := _after_an_undo(incident, attempt):
            yield ActionItem(text=text)
    if notice_ms is not None and notice_ms >= SLOW_TO_NOTICE_MS:
        took = format_time_span(notice_ms)
        yield ActionItem(text=f"Improve detection: the failure went undetected for {took}.")
    for name in byzantine_agents:
        yield ActionItem(
            text=(
                f"Replace the key of agent {name}, which is proven to be Byzantine (faulty or "
                "compromised)."
            ),
            command=f"{REPLACE} {name}",
        )


def _after_an_undo(incident: IncidentLifecycleState, attempt: Attempt) -> str:
    if attempt.may_have_acted:
        return _FOLLOW_UP_BY_EFFECT.get(fix_effect(incident, attempt, None), "")
    has_run = any(it is not OutcomeKind.NOT_DONE for it in attempt.undo_outcomes.values())
    return "Check what an undo changed: it ran although its fix had not." if has_run else ""


def _subject_service(incident: IncidentLifecycleState) -> str:
    """Return the service that ``incident`` is about, or "" if it is about an SLO, such as ``customers``."""
    is_service = any(it.signal.service == incident.subject for it in incident.anomalies)
    return incident.subject if is_service else ""


def _after_recurrence(alike: Sequence[EarlierIncident]) -> Iterator[ActionItem]:
    if alike:
        times = len(alike) + 1
        keys = join_with_and([it.key for it in alike[-3:]])
        yield ActionItem(
            text=(
                f"Fix the root cause permanently. It has occurred {times} times, previously "
                f"in {keys}."
            )
        )


def _after_a_roll_back(
    incident: IncidentLifecycleState, state_machine: IncidentStateMachine | None
) -> Iterator[ActionItem]:
    for attempt in incident.attempts:
        for action in () if attempt.undo_outcomes else completed_actions(attempt):
            name = label(state_machine, action.service)
            if isinstance(action, RollBack):
                release = action.process_instance.release
                yield ActionItem(
                    text=f"Prevent release {release} of {name} from being deployed again."
                )
            elif isinstance(action, RevertChange):
                change = short_change_id(action.change)
                yield ActionItem(
                    text=f"Correct change {change} of {name} before it is applied again.",
                    command=f"{COMMAND} change show {change}",
                )
                if action.restores_secret:
                    yield ActionItem(
                        text=(
                            f"Rotate the secrets of {name} again: the undo of change "
                            f"{change} restored their earlier values."
                        ),
                        command=f"{COMMAND} change show {change}",
                    )


def _after_escalation(
    incident: IncidentLifecycleState, service: str, state_machine: IncidentStateMachine | None
) -> Iterator[ActionItem]:
    if service and incident.status in (IncidentStatus.OBSERVED, IncidentStatus.UNAIDED):
        name = label(state_machine, service)
        typed = (
            command_name(state_machine.manifest, service) if state_machine is not None else service
        )
        yield ActionItem(
            text=f"Decide whether the agents may fix {name} next time, after your approval.",
            command=f"{COMMAND} policy trust {typed} ask",
        )
    elif incident.status is IncidentStatus.ESCALATED:
        tried = any(map(completed_actions, incident.attempts))
        why = "have no more fixes to try" if tried else "applied no fix"
        yield ActionItem(text=f"Fix the incident manually: the agents {why}.")


def _known_follow_up(
    incident: IncidentLifecycleState, name: str, cause_id: str, external: str
) -> str:
    """Return the follow-up on a known cause or a failed external dependency of the service ``name``, or ""."""
    known = CAUSES.get(cause_id)
    if external and (known is None or cause_id == DEPENDENCY_FAILURE):
        return (
            f"Ask the provider of {external} why it failed, and find out how {name} can keep "
            "working without it."
        )
    if known is None:
        return ""
    # Somebody may already have done this without recording it.
    later = " If that is already done, prevent a recurrence." if incident.status.is_closed else ""
    return f"{name}: {known.remedy}.{later}"


def _follow_up(
    incident: IncidentLifecycleState, kind: FaultKind, confirmed: SuspectedCause | None
) -> str:
    """Return the template of the follow-up on a fault. A service that was stopped has not crashed."""
    if confirmed and confirmed.finding and confirmed.finding.check == HOST_DOWN.id:
        return "Find out why the host of {} went down."
    if confirmed and confirmed.finding and confirmed.finding.check in _BLOCKED:
        return "Find out what changed in the firewall or the network, and why."
    if kind is FaultKind.ERRORS and confirmed and confirmed.finding:
        return "Find out how the root cause in {} arose, and prevent it from happening again."
    diagnosis = incident.last_conclusive_diagnosis
    evidence = diagnosis.hypotheses[0].evidence if diagnosis is not None else ()
    if kind is FaultKind.CRASH and any(
        it and it.kind is CitationKind.STOP for it in map(citation_of, evidence)
    ):
        return "Find out why {} was stopped and not started again."
    if (
        kind is FaultKind.CRASH
        and confirmed
        and confirmed.exit_kind not in (None, ExitKind.CRASHED)
    ):
        return "Find out why {} was not running."
    return _FOLLOW_UP_BY_KIND[kind]
