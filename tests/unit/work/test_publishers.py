"""The direction of real connections tells a broker's publishers from its subscribers."""

import socket
import sys
from contextlib import ExitStack

import pytest

from engine.checks.collector import ServiceTarget
from engine.work.read import publishers
from tests.unit.checks.datastores.servers import running

pytestmark = pytest.mark.fleet
CLIENT = """
import socket, sys
link = socket.create_connection(("127.0.0.1", int(sys.argv[1])))
link.sendall(b"x" * int(sys.argv[2]))
while link.recv(9999): pass
"""


def test_only_a_client_that_mostly_sends_is_a_publisher(monkeypatch):
    services = []
    with socket.create_server(("127.0.0.1", 0)) as broker, ExitStack() as stack:
        port = broker.getsockname()[1]
        monkeypatch.setattr(publishers, "MESSAGE_BROKER_PORTS", {port})
        for name, sent, received in (("meter", 5_000, 4), ("store", 30, 5_000), ("log", 30, 900)):
            client = stack.enter_context(
                running([sys.executable, "-c", CLIENT, str(port), str(sent)])
            )
            link = stack.enter_context(broker.accept()[0])
            link.recv(sent, socket.MSG_WAITALL)
            link.sendall(b"x" * received)
            services.append(ServiceTarget(name=name, pids=(client.pid,)))
        meter, store, _ = services
        assert [it.name for it in publishers.read_publishers(store, services)] == ["meter"]
        assert publishers.read_publishers(meter, services) == []
