"""The input data of a responder comparison report. No I/O."""

from collections.abc import Mapping, Sequence

import msgspec

from chaos.drill.measurement import RunRecord
from lab.comparison.resilience import ResilienceScore
from lab.comparison.run_store import ComparisonSettings, StoredRun
from lab.comparison.schedule import POLICIES, ComparisonRunKey


class ResponderComparison(msgspec.Struct, frozen=True):
    """All runs, settings and scores from which a comparison report is built."""

    runs: Mapping[ComparisonRunKey, StoredRun]
    asked: Sequence[ComparisonRunKey]
    """The runs that were requested, whether completed or not."""
    setting: ComparisonSettings
    machine: Mapping[str, str | int | float]
    score: ResilienceScore | None
    """The resilience score, or None if the swarm was not among the responders."""
    unsupported: tuple[str, ...] = ()
    """Experiments that cannot run on this machine, each with its missing requirement."""

    @property
    def cells(self) -> list[ComparisonRunKey]:
        """All requested or completed runs, sorted by experiment and seed, with the swarm first."""
        return sorted(
            {*self.asked, *self.runs},
            key=lambda it: (it.experiment, it.seed, POLICIES.index(it.policy)),
        )

    @property
    def policies(self) -> list[str]:
        """The responders in the comparison, with the swarm first."""
        there = {cell.policy for cell in self.cells}
        return [policy for policy in POLICIES if policy in there]

    def of(self, policy: str, experiment: str | None = None) -> list[RunRecord]:
        """Return the runs of one responder, optionally for a single experiment."""
        return [
            self.runs[cell].record
            for cell in sorted(self.runs)
            if cell.policy == policy and experiment in (None, cell.experiment)
        ]
