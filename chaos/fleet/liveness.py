"""The ``restart`` repair strategy: a plain liveness supervisor that drills compare the agents with.

It checks each service every half second and restarts one that has exited or failed three health
checks in a row. It does nothing else, and is off unless a drill enables it.
"""

import asyncio
from collections.abc import Callable

from chaos.fleet.service_manager import ShopServiceManager, ShopServiceSlot
from engine.core.types import RestartService

EVERY_S = 0.5
FAILURE_THRESHOLD = 3


class LivenessSupervisor:
    """Restarts dead or unhealthy services while it is enabled."""

    def __init__(
        self, floor: ShopServiceManager, note: Callable[[RestartService], None] | None = None
    ) -> None:
        """Create a supervisor that restarts the demo shop's failed services once ``on`` is set to True.

        The supervisor calls ``note`` for each restart.
        """
        self.on = False
        self.restarts = 0
        self._note = note
        self._floor = floor
        self._failed: dict[str, int] = {}

    async def watch(self) -> None:
        """Check all services every half second until cancelled."""
        while True:
            await asyncio.sleep(EVERY_S)
            if self.on:
                await asyncio.gather(
                    *(self._check_service(slot) for slot in self._floor.slots.values())
                )
            else:
                self._failed.clear()

    async def _check_service(self, slot: ShopServiceSlot) -> None:
        process_instance = slot.process_instance
        if slot.lock.locked() or process_instance is None:
            return
        dead = slot.run is None or not slot.run.alive
        is_healthy = await self._floor.healthy(slot) and not self._floor.instances.unhealthy(
            slot.spec.name
        )
        failed = 0 if is_healthy else self._failed.get(slot.spec.name, 0) + 1
        self._failed[slot.spec.name] = failed
        if not dead and failed < FAILURE_THRESHOLD:
            return
        self._failed[slot.spec.name] = 0
        try:
            if await self._floor.restart(slot, process_instance) is not None:
                self.restarts += 1
                if self._note is not None:
                    self._note(RestartService(slot.spec.name, process_instance))
        except OSError:
            # The fleet is stopping or the process failed to start. A later check retries.
            return
