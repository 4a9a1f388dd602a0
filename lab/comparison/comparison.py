"""The input data of the report that compares repair strategies in drills. No I/O."""

from collections.abc import Mapping, Sequence

import msgspec

from chaos.drill.measurement import RunRecord
from lab.comparison.resilience import ResilienceScore
from lab.comparison.run_store import ComparisonSettings, StoredRun
from lab.comparison.schedule import POLICIES, ComparisonRunKey


class ResponderComparison(msgspec.Struct, frozen=True):
    """All drill runs, settings and scores for the report that compares repair strategies."""

    runs: Mapping[ComparisonRunKey, StoredRun]
    requested: Sequence[ComparisonRunKey] = msgspec.field(name="asked")
    """The runs that were requested, whether completed or not."""
    setting: ComparisonSettings
    machine: Mapping[str, str | int | float]
    score: ResilienceScore | None
    """The resilience score, or None if the swarm was not among the responders."""
    unsupported: tuple[str, ...] = ()
    """Experiments that cannot run on this machine, each with its missing requirement."""

    @property
    def cells(self) -> list[ComparisonRunKey]:
        """The keys of all requested or completed drill runs.

        They are sorted by experiment and seed, and then by repair strategy, with the swarm first.
        """
        return sorted(
            {*self.requested, *self.runs},
            key=lambda it: (it.experiment, it.seed, POLICIES.index(it.policy)),
        )

    @property
    def policies(self) -> list[str]:
        """The names of the repair strategies in the comparison, with the swarm first."""
        there = {cell.policy for cell in self.cells}
        return [policy for policy in POLICIES if policy in there]

    def of(self, policy: str, experiment: str | None = None) -> list[RunRecord]:
        """Return the drill runs of the given repair strategy, optionally for one experiment only."""
        return [
            self.runs[cell].record
            for cell in sorted(self.runs)
            if cell.policy == policy and experiment in (None, cell.experiment)
        ]
