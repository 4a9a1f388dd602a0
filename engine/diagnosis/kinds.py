"""What kind of thing is wrong with a service, given that it is the cause (pure)."""

from collections.abc import Sequence

from engine.cluster.complaints import ComplaintKind
from engine.diagnosis.calls import Trouble
from engine.diagnosis.evidence import Ground
from engine.diagnosis.facts import Fact, follows_change
from engine.diagnosis.inside import PLAINLY, UNANSWERED, inside_weights
from engine.senses.bayes import softmax
from engine.vocabulary import FaultKind

UNLIKELY = -4.0
IMPLAUSIBLE = -6.0
SHOWN = 4.0
TOLD_ONCE = 5.0
"""That a run is gone, by its orchestrator; or that a store hangs, by callers that wait for it and then
fail. It already beats mere errors; told twice that a run is gone beats everything else."""
SURELY_GONE = 8.0
EXPLAINED = 7.0
"""By a release that went live before, or too little of a processor: before it is anything that its callers
could tell."""
RELEASED_AND_GONE = 12.0
"""A release that cannot even stay up, or answer, is a bad release before it is a crash or a hang."""
PER_ANSWER = 3.0
_FAILS_CHECK = frozenset(
    {
        ComplaintKind.FAILS_PROBE,
        ComplaintKind.UNHEALTHY,
        ComplaintKind.ALL_UNHEALTHY,
        ComplaintKind.NEVER_HEALTHY,
        ComplaintKind.HALTED,
    }
)


def kinds(trouble: Trouble, fact: Fact, callers: Sequence[Trouble]) -> dict[FaultKind, float]:
    """How probable each kind of fault is.

    ``callers`` are those whose trouble may be told instead of a store's, which answers no request
    itself.
    """
    follows = follows_change(trouble, fact)
    set_anew = follows and fact.is_reconfigured
    witnesses = [trouble, *callers]
    said = next(iter(fact.complaints), None)
    stuck = said is not None and said.is_new_release
    idle = said is not None and not said.serves
    # It lives, and nobody gets an answer.
    mute = idle and said is not None and said.kind in _FAILS_CHECK and not fact.gone
    late = max(witness.late_weight for witness in witnesses)
    failing = max(w.weight if w.ground is Ground.FAILURES else 0.0 for w in witnesses)
    waiting = TOLD_ONCE if callers and late and failing and not fact.answers_somebody else 0.0
    crash = SURELY_GONE if fact.gone >= 2 else max(TOLD_ONCE * fact.gone, PER_ANSWER * fact.refused)
    crash = max(crash, TOLD_ONCE * (idle and not mute))
    hang = min(UNANSWERED, PER_ANSWER * max(fact.silent, 2 * trouble.unanswered))
    hang = max(hang, TOLD_ONCE * mute)
    is_stopped = fact.gone or hang > SHOWN or fact.works_on
    released = RELEASED_AND_GONE if is_stopped else EXPLAINED
    weights = {
        FaultKind.CRASH: crash or UNLIKELY,
        FaultKind.HANG: UNLIKELY
        if fact.gone or fact.works_on
        else max(waiting, hang, PLAINLY * fact.stands_still),
        FaultKind.BAD_DEPLOY: released if (follows and not set_anew) or stuck else IMPLAUSIBLE,
        FaultKind.ERRORS: SHOWN if failing or fact.named_cause or fact.fails_tls else 0.0,
        FaultKind.SLOW: SHOWN if late and not failing else 0.0,
        # A release that leaks is mended like a bad one; what it does has a name of its own.
        FaultKind.LEAK: PLAINLY if fact.running_out else IMPLAUSIBLE,
    }
    if fact.works_on:
        weights[FaultKind.SLOW] = max(EXPLAINED, hang)
    if set_anew:
        weights[FaultKind.BAD_SETTINGS] = released
    weights |= inside_weights(fact.inside)
    if follows and FaultKind.OVERLOADED in weights:
        # Who fails since it was changed is asked again for that.
        weights[FaultKind.OVERLOADED] = min(SHOWN, weights[FaultKind.OVERLOADED])
    if fact.inside.is_cut_off and late and not failing:
        # Its callers reach it, and wait for it longer than it works.
        weights[FaultKind.SLOW] = weights.pop(FaultKind.UNREACHABLE)
    return dict(zip(weights, softmax(list(weights.values())), strict=True))
