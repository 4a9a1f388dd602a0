"""One brain's answer to a plan (pure)."""

import msgspec

from engine.vocabulary import (
    Evidence,
    FaultKind,
    Plan,
    RollBack,
    ServiceName,
    Signal,
    SignalKind,
    Verdict,
)


class Judgement(msgspec.Struct, frozen=True):
    """Accept, reject or abstain, with its reasons."""

    verdict: Verdict
    score_permille: int
    evidence: tuple[Evidence, ...] = ()


def refusal(plan: Plan, score_permille: int = 0, service: ServiceName | None = None) -> Judgement:
    """That a plan does not hold for its suspect, or for ``service``; told by the signal that it is about."""
    signal = Signal(service or plan.hypothesis.service, claimed_signal(plan))
    return Judgement(Verdict.REJECT, score_permille, (Evidence(signal, -5_000),))


def claimed_signal(plan: Plan) -> SignalKind:
    """Where the fault would show that a plan is made for."""
    kind = plan.hypothesis.kind
    if kind is FaultKind.BAD_DEPLOY or any(isinstance(it, RollBack) for it in plan.actions):
        return SignalKind.RELEASE
    if kind in (FaultKind.CRASH, FaultKind.HANG):
        return SignalKind.LIVENESS
    if kind in (FaultKind.SLOW, FaultKind.LOCKED):
        return SignalKind.LATENCY
    return SignalKind.TRAFFIC if kind is FaultKind.OVERLOADED else SignalKind.ERRORS
