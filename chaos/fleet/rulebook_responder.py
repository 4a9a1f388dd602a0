"""Runs the rule-based repair strategy on the live demo shop, as a comparison for the agents.

It has the shop's telemetry and acts on the shop directly, without a diagnosis or a vote.
"""

import asyncio
from collections.abc import Callable

from chaos.fleet.executor import ShopActionExecutor
from chaos.fleet.rulebook import Rulebook
from chaos.fleet.service_manager import ShopServiceManager
from engine.core.clock import Clock
from engine.core.paths import DataPaths
from engine.core.types import OutcomeKind, Repair
from engine.observe.fleet.manifest import Manifest, read_endpoints
from engine.observe.telemetry.sliding_window import SlidingWindow

EVERY_S = 1.0


class RulebookResponder:
    """Fixes the demo shop by following a fixed list of rules, while a drill has enabled it."""

    def __init__(
        self,
        floor: ShopServiceManager,
        paths: DataPaths,
        manifest: Manifest,
        clock: Clock,
        note: Callable[[Repair], None],
    ) -> None:
        """Prepare to fix the demo shop's services by fixed rules, initially disabled.

        Each executed action is reported to the given callback.
        """
        self._executor = ShopActionExecutor(floor)
        self._stores = floor.keeper
        self._paths, self._manifest, self._clock, self._note = paths, manifest, clock, note
        self._on = asyncio.Event()

    def follow(self, on: bool) -> None:
        """Enable or disable rule-based repair. When enabled, it starts again from the first rule."""
        self._stores.reads_blockers = on
        if on:
            self._on.set()
        else:
            self._on.clear()

    async def watch(self) -> None:
        """Evaluate the rules every second while enabled, until cancelled."""
        while True:
            await self._on.wait()
            await self._work()

    async def _work(self) -> None:
        from chaos.fleet.collector import Collector  # Only drills of this responder need it.

        window, rulebook = SlidingWindow(self._manifest), Rulebook(self._manifest)
        endpoints = read_endpoints(self._paths.endpoints)
        collector = Collector(endpoints, self._manifest, window, self._clock, phase_ms=0)
        async with asyncio.TaskGroup() as tasks:
            collecting = tasks.create_task(collector.run())
            while self._on.is_set():
                await asyncio.sleep(EVERY_S)
                action = rulebook.step(window, self._clock.unix_ms())
                if action is not None:
                    await self._act(action)
            collecting.cancel()

    async def _act(self, action: Repair) -> None:
        try:
            report = await self._executor.act(action)
        except OSError:
            return  # The fleet is stopping or the process failed to start. Continue with the next step.
        if report.outcome is not OutcomeKind.NOT_DONE:
            self._note(action)
