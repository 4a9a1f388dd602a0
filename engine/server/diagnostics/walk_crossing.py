"""Continues a walk on the other nodes that its connections lead to, and joins the chains."""

import asyncio
from collections.abc import Awaitable, Callable, Sequence

from msgspec.structs import replace

from engine.observe.topology.health import Availability
from engine.observe.walk.model import Cause, Step, Walk
from engine.observe.walk.printing import without_quotes

MAX_HOPS, MAX_DEPTH = 8, 3

HopWalker = Callable[[str, bool, bool], Awaitable[Walk | None]]
"""Walks the monitored service at an address, or returns None if there is none.

Its other arguments say whether a request fails, and whether it fails by a timeout.
"""


async def continue_walk(walk: Walk, node: str, walk_hop: HopWalker) -> Walk:
    """Return ``walk``, which ran on ``node``, with the steps and the cause that other nodes find."""
    is_failing, pending_walks = (
        walk.state is Availability.DOWN,
        dict[str, asyncio.Future[Walk | None]](),
    )

    async def follow(own: Walk, route: tuple[str, ...]) -> Walk:
        addresses = [it.address for it in own.steps if it.address and len(route) < MAX_DEPTH]
        for it in addresses:
            if it not in pending_walks and len(pending_walks) < MAX_HOPS:
                pending_walks[it] = asyncio.ensure_future(walk_hop(it, is_failing, walk.is_timeout))
        steps, causes = list[Step](), list[Cause | None]()
        for step in own.steps:
            steps.append(step)
            is_onward = step.address in addresses and step.address not in route
            if (
                is_onward
                and step.address in pending_walks
                and (hop := await pending_walks[step.address])
            ):
                hop = await follow(hop, (*route, step.address))
                steps += hop.steps
                causes.append(hop.cause)
        return replace(own, steps=tuple(dict.fromkeys(steps)), cause=_best(own.cause, causes))

    own = on_node(walk, node)
    try:
        joined = await follow(own, ())
    finally:
        for it in pending_walks.values():
            it.cancel()
    if all(it in own.steps for it in joined.steps):
        return walk
    if joined.cause is not None and not (walk.is_site or is_failing):
        state = Availability.DOWN if joined.cause.is_confirmed else walk.state
        name = walk.label or walk.target
        return replace(joined, state=state, summary=f"{name} is running, but a test has failed")
    return joined


def on_node(walk: Walk, node: str) -> Walk:
    """Return ``walk`` with its steps and its cause labelled as those of ``node``."""
    steps = tuple(replace(it, node=node) for it in walk.steps)
    return replace(walk, steps=steps, cause=walk.cause and replace(walk.cause, node=node))


def without_log_lines(walk: Walk) -> Walk:
    """Return ``walk`` without the log lines that it quotes."""
    steps = tuple(replace(it, detail=without_quotes(it.detail)) for it in walk.steps)
    cause = walk.cause and replace(
        walk.cause, summary=without_quotes(walk.cause.summary), evidence=""
    )
    return replace(walk, steps=steps, cause=cause)


def _best(own: Cause | None, onward: Sequence[Cause | None]) -> Cause | None:
    """Prefer a confirmed cause, and then the one further along, unless the caller's own is specific."""
    far = max(filter(None, onward), key=lambda it: it.is_confirmed, default=None)
    if own is None or far is None:
        return own or far
    if own.is_confirmed:
        return far if far.is_confirmed and own.object.kind == "address" else own
    return far
