"""Reads the counters of a service's connections to a message broker. It sends no traffic."""

from contextlib import suppress

from engine.observe.checks.traffic.read.tcp_sockets import read_tcp_sockets
from engine.observe.checks.traffic.sockets import TcpSocket
from engine.observe.host.processes import process_tree, socket_inodes
from engine.observe.host.readings import reading
from engine.observe.work.brokers import MESSAGE_BROKER_PORTS, BrokerLink

MAX_PROCESSES = 16


@reading("work.broker_link", key=lambda name, _: name, is_optional=True)
def read_broker_link(_name: str, pids: tuple[int, ...], /) -> BrokerLink | None:
    """Return the traffic between some processes and their brokers, or None if it cannot be read."""
    with suppress(OSError):
        own = list[TcpSocket]()
        for main in pids:
            tree = process_tree(main, limit=MAX_PROCESSES)
            inodes = {it for pid in tree for it in socket_inodes(pid)}
            sockets = (it for it in read_tcp_sockets(main) if it.inode in inodes and it.peer)
            own += (it for it in sockets if int(it.peer.rpartition(":")[2]) in MESSAGE_BROKER_PORTS)
        return BrokerLink(
            quiet_ms=min((it.quiet_ms for it in own), default=None),
            mostly_receives=sum(it.received_bytes - it.sent_bytes for it in own) > 0,
        )
    return None
