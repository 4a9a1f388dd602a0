"""``lab bench plan-assessment``: how reliably the agents reject wrong plans and accept right ones.

The benchmark generates 200 seeded plans that are plausible but wrong, plus the right plan for each
fault. Each of the five agents assesses them on its own telemetry window, in virtual time. Votes are
counted as in the state machine.
"""

import random
from collections.abc import Callable, Iterable, Mapping, Sequence
from itertools import combinations
from types import MappingProxyType

import msgspec

from engine.agents.planning.detect import detection
from engine.agents.planning.fixes import repair_planning
from engine.agents.planning.judgement import PlanJudgement
from engine.agents.planning.vote import communication, diagnosis_role, prediction
from engine.consensus.cluster import action_catalogue
from engine.core.types import AssessmentVerdict, RemediationPlan, RiskLevel
from engine.observe.fleet.manifest import Manifest
from engine.observe.telemetry.sliding_window import SlidingWindow
from lab.bench.bench_session import BenchSession, ProgressCallback
from lab.bench.figure import Figure
from lab.bench.simulated_shop import SHOP, SimulatedShop
from lab.bench.wrong_plans import (
    KINDS,
    KINDS_WITH_UNDO,
    InjectedShopFault,
    PlanMistake,
    inject_random_fault,
    right_plan,
    wrong_plan,
)

SEEDS = 200
TARGET_PERCENT = 95.0
CALM_S = 45
PROPOSAL_DELAY_S = (4, 8)
"""Range of the delay between a fault and the proposal of a plan, in seconds."""
ASSESSMENT_ATTEMPTS = 3
"""Number of consecutive seconds in which an abstaining agent is asked for its verdict."""
PROGRESS_EVERY = 20
LOST_SCRAPE_SHARE = 0.02
"""Fraction of scrapes that are lost, so that no two agents see exactly the same data."""
ASSESSORS: Mapping[
    str, Callable[[SlidingWindow, Manifest, RemediationPlan, int], PlanJudgement]
] = MappingProxyType(
    {
        "detection": detection.assess,
        "diagnosis": diagnosis_role.assess,
        "prediction": prediction.assess,
        "resolution": repair_planning.assess,
        "communication": communication.assess,
    }
)


class AssessedPlan(msgspec.Struct, frozen=True):
    """A proposed plan with the agents' verdicts on it."""

    seed: int
    wrong: str | None
    """What is wrong with the plan, or None for the right plan."""
    truth: str
    plan: RemediationPlan
    verdicts: Mapping[str, AssessmentVerdict]
    refused_by_catalogue: bool = False
    source: str = ""
    """The origin of the plan, if it did not come from an agent."""

    @property
    def is_carried(self) -> bool:
        """Whether the plan has enough votes to be executed and the catalog allows it."""
        needed = 4 if self.plan.risk is RiskLevel.HIGH else 3
        accepted = sum(it is AssessmentVerdict.ACCEPT for it in self.verdicts.values())
        return not self.refused_by_catalogue and accepted >= needed

    def errs(self, agent: str) -> bool:
        """Check whether ``agent`` accepted a wrong plan or failed to accept a right one."""
        return (self.verdicts[agent] is AssessmentVerdict.ACCEPT) is (self.wrong is not None)


def assess_plans(seed: int) -> list[AssessedPlan]:
    """Simulate the random scenario for ``seed`` and have the agents vote on repair plans for it.

    One plan is deliberately wrong. If the scenario has a fault, the right plan is assessed too.
    """
    chance = random.Random(f"council:{seed}")
    wrong = tuple(PlanMistake)[seed % len(PlanMistake)]
    stream = SimulatedShop(seed=seed)
    windows = {agent: SlidingWindow(SHOP) for agent in ASSESSORS}
    stream.live(CALM_S, *windows.values(), lost=LOST_SCRAPE_SHARE)
    truth: InjectedShopFault | None = None
    if wrong is not PlanMistake.NO_FAULT:
        truth = inject_random_fault(
            stream, chance, KINDS_WITH_UNDO if wrong is PlanMistake.UNDO else KINDS
        )
    stream.live(chance.randint(*PROPOSAL_DELAY_S), *windows.values(), lost=LOST_SCRAPE_SHARE)
    proposer = windows["resolution"]
    plans = {wrong: wrong_plan(wrong, truth, proposer, stream.now_ms, chance)}
    right = right_plan(truth, proposer, stream.now_ms) if truth is not None else None
    proposed: list[tuple[PlanMistake | None, RemediationPlan]] = [
        (it, plan) for it, plan in plans.items() if plan
    ]
    proposed += [(None, right)] if right is not None else []
    verdicts: list[dict[str, AssessmentVerdict]] = [{} for _ in proposed]
    for _ in range(ASSESSMENT_ATTEMPTS):
        for given, (_, plan) in zip(verdicts, proposed, strict=True):
            for agent, assess in ASSESSORS.items():
                if given.get(agent, AssessmentVerdict.ABSTAIN) is AssessmentVerdict.ABSTAIN:
                    given[agent] = assess(windows[agent], SHOP, plan, stream.now_ms).verdict
        stream.live(1, *windows.values(), lost=LOST_SCRAPE_SHARE)
    fault_description = f"{truth.service} {truth.kind}" if truth is not None else "nothing"
    return [
        AssessedPlan(
            seed,
            it,
            fault_description,
            plan,
            given,
            bool(action_catalogue.plan_rejection_reason(plan, SHOP)),
        )
        for given, (it, plan) in zip(verdicts, proposed, strict=True)
    ]


def bench(on_progress: ProgressCallback, seeds: int = SEEDS) -> list[Figure]:
    """Measure how accurately the quorum and each agent judge repair plans in random scenarios."""
    sitting = BenchSession.of(on_progress)

    def judge(seed: int) -> list[AssessedPlan]:
        if seed % PROGRESS_EVERY == PROGRESS_EVERY - 1:
            sitting(f"[{seed + 1}/{seeds}] plans assessed")
        return assess_plans(seed)

    return figures([case for cases in sitting.rounds(seeds, judge) for case in cases])


def figures(cases: Sequence[AssessedPlan]) -> list[Figure]:
    """Summarize the assessed plans as benchmark results. No I/O."""
    wrong = [case for case in cases if case.wrong is not None]
    right = [case for case in cases if case.wrong is None]
    by_kind = {
        str(kind): _percent(not it.is_carried for it in wrong if it.wrong is kind)
        for kind in PlanMistake
    }
    found = [
        _figure(
            "wrong plans rejected",
            _percent(not it.is_carried for it in wrong),
            TARGET_PERCENT,
            by_kind,
        ),
        _figure(
            "right plans accepted",
            _percent(it.is_carried for it in right),
            TARGET_PERCENT,
            {"plans": float(len(right))},
        ),
    ]
    for agent in ASSESSORS:
        beside = {
            "right ones accepted": _percent(not it.errs(agent) for it in right),
            "wrong ones rejected": _percent(
                it.verdicts[agent] is AssessmentVerdict.REJECT for it in wrong
            ),
        }
        helped = _percent(not it.errs(agent) for it in wrong)
        found.append(_figure(f"wrong plans that {agent} did not accept", helped, 0.0, beside))
    found.append(_error_correlation(wrong))
    return found


def _error_correlation(wrong: Sequence[AssessedPlan]) -> Figure:
    """Return how often two agents accept the same wrong plan, and the rate expected by chance."""
    pairs = list(combinations(ASSESSORS, 2))
    both = [_percent(it.errs(a) and it.errs(b) for it in wrong) for a, b in pairs]
    apart = [
        _percent(it.errs(a) for it in wrong) * _percent(it.errs(b) for it in wrong) / 100
        for a, b in pairs
    ]
    beside = {"if they erred independently": round(sum(apart) / len(pairs), 1)}
    name = "wrong plans that both agents of a pair accept"
    together = round(sum(both) / len(pairs), 1)
    return Figure(name, together, "%", 0.0, "lower", holds=True, beside=beside)


def _figure(name: str, value: float, aim: float, beside: dict[str, float]) -> Figure:
    return Figure(name, value, "%", aim, "higher", holds=value >= aim, beside=beside)


def _percent(those: Iterable[bool]) -> float:
    counted = list(those)
    return round(100 * sum(counted) / len(counted), 1) if counted else 0.0
