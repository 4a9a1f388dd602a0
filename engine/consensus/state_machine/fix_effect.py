"""Decides whether a repair attempt's fix helped. Earned trust and the reports share the rule. No I/O."""

from collections.abc import Callable, Collection
from enum import Enum

from engine.consensus.cluster.generic_actions import is_drain
from engine.consensus.state_machine.attributes import has_recovery_status
from engine.consensus.state_machine.machine_state import MachineState
from engine.consensus.state_machine.recovery_status import RecoveryStatus
from engine.consensus.state_machine.state import Attempt, IncidentLifecycleState, IncidentStatus
from engine.core.types import AuthorId, IncidentStep, OutcomeKind, RevertChange, RollBack


class FixEffect(Enum):
    """Whether a fix helped (None if that is unknown), and the reason."""

    HELPED = (True, "the agents observed a full recovery afterwards")
    UNDONE = (False, "the failure got worse, so the fix was undone")
    UNDONE_BY_OPERATOR = (False, "an operator had the fix undone")
    UNDO_FAILED = (False, "the fix was to be undone, but the undo failed")
    NO_RECOVERY = (False, "the service did not recover in time")
    LATE_RECOVERY = (None, "the service recovered later than expected")
    LATE_RESULT = (None, "the fix finished after its time limit")
    ALREADY_RECOVERING = (None, "the recovery had already begun")
    PARTLY_APPLIED = (None, "the fix was only partly applied")
    OTHER_CHANGES = (None, "other changes were made at the same time")
    UNVERIFIED = (None, "no request or check showed a recovery")
    DRAINED = (None, "a drain only keeps requests away from the instance")
    PENDING = (None, "")

    def __init__(self, helped: bool | None, reason: str) -> None:
        self.helped = helped
        self.reason = reason


def fix_effect(
    incident: IncidentLifecycleState, attempt: Attempt, state: MachineState | None
) -> FixEffect:
    """Return the effect of the actions of ``attempt``. Without ``state``, two agents count as enough."""
    is_enough = _is_pair if state is None else state.includes_honest_agent
    if any(it is not OutcomeKind.DONE for it in attempt.undo_outcomes.values()):
        return FixEffect.UNDO_FAILED
    if (
        attempt.certificate
        and _has_acted(attempt)
        and is_drain(attempt.certificate.plan.actions[0])
    ):
        return FixEffect.DRAINED
    if attempt.undo_outcomes:
        agents = attempt.undo_orders if state is None else state.genesis.agent_keys()
        got_worse = is_enough([it for it in attempt.undo_orders if it in agents])
        return FixEffect.UNDONE if got_worse else FixEffect.UNDONE_BY_OPERATOR
    if attempt is not incident.attempt or is_enough(attempt.elapsed.get(IncidentStep.RECOVER, ())):
        return _effect_of_ended_attempt(incident, attempt, is_enough)
    case = state.cases.get(incident.key) if state is not None else None
    if case is not None and is_enough(case.eased.get(attempt.number, ())):
        return FixEffect.ALREADY_RECOVERING
    if incident.status is not IncidentStatus.RECOVERED:
        return FixEffect.PENDING
    if any(it is not OutcomeKind.DONE for it in attempt.outcomes.values()):
        return FixEffect.PARTLY_APPLIED
    if is_enough(attempt.undo_orders):
        return FixEffect.NO_RECOVERY
    if is_enough(attempt.elapsed.get(IncidentStep.ACT, ())):
        return FixEffect.LATE_RESULT
    execution = state.executions.get(incident.key) if state is not None else None
    if execution is not None and attempt.number in execution.overtaken:
        return FixEffect.OTHER_CHANGES
    if state is not None and has_recovery_status(state, incident.key, RecoveryStatus.UNVERIFIED):
        return FixEffect.UNVERIFIED
    return FixEffect.HELPED


def _effect_of_ended_attempt(
    incident: IncidentLifecycleState,
    attempt: Attempt,
    is_enough: Callable[[Collection[AuthorId]], bool],
) -> FixEffect:
    """Judge an attempt that ended without a recovery, which does not always prove its fix wrong."""
    if attempt.certificate is None or not _has_acted(attempt) or is_enough(attempt.undo_orders):
        return FixEffect.NO_RECOVERY
    is_done = all(it is OutcomeKind.DONE for it in attempt.outcomes.values())
    if is_done and is_enough(attempt.elapsed.get(IncidentStep.ACT, ())):
        return FixEffect.LATE_RESULT
    # An older release may need longer to start, and to work off its backlog, than the agents wait.
    is_rollback = any(
        isinstance(it, RollBack | RevertChange) for it in attempt.certificate.plan.actions
    )
    is_last = not any(_has_acted(it) for it in incident.attempts if it.number > attempt.number)
    if is_rollback and is_last and incident.status is IncidentStatus.RECOVERED:
        return FixEffect.LATE_RECOVERY
    return FixEffect.NO_RECOVERY


def _has_acted(attempt: Attempt) -> bool:
    return any(it is not OutcomeKind.NOT_DONE for it in attempt.outcomes.values())


def _is_pair(agents: Collection[AuthorId]) -> bool:
    return len(agents) > 1
