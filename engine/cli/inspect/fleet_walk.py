"""Lets ``inspect`` continue its walks on other nodes, if this machine belongs to a swarm."""

from collections.abc import Awaitable, Callable, Sequence
from contextlib import suppress
from functools import partial

import msgspec

from engine.cli import CommandError
from engine.cli.common.engine_state import connected_link
from engine.cli.common.node_selection import local_node_links
from engine.core.codec import Malformed
from engine.observe.fleet.instances import ENGINE_NODE
from engine.observe.walk.model import Step, StepResult, Walk
from engine.server.diagnostics.walk_crossing import continue_walk
from engine.server.nodes.engine_link import EngineLink
from engine.server.nodes.query_protocol import HopRequest
from engine.stream.link import EngineUnavailable
from engine.stream.local_instances import EngineLocator, live_instances
from engine.stream.queries import HopQuery, QueryFailed

HOP_TIMEOUT_S = 30.0


class FleetWalker:
    """Asks the engine for the hops of a walk that are on other machines."""

    def __init__(self, node: str, ask: Callable[[HopQuery], Awaitable[str]]) -> None:
        """``node`` is this machine's name, and ``ask`` returns the walks of a hop in JSON."""
        self._node, self._ask = node, ask

    def local_name(self, target: str) -> str:
        """Return ``shop`` for ``shop-NODE`` or ``shop@NODE``, if NODE is this machine."""
        return target.removesuffix(f"@{self._node}").removesuffix(f"-{self._node}")

    async def walk_service(self, name: str) -> Walk | None:
        """Return the walk of a service on any machine, or None if the fleet has no such service.

        Raises:
            Malformed: The engine cannot be asked.
        """
        walk = await self._hop(HopQuery(service=name[:200]))
        return walk and (await self.continued([walk], walk.steps[0].node if walk.steps else ""))[0]

    async def continued(self, walks: Sequence[Walk], node: str = "") -> list[Walk]:
        """Return ``walks`` with their hops on other machines. They ran on ``node``, by default this one."""
        return [await self._continued(it, node or self._node) for it in walks]

    async def _continued(self, walk: Walk, node: str) -> Walk:
        async def walk_hop(address: str, is_failing: bool, is_timeout: bool) -> Walk | None:
            try:
                return await self._hop(HopQuery(address, "", is_failing, is_timeout))
            except Malformed as error:
                step = Step(f"{address} was not followed", StepResult.UNKNOWN, str(error))
                return Walk(address, walk.state, "", (step,))

        return await continue_walk(walk, node, walk_hop)

    async def _hop(self, query: HopQuery) -> Walk | None:
        try:
            return next(iter(msgspec.json.decode(await self._ask(query), type=list[Walk])), None)
        except (EngineUnavailable, TimeoutError) as error:
            raise Malformed(f"the engine is unreachable ({str(error) or 'no response'})") from None
        except (QueryFailed, msgspec.DecodeError) as error:
            raise Malformed(str(error)) from None


def find_fleet_walker() -> FleetWalker | None:
    """Return a walker that uses this machine's engine or its node's key, or None if it has neither."""
    for it in live_instances()[:1]:
        locator = EngineLocator(it.paths.root, apart=it.paths.apart)
        return FleetWalker(ENGINE_NODE, partial(_ask_local_engine, locator))
    with suppress(CommandError, Malformed, OSError):
        for link in local_node_links()[:1]:
            return FleetWalker(link.node_name(), partial(_ask_as_node, link))
    return None


async def _ask_as_node(link: EngineLink, query: HopQuery) -> str:
    return await link.send(partial(HopRequest, query=query), HOP_TIMEOUT_S)


async def _ask_local_engine(engine: EngineLocator, query: HopQuery) -> str:
    async with connected_link(engine) as (link, _):
        return (await link.queries.diagnose(query)).walks
