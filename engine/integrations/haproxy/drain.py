"""The handler that takes a server out of HAProxy's rotation, and puts it back.

A weight of 0 does not end sticky sessions, so a server that has them is also marked as down. The
states drain and maint stay with the operators, so a server that a person has taken out is not put
back. Only a server that tracks another needs maint, because it has no health of its own.
"""

import asyncio
import re
from collections.abc import Callable, Sequence

from engine.consensus.cluster.generic_actions import parameter_of
from engine.core.types import GenericAction
from engine.integrations.haproxy.runtime import (
    ServerUse,
    admin_socket,
    read_servers,
    read_use,
    send_command,
)
from engine.observe.checks.traffic_readings import ProxyServer
from engine.observe.platforms.action_context import ActionContext
from engine.observe.platforms.tools import ActionRefusedError
from engine.remediation.actions.handler import ActionHandler

WATCH_S = 1.0
"""How long a drained server's requests are counted."""
_STILL_USED = "HAProxy still sends requests to the server"
_SERVER_NAME = re.compile(r"[\w.:-]+/[\w.:-]+")


class DrainInstanceHandler(ActionHandler[GenericAction]):
    """Ends the requests to one server, or lets them resume."""

    timeout_s = 30.0
    settle_s = 3.0

    def __init__(self, socket_of: Callable[[str], str]) -> None:
        """Create the handler. ``socket_of`` returns the path of a proxy's admin socket, or ""."""
        self._socket_of = socket_of
        self._one_change = asyncio.Lock()
        """Two drains must not each count on the other's server."""

    async def dry_run(self, action: GenericAction) -> tuple[str, ...]:
        """Check that the server is in rotation as planned, and is not the last one of its backend."""
        server, others = await self._read(action)
        use = await self._use(action)
        if action.is_undo:
            return () if server.weight else _return_commands(action, use)
        # A tracking server goes down with the one that an earlier step has drained.
        is_usable = server.is_in_rotation or use.is_tracking
        if not is_usable or server.weight != parameter_of(action, "weight").number:
            raise ActionRefusedError("the server is already out of rotation, or has a new weight")
        if not any(it.is_in_rotation for it in others):
            raise ActionRefusedError("the server is the last healthy one of its backend")
        stop = _stop_commands(action, use) if use.is_sticky else ()
        return (f"set weight {server.name} 0", *stop)

    async def apply(self, action: GenericAction, context: ActionContext) -> str:
        """Drain or return the server. A drain that does not end its requests is taken back."""
        async with self._one_change:
            commands = await self.dry_run(action)
            context.begin()
            await self._send(action, commands)
            if action.is_undo or not await self._gets_requests(action):
                return ""
            await self._send(action, _stop_commands(action, await self._use(action)))
            if not await self._gets_requests(action):
                return ""
            await self._send(action, _return_commands(action, await self._use(action)))
        return f"{_STILL_USED}, as with option persist, so the drain was taken back"

    async def verify(self, action: GenericAction) -> str:
        """Check that the server gets no requests, or that an undo has restored its weight."""
        server, _ = await self._read(action)
        if bool(server.weight) != action.is_undo:
            return "HAProxy did not change the weight"
        if action.is_undo:
            return ""
        keeps_clients = server.is_ready and (await self._use(action)).is_sticky
        return _STILL_USED if keeps_clients or await self._gets_requests(action) else ""

    async def _gets_requests(self, action: GenericAction) -> bool:
        before = await self._use(action)
        await asyncio.sleep(WATCH_S)
        return (await self._use(action)).requests > before.requests

    async def _send(self, action: GenericAction, commands: Sequence[str]) -> None:
        if commands:  # In one line, so that a crash cannot leave half of them done.
            await asyncio.to_thread(send_command, await self._path(action), "; ".join(commands))

    async def _use(self, action: GenericAction) -> ServerUse:
        name = parameter_of(action, "server").text
        return await asyncio.to_thread(read_use, await self._path(action), name)

    async def _read(self, action: GenericAction) -> tuple[ProxyServer, list[ProxyServer]]:
        name = parameter_of(action, "server").text
        servers = await asyncio.to_thread(
            read_servers, action.target.name, await self._path(action)
        )
        server = next((it for it in servers if it.name == name), None)
        if server is None or not _SERVER_NAME.fullmatch(name):
            raise ActionRefusedError("HAProxy has no such server")
        return server, [it for it in servers if server.shares_backend(it)]

    async def _path(self, action: GenericAction) -> str:
        if not (path := await asyncio.to_thread(self._socket_of, action.target.name)):
            raise ActionRefusedError("HAProxy is not running, or has no socket with level admin")
        return path


def _stop_commands(action: GenericAction, use: ServerUse) -> tuple[str, ...]:
    name = parameter_of(action, "server").text
    if use.is_tracking:
        return (f"set server {name} state maint",)
    return (*(f"disable {it} {name}" for it in use.checks), f"set server {name} health down")


def _return_commands(action: GenericAction, use: ServerUse) -> tuple[str, ...]:
    name = parameter_of(action, "server").text
    weight = f"set weight {name} {parameter_of(action, 'weight').number}"
    if not use.is_held_down:
        return (weight,)
    if use.is_tracking:
        return (f"set server {name} state ready", weight)
    return (f"set server {name} health up", *(f"enable {it} {name}" for it in use.checks), weight)


def _handler(pids_of: Callable[[str], Sequence[int]]) -> DrainInstanceHandler:
    return DrainInstanceHandler(lambda proxy: admin_socket(pids_of(proxy)))


DRAIN = _handler
