"""The nats-py client, with the workarounds that need its private members.

No other module touches those members. ``pyproject.toml`` allows only the releases of nats-py with which
``tests/unit/consensus/bus/`` has passed; run those tests before you widen the range.
"""

import asyncio

from nats.aio.client import Client, Srv
from nats.aio.transport import TcpTransport

CONNECT_TIMEOUT_S = 5.0
"""Timeout for the TCP, TLS and WebSocket handshakes with one server."""


class NatsClient(Client):
    """A client that authenticates with our own key, and closes cleanly while the server restarts."""

    def use_public_key(self, nkey: str) -> None:
        """Set the public key to send when authenticating to the server.

        nats-py would otherwise need an additional package to derive it.
        """
        self._public_nkey = nkey

    async def _connect_to_server(self, s: Srv) -> None:
        self._close_socket()
        # The library has no connect timeout for WebSockets, so a host that drops packets would keep
        # the client from the other servers for two minutes.
        async with asyncio.timeout(CONNECT_TIMEOUT_S):
            await super()._connect_to_server(s)

    async def close(self) -> None:
        """Close the connection. If it is already down, drop the pending messages."""
        if not self.is_connected:
            # The library would write them to a WebSocket that is not open.
            self._pending, self._pending_data_size = [], 0
        task = asyncio.current_task()
        assert task is not None
        cancellations = task.cancelling()
        try:
            await self._close_despite_write_errors()
        except asyncio.CancelledError:
            # The library cancels its reconnect task, and with it a future that ``close`` then awaits too.
            if task.cancelling() > cancellations:
                raise
        self._close_socket()

    def _close_socket(self) -> None:
        """Close the socket that the library leaves open if a reconnect fails or is cancelled in its handshake."""
        if isinstance(self._transport, TcpTransport):
            self._transport.close()  # type: ignore[no-untyped-call]  # without types

    async def _close_despite_write_errors(self) -> None:
        try:
            await super().close()
        except OSError:
            # The last write failed, so the library has not stopped its subscriptions yet.
            self._status = Client.DISCONNECTED
            await super().close()

    async def abandon(self) -> None:
        """Close the connection and its transport after a ``connect`` call was cancelled."""
        await self.close()
        # nats-py considers itself closed once it starts to abandon a server, and leaves the
        # transport open.
        if self._transport is not None:
            self._transport.close()  # type: ignore[no-untyped-call]  # without types
