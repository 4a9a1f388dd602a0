"""Starts and stops the demo shop's simulated customer traffic: the load generator and SLO probe."""

import time
from pathlib import Path

import msgspec

from chaos.fleet.load import CHECKOUT_PERMILLE, LoadSecond
from chaos.fleet.process import ForkedShopProcess, fork_module
from engine.core.paths import DataPaths
from engine.core.process.fork_server import ForkServer

STOP_GRACE_S = 1.0
READY_TIMEOUT_S = 10.0


def load_log_paths(paths: DataPaths) -> tuple[Path, Path]:
    """Return the paths of the per-second logs of the normal load and of the extra load."""
    return paths.fleet / "load.log", paths.fleet / "crowd.log"


class ShopTrafficController:
    """Controls the load generator and SLO probe processes, which use the shop only as customers."""

    def __init__(self, paths: DataPaths, forks: ForkServer) -> None:
        """Set up the controller without starting any process."""
        self.paths = paths
        self._forks = forks
        self._runs: list[ForkedShopProcess] = []
        self._crowds: list[ForkedShopProcess] = []
        """The extra load generators.

        They keep settling their orders after their traffic has stopped.
        """
        self._crowded = False

    async def start(self, rate: float, seed: int) -> None:
        """Start the load generator and the probe. They send no traffic until ``come`` is called."""
        data_dir = ("--data-dir", str(self.paths.root))
        load = ("chaos.fleet.load", *data_dir, "--rate", str(rate), "--seed", str(seed))
        probe = ("chaos.fleet.probe", *data_dir, "--seed", str(seed + 1))
        for command in (load, probe):
            log_file = self.paths.fleet_logs / f"{command[0].rsplit('.', 1)[-1]}.out"
            self._runs.append(await fork_module(self._forks, command, log_file))

    async def ready(self, timeout_s: float) -> bool:
        """Wait up to ``timeout_s`` for each of the two processes. Return whether both are ready."""
        answers = [await run.ready(timeout_s) for run in self._runs]
        return all(answers)

    def come(self, on: bool) -> None:
        """Start or stop the customer traffic. Orders with an unknown outcome are retried either way."""
        for run in self._runs:
            run.send_line("come" if on else "stay")

    async def crowd(self, rate: int, buying: int = CHECKOUT_PERMILLE) -> None:
        """Set how many simulated customers per second are added on top of the normal load.

        ``buying`` is the number of customers per thousand who place an order.
        """
        for run in self._crowds:
            run.send_line("stay")
        self._crowded = rate > 0
        if not self._crowded:
            return
        number = str(len(self._crowds))
        data_dir = ("--data-dir", str(self.paths.root), "--rate", str(rate), "--seed", number)
        log_file = self.paths.fleet_logs / "crowd.out"
        who = ("--name", "crowd", "--buying", str(buying))
        command = ("chaos.fleet.load", *data_dir, *who)
        run = await fork_module(self._forks, command, log_file)
        self._crowds.append(run)
        if await run.ready(READY_TIMEOUT_S):
            run.send_line("come")

    def crowding(self) -> int:
        """Return how many requests were sent on top of the normal load in the last second.

        Failed requests are included.
        """
        if not self._crowded:
            return 0
        _, log = load_log_paths(self.paths)
        try:
            last = msgspec.json.decode(log.read_bytes().splitlines()[-1], type=LoadSecond)
        except OSError, IndexError, msgspec.DecodeError:
            return 0
        fresh = time.monotonic_ns() - last.monotonic_ns < 3_000_000_000
        return last.good + last.bad if fresh else 0

    @property
    def runs(self) -> tuple[ForkedShopProcess, ...]:
        """The load generator and SLO probe processes."""
        return tuple(self._runs)

    async def stop(self) -> None:
        """Stop the probe and all load generators."""
        for run in (*self._runs, *self._crowds):
            await run.stop(STOP_GRACE_S)
