"""Right plans and plausible wrong plans for faults in the simulated shop. No I/O.

Each wrong plan is self-consistent: its hypothesis, evidence and action match, and everything that
it refers to exists.
"""

import random
from collections.abc import Sequence
from enum import StrEnum
from typing import NamedTuple

from msgspec.structs import replace

from engine.agents import repair_planning
from engine.agents.repair_fit import FITTING, fits
from engine.consensus.cluster import action_catalogue
from engine.core.types import (
    Adjust,
    Evidence,
    FaultKind,
    Hypothesis,
    Knob,
    Plan,
    Repair,
    RestartService,
    RollBack,
    ServiceName,
    Signal,
    SignalKind,
)
from engine.telemetry.sliding_window import SlidingWindow
from lab.bench.simulated_shop import SHOP, Harm, ShopStream

LASTS_MS = 30_000
"""Time until a plan expires."""
RIGHT_PERMILLE = 950


class Wrong(StrEnum):
    """The kind of mistake in a wrong plan."""

    SERVICE = "wrong service"
    REPAIR = "wrong repair"
    NO_FAULT = "no fault at all"
    UNDO = "missing undo"


class Truth(NamedTuple):
    """The faulty service and the kind of its fault."""

    service: ServiceName
    kind: FaultKind


STATELESS = tuple(spec.name for spec in SHOP.service if not spec.stateful)
BEHIND = tuple(name for name in STATELESS if name != "gateway")
ASKED_BY_OTHERS = tuple(call.callee for call in SHOP.call if call.protocol == "http")
KINDS = (
    FaultKind.CRASH,
    FaultKind.HANG,
    FaultKind.BAD_DEPLOY,
    FaultKind.BAD_SETTINGS,
    FaultKind.LOCKED,
    FaultKind.USED_UP,
    FaultKind.OVERLOADED,
)
UNDONE = (
    FaultKind.BAD_DEPLOY,
    FaultKind.BAD_SETTINGS,
    FaultKind.USED_UP,
    FaultKind.OVERLOADED,
)
"""Fault kinds whose repair has an undo action."""


def broken(stream: ShopStream, chance: random.Random, kinds: Sequence[FaultKind] = KINDS) -> Truth:
    """Inject a random fault. In a third of the cases, deploy a harmless release first."""
    if chance.random() < 1 / 3:
        stream.release(chance.choice(STATELESS), "1.0.1")
    kind = chance.choice(kinds)
    service = chance.choice(BEHIND)
    bad = Harm(error_share=chance.uniform(0.35, 0.9))
    match kind:
        case FaultKind.CRASH:
            stream.kill(service)
        case FaultKind.HANG:
            stream.harm[service] = Harm(hung=True)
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
            stream.harm[service] = Harm(flooded=True)
    return Truth(service, kind)


def right_plan(truth: Truth, window: SlidingWindow, now_ms: int) -> Plan | None:
    """Return the resolution agent's plan for the true fault, or None if it has none yet."""
    claim = _claim(truth.service, truth.kind)
    return repair_planning.plan((claim,), window, SHOP, now_ms, now_ms + LASTS_MS, frozenset())


def wrong_plan(
    wrong: Wrong, truth: Truth | None, window: SlidingWindow, now_ms: int, chance: random.Random
) -> Plan | None:
    """Return a plan with the mistake ``wrong``, or None if there is no plausible one."""
    match wrong:
        case Wrong.UNDO:
            right = right_plan(truth, window, now_ms) if truth is not None else None
            return replace(right, undo=()) if right is not None and right.undo else None
        case Wrong.NO_FAULT:
            return _some_plan(chance.choice(STATELESS), None, window, now_ms, chance)
        case Wrong.SERVICE:
            assert truth is not None, "of what is broken"
            suffering = [it for it in SHOP.callers_of(truth.service) if it in STATELESS]
            others = suffering or [it for it in STATELESS if it != truth.service]
            return _some_plan(chance.choice(others), None, window, now_ms, chance)
        case Wrong.REPAIR:
            assert truth is not None, "of what is broken"
            return _some_plan(truth.service, truth.kind, window, now_ms, chance)


def _some_plan(
    service: ServiceName,
    broken_by: FaultKind | None,
    window: SlidingWindow,
    now_ms: int,
    chance: random.Random,
) -> Plan | None:
    """Return a plan with a random applicable repair that does not fix ``broken_by``."""
    actions = [
        it for it in _possible(service, window) if broken_by is None or not fits(it, broken_by)
    ]
    if not actions:
        return None
    action = chance.choice(actions)
    kinds = sorted(FITTING[action_catalogue.tag_of(action)] & set(KINDS) - {broken_by})
    if not kinds:
        return None
    claim = _claim(service, FaultKind(chance.choice(kinds)))
    return action_catalogue.plan((action,), claim, SHOP, now_ms + LASTS_MS)


def _possible(service: ServiceName, window: SlidingWindow) -> list[Repair]:
    """Return the repairs that can be applied to ``service`` in its current state."""
    status = window.status(service)
    if status is None or status.generation is None:
        return []
    found: list[Repair] = [RestartService(service, status.generation)]
    if len(status.changes) > 1:
        found.append(RollBack(service, status.generation, status.changes[-2].release))
    for dial in status.dials:
        if dial.may_be:
            lapses_s = repair_planning.SHED_S if dial.knob is Knob.ADMITTED else 0
            found.append(Adjust(service, dial.knob, dial.now, dial.may_be[0], "", lapses_s))
    return found


def _claim(service: ServiceName, kind: FaultKind) -> Hypothesis:
    callers = [call.caller for call in SHOP.call if call.callee == service]
    signal = Signal(service, SignalKind.ERRORS, callers[0])
    return Hypothesis(service, kind, RIGHT_PERMILLE, (Evidence(signal, 4_000),))
