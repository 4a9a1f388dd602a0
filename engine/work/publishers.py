"""Tells whether a silent subscriber's broker still gets messages. No I/O.

These brokers' queues are not read, so the evidence is the traffic of their other clients.
"""

from typing import NamedTuple

from engine.work.rhythm import Rhythm

MIN_BYTES, MIN_MESSAGE_BYTES = 100, 16
"""Less than this is the traffic of keep-alive messages."""


class Publisher(NamedTuple):
    """A service that mostly sends on its connections to a broker."""

    name: str
    broker: str
    sent_bytes: int
    quiet_ms: int
    """The time since its last traffic."""
    gaps_ms: tuple[int, ...] = ()
    """The usual gaps of those regular lines in its log that are on time."""

    def has_rhythm(self, late: Rhythm) -> bool:
        """Check whether it logs as often as the subscriber did."""
        return any(abs(it - late.gap_ms) <= late.gap_ms // 4 for it in self.gaps_ms)


class SentSince(NamedTuple):
    """What the publishers had sent when a silence was first examined."""

    silent_ms: int = 0
    at_ms: int = 0
    sent_bytes: tuple[tuple[str, int], ...] = ()

    def proves(self, publisher: Publisher, late: Rhythm, now_ms: int) -> bool:
        """Check whether ``publisher`` has since sent enough for the messages that the subscriber lacks."""
        before = dict(self.sent_bytes).get(publisher.name, publisher.sent_bytes)
        expected = MIN_MESSAGE_BYTES * (now_ms - self.at_ms) // late.gap_ms
        return publisher.sent_bytes - before >= max(MIN_BYTES, expected)
