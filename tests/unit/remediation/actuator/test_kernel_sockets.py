"""Queries of the real kernel for answered, unanswered and not yet accepted connections."""

import os
import signal
import socket
import subprocess
import sys
import time
from collections.abc import Iterator
from contextlib import ExitStack
from pathlib import Path

import pytest
from msgspec.structs import replace

from engine.core.types import ServiceName
from engine.observe.fleet.manifest import ReportedFleetStatus, ServiceStatus
from engine.observe.telemetry.waiting_connections import (
    INTERVAL_MS,
    MAX_INTERVALS,
    MIN_INTERVALS,
    WaitingConnections,
)
from engine.remediation.actuator import connection_monitor, kernel_sockets
from engine.remediation.actuator.kernel_sockets import TcpSocketInfo

WAITED_MS = 20


@pytest.fixture
def server() -> Iterator[socket.socket]:
    with socket.create_server(("127.0.0.1", 0)) as listening:
        yield listening


def clients_of(server: socket.socket, stack: ExitStack) -> dict[int, str]:
    """Return the state of each client by port: answered, unanswered, not accepted, or has sent nothing."""
    found = {}
    for how in ("answered", "unanswered", "silent", "not accepted"):
        client = stack.enter_context(socket.create_connection(server.getsockname()))
        found[client.getsockname()[1]] = how
        if how != "silent":
            client.sendall(b"a question")
        if how == "not accepted":
            continue
        accepted = stack.enter_context(server.accept()[0])
        if how != "silent":
            accepted.recv(100)
        if how == "answered":
            accepted.sendall(b"an answer")
            client.recv(100)
    return found


def test_unanswered_and_unaccepted_clients_count_as_waiting(server: socket.socket) -> None:
    with ExitStack() as stack:
        clients_of(server, stack)
        time.sleep(2 * WAITED_MS / 1_000)
        at = [
            it
            for it in connection_monitor._read_tcp_sockets()[0]
            if it.port == server.getsockname()[1]
        ]

    waiting = [it for it in at if it.waited_ms >= WAITED_MS]
    assert [it.listens for it in at].count(True) == 1
    assert len(waiting) == 2


def test_waiting_clients_are_counted_for_the_listening_service(
    server: socket.socket, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(kernel_sockets, "LONG_WAIT_MS", WAITED_MS)
    status = ReportedFleetStatus(
        (ServiceStatus(ServiceName("api"), True, None, process=os.getpid()),)
    )
    monitor = connection_monitor.ConnectionMonitor(lambda: status)
    monitor.poll()
    assert monitor.status == status

    with ExitStack() as stack:
        clients_of(server, stack)
        time.sleep(2 * WAITED_MS / 1_000)
        monitor.poll()

    (service,) = monitor.status.services
    assert service == replace(status.services[0], unanswered=service.unanswered)
    assert service.unanswered >= 2


def test_a_unix_socket_reports_its_unaccepted_connections(tmp_path: Path) -> None:
    status = ReportedFleetStatus(
        (ServiceStatus(ServiceName("api"), True, None, process=os.getpid()),)
    )
    monitor = connection_monitor.ConnectionMonitor(lambda: status)
    with ExitStack() as stack:
        listening = stack.enter_context(socket.socket(socket.AF_UNIX))
        listening.bind(str(tmp_path / "api"))
        listening.listen()
        for _ in range(3):
            client = stack.enter_context(socket.socket(socket.AF_UNIX))
            client.connect(str(tmp_path / "api"))
        monitor.poll()
        assert monitor.status.services[0].unanswered == 0, "they may have come a moment ago"
        monitor.poll()

    assert monitor.status.services[0].unanswered == 3


def test_unaccepted_clients_of_a_server_that_sends_first_count_as_waiting(
    server: socket.socket,
) -> None:
    status = ReportedFleetStatus(
        (ServiceStatus(ServiceName("api"), True, None, process=os.getpid()),)
    )
    monitor = connection_monitor.ConnectionMonitor(lambda: status)
    with ExitStack() as stack:
        for _ in range(2):
            stack.enter_context(socket.create_connection(server.getsockname()))
        monitor.poll()
        monitor.poll()

    assert monitor.status.services[0].unanswered == 2


@pytest.mark.parametrize("speaks", [True, False])
def test_a_waiting_dependency_is_identified_from_both_ends_of_the_connection(
    server: socket.socket, monkeypatch: pytest.MonkeyPatch, *, speaks: bool
) -> None:
    monkeypatch.setattr(kernel_sockets, "LONG_WAIT_MS", WAITED_MS)
    asks = "import socket, sys; c = socket.create_connection(('127.0.0.1', int(sys.argv[1])));"
    asks += "c.sendall(b'?');" * speaks + "print(flush=True); c.recv(1)"
    port = str(server.getsockname()[1])
    with subprocess.Popen([sys.executable, "-c", asks, port], stdout=subprocess.PIPE) as client:
        pids = {"store": os.getpid(), "app": client.pid}
        status = ReportedFleetStatus(
            tuple(ServiceStatus(ServiceName(it), True, None, process=pids[it]) for it in pids)
        )
        monitor = connection_monitor.ConnectionMonitor(lambda: status)
        try:
            assert client.stdout is not None
            client.stdout.readline()
            time.sleep(2 * WAITED_MS / 1_000)
            for _ in range(2):
                monitor.poll()
        finally:
            client.kill()

    # The client is also a child of this test process, whose sockets count as the store's.
    assert {it.name: it.waits_for for it in monitor.status.services}[ServiceName("app")] == (
        "store",
    )


def test_a_process_suspended_by_a_signal_is_reported() -> None:
    with subprocess.Popen(["sleep", "60"]) as process:
        status = ReportedFleetStatus(
            (ServiceStatus(ServiceName("api"), True, None, process=process.pid),)
        )
        monitor = connection_monitor.ConnectionMonitor(lambda: status)
        try:
            monitor.poll()
            assert not monitor.status.services[0].halted
            process.send_signal(signal.SIGSTOP)
            os.waitpid(process.pid, os.WUNTRACED)
            monitor.poll()
            assert monitor.status.services[0].halted
        finally:
            process.kill()


def test_two_services_on_one_port_are_distinguished_by_address() -> None:
    here, there = b"\0" * 15 + b"\1", b"\0" * 15 + b"\2"
    sockets = [
        TcpSocketInfo(here, 80, 1, listens=True),
        TcpSocketInfo(kernel_sockets.ANY_ADDRESS, 80, 2, listens=True),
        TcpSocketInfo(here, 80, 0, listens=False, waited_ms=9_000),
        TcpSocketInfo(there, 80, 9, listens=False, waited_ms=9_000),
        TcpSocketInfo(there, 80, 8, listens=False, waited_ms=100),
        TcpSocketInfo(here, 81, 7, listens=False, waited_ms=9_000),
    ]

    assert kernel_sockets.count_unanswered(sockets, {1: "web", 2: "api"}) == {"web": 1, "api": 1}


def test_only_more_waiting_clients_than_usual_is_an_anomaly() -> None:
    waiting = WaitingConnections()
    for part in range(1, MAX_INTERVALS):
        waiting.record(part * INTERVAL_MS, 4)
        assert waiting.is_unusual == (part <= MIN_INTERVALS)

    waiting.record(MAX_INTERVALS * INTERVAL_MS, 9)
    assert waiting.is_unusual
    waiting.record(MAX_INTERVALS * INTERVAL_MS + 1, 5)
    assert not waiting.is_unusual
