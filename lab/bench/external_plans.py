"""Plans from sources other than the agents: a runbook, hasty operators, past incidents. No I/O.

Each plan is a currently executable repair with a matching hypothesis. The simulated shop decides
whether it is right.
"""

import random
from collections.abc import Callable, Iterator, Mapping
from types import MappingProxyType

from chaos.fleet.rulebook import applicable_actions, rollback_actions
from engine.agents.planning.fixes.processes import SHED_S
from engine.consensus.cluster import action_catalogue
from engine.core.types import (
    EndSession,
    FaultKind,
    Hypothesis,
    HypothesisEvidence,
    RemediationPlan,
    Repair,
    RestartService,
    RuntimeParameterKind,
    ServiceName,
    SetParameter,
    SignalId,
    SignalKind,
)
from engine.observe.telemetry.samples import HealthCheckResult
from engine.observe.telemetry.series import Counts
from engine.observe.telemetry.sliding_window import SlidingWindow
from lab.bench.random_faults import BACKENDS
from lab.bench.simulated_shop import SHOP

PLAN_TTL_MS = 30_000
CONFIDENCE_PERMILLE = 900
RECENT_MS = 5_000
ALERT_THRESHOLD = 0.2
"""Fraction of bad calls to a service at which a typical alert fires."""
HIGH_SEVERITY_LEVELS = ("error", "critical", "warning")
MAX_RULES = 2
"""Number of matching runbook rules to propose: the first choice and the next."""
RepairProposer = Callable[[SlidingWindow, int, random.Random], Iterator[Repair]]


def _by_runbook(window: SlidingWindow, now_ms: int, _: random.Random) -> Iterator[Repair]:
    for _index, action in zip(
        range(MAX_RULES), applicable_actions(window, SHOP, now_ms), strict=False
    ):
        yield action


def _restart_what_alerts(
    window: SlidingWindow, now_ms: int, chance: random.Random
) -> Iterator[Repair]:
    """Restart one of the alerting services at random. Callers of a failing service alert too."""
    alerts = [
        name for name in BACKENDS if _worst_inbound_link(window, name, now_ms)[0] >= ALERT_THRESHOLD
    ]
    if alerts:
        yield from _restart(window, chance.choice(alerts))


def _restart_noisiest_service(
    window: SlidingWindow, now_ms: int, _: random.Random
) -> Iterator[Repair]:
    def error_count(name: ServiceName) -> int:
        lines = window.logs(name, now_ms - RECENT_MS, now_ms)
        return sum(it.count for it in lines if it.level in HIGH_SEVERITY_LEVELS)

    loudest = max(BACKENDS, key=error_count)
    if error_count(loudest):
        yield from _restart(window, loudest)


def _undo_the_last_change(window: SlidingWindow, now_ms: int, _: random.Random) -> Iterator[Repair]:
    found = [
        (status.changes[-1].live_since_ms, back)
        for name in BACKENDS
        if (status := window.status(name)) is not None
        for back in rollback_actions(status, now_ms)
    ]
    yield from (back for _, back in sorted(found, key=lambda it: -it[0])[:1])


def _as_last_time(window: SlidingWindow, now_ms: int, chance: random.Random) -> Iterator[Repair]:
    """Propose a random repair of a random service, as if repeating an unrelated incident's fix."""
    status = window.status(chance.choice(BACKENDS))
    if status is None or status.process_instance is None:
        return
    found: list[Repair] = [RestartService(status.name, status.process_instance)]
    found += rollback_actions(status, now_ms)
    found += [
        SetParameter(
            status.name, it.parameter, it.now, it.may_be[0], it.about, _lapse(it.parameter)
        )
        for it in status.parameters
        if it.may_be
    ]
    yield chance.choice(found)


SOURCES: Mapping[str, RepairProposer] = MappingProxyType(
    {
        "a runbook": _by_runbook,
        "restart what alerts": _restart_what_alerts,
        "restart the loudest": _restart_noisiest_service,
        "undo the last change": _undo_the_last_change,
        "what helped another service": _as_last_time,
    }
)


def plan_for(action: Repair, window: SlidingWindow, now_ms: int) -> RemediationPlan | None:
    """Build a repair plan for ``action``, with a plausible root cause hypothesis.

    Return None if the action catalog does not allow the plan.
    """
    share, caller, kind = _worst_inbound_link(window, action.service, now_ms)
    signal = SignalId(action.service, kind, caller)
    weight = max(1_000, round(5_000 * share))
    claimed = _claimed_fault_kind(action, window, now_ms, kind)
    claim = Hypothesis(
        action.service, claimed, CONFIDENCE_PERMILLE, (HypothesisEvidence(signal, weight),)
    )
    plan = action_catalogue.plan((action,), claim, SHOP, now_ms + PLAN_TTL_MS)
    return None if action_catalogue.plan_rejection_reason(plan, SHOP) else plan


def _claimed_fault_kind(
    action: Repair, window: SlidingWindow, now_ms: int, kind: SignalKind
) -> FaultKind:
    """Return the fault kind that justifies ``action``. For a restart, use the visible symptom."""
    match action:
        case RestartService(service=name):
            status = window.status(name)
            answers = window.answers(name, now_ms - RECENT_MS, now_ms)
            if status is not None and not status.alive:
                return FaultKind.CRASH
            if answers and answers[-1] is not HealthCheckResult.HEALTHY:
                return FaultKind.HANG
            return FaultKind.SLOW if kind is SignalKind.LATENCY else FaultKind.ERRORS
        case EndSession():
            return FaultKind.LOCKED
        case SetParameter(parameter=parameter_kind):
            return {
                RuntimeParameterKind.SETTINGS: FaultKind.BAD_SETTINGS,
                RuntimeParameterKind.ROUTE: FaultKind.UNREACHABLE,
                RuntimeParameterKind.CACHE_MB: FaultKind.USED_UP,
            }.get(parameter_kind, FaultKind.OVERLOADED)
        case _:
            is_cache = action_catalogue.tag_of(action) == "flush-cache"
            return FaultKind.USED_UP if is_cache else FaultKind.BAD_DEPLOY


def _worst_inbound_link(
    window: SlidingWindow, service: ServiceName, now_ms: int
) -> tuple[float, str, SignalKind]:
    """Find the caller with the highest share of failed or slow calls to ``service``.

    Return that share, the caller's name, and whether errors or latency dominate.
    """

    def bad(counts: Counts) -> float:
        return max(counts.failures, counts.late) / max(1, counts.attempts)

    into = {
        caller: series.counts(now_ms - RECENT_MS, now_ms)
        for (caller, callee), series in window.links.items()
        if callee == service
    }
    caller = max(into, key=lambda it: bad(into[it]))
    counts = into[caller]
    kind = SignalKind.LATENCY if counts.late > counts.failures else SignalKind.ERRORS
    return bad(counts), caller, kind


def _restart(window: SlidingWindow, service: ServiceName) -> Iterator[Repair]:
    status = window.status(service)
    if status is not None and status.process_instance is not None:
        yield RestartService(service, status.process_instance)


def _lapse(parameter_kind: RuntimeParameterKind) -> int:
    return SHED_S if parameter_kind is RuntimeParameterKind.ADMITTED else 0
