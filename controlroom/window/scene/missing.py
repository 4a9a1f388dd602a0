"""Detection of consensus messages that did not reach one of their receivers. No I/O.

A trace contains only received messages, so a lost message leaves no record. But replicas broadcast
to all members, so a message that only some agents received counts as missing at the others after a
timeout. Time is taken from the records, so a recording gives the same result as a live engine.
"""

from collections import OrderedDict
from collections.abc import Mapping
from typing import NamedTuple

from controlroom.window.timeline import Sent

WAIT_S = 1.5
"""Timeout for a record to arrive. Agents send their traces several times per second."""
SOUND_S = 0.5
"""Broadcasts this soon after the first record are ignored, as they may predate the trace in part."""
MOST = 4_096
"""Maximum number of broadcasts tracked at once. The oldest are dropped."""
_TO_ALL = frozenset({"pre-prepare", "prepare", "commit", "view-change", "new-view"})


class Saying(NamedTuple):
    """The fields that identify one agent's broadcast across its trace records."""

    sender: str
    kind: str
    view: int
    sequence_number: int


class Lack(NamedTuple):
    """A broadcast and one receiver that has no record of it."""

    saying: Saying
    receiver: str
    first: Sent
    """The record of the same broadcast from another receiver."""


class Missing:
    """Tracker that waits for every member's record of each broadcast."""

    def __init__(self, members: Mapping[str, int]) -> None:
        """Create a tracker that expects records from all ``members``."""
        self._members = frozenset(members)
        self._open: OrderedDict[Saying, tuple[Sent, set[str]]] = OrderedDict()
        self._closed: OrderedDict[Saying, None] = OrderedDict()
        """Broadcasts whose timeout has passed. Retransmissions of them are not tracked again."""
        self._began_s = float("inf")
        self._now_s = float("-inf")
        self._listening: set[str] = set()
        """Agents that have reported any received message. No records are expected from the others."""
        self.given_up = 0
        """Number of broadcasts dropped because the tracker was full."""

    def heard(self, sent: Sent) -> Saying | None:
        """Add a trace record, and return its broadcast's key, or None if it is not a broadcast."""
        event = sent.event
        self._began_s = min(self._began_s, sent.sent_s)
        self._now_s = max(self._now_s, sent.received_s)
        self._listening.add(event.receiver)
        if event.kind not in _TO_ALL:
            return None
        saying = Saying(event.sender, event.kind, event.view, event.sequence_number)
        if saying in self._closed:
            return saying
        known = self._open.get(saying)
        if known is None:
            self._open[saying] = (sent, {event.receiver})
        else:
            first, receivers = known
            receivers.add(event.receiver)
            if sent.sent_s < first.sent_s:
                self._open[saying] = (sent, receivers)
        while len(self._open) > MOST:
            self._open.popitem(last=False)
            self.given_up += 1
        return saying

    def overdue(self) -> list[Lack]:
        """Return the deliveries that have timed out. Each is returned only once."""
        found: list[Lack] = []
        for saying in list(self._open):
            first, receivers = self._open[saying]
            if first.sent_s > self._now_s - WAIT_S:
                break
            del self._open[saying]
            self._close(saying)
            if first.sent_s < self._began_s + SOUND_S:
                continue
            lacking = (self._members & self._listening) - receivers - {saying.sender}
            found += [Lack(saying, receiver, first) for receiver in sorted(lacking)]
        return found

    def _close(self, saying: Saying) -> None:
        self._closed[saying] = None
        if len(self._closed) > MOST:
            self._closed.popitem(last=False)
