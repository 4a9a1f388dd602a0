"""Delivery of state updates to all UI clients, which are grouped by update rate.

Each frame is encoded once, and a slow client never delays the others.
"""

import asyncio
import time
from collections import deque
from collections.abc import Callable

import msgspec

from engine.stream.client import ConnectedClient
from engine.stream.frames import status_frame
from engine.stream.pace import PaceDecision
from engine.stream.publication import HEARTBEAT_S, NO_STATE, Cursor, Publication
from engine.stream.sending import SEND_BATCH, send_frame
from engine.stream.wire import RATE_CLASSES, RateStatus

YIELD_AFTER_S = 0.002
"""CPU time after which the fan-out yields to the event loop, which it shares with the engine."""
MAX_SHARED_GROUPS = 8
"""Maximum number of client groups per batch that get a shared frame on the fast path.

The clients of a group have the same encoding, lanes and cursor.
"""
PACE_CHECK_S = 0.5
"""Interval between rate checks of clients that are keeping up."""
SUSPENDED_AFTER_S = 3.0
"""A gap this long between two passes means that the server was stalled, not the clients."""
_TRY_AGAIN_LATER = 1013
"""The WebSocket close code "Try Again Later" (RFC 6455 registry)."""


class StreamCounters(msgspec.Struct):
    """Statistics of the stream server since it started."""

    sent: int = 0
    skipped: int = 0
    """Number of updates not sent to a client because it had not read the previous one."""
    snapshots: int = 0
    coalesced: int = 0
    """Number of a rate class's ticks skipped because serving it took more than half of its period."""
    demoted: int = 0
    evicted: int = 0
    malformed: int = 0
    unauthorised: int = 0
    refused: int = 0
    """Number of connections rejected for their host name or origin, or by a connection limit."""
    commands: int = 0
    flooded: int = 0
    """Number of messages and commands that exceeded a client's rate limit."""


class FanOut:
    """The connected UI clients, grouped by update rate, and the loop that sends their updates."""

    def __init__(self, publication: Publication, counters: StreamCounters) -> None:
        self._publication = publication
        self._counters = counters
        self._classes: dict[int, dict[ConnectedClient, None]] = {hz: {} for hz in RATE_CLASSES}
        self._due_s: dict[int, float] = dict.fromkeys(RATE_CLASSES, 0.0)
        self._checked_s: dict[int, float] = dict.fromkeys(RATE_CLASSES, 0.0)
        self._wake = asyncio.Event()
        self._lags: deque[float] = deque(maxlen=512)
        self.pass_us = 0.0
        """CPU time per client in the last pass, in microseconds."""

    def __len__(self) -> int:
        return sum(map(len, self._classes.values()))

    @property
    def lag_p99_s(self) -> float:
        """The 99th percentile of the event loop's lag over the recent ticks, in seconds."""
        lags = sorted(self._lags)
        return lags[int(len(lags) * 0.99)] if lags else 0.0

    @property
    def by_uring(self) -> bool:
        """Whether updates are sent with io_uring. Always False; kept because ``/metrics`` exports it."""
        return False

    @property
    def clients(self) -> list[ConnectedClient]:
        """All clients that receive updates."""
        return [client for members in self._classes.values() for client in members]

    @property
    def lag_ms(self) -> int:
        """The largest lag that any client reported in its latest acknowledgement."""
        return max((c.ack.lag_ms for c in self.clients if c.ack is not None), default=0)

    def wake(self) -> None:
        """Wake the send loop, because there is a new update or a client needs to catch up."""
        self._wake.set()

    def join(self, client: ConnectedClient) -> None:
        """Start sending state updates to ``client``, with the first update sent immediately."""
        self._classes[client.pace.hz][client] = None
        new = self._publication.commit(time.monotonic(), time.monotonic_ns())
        if client.drained:
            self._send(client)
        # Wake the loop only if needed, so that a burst of new clients does not cause one full pass
        # each.
        if new or not self._publication.is_current(client.cursor, client.lanes):
            self.wake()

    def catch_up(self, client: ConnectedClient) -> None:
        """Send the newest state now to a slow client that missed updates, if its write buffer is empty."""
        if client.skipped and client.drained:
            self._serve(client, time.monotonic())

    def leave(self, client: ConnectedClient) -> None:
        """Stop sending updates to ``client``."""
        for members in self._classes.values():
            members.pop(client, None)

    def abort_stalled(self) -> None:
        """Abort the connections that have unsent data, which would block the server's shutdown."""
        for members in self._classes.values():
            for client in members:
                if client.pending():
                    client.peer.transport.abort()

    # --- send loop --------------------------------------------------------------------------------

    async def run(self) -> None:
        """Send new updates to the clients, each at its update rate, until the task is cancelled."""
        before = time.monotonic()
        while True:
            try:
                async with asyncio.timeout(HEARTBEAT_S):
                    await self._wake.wait()
            except TimeoutError:
                pass
            self._wake.clear()
            inhabited = [hz for hz, members in self._classes.items() if members]
            if not inhabited:
                continue
            await self._sleep_until(min(self._due_s[hz] for hz in inhabited))
            now = time.monotonic()
            if now - before > SUSPENDED_AFTER_S:
                # This process or machine was suspended, so the clients' acknowledgements are still
                # unread.
                for client in self.clients:
                    client.pace.reset(now)
            before = now
            self._publication.commit(now, time.monotonic_ns())
            late = False
            for hz in inhabited:
                if self._due_s[hz] <= now + 0.001:
                    late |= await self._serve_class(hz, now)
                else:
                    late = True
            if late:
                self.wake()

    async def _sleep_until(self, due_s: float) -> None:
        delay = due_s - time.monotonic()
        if delay > 0:
            await asyncio.sleep(delay)
            self._lags.append(max(0.0, time.monotonic() - due_s))

    async def _serve_class(self, hz: int, now: float) -> bool:
        """Send the pending update to all clients whose rate is ``hz`` updates per second.

        Returns whether any of them is still behind.
        """
        members = list(self._classes[hz])
        is_check_due = now - self._checked_s[hz] > PACE_CHECK_S
        if is_check_due:
            self._checked_s[hz] = now
        left: list[ConnectedClient] = []
        late: list[ConnectedClient] = []

        def write_shared(part: list[ConnectedClient]) -> None:
            left.extend(self._write_shared(part))
            if is_check_due:
                self._judge(part, now)

        def serve(part: list[ConnectedClient]) -> None:
            late.extend(client for client in part if self._serve(client, now))

        busy_s = await _run_in_batches(members, write_shared)
        # Serve the slower clients last, so that they do not delay the others.
        busy_s += await _run_in_batches(left, serve)
        self.pass_us = busy_s / len(members) * 1e6 if members else 0.0
        period = 1 / hz
        delay_s = max(period, 2 * busy_s)
        self._counters.coalesced += int(delay_s / period) - 1
        # Schedule from the due time instead of from now, to keep the requested rate.
        self._due_s[hz] = max(self._due_s[hz] + delay_s, now + delay_s / 2)
        return bool(late)

    def _write_shared(self, members: list[ConnectedClient]) -> list[ConnectedClient]:
        """Send updates in bulk to groups of clients that need identical bytes.

        Returns the remaining clients, which must be served one by one.
        """
        left = members
        for _ in range(MAX_SHARED_GROUPS):
            first = next((client for client in left if client.quiet), None)
            if first is None:
                break
            left = self._write_alike(first, left)
        return left

    def _write_alike(
        self, first: ConnectedClient, members: list[ConnectedClient]
    ) -> list[ConnectedClient]:
        """Send one update to all clients that are at the same position in the stream as the given client.

        Returns the other clients. This is the hot path for nearly every client on every tick, so it
        checks only that a client has nothing buffered (``quiet``) and has the same cursor object.
        """
        base = first.cursor
        ready = [client for client in members if client.quiet and client.cursor is base]
        left: list[ConnectedClient] = []
        if len(ready) < len(members):
            left = [client for client in members if not (client.quiet and client.cursor is base)]
        if self._publication.is_current(base, first.lanes):
            return left
        frame, after = self._publication.bundle(first.form, first.lanes, base)
        taken = send_frame([client.descriptor for client in ready], frame)
        for client in ready:
            client.cursor = after
        if taken.count(len(frame)) < len(ready):
            left += self._not_served(ready, taken, frame, base)
        self._counters.sent += len(members) - len(left)
        return left

    @staticmethod
    def _not_served(
        clients: list[ConnectedClient], taken: list[int], frame: bytes, base: Cursor
    ) -> list[ConnectedClient]:
        """Handle the clients whose socket did not accept the whole frame.

        The caller passes the number of bytes written to each client. After a partial write, the
        rest of the frame is buffered. Clients that accepted nothing are returned, with their stream
        position reset to where it was before the frame.
        """
        left = []
        for client, count in zip(clients, taken, strict=True):
            if count < len(frame):
                client.quiet = False
                if count > 0:
                    client.peer.write(frame[count:])
                else:
                    # The socket is full or closed. The slow path finds out which.
                    client.cursor = base
                    left.append(client)
        return left

    def _judge(self, members: list[ConnectedClient], now: float) -> None:
        """Raise or lower the update rate of clients that have no unsent data.

        A client that has stopped acknowledging updates is slowed down. One that has kept up for a
        while is sped up again.
        """
        for client in members:
            if client.quiet:
                verdict = client.pace.drained(now)
                if verdict is not PaceDecision.KEEP:
                    self._reclass(client, verdict)

    def _serve(self, client: ConnectedClient, now: float) -> bool:
        """Update one client if it can accept a frame, and return whether it is still behind."""
        publication = self._publication
        if client.drained:
            verdict = client.pace.drained(now)
            if verdict is not PaceDecision.KEEP:
                self._reclass(client, verdict)
            self._send(client)
            return not publication.is_current(client.cursor, client.lanes)
        if client.gone:
            return False
        if client.cursor.seq != publication.current.seq or client.skipped:
            client.skipped += 1
            self._counters.skipped += 1
        verdict = client.pace.stalled(now)
        if verdict is PaceDecision.EVICT:
            self._evict(client)
        elif verdict is not PaceDecision.KEEP:
            self._reclass(client, verdict)
        return True

    def _send(self, client: ConnectedClient) -> None:
        if self._publication.is_current(client.cursor, client.lanes) and not client.skipped:
            return
        if client.skipped or client.cursor.seq == NO_STATE:
            self._counters.snapshots += 1
        frame, client.cursor = self._publication.bundle(
            client.form, client.lanes, client.cursor, client.skipped
        )
        client.skipped = 0
        if client.status is not None:
            epoch = self._publication.current.epoch
            frame = status_frame(client.form, epoch, client.status, time.monotonic_ns()) + frame
            client.status = None
        client.write(frame)
        self._counters.sent += 1

    def _reclass(self, client: ConnectedClient, verdict: PaceDecision) -> None:
        self.leave(client)
        self._classes[client.pace.hz][client] = None
        demoted = verdict is PaceDecision.DEMOTED
        self._counters.demoted += demoted
        client.quiet = False
        client.status = RateStatus(client.pace.hz, "too slow" if demoted else "caught up")

    def _evict(self, client: ConnectedClient) -> None:
        self._counters.evicted += 1
        self.leave(client)
        client.peer.close(_TRY_AGAIN_LATER, "too slow")


async def _run_in_batches(
    clients: list[ConnectedClient], serve: Callable[[list[ConnectedClient]], None]
) -> float:
    """Call ``serve`` on ``SEND_BATCH`` clients at a time, and return the CPU seconds that it used.

    Other tasks of the event loop may run between calls. Only the CPU time of ``serve`` counts, so
    that other load on the machine or the event loop does not lower the update rate.
    """
    busy_s = since_yield_s = 0.0
    for start in range(0, len(clients), SEND_BATCH):
        if since_yield_s > YIELD_AFTER_S:
            since_yield_s = 0.0
            await asyncio.sleep(0)
        began_s = time.thread_time()
        serve(clients[start : start + SEND_BATCH])
        took_s = time.thread_time() - began_s
        busy_s, since_yield_s = busy_s + took_s, since_yield_s + took_s
    return busy_s
