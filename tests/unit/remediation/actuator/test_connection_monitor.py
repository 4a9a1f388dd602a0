"""The connection monitor never crashes the actuator and never reports stale data."""

import asyncio
from pathlib import Path

import pytest

from engine.core.types import ServiceName
from engine.observe.fleet.manifest import ReportedFleetStatus, ServiceStatus
from engine.remediation.actuator import connection_monitor
from engine.remediation.actuator.connection_monitor import ConnectionMonitor

STATUS = ReportedFleetStatus((ServiceStatus(ServiceName("api"), True, None, process=4_711),))
NAME = "обработчик".encode()[:15]
"""A process name as the kernel stores it, truncated in the middle of a character."""


@pytest.fixture
def halted_monitor(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> ConnectionMonitor:
    """Return a monitor for one process suspended by a signal, on a machine without connections."""
    (tmp_path / "4711").mkdir()
    (tmp_path / "4711" / "stat").write_bytes(b"4711 (" + NAME + b") T 1 4711")
    monkeypatch.setattr(connection_monitor, "_read_tcp_sockets", lambda _: ([], False))
    monkeypatch.setattr(connection_monitor, "_read_unix_sockets", tuple)
    return ConnectionMonitor(lambda: STATUS, tmp_path)


def test_any_process_name_is_handled(halted_monitor: ConnectionMonitor) -> None:
    halted_monitor.poll()

    assert halted_monitor.status.services[0].halted


def test_a_resumed_process_is_no_longer_halted_even_before_the_next_poll(
    halted_monitor: ConnectionMonitor, tmp_path: Path
) -> None:
    halted_monitor.poll()
    (tmp_path / "4711" / "stat").write_bytes(b"4711 (api) S 1 4711")

    assert not halted_monitor.status.services[0].halted


@pytest.mark.parametrize("error", [TimeoutError("slow"), ValueError("strange")])
async def test_a_failed_kernel_query_leaves_the_state_unknown_and_is_retried(
    halted_monitor: ConnectionMonitor, monkeypatch: pytest.MonkeyPatch, error: Exception
) -> None:
    monkeypatch.setattr(connection_monitor, "POLL_INTERVAL_S", 0.01)
    monkeypatch.setattr(connection_monitor, "PAUSE_FACTOR", 0)
    halted_monitor.poll()
    is_readable = False

    def read_sockets(_: object) -> tuple[list[object], bool]:
        if is_readable:
            return [], False
        raise error

    async def until_halted_is(wanted: bool) -> None:
        while halted_monitor.status.services[0].halted is not wanted:  # noqa: ASYNC110 -- it looks in a thread
            await asyncio.sleep(0.01)

    monkeypatch.setattr(connection_monitor, "_read_tcp_sockets", read_sockets)
    async with asyncio.timeout(20):
        task = asyncio.create_task(halted_monitor.run())
        await until_halted_is(False)
        is_readable = True
        await until_halted_is(True)
    assert not task.done()
    task.cancel()


def test_expensive_polls_are_made_less_often_and_this_is_reported(
    halted_monitor: ConnectionMonitor, monkeypatch: pytest.MonkeyPatch
) -> None:
    spent_s = iter([0.0, 0.01, 1.0, 1.5, 2.0, 2.01])
    monkeypatch.setattr("time.thread_time", lambda: next(spent_s))

    halted_monitor.poll()
    assert halted_monitor.rest_s == connection_monitor.POLL_INTERVAL_S
    assert halted_monitor.status.partly == ""

    halted_monitor.poll()
    assert halted_monitor.rest_s == pytest.approx(25), "2 % of a processor"
    assert "checked only every 25 s" in halted_monitor.status.partly

    halted_monitor.poll()
    assert halted_monitor.status.partly == ""


def test_unread_connections_are_reported(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(connection_monitor, "MAX_PARTS", 0)
    monitor = ConnectionMonitor(lambda: STATUS)

    monitor.poll()

    assert "only partly read" in monitor.status.partly


def test_a_service_is_halted_when_all_its_workers_are(
    halted_monitor: ConnectionMonitor, tmp_path: Path
) -> None:
    def started(pid: int, state: str, *children: int) -> None:
        (tmp_path / f"{pid}" / "task" / f"{pid}").mkdir(parents=True, exist_ok=True)
        (tmp_path / f"{pid}" / "stat").write_text(f"{pid} (worker) {state} 1 {pid}")
        below = " ".join(map(str, children))
        (tmp_path / f"{pid}" / "task" / f"{pid}" / "children").write_text(below)

    def is_halted() -> bool:
        halted_monitor.poll()
        return halted_monitor.status.services[0].halted

    started(4711, "T", 4712, 4713)
    started(4712, "S")
    started(4713, "T")
    assert not is_halted(), "who looks after them is stopped, and one goes on working"

    started(4711, "S", 4712, 4713)
    started(4712, "T")
    assert is_halted(), "a shell waits for workers that are stopped"
