"""Analysis of whether the swarm prevents outages. No I/O.

A slowly developing fault is run twice with the same seed: once with the swarm, and once with
nothing to repair it. Only the second run shows that there was an outage to prevent.
"""

from collections.abc import Iterable, Mapping

import msgspec

from chaos.drill.measurement import RunRecord
from lab.comparison.figures import is_valid_run
from lab.comparison.schedule import ComparisonRunKey

WITH, WITHOUT = "swarm", "off"


class PreventionPair(msgspec.Struct, frozen=True):
    """Results of one slowly developing fault, run once with the swarm and once without.

    Times are in seconds since the fault began.
    """

    experiment: str
    seed: int
    broke_without_s: float | None
    """Time of the first customer impact without the swarm, or None if there was none."""
    broke_with_s: float | None
    warned_s: float | None
    """Time of the first forecast in the swarm's log."""

    @property
    def prevented(self) -> bool:
        """Whether customers were affected only in the run without the swarm."""
        return self.broke_without_s is not None and self.broke_with_s is None

    @property
    def warned_before(self) -> bool:
        """Whether the swarm warned of the outage before it would have affected customers."""
        due_s = self.broke_without_s
        return self.warned_s is not None and due_s is not None and self.warned_s < due_s

    @property
    def in_words(self) -> str:
        """The outcome as a short phrase for the report."""
        if self.prevented:
            return "prevented, with a warning" if self.warned_before else "prevented"
        if self.broke_without_s is not None:
            return "not prevented"
        return "nothing to prevent" if self.broke_with_s is None else "impact only with the swarm"


class FaultFreeSummary(msgspec.Struct, frozen=True):
    """The swarm's actions and warnings in runs without a fault."""

    runs: int
    actions: int
    warnings: int
    """Number of runs with a forecast in the log."""


def pairs_of(records: Mapping[ComparisonRunKey, RunRecord]) -> list[PreventionPair]:
    """Pair each swarm run of a slowly developing fault with the same run without the swarm.

    Pairs in which either run is invalid are omitted.
    """
    pairs = []
    for cell in sorted(records):
        ours = records[cell]
        theirs = records.get(ComparisonRunKey(cell.experiment, cell.seed, WITHOUT))
        # ``prevented`` is set only for faults that can be predicted.
        if cell.policy != WITH or ours.prevented is None or theirs is None:
            continue
        if is_valid_run(ours) and is_valid_run(theirs):
            pairs.append(
                PreventionPair(
                    cell.experiment, cell.seed, theirs.impact_s, ours.impact_s, ours.warned_s
                )
            )
    return pairs


def summarize_fault_free_runs(records: Iterable[RunRecord]) -> FaultFreeSummary:
    """Count the swarm's actions and warnings in fault-free runs, where any action is wrong."""
    quiet = [it for it in records if it.policy == WITH and it.target is None and is_valid_run(it)]
    return FaultFreeSummary(
        runs=len(quiet),
        actions=sum(it.needless_actions for it in quiet),
        warnings=sum(it.warned_s is not None for it in quiet),
    )
