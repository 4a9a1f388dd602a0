"""The external monitor's configuration, and its interface to the swarm."""

from pathlib import Path
from typing import Protocol

import msgspec

from engine.core.types import SloProbeReported
from engine.outputs.notify.settings import NotifierProcessConfig


class MonitorTarget(msgspec.Struct, frozen=True):
    """The site to monitor, and where to send notifications about it."""

    fleet: str
    """The fleet's name, as it appears in other notifications."""
    subject: str
    """The name of the SLO in the fleet manifest."""
    url: str
    """The URL that customers use, or ``tcp://host:port``."""
    directory: Path
    """The monitor's private directory, for its state and its record of sent notifications."""
    notifier_config: NotifierProcessConfig
    """The notification settings, from ``engine.server.external_monitor.notifier.read_notify_settings``."""
    host: str = ""
    """The host name that customers use, if ``url`` contains only an IP address."""
    also: tuple[str, ...] = ()
    """Extra targets for the connectivity check. They are contacted only when connectivity is in doubt."""


class SwarmLink(Protocol):
    """The external monitor's connection to the swarm. No method blocks."""

    def last_seen_ms(self) -> int | None:
        """Return the time of the last contact with the swarm, or None if there has been none.

        The time is ``clock.monotonic_ns() // 1_000_000``. It is the older of two contacts: with a
        quorum of agents, and with the engine, which is needed for notifications. For a healthy
        swarm it must be at most ten seconds old, or the swarm is considered down.
        """
        ...

    def is_notifying(self) -> bool | None:
        """Check whether the swarm is already notifying people about user impact, as of the last contact.

        A maintenance window also counts. An incident without user impact does not, because it may
        stay open for days and would hide a site outage. Return None if it is unknown; the monitor
        then notifies too.
        """
        ...

    def submit(self, operation: SloProbeReported) -> None:
        """Queue a report on the site's status, to be written to the ledger when that is possible."""
        ...
