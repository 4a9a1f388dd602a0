"""Server-side state of one UI client: its connection, position in the stream and update rate."""

import os
import socket
from typing import TYPE_CHECKING

from engine.stream.pace import ClientPace, TokenBucket
from engine.stream.publication import Cursor

if TYPE_CHECKING:
    import asyncio
    from collections.abc import Sequence

    from engine.stream.peer import Peer
    from engine.stream.wire import Ack, Lane, RateStatus, SignedCommand

SEND_BUFFER_BYTES = 32768
"""Size of the socket's send buffer.

By default the kernel buffers megabytes for a stalled client, which hides the stall for a minute.
"""
MESSAGES_PER_SECOND = 20.0
MESSAGE_BURST = 100.0
COMMANDS_PER_SECOND = 5.0
COMMAND_BURST = 20.0


class ConnectedClient:
    """The server's record of an authenticated UI client.

    The client receives updates once it has sent ``StartStream``.
    """

    __slots__ = (
        "ack",
        "commands",
        "cursor",
        "descriptor",
        "form",
        "lanes",
        "messages",
        "obeying",
        "orders",
        "pace",
        "peer",
        "pending",
        "quiet",
        "skipped",
        "started",
        "status",
    )

    def __init__(self, peer: Peer, now_s: float) -> None:
        self.peer = peer
        self.form = peer.form
        self.started = False
        self.lanes: Sequence[Lane] = ()
        self.cursor = Cursor()
        self.pace = ClientPace(1, now_s)
        self.messages = TokenBucket(MESSAGES_PER_SECOND, MESSAGE_BURST, now_s)
        self.commands: TokenBucket | None = None
        self.orders: tuple[SignedCommand, ...] = ()
        """The client's commands that have not been answered yet."""
        self.obeying: asyncio.Task[None] | None = None
        """The task that executes the client's pending commands."""
        self.status: RateStatus | None = None
        """A status message to send with the client's next frame."""
        self.ack: Ack | None = None
        self.skipped = 0
        """Number of states skipped since the last one sent, because the client was too slow."""
        self.quiet = False
        """Whether the client is still known to be ``drained``, with no write or other event since.

        While this is set, frames can be written directly to the socket. The ``Peer`` clears it.
        """
        transport = peer.transport
        self.pending = transport.get_write_buffer_size
        """Function that returns the number of bytes in the transport's write buffer."""
        raw: socket.socket = transport.get_extra_info("socket")
        raw.setsockopt(socket.SOL_SOCKET, socket.SO_SNDBUF, SEND_BUFFER_BYTES)
        # Disable direct writes under TLS, where raw plaintext would corrupt the encrypted stream.
        self.descriptor = raw.fileno() if peer.tls is None else -1

    def may_command(self, now_s: float) -> bool:
        """Count one command against the client's rate limit, and return whether it is allowed.

        The rate limiter is created on first use, because most clients send no commands.
        """
        if self.commands is None:
            self.commands = TokenBucket(COMMANDS_PER_SECOND, COMMAND_BURST, now_s)
        return self.commands.take(now_s)

    @property
    def drained(self) -> bool:
        """Whether the connection is open and its write buffer is empty, so a frame can be written."""
        return not self.pending() and self.peer.writable

    @property
    def gone(self) -> bool:
        """Whether the connection is closing, so that nothing more can be sent."""
        return not self.peer.writable

    def write(self, frame: bytes) -> None:
        """Send an encoded WebSocket frame to this client, whose write buffer must be empty.

        The frame is written directly to the socket, bypassing the WebSocket and transport layers.
        The transport buffers whatever the socket does not accept, so it never holds more than one
        frame.
        """
        self.quiet = False
        if self.descriptor < 0:
            self.peer.write(frame)
            return
        try:
            taken = os.write(self.descriptor, frame)
        except BlockingIOError:
            taken = 0
        except OSError:
            self.peer.transport.abort()
            return
        if taken == len(frame):
            self.quiet = True
        else:
            self.peer.write(frame[taken:])
