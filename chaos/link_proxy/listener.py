"""One controllable proxy: its listening port, whether it is enabled, and its network faults."""

import asyncio
import functools

import msgspec

from chaos.faults.toxics import MAX_TOXICS, InvalidToxic, Toxic, ToxicDirection, no_toxics
from chaos.fleet.wiring import LOOPBACK
from chaos.link_proxy.connection import CallerConnection
from chaos.link_proxy.metrics import ProxiedLink


class ToxiproxyProxyInfo(msgspec.Struct, frozen=True):
    """A proxy's description in the format of Toxiproxy's API."""

    name: str
    listen: str
    upstream: str
    enabled: bool
    toxics: tuple[Toxic, ...]


class ProxyListener:
    """The listening socket, open connections and network faults ("toxics") of one proxy."""

    def __init__(self, name: str, link: ProxiedLink, port: int) -> None:
        """Prepare a proxy for ``link`` on ``port``, or on any free port if that is 0.

        A link can have a primary and a standby proxy, each with its own network faults.
        """
        self.name = name
        self.link = link
        self.port = port
        self.connections: set[CallerConnection] = set()
        self._toxics = no_toxics()
        self._server: asyncio.Server | None = None

    @property
    def row(self) -> ToxiproxyProxyInfo:
        """The proxy's description for the control API."""
        return ToxiproxyProxyInfo(
            name=self.name,
            listen=f"{LOOPBACK}:{self.port}",
            upstream=f"{LOOPBACK}:{self.link.port}",
            enabled=self._server is not None,
            toxics=tuple(self.toxics.values()),
        )

    @property
    def toxics(self) -> dict[str, Toxic]:
        """The network faults on this proxy in both directions, by name."""
        return {name: toxic for side in self._toxics.values() for name, toxic in side.items()}

    async def open(self) -> None:
        """Start accepting connections.

        Raises:
            OSError: The port is in use.
        """
        if self._server is not None:
            return
        self._server = await asyncio.get_running_loop().create_server(
            functools.partial(CallerConnection, self.link, self.connections, self._toxics),
            LOOPBACK,
            self.port,
            reuse_address=True,
            reuse_port=True,
        )
        self.port = self._server.sockets[0].getsockname()[1]

    def close(self) -> None:
        """Stop accepting connections and reset the open ones."""
        if self._server is not None:
            self._server.close()
            self._server = None
        for connection in tuple(self.connections):
            connection.abort()

    def put_on(self, toxic: Toxic) -> None:
        """Add a network fault to this proxy, replacing any with the same name.

        Raises:
            InvalidToxic: The proxy already has the maximum number of faults.
        """
        if toxic.name not in self.toxics and len(self.toxics) >= MAX_TOXICS:
            raise InvalidToxic(f"a proxy can have at most {MAX_TOXICS} toxics")
        self._without(toxic.name)
        self._toxics[toxic.stream][toxic.name] = toxic
        self._apply_toxics()

    def take_off(self, name: str) -> None:
        """Remove the network fault called ``name`` from this proxy."""
        self._without(name)
        self._apply_toxics()

    def heal(self) -> None:
        """Remove all network faults from this proxy."""
        for stream in ToxicDirection:
            self._toxics[stream].clear()
        self._apply_toxics()

    def _without(self, name: str) -> None:
        for stream in ToxicDirection:
            self._toxics[stream].pop(name, None)

    def _apply_toxics(self) -> None:
        for connection in tuple(self.connections):
            connection.afflict()
