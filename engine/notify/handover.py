"""The old ``HandOver`` class for sending escalation alarms, kept for third-party code.

Each call sends alarms through the notifier's channels for the ``[handover]`` policy table.
"""

import weakref
from collections.abc import Sequence
from pathlib import Path
from typing import Protocol

from engine.consensus.cluster.policy import EscalationConfig
from engine.notify.channels.handover import handover_channels, previously_delivered_alarms
from engine.notify.delivery import DeliveryMode, DeliveryOptions
from engine.notify.engine_status import EscalationAlarm
from engine.notify.journal import DeliveryJournal
from engine.notify.message import message_of
from engine.notify.sender import DesiredNotification, Sender

__all__ = ["HandOver"]


class ClusterIdentity(Protocol):
    """The name and id of the cluster that raises the alarms. A ``Genesis`` provides both."""

    @property
    def name(self) -> str: ...
    @property
    def cluster(self) -> bytes: ...


class _CallerClock:
    """Clock that returns the time that the caller last supplied."""

    now_ms = 0

    def unix_ms(self) -> int:
        return self.now_ms

    def monotonic_ns(self) -> int:
        return self.now_ms * 1_000_000


class HandOver:
    """Sender that delivers each alarm once to the command or webhook configured in ``[handover]``."""

    def __init__(self, ways: EscalationConfig, path: Path, genesis: ClusterIdentity) -> None:
        """Set up the channels, and skip alarms that the file ``path`` lists as already delivered.

        New deliveries are recorded in a SQLite journal next to that file.
        """
        self._genesis, self._before, self._clock = (
            genesis,
            previously_delivered_alarms(path),
            _CallerClock(),
        )
        self._journal = DeliveryJournal(path.with_name(f"{path.name}.sqlite"))
        weakref.finalize(self, self._journal.close)
        named = handover_channels(ways, self._clock).items()
        self._senders = [Sender(name, way, self._journal, self._clock) for name, way in named]
        self.notices: tuple[str, ...] = ()
        """The delivery status of the newest alarm, as text."""
        self.is_stuck = False
        """Whether an alarm is still waiting for delivery."""

    async def tell(self, alarms: Sequence[EscalationAlarm], now_ms: int) -> None:
        """Send the undelivered alarms whose retry delay has passed."""
        self._clock.now_ms = now_ms
        fleet, cluster = self._genesis.name, self._genesis.cluster.hex()
        new = [message_of(it, fleet, cluster) for it in alarms if it.id not in self._before]
        for sender in self._senders:
            self._journal.let_go(sender.name, but={it.name for it in new})
            sender.want([DesiredNotification(it, DeliveryOptions(DeliveryMode.ONCE)) for it in new])
            for _ in range(len(new) or 1):
                await sender.send_next()
        why = "; ".join(it.why for it in self._senders if it.why)
        self.is_stuck = bool(why)
        if alarms:
            said = f"escalation NOT delivered: {why}" if why else "escalation delivered"
            nobody = "nobody was paged: no channel is configured in [handover]"
            self.notices = (f"{alarms[-1].id}: {said if self._senders else nobody}",)
