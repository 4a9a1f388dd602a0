"""How the time to map a host grows with its sites. Each site has a real backend behind one nginx."""

import shutil
import socket
import statistics
import subprocess
import tempfile
import time
from collections.abc import Generator, Sequence
from contextlib import ExitStack, contextmanager
from pathlib import Path

from chaos.drill.environment import EnvironmentFailure
from engine.observe.checks.collector import CheckContext, ServiceTarget
from engine.observe.checks.mapping.collectors import MapCollector
from lab.bench.figure import Figure

FEW, MANY = 10, 100
START_TIMEOUT_S = 30
_MAIN = """daemon off; master_process off; pid {0}/pid; events {{}}
http {{ access_log off; client_body_temp_path {0}; proxy_temp_path {0}; fastcgi_temp_path {0};
uwsgi_temp_path {0}; scgi_temp_path {0}; include {0}/*.site; }}"""
_SITE = """server {{ listen 127.0.0.1:{0}; server_name site{1}.test;
location / {{ proxy_pass http://127.0.0.1:{1}; }} }}"""


def bench(rounds: int) -> list[Figure]:
    """Return the ratio of the CPU times for the first map of a large and of a small host.

    Raises:
        EnvironmentFailure: nginx is missing or does not start, or a map is incomplete.
    """
    if not shutil.which("nginx"):
        raise EnvironmentFailure("this benchmark needs nginx. Install it, and add it to PATH")
    times = [(_mapping_ms(FEW), _mapping_ms(MANY)) for _ in range(rounds)]
    few, many = map(statistics.median, zip(*times, strict=True))
    beside = {f"ms for {FEW} sites": few, f"ms for {MANY} sites": many}
    name, aim = f"time to map {MANY} sites, relative to {FEW}", MANY / FEW
    return [Figure(name, many / few, "times", aim, "lower", many / few <= aim, beside)]


def _mapping_ms(count: int) -> float:
    with _host(count) as services:
        began_s = time.process_time()
        found = MapCollector().collect(CheckContext(now_ms=0, services=services)).system_map
        spent_s = time.process_time() - began_s
    if found is None or len({it.callees for it in found.sites if it.callees}) != count:
        raise EnvironmentFailure(f"the map does not show a backend for each of {count} sites")
    return 1_000 * spent_s


@contextmanager
def _host(count: int) -> Generator[tuple[ServiceTarget, ...]]:
    with tempfile.TemporaryDirectory() as directory, ExitStack() as stack:
        services: list[ServiceTarget] = []

        def start(name: str, command: Sequence[str], sockets: Sequence[int] = ()) -> None:
            process = stack.enter_context(
                subprocess.Popen(command, pass_fds=sockets, cwd=directory)
            )
            stack.callback(process.kill)
            services.append(ServiceTarget(name=name, pids=(process.pid,)))

        with socket.create_server(("127.0.0.1", 0)) as front:
            for _ in range(count):
                with socket.create_server(("127.0.0.1", 0)) as backend:
                    port = backend.getsockname()[1]
                    start(f"app{port}", ("sleep", "600"), (backend.fileno(),))
                Path(directory, f"{port}.site").write_text(
                    _SITE.format(front.getsockname()[1], port)
                )
        Path(directory, "conf").write_text(_MAIN.format(directory))
        start("nginx", ("nginx", "-e", "stderr", "-c", f"{directory}/conf"))
        deadline_s = time.monotonic() + START_TIMEOUT_S
        while not Path(directory, "pid").exists():
            if time.monotonic() > deadline_s:
                raise EnvironmentFailure("nginx did not start")
            time.sleep(0.05)
        yield tuple(services)
