"""Reading of ``stat`` files and TCP tables, from a directory and from the real ``/proc``."""

import os
import signal
import socket
import subprocess
import sys
import threading
import time
from collections.abc import Iterator
from pathlib import Path

import pytest

from engine.core.procfs.tcp import TcpState
from engine.observe.host import procfs as read
from tests.unit.core.procfs.test_stat import HOST_STAT, stat_file
from tests.unit.core.procfs.test_tcp import HEADER, table_row

CHILD = r"""
with open("/proc/self/comm", "wb") as name:
    name.write(b"a) T (b\n\xc3")
print(flush=True)
input()
"""


@pytest.fixture
def root(tmp_path: Path) -> Path:
    """Return a directory with one process, on a kernel without IPv6."""
    (tmp_path / "42" / "net").mkdir(parents=True)
    (tmp_path / "stat").write_bytes(HOST_STAT)
    (tmp_path / "42" / "stat").write_bytes(stat_file())
    (tmp_path / "42" / "net" / "tcp").write_text(HEADER + table_row())
    return tmp_path


@pytest.fixture
def child() -> Iterator[subprocess.Popen[bytes]]:
    """Return a running process whose name has parentheses, a newline and invalid UTF-8."""
    with subprocess.Popen(
        [sys.executable, "-c", CHILD], stdin=subprocess.PIPE, stdout=subprocess.PIPE
    ) as process:
        assert process.stdout is not None
        process.stdout.readline()
        yield process
        process.kill()


def test_files_are_read_below_the_given_root(root: Path) -> None:
    assert read.read_process_state(42, root) == "S"
    assert read.read_cpu_seconds(42, root) == 29 / read.ticks_per_second()
    assert read.read_boot_time_s(root) == 1_700_000_000
    assert read.read_cpu_times(root) is not None


def test_a_scan_skips_a_process_that_has_vanished(root: Path) -> None:
    (root / "43").mkdir()

    assert [it.pid for it in read.read_all_process_stats(root)] == [42]


def test_missing_files_give_no_result(tmp_path: Path) -> None:
    assert read.read_process_stat(42, tmp_path) is None
    assert read.read_process_state(42, tmp_path) is None
    assert read.read_cpu_times(tmp_path) is None
    assert read.read_boot_time_s(tmp_path) is None
    assert list(read.read_tcp_sockets(42, tmp_path)) == []


def test_a_strict_read_requires_only_the_ipv4_table(root: Path) -> None:
    assert [it.inode for it in read.read_tcp_sockets(42, root, strict=True)] == [4711]
    with pytest.raises(FileNotFoundError):
        list(read.read_tcp_sockets(43, root, strict=True))


def test_a_full_ipv4_table_does_not_hide_the_ipv6_table(root: Path) -> None:
    (root / "42/net/tcp").write_text(HEADER + table_row() * 50)
    (root / "42/net/tcp6").write_text(HEADER + table_row("::1", peer="::"))

    hosts = [it.local.host for it in read.read_tcp_sockets(42, root, max_rows=2)]

    assert hosts == ["127.0.0.1", "127.0.0.1", "::1"]


def test_endless_files_are_read_only_up_to_the_limits(tmp_path: Path) -> None:
    (tmp_path / "42" / "net").mkdir(parents=True)
    for name in ("stat", "42/stat", "42/net/tcp"):
        (tmp_path / name).symlink_to("/dev/zero")

    assert read.read_process_stat(42, tmp_path) is None
    assert read.read_boot_time_s(tmp_path) is None
    assert list(read.read_tcp_sockets(42, tmp_path, max_rows=100)) == []


def test_a_real_child_is_described(child: subprocess.Popen[bytes]) -> None:
    stat, booted_s = read.read_process_stat(child.pid), read.read_boot_time_s()

    assert stat is not None
    assert booted_s is not None
    assert (stat.pid, stat.name, stat.threads) == (child.pid, "a) T (b\n\ufffd", 1)
    assert (stat.parent_pid, stat.process_group) == (os.getpid(), os.getpgrp())
    assert stat.resident_pages > 0
    assert abs(booted_s + stat.start_ticks / read.ticks_per_second() - time.time()) < 120
    assert child.pid in {it.pid for it in read.read_all_process_stats()}


def test_a_real_child_stops_exits_and_vanishes(child: subprocess.Popen[bytes]) -> None:
    child.send_signal(signal.SIGSTOP)
    os.waitid(os.P_PID, child.pid, os.WSTOPPED)
    assert read.read_process_state(child.pid) == "T"

    child.kill()
    os.waitid(os.P_PID, child.pid, os.WEXITED | os.WNOWAIT)
    assert read.read_process_state(child.pid) == "Z"

    child.wait()
    assert read.read_process_stat(child.pid) is None
    with pytest.raises(ProcessLookupError):
        read.read_cpu_seconds(child.pid)


def test_a_real_thread_is_read() -> None:
    thread = threading.get_native_id()

    stat = read.read_process_stat(f"self/task/{thread}")

    assert stat is not None
    assert (stat.pid, stat.state) == (thread, "R")


def test_the_real_cpu_times_are_read() -> None:
    times = read.read_cpu_times()

    assert times is not None
    assert times.total_ticks > times.idle_ticks


@pytest.mark.parametrize(
    ("bound", "host"),
    [("127.0.0.1", "127.0.0.1"), ("::1", "::1"), ("::ffff:127.0.0.1", "127.0.0.1")],
)
def test_a_real_listener_and_its_client_are_found(bound: str, host: str) -> None:
    is_ipv6 = ":" in bound
    try:
        server = socket.create_server(
            (bound, 0),
            family=socket.AF_INET6 if is_ipv6 else socket.AF_INET,
            dualstack_ipv6=is_ipv6,
        )
    except OSError, ValueError:
        pytest.skip(f"this machine cannot listen on {bound}")
    address = (host, server.getsockname()[1])
    with server, socket.create_connection(address) as client:
        by_inode = {it.inode: it for it in read.read_tcp_sockets(os.getpid())}
        listener, connection = (by_inode[os.fstat(it.fileno()).st_ino] for it in (server, client))

    assert (listener.state, listener.local) == (TcpState.LISTEN, address)
    assert (connection.state, connection.remote) == (TcpState.ESTABLISHED, address)
    assert listener.uid == os.geteuid()
