"""Compares the instance that causes an incident with a healthy instance of the same service."""

import asyncio
from collections.abc import Awaitable, Callable, Iterator, Mapping

from engine.agents.diagnosis.scope import causes_of, scope_of
from engine.consensus.state_machine import IncidentStateMachine
from engine.consensus.state_machine.state import IncidentLifecycleState
from engine.core.clock import Clock
from engine.core.process.scheduler import next_tick
from engine.observe.changes.comparison import compare, describe_comparison
from engine.observe.changes.inventory import Inventory
from engine.observe.fleet.instances import ENGINE_NODE, instances_of, siblings_of
from engine.outputs.notify.message import to_plain_line
from engine.stream.inventories import from_answer
from engine.stream.queries import Diagnostics, InventoryQuery, QueryFailed
from engine.stream.state import Health, ServiceRow

TICK_S = 0.5
REFRESH_MS, SETTLED_MS = 10_000, 30_000
"""The parts are read again for a while, because an observer may see a change after the agents do."""
MAX_INSTANCES = 4
"""For each incident and tick, so that a large fleet's nodes are not all asked at once."""
MAX_TEXT_CHARS = 600


class InstanceComparer:
    """Keeps each open incident's comparisons as they were before a fix changed anything."""

    def __init__(
        self,
        state_machine: IncidentStateMachine,
        rows: Callable[[], Mapping[str, ServiceRow]],
        ask: Callable[[InventoryQuery], Awaitable[Diagnostics]],
        clock: Clock,
    ) -> None:
        """``rows`` returns the services' health, and ``ask`` puts a query to a service's machine."""
        self._state_machine, self._rows, self._ask, self._clock = state_machine, rows, ask, clock
        self._read_ms: dict[tuple[str, str], tuple[int, int]] = {}
        """By incident and instance, when it was first and last compared."""
        self._found: dict[tuple[str, str], tuple[str, str]] = {}
        """By incident and instance, the control and the text."""

    def texts(self) -> dict[tuple[str, str], str]:
        """Return the text for each open incident and instance, unless its control has failed too."""
        failing = {
            str(it.key): _failing(it) | causes_of(it) for it in self._state_machine.open_incidents
        }
        return {
            key: text
            for key, (control, text) in self._found.items()
            if key[0] in failing and control not in failing[key[0]]
        }

    async def run(self) -> None:
        """Compare instances while incidents are open, until cancelled."""
        while True:
            await self.update()
            await next_tick(TICK_S)

    async def update(self) -> None:
        """Make the comparisons that are due, and forget those of closed incidents."""
        incidents, now_ms = self._state_machine.open_incidents, self._clock.unix_ms()
        keys = {it.key for it in incidents}
        self._read_ms = {key: it for key, it in self._read_ms.items() if key[0] in keys}
        self._found = {key: it for key, it in self._found.items() if key[0] in keys}
        due = [
            self._compare(it, service, control, now_ms)
            for it in incidents
            for service, control in list(self._due(it, now_ms))[:MAX_INSTANCES]
        ]
        await asyncio.gather(*due)

    def _due(self, incident: IncidentLifecycleState, now_ms: int) -> Iterator[tuple[str, str]]:
        fleet, rows = self._state_machine.manifest, self._rows()
        causes, scope = causes_of(incident), scope_of(incident, fleet)
        # The first page can follow the diagnosis at once, so the comparison does not wait for it.
        for service in sorted(causes or {*scope.shows_at, *scope.suspects}):
            first_ms, last_ms = self._read_ms.get((incident.key, service), (now_ms, 0))
            is_due = now_ms - last_ms >= REFRESH_MS and now_ms - first_ms <= SETTLED_MS
            if is_due and not _is_being_fixed(incident):
                others = (
                    it
                    for it in siblings_of(fleet, service)
                    if it not in causes | _failing(incident)
                )
                healthy = (it for it in others if it in rows and rows[it].health is Health.OK)
                if control := next(healthy, None):
                    yield service, control

    async def _compare(
        self, incident: IncidentLifecycleState, service: str, control: str, now_ms: int
    ) -> None:
        key = (incident.key, service)
        self._read_ms[key] = (self._read_ms.get(key, (now_ms,))[0], now_ms)
        nodes = {
            str(it.name): it.node for it in instances_of(self._state_machine.manifest, service)
        }
        named = f"the healthy instance on {nodes.get(control) or ENGINE_NODE}"
        own, other = await asyncio.gather(self._read(service), self._read(control))
        if isinstance(own, str) or isinstance(other, str):
            text = f"Not compared with {named}: {own if isinstance(own, str) else other}."
            self._found.setdefault(key, (control, to_plain_line(text, MAX_TEXT_CHARS)))
        elif key not in self._found or not _is_being_fixed(incident):
            text = describe_comparison(compare(own, other), named)
            self._found[key] = (control, to_plain_line(text, MAX_TEXT_CHARS))

    async def _read(self, service: str) -> Inventory | str:
        try:
            return from_answer(await self._ask(InventoryQuery(service)))
        except QueryFailed as error:
            return str(error).rstrip(".")


def _failing(incident: IncidentLifecycleState) -> set[str]:
    """Return the services in which any agent has seen a symptom, even if their health checks pass."""
    return {it.signal.service for found in incident.witnesses.values() for it in found}


def _is_being_fixed(incident: IncidentLifecycleState) -> bool:
    return any(it.certificate is not None for it in incident.attempts)
