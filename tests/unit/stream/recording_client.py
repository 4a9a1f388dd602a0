"""A test client that runs a link and records what the link reports."""

import asyncio
import random
from collections.abc import Callable
from typing import TYPE_CHECKING

from engine.core.clock import SystemClock
from engine.stream.connection import EventsReceived, LinkEvent, ReconnectPending, StateReceived
from engine.stream.link import ConnectionTarget, StreamLink, StreamSubscription

if TYPE_CHECKING:
    from engine.stream.state import ScreenState
    from engine.stream.wire import LaneEvent

TOKEN = "t" * 43


class RecordingClient:
    """A test client that runs a link and keeps the last state, the events and the reconnect reasons."""

    def __init__(
        self, find: Callable[[], ConnectionTarget], subscription: StreamSubscription | None = None
    ) -> None:
        self.state: ScreenState | None = None
        self.received = 0
        self.lane_events: list[LaneEvent] = []
        self.lost = 0
        self.reasons: list[str] = []
        self.link = StreamLink(find, self._take, SystemClock(), random.Random(1), subscription)

    def _take(self, event: LinkEvent) -> None:
        match event:
            case StateReceived(snapshot):
                self.state = snapshot.state
                self.received += 1
            case EventsReceived(events, lost):
                self.lane_events += events
                self.lost += lost
            case ReconnectPending(reason):
                self.reasons.append(reason)
            case _:
                pass

    async def __aenter__(self) -> RecordingClient:
        self._task = asyncio.create_task(self.link.run())
        return self

    async def __aexit__(self, *_: object) -> None:
        self._task.cancel()
        await asyncio.gather(self._task, return_exceptions=True)
