"""State transitions for the results of actions and undos, and for requests to undo."""

from copy import deepcopy

from msgspec.structs import replace

from engine.consensus.cluster.action_catalogue import undo_of
from engine.consensus.cluster.certificate import certificate_digest
from engine.consensus.cluster.genesis import ACTUATOR
from engine.consensus.cluster.plan_nodes import executing_service
from engine.consensus.state_machine.closing import (
    close_if_nothing_changed,
    escalate_incident,
    next_attempt,
    return_to_operators,
)
from engine.consensus.state_machine.incident_opening import declare_incident
from engine.consensus.state_machine.machine_state import MachineState, OperationIgnored
from engine.consensus.state_machine.rollouts import (
    active_drains,
    busy_sibling,
    describe_hosts,
    draining_attempt,
    is_rollout,
    needless_undo_steps,
    pending_step,
)
from engine.consensus.state_machine.service_changes import (
    mark_reapplied,
    mark_reverted,
    mark_rolled_back,
)
from engine.consensus.state_machine.service_lifecycle import is_executor_of
from engine.consensus.state_machine.state import (
    Attempt,
    Declaration,
    ExecutionState,
    IncidentLifecycleState,
    IncidentStatus,
)
from engine.core.codec import decode
from engine.core.types import (
    SEVERITIES,
    Certificate,
    IncidentStep,
    IncidentWorsened,
    OutcomeKind,
    RedeployRelease,
    Repair,
    RevertChange,
    RollBack,
    Signed,
    StepCleared,
    StepExecuted,
    StepFailureExplained,
    StepStarted,
    Submission,
    UndoRequested,
    UndoStepExecuted,
)
from engine.observe.fleet.instances import label_of

_UNDOABLE = frozenset({IncidentStatus.ACTED, IncidentStatus.ESCALATED, IncidentStatus.TAKEN_OVER})
"""Statuses in which an operator may request an undo: an action has run and none is in progress."""


def apply_explanation(state_machine: MachineState, operation: StepFailureExplained) -> None:
    """Record the actuator's explanation of why a step of a plan, or of its undo, failed."""
    incident, attempt, certificate = _find_step(state_machine, operation, undo=operation.undo)
    steps = certificate.plan.undo if operation.undo else certificate.plan.actions
    if not 0 <= operation.step < len(steps):
        raise OperationIgnored("no such step in the plan")
    if is_rollout(state_machine, attempt) and not _is_pending(state_machine, incident, operation):
        raise OperationIgnored("the plan does not wait for this step")
    if attempt.why_not == operation.why:
        raise OperationIgnored("the actuator has already reported this")
    attempt.why_not = operation.why


def apply_step_start(state: MachineState, operation: StepStarted) -> None:
    """Record that a slow step is running, so that the agents wait for it past the plan's expiry."""
    incident, attempt, certificate = _find_step(state, operation, undo=operation.undo)
    steps = certificate.plan.undo if operation.undo else certificate.plan.actions
    if not 0 <= operation.step < len(steps):
        raise OperationIgnored("no such step in the plan")
    started = (attempt.number, operation.step, operation.undo)
    outcomes = attempt.undo_outcomes if operation.undo else attempt.outcomes
    execution = state.executions.get(incident.key, ExecutionState())
    if started in execution.started or operation.step in outcomes:
        raise OperationIgnored("this step was already reported")
    execution.started.add(started)
    attempt.why_not = ""  # Whatever blocked the step has ended.
    state.executions[incident.key] = execution


def apply_clearance(state: MachineState, operation: StepCleared) -> None:
    """Keep an agent's signed statement that the pending step may begin. The actuator needs it as proof."""
    incident = state.incident(operation.incident)
    if _is_pending(state, incident, operation):
        known = state.clearances.get(incident.key, {}).get(state.author)
        if known and operation in decode(decode(known, Signed).payload, Submission).operations:
            raise OperationIgnored("this agent has already reported this")
        state.clearances.setdefault(incident.key, {})[state.author] = state.signed
        return
    # An instance that is healthy again is put back by the undo of its drain.
    attempt = draining_attempt(incident)
    if (
        attempt is None
        or attempt.body is None
        or (operation.certificate, operation.undo) != (certificate_digest(attempt.body), True)
        or incident.status not in _UNDOABLE - {IncidentStatus.ACTED}
        or any(it.undo_from for it in incident.attempts if it.number > attempt.number)
    ):
        raise OperationIgnored("the plan does not wait for this step")
    attempt.undo_orders[state.author] = state.signed
    if state.includes_honest_agent(attempt.undo_orders):
        _fire_undo(state, incident, attempt, "")


def _is_pending(
    state: MachineState,
    incident: IncidentLifecycleState,
    operation: StepCleared | StepFailureExplained,
) -> bool:
    pending, body = pending_step(state, incident), incident.acting_attempt.body
    return (
        pending is not None
        and body is not None
        and (pending.step, pending.undo) == (operation.step, operation.undo)
        and certificate_digest(body) == operation.certificate
    )


def stop_late_rollout(state: MachineState, incident: IncidentLifecycleState) -> bool:
    """Stop a rolling plan whose pending step has timed out. Return False for any other plan."""
    if (pending := pending_step(state, incident)) is None:
        return False
    attempt, why = incident.acting_attempt, "its node reported no result"
    if attempt.why_not:
        why = attempt.why_not
    elif not pending.is_cleared:
        unsafe = "unreachable, in maintenance or the last healthy instance"
        why = f"not attempted, because it is {unsafe}"
        if state.frozen:
            why = "not attempted, because automation is frozen"
        elif pending.previous is not None:
            before = label_of(state.manifest, pending.previous.service)
            why = f"not attempted, because the agents could not confirm that {before} is healthy and that this instance can be changed"
    _stop_rollout(state, incident, pending.step, why, undo=pending.undo)
    return True


def _stop_rollout(
    state: MachineState, incident: IncidentLifecycleState, step: int, why: str, *, undo: bool
) -> None:
    attempt = incident.acting_attempt
    attempt.why_not = describe_hosts(state, attempt, step, why, undo=undo)
    state.clearances.pop(incident.key, None)
    return_to_operators(state, incident, attempt.why_not)


def _advance_rollout(
    state: MachineState, incident: IncidentLifecycleState, step: int, *, undo: bool
) -> bool:
    """Stop a rolling plan after a failed step, or else wait for the next. Return whether it stopped."""
    attempt = incident.acting_attempt
    outcome = (attempt.undo_outcomes if undo else attempt.outcomes)[step]
    if outcome is not OutcomeKind.DONE:
        why = _describe_outcome("the undo" if undo else "the action", outcome, attempt)
        _stop_rollout(state, incident, step, why, undo=undo)
        return True
    attempt.why_not = ""
    state.clearances.pop(incident.key, None)
    incident.attempt.elapsed.pop(IncidentStep.UNDO if undo else IncidentStep.ACT, None)
    return False


def has_slow_step(state: MachineState, incident: IncidentLifecycleState) -> bool:
    """Check whether the plan or undo for which ``incident`` waits has started and is taking long."""
    if incident.status not in (IncidentStatus.CERTIFIED, IncidentStatus.UNDOING):
        return False
    awaited = (incident.acting_attempt.number, incident.status is IncidentStatus.UNDOING)
    execution = state.executions.get(incident.key, ExecutionState())
    return any((attempt, undo) == awaited for attempt, _, undo in execution.started)


def apply_action_result(state_machine: MachineState, operation: StepExecuted) -> None:
    """Record the result of one action of a plan, as the actuator or a node reported it.

    A failure ends the repair attempt. Once every action has succeeded, the incident waits for recovery.
    """
    incident, attempt, certificate = _find_step(state_machine, operation, undo=False)
    steps = len(certificate.plan.actions)
    if operation.step in attempt.outcomes:
        raise OperationIgnored("this step was already reported")
    if not 0 <= operation.step < steps:
        raise OperationIgnored("no such step in the plan")
    attempt.outcomes[operation.step] = operation.outcome
    if operation.process_instance is not None:
        attempt.process_instances[operation.step] = operation.process_instance
    action = certificate.plan.actions[operation.step]
    if isinstance(action, RevertChange) and operation.outcome is OutcomeKind.DONE:
        mark_reverted(state_machine, action, incident.key)
    if isinstance(action, RollBack) and operation.outcome is OutcomeKind.DONE:
        mark_rolled_back(state_machine, action, incident.key)
    if attempt is not incident.attempt or incident.status is not IncidentStatus.CERTIFIED:
        if is_rollout(state_machine, attempt) and not attempt.undo_from:
            why = f"its node has reported the action as {operation.outcome} since"
            attempt.why_not = describe_hosts(
                state_machine, attempt, operation.step, why, undo=False
            )
        return
    if is_rollout(state_machine, attempt) and _advance_rollout(
        state_machine, incident, operation.step, undo=False
    ):
        return
    if operation.outcome is not OutcomeKind.DONE:
        next_attempt(
            state_machine, incident, _describe_outcome("the action", operation.outcome, attempt)
        )
    elif len(attempt.outcomes) == steps:
        _finish_plan(state_machine, incident, attempt)


def _finish_plan(
    state_machine: MachineState, incident: IncidentLifecycleState, attempt: Attempt
) -> None:
    # Such reports may be minutes old. From format 5 on, only ``RecoveryPrecededAction`` counts.
    if attempt.recovered and 2 < state_machine.effective_policy.format_version < 5:
        state_machine.case(incident).eased.setdefault(attempt.number, set()).update(
            attempt.recovered
        )
    # Recovery reports from before the action do not count as recovery after it.
    attempt.recovered.clear()
    incident.move(IncidentStatus.ACTED)
    state_machine.emit("acted on", incident.key)
    if active_drains(attempt):
        return_to_operators(state_machine, incident, "the drained instance needs a repair")


def apply_undo_result(state_machine: MachineState, operation: UndoStepExecuted) -> None:
    """Record the result of one step of an undo."""
    incident, attempt, certificate = _find_step(state_machine, operation, undo=True)
    steps = len(certificate.plan.undo)
    if operation.step in attempt.undo_outcomes:
        raise OperationIgnored("this step was already reported")
    if not 0 <= operation.step < steps:
        raise OperationIgnored("no such step in the undo")
    attempt.undo_outcomes[operation.step] = operation.outcome
    action = certificate.plan.undo[operation.step]
    if isinstance(action, RevertChange | RedeployRelease) and operation.outcome is OutcomeKind.DONE:
        mark_reapplied(state_machine, action, certificate.body.incident)
    if attempt is not incident.acting_attempt or incident.status is not IncidentStatus.UNDOING:
        return
    if is_rollout(state_machine, attempt) and _advance_rollout(
        state_machine, incident, operation.step, undo=True
    ):
        return
    if operation.outcome is not OutcomeKind.DONE:
        escalate_incident(
            state_machine, incident, _describe_outcome("the undo", operation.outcome, attempt)
        )
    elif len(attempt.undo_outcomes) < steps:
        return
    elif attempt.undo_from is None or attempt.undo_from.is_automatic:
        next_attempt(state_machine, incident, "undone")
    elif not close_if_nothing_changed(state_machine, incident, "undone"):
        # Operators had control of the incident when the undo was requested, so it returns to them.
        incident.move(attempt.undo_from)
        state_machine.emit(str(attempt.undo_from), incident.key, note="undone")


def apply_worse_report(state_machine: MachineState, operation: IncidentWorsened) -> None:
    """Count an agent's report that the action made things worse. f+1 reports trigger the undo."""
    incident, attempt = state_machine.current(operation.incident, operation.attempt)
    if incident.status is not IncidentStatus.ACTED:
        raise OperationIgnored("no action has run that could have made the incident worse")
    if state_machine.author in attempt.undo_orders:
        raise OperationIgnored("this agent has already reported this")
    attempt.undo_orders[state_machine.author] = state_machine.signed
    if state_machine.includes_honest_agent(attempt.undo_orders):
        why_not = "the fix made the incident worse and cannot be undone"
        _fire_undo(state_machine, incident, attempt, why_not)


def attempt_to_undo(state: MachineState, incident: IncidentLifecycleState) -> Attempt:
    """Return the attempt that an operator's undo applies to.

    From format 4.4 on, that is the newest one that may have acted. Before, it is the current one.
    """
    acted = (it for it in reversed(incident.attempts) if it.may_have_acted or it.undo_from)
    return next(acted, incident.attempt) if state.has_revision(4) else incident.attempt


def _awaits_undo(state: MachineState, incident: IncidentLifecycleState, attempt: Attempt) -> bool:
    """Check whether ``attempt`` has a result and no undo yet, and the incident accepts an undo."""
    if incident.status.is_closed:
        is_requested = not attempt.undo_orders.keys().isdisjoint(state.genesis.operators)
        is_possible = state.closes_itself(incident.key) and not is_requested
    else:
        is_possible = incident.status in _UNDOABLE
    return is_possible and bool(attempt.outcomes) and not attempt.undo_outcomes


def actions_to_undo(state: MachineState, incident: IncidentLifecycleState) -> tuple[Repair, ...]:
    """Return the undo steps that would run if an operator requested an undo now."""
    attempt = attempt_to_undo(state, incident)
    if attempt.certificate is None or not _awaits_undo(state, incident, attempt):
        return ()
    steps = enumerate(attempt.certificate.plan.actions)
    ran = {step for step, it in attempt.outcomes.items() if it is not OutcomeKind.NOT_DONE}
    return undo_of(tuple(action for step, action in steps if step in ran))


def apply_undo_request(state_machine: MachineState, operation: UndoRequested) -> None:
    """Apply an operator's request to undo the newest action of an incident."""
    incident = state_machine.incidents.get(operation.incident)
    if incident is None or not (
        incident.status.is_closed and state_machine.closes_itself(incident.key)
    ):
        incident = state_machine.seen(operation.incident, operation.version)
    attempt = attempt_to_undo(state_machine, incident)
    certificate = attempt.certificate
    if certificate is None or certificate.body.plan != operation.plan:
        raise OperationIgnored("this plan was not certified in the current attempt")
    if not _awaits_undo(state_machine, incident, attempt):
        raise OperationIgnored("no action has run, or the undo has already started")
    if not certificate.plan.undo:
        raise OperationIgnored("this plan cannot be undone")
    if state_machine.has_revision(4) and not actions_to_undo(state_machine, incident):
        raise OperationIgnored("no action has run that can be undone")
    if busy := busy_sibling(state_machine, incident, certificate.plan):
        raise OperationIgnored(f"a fix is running on {busy}, another instance of the service")
    if incident.status.is_closed:
        incident = _declare_undo(state_machine, incident, attempt)
        attempt = incident.attempt
    attempt.undo_orders[state_machine.author] = state_machine.signed
    _fire_undo(state_machine, incident, attempt, "")


def _declare_undo(
    state: MachineState, closed: IncidentLifecycleState, attempt: Attempt
) -> IncidentLifecycleState:
    """Return a new incident with a copy of ``attempt`` to undo, because a closed incident is final."""
    title = f"Undo of the manual action of incident {closed.key.rpartition('#')[2]}"
    declaration = Declaration(state.author, title, SEVERITIES[-1], is_for_action=True)
    incident = declare_incident(state, closed.subject, declaration)
    incident.attempts = [replace(deepcopy(attempt), number=1, recovered=set(), elapsed={})]
    incident.status = IncidentStatus.ESCALATED
    attempt.undo_orders[state.author] = state.signed
    return incident


def _fire_undo(
    state_machine: MachineState, incident: IncidentLifecycleState, attempt: Attempt, why_not: str
) -> None:
    if attempt.certificate is None or not attempt.certificate.plan.undo:
        next_attempt(state_machine, incident, why_not)
        return
    if is_rollout(state_machine, attempt):
        # A node that never ran its step cannot report on the undo of that step.
        attempt.undo_outcomes |= dict.fromkeys(needless_undo_steps(attempt), OutcomeKind.DONE)
        attempt.why_not = ""
        state_machine.clearances.pop(incident.key, None)
    attempt.undo_from = incident.status
    incident.move(IncidentStatus.UNDOING)
    state_machine.emit("undoing", incident.key)


def _describe_outcome(what: str, outcome: OutcomeKind, attempt: Attempt) -> str:
    result = "was not done" if outcome is OutcomeKind.NOT_DONE else "has an unknown outcome"
    return f"{what} {result}{f': {attempt.why_not}' if attempt.why_not else ''}"


def _find_step(
    state_machine: MachineState,
    report: StepStarted | StepExecuted | UndoStepExecuted | StepFailureExplained,
    *,
    undo: bool,
) -> tuple[IncidentLifecycleState, Attempt, Certificate]:
    """Return the incident, repair attempt and quorum certificate that a report on a step refers to."""
    # Open incidents come first, because the incident of an undo has a copy of an older certificate.
    for incident in sorted(state_machine.incidents.values(), key=lambda it: it.status.is_closed):
        for attempt in incident.attempts:
            complete = attempt.certificate
            if complete is None or certificate_digest(complete.body) != report.certificate:
                continue
            actions = complete.plan.actions
            if is_rollout(state_machine, attempt):
                steps = complete.plan.undo if undo else actions
                actions = tuple(it for at, it in enumerate(steps) if at == report.step)
            if state_machine.author != ACTUATOR and not all(
                is_executor_of(state_machine, executing_service(action)) for action in actions
            ):
                raise OperationIgnored(
                    "the plan acts on a service that is not on this executor's node"
                )
            return incident, attempt, complete
    raise OperationIgnored("no complete certificate has this hash")
