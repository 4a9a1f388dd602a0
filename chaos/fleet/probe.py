"""The SLO probe process, which sends its own requests and signs its results with its own key.

Only the probe decides whether the shop has recovered. It shares no requests with the load generator
and no metrics with the agents.
"""

import argparse
import asyncio
import os
import time
from collections import deque
from pathlib import Path

import msgspec

from chaos.fleet.announce import ProbeAnnouncer
from chaos.fleet.customers import Customer, TrafficSwitch
from chaos.fleet.schedule import CustomerVisit, probe_visit
from chaos.fleet.slo_evaluation import (
    SECOND_NS,
    SloAnnouncementSchedule,
    SloProbeRequest,
    SloProbeSecond,
    evaluate_second,
)
from chaos.fleet.wiring import read_wiring, wiring_path
from engine.core.paths import DataPaths
from engine.observe.fleet.manifest import Slo, read_manifest

GRACE_NS = 50_000_000
"""Extra wait after the latency deadline of a second's last request, before the second is evaluated."""


class ShopSloProbe:
    """Sends five test requests per second to the shop, and checks each second's results against the SLO."""

    def __init__(self, customer: Customer, slo: Slo, log: Path) -> None:
        """Store the simulated customer that sends the test requests, the SLO and the log for the results."""
        self._customer = customer
        self._slo = slo
        self._log = log.open("ab", buffering=0)
        self._colours = SloAnnouncementSchedule(slo.subject, time.time_ns() // 1_000_000)
        self._open: deque[tuple[int, list[SloProbeRequest]]] = deque()
        self._in_flight: set[asyncio.Task[None]] = set()

    async def run(self, presence: TrafficSwitch, announcer: ProbeAnnouncer) -> None:
        """Probe while traffic is switched on, until stdin closes."""
        loop = asyncio.get_running_loop()
        first_s = loop.time()
        number = 0
        while not presence.over.is_set():
            visit = probe_visit(number)
            number += 1
            delay_s = first_s + visit.after_s - loop.time()
            if delay_s > 0:
                await asyncio.sleep(delay_s)
            if presence.here:
                self._send(visit, int((first_s + visit.after_s) * 1e9), int(first_s * 1e9))
            for second in self._judged(time.monotonic_ns()):
                self._log.write(msgspec.json.encode(second) + b"\n")
                probed = self._colours.step(second)
                if probed is not None:
                    announcer.announce(probed)

    def _send(self, visit: CustomerVisit, meant_ns: int, first_ns: int) -> None:
        began_ns = meant_ns - (meant_ns - first_ns) % SECOND_NS
        if not self._open or self._open[-1][0] != began_ns:
            self._open.append((began_ns, []))
        probe_request = SloProbeRequest(meant_ns)
        self._open[-1][1].append(probe_request)
        task = asyncio.ensure_future(self._visit(visit, probe_request))
        self._in_flight.add(task)
        task.add_done_callback(self._in_flight.discard)

    async def _visit(self, visit: CustomerVisit, probe_request: SloProbeRequest) -> None:
        probe_request.good = await self._customer.visit(visit)
        probe_request.ended_ns = time.monotonic_ns()

    def _judged(self, now_ns: int) -> list[SloProbeSecond]:
        """Return the SLO result of each one-second interval whose requests have all finished or timed out."""
        latency_ms = self._slo.latency_ms
        seconds = []
        while self._open:
            began_ns, requests = self._open[0]
            over_ns = began_ns + SECOND_NS
            settled = all(request.ended_ns for request in requests) and now_ns >= over_ns
            if not settled and now_ns < over_ns + latency_ms * 1_000_000 + GRACE_NS:
                break
            self._open.popleft()
            unix_ms = (time.time_ns() - (now_ns - began_ns)) // 1_000_000
            seconds.append(evaluate_second(began_ns, unix_ms, requests, latency_ms))
        return seconds


async def serve(paths: DataPaths, seed: int, ready_fd: int) -> None:
    """Run the probe until stdin closes."""
    wiring = read_wiring(wiring_path(paths.fleet))
    slo = read_manifest(paths.manifest).slo
    customer = Customer(wiring, paths.fleet / "orders-probe.log", seed)
    presence = TrafficSwitch()
    probe = ShopSloProbe(customer, slo, paths.probe_log)
    announcer = ProbeAnnouncer(paths)
    tasks = [
        asyncio.ensure_future(customer.settle(presence)),
        asyncio.ensure_future(announcer.run()),
    ]
    os.write(ready_fd, b"\n")
    os.close(ready_fd)
    try:
        await probe.run(presence, announcer)
    finally:
        for task in tasks:
            task.cancel()
        await asyncio.gather(*tasks, return_exceptions=True)
        await announcer.close()
        await customer.close()


def main() -> None:
    """Run the SLO probe against an instance's demo shop."""
    parser = argparse.ArgumentParser(description=main.__doc__)
    parser.add_argument(
        "--data-dir",
        type=Path,
        required=True,
        help="read and write the demo's files in this Incident Commander data directory",
    )
    parser.add_argument(
        "--seed",
        type=int,
        required=True,
        help="seed the generator of the probe's random request IDs with this number",
    )
    parser.add_argument(
        "--ready-fd",
        type=int,
        required=True,
        help="write one byte to this file descriptor once the probe has started",
    )
    given = parser.parse_args()
    asyncio.run(serve(DataPaths(given.data_dir), given.seed, given.ready_fd))


if __name__ == "__main__":
    main()
