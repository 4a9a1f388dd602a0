"""Monitoring of one generated fault by an Incident Commander that is installed on the fleet's server.

Each fault gets an instance with a new data directory. An instance with a history would group the
fault with earlier incidents, suppress it as a repeat, and blame the undoing of the previous fault.
"""

import asyncio
import os
import shlex
import shutil
import time
from collections.abc import AsyncGenerator, Callable, Sequence
from contextlib import asynccontextmanager
from pathlib import Path

from msgspec.structs import replace

from lab.faults.scoring import Attempt, Monitoring
from lab.faults.server import require_fleet
from lab.harness import shell
from lab.harness.fleets import Fleet
from lab.harness.player import HarnessError
from lab.scorecard.installed_product import DATA_DIR
from lab.scorecard.product import COMMAND_TIMEOUT_S, Product
from lab.scorecard.visitors import Visitors

HOME = Path("~root", "live").expanduser()
"""The product's home directory. A fleet's ``/root`` shows the files of the machine's own instances."""
CONNECTED = HOME / "connected"
"""A copy of the settings and the data directory as ``connect`` wrote them."""
UNITS = "incident-commander.service incident-commander-actuator.service"
MIN_VISITS_PER_S = 3.0
"""The product needs 50 requests for a baseline, and must get them during the warm-up."""
READY_TIMEOUT_S = 90.0
WARM_UP_S = 15.0
MIN_UPTIME_S = 60.0
"""The product does not restart a service for this long after a manual start, which would hide harm."""
MAX_HOLD_S = 50.0
QUIET_S = 8.0
"""After a page or an action, the fault is held until the product has been silent for this long."""
MAX_REPORTS = 5
POLL_S = 0.25


class FreshInstallation(Product):
    """The product after ``connect --install`` on this server, without the data of earlier faults."""

    def __init__(self, known_problems: Sequence[str]) -> None:
        require_fleet()
        HOME.mkdir(exist_ok=True)
        os.environ["HOME"] = str(HOME)
        super().__init__(HOME, known_problems, data_dir=HOME / DATA_DIR)
        self._is_installed = CONNECTED.exists()

    @asynccontextmanager
    async def running(self) -> AsyncGenerator[None]:
        """Run the product within this context, and approve all its plans.

        Raises:
            HarnessError: the product could not be installed or started.
        """
        try:
            async with super().running():
                yield
        finally:
            await self._shell(f"systemctl stop {UNITS}")

    @property
    def why_not_ready(self) -> str:
        """The error to report if the swarm does not become ready."""
        return f"the engine was not ready after {READY_TIMEOUT_S:.0f} s"

    async def show(self, key: str) -> str:
        """Return the output of ``incident show``."""
        log = f"incident-{int(key.rpartition('#')[2])}.log"
        await self._run(log, "incident", "show", key, "--data-dir", str(self._data_dir))
        return (HOME / log).read_text()

    async def _connect(self) -> None:
        if not self._is_installed:
            await super()._connect()
            self._data_dir.mkdir(parents=True, exist_ok=True)
            shutil.copytree(self._data_dir, CONNECTED / "data")
            shutil.copy(self._settings, CONNECTED)
            return
        shutil.rmtree(self._data_dir)
        shutil.copytree(CONNECTED / "data", self._data_dir)
        shutil.copy(CONNECTED / self._settings.name, self._settings)

    async def _start(self) -> None:
        if self._is_installed:
            await self._shell(f"systemctl start {UNITS}")
        else:
            await self._run("connect.log", "connect", "--yes", "--install")

    async def _run(self, log_name: str, *arguments: str) -> None:
        try:
            await super()._run(log_name, *arguments)
        except HarnessError:  # The log disappears with the fleet.
            output = (HOME / log_name).read_text(errors="replace")[-1000:]
            raise HarnessError(f"`{shlex.join(arguments)}` failed: {output}") from None

    async def _shell(self, line: str) -> None:
        if objection := (await shell.run(line, HOME, COMMAND_TIMEOUT_S)).objection:
            raise HarnessError(f"`{line}`: {objection}")


async def monitor(
    fleet: Fleet,
    unit_started_at: float,
    inject: Callable[[], Attempt],
    inspect: Callable[[Attempt], Attempt],
) -> Attempt:
    """Start the product and the visitors, inject a fault, and record the product's response.

    The product has stopped when this returns, so it never sees how the fault is undone.

    Raises:
        HarnessError: the product could not be started or observed.
    """
    visitors = Visitors(replace(fleet, visits_per_s=max(fleet.visits_per_s, MIN_VISITS_PER_S)))
    product = FreshInstallation(fleet.known_problems)
    seen = product.observations
    async with asyncio.TaskGroup() as group:
        visiting = group.create_task(visitors.run())
        async with product.running():
            await product.await_ready(READY_TIMEOUT_S)
            await asyncio.sleep(max(WARM_UP_S, unit_started_at + MIN_UPTIME_S - time.time()))
            early = await asyncio.gather(*map(product.show, list(seen.incidents)[:MAX_REPORTS]))
            await product.resolve_incidents()
            start = time.time()
            attempt = await asyncio.to_thread(inject)
            if not attempt.failed_visits and seen.actions:  # The fix was quicker than the visits.
                failed = {it.journey: it.result for it in visitors.since(start) if it.failed}
                attempt = replace(attempt, failed_visits=failed)
            if attempt.failed_visits:
                await _hold(product, start, 0.0)
                attempt = await asyncio.to_thread(inspect, attempt)
                is_lasting = attempt.inspection is not None
                await _hold(product, start, QUIET_S if is_lasting else 0.0)
            keys = [it.key for it in seen.incidents.values() if it.opened_at >= start]
            reports = await asyncio.gather(*map(product.show, keys[:MAX_REPORTS]))
            product.require_running()
            actions = tuple(it for it in seen.actions if it.at >= start)
            monitoring = Monitoring(
                start,
                time.time(),
                tuple(
                    it
                    for it in seen.pushes
                    if it.at >= start and not seen.is_known_problem(it.headline)
                ),
                tuple(
                    it
                    for it in seen.notifications
                    if it.at >= start and not seen.is_known_problem(it.headline)
                ),
                tuple(reports),
                actions,
                is_fixed=bool(attempt.failed_visits and actions) and attempt.inspection is None,
                false_alarms=tuple(" ".join(it.partition("\n\n")[0].split()) for it in early),
            )
        visiting.cancel()
    return replace(attempt, monitoring=monitoring)


async def _hold(product: Product, start: float, quiet_s: float) -> None:
    """Wait until the product has responded and been silent for ``quiet_s``, or has used up its time."""
    seen = product.observations
    while (now := time.time()) < start + MAX_HOLD_S:
        responses = [it for it in (*seen.pages, *(it.at for it in seen.actions)) if it >= start]
        latest = max([start, *responses, *(it.at for it in seen.notifications)])
        is_waiting = all(it.is_escalated or not it.is_open for it in seen.incidents.values())
        if responses and is_waiting and now >= latest + quiet_s:
            return
        await asyncio.sleep(POLL_S)
