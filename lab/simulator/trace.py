"""Trace of a simulation: message events for the UI, and a hash for comparing runs."""

import hashlib

from engine.consensus.effects import PacketTrace
from engine.core.types import AgentId, TraceEvent

NS_PER_MS = 1_000_000
HASH_BATCH_PARTS = 1_000
"""Number of parts that are hashed together, because each call costs as much as hashing a line."""


class Tracer:
    """A recorder that hashes every received message and optionally keeps the events."""

    def __init__(self, *, keep: bool = False) -> None:
        self.events: list[TraceEvent] | None = [] if keep else None
        self._hash = hashlib.sha256()
        self._unhashed: list[bytes] = []

    def message(self, receiver: AgentId, seen: PacketTrace, sent_ms: int, now_ms: int) -> None:
        """Record the receipt or rejection of one message."""
        view, number, digest = seen.position
        line = (
            f"{now_ms} {sent_ms} {seen.sender}>{receiver} {seen.kind} {view} "
            f"{number} {seen.refused}\n"
        )
        self._note(line.encode(), digest)
        if self.events is not None:
            event = TraceEvent(
                seen.sender, receiver, seen.kind, view, number, digest[:8],
                sent_ms * NS_PER_MS, now_ms * NS_PER_MS, seen.refused[:80],
            )  # fmt: skip
            self.events.append(event)

    def fact(self, agent: AgentId, fact: bytes, now_ms: int) -> None:
        """Record a local event of a node, such as an executed entry or a restart."""
        self._note(f"{now_ms} {agent} ".encode(), fact)

    def _note(self, *parts: bytes) -> None:
        self._unhashed += parts
        if len(self._unhashed) > HASH_BATCH_PARTS:
            self._hash_all()

    def _hash_all(self) -> None:
        self._hash.update(b"".join(self._unhashed))
        self._unhashed.clear()

    @property
    def digest(self) -> str:
        """The trace hash, which is equal for two runs with identical events and timing."""
        self._hash_all()
        return self._hash.hexdigest()
