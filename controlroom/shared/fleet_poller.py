"""Concurrent polling of several engines, once a second each, keeping each one's latest state."""

import asyncio
from collections.abc import Callable, Sequence
from typing import NamedTuple

from controlroom.shared.fleets import EngineReachability, FleetRow, fleet_row, worst_first
from engine.stream.connection import Connected, LinkEvent, ReconnectPending, StateReceived
from engine.stream.link import StreamSubscription
from engine.stream.local_instances import EngineLocator
from engine.stream.remote import RemoteEngine
from engine.stream.state import ScreenState

SUBSCRIPTION = StreamSubscription(hz=1)
"""Subscription at the lowest update rate that an engine offers."""
FIND_EVERY_S = 2.0
MAX_FLEETS = 256
"""Maximum number of fleets polled. The number of omitted fleets is displayed."""


class FleetEndpoint(NamedTuple):
    """A fleet's name and the location of its engine."""

    key: str
    """Identifier that is unique among the fleets known on this machine."""
    name: str
    locator: EngineLocator | RemoteEngine


class _FleetState:
    """The latest state and the connection status of one fleet."""

    def __init__(self, fleet: FleetEndpoint, now_ms: int) -> None:
        self.fleet = fleet
        self.state = ScreenState()
        self.last_seen_ms = now_ms
        """Time of the last update or, before the first update, the time at which polling began."""
        self.why = ""
        """The reason why the engine is disconnected. Empty while it is connected."""
        self.following: asyncio.Task[None] | None = None
        self._drawn: tuple[ScreenState, EngineReachability] | None = None
        self._row: FleetRow | None = None

    def take(self, event: LinkEvent, now_ms: int) -> None:
        """Update the fleet's state or connection status from an event of its engine connection."""
        match event:
            case StateReceived(snapshot):
                self.state, self.last_seen_ms, self.why = snapshot.state, now_ms, ""
            case ReconnectPending(reason):
                self.why = reason
            case Connected():
                pass  # No state has arrived yet.
            case _:
                pass  # The poller subscribes to no event lanes and sends no commands.

    def row(self) -> FleetRow:
        """Return the fleet's overview row. The same object is returned until something changes."""
        row_inputs = (
            self.state,
            EngineReachability(self.last_seen_ms, self.why) if self.why else EngineReachability(),
        )
        if self._row is None or self._drawn is None or not _same(row_inputs, self._drawn):
            self._drawn = row_inputs
            self._row = fleet_row(self.fleet.key, self.fleet.name, *row_inputs)
        return self._row


def _same(
    one: tuple[ScreenState, EngineReachability], other: tuple[ScreenState, EngineReachability]
) -> bool:
    return one[0] is other[0] and one[1] == other[1]


class FleetPoller:
    """Poller that tracks all discoverable fleets while ``run`` is running.

    Args:
        find: Returns the current fleets. Called repeatedly, because instances start and stop.
        unix_ms: Clock for the displayed times.
    """

    def __init__(
        self, find: Callable[[], Sequence[FleetEndpoint]], unix_ms: Callable[[], int]
    ) -> None:
        self._find = find
        self._unix_ms = unix_ms
        self._seen: dict[str, _FleetState] = {}
        self._found: frozenset[str] = frozenset()
        """Keys of the fleets found by the latest discovery. All other fleets have stopped."""
        self.left_out = 0
        """Number of fleets that are not polled because of the limit ``MAX_FLEETS``."""

    def rows(self) -> list[FleetRow]:
        """Return the overview rows of all fleets, worst first."""
        return worst_first(seen.row() for seen in self._seen.values())

    def fleet(self, key: str) -> FleetEndpoint | None:
        """Return the fleet with this ``key``, or None if it is unknown."""
        seen = self._seen.get(key)
        return seen.fleet if seen is not None else None

    def forget(self, key: str) -> bool:
        """Stop tracking a fleet that has stopped. Returns False if it still exists or is unknown."""
        if key in self._found or key not in self._seen:
            return False
        if (following := self._seen.pop(key).following) is not None:
            following.cancel()
        return True

    async def run(self) -> None:
        """Discover and poll fleets until the task is cancelled."""
        try:
            while True:
                self.poll()
                await asyncio.sleep(FIND_EVERY_S)
        finally:
            tasks = [seen.following for seen in self._seen.values() if seen.following is not None]
            for task in tasks:
                task.cancel()
            await asyncio.gather(*tasks, return_exceptions=True)

    def poll(self) -> None:
        """Connect to newly discovered fleets.

        A fleet that disappears stays in the list, because the user needs to see that it is no
        longer monitored.
        """
        found = self._find()
        self._found = frozenset(fleet.key for fleet in found)
        for fleet in found:
            if fleet.key not in self._seen and len(self._seen) < MAX_FLEETS:
                self._seen[fleet.key] = _FleetState(fleet, self._unix_ms())
        self.left_out = sum(fleet.key not in self._seen for fleet in found)
        for seen in self._seen.values():
            if seen.following is None or seen.following.done():
                seen.following = asyncio.create_task(self._follow(seen), name=seen.fleet.name)

    async def _follow(self, seen: _FleetState) -> None:
        def take(event: LinkEvent) -> None:
            seen.take(event, self._unix_ms())

        try:
            await seen.fleet.locator.link(take, SUBSCRIPTION).run()
        except Exception as error:  # A bug that affects one engine must not hide the others.
            seen.why = f"the connection to the engine failed: {error!r}"
