"""Second part of ``main.py bench council``: plans and faults made independently of the agents.

It compares the quorum with each agent alone. The score is balanced accuracy: the mean of the rates
of right plans accepted and wrong plans not accepted.
"""

import random
from collections.abc import Callable, Iterable, Mapping, Sequence
from functools import partial
from statistics import mean

from engine.agents.orchestrator_findings import told_to_people
from engine.core.types import Plan, Verdict
from engine.telemetry.sliding_window import SlidingWindow
from lab.bench.bench_session import Say, Sitting
from lab.bench.external_plans import SOURCES, plan_for
from lab.bench.figure import Figure
from lab.bench.plan_assessment import ASKED, BRAINS, CALM_S, KNOWN_AFTER_S, LOST, Case
from lab.bench.repairable_shop import MendedShop, Outcome, Watcher
from lab.bench.responder_comparison import KEPT_BACK, drawn
from lab.bench.responder_comparison import Case as Drawn
from lab.bench.simulated_shop import SHOP

ROUNDS = 12
AIM = 90.0


def judged(case: Drawn) -> list[Case]:
    """Have the five agents assess the plans of all external sources for one fault."""
    chance = random.Random(f"outside:{case.seed}:{case.kind}")
    shop = MendedShop(seed=case.seed)
    watchers = {
        agent: Watcher(SlidingWindow(SHOP), random.Random(f"{case.seed}:{agent}"), LOST)
        for agent in BRAINS
    }
    everybody = list(watchers.values())
    released_s = chance.randint(2, 20) if case.released is not None else 0
    for second in range(CALM_S):
        if case.released is not None and second == CALM_S - released_s:
            shop.release(case.released, "1.0.1")
        shop.pass_second(everybody)
    if case.fault is not None:
        shop.broken_by(case.fault)
    for _ in range(chance.randint(*KNOWN_AFTER_S)):
        shop.pass_second(everybody)
    window = watchers[chance.choice(list(BRAINS))].window
    plans: dict[str, tuple[str, Plan, Outcome]] = {}
    for source, propose in SOURCES.items():
        for action in propose(window, shop.now_ms, chance):
            plan = plan_for(action, window, shop.now_ms)
            if plan is not None:
                plans.setdefault(repr(action), (source, plan, shop.judge(action)))
    verdicts: dict[str, dict[str, Verdict]] = {it: {} for it in plans}
    for _ in range(ASKED):
        for name, (_, plan, _) in plans.items():
            for agent, assess in BRAINS.items():
                if verdicts[name].get(agent, Verdict.ABSTAIN) is Verdict.ABSTAIN:
                    seen = watchers[agent].window
                    told = told_to_people(seen, plan, shop.now_ms)
                    judgement = told or assess(seen, SHOP, plan, shop.now_ms)
                    verdicts[name][agent] = judgement.verdict
        shop.pass_second(everybody)
    return [
        Case(
            case.seed,
            None if outcome is Outcome.RIGHT else str(outcome),
            case.kind,
            plan,
            verdicts[name],
            source=source,
        )
        for name, (source, plan, outcome) in plans.items()
    ]


def bench(say: Say, rounds: int = ROUNDS, first: int = KEPT_BACK) -> list[Figure]:
    """Assess the external plans for every kind of fault, ``rounds`` times."""
    sitting = Sitting.of(say)

    def one_round(number: int) -> list[Case]:
        found = [it for case in drawn(first + number) for it in judged(case)]
        sitting(f"[{number + 1}/{rounds}] {len(found)} plans of others judged")
        return found

    return figures([case for cases in sitting.rounds(rounds, one_round) for case in cases])


def figures(cases: Sequence[Case]) -> list[Figure]:
    """Summarize accuracy by plan source and by assessing agent. No I/O."""
    if not cases:
        return []
    by_source = {source: [it for it in cases if it.source == source] for source in SOURCES}
    found = [
        _row(f"plans by “{source}” judged rightly", those)
        for source, those in by_source.items()
        if those
    ]
    found.append(_row("all of these, by the quorum", cases, aim=AIM))
    found += [
        _row(f"all of these, by {agent} alone", cases, partial(_accepts, agent)) for agent in BRAINS
    ]
    return found


def _accepts(agent: str, case: Case) -> bool:
    return case.verdicts[agent] is Verdict.ACCEPT


def _row(
    name: str,
    cases: Sequence[Case],
    carries: Callable[[Case], bool] = lambda it: it.is_carried,
    aim: float = 0.0,
) -> Figure:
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
