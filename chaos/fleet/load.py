"""The load generator process: simulates customers who browse and buy at a given rate."""

import argparse
import asyncio
import os
import time
from pathlib import Path

import msgspec

from chaos.fleet.customers import Customer, TrafficSwitch
from chaos.fleet.schedule import CustomerVisit, generate_visits
from chaos.fleet.wiring import read_wiring, wiring_path
from engine.core.paths import DataPaths

CHECKOUT_PERMILLE = 400
MAX_IN_FLIGHT = 400
"""Maximum number of concurrent visits. Further visits are not sent and count as failed."""


class LoadSecond(msgspec.Struct):
    """The load generator's request counts and latencies for one second, as one line of its log."""

    monotonic_ns: int
    good: int = 0
    bad: int = 0
    p50_ms: int = 0
    p95_ms: int = 0
    unsure: int = 0
    given_up: int = 0


class ShopLoadGenerator:
    """Sends customer visits and logs a summary for each second."""

    def __init__(self, customer: Customer, log: Path) -> None:
        """Store the simulated customer that sends the requests, and the log for per-second summaries."""
        self._customer = customer
        self._log = log.open("ab", buffering=0)
        self._took_ms: list[int] = []
        self._second = LoadSecond(time.monotonic_ns())
        self._in_flight: set[asyncio.Task[None]] = set()

    async def run(
        self,
        presence: TrafficSwitch,
        rate: float,
        seed: int,
        name: str = "load",
        buying: int = CHECKOUT_PERMILLE,
    ) -> None:
        """Send visits on schedule while traffic is switched on, until stdin closes."""
        schedule = generate_visits(name, rate, buying, seed)
        loop = asyncio.get_running_loop()
        first_s = loop.time()
        while not presence.over.is_set():
            visit = next(schedule)
            delay_s = first_s + visit.after_s - loop.time()
            if delay_s > 0:
                await asyncio.sleep(delay_s)
            if presence.here:
                self._send(visit, first_s + visit.after_s)
            self._close_second()

    def _send(self, visit: CustomerVisit, meant_s: float) -> None:
        if len(self._in_flight) >= MAX_IN_FLIGHT:
            self._second.bad += 1
            return
        task = asyncio.ensure_future(self._visit(visit, meant_s))
        self._in_flight.add(task)
        task.add_done_callback(self._in_flight.discard)

    async def _visit(self, visit: CustomerVisit, meant_s: float) -> None:
        good = await self._customer.visit(visit)
        self._took_ms.append(int(1000 * (asyncio.get_running_loop().time() - meant_s)))
        if good:
            self._second.good += 1
        else:
            self._second.bad += 1

    def _close_second(self) -> None:
        now_ns = time.monotonic_ns()
        if now_ns - self._second.monotonic_ns < 1_000_000_000:
            return
        took = sorted(self._took_ms)
        if took:
            self._second.p50_ms = took[len(took) // 2]
            self._second.p95_ms = took[len(took) * 95 // 100]
        self._second.unsure = self._customer.unsure
        self._second.given_up = self._customer.given_up
        self._log.write(msgspec.json.encode(self._second) + b"\n")
        self._took_ms.clear()
        self._second = LoadSecond(now_ns)


async def serve(
    paths: DataPaths,
    rate: float,
    seed: int,
    ready_fd: int,
    name: str = "load",
    buying: int = CHECKOUT_PERMILLE,
) -> None:
    """Generate load until stdin closes."""
    wiring = read_wiring(wiring_path(paths.fleet))
    customer = Customer(wiring, paths.fleet / f"orders-{name}.log", seed)
    presence = TrafficSwitch()
    load = ShopLoadGenerator(customer, paths.fleet / f"{name}.log")
    settling = asyncio.ensure_future(customer.settle(presence))
    os.write(ready_fd, b"\n")
    os.close(ready_fd)
    try:
        await load.run(presence, rate, seed, name, buying)
    finally:
        settling.cancel()
        await customer.close()


def main() -> None:
    """Send customer traffic to an instance's demo shop."""
    parser = argparse.ArgumentParser(description=main.__doc__)
    parser.add_argument(
        "--data-dir",
        type=Path,
        required=True,
        help="read and write the demo's files in this Incident Commander data directory",
    )
    parser.add_argument(
        "--rate", type=float, required=True, help="simulate this many customers per second"
    )
    parser.add_argument(
        "--seed",
        type=int,
        required=True,
        help="seed the random behaviour of the demo shop's simulated customers with this number",
    )
    parser.add_argument(
        "--name",
        default="load",
        help="label the simulated customers' orders and log lines with this name (default: load)",
    )
    parser.add_argument(
        "--buying",
        type=int,
        default=CHECKOUT_PERMILLE,
        help="let this many of every 1,000 simulated customers place an order (default: "
        f"{CHECKOUT_PERMILLE})",
    )
    parser.add_argument(
        "--ready-fd",
        type=int,
        required=True,
        help="write one byte to this file descriptor once the load generator has started",
    )
    given = parser.parse_args()
    paths = DataPaths(given.data_dir)
    customers = given.rate, given.seed, given.ready_fd, given.name, given.buying
    asyncio.run(serve(paths, *customers))


if __name__ == "__main__":
    main()
