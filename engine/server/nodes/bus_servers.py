"""Tracks which nodes run a bus server. A node requests it, and an operator allows it.

A server can read and drop all its clients' traffic, so a node cannot decide this alone. Each node
has up to four files in the engine's data directory: its request, the permission, the operator's
request for a server, and the server in use.
"""

from pathlib import Path

import msgspec

from engine.consensus.bus.remote import RemoteBusServer
from engine.consensus.bus.server import is_address_free
from engine.core.codec import Malformed
from engine.core.io.bounded_files import read_bounded_bytes
from engine.core.io.files import PRIVATE, replace_file
from engine.core.io.shared_files import (
    make_private_directory,
    remove_file,
)
from engine.core.paths import DataPaths
from engine.stream.wire import MAX_COMMAND_BYTES

FIRST_PORT = 8800
"""The first port that a node tries for a bus server that ``node spread`` asks for."""
MAX_PORT_TRIES = 16
_WANTED = "server-wanted"

_ACTIVE, _REQUESTED, _ALLOWED = "server", "server-request", "server-allowed"


def free_bus_address(host: str, port: int) -> str:
    """Return ``host:N`` for a message bus server, with N above ``port`` and ports N and N+1 both free.

    One port is for clients, and the other is for other bus servers.
    """
    for number in range(port + 1, min(port + MAX_PORT_TRIES, 65_534)):
        if is_address_free(f"{host}:{number}") and is_address_free(f"{host}:{number + 1}"):
            return f"{host}:{number}"
    raise Malformed(f"{host} has no two free ports after {port}")


class BusServers:
    """The engine's record of which nodes run a message bus server, may run one, or have asked to."""

    def __init__(self, paths: DataPaths) -> None:
        self._directory = paths.awaited

    def active(self, node: str) -> RemoteBusServer | None:
        """Return the bus server that ``node`` runs for the swarm, if any."""
        return self._server(node, _ACTIVE)

    def requested(self, node: str) -> RemoteBusServer | None:
        """Return the bus server that ``node`` has requested and no operator has allowed yet."""
        return self._server(node, _REQUESTED)

    def is_allowed(self, node: str) -> bool:
        """Check whether an operator has allowed ``node`` to run a message bus server."""
        return bool(self._read(node, _ALLOWED))

    def request(self, node: str, node_key: bytes, server: RemoteBusServer) -> None:
        """Handle a node's request to run the message bus ``server``.

        The server is used at once if the node has permission. Otherwise the request is stored for
        an operator to allow. A server that was in use before permissions existed stays in use, at
        its address.
        """
        if self._read(node, _ALLOWED) == node_key or server == self.active(node):
            self._activate(node, server)
        else:
            self._write(node, _REQUESTED, msgspec.json.encode(server))

    def allow(self, node: str, node_key: bytes) -> None:
        """Allow ``node`` to run a message bus server, and activate any server it has already requested."""
        self._write(node, _ALLOWED, node_key)
        if (server := self.requested(node)) is not None:
            self._activate(node, server)

    def ask_for(self, node: str, node_key: bytes) -> None:
        """Allow ``node`` to run a message bus server, and ask it to start one."""
        self._write(node, _WANTED, node_key)
        self.allow(node, node_key)

    def is_wanted(self, node: str) -> bool:
        """Check whether an operator has asked ``node`` for a bus server that it has not offered yet."""
        return bool(self._read(node, _WANTED))

    def forget(self, node: str) -> None:
        """Delete all bus server records of ``node``: its permission, pending request and active server."""
        for kind in (_ALLOWED, _ACTIVE, _REQUESTED, _WANTED):
            remove_file(self._file(node, kind))

    def _activate(self, node: str, server: RemoteBusServer) -> None:
        self._write(node, _ACTIVE, msgspec.json.encode(server))
        for kind in (_REQUESTED, _WANTED):
            remove_file(self._file(node, kind))

    def _server(self, node: str, kind: str) -> RemoteBusServer | None:
        try:
            return msgspec.json.decode(self._read(node, kind), type=RemoteBusServer)
        except msgspec.DecodeError:
            return None

    def _read(self, node: str, kind: str) -> bytes:
        try:
            return read_bounded_bytes(self._file(node, kind), MAX_COMMAND_BYTES, "remove the file")
        except OSError, Malformed:
            return b""

    def _write(self, node: str, kind: str, data: bytes) -> None:
        if self._read(node, kind) != data:
            make_private_directory(self._directory)
            replace_file(self._file(node, kind), data, mode=PRIVATE)

    def _file(self, node: str, kind: str) -> Path:
        return self._directory / f"{node}.{kind}"
