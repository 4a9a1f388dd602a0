"""What a process can still do when the host has no free threads or disk space."""

import asyncio
import os
import socket
import subprocess
import sys
import threading
from pathlib import Path

import pytest

from engine.core.clock import SystemClock
from engine.core.io.append_file import AppendFile
from engine.core.io.reserved_space import reserve_space
from engine.core.process import stall_watchdog
from engine.core.process.daemon_thread import run_in_daemon_thread, start_thread_pool
from engine.core.process.fork_server import CODE_ROOT
from engine.core.process.supervisor import Child, Supervisor, end
from tests.until import until

MIB = 1 << 20


def test_blocking_calls_run_although_no_thread_can_start(monkeypatch: pytest.MonkeyPatch) -> None:
    def refuse(_: threading.Thread) -> None:
        raise RuntimeError("can't start new thread")

    async def call_many() -> list[int]:
        start_thread_pool()
        with monkeypatch.context() as exhausted:
            exhausted.setattr(threading.Thread, "start", refuse)
            calls = [run(abs, -1) for run in (run_in_daemon_thread, asyncio.to_thread) * 20]
            return await asyncio.gather(*calls)

    assert asyncio.run(call_many()) == [1] * 40


def test_reserved_space_is_allocated_but_is_no_content(tmp_path: Path) -> None:
    (path := tmp_path / "votes").write_bytes(b"first")
    if not reserve_space(path, MIB):
        pytest.skip("this file system cannot reserve space")

    assert path.stat().st_blocks * 512 >= MIB
    assert path.read_bytes() == b"first"
    log = AppendFile(path, 5)
    log.replace([b"second"])
    log.close()
    assert path.stat().st_blocks * 512 >= MIB


async def test_the_notifier_starts_without_a_log_and_outlives_only_a_failure(
    tmp_path: Path,
) -> None:
    for has_failed in (False, True):
        argv = [sys.executable, "-c", "import time; time.sleep(600)"]
        child = Child("notifier", argv, tmp_path / "missing" / "log", outlives=True)
        supervisor = Supervisor(SystemClock(), lambda _: None)
        supervisor.add(child)
        await until(lambda child=child: child.process is not None)

        await supervisor.stop(after_failure=has_failed)

        assert child.process is not None
        is_running = child.process.returncode is None
        await end(child.process)
        assert is_running == has_failed


HANGING_COMPONENT = """
import asyncio, time
from engine.cli.common.component import run_component
from engine.core.process import stall_watchdog
stall_watchdog.STALL_TIMEOUT_S = 1
async def hang():
    time.sleep(2)
    print("replayed", flush=True)
    await asyncio.sleep(0.5)
    time.sleep(600)
run_component(hang())
"""


def test_a_component_that_hangs_exits_but_not_during_a_slow_start() -> None:
    done = subprocess.run(
        [sys.executable, "-c", HANGING_COMPONENT],
        cwd=CODE_ROOT,
        stdin=subprocess.DEVNULL,
        capture_output=True,
        text=True,
        check=False,
    )

    assert (done.returncode, done.stdout) == (1, "replayed\n")
    assert "in hang" in done.stderr


async def test_systemds_watchdog_gets_keep_alives(monkeypatch: pytest.MonkeyPatch) -> None:
    name = f"watchdog-test-{os.getpid()}"
    monkeypatch.setenv("NOTIFY_SOCKET", f"@{name}")
    monkeypatch.setenv("WATCHDOG_PID", str(os.getpid()))
    monkeypatch.setattr(stall_watchdog, "WATCHDOG_INTERVAL_S", 0.01)
    with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM | socket.SOCK_NONBLOCK) as systemd:
        systemd.bind(f"\0{name}")
        feeding = asyncio.create_task(stall_watchdog.feed_watchdog())

        for _ in range(2):
            assert await asyncio.get_running_loop().sock_recv(systemd, 64) == b"WATCHDOG=1"
        feeding.cancel()
        await asyncio.wait([feeding])
