"""Serving of ledger entries to lagging replicas and to non-voting followers."""

from collections.abc import Sequence

import structlog

from engine.consensus.announce import EntryAnnouncement, LedgerFetch
from engine.consensus.messages import Entries
from engine.core.codec import Malformed, decode, encode
from engine.core.interfaces import Bus, EntryStore
from engine.core.types import AgentId, LedgerEntry

MAX_RESPONSE_BYTES = 512 << 10
"""Size limit for the entries in one response, so that it fits in a frame."""
MAX_RESPONSE_ENTRIES = 64
MAX_RESPONSES_PER_TICK = 4
"""Maximum number of follower requests that are served between two ticks."""

log = structlog.get_logger()


class EntryServer:
    """Serves entries from one agent's ledger, with size and rate limits."""

    def __init__(self, agent: AgentId, bus: Bus, store: EntryStore) -> None:
        """Serve entries from ``store`` under the name ``agent``."""
        self._agent = agent
        self._bus = bus
        self._store = store
        self._answered = 0

    def tick(self) -> None:
        """Reset the rate limit for the next tick."""
        self._answered = 0

    def answer(self, first: int, limit: int) -> bytes:
        """Return an encoded ``Entries`` packet with up to ``limit`` entries, starting at ``first``."""
        return encode(Entries(tuple(self._entries(first, limit))))

    async def announce_again(self, payload: bytes) -> None:
        """Announce the entries that a follower requested. Ignore invalid requests and those over the limit."""
        try:
            request = decode(payload, LedgerFetch)
        except Malformed:
            return
        if (
            request.agent != self._agent
            or request.first < 1
            or self._answered >= MAX_RESPONSES_PER_TICK
        ):
            return
        self._answered += 1
        for entry in self._entries(request.first, request.limit):
            await self._bus.publish(f"ledger.{self._agent}", encode(EntryAnnouncement(entry, b"")))

    def _entries(self, first: int, limit: int) -> Sequence[LedgerEntry]:
        size = 0
        fitting: list[LedgerEntry] = []
        try:
            kept = self._store.read(first, max(0, min(limit, MAX_RESPONSE_ENTRIES)))
        except ValueError as error:
            # A missing old archive must not stop the ordering of new entries.
            log.error("entries_not_served", first=first, why=str(error))
            return ()
        for entry in kept:
            size += sum(map(len, entry.batch)) + sum(map(len, entry.commits))
            if fitting and size > MAX_RESPONSE_BYTES:
                break
            fitting.append(entry)
        return fitting
