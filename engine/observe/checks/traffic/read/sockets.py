"""The collector that reads where each service listens and which server it waits for."""

import time
from collections.abc import Sequence
from contextlib import suppress
from typing import NamedTuple

from msgspec.structs import replace

from engine.observe.checks.collector import CheckContext, Collector, CollectorResult, ServiceTarget
from engine.observe.checks.evidence.read.workers import WorkerReader
from engine.observe.checks.traffic.read.processes import read_listeners
from engine.observe.checks.traffic.read.tcp_sockets import read_tcp_sockets
from engine.observe.checks.traffic.sockets import BROKER_PORTS, TcpSocket, awaited_peer
from engine.observe.checks.traffic_readings import PeerWait, ServiceSockets
from engine.observe.host.contained import working_process
from engine.observe.host.processes import network_of
from engine.observe.topology.peers import Peers

INTERVAL_S = 2.0
"""A wait must be known before an incident opens, so that no restart has to wait for this reading."""
PAUSE_FACTOR = 200
"""The pause is this multiple of a run's CPU time, and a tenth of that during an incident."""
KEEP_MS = 15_000
"""How long a reading is reused. A wait is interrupted whenever a worker times out."""


class _Listening(NamedTuple):
    at_ms: int
    ports: frozenset[int]
    has_unix_socket: bool


class SocketCollector(Collector):
    """Reads the services' sockets. Their processes are examined only while some client waits."""

    name = "sockets"
    checks = ()
    interval_s = deep_interval_s = INTERVAL_S

    def __init__(self) -> None:
        self._listening: dict[ServiceTarget, _Listening] = {}
        self._waits: dict[ServiceTarget, tuple[int, PeerWait]] = {}
        self.readings: tuple[ServiceSockets, ...] = ()

    def collect(self, context: CheckContext) -> CollectorResult:
        """Return a reading for each running service. Sockets that cannot be read show nothing."""
        began_s, now_ms = time.thread_time(), context.now_ms
        tables = _socket_tables([it for it in context.services if it.pids and not it.is_job])
        self._listening = {it: self._listening_of(it, now_ms) for it in tables}
        incoming = {
            service: [it for it in table if it.port in self._listening[service].ports]
            for service, table in tables.items()
        }
        self._waits = {key: it for key, it in self._waits.items() if now_ms - it[0] < KEEP_MS}
        clients = (it for found in incoming.values() for it in found if it.port not in BROKER_PORTS)
        if context.deep or any(it.owes_response for it in clients):
            self._find_waits(tables, context.peers, now_ms)
        self.readings = tuple(
            ServiceSockets(
                service=service.name,
                listens=bool(listening.ports) or listening.has_unix_socket,
                is_accepting=any(it.listens for it in incoming[service])
                and not any(
                    it.unread and (it.listens or it.owes_response) for it in incoming[service]
                ),
                waits_for=self._waits[service][1] if service in self._waits else None,
                owes_response=any(_awaits_store(it, service) for it in incoming[service]),
            )
            for service, listening in self._listening.items()
        )
        self.interval_s = max(INTERVAL_S, PAUSE_FACTOR * (time.thread_time() - began_s))
        self.deep_interval_s = max(INTERVAL_S, self.interval_s / 10)
        return CollectorResult(sockets=self.readings)

    def _listening_of(self, service: ServiceTarget, now_ms: int) -> _Listening:
        known = self._listening.get(service)
        # A service that does not listen may still be starting, so it is read again sooner.
        if known is not None and now_ms - known.at_ms < KEEP_MS * (20 if known.ports else 2):
            return known
        found = read_listeners(service)
        ports = frozenset(port for it in found for port in it.ports)
        return _Listening(now_ms, ports, any(it.sockets for it in found))

    def _find_waits(
        self, tables: dict[ServiceTarget, list[TcpSocket]], peers: Peers, now_ms: int
    ) -> None:
        reader = WorkerReader(list(tables), str)
        brokers = {it.name for it in tables if it.kind == "redis"}
        for service, table in tables.items():
            if not reader.is_client(service.name):
                continue
            inodes = {it for pid in reader.pids[service.name] for it in reader.sockets[pid]}
            own = [it for it in table if it.inode in inodes]
            if wait := awaited_peer(service.name, reader.processes(service.name), own, brokers):
                self._waits[service] = (now_ms, _with_remote_service(wait, peers))


def _with_remote_service(wait: PeerWait, peers: Peers) -> PeerWait:
    host, _, port = wait.address.rpartition(":")
    found = peers.services_at([host.strip("[]")], int(port)) if port.isdecimal() else ()
    return replace(wait, service=found[0]) if found and not wait.service else wait


def _awaits_store(incoming: TcpSocket, service: ServiceTarget) -> bool:
    """Check whether ``service`` is a data store that has not answered a client's last message.

    A proxy or a broker leaves a request that it has read unanswered while it waits for others.
    """
    is_store = service.kind not in ("http", "redis") and incoming.port not in BROKER_PORTS
    return is_store and not incoming.listens and incoming.owes_response


def _socket_tables(services: Sequence[ServiceTarget]) -> dict[ServiceTarget, list[TcpSocket]]:
    """Return all TCP sockets in the network namespaces of each service."""
    networks = {
        it: {network_of(pid): pid for pid in (*map(working_process, it.pids), *it.pids)}
        for it in services
    }
    tables: dict[int, list[TcpSocket]] = {}
    for network, pid in {key: pid for it in networks.values() for key, pid in it.items()}.items():
        with suppress(OSError):
            tables[network] = read_tcp_sockets(pid)
    return {
        service: [it for network in own for it in tables.get(network, ())]
        for service, own in networks.items()
    }
