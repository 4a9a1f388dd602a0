"""Right plans and plausible wrong plans for faults in the simulated shop. No I/O.

Each wrong plan is self-consistent: its hypothesis, evidence and action match, and everything that
it refers to exists.
"""

import random
from collections.abc import Sequence
from enum import StrEnum
from typing import NamedTuple

from msgspec.structs import replace

from engine.agents.planning.fixes import repair_planning
from engine.agents.planning.fixes.processes import SHED_S
from engine.agents.planning.fixes.repair_fit import FAULTS_BY_ACTION, is_remedy_for
from engine.consensus.cluster import action_catalogue
from engine.core.types import (
    FaultKind,
    Hypothesis,
    HypothesisEvidence,
    RemediationPlan,
    Repair,
    RestartService,
    RollBack,
    RuntimeParameterKind,
    ServiceName,
    SetParameter,
    SignalId,
    SignalKind,
)
from engine.observe.telemetry.sliding_window import SlidingWindow
from lab.bench.simulated_shop import SHOP, ServiceImpairment, SimulatedShop

PLAN_TTL_MS = 30_000
"""Time until a plan expires."""
RIGHT_PERMILLE = 950


class PlanMistake(StrEnum):
    """The kind of mistake in a wrong plan."""

    SERVICE = "wrong service"
    REPAIR = "wrong repair"
    NO_FAULT = "no fault at all"
    UNDO = "missing undo"


class InjectedShopFault(NamedTuple):
    """The faulty service and the kind of its fault."""

    service: ServiceName
    kind: FaultKind


STATELESS = tuple(spec.name for spec in SHOP.service if not spec.stateful)
BACKENDS = tuple(name for name in STATELESS if name != "gateway")
KINDS = (
    FaultKind.CRASH,
    FaultKind.HANG,
    FaultKind.BAD_DEPLOY,
    FaultKind.BAD_SETTINGS,
    FaultKind.LOCKED,
    FaultKind.USED_UP,
    FaultKind.OVERLOADED,
)
KINDS_WITH_UNDO = (
    FaultKind.BAD_DEPLOY,
    FaultKind.BAD_SETTINGS,
    FaultKind.USED_UP,
    FaultKind.OVERLOADED,
)
"""Fault kinds whose repair has an undo action."""


def inject_random_fault(
    stream: SimulatedShop, chance: random.Random, kinds: Sequence[FaultKind] = KINDS
) -> InjectedShopFault:
    """Inject a random fault. In a third of the cases, deploy a harmless release first."""
    if chance.random() < 1 / 3:
        stream.release(chance.choice(STATELESS), "1.0.1")
    kind = chance.choice(kinds)
    service = chance.choice(BACKENDS)
    bad = ServiceImpairment(error_share=chance.uniform(0.35, 0.9))
    match kind:
        case FaultKind.CRASH:
            stream.kill(service)
        case FaultKind.HANG:
            stream.harm[service] = ServiceImpairment(hung=True)
        case FaultKind.BAD_DEPLOY:
            stream.release(service, "1.1.0", bad)
        case FaultKind.BAD_SETTINGS:
            stream.configure(service, bad)
        case FaultKind.LOCKED:
            service = ServiceName("postgres")
            callers = [call.caller for call in SHOP.call if call.callee == service]
            stream.lock(service, chance.choice(callers))
        case FaultKind.USED_UP:
            service = ServiceName("redis")
            stream.fill(service)
        case _:
            stream.harm[service] = ServiceImpairment(flooded=True)
    return InjectedShopFault(service, kind)


def right_plan(
    truth: InjectedShopFault, window: SlidingWindow, now_ms: int
) -> RemediationPlan | None:
    """Return the repair plan that the agents would propose for the injected fault.

    Return None if they cannot make a plan from the telemetry yet.
    """
    claim = _claim(truth.service, truth.kind)
    return repair_planning.plan((claim,), window, SHOP, now_ms, now_ms + PLAN_TTL_MS, frozenset())


def wrong_plan(
    wrong: PlanMistake,
    truth: InjectedShopFault | None,
    window: SlidingWindow,
    now_ms: int,
    chance: random.Random,
) -> RemediationPlan | None:
    """Return a repair plan that contains the given type of mistake.

    Return None if no plausible plan has that mistake.
    """
    match wrong:
        case PlanMistake.UNDO:
            right = right_plan(truth, window, now_ms) if truth is not None else None
            return replace(right, undo=()) if right is not None and right.undo else None
        case PlanMistake.NO_FAULT:
            return _some_plan(chance.choice(STATELESS), None, window, now_ms, chance)
        case PlanMistake.SERVICE:
            assert truth is not None, "this mistake needs an injected fault"
            affected_callers = [it for it in SHOP.callers_of(truth.service) if it in STATELESS]
            others = affected_callers or [it for it in STATELESS if it != truth.service]
            return _some_plan(chance.choice(others), None, window, now_ms, chance)
        case PlanMistake.REPAIR:
            assert truth is not None, "this mistake needs an injected fault"
            return _some_plan(truth.service, truth.kind, window, now_ms, chance)


def _some_plan(
    service: ServiceName,
    broken_by: FaultKind | None,
    window: SlidingWindow,
    now_ms: int,
    chance: random.Random,
) -> RemediationPlan | None:
    """Return a plan with a random repair of ``service`` that does not fix the injected fault."""
    actions = [
        it
        for it in _possible_repairs(service, window)
        if broken_by is None or not is_remedy_for(it, broken_by)
    ]
    if not actions:
        return None
    action = chance.choice(actions)
    kinds = sorted(FAULTS_BY_ACTION[action_catalogue.tag_of(action)] & set(KINDS) - {broken_by})
    if not kinds:
        return None
    claim = _claim(service, FaultKind(chance.choice(kinds)))
    return action_catalogue.plan((action,), claim, SHOP, now_ms + PLAN_TTL_MS)


def _possible_repairs(service: ServiceName, window: SlidingWindow) -> list[Repair]:
    """Return the repairs that can be applied to ``service`` in its current state."""
    status = window.status(service)
    if status is None or status.process_instance is None:
        return []
    found: list[Repair] = [RestartService(service, status.process_instance)]
    if len(status.changes) > 1:
        found.append(RollBack(service, status.process_instance, status.changes[-2].release))
    for parameter in status.parameters:
        if parameter.may_be:
            lapses_s = SHED_S if parameter.parameter is RuntimeParameterKind.ADMITTED else 0
            found.append(
                SetParameter(
                    service, parameter.parameter, parameter.now, parameter.may_be[0], "", lapses_s
                )
            )
    return found


def _claim(service: ServiceName, kind: FaultKind) -> Hypothesis:
    callers = [call.caller for call in SHOP.call if call.callee == service]
    signal = SignalId(service, SignalKind.ERRORS, callers[0])
    return Hypothesis(service, kind, RIGHT_PERMILLE, (HypothesisEvidence(signal, 4_000),))
