"""A node's part in paging for the engine's host: every node is a witness, and one is the standby.

The standby notifier is the external monitor's notifier, with settings from the engine.
"""

import asyncio
import shutil
from collections.abc import Callable
from contextlib import suppress
from functools import partial
from pathlib import Path
from urllib.parse import urlsplit

import msgspec
import structlog

from engine.consensus.cluster.genesis import Genesis
from engine.core.clock import Clock
from engine.core.codec import Malformed
from engine.core.interfaces import Bus
from engine.core.io.bounded_files import read_bounded_bytes
from engine.core.io.files import PRIVATE, replace_file
from engine.core.process.until import run_until_event
from engine.core.types import AgentId, AuthorId
from engine.outputs.notify.engine_status import EngineStatusReport
from engine.outputs.notify.settings import NotifierProcessConfig
from engine.server.external_monitor.standby_detector import (
    EngineOutage,
    StandbyDetector,
)
from engine.server.external_monitor.standby_messages import standby_status
from engine.server.external_monitor.standby_settings import StandbySettings, portable
from engine.server.nodes.join_protocol import StandbyReport
from engine.server.nodes.membership import NodeCredentials
from engine.server.nodes.permits import AgentContacts
from engine.stream.link import EngineUnavailable
from engine.stream.remote import NotAdmitted

WITNESS_EVERY_S = 3.0
FRESH_MS = 4_500
"""The engine publishes every 3 s. An older contact is not passed on, as it would postpone an outage's start."""
REPORT_EVERY_S = 5.0
STEP_EVERY_S = 1.0
CONNECT_TIMEOUT_S = 3.0
RESTART_AFTER_S = 5.0
MAX_FILE_BYTES = 1 << 20
_IN_CONTACT, _NO_CONTACT = b"1", b"0"
log = structlog.get_logger()


class StandbyRole:
    """Runs the standby notifier while the engine names this node, and publishes the node's witness reports."""

    def __init__(self, credentials: NodeCredentials, clock: Clock) -> None:
        self._credentials, self._clock = credentials, clock
        self._has_standby = False
        self._engine_ms: int | None = None
        self._standby: _Standby | None = None
        self._task: asyncio.Task[None] | None = None
        self._agents: AgentContacts | None = None

    async def follow(self, standby: str) -> None:
        """Start the standby notifier if ``standby`` names this node. Otherwise stop it and delete its secrets."""
        self._has_standby = bool(standby)
        if standby != self._credentials.known.person:
            await self.stop()
            shutil.rmtree(self._credentials.standby_directory, ignore_errors=True)
        elif self._task is None or self._task.done():
            self._standby = _Standby(self._credentials, self._clock, self._has_quorum)
            self._task = asyncio.create_task(self._standby.run())

    async def stop(self) -> None:
        """Stop the standby notifier, and keep its files."""
        if self._task is not None:
            self._task.cancel()
            await asyncio.wait({self._task})
        self._task = self._standby = None

    async def listen(self, bus: Bus, genesis: Genesis) -> None:
        """Follow the engine's messages on ``bus``, and publish whether they arrive, until cancelled."""
        name = self._credentials.known.person
        await bus.subscribe("trouble.*", self._on_engine)
        # An engine of an older release names no standby, and its bus rejects the subject.
        while not self._has_standby:  # noqa: ASYNC110
            await asyncio.sleep(STEP_EVERY_S)
        self._agents = AgentContacts(genesis.agent_keys(), genesis.quorum, self._now_ms())
        await bus.subscribe("head.*", self._on_agent)
        await bus.subscribe("witness.*", self._on_witness)
        while True:
            is_fresh = self._engine_ms is not None and self._now_ms() - self._engine_ms <= FRESH_MS
            if self._has_standby:
                report = _IN_CONTACT if is_fresh else _NO_CONTACT
                await bus.publish(f"witness.{name}", report)
            await asyncio.sleep(WITNESS_EVERY_S)

    def _now_ms(self) -> int:
        return self._clock.monotonic_ns() // 1_000_000

    def _has_quorum(self) -> bool:
        return self._agents is not None and not self._agents.is_cut_off(self._now_ms())

    def _on_agent(self, subject: str, _payload: bytes) -> None:
        if self._agents is not None:
            self._agents.record_contact(
                AgentId(AuthorId(subject.partition(".")[2])), self._now_ms()
            )

    def _on_engine(self, _subject: str, _payload: bytes) -> None:
        self._engine_ms = self._now_ms()
        if self._standby is not None:
            self._standby.detector.engine_contact(self._engine_ms)

    def _on_witness(self, subject: str, payload: bytes) -> None:
        node = subject.partition(".")[2]
        if self._standby is None or node == self._credentials.known.person:
            return
        if payload == _IN_CONTACT:
            self._standby.detector.engine_contact(self._now_ms())
        else:
            self._standby.detector.witness(node, self._now_ms())


class _Standby:
    """The standby notifier's tasks: fetch its settings, detect an outage and send the page."""

    def __init__(
        self, credentials: NodeCredentials, clock: Clock, has_quorum: Callable[[], bool]
    ) -> None:
        self._credentials, self._clock, self._has_quorum = credentials, clock, has_quorum
        self._directory = credentials.standby_directory
        self._settings = _read(self._directory / "settings.json", StandbySettings)
        self._saved = _read(self._directory / "outages.json", tuple[EngineOutage, ...]) or ()
        self.detector = StandbyDetector(self._saved, self._now_ms())
        self._changed = asyncio.Event()

    async def run(self) -> None:
        """Run until cancelled, or until the engine no longer admits this node."""
        while True:
            try:
                self._directory.mkdir(mode=0o700, exist_ok=True)
                async with asyncio.TaskGroup() as tasks:
                    others = [tasks.create_task(it) for it in (self._detect(), self._notify())]
                    await self._report()
                    for task in others:
                        task.cancel()
            except Exception as error:
                # Log only the types, because a message may contain a secret URL.
                errors = error.exceptions if isinstance(error, ExceptionGroup) else (error,)
                log.error("standby_failed", why=[type(it).__name__ for it in errors])
                await asyncio.sleep(RESTART_AFTER_S)
            else:
                shutil.rmtree(self._directory, ignore_errors=True)
                return

    def _now_ms(self) -> int:
        return self._clock.monotonic_ns() // 1_000_000

    async def _report(self) -> None:
        """Send the outages to the engine and take the current settings, until this node is removed."""
        while True:
            known, settings = self._credentials.known, self._settings
            report = StandbyReport(
                *(known.cluster, known.person, self._clock.unix_ms()),
                can_page=settings is not None and settings.channels.can_page,
                outages=tuple(self.detector.outages),
            )
            try:
                received = await self._credentials.report_standby(report)
                self.detector.engine_contact(self._now_ms())
                if received != settings:
                    self._store(received)
            except NotAdmitted:
                return
            except (EngineUnavailable, Malformed, OSError) as error:
                log.debug("standby_not_reported", why=str(error))
            await asyncio.sleep(REPORT_EVERY_S)

    def _store(self, settings: StandbySettings) -> None:
        file = self._directory / "settings.json"
        replace_file(file, msgspec.json.encode(settings), mode=PRIVATE, durable=True)
        self._settings = settings
        self._changed.set()
        log.info("standby_configured", channels=settings.channels.names)

    async def _detect(self) -> None:
        while True:
            responds = not self.detector.is_silent(self._now_ms()) or await self._host_responds()
            self.detector.step(self._now_ms(), self._clock.unix_ms(), host_responds=responds)
            if (outages := tuple(self.detector.outages)) != self._saved:
                self._saved = outages
                log.warning("engine_outage", outage=msgspec.to_builtins(outages[-1]))
                with suppress(OSError):  # A full disk must not prevent the page.
                    file = self._directory / "outages.json"
                    replace_file(file, msgspec.json.encode(outages), mode=PRIVATE, durable=True)
            await asyncio.sleep(STEP_EVERY_S)

    async def _host_responds(self) -> bool:
        """Check whether the engine's host accepts or refuses a connection to the engine's port."""
        address = urlsplit(self._credentials.known.url)
        try:
            async with asyncio.timeout(CONNECT_TIMEOUT_S):
                _, writer = await asyncio.open_connection(address.hostname, address.port)
        except OSError as error:
            return isinstance(error, ConnectionRefusedError)
        writer.close()
        return True

    async def _notify(self) -> None:
        """Run the notifier, and restart it whenever the settings change."""
        # Only the standby's node pays for the channels' libraries.
        from engine.server.external_monitor.notifier import run_standby_notifier

        while self._settings is None:
            await self._changed.wait()
        while True:
            self._changed.clear()
            settings = self._settings
            # The node drops the command itself, because it runs no program that the engine names.
            config = NotifierProcessConfig(portable(settings.channels.notify))
            sending = run_standby_notifier(
                *(self._directory, config, settings.channels.secrets),
                *(partial(self._status, settings), self.detector.delivered, self._clock),
            )
            await run_until_event(self._changed, sending)

    def _status(self, settings: StandbySettings, sender: str) -> EngineStatusReport:
        newest = self.detector.outages[-1] if self.detector.outages else None
        return standby_status(
            *(newest, settings, self._credentials.known.person, sender, self._clock.unix_ms()),
            has_quorum=self._has_quorum(),
        )


def _read[T](file: Path, kind: type[T]) -> T | None:
    try:
        return msgspec.json.decode(read_bounded_bytes(file, MAX_FILE_BYTES, "remove it"), type=kind)
    except FileNotFoundError:
        return None
    except (OSError, Malformed, msgspec.DecodeError) as error:
        log.warning("standby_file_not_used", file=file.name, why=type(error).__name__)
        return None
