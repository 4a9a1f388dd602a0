"""Finding and following the access log that a real process has open."""

import os
import socket
import subprocess
import sys
import time
from collections.abc import Iterator
from pathlib import Path

import pytest

from engine.observe.checks.collector import CheckContext, CollectorResult, ServiceTarget
from engine.observe.checks.traffic.collectors import TrafficCollector
from engine.observe.checks.traffic.read.processes import read_listeners
from engine.observe.checks.traffic.settings import AccessLogConfig, TrafficConfig
from engine.observe.checks.traffic.upstreams import Listener, Upstream, resolve_upstream

pytestmark = pytest.mark.skipif(sys.platform != "linux", reason="reads /proc")

SERVER = """
import sys
open("/proc/self/comm", "w").write("nginx")
log = None
for path in sys.stdin:
    log = open(path.strip(), "a") if path.strip() else None
    print(flush=True)
"""


def line(status: int = 200, at_s: float = 0, path: str = "/a") -> str:
    stamp = time.strftime("%d/%b/%Y:%H:%M:%S +0000", time.gmtime(at_s))
    return f'10.0.0.{int(at_s) % 9} - - [{stamp}] "GET {path} HTTP/1.1" {status} 2 "-" "curl/8"\n'


def append(path: Path, text: str) -> None:
    with path.open("a") as file:
        file.write(text)


class Server:
    """A process named nginx that opens a log on request."""

    def __init__(self, process: subprocess.Popen[bytes]) -> None:
        self.process = process
        self.collector = TrafficCollector(TrafficConfig())
        self.now_ms = int(time.time() * 1_000)

    def reopen(self, path: Path | str) -> None:
        assert self.process.stdin is not None
        assert self.process.stdout is not None
        self.process.stdin.write(f"{path}\n".encode())
        self.process.stdin.flush()
        self.process.stdout.readline()

    def collect(self, *, once: bool = False) -> CollectorResult:
        self.now_ms += 1_000
        services = (ServiceTarget(name="proxy", pids=(self.process.pid,)),)
        return self.collector.collect(
            CheckContext(now_ms=self.now_ms, services=services, once=once)
        )

    def requests(self) -> int:
        return sum(it.requests for it in self.collect().traffic)


@pytest.fixture
def server() -> Iterator[Server]:
    pipe = subprocess.PIPE
    with subprocess.Popen([sys.executable, "-c", SERVER], stdin=pipe, stdout=pipe) as process:
        server = Server(process)
        yield server
        server.collector.close()


def test_each_line_is_counted_once_through_rotation(server: Server, tmp_path: Path) -> None:
    log = tmp_path / "site.log"
    log.write_text(line() * 3)
    server.reopen(log)
    assert server.requests() == 0
    append(log, line() + line()[:30])
    assert server.requests() == 1
    old = log.rename(tmp_path / "site.log.1")
    append(old, line()[30:])
    server.now_ms += 60_000
    assert server.requests() == 2
    append(old, line())
    server.reopen(log)
    append(log, line() * 2)
    assert server.requests() == 5
    log.write_text(line())
    assert server.requests() == 6


def test_a_single_run_judges_the_end_of_the_file(server: Server, tmp_path: Path) -> None:
    log, now_s = tmp_path / "it's.log", time.time()
    log.write_text("".join(line(500 if n > -30 else 200, now_s + n) for n in range(-600, 0)))
    server.reopen(log)
    (found,) = server.collect(once=True).findings
    assert (found.check, found.object.name, found.limit) == ("traffic.route_errors", "GET /a", 9)
    printed = subprocess.check_output(["/bin/sh", "-c", found.next_command])
    assert len(printed.splitlines()) == 29


def test_a_web_server_without_an_access_log_is_unavailable(server: Server, tmp_path: Path) -> None:
    (tmp_path / "error.log").write_text("2026/12/26 15:06:40 [notice] start worker\n")
    server.reopen(tmp_path / "error.log")
    (status,) = server.collect().unavailable
    assert status.service == "proxy"
    assert "access_log" in status.error


def test_a_file_from_the_settings_is_read_or_reported(tmp_path: Path) -> None:
    log = tmp_path / "edge.log"
    collector = TrafficCollector(TrafficConfig((AccessLogConfig("edge", str(log)),)))
    assert str(log) in collector.collect(CheckContext(now_ms=100_000)).unavailable[0].error
    log.touch()
    assert collector.collect(CheckContext(now_ms=200_000)).unavailable == ()
    append(log, line())
    assert collector.collect(CheckContext(now_ms=201_000)).traffic[0].requests == 1
    collector.close()


def test_an_address_is_attributed_to_the_process_that_listens_there() -> None:
    with (
        socket.create_server(("127.0.0.1", 0)) as listening,
        subprocess.Popen(["cat"], stdin=subprocess.PIPE, pass_fds=[listening.fileno()]) as web,
        subprocess.Popen(["cat"], stdin=subprocess.PIPE) as other,
    ):
        proxy = ServiceTarget(name="proxy", pids=(other.pid,), calls=("web", "api"))
        services = [proxy, ServiceTarget(name="web", pids=(web.pid,)), ServiceTarget(name="api")]
        listeners = [it for service in services for it in read_listeners(service)]
        address = f"127.0.0.1:{listening.getsockname()[1]}"
    assert resolve_upstream(address, proxy, services, listeners) == Upstream(
        "web", f"process {web.pid}"
    )
    assert resolve_upstream("127.0.0.1:1", proxy, services, listeners) == Upstream()
    assert resolve_upstream("api@docker", proxy, services, listeners) == Upstream("api")
    container = Listener("api", "shop-api-2", "net:[7]", frozenset({"172.18.0.5", "127.0.0.1"}))
    assert resolve_upstream("172.18.0.5:80", proxy, services, [container]).replica == "shop-api-2"


def test_a_log_on_a_full_filesystem_is_reported_as_incomplete(
    server: Server, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    log = tmp_path / "site.log"
    log.write_text(line())
    server.reopen(log)
    assert not server.collect().unavailable
    with monkeypatch.context() as patch:
        full = os.statvfs_result((4_096, 4_096, 100, 5, 0, 100, 50, 50, 0, 255))
        patch.setattr(os, "fstatvfs", lambda _: full)
        (status,) = server.collect().unavailable
    assert f"{log} is on a full filesystem" in status.error
    assert not server.collect().unavailable
