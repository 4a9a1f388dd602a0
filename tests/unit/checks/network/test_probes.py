"""The probes of other machines, against real sockets on the loopback interface."""

import socket

from engine.observe.checks.collector import CheckContext
from engine.observe.checks.network.collectors import NetworkCollector
from engine.observe.checks.network.read.connect import probe_ports
from engine.observe.checks.reachability import ProbeOutcome
from engine.observe.topology.builder import MapMemory
from engine.observe.topology.peers import Announcement, Endpoint, Peers
from engine.observe.topology.proxy.model import Address


def address_of(server):
    return Address(*server.getsockname())


def is_accepted(server):
    try:
        server.accept()[0].close()
    except BlockingIOError:
        return False
    return True


def test_a_server_does_not_notice_a_probe():
    with socket.create_server(("127.0.0.1", 0)) as server:
        server.setblocking(False)
        noticed = []
        for _ in range(20):
            assert set(probe_ports([address_of(server)], 30).values()) == {ProbeOutcome.CONNECTED}
            noticed.append(is_accepted(server))
    # The kernel completes the handshake if this process is not scheduled for 200 ms.
    assert not all(noticed)


def test_a_closed_port_refuses_and_a_full_queue_does_not_answer():
    with (
        socket.socket() as closed,
        socket.create_server(("127.0.0.1", 0), backlog=0) as full,
        socket.create_connection(full.getsockname()),
    ):
        closed.bind(("127.0.0.1", 0))
        assert probe_ports([address_of(closed), address_of(full)], 0.2) == {
            address_of(closed): ProbeOutcome.REFUSED,
            address_of(full): ProbeOutcome.NO_ANSWER,
        }


def test_only_a_port_that_was_once_reached_is_reported_even_after_a_restart(tmp_path):
    with socket.socket() as server:
        server.bind(("127.0.0.1", 0))
        db = Announcement(addresses=("127.0.0.1",), endpoints=(Endpoint("pg", address_of(server)),))
        context = CheckContext(now_ms=1, peers=Peers({"db": db}, probes_all=True))
        collector = NetworkCollector(MapMemory, tmp_path)
        assert collector.collect(context).paths == ()
        server.listen()
        assert [it.outcome for it in collector.collect(context).paths] == [ProbeOutcome.CONNECTED]
    (path,) = NetworkCollector(MapMemory, tmp_path).collect(context).paths
    assert (path.node, path.service, path.outcome) == ("db", "pg", ProbeOutcome.REFUSED)
