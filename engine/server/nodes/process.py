"""The node process: reports on local services and executes the fixes that the agents have agreed on."""

import asyncio
import time
from collections.abc import Sequence
from contextlib import closing, suppress
from functools import partial

import structlog

from engine.config.loader import binding_digests, settings_of
from engine.consensus.bus.nats import NatsBus, connect_to_bus
from engine.consensus.client import Submitter
from engine.consensus.cluster.bootstrap import wait_for_genesis
from engine.consensus.cluster.epoch_config import amendments_of
from engine.consensus.cluster.genesis import Genesis
from engine.consensus.cluster.policy import Rules
from engine.consensus.ledger.epoch_file import (
    newest_stored_epoch,
    read_epoch_configs,
    read_unverified_epoch_proofs,
)
from engine.core.clock import SystemClock
from engine.core.codec import Malformed
from engine.core.paths import DataPaths
from engine.core.process.instance_lock import acquire_instance_lock
from engine.core.process.logging_setup import log_to_stderr
from engine.core.process.release import release_running
from engine.core.process.until import run_until_event
from engine.core.signing import Ed25519Verifier
from engine.core.types import AgentId, AuthorId
from engine.observe.fleet.manifest import FleetStatus, Manifest
from engine.observe.telemetry.samples import Observation, StatusObservation
from engine.remediation.actuator.actuator import Actuator
from engine.remediation.actuator.freeze_sync import FreezeSync
from engine.remediation.actuator.journal import ActionJournal
from engine.remediation.actuator.socket_reply import parse_reply
from engine.remediation.resources.bindings import on_this_machine
from engine.server.actuator.actuator_process import DeferredReporter, config_of, execute_requests
from engine.server.actuator.executors import open_executor
from engine.server.checks.machine_monitor import MachineMonitor
from engine.server.delivery.change_delivery import ChangeSender
from engine.server.delivery.evidence_recorder import EvidenceRecorder
from engine.server.diagnostics.diagnostic_socket import MachineReader
from engine.server.nodes.hosting import HostedProcesses
from engine.server.nodes.join_protocol import HostedAgent, NodeInventory
from engine.server.nodes.membership import NodeCredentials
from engine.server.nodes.node_info import publish_node_info
from engine.server.nodes.partitioned import PartitionedResponder, SerializedExecutor
from engine.server.nodes.permits import AgentContacts
from engine.server.nodes.query_responder import QueryResponder
from engine.server.nodes.reporter import NodeTelemetryReporter
from engine.server.telemetry.live_telemetry import LiveTelemetrySources
from engine.server.telemetry.log_sources import logged_services
from engine.stream.link import EngineUnavailable
from engine.stream.remote import NotAdmitted

RENEW_EVERY_S = 30.0
"""Interval for checking whether an epoch was missed. Announcements on the bus are not repeated."""
BUS_CONNECT_TIMEOUT_S = 10.0
CLAIM_POLL_INTERVAL_S = 0.5
"""Interval for checking whether a hosted agent has made a new claim."""
log = structlog.get_logger()


async def run_node(paths: DataPaths) -> None:
    """Run the node whose data directory is ``paths`` until cancelled.

    Raises:
        Malformed: A file is invalid or does not match the digest in the genesis.
        KeyFileError: The node's key cannot be used.
    """
    log_to_stderr("place")
    release_running()  # Cached now, before an upgrade can replace the files.
    await acquire_instance_lock(paths.actuator, "place", 0.0)
    credentials, bootstrap_config = NodeCredentials(paths), await wait_for_genesis(paths)
    epoch_configs: Sequence[Genesis] = read_epoch_configs(
        paths.epoch_configs, bootstrap_config[0], Ed25519Verifier()
    )[1:]
    hosting = HostedProcesses(credentials, SystemClock())
    evidence = EvidenceRecorder(paths.actuator, SystemClock())
    monitor = MachineMonitor(paths, SystemClock(), evidence)
    try:
        while True:
            # Start over after each fleet change, since the local services may need other executors.
            epoch_configs = await _run_until_fleet_changes(
                credentials, hosting, bootstrap_config, epoch_configs, evidence, monitor
            )
    finally:
        await monitor.aclose()
        await hosting.stop()


async def _run_until_fleet_changes(
    credentials: NodeCredentials,
    hosting: HostedProcesses,
    bootstrap_config: tuple[Genesis, Rules, Manifest],
    epoch_configs: Sequence[Genesis],
    evidence: EvidenceRecorder,
    monitor: MachineMonitor,
) -> Sequence[Genesis]:
    """Monitor and fix this node's services until the fleet's service list changes.

    Return all cluster configurations after the initial one, so that the caller can start again with them.
    """
    paths, clock, ordered = credentials.paths, SystemClock(), DeferredReporter()
    node = _node_name_in(
        epoch_configs[-1] if epoch_configs else bootstrap_config[0], credentials.known.person
    )
    evidence.node, changes = node, ChangeSender(node)
    async with open_executor(paths, clock, evidence, changes, None, monitor) as base_executor:
        executor = SerializedExecutor(base_executor)
        with closing(ActionJournal(paths.actuator / "journal.sqlite")) as journal:
            actuator = Actuator(
                *(*bootstrap_config, Ed25519Verifier(), journal, executor, ordered, clock),
                node=node,
            )
            actuator.resume(epoch_configs)
            bus = await _connect_bus(credentials, hosting)
            try:
                contacts = AgentContacts(
                    bootstrap_config[0].agent_keys(), bootstrap_config[0].f + 1, clock.unix_ms()
                )
                await bus.subscribe(
                    "head.*",
                    lambda subject, _: contacts.record_contact(_agent_in(subject), clock.unix_ms()),
                )
                alone = PartitionedResponder(
                    paths.actuator / "alone.json", node, contacts, executor, ordered
                )
                actuator.before_action = alone.before_action = evidence.before_action
                config = partial(config_of, actuator)
                async with asyncio.TaskGroup() as tasks:
                    mapping = tasks.create_task(
                        monitor.exchange.run(
                            bus, credentials.known.person, credentials.signer, config
                        )
                    )
                    await _work(
                        credentials, hosting, actuator, ordered, bus, alone, evidence, changes
                    )
                    mapping.cancel()
            finally:
                await bus.close()
    return actuator.epoch_configs[1:]


async def _connect_bus(credentials: NodeCredentials, hosting: HostedProcesses) -> NatsBus:
    """Connect to the bus, first asking the engine for its address, which may have changed."""
    await hosting.follow(credentials.last_welcome)
    while True:
        try:
            await _fetch_config(credentials, hosting)
        except (EngineUnavailable, Malformed, OSError) as error:
            log.info("engine_request_failed", why=str(error))
        try:
            async with asyncio.timeout(BUS_CONNECT_TIMEOUT_S):
                return await connect_to_bus(credentials.paths, credentials.known.person)
        except TimeoutError:
            log.warning("bus_not_reached", at=credentials.last_welcome.far.urls)


async def _fetch_config(
    credentials: NodeCredentials, hosting: HostedProcesses
) -> tuple[HostedAgent, ...]:
    """Fetch the node's configuration from the engine and apply it.

    Return the agents running on this node, as they were reported to the engine.

    Raises:
        EngineUnavailable: The engine does not respond, or no longer knows this node.
        Malformed: The engine's response cannot be used.
    """
    hosted = hosting.hosted
    # Use the epochs in the file. One learnt over the bus is only in memory, and both ``freeze``
    # and a restart without the engine depend on the file.
    epoch = newest_stored_epoch(credentials.paths.epoch_configs)
    welcome = await credentials.ask(
        *(NodeInventory(), SystemClock().unix_ms()),
        known_epoch=epoch,
        hosted=hosted,
        server=hosting.server,
    )
    credentials.take(welcome)
    await hosting.follow(welcome)
    return hosted


def _node_name_in(epoch_config: Genesis, name: AuthorId) -> str:
    return amendments_of(epoch_config).nodes.get(name, name)


def _agent_in(subject: str) -> AgentId:
    return AgentId(AuthorId(subject.partition(".")[2]))


async def _work(
    credentials: NodeCredentials,
    hosting: HostedProcesses,
    actuator: Actuator,
    ordered: DeferredReporter,
    bus: NatsBus,
    alone: PartitionedResponder,
    evidence: EvidenceRecorder,
    changes: ChangeSender,
) -> None:
    """Publish this node's telemetry, and execute the quorum-signed fixes that arrive over the bus."""
    paths, name, signer, clock = (
        credentials.paths,
        credentials.known.person,
        credentials.signer,
        SystemClock(),
    )
    settings, genesis = settings_of(paths), actuator.epoch_configs[0]
    actuator.bound = binding_digests(settings)
    submitter = Submitter(bus, signer, name, genesis, Ed25519Verifier(), clock)
    submitter.epoch_proofs = partial(read_unverified_epoch_proofs, paths.epoch_configs)
    for epoch_config in actuator.epoch_configs[1:]:
        submitter.speak_in(epoch_config)
    submitter.on_epoch_start = lambda began: actuator.begin(began.epoch_config)
    ordered.reached_by(submitter)
    news, telemetry_reporter = (
        asyncio.Event(),
        NodeTelemetryReporter(genesis.cluster, name, signer, clock),
    )
    await bus.subscribe("freeze.*", lambda _, raw: _on_freeze_command(actuator, raw))
    await bus.subscribe("news.*", lambda _, __: news.set())
    sync = FreezeSync(actuator, name, signer, Ed25519Verifier(), bus)
    sync.on_missed_unfreeze = news.set
    resources = settings.resources if settings is not None else {}
    responder = QueryResponder(
        *(
            MachineReader(paths, evidence),
            logged_services(settings) if settings else set(),
        ),
        clock,
        is_shared=settings is None or settings.checks.share_diagnostics,
    )
    work = [
        responder.run(credentials),
        telemetry_reporter.run(bus),
        evidence.run(bus, name, submitter, lambda: actuator.records_evidence),
        changes.run(bus, name),
        hosting.standby.listen(bus, genesis),
        _renew(credentials, hosting, actuator, submitter, news, alone),
        publish_node_info(
            bus, genesis.cluster, name, signer, resources, settings.action if settings else ()
        ),
    ]
    if settings is not None:

        def see(seen: Observation) -> None:
            telemetry_reporter.see(seen)
            if isinstance(seen, StatusObservation):
                stay = (it for it in seen.status.services if it.name in staying)
                alone.status = FleetStatus(tuple(stay))

        # Exclude a cluster's services, which may already have been started on another machine.
        here = on_this_machine(settings.resources).items()
        staying = {name for name, bound in here if not bound.is_in_cluster}
        work.append(alone.run(clock, lambda: actuator.fleet, lambda: actuator.is_frozen))
        sources = LiveTelemetrySources(
            *(settings, paths, 0, "place", see, clock),
            manifest=actuator.fleet,
            remember=telemetry_reporter.remember,
            agents=1,
            answered=paths.engine / "answered",
            in_question=lambda: responder.suspects,
            on_line=responder.add_line,
        )
        work.append(sources.run())
    async with asyncio.TaskGroup() as tasks:
        working = [tasks.create_task(it) for it in work]
        await run_until_event(actuator.retired, execute_requests(actuator, bus, submitter, sync))
        for task in working:
            task.cancel()


def _on_freeze_command(actuator: Actuator, raw: bytes) -> None:
    """Pass a freeze or unfreeze command to the actuator, which logs whether it is valid."""
    actuator.freeze_or_unfreeze(raw)


async def _renew(
    credentials: NodeCredentials,
    hosting: HostedProcesses,
    actuator: Actuator,
    submitter: Submitter,
    news: asyncio.Event,
    alone: PartitionedResponder,
) -> None:
    """Fetch the node's configuration periodically, and whenever the engine announces a change.

    This is how the node learns of epochs and freezes that it missed while it was cut off.
    """
    obeyed = b""
    while True:
        try:
            reported_agents = await _fetch_config(credentials, hosting)
            alone.is_dismissed = False
            if credentials.follow_names(credentials.last_welcome):
                actuator.another_fleet.set()
            for began in read_unverified_epoch_proofs(credentials.paths.epoch_configs):
                submitter.follow(began)
            word = credentials.last_welcome.word
            # A refused command is tried again: a clock or a missing epoch may be the reason.
            if word not in (b"", obeyed) and not parse_reply(actuator.catch_up(word)).refused:
                obeyed = word
        except (EngineUnavailable, Malformed, OSError) as error:
            # A removed node also gets no messages from agents, but its permits must not apply.
            alone.is_dismissed = isinstance(error, NotAdmitted) or alone.is_dismissed
            log.info("engine_request_failed", why=str(error))
            reported_agents = hosting.hosted
        due_s = time.monotonic() + RENEW_EVERY_S
        # A hosted agent signs a new claim in each epoch, and the engine needs it at once.
        while time.monotonic() < due_s and hosting.hosted == reported_agents and not news.is_set():
            with suppress(TimeoutError):
                async with asyncio.timeout(
                    CLAIM_POLL_INTERVAL_S if reported_agents or hosting.hosted else RENEW_EVERY_S
                ):
                    await news.wait()
        news.clear()
