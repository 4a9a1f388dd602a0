"""One server-side WebSocket connection: handshake, frame input and output, and deadlines.

The sans-I/O ``websockets.server`` implements the protocol, and this module moves bytes to and from
it. A connection has no task and no queue, and all input is handled as soon as it is read. Ten
thousand clients are therefore only ten thousand small objects.
"""

import asyncio
import ssl
from collections.abc import Sequence
from contextlib import suppress
from typing import Protocol

from websockets.exceptions import NegotiationError
from websockets.frames import Frame, Opcode
from websockets.http11 import Request, Response
from websockets.protocol import State
from websockets.server import ServerProtocol
from websockets.typing import Subprotocol

from engine.core.net.access import AccessScope, Grant
from engine.stream.frames import BINARY_OPCODE, TEXT_OPCODE, websocket_frame
from engine.stream.tls import Tls
from engine.stream.wire import BINARY, JSON, MAX_UPSTREAM_BYTES

HANDSHAKE_TIMEOUT_S = 5.0
"""Time within which a client must finish the TLS and WebSocket handshakes."""
CLOSE_TIMEOUT_S = 1.0
"""Time within which a client must complete the closing handshake."""
READ_BYTES = 512
"""Bytes read at once: up to 85 minimal frames or 1 ms of work, so no client blocks the loop longer."""
MAX_REASON_BYTES = 120
"""Maximum length in bytes of a close reason. A control frame holds 125 (RFC 6455, section 5.5)."""

_DATA = frozenset({Opcode.TEXT, Opcode.BINARY, Opcode.CONT})
_buffer = memoryview(bytearray(READ_BYTES))
"""Read buffer shared by all connections. Its content is processed before the next read."""


class PeerClient(Protocol):
    """The part of a client's state that its connection needs. The handler owns the rest."""

    quiet: bool
    """Whether frames can be written directly to the socket, because nothing else was written."""


class PeerHandler(Protocol):
    """The callbacks through which the server handles its connections."""

    def opened(self, peer: Peer) -> None:
        """Handle a new connection."""

    def admit(self, protocol: ServerProtocol, request: Request) -> Grant | Response:
        """Return the client's permissions, or an HTTP response to send instead of opening a WebSocket."""
        ...

    def greet(self, peer: Peer) -> None:
        """Send the greeting to a client that was just admitted."""

    def on_message(self, peer: Peer, data: bytes) -> None:
        """Handle one complete message from the client."""

    def drained(self, peer: Peer) -> None:
        """Handle the connection's write buffer becoming empty."""

    def may_send(self, peer: Peer) -> bool:
        """Check the client's rate limit for one frame, and close the connection if it is exceeded."""
        ...

    def closed(self, peer: Peer) -> None:
        """Handle a closed connection. Its file descriptor may be reused from now on."""


class _Handshake(ServerProtocol):
    """The ``websockets`` server protocol, with selection of the binary or the JSON subprotocol."""

    def select_subprotocol(self, subprotocols: Sequence[Subprotocol]) -> Subprotocol:
        """Return the first supported WebSocket subprotocol (binary or JSON) that the client offers.

        Other entries are skipped, such as the one in which a browser passes its token.
        """
        for name in subprotocols:
            if name in {BINARY, JSON}:
                return name
        raise NegotiationError(f"this engine supports the subprotocols {BINARY} and {JSON}")


class Peer(asyncio.BufferedProtocol):
    """One server-side connection. ``client`` is set once it has been admitted."""

    __slots__ = (
        "_deadline",
        "_ended",
        "_host",
        "_is_write_closed",
        "_pieces",
        "_protocol",
        "client",
        "grant",
        "tls",
        "transport",
    )

    transport: asyncio.Transport

    def __init__(self, host: PeerHandler, context: ssl.SSLContext | None) -> None:
        self._host = host
        self._protocol: ServerProtocol = _Handshake(max_size=MAX_UPSTREAM_BYTES)
        self._pieces: list[bytes] | None = None
        """The fragments of an incomplete message. The ``websockets`` library limits their total size."""
        self._deadline: asyncio.TimerHandle | None = None
        self._ended = False
        """Whether the server has started to close the connection and ignores further input."""
        self._is_write_closed = False
        """Whether the server has shut down its sending side of the connection."""
        self.tls = Tls(context) if context is not None else None
        self.grant = Grant(AccessScope.VIEWER)
        self.client: PeerClient | None = None

    # --- properties -------------------------------------------------------------------------------

    @property
    def form(self) -> str:
        """The subprotocol (binary or JSON) that the client selected."""
        return str(self._protocol.subprotocol)

    @property
    def writable(self) -> bool:
        """Whether the connection is open for sending messages."""
        return self._protocol.state is State.OPEN and not self.transport.is_closing()

    # --- called by the event loop -----------------------------------------------------------------

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        """Set up a new connection and start its handshake timeout."""
        assert isinstance(transport, asyncio.Transport)
        self.transport = transport
        transport.set_write_buffer_limits(high=0)  # Makes asyncio report an empty buffer.
        self.end_after(HANDSHAKE_TIMEOUT_S)
        self._host.opened(self)

    def get_buffer(self, sizehint: int) -> memoryview:
        """Return the shared read buffer."""
        return _buffer

    def buffer_updated(self, nbytes: int) -> None:
        """Process ``nbytes`` of received data, decrypting it first under TLS."""
        data = bytes(_buffer[:nbytes])
        if self.tls is not None:
            try:
                data = self.tls.opened(data)
            except ssl.SSLError:
                self._flush_tls(self.tls)
                self.transport.close()
                return
            self._flush_tls(self.tls)
        for start in range(0, len(data), READ_BYTES):
            self._receive(data[start : start + READ_BYTES])

    def _flush_tls(self, tls: Tls) -> None:
        """Send pending TLS handshake or alert data, unless the sending side is shut down."""
        if not self._is_write_closed:
            self.transport.write(tls.waiting())

    def resume_writing(self) -> None:
        """Notify the handler that the write buffer is empty."""
        self._host.drained(self)

    def eof_received(self) -> None:
        """Pass the client's EOF to the protocol. The transport then closes itself."""
        self._protocol.receive_eof()

    def connection_lost(self, exc: Exception | None) -> None:
        """Cancel the deadline and notify the handler that the connection is closed."""
        self.stay()
        self._host.closed(self)

    # --- called by the handler --------------------------------------------------------------------

    def send(self, payload: bytes, *, text: bool) -> None:
        """Send one message after any buffered data, if the connection is open."""
        if self.writable:
            self.write(websocket_frame(payload, TEXT_OPCODE if text else BINARY_OPCODE))

    def write(self, frames: bytes) -> None:
        """Send already encoded frames after any buffered data."""
        if self.client is not None:
            self.client.quiet = False
        self.transport.write(frames if self.tls is None else self.tls.sealed(frames))

    def close(self, code: int, reason: str) -> None:
        """Start the closing handshake, or abort the connection if it is not open yet."""
        self._ended = True
        if self._protocol.state is State.OPEN:
            short = reason.encode()[:MAX_REASON_BYTES].decode(errors="ignore")
            self._protocol.send_close(code, short)
            self._flush()
        elif self._protocol.state is State.CONNECTING:
            self.transport.abort()

    def end_after(self, seconds: float, code: int = 0, reason: str = "") -> None:
        """Close the connection with ``code`` after ``seconds``, or abort it then if ``code`` is 0.

        This replaces any earlier deadline.
        """
        self.stay()
        loop = asyncio.get_running_loop()
        if code:
            self._deadline = loop.call_later(seconds, self.close, code, reason)
        else:
            self._deadline = loop.call_later(seconds, self.transport.abort)

    def stay(self) -> None:
        """Cancel the timer that would close this connection."""
        if self._deadline is not None:
            self._deadline.cancel()
            self._deadline = None

    # --- internals --------------------------------------------------------------------------------

    def _receive(self, data: bytes) -> None:
        while data and not self._ended:
            # Feed the handshake line by line, so that no later data is answered before the request
            # is.
            opening = self._protocol.state is State.CONNECTING
            end = (data.find(b"\n") + 1 or len(data)) if opening else len(data)
            self._protocol.receive_data(data[:end])
            data = data[end:]
            for event in self._protocol.events_received():
                if isinstance(event, Request):
                    self._answer(event)
                elif isinstance(event, Frame) and not self._ended:
                    self._take(event)
            self._flush()

    def _answer(self, request: Request) -> None:
        granted = self._host.admit(self._protocol, request)
        if isinstance(granted, Grant):
            self.grant = granted
            self._protocol.send_response(self._protocol.accept(request))
        else:
            self._protocol.send_response(granted)
        self._flush()
        if self._protocol.state is State.OPEN:
            self._host.greet(self)

    def _take(self, frame: Frame) -> None:
        """Handle one WebSocket frame, and pass each complete message to the handler."""
        # Pings count towards the rate limit, because unread pongs would fill the server's memory.
        if not self._host.may_send(self) or frame.opcode not in _DATA:
            return
        data = bytes(frame.data)
        if self._pieces is not None:
            self._pieces.append(data)
            data = b"".join(self._pieces) if frame.fin else b""
        elif not frame.fin:
            self._pieces = [data]
        if frame.fin:
            self._pieces = None
            self._host.on_message(self, data)

    def _flush(self) -> None:
        """Write the protocol's pending output to the transport."""
        for data in self._protocol.data_to_send():
            if self.transport.is_closing():
                return
            if data:
                self.write(data)
                continue
            # Half-close, so that data still in transit to us does not cause a reset that discards
            # our output.
            if self.tls is not None:
                self.transport.write(self.tls.ended())
            self._is_write_closed = True
            with suppress(OSError):  # The client has already disconnected.
                self.transport.write_eof()
        if self._protocol.close_expected():
            self.end_after(CLOSE_TIMEOUT_S)
