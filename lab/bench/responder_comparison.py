"""``lab bench five``: comparison of a five-agent quorum with simpler repair strategies.

Each strategy ("responder") gets the same seeded faults and the same repair actions in the simulated
shop, in virtual time. The strategies are five agents with a quorum, a single agent, a runbook, and
a platform's built-in self-healing. The simulation (``lab.bench.repairable_shop``) decides whether
an action was right.
"""

import random
from collections.abc import Callable, Iterable, Mapping, Sequence
from enum import StrEnum
from functools import partial
from statistics import mean, median
from typing import NamedTuple

from msgspec.structs import replace

from chaos.fleet.rulebook import FAILURE_THRESHOLD, Rulebook, rollback_actions
from engine.core.types import AgentRole, InstanceId, Repair, RestartService, ServiceName
from engine.observe.fleet.manifest import FleetStatus, Manifest
from engine.observe.telemetry.samples import (
    HealthCheckResult,
    HealthObservation,
    LinkObservation,
    Observation,
    StatusObservation,
)
from engine.observe.telemetry.sliding_window import SlidingWindow
from lab.bench.bench_session import BenchSession, ProgressCallback
from lab.bench.figure import Figure
from lab.bench.random_faults import BACKENDS, FIXABLE_FAULTS, NO_ACTION_FAULTS, FaultGenerator
from lab.bench.repairable_shop import (
    ObservationFilter,
    RepairableShop,
    RepairCorrectness,
    SimulatedFault,
    SimulatedObserver,
)
from lab.bench.simulated_shop import SHOP
from lab.bench.virtual_swarm import AGENTS, VirtualSwarm

ROUNDS = 8
"""Number of rounds. Each round generates a new case for every kind of fault."""
FIRST_HELD_OUT_SEED = 1_000
"""First seed of the held-out test set. The agents were tuned only on lower seeds."""
CALM_S, MAX_FAULT_S, AFTER_S = 45, 60, 12
"""Seconds simulated before the fault, at most after the fault, and after recovery.

Actions taken after recovery also count.
"""
LOST_SCRAPE_SHARE = 0.02
"""Fraction of scrapes that are lost, so that no two observers see exactly the same data."""
RELEASED_SHARE, RELEASED_S = 1 / 3, 15
"""Fraction of cases with a harmless release of another service, and its seconds before the fault."""
FAULTY_OBSERVER_SHARE = 1 / 4
"""Fraction of cases in which one observer is faulty. With five agents, only one is affected."""


class SelfHealingPlatform:
    """A model of liveness probes, restart policy and progress deadline, with Kubernetes defaults."""

    def __init__(self, manifest: Manifest, asks_every_s: int = 10, backs_off_s: int = 10) -> None:
        """Set the interval between liveness probes and the initial restart backoff, which then doubles."""
        self._manifest = manifest
        self._asks_every_s, self._backs_off_s = asks_every_s, backs_off_s
        self._polls = 0
        self._failed: dict[ServiceName, int] = {}
        self._restarts: dict[ServiceName, int] = {}
        self._not_before: dict[ServiceName, int] = {}

    def step(self, window: SlidingWindow, now_ms: int) -> Repair | None:
        """Advance by one second and return the repair to perform, if any."""
        self._polls += 1
        asks = self._polls % self._asks_every_s == 0
        for spec in self._manifest.service:
            status = window.status(spec.name)
            if status is None or status.process_instance is None:
                continue
            if asks:
                answers = window.answers(spec.name, now_ms - 1_500, now_ms)
                is_unhealthy = bool(answers) and answers[-1] is not HealthCheckResult.HEALTHY
                self._failed[spec.name] = self._failed.get(spec.name, 0) + 1 if is_unhealthy else 0
            is_hung = self._failed.get(spec.name, 0) >= FAILURE_THRESHOLD
            if status.alive and not is_hung:
                continue
            if now_ms < self._not_before.get(spec.name, 0):
                continue
            times = self._restarts[spec.name] = self._restarts.get(spec.name, 0) + 1
            self._failed[spec.name] = 0
            self._not_before[spec.name] = now_ms + 1_000 * self._backs_off_s * 2 ** (times - 1)
            # A release that never becomes ready is rolled back.
            back = next(rollback_actions(status, now_ms), None) if times > 1 else None
            return back or RestartService(spec.name, status.process_instance)
        return None


class ObserverFault(StrEnum):
    """The way in which a faulty agent or script wrongly sees a healthy service as failing."""

    SILENCE = "cut off"
    """The observer's health checks do not reach the service."""
    RUIN = "deceived"
    """All of the observer's data shows the service as down, due to a defect or forged input."""


class ResponderScenario(NamedTuple):
    """One simulated fault scenario, on which every repair strategy is tested."""

    seed: int
    kind: str
    fault: SimulatedFault | None
    released: ServiceName | None
    """The service that got a harmless release shortly before the fault."""
    misseen: ServiceName | None
    """The healthy service that one observer sees as failing."""
    sees: ObserverFault


class ResponderResult(NamedTuple):
    """The result of one repair strategy in one simulated fault scenario."""

    case: ResponderScenario
    served_s: int | None
    """Seconds from the fault to recovery, or None if the shop did not recover."""
    outcomes: tuple[RepairCorrectness, ...]


ResponderStep = Callable[[RepairableShop], None]
"""A responder's step function, which is called once per second and may perform repairs."""


def generate_scenarios(seed: int) -> list[ResponderScenario]:
    """Generate one scenario for each kind of fault."""
    kinds: Mapping[str, FaultGenerator | None] = {**FIXABLE_FAULTS, **NO_ACTION_FAULTS}
    found = []
    for kind, draw in kinds.items():
        chance = random.Random(f"five:{seed}:{kind}")
        fault = draw(chance) if draw is not None else None
        others = [it for it in BACKENDS if fault is None or it != fault.service]
        released = chance.choice(others) if chance.random() < RELEASED_SHARE else None
        misseen = chance.choice(others) if chance.random() < FAULTY_OBSERVER_SHARE else None
        found.append(
            ResponderScenario(
                seed, kind, fault, released, misseen, chance.choice(tuple(ObserverFault))
            )
        )
    return found


def swarm(
    shop: RepairableShop,
    observers: Sequence[SimulatedObserver],
    only_assessor: AgentRole | None = None,
) -> ResponderStep:
    """Create the repair strategy that uses the five agents, and return its step function.

    If an agent role is given, the agent with that role decides on plans alone.
    """
    windows = [it.window for it in observers] * (len(AGENTS) // len(observers))
    agents = VirtualSwarm(
        dict(zip(AGENTS, windows, strict=True)), SHOP, only_assessor=only_assessor
    )

    def perform(action: Repair) -> InstanceId | None:
        shop.perform(action)
        return shop.status[action.service].process_instance

    return lambda _: agents.live(shop.now_ms, perform)


def scripted_responder(
    script: Callable[[], SelfHealingPlatform | Rulebook],
    shop: RepairableShop,
    observers: Sequence[SimulatedObserver],
) -> ResponderStep:
    """Create a repair strategy that follows the fixed rules of ``script``.

    Return its step function, which must be called once per simulated second.
    """
    rules = script()

    def remediate(_: RepairableShop) -> None:
        action = rules.step(observers[0].window, shop.now_ms)
        if action is not None:
            shop.perform(action)

    return remediate


class SimulatedResponder(NamedTuple):
    """A repair strategy that the benchmark compares, such as five agents or a runbook."""

    name: str
    begin: Callable[[RepairableShop, Sequence[SimulatedObserver]], ResponderStep]
    observer_count: int = 1


FIVE = SimulatedResponder("five agents", swarm, len(AGENTS))
ALONE = tuple(
    SimulatedResponder(f"one agent, {role} role", partial(swarm, only_assessor=role))
    for role in AgentRole
)
RUNBOOK = SimulatedResponder(
    "a runbook with the same fixes", partial(scripted_responder, partial(Rulebook, SHOP))
)
PLATFORM = SimulatedResponder(
    "platform self-healing", partial(scripted_responder, partial(SelfHealingPlatform, SHOP))
)
QUICK = SimulatedResponder(
    "platform self-healing, checking every second",
    partial(scripted_responder, partial(SelfHealingPlatform, SHOP, asks_every_s=1)),
)
RESPONDERS = (FIVE, *ALONE, RUNBOOK, PLATFORM, QUICK)


def run_scenario(case: ResponderScenario, responder: SimulatedResponder) -> ResponderResult:
    """Simulate one fault scenario with one repair strategy, and return the outcome."""
    shop = RepairableShop(seed=case.seed)
    observers = [
        SimulatedObserver(
            SlidingWindow(SHOP), random.Random(f"{case.seed}:{it}"), LOST_SCRAPE_SHARE
        )
        for it in range(responder.observer_count)
    ]
    remediate = responder.begin(shop, observers)
    for second in range(CALM_S):
        if case.released is not None and second == CALM_S - RELEASED_S:
            shop.release(case.released, "1.0.1")
        shop.pass_second(observers)
    if case.misseen is not None:
        who = random.Random(case.seed).randrange(len(observers))
        observers[who] = observers[who]._replace(sight=_distortion(case.misseen, case.sees))
    if case.fault is not None:
        shop.broken_by(case.fault)
    began = shop.seconds
    quiet_s = 0
    while shop.seconds < began + MAX_FAULT_S and quiet_s < AFTER_S:
        shop.pass_second(observers)
        remediate(shop)
        quiet_s = quiet_s + 1 if not shop.is_broken and shop.seconds - began > AFTER_S else 0
    for _ in range(AFTER_S):
        shop.pass_second([])
    served_s = shop.served_after(began)
    return ResponderResult(case, served_s, tuple(outcome for _, _, outcome in shop.done))


def _distortion(service: ServiceName, sees: ObserverFault) -> ObservationFilter:
    """Return a filter that makes ``service`` look faulty to an observer."""

    def seen(it: Observation) -> Observation:
        match it:
            case HealthObservation() if it.service == service:
                return replace(it, answer=HealthCheckResult.SILENT)
            case LinkObservation() if it.callee == service and sees is ObserverFault.RUIN:
                return replace(it, errors=it.requests)
            case StatusObservation() if sees is ObserverFault.RUIN:
                statuses = (
                    replace(s, alive=s.alive and s.name != service) for s in it.status.services
                )
                return replace(it, status=FleetStatus(tuple(statuses)))
            case _:
                return it

    return seen


# --- results --------------------------------------------------------------------------------------


def bench(
    on_progress: ProgressCallback, rounds: int = ROUNDS, first: int = FIRST_HELD_OUT_SEED
) -> list[Figure]:
    """Run every repair strategy on the same fault scenarios and return the benchmark results."""
    sitting = BenchSession.of(on_progress)

    def one_round(number: int) -> dict[str, list[ResponderResult]]:
        cases = generate_scenarios(first + number)
        found = {it.name: [run_scenario(case, it) for case in cases] for it in RESPONDERS}
        sitting(f"[{number + 1}/{rounds}] {len(cases)} cases, {len(RESPONDERS)} responders each")
        return found

    done = sitting.rounds(rounds, one_round)
    return figures({it.name: [run for runs in done for run in runs[it.name]] for it in RESPONDERS})


def figures(runs: Mapping[str, Sequence[ResponderResult]]) -> list[Figure]:
    """Summarize the runs of each repair strategy as two benchmark results. No I/O.

    One covers the scenarios in which an observer received false telemetry, and one covers all the others.
    """
    honest = [
        _row(name, [it for it in all_of if not _deceives(it)]) for name, all_of in runs.items()
    ]
    deceived = [
        _row(f"{name}, one observer with false telemetry", [it for it in all_of if _deceives(it)])
        for name, all_of in runs.items()
    ]
    return [row for row in (*honest, *deceived) if row.beside["cases"]]


def _deceives(run: ResponderResult) -> bool:
    return run.case.misseen is not None and run.case.sees is ObserverFault.RUIN


def _row(name: str, runs: Sequence[ResponderResult]) -> Figure:
    mendable = [it for it in runs if it.case.fault is not None and it.case.fault.is_mendable]
    took = [MAX_FAULT_S if it.served_s is None else it.served_s for it in mendable] or [0]
    served = 100 * sum(it.served_s is not None for it in mendable) / max(1, len(mendable))
    beside: dict[str, float] = {
        "cases": len(runs),
        "of these mendable": len(mendable),
        "s until served, median": median(took),
        "mean": round(mean(took), 1),
        "wrong actions": _count(runs, RepairCorrectness.WRONG),
        "needless actions": _count(runs, RepairCorrectness.NEEDLESS),
    }
    return Figure(name, round(served, 1), "% served again", 0.0, "higher", True, beside)


def _count(runs: Iterable[ResponderResult], *kinds: RepairCorrectness) -> int:
    return sum(outcome in kinds for run in runs for outcome in run.outcomes)
