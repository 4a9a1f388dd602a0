"""The timeout of each incident step, after which an agent submits ``Elapsed``. No I/O."""

from collections.abc import Iterable

from engine.consensus.cluster.policy import Patience
from engine.consensus.state_machine import Incident, IncidentStatus
from engine.core.types import Step

HOPELESS_SHARE = 4
"""The timeout for a plan is divided by this after an attempt that produced no plan."""
PAST_THE_END_MS = 1_000
"""Margin after a plan's expiry for clock skew. The actuator's clock may be behind."""
TO_ANSWER_MS = 120_000
"""A plan with less lifetime left after a freeze does not give the operator enough time."""


def deadlines(incident: Incident, patience: Patience, entered_ms: int) -> list[tuple[Step, int]]:
    """Return the pending steps with their timeouts, counted from the start of the current status.

    ``entered_ms`` is the Unix time at which the agent saw the incident enter that status.
    """
    match incident.status:
        case IncidentStatus.CLAIMED:
            return [(Step.CORROBORATE, patience.corroborate_ms)]
        case IncidentStatus.OPEN:
            propose_ms = patience.diagnose_ms + patience.propose_ms
            return [
                (Step.DIAGNOSE, patience.diagnose_ms),
                (Step.PROPOSE, propose_ms),
                (Step.PLAN, propose_ms + patience.assess_ms),
            ]
        case IncidentStatus.DIAGNOSED:
            return [
                (Step.PROPOSE, patience.propose_ms),
                (Step.PLAN, patience.propose_ms + patience.assess_ms),
            ]
        case IncidentStatus.PROPOSED:
            return [(Step.ASSESS, patience.assess_ms)]
        case IncidentStatus.AWAITING_APPROVAL:
            return [(Step.APPROVE, to_end_ms(incident, entered_ms))]
        case IncidentStatus.DECIDED:
            # A Byzantine agent can hold back a certificate's last signature, so the plan must have
            # expired for the actuator too before another attempt begins.
            return [(Step.CERTIFY, max(patience.certify_ms, to_end_ms(incident, entered_ms)))]
        case IncidentStatus.CERTIFIED:
            # The actuator refuses a plan after not_after. Only then may the state machine move on.
            return [(Step.ACT, to_end_ms(incident, entered_ms))]
        case IncidentStatus.UNDOING:
            return [(Step.UNDO, max(patience.recover_ms, to_end_ms(incident, entered_ms)))]
        case IncidentStatus.ACTED:
            return [(Step.RECOVER, patience.recover_ms)]
        case _:
            return []


def suited(
    awaited: Iterable[tuple[Step, int]],
    incident: Incident,
    *,
    is_for_people: bool,
    lag_ms: int,
    is_blind: bool = False,
    renewal_ms: int = 0,
) -> list[tuple[Step, int]]:
    """Return the deadlines in ``awaited``, adjusted for this incident.

    A fault that needs an operator does not wait for a plan. ``lag_ms`` is the delay before a
    recovery is visible, due to late telemetry or load shedding. With ``is_blind``, planning gets
    its full timeout, because a plan may be found once telemetry returns. ``renewal_ms`` is extra
    time to renew a plan that was held up, before its expiry counts as a failure.
    """
    found: list[tuple[Step, int]] = []
    for step, after_ms in awaited:
        if step is Step.RECOVER:
            found.append((step, after_ms + lag_ms))
        elif step in (Step.APPROVE, Step.CERTIFY):
            found.append((step, after_ms + renewal_ms))
        elif step is Step.PLAN and is_for_people:
            found.append((step, 0))
        elif step is Step.PLAN and not is_blind and _nobody_knew(incident):
            # Nothing has changed since that attempt.
            found.append((step, after_ms // HOPELESS_SHARE))
        else:
            found.append((step, after_ms))
    return found


def _nobody_knew(incident: Incident) -> bool:
    """Check whether the previous attempt ended without any plan."""
    return len(incident.attempts) > 1 and not incident.attempts[-2].proposals


def to_end_ms(incident: Incident, entered_ms: int) -> int:
    """Return the time from ``entered_ms`` until the live plan can no longer be executed."""
    live = incident.attempt.live
    if live is None:
        return PAST_THE_END_MS
    return max(0, live.plan.not_after_ms - entered_ms) + PAST_THE_END_MS
