"""Decides from a service's sockets whether it waits for another server. No I/O."""

from collections import Counter
from collections.abc import Collection, Sequence
from typing import NamedTuple

from engine.observe.checks.evidence.model import Peer, ProcessState
from engine.observe.checks.traffic_readings import PeerWait

MIN_WAIT_MS = 1_000
MIN_PILED_UP = 3
"""This many unanswered connections or blocked threads show a wait, even if other workers are free."""
BROKER_PORTS = frozenset({4222, 5671, 5672, 6379, 9092, 11300})
"""NATS, AMQP, Redis, Kafka and beanstalkd, for which idle consumers wait."""


class TcpSocket(NamedTuple):
    """A TCP socket that listens, connects or is connected."""

    inode: int
    port: int
    peer: str = ""
    """The other end's address and port."""
    listens: bool = False
    is_connecting: bool = False
    unread: int = 0
    """The connections that are not accepted, or the bytes that are not read."""
    sent_last: bool = False
    """Whether this end sent the newest data."""
    received_last: bool = False
    quiet_ms: int = 0
    """The time since the newest data in either direction."""
    sent_bytes: int = 0
    received_bytes: int = 0
    is_lost: bool = False
    """Whether the other end acknowledges nothing, although data was sent again and again."""

    @property
    def awaits_response(self) -> bool:
        is_unanswered = self.sent_last and self.quiet_ms >= MIN_WAIT_MS
        return self.is_connecting or self.is_lost or is_unanswered

    @property
    def owes_response(self) -> bool:
        return self.received_last and self.quiet_ms >= MIN_WAIT_MS


def awaited_peer(
    service: str,
    processes: Sequence[ProcessState],
    sockets: Sequence[TcpSocket],
    brokers: Collection[str],
) -> PeerWait | None:
    """Return the server for which all workers of ``service`` wait, or at which its calls pile up.

    A wait for one of the services in ``brokers`` counts only if it blocks a client's request.
    """
    workers = [it for it in processes if it.is_worker]
    unanswered = Counter(it.peer for it in sockets if it.awaits_response)
    connecting = {it.peer for it in sockets if it.is_connecting}
    active = {it.peer for it in sockets} - {
        it.peer for it in sockets if it.is_connecting or it.is_lost or it.quiet_ms >= MIN_WAIT_MS
    }
    peers = dict.fromkeys(peer for it in processes for peer in (*it.waits_for, *it.connected_to))
    for peer in sorted(peers, key=lambda it: -unanswered[it.address]):
        is_connecting = peer.address in connecting
        blocks_all = bool(workers) and all(peer in it.waits_for for it in workers)
        # With several threads, the blocked one may only listen for notifications.
        has_no_other_thread = blocks_all and all(it.threads == 1 for it in workers)
        if _is_broker(peer, brokers) and not is_connecting:
            is_awaited = has_no_other_thread and all(it.clients for it in workers)
        else:
            needed = 1 if blocks_all else MIN_PILED_UP
            has_pile = any(it.waits_for.count(peer) >= MIN_PILED_UP for it in workers)
            is_awaited = has_no_other_thread or has_pile or unanswered[peer.address] >= needed
        if is_awaited and peer.service != service and peer.address not in active:
            return PeerWait(address=peer.address, service=peer.service, is_connecting=is_connecting)
    return None


def _is_broker(peer: Peer, brokers: Collection[str]) -> bool:
    port = peer.address.rpartition(":")[2]
    return peer.service in brokers or (port.isdigit() and int(port) in BROKER_PORTS)
