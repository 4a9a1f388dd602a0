"""One proxied connection: from the caller to the proxy, and from the proxy to the callee."""

import asyncio
import contextlib
import random
import socket
import struct
import time
from collections.abc import Callable
from typing import cast

from chaos.faults.toxics import (
    ConnectionEnd,
    ScheduledDelivery,
    ToxicDirection,
    ToxicPipeline,
    Toxics,
    no_toxics,
)
from chaos.fleet.wiring import LOOPBACK
from chaos.link_proxy.exchange import HttpExchangeTracker, LinkFailureReason, LinkRequestResult
from chaos.link_proxy.http1 import InvalidHttp
from chaos.link_proxy.metrics import ProxiedLink

CONNECT_TIMEOUT_S = 1.0
MAX_CONNECTIONS = 512
"""Maximum connections per link. Further ones are closed at once and counted as connect failures."""
MAX_EARLY_BYTES = 256 * 1024
"""Maximum data buffered from a caller while the connection to the callee is being opened."""
MAX_DELAYED_BYTES = 256 * 1024
"""Maximum data per direction that toxics may delay. Above it, reading from the sender pauses."""
NO_LINGERING = struct.pack("ii", 1, 0)
"""SO_LINGER value that makes closing a socket send a TCP reset."""

_chance = random.Random()


class CalleeConnection(asyncio.Protocol):
    """The proxy's connection to the callee."""

    def __init__(self, inward: CallerConnection) -> None:
        """Attach this connection to the caller's connection whose traffic it forwards."""
        self._inward = inward
        self._transport: asyncio.Transport | None = None

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        """Report to the caller's side that the callee has accepted the connection."""
        self._transport = cast(asyncio.Transport, transport)
        self._inward.connected(self._transport)

    def data_received(self, data: bytes) -> None:
        """Forward response data to the caller."""
        self._inward.pass_back(data)

    def eof_received(self) -> None:
        """Handle the callee closing its end, which also closes this connection."""
        self._inward.left(self._transport)

    def connection_lost(self, exc: Exception | None) -> None:
        """Handle the end of the connection, whichever side closed it."""
        self._inward.left(self._transport)

    def pause_writing(self) -> None:
        """Pause reading from the caller because the callee is reading slowly."""
        self._inward.pause()

    def resume_writing(self) -> None:
        """Resume reading from the caller because the callee has caught up."""
        self._inward.resume()


class CallerConnection(asyncio.Protocol):
    """A caller's connection to the proxy, which owns the matching connection to the callee."""

    def __init__(
        self, link: ProxiedLink, open_now: set[CallerConnection], toxics: Toxics | None = None
    ) -> None:
        """Create a proxied connection on a link between two services.

        The connection adds itself to the proxy's set of open connections. It keeps a reference to
        the link's network faults, which may change later.
        """
        self._toxics: Toxics = toxics if toxics is not None else no_toxics()
        self._link = link
        self._open = open_now
        self.exchange = HttpExchangeTracker() if link.http else None
        self._caller: asyncio.Transport | None = None
        self._callee: asyncio.Transport | None = None
        self._connecting: asyncio.Task[None] | None = None
        self._early = bytearray()
        self._over = False
        self._port: int | None = None
        """Port of the callee instance that received the last request."""
        self._pipelines = {stream: ToxicPipeline(_chance) for stream in ToxicDirection}
        self._in_flight = dict.fromkeys(ToxicDirection, 0)

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        """Accept a caller.

        On HTTP links, the callee is connected only when the first data arrives.
        """
        self._caller = cast(asyncio.Transport, transport)
        if len(self._open) >= MAX_CONNECTIONS:
            self._link.connect_failures += 1
            self._over = True
            self._caller.abort()
            return
        self._open.add(self)
        self.afflict()
        if not self._link.http:
            self._connect()

    def _connect(self) -> None:
        self._connecting = asyncio.ensure_future(self._connect_to_callee())

    async def _connect_to_callee(self) -> None:
        loop = asyncio.get_running_loop()
        try:
            async with asyncio.timeout(CONNECT_TIMEOUT_S):
                port = self._port or self._link.port
                await loop.create_connection(lambda: CalleeConnection(self), LOOPBACK, port)
        except TimeoutError:
            self._link.connect_failures += 1
            self.over(LinkFailureReason.TIMED_OUT)
        except OSError:
            self._link.connect_failures += 1
            self.over(LinkFailureReason.REFUSED)

    def connected(self, transport: asyncio.Transport) -> None:
        """Store the new connection to the callee and forward the data buffered so far."""
        self._link.connections += 1
        self._callee = transport
        if self._over:
            transport.abort()
        elif self._early:
            transport.write(bytes(self._early))
            self._early.clear()

    def data_received(self, data: bytes) -> None:
        """Count request data from the caller and forward it."""
        self._link.request_bytes += len(data)
        if self.exchange is not None:
            if self.exchange.reusable:
                self._choose()
            try:
                self.exchange.on_request_data(data, time.monotonic_ns())
            except InvalidHttp:
                self._link.count([LinkRequestResult(0.0, LinkFailureReason.GARBLED)])
                self.over(LinkFailureReason.GARBLED)
                return
        self._send(ToxicDirection.UPSTREAM, data, self._hand_on)

    def _choose(self) -> None:
        """Select the callee instance for the next request, in round-robin order."""
        port = self._link.next_port()
        if port != self._port and self._callee is not None:
            former, self._callee, self._connecting = self._callee, None, None
            former.close()
        self._port = port

    def _hand_on(self, data: bytes) -> None:
        """Write request data to the callee, or buffer it until the callee is connected."""
        if self._callee is not None:
            self._callee.write(data)
            return
        if self._over:
            return
        self._early += data
        if len(self._early) > MAX_EARLY_BYTES:
            self.over(LinkFailureReason.RESET)
        elif self._connecting is None:
            self._connect()

    def pass_back(self, data: bytes) -> None:
        """Send response data to the caller, applying any network faults on the link."""
        self._send(ToxicDirection.DOWNSTREAM, data, self._hand_back)

    def _hand_back(self, data: bytes) -> None:
        """Count response data and write it to the caller."""
        if self._over or self._caller is None:
            return
        self._link.bytes_answered += len(data)
        if self.exchange is not None:
            try:
                self._link.count(self.exchange.answered(data, time.monotonic_ns()))
            except InvalidHttp:
                self.over(LinkFailureReason.GARBLED)
                return
        self._caller.write(data)

    def left(self, transport: asyncio.Transport | None) -> None:
        """Handle the called service closing its connection to the proxy.

        The caller's connection is closed too, unless it is an idle HTTP connection that can be reused.
        """
        if transport is not self._callee:
            return
        if self._in_flight[ToxicDirection.DOWNSTREAM] and not self._over:
            # First deliver the delayed data that the callee sent before it closed.
            asyncio.get_running_loop().call_at(
                self._pipelines[ToxicDirection.DOWNSTREAM].last_s, self.left, transport
            )
            return
        if self.exchange is None or not self.exchange.reusable:
            self.over(LinkFailureReason.RESET)
            return
        self._callee = self._connecting = None
        self.resume()

    def connection_lost(self, exc: Exception | None) -> None:
        """Handle the caller disconnecting. Pending requests count as timed out."""
        self.over(LinkFailureReason.TIMED_OUT)

    def pause_writing(self) -> None:
        """Pause reading from the callee because the caller is reading slowly."""
        if self._callee is not None and not self._callee.is_closing():
            self._callee.pause_reading()

    def resume_writing(self) -> None:
        """Resume reading from the callee because the caller has caught up."""
        if self._callee is not None and not self._callee.is_closing():
            self._callee.resume_reading()

    def pause(self) -> None:
        """Pause reading from the caller."""
        if self._caller is not None and not self._caller.is_closing():
            self._caller.pause_reading()

    def resume(self) -> None:
        """Resume reading from the caller."""
        if self._caller is not None and not self._caller.is_closing():
            self._caller.resume_reading()

    def over(self, failure: LinkFailureReason) -> None:
        """Close the connections to both services, and count pending requests as failed for the given reason.

        Idempotent.
        """
        if self._over:
            return
        self._over = True
        self._open.discard(self)
        if self.exchange is not None:
            self._link.count(self.exchange.ended(time.monotonic_ns(), failure))
        for transport, stream in self._ends:
            if transport is not None:
                self._close(transport, stream)

    # --- toxics ---------------------------------------------------------------------------------

    @property
    def _ends(self) -> tuple[tuple[asyncio.Transport | None, ToxicDirection], ...]:
        """The transports to the caller and to the callee, each with the direction of the data written to it."""
        return (self._caller, ToxicDirection.DOWNSTREAM), (self._callee, ToxicDirection.UPSTREAM)

    def afflict(self) -> None:
        """Schedule the closes and resets that the link's network faults will cause on this connection.

        Called on connect and whenever the faults change.
        """
        now_s = asyncio.get_running_loop().time()
        for stream, pipeline in self._pipelines.items():
            toxics = self._toxics[stream]
            if pipeline.lost and not pipeline.concerning(toxics):
                # A removed toxic dropped bytes, so the rest of the stream is unusable.
                self.over(LinkFailureReason.RESET)
            for due in pipeline.began(toxics, now_s) if toxics else ():
                asyncio.get_running_loop().call_at(due.at_s, self._end, due, stream)

    def _send(self, stream: ToxicDirection, data: bytes, arrive: Callable[[bytes], None]) -> None:
        """Pass ``data`` to the given delivery callback, after applying any network faults on the link."""
        toxics = self._toxics[stream]
        if not toxics and not self._in_flight[stream]:
            arrive(data)
            return
        loop = asyncio.get_running_loop()
        for due in self._pipelines[stream].take(data, toxics, loop.time()):
            self._in_flight[stream] += len(due.data)
            loop.call_at(due.at_s, self._arrive, due, stream, arrive)
        if self._in_flight[stream] > MAX_DELAYED_BYTES:
            self._hold_up(stream, wait=True)

    def _arrive(
        self, due: ScheduledDelivery, stream: ToxicDirection, arrive: Callable[[bytes], None]
    ) -> None:
        held_up = self._in_flight[stream] > MAX_DELAYED_BYTES
        self._in_flight[stream] -= len(due.data)
        if due.end is not None:
            self._end(due, stream)
        elif due.data:
            arrive(due.data)
        if held_up and self._in_flight[stream] <= MAX_DELAYED_BYTES:
            self._hold_up(stream, wait=False)

    def _hold_up(self, stream: ToxicDirection, *, wait: bool) -> None:
        if stream is ToxicDirection.UPSTREAM:
            (self.pause if wait else self.resume)()
        else:
            (self.pause_writing if wait else self.resume_writing)()

    def _end(self, due: ScheduledDelivery, stream: ToxicDirection) -> None:
        """Close or reset the connection as a network fault scheduled, unless the fault was removed since."""
        if self._over or not self._pipelines[stream].concerning(self._toxics[stream]):
            return
        if due.end is ConnectionEnd.RESET:
            self.abort()
        else:
            self.over(LinkFailureReason.RESET)

    def abort(self) -> None:
        """Close both connections immediately with a TCP reset."""
        for transport, _ in self._ends:
            found = transport.get_extra_info("socket") if transport is not None else None
            if found is not None and transport is not None:
                with contextlib.suppress(OSError):
                    found.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, NO_LINGERING)
                transport.abort()
        self.over(LinkFailureReason.RESET)

    def _close(self, transport: asyncio.Transport, stream: ToxicDirection) -> None:
        """Close ``transport`` after its delayed data is delivered and any ``slow_close`` delay ends."""
        if not self._in_flight[stream] and not self._toxics[stream]:
            transport.close()
            return
        loop = asyncio.get_running_loop()
        pipeline = self._pipelines[stream]
        held_s = pipeline.closing_s(self._toxics[stream])
        loop.call_at(max(loop.time(), pipeline.last_s) + held_s, transport.close)
