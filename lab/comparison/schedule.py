"""Scheduling of the drill runs that compare repair strategies, with time estimates. No I/O."""

from collections.abc import Collection, Iterable, Mapping, Sequence
from statistics import fmean

import msgspec

from chaos.drill.experiments import ExperimentPlan
from chaos.drill.run import NO_FAULT_OBSERVATION_S, Responder

OVERHEAD_S = 30.0
"""Overhead of a run: starting the fleet, draining customer traffic and shutting down."""
TYPICAL_REPAIR_S = 20.0
"""Typical duration of a repair, including the ten healthy seconds that confirm it."""
SLOW_S = 40.0
"""Approximate time until a slow fault affects customers."""
POLICIES: tuple[Responder, ...] = ("swarm", "runbook", "restart", "off")


class ComparisonRunKey(msgspec.Struct, frozen=True, order=True):
    """The key of one drill run in a comparison: experiment, seed and repair strategy."""

    experiment: str
    seed: int
    policy: str


class PlannedRun(msgspec.Struct, frozen=True):
    """A drill experiment to be run with one repair strategy."""

    plan: ExperimentPlan
    policy: Responder

    @property
    def cell(self) -> ComparisonRunKey:
        """The drill run's key: experiment, seed and repair strategy."""
        return ComparisonRunKey(self.plan.name, self.plan.seed, self.policy)


def tasks_of(plans: Iterable[ExperimentPlan], policies: Collection[Responder]) -> list[PlannedRun]:
    """Return a planned drill run for every combination of experiment and repair strategy.

    The strategies alternate, so that changes in machine load affect all of them equally.
    """
    rotation = list(dict.fromkeys(policies))
    tasks = (
        PlannedRun(plan, policy)
        for plan in plans
        for policy in rotation
        # A fault against the swarm needs a swarm; without one it would duplicate another
        # experiment.
        if policy == "swarm" or plan.against_swarm is None
    )
    return list({task.cell: task for task in tasks}.values())


def expected_s(
    tasks: Iterable[PlannedRun], cap_s: float, took_s: Mapping[ComparisonRunKey, float]
) -> float:
    """Estimate how many seconds the given drill runs will take.

    Args:
        tasks: The remaining runs.
        cap_s: The time after which a run counts as failed.
        took_s: Durations of completed runs, used for runs with the same experiment and strategy.
    """
    known: dict[tuple[str, str], list[float]] = {}
    for cell, seconds in took_s.items():
        known.setdefault((cell.experiment, cell.policy), []).append(seconds)
    return sum(
        fmean(known.get((task.plan.name, task.policy)) or [_guess_s(task, cap_s)]) for task in tasks
    )


def _guess_s(task: PlannedRun, cap_s: float) -> float:
    around_s = OVERHEAD_S + task.plan.onset_ms / 1_000
    if task.plan.foreseeable and task.policy != "swarm":
        around_s += SLOW_S
    if task.plan.expectation is None:
        return around_s + NO_FAULT_OBSERVATION_S
    if task.policy == "off" or (task.plan.hopeless and task.policy != "swarm"):
        return around_s + cap_s
    if task.policy == "swarm":
        return around_s + min(cap_s, TYPICAL_REPAIR_S)
    # A script fixes some faults and waits until the cap for the others.
    return around_s + (min(cap_s, TYPICAL_REPAIR_S) + cap_s) / 2


def missing(
    run_keys: Sequence[ComparisonRunKey], done: Collection[ComparisonRunKey]
) -> list[ComparisonRunKey]:
    """Return the requested runs that have not been completed."""
    return [cell for cell in run_keys if cell not in done]
