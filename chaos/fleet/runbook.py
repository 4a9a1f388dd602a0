"""The ``runbook`` repair strategy: a fixed script that drills compare the agents with.

A liveness supervisor restarts dead services. If the SLO probe still fails enough to page someone,
the newest release is rolled back. If the failure continues, the stateless services are restarted
one by one, starting with the deepest in the call graph. After each step the script waits ten
seconds to see whether it helped. It does no diagnosis and asks for no approval.
"""

import asyncio
from collections.abc import Callable, Sequence

from chaos.fleet.service_manager import ShopServiceManager
from chaos.fleet.slo_evaluation import SloProbeSecond, read_probe_log
from engine.core.clock import Clock
from engine.core.paths import DataPaths
from engine.core.types import RestartService, RollBack, ServiceName
from engine.observe.fleet.manifest import FleetStatus, Manifest, ServiceStatus

EVERY_S = 1.0
WINDOW_SECONDS = 10
PAGE_THRESHOLD_SECONDS = 5
"""Number of red seconds in the last ten that triggers a page.

This burn rate would exhaust any monthly error budget, and is more than a single blip.
"""
RECENT_MS = 15 * 60_000
"""A release older than this is not considered the cause of a current failure."""


def deepest_first(manifest: Manifest) -> tuple[ServiceName, ...]:
    """Return the stateless services, those with the most upstream callers first."""
    stateless = [spec.name for spec in manifest.service if not spec.stateful]
    return tuple(sorted(stateless, key=lambda name: -len(manifest.callers_of(name))))


class ScriptedRunbook:
    """Selects the next runbook step from the probe's results and the fleet's status. No I/O."""

    def __init__(self, services: Sequence[ServiceName]) -> None:
        """Store ``services``, the order in which services are restarted once no rollback is left to try."""
        self._services = services
        self._restarts = 0
        self._rolled_back: set[ServiceName] = set()
        self._since_ns = 0

    def step(
        self, seconds: Sequence[SloProbeSecond], status: FleetStatus, now_ms: int
    ) -> RollBack | RestartService | None:
        """Return the runbook's next rollback or restart, given the SLO probe's per-second results.

        Return None if the probe's failures would not page anyone.
        """
        fresh = [second for second in seconds if second.monotonic_ns > self._since_ns][
            -WINDOW_SECONDS:
        ]
        if (
            len(fresh) < WINDOW_SECONDS
            or sum(not second.green for second in fresh) < PAGE_THRESHOLD_SECONDS
        ):
            return None
        # Judge this step only by probe results that come after it.
        self._since_ns = fresh[-1].monotonic_ns
        return self._roll_back(status, now_ms) or self._restart(status)

    def _roll_back(self, status: FleetStatus, now_ms: int) -> RollBack | None:
        def went_live_ms(service: ServiceStatus) -> int:
            return service.changes[-1].live_since_ms

        changed = [
            service
            for service in status.services
            if len(service.changes) > 1
            and service.name not in self._rolled_back
            and now_ms - went_live_ms(service) <= RECENT_MS
        ]
        newest = max(changed, key=went_live_ms, default=None)
        if newest is None or newest.process_instance is None:
            return None
        self._rolled_back.add(newest.name)
        return RollBack(newest.name, newest.process_instance, newest.changes[-2].release)

    def _restart(self, status: FleetStatus) -> RestartService | None:
        runs = {service.name: service.process_instance for service in status.services}
        if not self._services:
            return None
        name = self._services[self._restarts % len(self._services)]
        self._restarts += 1
        process_instance = runs.get(name)
        return None if process_instance is None else RestartService(name, process_instance)


class RunbookResponder:
    """Executes the scripted runbook while it is enabled."""

    def __init__(
        self,
        floor: ShopServiceManager,
        paths: DataPaths,
        manifest: Manifest,
        clock: Clock,
        note: Callable[[RestartService | RollBack], None] | None = None,
    ) -> None:
        """Prepare to run the scripted runbook on the demo shop's services, initially disabled.

        The runbook reacts to the SLO probe's log in the data directory. Each executed action is
        reported to the given callback.
        """
        self._floor = floor
        self._probe_log = paths.probe_log
        self._services = deepest_first(manifest)
        self._clock = clock
        self._note = note
        self._runbook: ScriptedRunbook | None = None
        self.steps = 0
        """Number of steps executed."""

    def follow(self, on: bool) -> None:
        """Enable or disable the scripted runbook. When enabled, it starts again from the first step."""
        self._runbook = ScriptedRunbook(self._services) if on else None

    async def watch(self) -> None:
        """Evaluate the runbook every second until cancelled."""
        while True:
            await asyncio.sleep(EVERY_S)
            if self._runbook is not None:
                await self._check_runbook(self._runbook)

    async def _check_runbook(self, runbook: ScriptedRunbook) -> None:
        try:
            seconds = read_probe_log(self._probe_log.read_bytes())
        except FileNotFoundError:
            return
        action = runbook.step(seconds, self._floor.status(), self._clock.unix_ms())
        slot = self._floor.slot(action.service) if action is not None else None
        if action is None or slot is None:
            return
        try:
            if isinstance(action, RollBack):
                done = await self._floor.deploy(slot, action.to_release, action.process_instance)
            else:
                done = await self._floor.restart(slot, action.process_instance)
        except OSError:
            return  # The fleet is stopping or the process failed to start. Continue with the next step.
        if done is not None:
            self.steps += 1
            if self._note is not None:
                self._note(action)
