"""Coverage of consensus simulations: how often view changes, crashes and other events occurred."""

from collections import Counter
from collections.abc import Iterable

FLOOR = 0.10
KINDS = (
    "view change",
    "equivocation",
    "state transfer",
    "crash-restart",
    "conviction",
    "membership change",
    "format change",
)
"""Events that must occur in at least a tenth of the seeds for a passing run to be meaningful."""


class SimulationCoverage:
    """Counts the simulation runs (seeds) in which each kind of event, such as a crash, occurred."""

    def __init__(self) -> None:
        self.seeds = 0
        self._counts: Counter[str] = Counter()

    def add(self, marks: Iterable[str]) -> None:
        """Record the kinds of event, such as view changes, that occurred in one simulation run."""
        self.seeds += 1
        self._counts.update(set(marks))

    def share(self, kind: str) -> float:
        """Return the fraction of seeds in which ``kind`` occurred."""
        return self._counts[kind] / self.seeds if self.seeds else 0.0

    def below(self) -> tuple[str, ...]:
        """Return the required kinds of event that occurred too rarely."""
        return tuple(kind for kind in KINDS if self.share(kind) < FLOOR)

    def lines(self) -> list[str]:
        """Return the coverage table as lines of text."""
        found = []
        for kind in KINDS:
            held = "" if self.share(kind) >= FLOOR else "  UNDER ITS FLOOR"
            found.append(f"  {kind:<18} {self.share(kind):6.1%}  (floor {FLOOR:.0%}){held}")
        others = sorted(self._counts.keys() - set(KINDS))
        found += [f"  {kind:<18} {self.share(kind):6.1%}" for kind in others]
        return found
