"""Runs a node as an external monitor: its stored settings and its connection to the swarm."""

import asyncio
from contextlib import suppress
from functools import partial
from pathlib import Path

import msgspec
import structlog

from engine.consensus.bus.nats import NatsBus, connect_to_bus
from engine.consensus.client import Submitter
from engine.consensus.cluster.bootstrap import wait_for_genesis
from engine.consensus.cluster.genesis import Genesis
from engine.consensus.ledger.epoch_file import (
    newest_stored_epoch,
    read_epoch_configs,
    read_unverified_epoch_proofs,
)
from engine.core.clock import Clock, SystemClock
from engine.core.codec import Malformed
from engine.core.io.bounded_files import read_bounded_bytes
from engine.core.io.files import PRIVATE, replace_file
from engine.core.paths import DataPaths
from engine.core.process.instance_lock import acquire_instance_lock
from engine.core.process.logging_setup import log_to_stderr
from engine.core.signing import Ed25519Verifier
from engine.core.types import AgentId, AuthorId, Operation
from engine.server.external_monitor.notifier import read_notify_settings
from engine.server.external_monitor.process import check_monitor_target, run_external_monitor
from engine.server.external_monitor.target import MonitorTarget
from engine.server.nodes.join_protocol import NodeInventory
from engine.server.nodes.membership import NodeCredentials
from engine.server.nodes.node_info import publish_node_info
from engine.server.nodes.permits import AgentContacts
from engine.stream.link import EngineUnavailable

RENEW_EVERY_S = 60.0
BUS_CONNECT_TIMEOUT_S = 20.0
MAX_QUEUED_REPORTS = 64
"""Maximum number of reports queued while the swarm is unreachable. The oldest is dropped."""
MAX_BYTES = 64 << 10
log = structlog.get_logger()


class MonitorSettings(msgspec.Struct, frozen=True):
    """The stored settings of an external monitor."""

    url: str
    settings: str
    """Path of the file that configures its notification channels."""
    host: str = ""
    also: tuple[str, ...] = ()


def save_monitor_settings(paths: DataPaths, watching: MonitorSettings) -> None:
    """Save the given monitor settings in a node's data directory, which makes the node an external monitor."""
    replace_file(_file(paths), msgspec.json.encode(watching), mode=PRIVATE)


def check_monitor_settings(watching: MonitorSettings) -> None:
    """Check that an external monitor could start with the given settings. The URL may be empty.

    Raises:
        Malformed: An option is missing. The message names it.
    """
    notifier_config = read_notify_settings(Path(watching.settings))
    check_monitor_target(
        MonitorTarget("", "", watching.url, Path(), notifier_config, also=watching.also)
    )


def read_monitor_settings(paths: DataPaths) -> MonitorSettings | None:
    """Return the external monitor settings of the node at ``paths``, or None for an ordinary node.

    Raises:
        Malformed: The file is damaged.
    """
    try:
        data = read_bounded_bytes(_file(paths), MAX_BYTES, "join again")
        return msgspec.json.decode(data, type=MonitorSettings)
    except FileNotFoundError:
        return None
    except (OSError, msgspec.DecodeError) as error:
        raise Malformed(f"{_file(paths)}: {error}; join again") from None


def _file(paths: DataPaths) -> Path:
    return paths.root / "outside.json"


async def run_monitor_node(paths: DataPaths, watching: MonitorSettings) -> None:
    """Run the external monitor until cancelled, whether or not the swarm is reachable.

    Raises:
        Malformed: A file is invalid, or no notification channel is configured.
    """
    log_to_stderr("outside")
    await acquire_instance_lock(paths.actuator, "place", 0.0)
    clock = SystemClock()
    genesis, _, manifest = await wait_for_genesis(paths)
    notifier_config = read_notify_settings(Path(watching.settings))
    watched = MonitorTarget(
        *(
            manifest.name,
            manifest.slo.subject,
            watching.url,
            paths.root / "outside",
            notifier_config,
        ),
        host=watching.host,
        also=watching.also,
    )
    check_monitor_target(watched)  # Check first: the engine takes any contact as proof of life.
    line = _MonitorSwarmLink(NodeCredentials(paths), genesis, clock)
    async with asyncio.TaskGroup() as tasks:
        tasks.create_task(line.hold())
        tasks.create_task(run_external_monitor(watched, line, clock))


class _MonitorSwarmLink:
    """The monitor's bus connection to the swarm. It implements ``engine.server.external_monitor.target.SwarmLink``."""

    def __init__(self, credentials: NodeCredentials, genesis: Genesis, clock: Clock) -> None:
        self._credentials = credentials
        self._genesis = genesis
        self._clock = clock
        self._contacts = AgentContacts(genesis.agent_keys(), genesis.quorum, 0)  # No contact yet.
        self._is_notifying: bool | None = None
        self._engine_ms = 0
        self._outbox: asyncio.Queue[Operation] = asyncio.Queue(MAX_QUEUED_REPORTS)

    def last_seen_ms(self) -> int | None:
        """Return when both the engine and a quorum of agents were last heard from, or None if never.

        The result is the earlier of the two contact times, in monotonic milliseconds.
        """
        return min(self._contacts.enough_ms, self._engine_ms) or None

    def is_notifying(self) -> bool | None:
        """Return whether the engine last reported that it is sending notifications about a failure."""
        return self._is_notifying

    def submit(self, operation: Operation) -> None:
        """Queue ``operation`` for submission once the swarm is reachable."""
        if self._outbox.full():
            self._outbox.get_nowait()
        self._outbox.put_nowait(operation)

    def _now_ms(self) -> int:
        return self._clock.monotonic_ns() // 1_000_000

    def _on_message(self, subject: str, _payload: bytes) -> None:
        self._contacts.record_contact(AgentId(AuthorId(subject.partition(".")[2])), self._now_ms())

    def _on_failure_report(self, _subject: str, payload: bytes) -> None:
        self._is_notifying, self._engine_ms = payload == b"1", self._now_ms()

    async def hold(self) -> None:
        """Connect to the bus, retrying until that succeeds, and stay connected."""
        while True:
            await self._renew()
            with suppress(TimeoutError):
                async with asyncio.timeout(BUS_CONNECT_TIMEOUT_S):
                    bus = await connect_to_bus(
                        self._credentials.paths, self._credentials.known.person
                    )
                break
        try:
            await self._follow(bus)
        finally:
            await bus.close()

    async def _follow(self, bus: NatsBus) -> None:
        await bus.subscribe("head.*", self._on_message)
        await bus.subscribe("trouble.*", self._on_failure_report)
        credentials, verifier = self._credentials, Ed25519Verifier()
        name, epoch_configs_path = credentials.known.person, credentials.paths.epoch_configs
        submitter = Submitter(bus, credentials.signer, name, self._genesis, verifier, self._clock)
        submitter.epoch_proofs = partial(read_unverified_epoch_proofs, epoch_configs_path)
        for epoch_config in read_epoch_configs(epoch_configs_path, self._genesis, verifier)[1:]:
            submitter.speak_in(epoch_config)
        async with asyncio.TaskGroup() as tasks:
            tasks.create_task(submitter.run())
            tasks.create_task(self._speak(submitter))
            tasks.create_task(
                publish_node_info(bus, self._genesis.cluster, name, credentials.signer, {})
            )
            while True:
                await asyncio.sleep(RENEW_EVERY_S)
                await self._renew()
                for began in read_unverified_epoch_proofs(epoch_configs_path):
                    submitter.follow(began)

    async def _speak(self, submitter: Submitter) -> None:
        while True:
            await submitter.submit([await self._outbox.get()])

    async def _renew(self) -> None:
        """Fetch any new cluster configurations and the current message bus address from the engine."""
        known = newest_stored_epoch(self._credentials.paths.epoch_configs)
        try:
            welcome = await self._credentials.ask(
                NodeInventory(), self._clock.unix_ms(), known_epoch=known, is_external_monitor=True
            )
            self._credentials.take(welcome)
        except (EngineUnavailable, Malformed, OSError) as error:
            log.info("engine_request_failed", why=str(error))
