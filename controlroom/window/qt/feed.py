"""The engine connection in a background thread, with queues that the GUI drains at its own pace."""

import asyncio
import contextlib
import threading
from collections import deque

from engine.stream.connection import (
    Answered,
    Connected,
    Happened,
    LinkEvent,
    Received,
    Waiting,
)
from engine.stream.link import NotConnected, Wish
from engine.stream.local_instances import Place
from engine.stream.remote import Afar
from engine.stream.wire import Command, Lane, Reply

NEWEST = 3
"""Maximum number of snapshots queued for the next frame. Only the newest are kept."""
MAX_HAPPENED = 512
"""Maximum number of queued batches of trace events. Dropped batches are counted."""
WISH = Wish(hz=20, lanes=(Lane.TRACE,))
STOP_WITHIN_S = 3.0


class Feed:
    """Runs an engine connection in a daemon thread and queues its events until ``take`` is called."""

    def __init__(self, place: Place | Afar) -> None:
        """Prepare the feed, which ``start`` starts."""
        self._place = place
        self._snapshots: deque[Received] = deque(maxlen=NEWEST)
        self._others: deque[LinkEvent] = deque(maxlen=MAX_HAPPENED)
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
        self._ready.wait(STOP_WITHIN_S)

    def stop(self) -> None:
        """Stop the thread and wait for it to exit."""
        if self._thread is None:
            return
        loop, work = self._loop, self._work
        if loop is not None and work is not None and not loop.is_closed():
            loop.call_soon_threadsafe(work.cancel)
        self._thread.join(STOP_WITHIN_S)
        self._thread = None

    def take(self) -> tuple[list[Received], list[LinkEvent]]:
        """Return and clear the queued states and the other queued events, each in order of arrival."""
        states = [self._snapshots.popleft() for _ in range(len(self._snapshots))]
        others = [self._others.popleft() for _ in range(len(self._others))]
        return states, others

    def send(self, command: Command) -> None:
        """Send a command asynchronously. The engine's reply or the send error arrives via ``take``."""
        loop = self._loop
        if loop is None or loop.is_closed():
            self._others.append(Answered(Reply(command.id, accepted=False, reason=_DOWN)))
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
        self._link = self._place.link(self._happened, WISH)
        self._work = asyncio.ensure_future(self._link.run())
        self._ready.set()
        with contextlib.suppress(asyncio.CancelledError):
            await self._work

    async def _send(self, command: Command) -> None:
        try:
            await self._link.send(command)
        except NotConnected as error:
            self._others.append(Answered(Reply(command.id, accepted=False, reason=str(error))))

    def _happened(self, event: LinkEvent) -> None:
        match event:
            case Received():
                self._snapshots.append(event)
            case Connected() | Waiting() | Happened() | Answered():
                self.dropped += len(self._others) == MAX_HAPPENED
                self._others.append(event)


_DOWN = "not connected: the command was not sent"
