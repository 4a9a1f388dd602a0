"""Detection of consensus messages that did not reach one of their receivers. No I/O.

A trace contains only received messages, so a lost message leaves no record. But replicas broadcast
to all members, so a message that only some agents received counts as missing at the others after a
timeout. Time is taken from the records, so a recording gives the same result as a live engine.
"""

from collections import OrderedDict
from collections.abc import Mapping
from typing import NamedTuple

from controlroom.window.timeline import TimedMessage

WAIT_S = 1.5
"""Timeout for a record to arrive. Agents send their traces several times per second."""
WARM_UP_S = 0.5
"""Broadcasts this soon after the first record are ignored, as they may predate the trace in part."""
MAX_PENDING = 4_096
"""Maximum number of broadcasts tracked at once. The oldest are dropped."""
_BROADCAST_KINDS = frozenset({"pre-prepare", "prepare", "commit", "view-change", "new-view"})


class BroadcastKey(NamedTuple):
    """The fields that identify one agent's broadcast across its trace records."""

    sender: str
    kind: str
    view: int
    sequence_number: int


class MissingDelivery(NamedTuple):
    """A broadcast and one receiver that has no record of it."""

    broadcast: BroadcastKey
    receiver: str
    first: TimedMessage
    """The record of the same broadcast from another receiver."""


class MissingDeliveryDetector:
    """Detector of consensus broadcasts that some agents received and others did not."""

    def __init__(self, members: Mapping[str, int]) -> None:
        """Create a detector that expects each broadcast to reach all agents in ``members``."""
        self._members = frozenset(members)
        self._open: OrderedDict[BroadcastKey, tuple[TimedMessage, set[str]]] = OrderedDict()
        self._closed: OrderedDict[BroadcastKey, None] = OrderedDict()
        """Broadcasts whose timeout has passed. Retransmissions of them are not tracked again."""
        self._began_s = float("inf")
        self._now_s = float("-inf")
        self._listening: set[str] = set()
        """Agents that have reported any received message. No records are expected from the others."""
        self.given_up = 0
        """Number of broadcasts dropped because the tracker was full."""

    def record_delivery(self, sent: TimedMessage) -> BroadcastKey | None:
        """Record that an agent received the given consensus message.

        Returns the key of the broadcast to which the message belongs, or None if it was not broadcast.
        """
        event = sent.event
        self._began_s = min(self._began_s, sent.sent_s)
        self._now_s = max(self._now_s, sent.received_s)
        self._listening.add(event.receiver)
        if event.kind not in _BROADCAST_KINDS:
            return None
        broadcast = BroadcastKey(event.sender, event.kind, event.view, event.sequence_number)
        if broadcast in self._closed:
            return broadcast
        known = self._open.get(broadcast)
        if known is None:
            self._open[broadcast] = (sent, {event.receiver})
        else:
            first, receivers = known
            receivers.add(event.receiver)
            if sent.sent_s < first.sent_s:
                self._open[broadcast] = (sent, receivers)
        while len(self._open) > MAX_PENDING:
            self._open.popitem(last=False)
            self.given_up += 1
        return broadcast

    def overdue(self) -> list[MissingDelivery]:
        """Return the broadcast messages that an agent has still not received after ``WAIT_S``.

        Each missing delivery is returned only once.
        """
        found: list[MissingDelivery] = []
        for broadcast in list(self._open):
            first, receivers = self._open[broadcast]
            if first.sent_s > self._now_s - WAIT_S:
                break
            del self._open[broadcast]
            self._close(broadcast)
            if first.sent_s < self._began_s + WARM_UP_S:
                continue
            lacking = (self._members & self._listening) - receivers - {broadcast.sender}
            found += [MissingDelivery(broadcast, receiver, first) for receiver in sorted(lacking)]
        return found

    def _close(self, broadcast: BroadcastKey) -> None:
        self._closed[broadcast] = None
        if len(self._closed) > MAX_PENDING:
            self._closed.popitem(last=False)
