"""Readings of real processes that wait for a server, hang or are idle."""

import os
import socket
import subprocess
import sys
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager

import pytest

from engine.observe.checks.collector import CheckContext, ServiceTarget
from engine.observe.checks.evidence.model import Peer, ProcessState
from engine.observe.checks.traffic.read.sockets import SocketCollector
from engine.observe.checks.traffic.sockets import TcpSocket, awaited_peer
from engine.observe.checks.traffic_readings import ServiceSockets

PROGRAM = """
import socket, sys, time
own = socket.create_server(("127.0.0.1", 0))
calls = [socket.create_connection(("127.0.0.1", int(sys.argv[1]))) for _ in range(int(sys.argv[2]))]
for it in calls:
    it.send(b"request")
print(own.getsockname()[1], flush=True)
calls[0].recv(1) if len(calls) == 1 else time.sleep(600)
"""


@contextmanager
def service(peer_port: int, calls: int) -> Iterator[tuple[int, int]]:
    command = [sys.executable, "-S", "-c", PROGRAM, str(peer_port), str(calls)]
    with subprocess.Popen(command, stdout=subprocess.PIPE) as process:
        try:
            assert process.stdout is not None
            yield process.pid, int(process.stdout.readline())
        finally:
            process.kill()


def read_until(
    pid: int, condition: Callable[[ServiceSockets], object], kind: str = "http"
) -> ServiceSockets:
    context = CheckContext(
        now_ms=1, services=(ServiceTarget(name="web", kind=kind, pids=(pid,)),), deep=True
    )
    for _ in range(300):
        (reading,) = SocketCollector().collect(context).sockets
        if condition(reading):
            return reading
        time.sleep(0.1)
    pytest.fail("no such reading")


@pytest.mark.parametrize("calls", [1, 3], ids=["blocked worker", "event loop"])
def test_the_server_that_does_not_answer_is_named(calls: int) -> None:
    with socket.create_server(("127.0.0.1", 0)) as peer:
        port = peer.getsockname()[1]
        with service(port, calls) as (pid, _):
            wait = read_until(pid, lambda it: it.waits_for).waits_for
    assert wait is not None
    assert wait.address == f"127.0.0.1:{port}"


def test_a_hung_server_differs_from_one_that_no_connection_reaches() -> None:
    with service(0, 0) as (pid, port):
        assert read_until(pid, lambda it: it.is_accepting).listens
        with socket.create_connection(("127.0.0.1", port)):
            assert read_until(pid, lambda it: not it.is_accepting).waits_for is None


@pytest.mark.parametrize(
    ("port", "threads", "sent_last", "quiet_ms", "waits"),
    [
        pytest.param(5432, 9, True, 5_000, True, id="unanswered query"),
        pytest.param(5432, 1, True, 5, False, id="ordinary query"),
        pytest.param(5432, 9, False, 5_000, False, id="thread that listens for notifications"),
        pytest.param(6379, 1, True, 5_000, False, id="idle consumer"),
    ],
)
def test_ordinary_waits_do_not_count(
    port: int, threads: int, sent_last: bool, quiet_ms: int, waits: bool
) -> None:
    peer = Peer(f"127.0.0.1:{port}")
    worker = ProcessState(pid=7, name="web", state="sleeping", threads=threads, waits_for=(peer,))
    call = TcpSocket(1, 40_000, peer.address, sent_last=sent_last, quiet_ms=quiet_ms)
    assert (awaited_peer("web", [worker], [call], ()) is not None) is waits


def test_a_data_store_that_reads_a_request_and_never_answers_owes_a_response() -> None:
    with (
        socket.create_server(("127.0.0.1", 0)) as store,
        socket.create_connection(store.getsockname()) as client,
        store.accept()[0] as accepted,
    ):
        time.sleep(0.05)  # The kernel orders the handshake and the request by clock ticks.
        client.send(b"query")
        accepted.recv(5)
        assert read_until(os.getpid(), lambda it: it.owes_response, "postgres").is_accepting


def test_the_workers_of_a_service_that_calls_no_server_are_not_examined(monkeypatch) -> None:
    monkeypatch.delattr("engine.observe.checks.evidence.read.workers.WorkerReader.processes")
    with service(0, 0) as (pid, port), socket.create_connection(("127.0.0.1", port)):
        assert read_until(pid, lambda it: it.listens).waits_for is None
