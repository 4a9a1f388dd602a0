"""``main.py bench five``: comparison of a five-agent quorum with simpler responders.

Each responder gets the same seeded faults and the same repairs in the simulated shop, in virtual
time. The responders are five agents with a quorum, a single agent, a runbook, and a platform's
built-in self-healing. The simulation (``lab.bench.repairable_shop``) decides whether an action was
right.
"""

import random
from collections.abc import Callable, Iterable, Mapping, Sequence
from enum import StrEnum
from functools import partial
from statistics import mean, median
from typing import NamedTuple

from msgspec.structs import replace

from chaos.fleet.rulebook import Rulebook
from engine.consensus.cluster.fleet_manifest import FleetStatus
from engine.core.types import Generation, Repair, Role, ServiceName
from engine.telemetry.samples import HealthAnswer, HealthSeen, LinkSeen, Observation, StatusSeen
from engine.telemetry.sliding_window import SlidingWindow
from lab.bench.bench_session import Say, Sitting
from lab.bench.figure import Figure
from lab.bench.platform_healing import Platform
from lab.bench.random_faults import BEHIND, MENDABLE, OTHERS, Draw
from lab.bench.repairable_shop import Fault, MendedShop, Outcome, Sight, Watcher
from lab.bench.simulated_shop import SHOP
from lab.bench.virtual_swarm import AGENTS, VirtualSwarm

ROUNDS = 8
"""Number of rounds. Each round generates a new case for every kind of fault."""
KEPT_BACK = 1_000
"""First seed of the held-out test set. The agents were tuned only on lower seeds."""
CALM_S, MOST_S, AFTER_S = 45, 60, 12
"""Seconds simulated before the fault, at most after the fault, and after recovery.

Actions taken after recovery also count.
"""
LOST = 0.02
"""Fraction of scrapes that are lost, so that no two observers see exactly the same data."""
RELEASED_SHARE, RELEASED_S = 1 / 3, 15
"""Fraction of cases with a harmless release of another service, and its seconds before the fault."""
ILL_SIGHTED = 1 / 4
"""Fraction of cases in which one observer is faulty. With five agents, only one is affected."""


class Sees(StrEnum):
    """The way in which a faulty observer misperceives a healthy service."""

    SILENCE = "cut off"
    """The observer's health checks do not reach the service."""
    RUIN = "deceived"
    """All of the observer's data shows the service as down, due to a defect or forged input."""


class Case(NamedTuple):
    """One test scenario, which is the same for every responder."""

    seed: int
    kind: str
    fault: Fault | None
    released: ServiceName | None
    """The service that got a harmless release shortly before the fault."""
    misseen: ServiceName | None
    """The healthy service that one observer sees as failing."""
    sees: Sees


class Run(NamedTuple):
    """The result of one scenario under one responder."""

    case: Case
    served_s: int | None
    """Seconds from the fault to recovery, or None if the shop did not recover."""
    outcomes: tuple[Outcome, ...]


Mend = Callable[[MendedShop], None]
"""A responder's step function, which is called once per second and may perform repairs."""


def drawn(seed: int) -> list[Case]:
    """Generate one scenario for each kind of fault."""
    kinds: Mapping[str, Draw | None] = {**MENDABLE, **OTHERS}
    found = []
    for kind, draw in kinds.items():
        chance = random.Random(f"five:{seed}:{kind}")
        fault = draw(chance) if draw is not None else None
        others = [it for it in BEHIND if fault is None or it != fault.service]
        released = chance.choice(others) if chance.random() < RELEASED_SHARE else None
        misseen = chance.choice(others) if chance.random() < ILL_SIGHTED else None
        found.append(Case(seed, kind, fault, released, misseen, chance.choice(tuple(Sees))))
    return found


def swarm(shop: MendedShop, watchers: Sequence[Watcher], only_judge: Role | None = None) -> Mend:
    """Create a five-agent responder, or a single agent if ``only_judge`` is given."""
    windows = [it.window for it in watchers] * (len(AGENTS) // len(watchers))
    agents = VirtualSwarm(dict(zip(AGENTS, windows, strict=True)), SHOP, only_judge=only_judge)

    def perform(action: Repair) -> Generation | None:
        shop.perform(action)
        return shop.status[action.service].generation

    return lambda _: agents.live(shop.now_ms, perform)


def scripted(
    script: Callable[[], Platform | Rulebook], shop: MendedShop, watchers: Sequence[Watcher]
) -> Mend:
    """Create a responder that follows the fixed rules of ``script``."""
    rules = script()

    def mend(_: MendedShop) -> None:
        action = rules.step(watchers[0].window, shop.now_ms)
        if action is not None:
            shop.perform(action)

    return mend


class Responder(NamedTuple):
    """A response strategy that the benchmark compares."""

    name: str
    begin: Callable[[MendedShop, Sequence[Watcher]], Mend]
    watchers: int = 1


FIVE = Responder("five agents", swarm, len(AGENTS))
ALONE = tuple(Responder(f"one agent, by {role}", partial(swarm, only_judge=role)) for role in Role)
RUNBOOK = Responder("a runbook with the same repairs", partial(scripted, partial(Rulebook, SHOP)))
PLATFORM = Responder("the platform by itself", partial(scripted, partial(Platform, SHOP)))
QUICK = Responder(
    "the same, asking each second", partial(scripted, partial(Platform, SHOP, asks_every_s=1))
)
RESPONDERS = (FIVE, *ALONE, RUNBOOK, PLATFORM, QUICK)


def lived(case: Case, responder: Responder) -> Run:
    """Simulate one scenario with one responder."""
    shop = MendedShop(seed=case.seed)
    watchers = [
        Watcher(SlidingWindow(SHOP), random.Random(f"{case.seed}:{it}"), LOST)
        for it in range(responder.watchers)
    ]
    mend = responder.begin(shop, watchers)
    for second in range(CALM_S):
        if case.released is not None and second == CALM_S - RELEASED_S:
            shop.release(case.released, "1.0.1")
        shop.pass_second(watchers)
    if case.misseen is not None:
        who = random.Random(case.seed).randrange(len(watchers))
        watchers[who] = watchers[who]._replace(sight=_sight(case.misseen, case.sees))
    if case.fault is not None:
        shop.broken_by(case.fault)
    began = shop.seconds
    quiet_s = 0
    while shop.seconds < began + MOST_S and quiet_s < AFTER_S:
        shop.pass_second(watchers)
        mend(shop)
        quiet_s = quiet_s + 1 if not shop.is_broken and shop.seconds - began > AFTER_S else 0
    for _ in range(AFTER_S):
        shop.pass_second([])
    served_s = shop.served_after(began)
    return Run(case, served_s, tuple(outcome for _, _, outcome in shop.done))


def _sight(service: ServiceName, sees: Sees) -> Sight:
    """Return a filter that makes ``service`` look faulty to an observer."""

    def seen(it: Observation) -> Observation:
        match it:
            case HealthSeen() if it.service == service:
                return replace(it, answer=HealthAnswer.SILENT)
            case LinkSeen() if it.callee == service and sees is Sees.RUIN:
                return replace(it, errors=it.requests)
            case StatusSeen() if sees is Sees.RUIN:
                told = (replace(s, alive=s.alive and s.name != service) for s in it.status.services)
                return replace(it, status=FleetStatus(tuple(told)))
            case _:
                return it

    return seen


# --- results --------------------------------------------------------------------------------------


def bench(say: Say, rounds: int = ROUNDS, first: int = KEPT_BACK) -> list[Figure]:
    """Run every responder on the same scenarios and return the results."""
    sitting = Sitting.of(say)

    def one_round(number: int) -> dict[str, list[Run]]:
        cases = drawn(first + number)
        found = {it.name: [lived(case, it) for case in cases] for it in RESPONDERS}
        sitting(f"[{number + 1}/{rounds}] {len(cases)} cases, {len(RESPONDERS)} responders each")
        return found

    done = sitting.rounds(rounds, one_round)
    return figures({it.name: [run for runs in done for run in runs[it.name]] for it in RESPONDERS})


def figures(runs: Mapping[str, Sequence[Run]]) -> list[Figure]:
    """Return two rows per responder: without and with a deceived observer. No I/O."""
    honest = [
        _row(name, [it for it in all_of if not _deceives(it)]) for name, all_of in runs.items()
    ]
    deceived = [
        _row(f"{name}, one watcher deceived", [it for it in all_of if _deceives(it)])
        for name, all_of in runs.items()
    ]
    return [row for row in (*honest, *deceived) if row.beside["cases"]]


def _deceives(run: Run) -> bool:
    return run.case.misseen is not None and run.case.sees is Sees.RUIN


def _row(name: str, runs: Sequence[Run]) -> Figure:
    mendable = [it for it in runs if it.case.fault is not None and it.case.fault.is_mendable]
    took = [MOST_S if it.served_s is None else it.served_s for it in mendable] or [0]
    served = 100 * sum(it.served_s is not None for it in mendable) / max(1, len(mendable))
    beside: dict[str, float] = {
        "cases": len(runs),
        "of these mendable": len(mendable),
        "s until served, median": median(took),
        "mean": round(mean(took), 1),
        "wrong actions": _count(runs, Outcome.WRONG),
        "needless actions": _count(runs, Outcome.NEEDLESS),
    }
    return Figure(name, round(served, 1), "% served again", 0.0, "higher", True, beside)


def _count(runs: Iterable[Run], *kinds: Outcome) -> int:
    return sum(outcome in kinds for run in runs for outcome in run.outcomes)
