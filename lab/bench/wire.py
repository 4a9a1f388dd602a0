"""Benchmark of the cost of counting requests on the wire, with nginx in a network of its own."""

import os
import re
import shutil
import subprocess
import sys
import tempfile
import time
from collections.abc import Generator
from contextlib import closing, contextmanager
from pathlib import Path
from statistics import mean, median, stdev
from typing import NamedTuple

from engine.cli import CommandError
from engine.observe.checks.collector import CheckContext, ServiceTarget
from engine.observe.checks.traffic.collectors import TrafficCollector
from engine.observe.checks.traffic.read.worker import LOG_PARSER
from engine.observe.checks.traffic.settings import TrafficConfig
from engine.observe.topology.model import Listener, Service, SystemMap
from engine.observe.topology.proxy.model import Address
from lab.bench.bench_session import BenchSession
from lab.bench.figure import Figure

SECONDS, SETTLING_S = 8, 3
THROUGHPUT_PAIRS = 10
"""In each round. Many short runs in turn cancel the drift of the machine's speed."""
TARGET_CORE_PERCENT = {100: 0.5, 10_000: 3.0}
"""By requests a second."""
TARGET_LOSS_PERCENT = 3.0
PROXY_PORT, BACKEND_PORT = 80, 8000
_CONFIGURATION = f"""
daemon off; master_process off; pid nginx.pid; events {{}}
http {{
  access_log off; keepalive_requests 1000000;
  upstream app {{ server 127.0.0.1:{BACKEND_PORT}; keepalive 32; keepalive_requests 1000000; }}
  server {{ listen {PROXY_PORT};
    location / {{ proxy_pass http://app; proxy_http_version 1.1; proxy_set_header Connection ""; }} }}
  server {{ listen {BACKEND_PORT}; return 200 "{"x" * 2_000}"; }}
}}
"""
_CLIENT = f"""
import socket, sys, time
rate, seconds = map(int, sys.argv[1:])
links = [socket.create_connection(("127.0.0.1", {PROXY_PORT})) for _ in range(10)]
request = b"GET /products/%d HTTP/1.1\\r\\nHost: shop\\r\\nX-Forwarded-For: 10.0.0.%d\\r\\n"
request += b"User-Agent: Mozilla/5.0 (X11; Linux x86_64)\\r\\nCookie: " + b"c" * 400 + b"\\r\\n\\r\\n"
began = time.monotonic()
for sent in range(0, rate * seconds, len(links)):
    time.sleep(max(0, began + sent / rate - time.monotonic()))
    for number, link in enumerate(links, sent):
        link.send(request % (number, number % 250))
    for link in links:
        while not link.recv(8192).endswith(b"x"):
            pass
"""


class _Cost(NamedTuple):
    core_percent: float
    of_nginx: float
    counted_percent: float


def bench(rounds: int, sitting: BenchSession) -> list[Figure]:
    """Measure the CPU time at two rates, and the proxy's throughput with and without the tap."""
    if os.geteuid() != 0 or not all(map(shutil.which, ("nginx", "wrk", "nsenter", "ip"))):
        raise CommandError("this benchmark needs root, nginx, wrk, nsenter and ip")
    with _nginx() as pid:

        def one_round(_number: int) -> tuple[dict[int, _Cost], list[float]]:
            return {rate: _cost(pid, rate) for rate in TARGET_CORE_PERCENT}, _losses(pid)

        results = sitting.rounds(rounds, one_round)
    if not results:
        return []
    figures = []
    for rate, aim in TARGET_CORE_PERCENT.items():
        columns = zip(*(costs[rate] for costs, _ in results), strict=True)
        cost = _Cost(*(round(median(column), 2) for column in columns))
        beside = {"times nginx's CPU time": cost.of_nginx, "% counted": cost.counted_percent}
        title, percent = f"{rate:,} requests a second", cost.core_percent
        figures.append(Figure(title, percent, "% of a core", aim, "lower", percent <= aim, beside))
    losses = [loss for _, each in results for loss in each]
    loss, margin = round(mean(losses), 1), 2 * stdev(losses) / len(losses) ** 0.5
    spread = {"± for 95 % confidence": round(margin, 1), "pairs of runs": len(losses)}
    is_met = loss <= TARGET_LOSS_PERCENT
    return [
        *figures,
        Figure("lost throughput", loss, "%", TARGET_LOSS_PERCENT, "lower", is_met, spread),
    ]


@contextmanager
def _nginx() -> Generator[int]:
    with tempfile.TemporaryDirectory() as scratch:
        Path(scratch, "nginx.conf").write_text(_CONFIGURATION)
        script = 'ip link set lo up && exec nginx -p "$0" -c nginx.conf -e stderr'
        with subprocess.Popen(("unshare", "--net", "sh", "-c", script, scratch)) as server:
            try:
                while not Path(scratch, "nginx.pid").exists():
                    if server.poll() is not None:
                        raise CommandError("nginx did not start")
                    time.sleep(0.05)
                yield server.pid
            finally:
                server.kill()


def _collect(collector: TrafficCollector, pid: int) -> int:
    """Run the collector once, and return the requests that it has counted so far."""
    service = Service("app", listeners=(Listener(Address("127.0.0.1", BACKEND_PORT)),))
    context = CheckContext(
        now_ms=time.time_ns() // 1_000_000,
        services=(ServiceTarget(name="app", pids=(pid,)),),
        system_map=SystemMap(services=(service,)),
    )
    return sum(it.requests for it in collector.collect(context).traffic)


def _in_network(pid: int, *command: str) -> subprocess.Popen[str]:
    return subprocess.Popen(
        ("nsenter", "-n", "-t", str(pid), *command), stdout=subprocess.PIPE, text=True
    )


def _cost(pid: int, rate: int) -> _Cost:
    def send(seconds: int) -> int:
        with _in_network(pid, sys.executable, "-Sc", _CLIENT, str(rate), str(seconds)) as client:
            while client.poll() is None:
                time.sleep(1)
                _collect(collector, pid)
        return _collect(collector, pid)

    with closing(TrafficCollector(TrafficConfig())) as collector:
        _collect(collector, pid)
        before = send(SETTLING_S)
        began_s, own_s, nginx_s = time.monotonic(), _own_cpu_s(), _cpu_s(pid)
        counted = send(SECONDS) - before
        own_s, nginx_s = _own_cpu_s() - own_s, _cpu_s(pid) - nginx_s
        core_percent = 100 * own_s / (time.monotonic() - began_s)
    return _Cost(core_percent, own_s / max(0.01, nginx_s), 100 * counted / rate / SECONDS)


def _losses(pid: int) -> list[float]:
    """Return the percentage of throughput that the tap costs, in each pair of runs."""
    losses = []
    with closing(TrafficCollector(TrafficConfig())) as collector:
        for _ in range(SETTLING_S):
            _throughput(pid, collector)
        for number in range(THROUGHPUT_PAIRS):
            order = (collector, None) if number % 2 else (None, collector)
            rates = {it: _throughput(pid, it) for it in order}
            losses.append(100 * (1 - rates[collector] / rates[None]))
    return losses


def _throughput(pid: int, collector: TrafficCollector | None) -> float:
    """Return the requests of one second. Closing a collector removes its tap, but keeps its sampling."""
    if collector:
        _collect(collector, pid)
    with _in_network(pid, "wrk", "-t1", "-c16", "-d1", f"http://127.0.0.1:{PROXY_PORT}/") as load:
        if collector:
            time.sleep(0.9)
            _collect(collector, pid)
        output = load.communicate()[0]
    if collector:
        collector.close()
    if (found := re.search(r"Requests/sec: +([\d.]+)", output)) is None:
        raise CommandError(f"wrk has failed: {output[-200:]}")
    return float(found[1])


def _own_cpu_s() -> float:
    return time.process_time() + (_cpu_s(pid) if (pid := LOG_PARSER.pid) else 0)


def _cpu_s(pid: int) -> float:
    """Return the CPU time of a process with one thread. Clock ticks are too coarse for this."""
    return int(Path(f"/proc/{pid}/schedstat").read_text().split()[0]) / 1e9
