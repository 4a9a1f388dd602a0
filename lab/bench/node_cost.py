"""Benchmark of how CPU and memory use on the engine's host grow with the number of nodes."""

import shutil
from collections.abc import Callable, Iterator, Sequence

from chaos.drill.environment import EnvironmentFailure
from lab.bench import node_fleet
from lab.bench.figure import Figure
from lab.bench.node_fleet import FleetCost
from lab.bench.peer_cost import run_isolated
from lab.bench.peer_fleet import ToolCost

FEW, MANY = 5, 50
SETTLE_S = 20.0
_RESOURCES: tuple[tuple[str, str, Callable[[ToolCost], float]], ...] = (
    ("CPU use", "% of one core", lambda it: it.cpu_percent),
    ("memory (PSS)", "MB", lambda it: it.pss_mb),
)


def bench(
    measured_s: float, few: int = FEW, many: int = MANY, settle_s: float = SETTLE_S
) -> list[Figure]:
    """Measure one swarm for ``measured_s`` each with no nodes, with ``few`` and with ``many``.

    Raises:
        EnvironmentFailure: A required program is missing.
        CommandError: The swarm did not run, a node did not join, or reports were lost.
    """
    for program in ("nginx", "ip"):
        if not shutil.which(program):
            raise EnvironmentFailure(
                f"this benchmark needs {program}. Install it, and add it to PATH"
            )
    arguments = map(str, (settle_s, measured_s, 0, few, many))
    return list(figures(run_isolated(node_fleet.__name__, list[FleetCost], *arguments)))


def figures(costs: Sequence[FleetCost]) -> Iterator[Figure]:
    """Yield the results for the costs with no nodes, with few and with many, in that order."""
    _, few, many = costs
    for resource, unit, read in _RESOURCES:
        totals = [sum(map(read, it.groups.values())) for it in costs]
        for cost, total in zip(costs, totals, strict=True):
            groups = {name: round(read(it), 1) for name, it in cost.groups.items()}
            name = f"{resource} with {cost.nodes} nodes"
            yield Figure(name, round(total, 1), unit, 0.0, "lower", True, groups)
        ratio, aim = totals[2] / totals[1], many.nodes / few.nodes
        name = f"{resource} with {many.nodes} nodes, relative to {few.nodes}"
        yield Figure(name, round(ratio, 2), "times", aim, "lower", ratio <= aim, {})
        # The fixed cost hides quadratic growth in the ratio, but not in these two slopes.
        first = {f"up to {few.nodes} nodes": round((totals[1] - totals[0]) / few.nodes, 2)}
        added = round((totals[2] - totals[1]) / (many.nodes - few.nodes), 2)
        yield Figure(f"{resource} for each added node", added, unit, 0.0, "lower", True, first)
    name = f"time for {many.nodes - few.nodes} nodes to join at once"
    beside = {"epochs": float(many.epoch - few.epoch), "manifest bytes": float(many.manifest_bytes)}
    yield Figure(name, round(many.joined_s, 1), "s", 0.0, "lower", True, beside)
