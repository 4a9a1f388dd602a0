"""Finds the services that publish to a worker's message broker, by the counters of their sockets."""

from collections.abc import Iterator, Sequence
from contextlib import suppress

from engine.checks.collector import ServiceTarget
from engine.checks.traffic.read.tcp_sockets import read_tcp_sockets
from engine.checks.traffic.sockets import TcpSocket
from engine.host.processes import network_of, process_tree, socket_inodes
from engine.work.publishers import Publisher

MESSAGE_BROKER_PORTS = frozenset({1883, 8883, 4222, 9092, 11300, 61613})
"""The ports of MQTT, NATS, Kafka, beanstalkd and STOMP, whose queues are not read."""
MAX_PROCESSES = 16
HANDSHAKE_BYTES = 1_000
"""A subscriber sends less than this to log in."""


def read_publishers(worker: ServiceTarget, services: Sequence[ServiceTarget]) -> list[Publisher]:
    """Return the publishers to the broker of ``worker``, or none if it mostly publishes itself."""
    tables: dict[int, dict[int, TcpSocket]] = {}
    own = list(_connections(worker, tables))
    if not own or (_mostly_send(own) and sum(it.sent_bytes for it in own) > HANDSHAKE_BYTES):
        return []
    found, peers = list[Publisher](), {_port(it): it.peer for it in own}
    for service in (it for it in services if it.name != worker.name and not it.is_job):
        shared = [it for it in _connections(service, tables) if _port(it) in peers]
        if _mostly_send(shared):
            sent, quiet_ms = sum(it.sent_bytes for it in shared), min(it.quiet_ms for it in shared)
            found.append(Publisher(service.name, peers[_port(shared[0])], sent, quiet_ms))
    return found


def _connections(
    service: ServiceTarget, tables: dict[int, dict[int, TcpSocket]]
) -> Iterator[TcpSocket]:
    seen = set[int]()
    for pid in (it for main in service.pids for it in process_tree(main, limit=MAX_PROCESSES)):
        if (network := network_of(pid)) not in tables:
            tables[network] = {}
            with suppress(OSError):
                rows = (it for it in read_tcp_sockets(pid) if _port(it) in MESSAGE_BROKER_PORTS)
                tables[network] = {it.inode: it for it in rows}
        if table := tables[network]:
            inodes = table.keys() & socket_inodes(pid)
            yield from (table[it] for it in inodes - seen)
            seen |= inodes


def _port(connection: TcpSocket) -> int:
    return int(connection.peer.rpartition(":")[2] or 0)


def _mostly_send(connections: Sequence[TcpSocket]) -> bool:
    return sum(it.sent_bytes - 2 * it.received_bytes for it in connections) > 0
