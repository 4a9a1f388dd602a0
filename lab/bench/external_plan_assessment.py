"""Benchmark of how well the agents judge repair plans that they did not write themselves.

This is the second part of ``lab bench plan-assessment``. It compares the quorum with each agent alone.
The score is balanced accuracy: the mean of the rates of right plans accepted and wrong plans not
accepted.
"""

import random
from collections.abc import Callable, Iterable, Mapping, Sequence
from functools import partial
from statistics import mean

from engine.agents.planning.judgement import reject_if_operator_needed
from engine.core.types import AssessmentVerdict, RemediationPlan
from engine.observe.telemetry.sliding_window import SlidingWindow
from lab.bench.bench_session import BenchSession, ProgressCallback
from lab.bench.external_plans import SOURCES, plan_for
from lab.bench.figure import Figure
from lab.bench.plan_assessment import (
    ASSESSMENT_ATTEMPTS,
    ASSESSORS,
    CALM_S,
    LOST_SCRAPE_SHARE,
    PROPOSAL_DELAY_S,
    AssessedPlan,
)
from lab.bench.repairable_shop import RepairableShop, RepairCorrectness, SimulatedObserver
from lab.bench.responder_comparison import FIRST_HELD_OUT_SEED, generate_scenarios
from lab.bench.responder_comparison import ResponderScenario as Drawn
from lab.bench.simulated_shop import SHOP

ROUNDS = 12
TARGET_PERCENT = 90.0


def assess_external_plans(case: Drawn) -> list[AssessedPlan]:
    """Simulate a fault scenario and have the five agents vote on repair plans for that fault.

    The plans come from sources other than the agents, such as a runbook.
    """
    chance = random.Random(f"outside:{case.seed}:{case.kind}")
    shop = RepairableShop(seed=case.seed)
    observers = {
        agent: SimulatedObserver(
            SlidingWindow(SHOP), random.Random(f"{case.seed}:{agent}"), LOST_SCRAPE_SHARE
        )
        for agent in ASSESSORS
    }
    everybody = list(observers.values())
    released_s = chance.randint(2, 20) if case.released is not None else 0
    for second in range(CALM_S):
        if case.released is not None and second == CALM_S - released_s:
            shop.release(case.released, "1.0.1")
        shop.pass_second(everybody)
    if case.fault is not None:
        shop.broken_by(case.fault)
    for _ in range(chance.randint(*PROPOSAL_DELAY_S)):
        shop.pass_second(everybody)
    window = observers[chance.choice(list(ASSESSORS))].window
    plans: dict[str, tuple[str, RemediationPlan, RepairCorrectness]] = {}
    for source, propose in SOURCES.items():
        for action in propose(window, shop.now_ms, chance):
            plan = plan_for(action, window, shop.now_ms)
            if plan is not None:
                plans.setdefault(repr(action), (source, plan, shop.judge(action)))
    verdicts: dict[str, dict[str, AssessmentVerdict]] = {it: {} for it in plans}
    for _ in range(ASSESSMENT_ATTEMPTS):
        for name, (_, plan, _) in plans.items():
            for agent, assess in ASSESSORS.items():
                if (
                    verdicts[name].get(agent, AssessmentVerdict.ABSTAIN)
                    is AssessmentVerdict.ABSTAIN
                ):
                    seen = observers[agent].window
                    rejection = reject_if_operator_needed(seen, plan, shop.now_ms)
                    judgement = rejection or assess(seen, SHOP, plan, shop.now_ms)
                    verdicts[name][agent] = judgement.verdict
        shop.pass_second(everybody)
    return [
        AssessedPlan(
            case.seed,
            None if outcome is RepairCorrectness.RIGHT else str(outcome),
            case.kind,
            plan,
            verdicts[name],
            source=source,
        )
        for name, (source, plan, outcome) in plans.items()
    ]


def bench(
    on_progress: ProgressCallback, rounds: int = ROUNDS, first: int = FIRST_HELD_OUT_SEED
) -> list[Figure]:
    """Measure how accurately the agents vote on repair plans from other sources, such as runbooks.

    Each round covers every kind of fault. The caller sets the number of rounds and the first
    round's random seed.
    """
    sitting = BenchSession.of(on_progress)

    def one_round(number: int) -> list[AssessedPlan]:
        found = [
            it for case in generate_scenarios(first + number) for it in assess_external_plans(case)
        ]
        sitting(f"[{number + 1}/{rounds}] {len(found)} external plans assessed")
        return found

    return figures([case for cases in sitting.rounds(rounds, one_round) for case in cases])


def figures(cases: Sequence[AssessedPlan]) -> list[Figure]:
    """Summarize how accurately repair plans were judged, by plan source and by agent. No I/O."""
    if not cases:
        return []
    by_source = {source: [it for it in cases if it.source == source] for source in SOURCES}
    found = [
        accuracy_figure(f"plans from “{source}” assessed correctly", those)
        for source, those in by_source.items()
        if those
    ]
    found.append(
        accuracy_figure("all external plans, assessed by the quorum", cases, aim=TARGET_PERCENT)
    )
    found += [
        accuracy_figure(
            f"all external plans, assessed by {agent} alone", cases, partial(_accepts, agent)
        )
        for agent in ASSESSORS
    ]
    return found


def _accepts(agent: str, case: AssessedPlan) -> bool:
    return case.verdicts[agent] is AssessmentVerdict.ACCEPT


def accuracy_figure(
    name: str,
    cases: Sequence[AssessedPlan],
    carries: Callable[[AssessedPlan], bool] = lambda it: it.is_carried,
    aim: float = 0.0,
) -> Figure:
    """Return the balanced accuracy of the votes on ``cases``, with its two rates."""
    right = [carries(it) for it in cases if it.wrong is None]
    wrong = [not carries(it) for it in cases if it.wrong is not None]
    beside: Mapping[str, float] = {
        "right ones accepted": _percent(right),
        "of": len(right),
        "wrong ones not": _percent(wrong),
        "out of": len(wrong),
    }
    value = round(mean(_percent(those) for those in (right, wrong) if those), 1)
    return Figure(name, value, "%", aim, "higher", holds=value >= aim, beside=dict(beside))


def _percent(those: Iterable[bool]) -> float:
    counted = list(those)
    return round(100 * sum(counted) / len(counted), 1) if counted else 0.0
