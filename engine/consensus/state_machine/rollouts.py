"""The progress of plans that run host by host, and the turns of a service's instances. No I/O.

From format 5.3 on.
"""

from typing import NamedTuple

from engine.consensus.cluster.action_catalogue import undo_of
from engine.consensus.cluster.generic_actions import is_drain
from engine.consensus.cluster.plan_nodes import is_rolling
from engine.consensus.state_machine.machine_state import MachineState
from engine.consensus.state_machine.state import Attempt, IncidentLifecycleState, IncidentStatus
from engine.core.types import GenericAction, OutcomeKind, RemediationPlan, Repair
from engine.observe.fleet.instances import SEVERAL_HOSTS_SINCE, label_of, siblings_of

_ACTING = (IncidentStatus.DECIDED, IncidentStatus.CERTIFIED, IncidentStatus.UNDOING)


class PendingStep(NamedTuple):
    """The step of a rolling plan, or of its undo, that has to run next."""

    step: int
    undo: bool
    action: Repair
    previous: Repair | None
    """The action that ran last. The agents verify it before they clear this step."""
    is_cleared: bool
    has_started: bool
    """Whether the actuator has reported the step as still running."""


def is_rollout(state: MachineState, attempt: Attempt) -> bool:
    """Check whether ``attempt`` has a certified plan that runs host by host."""
    certificate = attempt.certificate
    return certificate is not None and is_rolling(
        certificate.plan, state.manifest, state.effective_policy.catalogue
    )


def pending_step(state: MachineState, incident: IncidentLifecycleState) -> PendingStep | None:
    """Return the next step of the rolling plan or undo for which ``incident`` waits, or None."""
    undo, attempt = incident.status is IncidentStatus.UNDOING, incident.acting_attempt
    is_waiting = undo or incident.status is IncidentStatus.CERTIFIED
    if not is_waiting or attempt.certificate is None or not is_rollout(state, attempt):
        return None
    plan = attempt.certificate.plan
    actions, outcomes = (
        (plan.undo, attempt.undo_outcomes) if undo else (plan.actions, attempt.outcomes)
    )
    step = next((it for it in range(len(actions)) if it not in outcomes), None)
    if step is None:
        return None
    has_previous = step > 0 and not (undo and step - 1 in needless_undo_steps(attempt))
    execution = state.executions.get(incident.key)
    return PendingStep(
        step,
        undo,
        actions[step],
        actions[step - 1] if has_previous else None,
        state.includes_honest_agent(state.clearances.get(incident.key, ())),
        execution is not None and (attempt.number, step, undo) in execution.started,
    )


def needless_undo_steps(attempt: Attempt) -> list[int]:
    """Return the steps of an attempt's undo whose actions were refused or have no result."""
    actions = attempt.certificate.plan.actions if attempt.certificate is not None else ()
    undone = [step for step in reversed(range(len(actions))) if undo_of((actions[step],))]
    return [
        at
        for at, step in enumerate(undone)
        if attempt.outcomes.get(step, OutcomeKind.NOT_DONE) is OutcomeKind.NOT_DONE
    ]


def describe_hosts(
    state: MachineState, attempt: Attempt, step: int, why: str, *, undo: bool
) -> str:
    """Describe the state of every host after a rolling plan, or its undo, has stopped at ``step``."""
    assert attempt.certificate is not None, "only a certified plan can stop"
    plan = attempt.certificate.plan
    skipped = needless_undo_steps(attempt) if undo else ()
    labels = {
        at: label_of(state.manifest, it.service)
        for at, it in enumerate(plan.undo if undo else plan.actions)
        if at not in skipped
    }
    outcomes = attempt.undo_outcomes if undo else attempt.outcomes
    done = [it for at, it in labels.items() if at != step and outcomes.get(at) is OutcomeKind.DONE]
    left = [it for at, it in labels.items() if at != step and at not in outcomes]
    parts = (
        f"{'undone' if undo else 'done'}: {', '.join(done)}" if done else "",
        f"stopped at {labels[step]}: {why}",
        f"not attempted: {', '.join(left)}" if left else "",
    )
    return "; ".join(filter(None, parts))


def active_drains(attempt: Attempt) -> list[GenericAction]:
    """Return the drains that ``attempt`` has carried out, unless their undo has begun."""
    actions = (
        attempt.certificate.plan.actions if attempt.certificate and not attempt.undo_from else ()
    )
    done = (it for at, it in enumerate(actions) if attempt.outcomes.get(at) is OutcomeKind.DONE)
    return [it for it in done if isinstance(it, GenericAction) and is_drain(it)]


def draining_attempt(incident: IncidentLifecycleState) -> Attempt | None:
    """Return the newest attempt that keeps an instance out of rotation, or None."""
    return next((it for it in reversed(incident.attempts) if active_drains(it)), None)


def busy_sibling(
    state: MachineState, incident: IncidentLifecycleState, plan: RemediationPlan
) -> str:
    """Return another instance of a target of ``plan`` on which another incident acts, or "".

    A fix that can be undone keeps its turn until its effect is judged, because the undo may follow.
    """
    if state.effective_policy.catalogue.version < SEVERAL_HOSTS_SINCE:
        return ""
    siblings = {name for it in plan.actions for name in siblings_of(state.manifest, it.service)}
    for other in state.open_incidents if siblings else ():
        live = other.acting_attempt.live
        if other is incident or live is None:
            continue
        may_undo = other.status is IncidentStatus.ACTED and bool(live.plan.undo)
        busy = siblings.intersection(it.service for it in live.plan.actions)
        if busy and (other.status in _ACTING or may_undo):
            return min(busy)
    return ""
