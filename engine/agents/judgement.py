"""The result of one agent's assessment of a plan. No I/O."""

import msgspec

from engine.core.types import (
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
    """A verdict (accept, reject or abstain) with its score and evidence."""

    verdict: Verdict
    score_permille: int
    evidence: tuple[Evidence, ...] = ()


def refusal(plan: Plan, score_permille: int = 0, service: ServiceName | None = None) -> Judgement:
    """Return a rejection that cites the plan's claimed signal on its suspect or on ``service``."""
    signal = Signal(service or plan.hypothesis.service, claimed_signal(plan))
    return Judgement(Verdict.REJECT, score_permille, (Evidence(signal, -5_000),))


def claimed_signal(plan: Plan) -> SignalKind:
    """Return the kind of signal in which the fault that ``plan`` addresses would show."""
    kind = plan.hypothesis.kind
    if kind is FaultKind.BAD_DEPLOY or any(isinstance(it, RollBack) for it in plan.actions):
        return SignalKind.RELEASE
    if kind in (FaultKind.CRASH, FaultKind.HANG):
        return SignalKind.LIVENESS
    if kind in (FaultKind.SLOW, FaultKind.LOCKED):
        return SignalKind.LATENCY
    return SignalKind.TRAFFIC if kind is FaultKind.OVERLOADED else SignalKind.ERRORS
