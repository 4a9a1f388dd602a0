"""Simulation of one seed from start to finish, as run by a worker process."""

import msgspec

from lab.simulator.fault_simulation import FaultSimulation
from lab.simulator.trace import Tracer

SIZES = (4, 5, 6, 7)
"""Cluster sizes that seeds use in rotation, unless a size is requested."""


class SeedResult(msgspec.Struct, frozen=True):
    """The result of simulating one seed."""

    seed: int
    n: int
    violation: str
    """The violated invariant, or an empty string if all invariants held."""
    marks: tuple[str, ...]
    calm_ticks: int
    digest: str
    """Hash of the whole trace."""


def size_of(seed: int, agents: int | None = None) -> int:
    """Return the number of replicas to simulate for ``seed``."""
    return SIZES[seed % len(SIZES)] if agents is None else agents


def play(
    seed: int, n: int, only: frozenset[int] | None = None, tracer: Tracer | None = None
) -> SeedResult:
    """Run the consensus simulation for ``seed`` with ``n`` replicas, and return its result.

    If ``only`` is given, only the faults and events with those indexes occur.
    """
    tracer = tracer or Tracer()
    storm = FaultSimulation(n, (n - 1) // 3, seed, only=only, tracer=tracer)
    violation = ""
    try:
        storm.run()
    except Exception as error:
        # Any exception from an honest replica counts as a violation.
        violation = f"{type(error).__name__}: {error}"
    marks = tuple(sorted(storm.cluster.marks))
    return SeedResult(seed, n, violation, marks, storm.calm_ticks, tracer.digest)
