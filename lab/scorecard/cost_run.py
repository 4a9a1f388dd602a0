"""Measures Incident Commander and Netdata inside a reference fleet's namespaces.

Usage: ``python -m lab.scorecard.cost_run FLEET SCENARIO PEERS SECONDS``. ``lab.scorecard.cost``
starts it. Both tools end with the fleet.
"""

import asyncio
import os
import shlex
import sys
import time
from collections.abc import Sequence
from pathlib import Path

import msgspec

from engine.host.processes import network_of, proc_text
from engine.host.procfs import read_all_process_stats
from lab.bench import netdata_process
from lab.bench.peer_fleet import NETDATA, PRODUCT, RESULT, SETTLE_S, ToolCost, measure, process_tree
from lab.scorecard.fleets import CHECKOUT, Fleet, load_fleet
from lab.scorecard.installed_product import ON_HOST, InstalledProduct
from lab.scorecard.player import POLL_S, READY_TIMEOUT_S, SCRIPT_TIMEOUT_S
from lab.scorecard.product import MAIN, Product
from lab.scorecard.responder import HarnessError, first_error
from lab.scorecard.visitors import Visitors
from lab.soak import shell

FIRST_VISITS_S = 10.0
"""Discovery reads open connections, so visits precede it."""
OUTAGE_SETTLE_S = 60.0
"""The time in which the incident is diagnosed and escalated. The benchmark measures what follows."""


class FleetCost(msgspec.Struct, frozen=True):
    """The resource use of each tool, by its name."""

    healthy: dict[str, ToolCost]
    outage: dict[str, ToolCost]


def _report(text: str) -> None:
    os.write(1, f"{text}\n".encode())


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
    host = (*ON_HOST, fleet.install.engine) if fleet.install else ()
    module = ("env", "-C", str(CHECKOUT), sys.executable, "-m", netdata_process.__name__)
    with (out / "netdata.log").open("ab") as log:
        await asyncio.create_subprocess_exec(
            *host, *module, str(peers), stdin=asyncio.subprocess.DEVNULL, stdout=log, stderr=log
        )


async def _compare(fleet: Fleet, scenario: str, out: Path, peers: Path, span_s: float) -> FleetCost:
    visitors = Visitors(fleet)
    product = (
        InstalledProduct(out, fleet.install, fleet.known_problems)
        if fleet.install
        else Product(out, fleet.known_problems)
    )
    async with asyncio.TaskGroup() as group:
        visits = group.create_task(visitors.run())
        await asyncio.sleep(FIRST_VISITS_S)
        _report("connecting")
        async with product.running():
            deadline_s = time.monotonic() + READY_TIMEOUT_S
            while not product.is_ready:
                if time.monotonic() > deadline_s:
                    raise HarnessError(product.why_not_ready)
                await asyncio.sleep(POLL_S)
            await _start_netdata(fleet, out, peers)
            _report("measuring the healthy fleet")
            await asyncio.sleep(SETTLE_S)
            healthy = await _measure(peers, span_s)
            was_healthy = not product.has_open_incident
            _report(f"measuring the outage {scenario}")
            line = shlex.join(("bash", str(fleet.directory / "break.sh"), scenario, "on"))
            if objection := (await shell.run(line, out, SCRIPT_TIMEOUT_S)).objection:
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


async def _main(name: str, scenario: str, peers: str, span_s: str) -> None:
    out, code = Path(os.environ["OUT"]), 0
    try:
        cost = await _compare(load_fleet(name), scenario, out, Path(peers), float(span_s))
        (out / RESULT).write_bytes(msgspec.json.encode(cost))
    except* HarnessError as errors:
        os.write(2, f"{first_error(errors)}\n".encode())
        code = 1
    os._exit(code)  # A normal exit would wait for the tools.


if __name__ == "__main__":
    asyncio.run(_main(*sys.argv[1:]))
