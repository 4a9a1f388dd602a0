"""Sends the external monitor's notifications, using the same notifier code as the engine."""

import os
from collections.abc import Callable
from contextlib import closing
from pathlib import Path

import aiohttp
import msgspec
import structlog
from msgspec.structs import replace

from engine.consensus.cluster.policy import EscalationConfig
from engine.core.clock import Clock
from engine.core.codec import Malformed
from engine.core.io.toml_files import read_toml
from engine.core.paths import DataPaths
from engine.core.signing import Ed25519Signer, Signer
from engine.notify.engine_status import EngineStatusReport
from engine.notify.journal import DeliveryJournal
from engine.notify.settings import NotifierProcessConfig, read_notify_config
from engine.server.notifier_process import Notifier

__all__ = ["has_channel", "read_notify_settings", "run_monitor_notifier"]

SituationSource = Callable[[str], EngineStatusReport]
"""A function that takes the monitor's public key in hex and returns the current state."""

log = structlog.get_logger()


def read_notify_settings(path: Path) -> NotifierProcessConfig:
    """Read the notification (``[notify]``) and escalation (``[handover]``) sections of a settings file.

    Raises:
        Malformed: The file is missing or invalid.
    """
    tell = read_notify_config(path)
    try:
        handover = msgspec.convert(read_toml(path).get("handover", {}), EscalationConfig)
    except OSError as error:
        raise Malformed(f"{path}: cannot read the file: {error.strerror}") from None
    except msgspec.ValidationError as error:
        raise Malformed(f"{path}: handover: {error}") from None
    return NotifierProcessConfig(tell, handover)


def has_channel(ways: NotifierProcessConfig) -> bool:
    """Check whether any notification channel is configured."""
    return bool(ways.ways)


async def run_monitor_notifier(
    folder: Path, ways: NotifierProcessConfig, look: SituationSource, clock: Clock
) -> None:
    """Send the external monitor's notifications until cancelled.

    The caller passes a function that returns the current outage status, the channel settings, and
    the directory for the delivery journal.
    """
    if os.geteuid() == 0 and ways.tell is not None and ways.tell.public_url:
        log.warning("public_url_ignored", fix="run the external monitor as a user other than root")
        ways = replace(ways, tell=replace(ways.tell, public_url=""))
    paths = DataPaths(folder)
    paths.make_private(paths.teller)
    signer = Ed25519Signer.load_or_create(paths.teller / "key")
    with closing(DeliveryJournal(paths.teller_journal)) as journal:
        async with aiohttp.ClientSession() as session:
            await _MonitorNotifier(look, paths, ways, signer, journal, session, clock).run()


class _MonitorNotifier(Notifier):
    """A notifier that gets the outage status by calling a function, instead of from an engine."""

    def __init__(
        self,
        look: SituationSource,
        paths: DataPaths,
        ways: NotifierProcessConfig,
        signer: Signer,
        journal: DeliveryJournal,
        session: aiohttp.ClientSession,
        clock: Clock,
    ) -> None:
        super().__init__(paths, ways, signer, journal, session, clock)
        self._look = look
        self._watcher = signer.public_key.hex()

    def think(self) -> None:
        """Fetch the current outage status, then decide which notifications to send."""
        self.hear(self._look(self._watcher))
        super().think()
