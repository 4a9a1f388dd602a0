"""Benchmark of CPU use on a reference fleet, healthy and during an unfixed outage, beside Netdata.

The module is also its own player: ``python -m lab.bench.fleet_cost FLEET PEERS SECONDS``.
"""

import asyncio
import sys
import time
from collections.abc import Callable, Sequence
from pathlib import Path

import msgspec

from engine.cli import CommandError
from engine.observe.host.processes import network_of, proc_text
from engine.observe.host.procfs import read_all_process_stats
from lab.bench import netdata_process
from lab.bench.figure import Figure
from lab.bench.peer_cost import CPU_TARGET, figure_of, missing_peers
from lab.bench.peer_fleet import NETDATA, PRODUCT, SETTLE_S, ToolCost, measure, process_tree
from lab.harness.environments import ReferenceFleet
from lab.harness.fleets import CHECKOUT, Fleet, load_fleet
from lab.harness.player import (
    HarnessError,
    player_process,
    report,
    run_directory,
    run_scenario,
    send_result,
)
from lab.harness.runner import Runner
from lab.scorecard.installed_product import product_for
from lab.scorecard.product import MAIN
from lab.scorecard.visitors import Visitors

OUTAGES = {"apps": "database-password", "compose": "db-read-only"}
"""For each fleet, a scenario that has no safe fix."""
OUTAGE_TARGET = 2.0
"""The target for the outage, as a multiple of the product's own use on the healthy fleet."""
FIRST_VISITS_S = 10.0
"""Discovery reads open connections, so visits precede it."""
OUTAGE_SETTLE_S = 60.0
"""The time in which the incident is diagnosed and escalated. The benchmark measures what follows."""


class FleetCost(msgspec.Struct, frozen=True):
    """The resource use of each tool, by its name."""

    healthy: dict[str, ToolCost]
    outage: dict[str, ToolCost]


def bench(
    name: str, peers: Path, span_s: float, on_progress: Callable[[str], None]
) -> list[Figure]:
    """Measure both tools for ``span_s`` in each state of the fleet ``name``.

    Raises:
        CommandError: Netdata is missing, this is not root, or the fleet or a tool did not run.
    """
    if problem := missing_peers(peers):
        raise CommandError(problem)
    peers = peers.resolve()
    fleet = ReferenceFleet(load_fleet(name), visible=[str(peers)] if peers != Path("/") else [])
    runner = Runner(fleet, __name__, FleetCost, on_progress)
    result = asyncio.run(runner.run_once(name, str(peers), str(span_s)))
    return figures(name, result.recording)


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


def _top_processes(word: str) -> list[int]:
    """Return the processes of this network namespace with ``word`` in their command, without descendants.

    An installation by root has one for the engine and one for the actuator.
    """
    own = network_of("self")
    found = [
        it.pid
        for it in read_all_process_stats()
        if network_of(it.pid) == own and word in proc_text(it.pid, "cmdline").split("\0")
    ]
    if not found:
        raise HarnessError(f"no process of {word} is running")
    below = {child for it in found for child in process_tree(it) if child != it}
    return [it for it in found if it not in below]


async def _measure(peers: Path, span_s: float) -> dict[str, ToolCost]:
    words = {PRODUCT: MAIN[1], NETDATA: str(peers / netdata_process.PROGRAM)}
    tops = {name: _top_processes(it) for name, it in words.items()}
    roots = {str(pid): pid for pids in tops.values() for pid in pids}
    found = await asyncio.to_thread(measure, roots, lambda: time.sleep(span_s))
    if not all(it.processes for it in found.values()):
        raise HarnessError("a measured process has exited")
    return {name: _total([found[str(it)] for it in pids]) for name, pids in tops.items()}


def _total(parts: Sequence[ToolCost]) -> ToolCost:
    return ToolCost(
        sum(it.cpu_percent for it in parts),
        sum(it.pss_mb for it in parts),
        sum(it.processes for it in parts),
        sum(it.written_mb_per_hour for it in parts),
    )


async def _start_netdata(fleet: Fleet, out: Path, peers: Path) -> None:
    module = ("env", "-C", str(CHECKOUT), sys.executable, "-m", netdata_process.__name__)
    with (out / "netdata.log").open("ab") as log:
        await asyncio.create_subprocess_exec(
            *fleet.on_server,
            *module,
            str(peers),
            stdin=asyncio.subprocess.DEVNULL,
            stdout=log,
            stderr=log,
        )


async def _compare(fleet: Fleet, out: Path, peers: Path, span_s: float) -> FleetCost:
    visitors = Visitors(fleet)
    product, scenario = product_for(fleet, out), OUTAGES[fleet.name]
    async with asyncio.TaskGroup() as group:
        visits = group.create_task(visitors.run())
        await asyncio.sleep(FIRST_VISITS_S)
        report("connecting")
        async with product.running():
            await product.await_ready()
            await _start_netdata(fleet, out, peers)
            report("measuring the healthy fleet")
            await asyncio.sleep(SETTLE_S)
            healthy = await _measure(peers, span_s)
            was_healthy = not product.has_open_incident
            report(f"measuring the outage {scenario}")
            if objection := (await run_scenario(fleet, scenario, "on", out)).objection:
                raise HarnessError(objection)
            await asyncio.sleep(OUTAGE_SETTLE_S)
            began = time.time()
            outage = await _measure(peers, span_s)
            if not was_healthy:
                raise HarnessError("the healthy fleet had an incident")
            if not (product.has_open_incident and any(it.failed for it in visitors.since(began))):
                raise HarnessError("the outage did not last, or has no open incident")
        visits.cancel()
    return FleetCost(healthy, outage)


async def _main(name: str, peers: str, span_s: str) -> None:
    with player_process():
        send_result(await _compare(load_fleet(name), run_directory(), Path(peers), float(span_s)))


if __name__ == "__main__":
    asyncio.run(_main(*sys.argv[1:]))
