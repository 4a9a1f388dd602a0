"""A node that joins a swarm like a real one, and then sends a renamed copy of one host's telemetry."""

import asyncio
from collections.abc import Mapping
from contextlib import suppress
from pathlib import Path

import msgspec
from msgspec.structs import replace

from engine.cli.node.join_client import JoinClient, JoinCredential
from engine.consensus.bus.nats import connect_to_bus
from engine.consensus.cluster.node_status import (
    FREEZE_SUBJECT,
    PEERS_SUBJECT,
    FreezeStatus,
    NodeAnnouncement,
    sign_status,
)
from engine.core.clock import SystemClock
from engine.core.interfaces import Bus
from engine.core.paths import DataPaths
from engine.core.types import AuthorId
from engine.observe.checks.reachability import PathProbe
from engine.observe.telemetry.records import MetricPoint, TraceSpan
from engine.observe.telemetry.samples import ChecksObservation, Observation
from engine.observe.topology.model import Connection, Host, Provenance, SystemMap
from engine.observe.topology.peers import Announcement, Endpoint, is_exposed
from engine.remediation.actuator.freeze_sync import PUBLISH_EVERY_S
from engine.remediation.resources.bindings import Binding
from engine.server.checks.peer_exchange import POLL_INTERVAL_S, REPEAT_AT_POLLS, REPEAT_EVERY_POLLS
from engine.server.delivery.evidence_recorder import EvidenceRecorder
from engine.server.diagnostics.diagnostic_socket import MachineReader
from engine.server.nodes.join_protocol import NodeInventory
from engine.server.nodes.membership import NodeCredentials
from engine.server.nodes.node_info import publish_node_info
from engine.server.nodes.process import RENEW_EVERY_S
from engine.server.nodes.query_responder import QueryResponder
from engine.server.nodes.reporter import NodeTelemetryReporter
from engine.server.nodes.reports import KINDS
from engine.stream.link import EngineUnavailable
from engine.stream.saved_engines import SavedEngine

HOST = "node000"
"""The suffix of the names on the copied host. Each node replaces it with its own name."""
PROXY, APP, API = (f"{it}-{HOST}" for it in ("nginx", "shop", "api"))
API_PORT = 8102
JOIN_TIMEOUT_S = 300.0
_BROADCASTS = (f"{FREEZE_SUBJECT}.*", f"{PEERS_SUBJECT}.*", "head.*", "trouble.*")
"""The subjects on which an idle node receives messages that need no answer."""


def address_of(number: int) -> str:
    """Return the address of a node, or of the engine's host for 0, in the range for benchmarks."""
    return f"198.18.{number}.1"


class SimulatedNode:
    """One node with its own keys and connections. Its application also calls the engine's host."""

    def __init__(self, number: int, directory: Path) -> None:
        """Keep the files of the node with this ``number``, from 1 to 255, below ``directory``."""
        self.name = AuthorId(f"node{number:03}")
        self.sent = 0
        """The number of observations that were queued for the node's reports."""
        self._address, self._clock = address_of(number), SystemClock()
        self._credentials = NodeCredentials(DataPaths(directory / self.name))
        self._reporter: NodeTelemetryReporter | None = None
        self._map: SystemMap | None = None
        self._call = Connection(self._renamed(APP), API, (Provenance.OBSERVED,))

    async def join(self, token: JoinCredential, certificate: str, host: NodeInventory) -> None:
        """Join with ``token``, and register a copy of the services of ``host``."""
        invitation = token.invitation
        self._credentials.begin(
            SavedEngine(invitation.url, self.name, invitation.cluster, certificate)
        )
        client = JoinClient(self._credentials, token, JOIN_TIMEOUT_S)
        await client.until_joined(self._renamed(host))

    def see(self, seen: Observation) -> None:
        """Report a copy of an observation of the host."""
        if self._reporter is None or type(seen) not in KINDS:
            return
        seen = self._renamed(seen)
        self._reporter.see(self._own_checks(seen) if isinstance(seen, ChecksObservation) else seen)
        self.sent += 1

    def remember(self, record: MetricPoint | TraceSpan) -> None:
        """Report a copy of a metric sample or span of the host."""
        if self._reporter is not None:
            self._reporter.remember(self._renamed(record))

    async def run(self, resources: Mapping[str, Binding]) -> None:
        """Send everything that an idle node sends, until cancelled."""
        credentials, clock, news = self._credentials, self._clock, asyncio.Event()
        paths, cluster, signer = credentials.paths, credentials.known.cluster, credentials.signer
        reader = MachineReader(paths, EvidenceRecorder(paths.actuator, clock))
        bindings = {self._renamed(name): self._renamed(it) for name, it in resources.items()}
        bus = await connect_to_bus(paths, self.name)
        try:
            for subject in _BROADCASTS:
                await bus.subscribe(subject, lambda _, __: None)
            await bus.subscribe("news.*", lambda _, __: news.set())
            self._reporter = NodeTelemetryReporter(cluster, self.name, signer, clock)
            async with asyncio.TaskGroup() as tasks:
                tasks.create_task(self._reporter.run(bus))
                tasks.create_task(publish_node_info(bus, cluster, self.name, signer, bindings))
                tasks.create_task(
                    QueryResponder(reader, set(), clock, is_shared=True).run(credentials)
                )
                tasks.create_task(self._publish_freeze_state(bus))
                tasks.create_task(self._announce(bus))
                tasks.create_task(self._renew(news))
        finally:
            await bus.close()

    def _renamed[Value](self, value: Value) -> Value:
        # Both names have the same length, so the encoding stays valid.
        data = msgspec.msgpack.encode(value).replace(HOST.encode(), self.name.encode())
        return msgspec.msgpack.decode(data, type=type(value))

    def _own_checks(self, seen: ChecksObservation) -> ChecksObservation:
        """Give a check report this node's address and call, and drop the copied host's findings."""
        if (found := seen.report.system_map) is not None:
            self._map = replace(
                found,
                hosts=(Host(self.name, addresses=(self._address,)),),
                connections=(*found.connections, self._call),
            )
        path = PathProbe(
            node="",
            service=API,
            address=f"{address_of(0)}:{API_PORT}",
            callers=(self._call.caller,),
        )
        report = replace(seen.report, findings=(), system_map=self._map, paths=(path,))
        return replace(seen, report=report)

    async def _publish_freeze_state(self, bus: Bus) -> None:
        status = FreezeStatus(self._credentials.known.cluster, self.name, frozen=False, counter=0)
        signed = sign_status(status, self._credentials.signer)
        while True:
            await bus.publish(f"{FREEZE_SUBJECT}.{self.name}", signed)
            await asyncio.sleep(PUBLISH_EVERY_S)

    async def _announce(self, bus: Bus) -> None:
        cluster, signer, polls = self._credentials.known.cluster, self._credentials.signer, 0
        while True:
            if self._map and (polls in REPEAT_AT_POLLS or polls % REPEAT_EVERY_POLLS == 0):
                own = self._announcement(self._map)
                status = NodeAnnouncement(cluster, self.name, self._clock.unix_ms(), own)
                await bus.publish(f"{PEERS_SUBJECT}.{self.name}", sign_status(status, signer))
            polls += self._map is not None
            await asyncio.sleep(POLL_INTERVAL_S)

    def _announcement(self, own: SystemMap) -> Announcement:
        endpoints = (Endpoint(it.name, at.address) for it in own.services for at in it.listeners)
        exposed = tuple(it for it in endpoints if is_exposed(it.address))
        proxies = tuple({it.proxy for it in own.sites})
        return Announcement(self.name, (self._address,), exposed, own.connections, proxies)

    async def _renew(self, news: asyncio.Event) -> None:
        """Fetch the configuration periodically, and when the engine announces a change."""
        epoch = self._credentials.last_welcome.epoch
        while True:
            with suppress(EngineUnavailable):
                now_ms = self._clock.unix_ms()
                answer = await self._credentials.ask(NodeInventory(), now_ms, known_epoch=epoch)
                epoch = answer.epoch
            with suppress(TimeoutError):
                await asyncio.wait_for(news.wait(), RENEW_EVERY_S)
            news.clear()
