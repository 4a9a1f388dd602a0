"""Sends the external monitor's notifications, using the same notifier code as the engine."""

import os
from collections.abc import Callable, Mapping
from contextlib import closing
from functools import partial
from pathlib import Path

import aiohttp
import msgspec
import structlog
from msgspec.structs import replace

from engine.consensus.cluster.policy import EscalationConfig
from engine.core.clock import Clock
from engine.core.codec import Malformed
from engine.core.io.toml_files import read_toml
from engine.core.net.http_session import http_session
from engine.core.paths import DataPaths
from engine.core.signing import Ed25519Signer, Signer
from engine.outputs.notify.engine_status import EngineStatusReport
from engine.outputs.notify.journal import DeliveryJournal, open_journal
from engine.outputs.notify.message import NotificationMessage
from engine.outputs.notify.secrets import Secrets, variable_of
from engine.outputs.notify.settings import NotifierProcessConfig, read_notify_config
from engine.server.notifier.notifier_process import Notifier

SituationSource = Callable[[str], EngineStatusReport]
"""A function that takes the monitor's public key in hex and returns the current state."""

log = structlog.get_logger()


def read_notify_settings(path: Path) -> NotifierProcessConfig:
    """Read the notification (``[notify]``) and escalation (``[handover]``) sections of a settings file.

    Raises:
        Malformed: The file is missing or invalid.
    """
    notify = read_notify_config(path)
    try:
        handover = msgspec.convert(read_toml(path).get("handover", {}), EscalationConfig)
    except OSError as error:
        raise Malformed(f"{path}: cannot read the file: {error.strerror}") from None
    except msgspec.ValidationError as error:
        raise Malformed(f"{path}: handover: {error}") from None
    return NotifierProcessConfig(notify, handover)


def has_channel(notifier_config: NotifierProcessConfig) -> bool:
    """Check whether any notification channel is configured."""
    return bool(notifier_config.channel_names)


async def run_monitor_notifier(
    directory: Path,
    notifier_config: NotifierProcessConfig,
    read_status: SituationSource,
    clock: Clock,
) -> None:
    """Send the external monitor's notifications until cancelled.

    The caller passes a function that returns the current outage status, the channel settings, and
    the directory for the delivery journal.
    """
    if (
        os.geteuid() == 0
        and notifier_config.notify is not None
        and notifier_config.notify.public_url
    ):
        log.warning("public_url_ignored", fix="run the external monitor as a user other than root")
        notifier_config = replace(
            notifier_config, notify=replace(notifier_config.notify, public_url="")
        )
    await _run(directory, partial(_MonitorNotifier, read_status, notifier_config, None), clock)


async def run_standby_notifier(
    directory: Path,
    notifier_config: NotifierProcessConfig,
    secrets: Mapping[str, str],
    read_status: SituationSource,
    on_paged: Callable[[], None],
    clock: Clock,
) -> None:
    """Send the standby's notifications until cancelled. ``on_paged`` is called for each delivered page."""
    given = Secrets(str(directory), {variable_of(name): it for name, it in secrets.items()})
    await _run(
        directory, partial(_StandbyNotifier, on_paged, read_status, notifier_config, given), clock
    )


async def _run(directory: Path, create: Callable[..., Notifier], clock: Clock) -> None:
    paths = DataPaths(directory)
    paths.make_private(paths.notifier_dir)
    signer = Ed25519Signer.load_or_create(paths.notifier_dir / "key")
    with closing(open_journal(paths.notifier_journal)) as journal:
        async with http_session() as session:
            await create(paths, signer, journal, session, clock).run()


class _MonitorNotifier(Notifier):
    """A notifier that gets the outage status by calling a function, instead of from an engine."""

    def __init__(
        self,
        read_status: SituationSource,
        notifier_config: NotifierProcessConfig,
        secrets: Secrets | None,
        paths: DataPaths,
        signer: Signer,
        journal: DeliveryJournal,
        session: aiohttp.ClientSession,
        clock: Clock,
    ) -> None:
        super().__init__(paths, notifier_config, signer, journal, session, clock, secrets)
        self._read_status = read_status
        self._monitor_key = signer.public_key.hex()

    def think(self) -> None:
        """Fetch the current outage status, then decide which notifications to send."""
        self.receive(self._read_status(self._monitor_key))
        super().think()


class _StandbyNotifier(_MonitorNotifier):
    """A monitor's notifier that shares its bots with the engine's notifier."""

    def __init__(
        self,
        on_paged: Callable[[], None],
        read_status: SituationSource,
        notifier_config: NotifierProcessConfig,
        secrets: Secrets,
        paths: DataPaths,
        signer: Signer,
        journal: DeliveryJournal,
        session: aiohttp.ClientSession,
        clock: Clock,
    ) -> None:
        super().__init__(
            read_status, notifier_config, secrets, paths, signer, journal, session, clock
        )
        self._on_paged = on_paged
        # A chat service delivers each click to one listener, which must be the engine's.
        self._ears = {name: it for name, it in self._ears.items() if name == "PagerDuty"}

    def _called(self, channel: str, message: NotificationMessage) -> None:
        super()._called(channel, message)
        self._on_paged()
