"""The engine connection in a background thread, with queues that the GUI drains at its own pace."""

import asyncio
import contextlib
import threading
from collections import deque

from engine.stream.connection import (
    Connected,
    EventsReceived,
    LinkEvent,
    ReconnectPending,
    ReplyReceived,
    StateReceived,
)
from engine.stream.link import NotConnected, StreamSubscription
from engine.stream.local_instances import EngineLocator
from engine.stream.remote import RemoteEngine
from engine.stream.wire import CommandReply, Lane, SignedCommand

MAX_PENDING_SNAPSHOTS = 3
"""Maximum number of snapshots queued for the next frame. Only the newest are kept."""
MAX_PENDING_EVENTS = 512
"""Maximum number of queued batches of trace events. Dropped batches are counted."""
SUBSCRIPTION = StreamSubscription(hz=20, lanes=(Lane.TRACE,))
STOP_TIMEOUT_S = 3.0


class Feed:
    """Runs an engine connection in a daemon thread and queues its events until ``take`` is called."""

    def __init__(self, engine: EngineLocator | RemoteEngine) -> None:
        """Prepare the connection to the given engine. Call ``start`` to connect."""
        self._locator = engine
        self._snapshots: deque[StateReceived] = deque(maxlen=MAX_PENDING_SNAPSHOTS)
        self._others: deque[LinkEvent] = deque(maxlen=MAX_PENDING_EVENTS)
        self._loop: asyncio.AbstractEventLoop | None = None
        self._work: asyncio.Task[None] | None = None
        self._ready = threading.Event()
        self._thread: threading.Thread | None = None
        self.dropped = 0
        """Number of message batches dropped because the window was too slow."""
        self.failure = ""
        """The error that ended the thread, or an empty string if there was none."""

    @property
    def running(self) -> bool:
        """Whether the thread is alive."""
        return self._thread is not None and self._thread.is_alive()

    def start(self) -> None:
        """Start the thread and connect to the engine."""
        self._thread = threading.Thread(target=self._run, name="window feed", daemon=True)
        self._thread.start()
        self._ready.wait(STOP_TIMEOUT_S)

    def stop(self) -> None:
        """Stop the thread and wait for it to exit."""
        if self._thread is None:
            return
        loop, work = self._loop, self._work
        if loop is not None and work is not None and not loop.is_closed():
            loop.call_soon_threadsafe(work.cancel)
        self._thread.join(STOP_TIMEOUT_S)
        self._thread = None

    def take(self) -> tuple[list[StateReceived], list[LinkEvent]]:
        """Return and clear two queues: the engine's state updates, and all other connection events.

        Each list is in order of arrival.
        """
        states = [self._snapshots.popleft() for _ in range(len(self._snapshots))]
        others = [self._others.popleft() for _ in range(len(self._others))]
        return states, others

    def send(self, command: SignedCommand) -> None:
        """Send a command asynchronously. The engine's reply or the send error arrives via ``take``."""
        loop = self._loop
        if loop is None or loop.is_closed():
            self._others.append(
                ReplyReceived(CommandReply(command.id, accepted=False, reason=_DOWN))
            )
            return
        asyncio.run_coroutine_threadsafe(self._send(command), loop)

    # --- background thread ------------------------------------------------------------------------

    def _run(self) -> None:
        try:
            asyncio.run(self._follow())
        except Exception as error:  # Report a bug instead of letting the thread die silently.
            self.failure = f"{type(error).__name__}: {error}"
            self._ready.set()

    async def _follow(self) -> None:
        self._loop = asyncio.get_running_loop()
        self._link = self._locator.link(self._happened, SUBSCRIPTION)
        self._work = asyncio.ensure_future(self._link.run())
        self._ready.set()
        with contextlib.suppress(asyncio.CancelledError):
            await self._work

    async def _send(self, command: SignedCommand) -> None:
        try:
            await self._link.send(command)
        except NotConnected as error:
            self._others.append(
                ReplyReceived(CommandReply(command.id, accepted=False, reason=str(error)))
            )

    def _happened(self, event: LinkEvent) -> None:
        match event:
            case StateReceived():
                self._snapshots.append(event)
            case Connected() | ReconnectPending() | EventsReceived() | ReplyReceived():
                self.dropped += len(self._others) == MAX_PENDING_EVENTS
                self._others.append(event)


_DOWN = "not connected: the command was not sent"
