"""Passes the engine's queries to the nodes, which poll for them, and returns their answers."""

import asyncio
import secrets
import time
from collections import defaultdict
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass, field

import msgspec

from engine.server.nodes.query_protocol import (
    MAX_PENDING,
    POLL_S,
    NodeQuery,
    PollReply,
    QueryPoll,
    QueryResult,
)
from engine.stream.queries import QueryFailed

PICKUP_TIMEOUT_S = 5.0
"""Time for a node to confirm that it has a query. A node that has lost the engine retries sooner."""
ANSWER_TIMEOUT_S = 22.0
SUSPECTS_INTERVAL_S = 1.0
MAX_ERROR_CHARS = 400


@dataclass(slots=True)
class _Pending:
    query: NodeQuery
    result: asyncio.Future[QueryResult]
    received: asyncio.Event = field(default_factory=asyncio.Event)


@dataclass(slots=True)
class _Node:
    pending: dict[str, _Pending] = field(default_factory=dict[str, _Pending])
    wake: asyncio.Event = field(default_factory=asyncio.Event)
    """Ends the node's current poll."""
    polled_s: float | None = None


class QueryRelay:
    """The unanswered queries of each node. Callers have checked the nodes' signatures."""

    def __init__(
        self, is_reachable: Callable[[str], bool], suspects: Callable[[str], tuple[str, ...]]
    ) -> None:
        """Both functions take a node: one checks its contact over the bus, and one returns its suspects."""
        self._is_reachable, self._suspects = is_reachable, suspects
        self._nodes = defaultdict[str, _Node](_Node)

    async def ask(self, name: str, query: NodeQuery) -> bytes:
        """Return the packed answer of the node ``name``.

        Raises:
            QueryFailed: The node is unreachable, older or busy, or has refused the query.
        """
        node = self._nodes[name]
        is_polling = node.polled_s is not None and time.monotonic() - node.polled_s < 2 * POLL_S
        if not is_polling and not self._is_reachable(name):
            raise QueryFailed(f"node {name} is unreachable")
        if len(node.pending) >= MAX_PENDING:
            raise QueryFailed(f"node {name} is busy with other queries; try again shortly")
        key = secrets.token_hex(8)
        pending = node.pending[key] = _Pending(query, asyncio.get_running_loop().create_future())
        node.wake.set()
        try:
            await asyncio.wait_for(pending.received.wait(), PICKUP_TIMEOUT_S)
            result = await asyncio.wait_for(pending.result, ANSWER_TIMEOUT_S)
        except TimeoutError:
            if pending.received.is_set():
                raise QueryFailed(f"node {name} did not answer in time") from None
            if node.polled_s is not None:
                raise QueryFailed(f"node {name} is unreachable") from None
            raise QueryFailed(
                f"node {name} fetches no queries: it runs an older release, or cannot reach the "
                "engine's port. Compare the versions in the output of: node list"
            ) from None
        finally:
            del node.pending[key]
        if result.error:
            text = "".join(filter(str.isprintable, result.error[:MAX_ERROR_CHARS]))
            raise QueryFailed(f"node {name}: {text}")
        return result.packed

    async def poll(self, name: str, poll: QueryPoll) -> PollReply:
        """Return the queries that the node does not have yet, and its suspects. Wait if neither is news."""
        node, received = self._nodes[name], poll.received
        node.wake.set()  # Each node has only one waiting poll.
        wake, began_s = asyncio.Event(), time.monotonic()
        node.wake, node.polled_s = wake, began_s
        for key in node.pending.keys() & received:
            node.pending[key].received.set()
        while (
            not (wake.is_set() or node.pending.keys() - received)
            and bool(self._suspects(name)) == poll.is_suspected
            and time.monotonic() - began_s < POLL_S
        ):
            with suppress(TimeoutError):
                await asyncio.wait_for(wake.wait(), SUSPECTS_INTERVAL_S)
        new = ((key, it.query) for key, it in node.pending.items() if key not in received)
        queries = {key: msgspec.Raw(msgspec.json.encode(it)) for key, it in new}
        return PollReply(queries, self._suspects(name))

    def take(self, name: str, result: QueryResult) -> None:
        """Accept an answer, if it belongs to a query that was put to this node."""
        pending = self._nodes[name].pending.get(result.id)
        if pending is not None and not pending.result.done():
            pending.received.set()
            pending.result.set_result(result)
