"""The wait of a real process is named with its server."""

import socket
import sys

from engine.observe.checks.collector import ServiceTarget
from engine.observe.work.read.waits import read_wait
from tests.unit.checks.datastores.servers import running, until


def test_a_process_that_waits_for_a_response_has_its_servers_address():
    with socket.create_server(("127.0.0.1", 0)) as server:
        address = server.getsockname()
        code = f"import socket; s = socket.create_connection({address}); s.send(b'x'); s.recv(1)"
        with running([sys.executable, "-c", code]) as client:
            target = ServiceTarget(name="poller", pids=(client.pid,))
            until(lambda: (it := read_wait(target, ())) and it.is_socket)
            wait = read_wait(target, ())
    assert (wait.address, wait.port) == address


def test_a_process_that_cannot_connect_has_its_servers_address():
    with socket.create_server(("127.0.0.1", 0), backlog=0) as server:
        address = server.getsockname()
        code = f"import socket; [socket.create_connection({address}) for _ in range(4)]"
        with running([sys.executable, "-c", code]) as client:
            target = ServiceTarget(name="poller", pids=(client.pid,))
            until(lambda: (it := read_wait(target, ())) and "cannot connect" in it.clause)
            wait = read_wait(target, ())
    assert (wait.address, wait.port) == address
