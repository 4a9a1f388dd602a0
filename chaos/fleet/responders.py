"""The simple repair strategies with which drills compare the agents.

All of them are off unless a drill enables one.
"""

import asyncio
from collections import deque

from chaos.fleet.fault_requests import FleetResponder, Intervention
from chaos.fleet.liveness import LivenessSupervisor
from chaos.fleet.rulebook_responder import RulebookResponder
from chaos.fleet.runbook import RunbookResponder
from chaos.fleet.service_manager import ShopServiceManager
from engine.consensus.cluster.action_catalogue import tag_of
from engine.core.clock import Clock
from engine.core.paths import DataPaths
from engine.core.types import Repair
from engine.observe.fleet.manifest import Manifest

MAX_RECORDED_ACTIONS = 256
"""Enough actions for a whole drill, and few enough to keep replies short after a day of running."""


class BaselineResponders:
    """The three simple repair strategies that drills compare the agents with.

    They are a liveness supervisor, a scripted runbook and a fixed list of rules.
    """

    def __init__(
        self, floor: ShopServiceManager, paths: DataPaths, manifest: Manifest, clock: Clock
    ) -> None:
        """Create the simple repair strategies for the demo shop's services, all disabled."""
        self._clock = clock
        self._done: deque[Intervention] = deque(maxlen=MAX_RECORDED_ACTIONS)
        self._liveness = LivenessSupervisor(floor, self._note)
        self._runbook = RunbookResponder(floor, paths, manifest, clock, self._note)
        self._rulebook = RulebookResponder(floor, paths, manifest, clock, self._note)

    def let(self, responder: FleetResponder) -> None:
        """Enable the repair strategy named ``responder`` and disable the others.

        The ``runbook`` strategy also enables the liveness supervisor.
        """
        self._liveness.on = responder in ("restart", "runbook")
        self._runbook.follow(responder == "runbook")
        self._rulebook.follow(responder == "rulebook")

    @property
    def interventions(self) -> tuple[Intervention, ...]:
        """The recent actions of all repair strategies, oldest first."""
        return tuple(self._done)

    def _note(self, action: Repair) -> None:
        now_ns = self._clock.monotonic_ns()
        self._done.append(Intervention(tag_of(action), action.service, now_ns))

    async def watch(self) -> None:
        """Run the monitoring loops of all repair strategies until cancelled."""
        await asyncio.gather(self._liveness.watch(), self._runbook.watch(), self._rulebook.watch())
