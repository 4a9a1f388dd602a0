"""Command deduplication: a command that is sent twice with the same idempotency key runs once."""

import asyncio
from collections import OrderedDict
from collections.abc import Awaitable, Callable

from msgspec.structs import replace

from engine.stream import devices
from engine.stream.wire import (
    ABOUT_NODE_QUERY,
    ABOUT_NODE_REQUEST,
    ABOUT_QUERY,
    ABOUT_REQUEST,
    CommandReply,
    SignedCommand,
)

MAX_KEYS = 1024
"""Number of idempotency keys remembered. Clients retry within seconds or not at all."""
_NOT_CACHED = {ABOUT_NODE_QUERY, ABOUT_NODE_REQUEST, ABOUT_QUERY, ABOUT_REQUEST, devices.ABOUT}
"""These commands are frequent and harmless to repeat, and a reply can have megabytes."""


class Replies:
    """Cache that calls ``on_command`` once per idempotency key and remembers the reply."""

    def __init__(self, on_command: Callable[[SignedCommand], Awaitable[CommandReply]]) -> None:
        self._on_command = on_command
        self._known: OrderedDict[str, tuple[bytes, asyncio.Future[CommandReply]]] = OrderedDict()

    async def to(self, command: SignedCommand) -> CommandReply:
        """Execute ``command`` and return the reply.

        If a command with the same idempotency key was already accepted, return its cached reply instead.
        """
        if command.about in _NOT_CACHED:
            return await self._on_command(command)
        key = command.key or command.id
        payload, answer = self._known.get(key, (command.payload, None))
        if payload != command.payload:
            return CommandReply(command.id, False, "this key was used for another command")
        if answer is None:
            answer = asyncio.get_running_loop().create_future()
            self._known[key] = command.payload, answer
            if len(self._known) > MAX_KEYS:
                self._known.popitem(last=False)
            try:
                answer.set_result(await self._on_command(command))
            finally:
                # If this client disconnects, other clients that wait for the same key must not
                # hang.
                if not answer.done():
                    self._known.pop(key, None)
                    answer.set_result(CommandReply(command.id, False, "interrupted; send it again"))
        reply = await asyncio.shield(answer)
        # A rejected command had no effect, so it may be retried.
        if not reply.accepted and key in self._known and self._known[key][1] is answer:
            del self._known[key]
        return replace(reply, id=command.id)
