"""The actuator process: executes the fixes that a quorum has signed, and accepts freeze commands."""

import asyncio
from collections.abc import AsyncGenerator, Sequence
from contextlib import (
    AbstractAsyncContextManager,
    aclosing,
    asynccontextmanager,
    closing,
    nullcontext,
    suppress,
)
from functools import partial
from pathlib import Path
from typing import NamedTuple

import structlog

from engine.config.loader import EngineSettings, binding_digests, demo_settings_file, settings_of
from engine.config.reload import watch_settings
from engine.consensus.bus.nats import NatsBus, connect_to_bus, create_and_publish_bus_key
from engine.consensus.client import Submitter
from engine.consensus.cluster.bootstrap import (
    check_key,
    publish_key_for_bootstrap,
    wait_for_file,
    wait_for_genesis,
    wait_s,
)
from engine.consensus.cluster.epoch_config import amendments_of
from engine.consensus.cluster.genesis import ACTUATOR, Genesis
from engine.consensus.ledger.epoch_file import read_epoch_configs, read_unverified_epoch_proofs
from engine.core.clock import SystemClock
from engine.core.codec import Malformed
from engine.core.io.reserved_space import WAL_RESERVE_BYTES
from engine.core.paths import DataPaths
from engine.core.process.disk_space import keep_space_reserved
from engine.core.process.instance_lock import init_locked_process
from engine.core.process.release import release_running
from engine.core.process.scheduler import current_scheduler, next_tick
from engine.core.process.until import run_until_event
from engine.core.signing import Ed25519Signer, Ed25519Verifier
from engine.core.types import Operation
from engine.observe.fleet.manifest import Manifest
from engine.remediation.actuator.actuator import Actuator
from engine.remediation.actuator.freeze_socket import serve_freeze_socket
from engine.remediation.actuator.freeze_sync import FreezeSync
from engine.remediation.actuator.freeze_tcp import serve_freeze_port
from engine.remediation.actuator.journal import ActionJournal
from engine.server.actuator.actuator_status import serve_actuator_status
from engine.server.actuator.executors import open_executor
from engine.server.checks.machine_monitor import MachineMonitor
from engine.server.checks.peer_exchange import PeerExchange
from engine.server.delivery.change_delivery import ChangeSender
from engine.server.delivery.evidence_recorder import EvidenceRecorder
from engine.server.delivery.socket_relay import export_sockets
from engine.server.diagnostics.diagnostic_socket import serve_diagnostic_socket
from engine.server.discovery.workload_discovery import WorkloadDiscovery
from engine.server.format_upgrade import upgrading

MAX_QUEUED_REQUESTS = 64
"""Further requests are dropped. Agents resend a request until its outcome is reported."""
MAX_CONCURRENT_REQUESTS = 16
EPOCH_POLL_INTERVAL_S = 2.0

log = structlog.get_logger()


class DeferredReporter:
    """A reporter of action outcomes that holds them back until the message bus is connected."""

    def __init__(self) -> None:
        self._submitter: asyncio.Future[Submitter] = asyncio.get_running_loop().create_future()

    def reached_by(self, submitter: Submitter) -> None:
        """Provide the bus connection ``submitter``, through which waiting and future reports are sent."""
        self._submitter.set_result(submitter)

    async def submit(self, operations: Sequence[Operation]) -> int:
        """Submit ``operations`` to the ledger once the bus is connected, and return their sequence number."""
        submitter = await asyncio.shield(self._submitter)
        return await submitter.submit(operations)


class RemoteActuatorAddresses(NamedTuple):
    """Addresses for an actuator whose bus and clients are on other machines."""

    servers: tuple[str, ...]
    """The addresses of the bus servers."""
    freeze_address: tuple[str, int]
    """The listen address for freeze and unfreeze commands."""


async def run_actuator(
    paths: DataPaths, distributed: RemoteActuatorAddresses | None = None
) -> None:
    """Run the actuator for the data directory ``paths`` until cancelled.

    Raises:
        Malformed: A file in the data directory is invalid or does not match the genesis.
        KeyFileError: The actuator's key cannot be used.
    """
    release_running()  # Cached now, before an upgrade can replace the files.
    # Ensure that two actuators never run at the same time.
    await init_locked_process(
        paths.actuator, "actuator", 0.0 if distributed is None else wait_s(paths)
    )
    signer = Ed25519Signer.load_or_create(paths.actuator / "key")
    await publish_key_for_bootstrap(paths, ACTUATOR, signer)
    genesis, rules, manifest = await wait_for_genesis(paths)
    check_key(genesis, ACTUATOR, signer, paths.actuator / "key")
    if distributed is not None:
        create_and_publish_bus_key(paths, ACTUATOR)
    clock, verifier = SystemClock(), Ed25519Verifier()
    # Load the epochs that were verified before this restart. Later ones come from the ledger.
    _, *known = read_epoch_configs(paths.epoch_configs, genesis, verifier)
    evidence, changes = EvidenceRecorder(paths.actuator, clock), ChangeSender()
    monitor = MachineMonitor(paths, clock, evidence)
    discovery = WorkloadDiscovery(monitor, paths.actuator / "discovery.json")
    if paths.settings.exists():  # The demo's agents expect a status every second.
        current_scheduler().allow_idle()
    async with aclosing(monitor), upgrading(paths, is_actuator=True):
        while True:
            fleet = amendments_of(known[-1] if known else genesis).fleet_in(manifest)
            ordered, settings = DeferredReporter(), settings_of(paths)
            awaits_shop = not (paths.settings.exists() or demo_settings_file(paths).exists())
            async with (
                open_executor(paths, clock, evidence, changes, fleet, monitor) as executor,
                discovery.running(settings, fleet, ordered.submit),
                serve_diagnostic_socket(paths, evidence),
            ):
                with closing(ActionJournal(paths.actuator / "journal.sqlite")) as journal:
                    actuator = Actuator(
                        genesis, rules, manifest, verifier, journal, executor, ordered, clock
                    )
                    actuator.before_action = evidence.before_action
                    actuator.bound = binding_digests(settings_of(paths, fleet))
                    actuator.resume(known)
                    discovery.is_outdated = actuator.another_fleet.is_set
                    discovery.is_fixing = actuator.is_busy
                    # Listen before connecting to the bus, so that freezing works even if the bus is
                    # down.
                    async with (
                        serve_actuator_status(paths, partial(_epoch_of, actuator)),
                        _freeze_listener(paths, distributed, actuator, signer),
                        _reopen_for_shop(paths, actuator) if awaits_shop else nullcontext(),
                        _reopen_for_settings(paths, settings, actuator)
                        if distributed
                        else nullcontext(),
                    ):
                        await _serve_bus(
                            *(paths, distributed, actuator, signer, ordered, genesis),
                            *(evidence, changes, monitor.exchange),
                        )
            # The fleet has changed, so its executors must be reopened.
            _, *known = actuator.epoch_configs


def config_of(actuator: Actuator) -> tuple[Genesis, Manifest]:
    """Return the newest epoch that ``actuator`` knows, and its fleet."""
    return actuator.epoch_configs[-1], actuator.fleet


def _epoch_of(actuator: Actuator) -> int:
    return actuator.epoch_configs[-1].epoch


async def _follow_stored_epochs(paths: DataPaths, submitter: Submitter) -> None:
    """Verify and enter the epochs whose announcement on the bus was missed, as during a restart."""
    seen_ns = 0
    while True:
        with suppress(OSError, Malformed):  # The engine writes the file again.
            if (changed_ns := paths.epoch_configs.lstat().st_mtime_ns) != seen_ns:
                seen_ns = changed_ns
                for proof in read_unverified_epoch_proofs(paths.epoch_configs)[-1:]:
                    submitter.follow(proof)
        await next_tick(EPOCH_POLL_INTERVAL_S)


@asynccontextmanager
async def _reopen_for_shop(paths: DataPaths, actuator: Actuator) -> AsyncGenerator[None]:
    """Make ``actuator`` reopen its executors when a demo shop that starts later writes its settings."""

    async def wait() -> None:
        await wait_for_file(demo_settings_file(paths))
        actuator.another_fleet.set()

    waiting = asyncio.create_task(wait())
    try:
        yield
    finally:
        waiting.cancel()


@asynccontextmanager
async def _reopen_for_settings(
    paths: DataPaths, settings: EngineSettings | None, actuator: Actuator
) -> AsyncGenerator[None]:
    """Make ``actuator`` reopen its executors when an engine that is redeployed later writes new settings."""
    watching = asyncio.create_task(watch_settings(paths, lambda: settings, actuator.another_fleet))
    try:
        yield
    finally:
        watching.cancel()


async def _serve_bus(
    paths: DataPaths,
    distributed: RemoteActuatorAddresses | None,
    actuator: Actuator,
    signer: Ed25519Signer,
    ordered: DeferredReporter,
    genesis: Genesis,
    evidence: EvidenceRecorder,
    changes: ChangeSender,
    peers: PeerExchange,
) -> None:
    """Execute the fixes that agents request over the message bus, until the service list changes."""
    if distributed is None:  # An installed actuator starts before the engine.
        await wait_for_file(paths.bus_credential(ACTUATOR))
    bus = await connect_to_bus(
        paths, ACTUATOR, distributed.servers if distributed is not None else ()
    )
    try:
        submitter = Submitter(bus, signer, ACTUATOR, genesis, Ed25519Verifier(), SystemClock())
        submitter.epoch_proofs = partial(read_unverified_epoch_proofs, paths.epoch_configs)
        submitter.speak_in(actuator.epoch_configs[-1])
        submitter.on_epoch_start = lambda began: actuator.begin(began.epoch_config)
        ordered.reached_by(submitter)
        sync = FreezeSync(actuator, ACTUATOR, signer, Ed25519Verifier(), bus)
        async with asyncio.TaskGroup() as tasks:
            recording = tasks.create_task(
                evidence.run(bus, ACTUATOR, submitter, lambda: actuator.records_evidence)
            )
            changes.current_fleet = lambda: actuator.fleet
            delivering = tasks.create_task(changes.run(bus, ACTUATOR))
            following = tasks.create_task(_follow_stored_epochs(paths, submitter))
            config = partial(config_of, actuator)
            mapping = tasks.create_task(peers.run(bus, ACTUATOR, signer, config))
            learning = tasks.create_task(
                peers.record_calls(config, ordered.submit, actuator.is_busy)
            )
            journals = (paths.actuator / "journal.sqlite", paths.executor_store)
            reserves = {Path(f"{it}-wal"): WAL_RESERVE_BYTES // 3 for it in journals}
            reserving = tasks.create_task(keep_space_reserved(reserves))
            agents = [it.id for it in genesis.agents]
            relaying = tasks.create_task(export_sockets(paths, bus, signer, agents))
            await run_until_event(
                actuator.retired, execute_requests(actuator, bus, submitter, sync)
            )
            recording.cancel()
            delivering.cancel()
            following.cancel()
            mapping.cancel()
            learning.cancel()
            relaying.cancel()
            reserving.cancel()
    finally:
        await bus.close()


def _freeze_listener(
    paths: DataPaths,
    distributed: RemoteActuatorAddresses | None,
    actuator: Actuator,
    signer: Ed25519Signer,
) -> AbstractAsyncContextManager[None]:
    """Return the listener for freeze commands: a Unix socket, or a TCP port for remote clients."""
    if distributed is None:
        return serve_freeze_socket(paths.freeze_socket, actuator.freeze_or_unfreeze)
    return serve_freeze_port(distributed.freeze_address, actuator.freeze_or_unfreeze, signer)


async def execute_requests(
    actuator: Actuator, bus: NatsBus, submitter: Submitter, sync: FreezeSync | None = None
) -> None:
    """Execute the fixes that agents request, concurrently, and report their outcomes to the ledger."""
    slots = asyncio.Semaphore(MAX_CONCURRENT_REQUESTS)
    orders: asyncio.Queue[bytes] = asyncio.Queue(MAX_QUEUED_REQUESTS)
    queued: set[bytes] = set()

    def take(_subject: str, payload: bytes) -> None:
        current_scheduler().keep_active()
        if payload in queued:
            return  # Each agent resends its request until the outcome is reported.
        if orders.full():
            log.warning("order_dropped", waiting=orders.qsize())
        else:
            queued.add(payload)
            orders.put_nowait(payload)

    async def execute_requests() -> None:
        await check_freeze()
        await actuator.settle()
        while True:
            await slots.acquire()
            encoded_request = await orders.get()
            queued.discard(encoded_request)
            await check_freeze()
            tasks.create_task(actuator.execute(encoded_request)).add_done_callback(
                lambda _: slots.release()
            )

    async def check_freeze() -> None:
        if sync is not None:
            await sync.wait_until_current()

    await bus.subscribe("certificate.*", take)
    async with asyncio.TaskGroup() as tasks:
        tasks.create_task(submitter.run())
        tasks.create_task(actuator.retire())
        if sync is not None:
            tasks.create_task(sync.run())
        tasks.create_task(execute_requests())
