"""Continues a walk on the other nodes that its connections lead to, and joins the chains. No I/O."""

import asyncio
from collections.abc import Awaitable, Callable, Sequence

from msgspec.structs import replace

from engine.topology.health import Availability
from engine.walk.model import Cause, Step, Walk
from engine.walk.printing import without_quotes

MAX_HOPS, MAX_DEPTH = 8, 3

HopWalker = Callable[[str, bool, bool], Awaitable[Walk | None]]
"""Walks the monitored service at an address, or returns None if there is none.

Its other arguments say whether a request fails, and whether it fails by a timeout.
"""


async def continue_walk(walk: Walk, node: str, walk_hop: HopWalker) -> Walk:
    """Return ``walk``, which ran on ``node``, with the steps and the cause that other nodes find."""
    is_failing, asked = walk.state is Availability.DOWN, set[str]()

    async def follow(own: Walk, depth: int) -> Walk:
        addresses = dict.fromkeys(it.address for it in own.steps if it.address)
        new = [it for it in addresses if it not in asked and depth][: MAX_HOPS - len(asked)]
        asked.update(new)

        async def onward(address: str) -> Walk | None:
            hop = await walk_hop(address, is_failing, walk.is_timeout)
            return hop and await follow(hop, depth - 1)

        found = await asyncio.gather(*map(onward, new))
        hops = {at: it for at, it in zip(new, found, strict=True) if it is not None}
        cause, steps = _best(own.cause, [it.cause for it in hops.values()]), list[Step]()
        for step in own.steps:
            steps += (step, *(hops.pop(step.address).steps if step.address in hops else ()))
        return replace(own, steps=tuple(steps), cause=cause)

    joined = await follow(on_node(walk, node), MAX_DEPTH)
    return joined if len(joined.steps) > len(walk.steps) else walk


def on_node(walk: Walk, node: str) -> Walk:
    """Return ``walk`` with its steps and its cause labelled as those of ``node``."""
    steps = tuple(replace(it, node=node) for it in walk.steps)
    return replace(walk, steps=steps, cause=walk.cause and replace(walk.cause, node=node))


def without_log_lines(walk: Walk) -> Walk:
    """Return ``walk`` without the log lines that it quotes."""
    steps = tuple(replace(it, detail=without_quotes(it.detail)) for it in walk.steps)
    cause = walk.cause and replace(walk.cause, summary=without_quotes(walk.cause.summary))
    return replace(walk, steps=steps, cause=cause)


def _best(own: Cause | None, onward: Sequence[Cause | None]) -> Cause | None:
    """Prefer a confirmed cause, and then the one further along, unless the caller's own is specific."""
    far = max(filter(None, onward), key=lambda it: it.is_confirmed, default=None)
    if own is None or far is None:
        return own or far
    if own.is_confirmed:
        return far if far.is_confirmed and own.object.kind == "address" else own
    return far
