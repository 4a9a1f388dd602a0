"""Benchmark of CPU use on a reference fleet, healthy and during an unfixed outage, beside Netdata."""

import asyncio
import os
from collections.abc import Callable
from pathlib import Path

import msgspec

from engine.cli import CommandError
from lab.bench.figure import Figure
from lab.bench.peer_cost import CPU_TARGET, figure_of, missing_peers
from lab.bench.peer_fleet import NETDATA, PRODUCT, RESULT
from lab.scorecard import cost_run
from lab.scorecard.cost_run import FleetCost
from lab.scorecard.fleets import load_fleet
from lab.scorecard.results import ResultStore
from lab.scorecard.runner import FleetRunner

OUTAGES = {"apps": "database-password", "compose": "db-read-only"}
"""For each fleet, a scenario that has no safe fix."""
OUTAGE_TARGET = 2.0
"""The target for the outage, as a multiple of the product's own use on the healthy fleet."""


def bench(
    name: str, peers: Path, span_s: float, cache: Path, report: Callable[[str], None]
) -> list[Figure]:
    """Measure both tools for ``span_s`` in each state of the fleet ``name``, which is built in ``cache``.

    Raises:
        CommandError: Netdata is missing, this is not root, or the fleet or a tool did not run.
    """
    if problem := missing_peers(peers):
        raise CommandError(problem)
    if os.geteuid() != 0:
        raise CommandError("a reference fleet needs root. Run the benchmark with sudo")
    peers = peers.resolve()
    runner = FleetRunner(load_fleet(name), "", cache, ResultStore(cache / "results"), "", report)
    arguments = (name, OUTAGES[name], str(peers), str(span_s))
    visible = [str(peers)] if peers != Path("/") else []
    out = asyncio.run(runner.run_module(cost_run.__name__, arguments, visible))
    if out is None or not (out / RESULT).is_file():
        raise CommandError(f"the benchmark on {name} failed. The lines above name its log")
    return figures(name, msgspec.json.decode((out / RESULT).read_bytes(), type=FleetCost))


def figures(name: str, cost: FleetCost) -> list[Figure]:
    """Return the resource use of both tools in both states, and the two ratios that have a target."""
    found: list[Figure] = []
    for state, tools in (("healthy", cost.healthy), ("in an outage", cost.outage)):
        for tool, it in tools.items():
            found += (
                figure_of(f"{tool}: CPU, of one core, {name} {state}", it.cpu_percent, "%"),
                figure_of(f"{tool}: memory (PSS), {name} {state}", it.pss_mb, "MB"),
            )
    own, failing = cost.healthy[PRODUCT].cpu_percent, cost.outage[PRODUCT].cpu_percent
    ratios = (
        (f"healthy, relative to {NETDATA}", own, cost.healthy[NETDATA].cpu_percent, CPU_TARGET),
        ("in an outage, relative to healthy", failing, own, OUTAGE_TARGET),
    )
    return found + [
        figure_of(f"CPU, {name} {what}", ours / base, "×", target)
        for what, ours, base, target in ratios
        if base
    ]
