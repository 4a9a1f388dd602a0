"""Snapshots of real processes: their content, their limits, and their way to the engine."""

import asyncio
import os
import signal
import socket
import subprocess
import sys
import threading
import time
from collections.abc import Callable, Generator, Sequence
from contextlib import contextmanager
from pathlib import Path

import pytest
from msgspec.structs import replace

from engine.core.clock import SystemClock
from engine.core.types import EvidenceSaved, Operation
from engine.observe.checks.collector import ServiceTarget
from engine.observe.checks.evidence.describe import blocked_workers, full_lines, summary_lines
from engine.observe.checks.evidence.model import (
    MAX_SNAPSHOT_BYTES,
    EvidenceSnapshot,
    ProcessState,
    ServiceEvidence,
    SnapshotTrigger,
    StackFrame,
    StackGroup,
    decode_snapshot,
    encode_snapshot,
    snapshot_digest,
)
from engine.observe.checks.evidence.read import store
from engine.observe.checks.evidence.read.dumps import NO_NODE_STACK
from engine.observe.checks.evidence.read.store import SnapshotStore
from engine.observe.checks.evidence.read.workers import WorkerReader
from engine.observe.checks.evidence.selection import MAX_REQUESTS_PER_MINUTE, RequestLimiter
from engine.observe.checks.model import CheckedObject, CheckFinding, CheckReport, FindingSeverity
from engine.server.delivery import evidence_recorder
from engine.server.delivery.evidence_intake import EvidenceIntake
from engine.server.delivery.evidence_recorder import EvidenceRecorder, MachineView
from tests.cluster_harness import ACTUATOR, CHECKOUT, ClusterHarness, restart
from tests.memory_bus import MemoryBus

SECRET = "correct-horse-battery"
FINDING = CheckFinding(
    check="host.top",
    severity=FindingSeverity.INFO,
    object=CheckedObject("host", "processes"),
    summary="Most CPU: backup.",
)
EMPTY = EvidenceSnapshot(at_ms=1, trigger=SnapshotTrigger.INCIDENT_OPENED, incident=CHECKOUT)
WORKERS = """\
import os, socket, sys
def view(password):
    socket.create_connection(("127.0.0.1", int(sys.argv[1])), 600).makefile().readline()
for _ in range(3):
    if not os.fork():
        view(sys.argv[2])
        os._exit(0)
os.wait()
"""
JAVA = """\
public class Shop {
    public static void main(String[] args) throws Exception {
        new java.net.Socket("127.0.0.1", Integer.parseInt(args[0])).getInputStream().read();
    }
}
"""
needs_root = pytest.mark.skipif(os.geteuid() != 0, reason="reading other processes needs root")


class Ledger:
    """A reporter that applies operations to a real state machine."""

    def __init__(self, harness: ClusterHarness) -> None:
        self._court = harness
        self.applied: list[Operation] = []

    async def submit(self, operations: Sequence[Operation]) -> int:
        assert all(it.kind != "ignored" for it in self._court.submit(ACTUATOR, *operations))
        self.applied += operations
        return len(self.applied)


def processes_of(pid: int) -> tuple[ProcessState, ...]:
    return WorkerReader([ServiceTarget(name="it", pids=(pid,))], str).processes("it")


@contextmanager
def hanging(command: Sequence[object], calls: int) -> Generator[tuple[int, int]]:
    """Start a program whose calls are never answered, and yield its process id and the port."""
    with socket.create_server(("127.0.0.1", 0)) as server:
        server.settimeout(60)
        port = server.getsockname()[1]
        arguments = [*map(str, command), str(port), SECRET]
        with subprocess.Popen(arguments, start_new_session=True) as process:
            accepted: list[socket.socket] = []
            try:
                accepted += [server.accept()[0] for _ in range(calls)]
                deadline_s = time.monotonic() + 60
                while (
                    calls > sum(bool(it.waits_for) for it in processes_of(process.pid))
                    and time.monotonic() < deadline_s
                ):
                    time.sleep(0.02)
                yield process.pid, port
            finally:
                os.killpg(process.pid, signal.SIGKILL)
                for it in accepted:
                    it.close()


def recorder_of(
    directory: Path, *services: ServiceTarget, timeout_s: float = 30
) -> EvidenceRecorder:
    recorder = EvidenceRecorder(directory, SystemClock(), timeout_s)
    recorder.machine = MachineView(
        lambda: CheckReport(at_ms=1, findings=(FINDING,)), lambda: services
    )
    return recorder


async def snapshot_before_restart(recorder: EvidenceRecorder, directory: Path) -> EvidenceSnapshot:
    await recorder.before_action(CHECKOUT, restart().actions[0])
    await until(lambda: any(SnapshotStore(directory).read()))
    return next(SnapshotStore(directory).read())[1]


async def until(condition: Callable[[], object]) -> None:
    async with asyncio.timeout(60):
        while not condition():  # noqa: ASYNC110
            await asyncio.sleep(0.02)


@needs_root
async def test_python_workers_are_grouped_and_their_peer_is_named(tmp_path: Path) -> None:
    (tmp_path / "views.py").write_text(WORKERS)
    with hanging([sys.executable, tmp_path / "views.py"], 3) as (pid, port):
        payments = ServiceTarget(name="payments", pids=(pid,))
        recorder = recorder_of(tmp_path, payments, ServiceTarget(name="bank", pids=(os.getpid(),)))
        snapshot = await snapshot_before_restart(recorder, tmp_path)

    assert tuple(it.replace("SocketIO.", "") for it in summary_lines(snapshot)[:2]) == (
        "3 of 3 workers of payments are in socket.py readinto, called from views.py:3.",
        f"3 of 3 workers of payments wait for bank (127.0.0.1:{port}).",
    )
    assert blocked_workers(snapshot, ()).startswith("3 of 3 workers of payments wait for bank")
    assert blocked_workers(snapshot, ["bank"]) == ""
    assert "  INFO host.top: Most CPU: backup." in full_lines(snapshot)
    assert snapshot.top
    assert SECRET.encode() not in encode_snapshot(snapshot)


@needs_root
@pytest.mark.fleet
@pytest.mark.programs("jcmd", "java")
@pytest.mark.parametrize(
    ("flag", "expected"),
    [("-Xmx64m", "called from Shop.java:3."), ("-Xrs", "the JVM does not handle SIGQUIT")],
)
async def test_a_jvm_is_dumped_only_if_that_is_safe(
    tmp_path: Path, flag: str, expected: str
) -> None:
    (tmp_path / "Shop.java").write_text(JAVA)
    with hanging(["java", flag, tmp_path / "Shop.java"], 1) as (pid, _):
        recorder = recorder_of(tmp_path, ServiceTarget(name="payments", pids=(pid,)))
        snapshot = await snapshot_before_restart(recorder, tmp_path)
        assert os.waitpid(pid, os.WNOHANG) == (0, 0)  # noqa: ASYNC222

    assert expected in "\n".join((*summary_lines(snapshot), *full_lines(snapshot)))


async def test_a_read_that_hangs_delays_the_action_only_until_the_limit(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    released = threading.Event()
    monkeypatch.setattr(evidence_recorder, "read_machine", lambda *_: released.wait())
    try:
        async with asyncio.timeout(30):
            snapshot = await snapshot_before_restart(recorder_of(tmp_path, timeout_s=0.4), tmp_path)
    finally:
        released.set()

    assert snapshot.findings == (FINDING,)
    assert snapshot.gaps == ("The snapshot is incomplete: the time limit was reached.",)


async def test_an_opened_incident_gets_one_snapshot_in_the_store_and_the_ledger(
    tmp_path: Path,
) -> None:
    harness, bus = ClusterHarness(), MemoryBus()
    ledger, intake = (
        Ledger(harness),
        EvidenceIntake(tmp_path / "ledger.sqlite", harness.state_machine),
    )
    harness.open()
    # The directory does not exist, so the actuator can write nothing, as on a full disk.
    recorder = recorder_of(tmp_path / "missing")
    async with asyncio.TaskGroup() as tasks:
        running = [
            tasks.create_task(recorder.run(bus, ACTUATOR, ledger, lambda: True)),
            tasks.create_task(intake.run(bus)),
        ]
        await until(lambda: ledger.applied and any(SnapshotStore(tmp_path).read()))
        for task in running:
            task.cancel()

    [(raw, snapshot)] = SnapshotStore(tmp_path).read()
    assert (snapshot.incident, snapshot.trigger) == (CHECKOUT, SnapshotTrigger.INCIDENT_OPENED)
    assert ledger.applied == [EvidenceSaved(CHECKOUT, "", snapshot_digest(raw), len(raw))]


async def test_an_undelivered_snapshot_survives_a_restart_and_a_foreign_one_is_refused(
    tmp_path: Path,
) -> None:
    harness, bus, own = ClusterHarness(), MemoryBus(), tmp_path / "actuator"
    own.mkdir()
    SnapshotStore(own).save(encode_snapshot(replace(EMPTY, node="north")))
    SnapshotStore(own).save(encode_snapshot(EMPTY))
    async with asyncio.TaskGroup() as tasks:
        running = [
            tasks.create_task(
                EvidenceIntake(tmp_path / "ledger.sqlite", harness.state_machine).run(bus)
            ),
            tasks.create_task(recorder_of(own).run(bus, ACTUATOR, Ledger(harness), lambda: True)),
        ]
        await until(lambda: len(list(SnapshotStore(own).read())) < 2)
        for task in running:
            task.cancel()

    assert [it for _, it in SnapshotStore(tmp_path).read()] == [EMPTY]


def test_workers_at_one_location_are_counted_together_despite_different_outer_calls() -> None:
    inner = (
        StackFrame("send", "adapters.py", 9, is_library=True),
        StackFrame("news", "views.py", 41),
    )
    groups = tuple(
        StackGroup(tool="py-spy", frames=(*inner, StackFrame(name)), threads=1, pids=(pid,))
        for pid, name in enumerate(("start", "respawn"))
    )
    workers = tuple(ProcessState(pid=it, name="web", state="sleeping") for it in range(3))
    service = ServiceEvidence(service="web", processes=workers, stacks=groups)

    assert summary_lines(replace(EMPTY, services=(service,))) == (
        "2 of 3 workers of web are in adapters.py send, called from views.py:41.",
    )


def test_requests_are_limited_by_incident_and_by_time() -> None:
    limiter = RequestLimiter()

    assert all(limiter.admit(f"#{it}", 0) for it in range(MAX_REQUESTS_PER_MINUTE))
    assert not limiter.admit("new", 59)
    assert not limiter.admit("#0", 61)
    assert limiter.admit("new", 61)


def test_a_large_snapshot_keeps_its_first_suspect() -> None:
    group = StackGroup(
        tool="jcmd", frames=(StackFrame("f" * 160, "g" * 160),) * 64, threads=1, pids=(1,)
    )
    services = tuple(ServiceEvidence(service=f"s{it}", stacks=(group,) * 12) for it in range(8))

    raw = encode_snapshot(replace(EMPTY, services=services, findings=(FINDING,)))

    shortened = decode_snapshot(raw)
    assert len(raw) <= MAX_SNAPSHOT_BYTES
    assert shortened is not None
    assert shortened.services[0].stacks
    assert shortened.findings
    assert shortened.gaps


def test_the_store_is_bounded_and_skips_a_changed_file(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(store, "MAX_FILES", 3)
    for at_ms in range(5):
        SnapshotStore(tmp_path).save(encode_snapshot(replace(EMPTY, at_ms=at_ms)))
    files = list((tmp_path / store.DIRECTORY_NAME).iterdir())
    files[0].write_bytes(encode_snapshot(replace(EMPTY, at_ms=99)))

    assert len(files) == 3
    assert len(list(SnapshotStore(tmp_path).read())) == 2


LEAKING = """\
import socket, sys, tempfile
files = [tempfile.TemporaryFile() for _ in range(5)]
leaked = [socket.create_connection(("127.0.0.1", int(sys.argv[1]))) for _ in range(3)]
own = socket.create_server(("127.0.0.1", 0))
print(own.getsockname()[1], flush=True)
client = own.accept()
print([it.recv(1) for it in leaked], flush=True)
input()
"""


def test_descriptors_are_counted_by_type_and_sockets_by_state_without_client_addresses() -> None:
    with socket.create_server(("127.0.0.1", 0)) as server:
        port, pipe = server.getsockname()[1], subprocess.PIPE
        command = [sys.executable, "-c", LEAKING, str(port)]
        with subprocess.Popen(command, stdin=pipe, stdout=pipe, stderr=pipe) as leaking:
            own = int(leaking.stdout.readline())
            with socket.create_connection(("127.0.0.1", own), source_address=("127.0.0.9", 0)):
                for _ in range(3):
                    server.accept()[0].close()
                leaking.stdout.readline()
                processes = processes_of(leaking.pid)
            leaking.kill()
    service = ServiceEvidence(service="it", processes=processes)
    shown = "\n".join(full_lines(replace(EMPTY, services=(service,))))

    assert dict(processes[0].descriptors) == {"deleted file": 5, "socket": 5, "pipe": 3}
    assert "open descriptors 13: " in shown
    assert f"sockets: 3 CLOSE_WAIT to 127.0.0.1:{port}; " in shown
    assert f"1 ESTABLISHED from clients on port {own}" in shown
    assert "127.0.0.9" not in shown


@pytest.mark.programs("node")
async def test_a_runtime_without_a_stack_tool_explains_how_to_get_a_stack(tmp_path: Path) -> None:
    command = ["node", "-e", "console.log(); process.stdin.resume()"]
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as node:  # noqa: ASYNC220
        node.stdout.readline()
        recorder = recorder_of(tmp_path, ServiceTarget(name="api", pids=(node.pid,)))
        snapshot = await recorder.read_now(["api"])
        node.kill()

    assert snapshot.services[0].gaps == (f"Stacks are missing: {NO_NODE_STACK}",)
    assert not snapshot.gaps
