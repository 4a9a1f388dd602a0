"""Benchmark of the CPU time that the traffic checks need for a busy access log."""

import os
import random
import resource
import shutil
import subprocess
import tempfile
from pathlib import Path
from statistics import median
from time import process_time

import msgspec

from engine.observe.checks.collector import CheckContext
from engine.observe.checks.traffic.collectors import TrafficCollector
from engine.observe.checks.traffic.read.worker import LOG_PARSER
from engine.observe.checks.traffic.settings import AccessLogConfig, TrafficConfig
from engine.observe.host.procfs import read_process_stat
from lab.bench.bench_session import BenchSession
from lab.bench.figure import Figure

LINES_PER_S = 5_000
SECONDS = 20
TARGET_CORE_PERCENT = 25.0
PEER_TIMEOUT_S = 120.0
COMBINED = "nginx combined"
PATHS = (
    *("/", "/search?q={n}", "/products/{n}", "/products/{n}/reviews", "/cart", "/login"),
    *("/api/v1/orders/{n}", "/blog/post-number-{n}", "/static/app.{n}.js", "/users/u{n}/posts"),
)
AGENTS = tuple(
    f"Mozilla/5.0 (X11; Linux x86_64) AppleWebKit/537.36 Chrome/{it}.0.0.0 Safari/537.36"
    for it in range(100, 300)
)
FORMATS = (COMBINED, "nginx with times", "HAProxy", "Caddy JSON")


def bench(rounds: int, sitting: BenchSession) -> list[Figure]:
    """Measure the CPU cost of checking each access log format at 5,000 lines a second.

    GoAccess is measured on the same lines if it is installed.
    """
    logs = {name: _seconds_of(name) for name in FORMATS}
    with tempfile.TemporaryDirectory() as scratch:
        log = Path(scratch) / "access.log"

        def one_round(_number: int) -> dict[str, float]:
            found = {name: _collector_s(log, it) for name, it in logs.items()}
            if peer := shutil.which("goaccess"):
                found["GoAccess"] = _goaccess_s(peer, log, logs[COMBINED])
            return found

        results = sitting.rounds(rounds, one_round)
    if not results:
        return []
    figures = []
    for name in FORMATS:
        cpu_s = median(it[name] for it in results)
        percent = round(100 * cpu_s / SECONDS, 1)
        beside = {"µs per line": round(1e6 * cpu_s / SECONDS / LINES_PER_S, 1)}
        title = f"{name}, {LINES_PER_S:,} lines a second"
        is_met = percent <= TARGET_CORE_PERCENT
        figures.append(
            Figure(title, percent, "% of a core", TARGET_CORE_PERCENT, "lower", is_met, beside)
        )
    if "GoAccess" not in results[0]:
        sitting("GoAccess is not installed, so there is no comparison.")
        return figures
    ratio = round(median(it[COMBINED] / it["GoAccess"] for it in results), 2)
    return [*figures, Figure("CPU time relative to GoAccess", ratio, "times", 0, "lower", True, {})]


def _seconds_of(name: str) -> list[bytes]:
    """Return synthetic access log lines for each second, from 60,000 clients, with random ids in paths."""
    rng = random.Random(0)
    return ["".join(_line(name, rng) for _ in range(LINES_PER_S)).encode() for _ in range(SECONDS)]


def _line(name: str, rng: random.Random) -> str:
    client = f"10.0.{rng.randrange(240)}.{rng.randrange(250)}"
    path, agent = rng.choice(PATHS).format(n=rng.randrange(100_000)), rng.choice(AGENTS)
    status, ms, replica = 500 if rng.random() < 0.002 else 200, rng.randrange(300), rng.randrange(4)
    if name == "HAProxy":
        return (
            f"{client}:4000 [01/Jan/2026:12:00:00.000] in app/web{replica} 0/0/0/{ms}/{ms} {status} "
            f'512 - - ---- 9/9/3/1/0 0/0 "GET {path} HTTP/1.1"\n'
        )
    if name == "Caddy JSON":
        headers = {"User-Agent": [agent], "Accept": ["*/*"], "Accept-Encoding": ["gzip, br"]}
        request = {"remote_ip": client, "method": "GET", "uri": path, "headers": headers}
        entry = {"ts": 1767268800.0, "logger": "http.log.access", "request": request}
        result = {"duration": ms / 1_000, "status": status, "resp_headers": {"Server": ["Caddy"]}}
        return msgspec.json.encode(entry | result).decode() + "\n"
    extra = "" if name == COMBINED else f' rt=0.{ms:03} ua="10.1.0.{replica}:80" urt="0.{ms:03}"'
    return (
        f'{client} - - [01/Jan/2026:12:00:00 +0000] "GET {path} HTTP/1.1" {status} 512 '
        f'"https://shop.example/" "{agent}"{extra}\n'
    )


def _collector_s(log: Path, seconds: list[bytes]) -> float:
    """Return the CPU time to read, parse, count and test all lines, one second at a time.

    For root, this includes the time of the confined worker.
    """
    LOG_PARSER.obstacle()  # The worker's start is no cost of a line.
    collector = TrafficCollector(TrafficConfig((AccessLogConfig("proxy", str(log)),)))
    cpu_s, now_ms = 0.0, 1_767_268_800_000
    with log.open("wb", buffering=0) as file:
        result = collector.collect(CheckContext(now_ms=now_ms))
        for lines in seconds:
            file.write(lines)
            now_ms += 1_000
            began_s = checks_cpu_s()
            result = collector.collect(CheckContext(now_ms=now_ms))
            cpu_s += checks_cpu_s() - began_s
    collector.close()
    if (counted := sum(it.requests for it in result.traffic)) != SECONDS * LINES_PER_S:
        raise ValueError(f"the collector counted {counted} of {SECONDS * LINES_PER_S} requests")
    return cpu_s


def checks_cpu_s() -> float:
    """Return the CPU time of this process and of its confined parser."""
    worker = read_process_stat(pid) if (pid := LOG_PARSER.pid) else None
    return process_time() + (worker.cpu_ticks / os.sysconf("SC_CLK_TCK") if worker else 0)


def _goaccess_s(program: str, log: Path, seconds: list[bytes]) -> float:
    log.write_bytes(b"".join(seconds))
    options = ("--log-format=COMBINED", "--no-global-config", "--process-and-exit")
    before = resource.getrusage(resource.RUSAGE_CHILDREN)
    done = subprocess.run(
        (program, str(log), *options), capture_output=True, timeout=PEER_TIMEOUT_S, check=False
    )
    if done.returncode:
        raise ValueError(f"GoAccess failed: {done.stderr.decode(errors='replace')[-200:]}")
    after = resource.getrusage(resource.RUSAGE_CHILDREN)
    return after.ru_utime + after.ru_stime - before.ru_utime - before.ru_stime
