"""How long an agent waits for each step before it says ``Elapsed`` (pure)."""

from collections.abc import Iterable

from engine.cluster.policy import Patience
from engine.council import Incident, IncidentStatus
from engine.vocabulary import Step

HOPELESS_SHARE = 4
"""By this the patience for a plan is divided, once an attempt has passed without any."""
PAST_THE_END_MS = 1_000
"""Beyond a plan's end, for clocks that differ: the actuator's may be behind ours."""
TO_ANSWER_MS = 120_000
"""Who has less than this left of a plan after a freeze was not asked in time."""


def deadlines(incident: Incident, patience: Patience, entered_ms: int) -> list[tuple[Step, int]]:
    """The steps that are awaited, and how long after the status was entered each is over.

    ``entered_ms`` is the Unix time at which the agent saw the incident enter its status.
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
            # One liar can keep the last signature of a certificate back until it suits him:
            # before another attempt may begin, this one must be over for the actuator too.
            return [(Step.CERTIFY, max(patience.certify_ms, to_end_ms(incident, entered_ms)))]
        case IncidentStatus.CERTIFIED:
            # The actuator refuses after not_after; only then may the council go on without it.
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
    """The steps that are ``awaited``, with the time that this very incident needs for them.

    What only people can mend waits for no plan. ``lag_ms`` is by how much later a recovery shows: where
    telemetry comes late, or requests are turned away on purpose first. Who ``is_blind`` gives a plan its whole
    time: one may be found as soon as he sees again. ``renewal_ms`` lets a plan that was held up be made anew
    before its end counts against anybody.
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
            # Nothing was done since.
            found.append((step, after_ms // HOPELESS_SHARE))
        else:
            found.append((step, after_ms))
    return found


def _nobody_knew(incident: Incident) -> bool:
    """Whether the attempt before this one has passed without any plan."""
    return len(incident.attempts) > 1 and not incident.attempts[-2].proposals


def to_end_ms(incident: Incident, entered_ms: int) -> int:
    """From ``entered_ms`` until nobody may carry the live plan out any more."""
    live = incident.attempt.live
    if live is None:
        return PAST_THE_END_MS
    return max(0, live.plan.not_after_ms - entered_ms) + PAST_THE_END_MS
