"""The handler that takes a server out of a load balancer's rotation, through that balancer's integration."""

import asyncio
from collections.abc import Callable, Sequence

from engine.core.integrations import ExtensionPoint, integration_of, integrations
from engine.core.types import GenericAction
from engine.observe.checks.traffic.read.processes import process_tree, web_server_of
from engine.observe.platforms.action_context import ActionContext
from engine.observe.platforms.tools import ActionRefusedError
from engine.remediation.actions.handler import ActionHandler

ProcessesOf = Callable[[str], Sequence[int]]
"""Returns the main processes of a service."""
DRAINS = ExtensionPoint[Callable[[ProcessesOf], ActionHandler[GenericAction]]]("drain")


class BalancerDrainHandler(ActionHandler[GenericAction]):
    """Passes each drain to the handler of the load balancer that the action's service runs."""

    timeout_s = 30.0
    settle_s = 3.0

    def __init__(self, pids_of: ProcessesOf) -> None:
        self._pids_of = pids_of
        self._handlers = {name: create(pids_of) for name, create in DRAINS.all.items()}

    async def dry_run(self, action: GenericAction) -> tuple[str, ...]:
        """Check that the server can be drained or returned, and list the commands."""
        return await (await self._handler(action)).dry_run(action)

    async def apply(self, action: GenericAction, context: ActionContext) -> str:
        """Drain or return the server."""
        return await (await self._handler(action)).apply(action, context)

    async def verify(self, action: GenericAction) -> str:
        """Check that the server gets no requests, or that an undo has returned it."""
        return await (await self._handler(action)).verify(action)

    async def _handler(self, action: GenericAction) -> ActionHandler[GenericAction]:
        name = await asyncio.to_thread(self._balancer_of, action.target.name)
        if name not in self._handlers:
            known = " or ".join(integrations()[it].title for it in self._handlers)
            raise ActionRefusedError(f"{known} is not running in {action.target.name}")
        return self._handlers[name]

    def _balancer_of(self, service: str) -> str:
        pids = [it for pid in self._pids_of(service) for it in process_tree(pid)]
        return integration_of(web_server_of(pids)) or ""
