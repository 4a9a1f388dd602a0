"""The handler that takes a server out of HAProxy's rotation, and puts it back.

It changes only the server's weight. The states drain and maint stay with the operators, so a server
that a person has taken out is never put back.
"""

import asyncio
import re
from collections.abc import Callable

from engine.checks.traffic.read.haproxy_runtime import read_servers, send_command
from engine.checks.traffic_readings import ProxyServer
from engine.consensus.cluster.generic_actions import parameter_of
from engine.core.types import GenericAction
from engine.remediation.actions.handler import ActionHandler
from engine.remediation.orchestrators.action_context import ActionContext
from engine.remediation.orchestrators.tools import ActionRefusedError

_SERVER_NAME = re.compile(r"[\w.:-]+/[\w.:-]+")


class DrainInstanceHandler(ActionHandler[GenericAction]):
    """Sets the weight of one server to 0, or restores it."""

    timeout_s = 15.0
    settle_s = 3.0

    def __init__(self, socket_of: Callable[[str], str]) -> None:
        """Create the handler. ``socket_of`` returns the path of a proxy's admin socket, or ""."""
        self._socket_of = socket_of
        self._one_change = asyncio.Lock()
        """Two drains must not each count on the other's server."""

    async def dry_run(self, action: GenericAction) -> tuple[str, ...]:
        """Check that the server is in rotation as planned, and is not the last one of its backend."""
        return tuple(filter(None, [await self._command(action)]))

    async def apply(self, action: GenericAction, context: ActionContext) -> str:
        """Set the weight."""
        async with self._one_change:
            command = await self._command(action)
            context.begin()
            if command:
                await asyncio.to_thread(send_command, self._path(action), command)
        return ""

    async def verify(self, action: GenericAction) -> str:
        """Check that the weight is 0, or is not 0 after an undo."""
        server, _ = await self._read(action)
        return "" if bool(server.weight) == action.is_undo else "HAProxy did not change the weight"

    async def _command(self, action: GenericAction) -> str:
        server, others = await self._read(action)
        weight = parameter_of(action, "weight").number
        if action.is_undo:
            return "" if server.weight else f"set weight {server.name} {weight}"
        if not server.is_in_rotation or server.weight != weight:
            raise ActionRefusedError("the server is already out of rotation, or has a new weight")
        if not any(it.is_in_rotation for it in others):
            raise ActionRefusedError("the server is the last healthy one of its backend")
        return f"set weight {server.name} 0"

    async def _read(self, action: GenericAction) -> tuple[ProxyServer, list[ProxyServer]]:
        name = parameter_of(action, "server").text
        servers = await asyncio.to_thread(read_servers, action.target.name, self._path(action))
        server = next((it for it in servers if it.name == name), None)
        if server is None or not _SERVER_NAME.fullmatch(name):
            raise ActionRefusedError("HAProxy has no such server")
        return server, [it for it in servers if server.shares_backend(it)]

    def _path(self, action: GenericAction) -> str:
        if not (path := self._socket_of(action.target.name)):
            raise ActionRefusedError("HAProxy is not running, or has no socket with level admin")
        return path
