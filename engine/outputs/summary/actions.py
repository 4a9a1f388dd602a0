"""The actions taken during an incident, their effect, and the changes before it. No I/O."""

from collections.abc import Container, Iterable, Iterator

from msgspec.structs import replace

from engine.consensus.state_machine import IncidentStateMachine
from engine.consensus.state_machine.cause_status import CauseStatus, incident_cause
from engine.consensus.state_machine.fix_effect import FixEffect, fix_effect
from engine.consensus.state_machine.state import Attempt, IncidentLifecycleState
from engine.core.types import (
    ChangeInitiator,
    ChangeKind,
    FaultKind,
    OutcomeKind,
    Repair,
    RevertChange,
    RollBack,
    ServiceChangeKind,
    ServiceChangeObserved,
)
from engine.outputs.summary.change_text import as_one_change, describe_shown_change, shared_edits
from engine.outputs.summary.model import CommitRange, IncidentAction, PrecedingChange
from engine.outputs.summary.names import label, labelled
from engine.outputs.summary.phrases import CHANGE_PHRASES, describe_action
from engine.remediation.actuator.authorization import PLAN_EXPIRED
from engine.stream.changes import WhatChanged

CHANGE_LOOKBACK_MS = 3_600_000
"""A change made up to this long before an incident is listed as a possible cause."""
MAX_CHANGES = 5
SAME_EVENT_MS = 60_000
"""A restart or release in the ledger that is this close to a logged change belongs to that change."""

# --- changes before the incident ------------------------------------------------------------------


def _related_changes(
    incident: IncidentLifecycleState,
    state_machine: IncidentStateMachine | None,
    from_ms: int,
    to_ms: int,
    what: Container[ServiceChangeKind] = CHANGE_PHRASES,
) -> list[ServiceChangeObserved]:
    """Return the changes in a time range to services that may have caused ``incident``."""
    if state_machine is None or not state_machine.lives:
        return []
    diagnosis = incident.last_conclusive_diagnosis
    suspected = diagnosis.hypotheses if diagnosis is not None else ()
    shown = {incident.subject, *(it.signal.service for it in incident.anomalies)}
    near = {*shown, *(it.service for it in suspected)}
    callers_of = state_machine.manifest.callers_of
    found = [
        it
        for life in state_machine.lives.values()
        for it in life
        if from_ms <= it.at_ms and (not to_ms or it.at_ms < to_ms) and it.what in what
        # A dependency of an affected service may be the cause.
        if it.service in near or not shown.isdisjoint(callers_of(it.service))
    ]
    return sorted(found, key=lambda it: it.at_ms)


def changes_before(
    incident: IncidentLifecycleState,
    state_machine: IncidentStateMachine | None,
    since_ms: int,
    commits: Iterable[CommitRange] = (),
    logged: WhatChanged | None = None,
) -> Iterator[PrecedingChange]:
    """Yield the changes shortly before ``since_ms`` to services that may be the cause.

    The entries of the change log in ``logged`` come first, beginning with the blamed ones. They are
    followed by the restarts and releases that only the ledger has.
    """
    known = {(it.service, it.old, it.new): it for it in commits}
    blamed, others = (logged.blamed, logged.others) if logged is not None else ((), ())
    for edit in shared_edits((*blamed, *others)):
        change, text = edit[0], describe_shown_change(as_one_change(edit))
        is_release = change.kind == ChangeKind.RELEASE
        old, new = change.old_version, change.new_version
        yield PrecedingChange(
            *(change.service, text, change.at_ms, is_release, old, new),
            commits=known.get((change.service, old, new)) if is_release else None,
            change=change.id,
            is_blamed=change in blamed,
        )
    if not since_ms:
        return
    reported_kinds = {*CHANGE_PHRASES, ServiceChangeKind.ENDED}
    before = _related_changes(
        incident, state_machine, since_ms - CHANGE_LOOKBACK_MS, since_ms, reported_kinds
    )
    before = [it for it in before if logged is None or it.service not in logged.excluded]
    if logged is not None and logged.omitted and others:
        # An earlier restart may belong to one of the logged changes that are not listed.
        before = [it for it in before if it.at_ms >= min(one.live_ms for one in others)]
    for it in before[-MAX_CHANGES:]:
        if any(
            one.service == it.service and abs(one.live_ms - it.at_ms) <= SAME_EVENT_MS
            for one in (*blamed, *others)
        ):
            continue
        values = f" ({it.old or '?'} → {it.new})" if it.new else ""
        text = f"{label(state_machine, it.service)} exited by itself"
        if it.what in CHANGE_PHRASES:
            phrase = CHANGE_PHRASES[it.what].format(label(state_machine, it.service))
            text = f"{_ACTOR_NAMES[it.by]} {phrase}{values}"
        is_release = it.what is ServiceChangeKind.RELEASED
        between = known.get((it.service, it.old, it.new)) if is_release else None
        yield PrecedingChange(it.service, text, it.at_ms, is_release, it.old, it.new, between)


_ACTOR_NAMES = {
    ChangeInitiator.SWARM: "Incident Commander",
    ChangeInitiator.PERSON: "somebody",
    ChangeInitiator.DEPLOYMENT: "a deployment",
    ChangeInitiator.ORCHESTRATOR: "the orchestrator",
    ChangeInitiator.UNKNOWN: "an unknown actor",
}


def actor_name(by: ChangeInitiator) -> str:
    """Return the display name of the actor that made a change, such as "a deployment"."""
    return _ACTOR_NAMES[by]


# --- actions taken and their effect ---------------------------------------------------------------


def completed_actions(attempt: Attempt) -> tuple[Repair, ...]:
    """Return the actions of a remediation attempt that were carried out."""
    if attempt.certificate is None:
        return ()
    actions = attempt.certificate.plan.actions
    return tuple(
        action
        for step, action in enumerate(actions)
        if attempt.outcomes.get(step) is OutcomeKind.DONE
    )


def failed_actions(attempt: Attempt) -> tuple[Repair, ...]:
    """Return the first action of a fix attempt that failed or has an unknown outcome, if any."""
    failed = [step for step, it in attempt.outcomes.items() if it is not OutcomeKind.DONE]
    if attempt.certificate is None or not failed:
        return ()
    return (attempt.certificate.plan.actions[min(failed)],)


def refused_undos(attempt: Attempt) -> tuple[Repair, ...]:
    """Return the undos of changes that the actuator refused, unless their plan had merely expired."""
    if attempt.may_have_acted or attempt.why_not == PLAN_EXPIRED:
        return ()
    return tuple(it for it in failed_actions(attempt) if isinstance(it, RevertChange | RollBack))


def actions_taken(
    incident: IncidentLifecycleState,
    state_machine: IncidentStateMachine | None,
    since_ms: int,
    ended_ms: int,
    taken_over_by: str = "",
) -> Iterator[IncidentAction]:
    """Yield the actions taken on an incident between ``since_ms`` and ``ended_ms``.

    The swarm's actions come first, followed by those of people, deployments and orchestrators.
    """
    others = []
    if since_ms:
        for it in _related_changes(incident, state_machine, since_ms, ended_ms):
            if it.by is not ChangeInitiator.SWARM:
                text = CHANGE_PHRASES[it.what].format(label(state_machine, it.service))
                taken = IncidentAction(it.by, it.service, text, it.at_ms)
                others.append(
                    replace(taken, is_coincident=not _may_fix(it, incident, state_machine))
                )
    for attempt in incident.attempts:
        if incident.is_copied(attempt):
            yield from _undo_actions(attempt, state_machine)
            continue
        helped, why = judge_attempt(incident, attempt, state_machine)
        if (helped and (others or taken_over_by)) or why == FixEffect.OTHER_CHANGES.reason:
            helped, why = FixEffect.OTHER_CHANGES.value
            if taken_over_by:
                why = f"{taken_over_by} had taken over the incident"
        for action in completed_actions(attempt):
            yield IncidentAction(
                ChangeInitiator.SWARM,
                action.service,
                describe_action(labelled(state_machine, action)),
                0,
                helped,
                why,
                attempt.number,
                kind=str(action.__struct_config__.tag),
            )
        for action in failed_actions(attempt):
            text = f"tried to {describe_action(labelled(state_machine, action), over=False)}"
            why = attempt.why_not if helped is False and attempt.why_not else why
            was_refused = not attempt.may_have_acted
            yield IncidentAction(
                *(ChangeInitiator.SWARM, action.service, text, 0, helped),
                attempt.why_not if was_refused else why,
                attempt.number,
                was_refused,
                action in refused_undos(attempt),
            )
    yield from others


def _may_fix(
    change: ServiceChangeObserved,
    incident: IncidentLifecycleState,
    state_machine: IncidentStateMachine | None,
) -> bool:
    """Check whether a change fits the incident's cause.

    A stop can only remove a service that does harm. A confirmed cause is fixed in its own service
    or, unless a check has found it there, in one that this service calls.
    """
    cause = incident_cause(state_machine, incident) if state_machine is not None else None
    if change.what is ServiceChangeKind.STOPPED:
        is_down = cause is not None and cause.fault is FaultKind.CRASH
        return cause is not None and cause.service == change.service and not is_down
    if state_machine is None or cause is None or cause.status is not CauseStatus.CONFIRMED:
        return True
    callers = state_machine.manifest.callers_of(change.service) if cause.finding is None else ()
    return not cause.service or cause.service in (change.service, *callers)


def _undo_actions(
    attempt: Attempt, state_machine: IncidentStateMachine | None
) -> Iterator[IncidentAction]:
    """Yield the undo of an earlier incident's actions, once the undo has a result."""
    verb = "undid" if attempt.is_undone else "tried to undo"
    for action in completed_actions(attempt) if attempt.undo_outcomes else ():
        text = f"{verb} the earlier action that {describe_action(labelled(state_machine, action))}"
        yield IncidentAction(
            ChangeInitiator.SWARM, action.service, text, 0, None, "", attempt.number
        )


def judge_attempt(
    incident: IncidentLifecycleState, attempt: Attempt, state_machine: IncidentStateMachine | None
) -> tuple[bool | None, str]:
    """Return whether ``attempt`` resolved the incident (None if unknown), and the reason."""
    effect = fix_effect(incident, attempt, state_machine)
    return effect.helped, effect.reason
