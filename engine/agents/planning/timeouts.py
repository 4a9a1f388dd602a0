"""The timeout of each incident step, after which an agent submits ``StepTimedOut``. No I/O."""

from collections.abc import Iterable

from engine.consensus.cluster.policy import SLOW_STEP_MS, StepTimeouts
from engine.consensus.state_machine import IncidentLifecycleState, IncidentStatus
from engine.core.types import IncidentStep

NO_PLAN_TIMEOUT_DIVISOR = 4
"""The timeout for a plan is divided by this after an attempt that produced no plan."""
EXPIRY_MARGIN_MS = 1_000
"""Margin after a plan's expiry for clock skew. The actuator's clock may be behind."""
MIN_APPROVAL_TIME_MS = 120_000
"""A plan with less lifetime left after a freeze does not give the operator enough time."""


def deadlines(
    incident: IncidentLifecycleState, timeouts: StepTimeouts, entered_ms: int
) -> list[tuple[IncidentStep, int]]:
    """Return each step that an incident is waiting for, such as diagnosis, with its timeout in ms.

    Timeouts count from ``entered_ms``, the Unix time at which the agent saw the incident enter its
    current status.
    """
    match incident.status:
        case IncidentStatus.CLAIMED:
            return [(IncidentStep.CORROBORATE, timeouts.corroborate_ms)]
        case IncidentStatus.OPEN:
            propose_ms = timeouts.diagnose_ms + timeouts.propose_ms
            return [
                (IncidentStep.DIAGNOSE, timeouts.diagnose_ms),
                (IncidentStep.PROPOSE, propose_ms),
                (IncidentStep.PLAN, propose_ms + timeouts.assess_ms),
            ]
        case IncidentStatus.DIAGNOSED:
            return [
                (IncidentStep.PROPOSE, timeouts.propose_ms),
                (IncidentStep.PLAN, timeouts.propose_ms + timeouts.assess_ms),
            ]
        case IncidentStatus.PROPOSED:
            return [(IncidentStep.ASSESS, timeouts.assess_ms)]
        case IncidentStatus.AWAITING_APPROVAL:
            return [(IncidentStep.APPROVE, until_expiry_ms(incident, entered_ms))]
        case IncidentStatus.DECIDED:
            # A Byzantine agent can hold back a certificate's last signature, so the plan must have
            # expired for the actuator too before another attempt begins.
            return [
                (
                    IncidentStep.CERTIFY,
                    max(timeouts.certify_ms, until_expiry_ms(incident, entered_ms)),
                )
            ]
        case IncidentStatus.CERTIFIED:
            # The actuator refuses a plan after not_after. Only then may the state machine move on.
            return [(IncidentStep.ACT, until_expiry_ms(incident, entered_ms))]
        case IncidentStatus.UNDOING:
            return [
                (IncidentStep.UNDO, max(timeouts.recover_ms, until_expiry_ms(incident, entered_ms)))
            ]
        case IncidentStatus.ACTED:
            return [(IncidentStep.RECOVER, timeouts.recover_ms)]
        case _:
            return []


def adjust_deadlines(
    awaited: Iterable[tuple[IncidentStep, int]],
    incident: IncidentLifecycleState,
    *,
    is_for_people: bool,
    lag_ms: int,
    is_blind: bool = False,
    renewal_ms: int = 0,
    is_running: bool = False,
) -> list[tuple[IncidentStep, int]]:
    """Return the given (step, timeout) pairs, adjusted for this incident's situation.

    If the fault needs an operator (``is_for_people``), there is no wait for a plan. Late telemetry
    or load shedding delays a visible recovery (``lag_ms``). If telemetry is missing (``is_blind``),
    planning gets its full timeout in case telemetry returns. A delayed plan gets additional time
    for renewal (``renewal_ms``) before its expiry counts as a failure. A slow step that the
    actuator has started (``is_running``), such as a rollout, gets time to finish.
    """
    found: list[tuple[IncidentStep, int]] = []
    for step, after_ms in awaited:
        if step is IncidentStep.RECOVER:
            found.append((step, after_ms + lag_ms))
        elif step in (IncidentStep.APPROVE, IncidentStep.CERTIFY):
            found.append((step, after_ms + renewal_ms))
        elif step in (IncidentStep.ACT, IncidentStep.UNDO) and is_running:
            found.append((step, after_ms + SLOW_STEP_MS))
        elif step is IncidentStep.PLAN and is_for_people:
            found.append((step, 0))
        elif step is IncidentStep.PLAN and not is_blind and _last_attempt_had_no_plan(incident):
            # Nothing has changed since that attempt.
            found.append((step, after_ms // NO_PLAN_TIMEOUT_DIVISOR))
        else:
            found.append((step, after_ms))
    return found


def _last_attempt_had_no_plan(incident: IncidentLifecycleState) -> bool:
    """Check whether the previous attempt ended without any plan."""
    return len(incident.attempts) > 1 and not incident.attempts[-2].proposals


def until_expiry_ms(incident: IncidentLifecycleState, entered_ms: int) -> int:
    """Return the time from ``entered_ms`` until the incident's current plan expires, plus a margin."""
    live = incident.attempt.live
    if live is None:
        return EXPIRY_MARGIN_MS
    return max(0, live.plan.not_after_ms - entered_ms) + EXPIRY_MARGIN_MS
