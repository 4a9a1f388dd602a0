"""Benchmark of a live swarm that monitors busy services, at design load and at ten times that."""

import asyncio
import os
import random
import sys
import tempfile
import time
from collections import Counter
from collections.abc import AsyncGenerator, Awaitable, Callable, Iterator, Sequence
from contextlib import asynccontextmanager
from pathlib import Path
from typing import NamedTuple

import msgspec
from aiohttp import ClientError, ClientSession, ClientTimeout

from chaos.drill.environment import EnvironmentFailure
from chaos.drill.observation import EngineStateFollower
from engine.config.discovery.processes import taken_ports
from engine.config.discovery.settings_text import free_ports
from engine.core.paths import DataPaths
from engine.core.process.supervisor import end
from engine.observe.telemetry.adapters.raw_request import ALERTS, RawIngestRequest
from engine.server.agent.agent_replacement import MAIN
from lab.bench.bench_session import BenchSession, ProgressCallback
from lab.bench.figure import Figure
from lab.bench.idle_cost import cpu_seconds, pss_mb
from lab.bench.sent_telemetry import NAMES, lines, series, spans

READY_S = 90.0
ACCEPT_TIMEOUT_S, RETRY_DELAY_S = 60.0, 0.25
WARM_S, QUIET_S, MEASURED_S, FLOOD_S = 15, 15, 45, 20
FLOOD_FACTOR = 10
"""The flood's size as a multiple of the load that the swarm is designed for."""
CORES_TARGET, MEMORY_TARGET_MB, ALERT_TARGET_S = 1.2, 2_000.0, 30.0
ALERTED_SERVICE = NAMES[-1]
"""The service for which an alert is sent during the flood."""


def bench(on_progress: ProgressCallback, services: int = len(NAMES)) -> list[Figure]:
    """Measure the swarm's resource usage while it monitors busy services. Takes two minutes.

    With the default of 200 ``services``, the results are compared with targets, and an overload
    test at ten times the load follows.
    """
    sitting = BenchSession.of(on_progress)
    names = [f"service-{number}" for number in range(services)]
    found = sitting.rounds(1, lambda _: asyncio.run(_measured(sitting, names)))
    return found[0] if found else []


async def _measured(on_progress: ProgressCallback, names: Sequence[str]) -> list[Figure]:
    is_usual = len(names) == len(NAMES)
    with tempfile.TemporaryDirectory(prefix="busy-") as directory:
        async with _running_engine(Path(directory), names) as fleet:
            on_progress(f"{len(names)} services send telemetry for {WARM_S + MEASURED_S} s")
            await fleet.speak(WARM_S, 1)
            cost = await fleet.cost(MEASURED_S)
            on_progress(f"{cost.cores:.2f} cores, {cost.memory_mb:.0f} MB")
            figures = _figures(cost, len(names), is_usual=is_usual)
            if is_usual:
                on_progress(f"now at {FLOOD_FACTOR} times the load")
                noticed_s = await fleet.flood(FLOOD_S)
                on_progress(f"the alert was shown after {noticed_s:.1f} s; {fleet.shed}")
                amid = f"alert delay at {FLOOD_FACTOR} times the load"
                figures.append(_figure(amid, round(noticed_s, 1), "s", ALERT_TARGET_S))
    return figures


class _SwarmCost(NamedTuple):
    """Resource usage of all swarm processes while the services send telemetry."""

    cores: float
    memory_mb: float
    written_kb_s: float
    """Disk write rate, as reported by the kernel."""
    sent_kb_s: float
    """Rate of compressed telemetry that the services send."""


class _ResourceUsage(NamedTuple):
    """Wall-clock time, CPU time and disk writes of a set of processes over an interval."""

    wall_s: float
    cpu_s: float
    written_bytes: int


def _figures(cost: _SwarmCost, services: int, *, is_usual: bool) -> list[Figure]:
    cores_aim, memory_aim_mb = (CORES_TARGET, MEMORY_TARGET_MB) if is_usual else (0.0, 0.0)
    watching = f"live swarm that monitors {services} busy services"
    return [
        _figure(watching, round(cost.cores, 2), "cores", cores_aim),
        _figure("memory of that swarm, PSS", round(cost.memory_mb), "MB", memory_aim_mb),
        _figure("written to disk", round(cost.written_kb_s, 1), "kB/s", 0.0),
        _figure("telemetry received", round(cost.sent_kb_s), "kB/s", 0.0),
    ]


def _figure(name: str, value: float, unit: str, aim: float) -> Figure:
    """Build a benchmark result for which lower is better. A target of 0 means no target."""
    return Figure(name, value, unit, aim, "lower", not aim or value <= aim, {})


class _TelemetryLoad:
    """Simulated services that send telemetry to an engine and measure its resource usage."""

    def __init__(
        self, pid: int, session: ClientSession, screen: EngineStateFollower, names: Sequence[str]
    ) -> None:
        self._names = names
        self._pid = pid
        self._session = session
        self._screen = screen
        self._rng = random.Random(1)
        self._second = 0
        self.answers: Counter[int] = Counter()
        self._taken_bytes = 0

    @property
    def shed(self) -> str:
        """A description of how many requests were rejected and how many records were dropped."""
        refused, sent = self.answers[503], self.answers.total()
        left_out = sum(row.left_out for row in self._screen.state.sources.values())
        return (
            f"{refused} of {sent} requests were rejected with 503, and the engine reports "
            f"{left_out:,} accepted records as dropped"
        )

    async def speak(
        self,
        seconds: int,
        times: int,
        send: Callable[[RawIngestRequest], Awaitable[object]] | None = None,
    ) -> None:
        """Send telemetry for the given number of seconds, at a given multiple of the normal volume.

        By default each request is sent once, without retries. Another sending function can be passed in.
        """
        send = send or self._send
        began = time.monotonic()
        for second in range(1, seconds + 1):
            self._second += 1
            at_ns = time.time_ns()
            requests = (
                spans(self._rng, at_ns, self._names),
                lines(self._rng, at_ns, self._names),
                series(self._second, at_ns, self._names),
            )
            await asyncio.gather(*(send(it) for it in requests * times))
            await asyncio.sleep(max(0.0, began + second - time.monotonic()))

    async def _have_taken(self, sent: RawIngestRequest) -> None:
        """Send a telemetry request, retrying until the engine accepts it.

        The retries ensure that the engine processes the same amount of telemetry on a busy machine.

        Raises:
            EnvironmentFailure: The request was not accepted in time.
        """
        began = time.monotonic()
        while not await self._send(sent):
            if time.monotonic() - began > ACCEPT_TIMEOUT_S:
                raise EnvironmentFailure(
                    "the engine did not accept one second of telemetry within "
                    f"{ACCEPT_TIMEOUT_S:.0f} s"
                )
            await asyncio.sleep(RETRY_DELAY_S)

    async def _send(self, sent: RawIngestRequest) -> bool:
        """Send a request once and return whether it was accepted."""
        headers = {"Content-Type": "application/x-protobuf", "Content-Encoding": "gzip"}
        if sent.is_alert:
            headers = {"Content-Type": "application/json"}
        try:
            async with self._session.post(sent.path, data=sent.body, headers=headers) as answer:
                self.answers[answer.status] += 1
                is_taken = answer.status == 200
        except ClientError, TimeoutError:
            self.answers[0] += 1
            return False
        self._taken_bytes += len(sent.body) * is_taken
        return is_taken

    async def cost(self, seconds: int) -> _SwarmCost:
        """Measure the swarm's resource usage for ``seconds`` seconds of telemetry.

        A busy machine needs longer to ingest it, and the agents keep checking the fleet meanwhile.
        That idle cost is measured first and subtracted for the extra time.
        """
        idle_usage = await self._spent(asyncio.sleep(QUIET_S))
        self.answers.clear()
        self._taken_bytes = 0
        spent = await self._spent(self.speak(seconds, 1, self._have_taken))
        beyond = max(0.0, spent.wall_s - seconds) / idle_usage.wall_s
        cores = (spent.cpu_s - beyond * idle_usage.cpu_s) / seconds
        written = (spent.written_bytes - beyond * idle_usage.written_bytes) / seconds
        memory_mb = sum(map(pss_mb, _process_tree(self._pid)))
        return _SwarmCost(cores, memory_mb, written / 1e3, self._taken_bytes / seconds / 1e3)

    async def _spent(self, meanwhile: Awaitable[None]) -> _ResourceUsage:
        """Measure the resource usage of all swarm processes until the given awaitable finishes."""
        began_s = time.monotonic()
        before = {pid: (cpu_seconds(pid), _written_bytes(pid)) for pid in _process_tree(self._pid)}
        await meanwhile
        return _ResourceUsage(
            time.monotonic() - began_s,
            sum(cpu_seconds(pid) - earlier for pid, (earlier, _) in before.items()),
            sum(_written_bytes(pid) - earlier for pid, (_, earlier) in before.items()),
        )

    async def flood(self, seconds: int) -> float:
        """Overload the engine and send an alert. Return the seconds until its incident is shown."""
        flood = asyncio.create_task(self.speak(seconds, FLOOD_FACTOR))
        await asyncio.sleep(seconds / 4)
        alert = {"status": "firing", "labels": {"alertname": "Down", "service": ALERTED_SERVICE}}
        alert |= {"startsAt": time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime())}
        began = time.monotonic()
        body = msgspec.json.encode({"version": "4", "alerts": [alert]})
        try:
            await self._send(RawIngestRequest(ALERTS, True, "identity", body))
            while not self._is_shown():
                if time.monotonic() - began > 2 * ALERT_TARGET_S:
                    return float("inf")
                await asyncio.sleep(0.1)
            return time.monotonic() - began
        finally:
            await flood

    def _is_shown(self) -> bool:
        incident = self._screen.state.incident
        return incident is not None and ALERTED_SERVICE in incident.key


@asynccontextmanager
async def _running_engine(directory: Path, names: Sequence[str]) -> AsyncGenerator[_TelemetryLoad]:
    """Run an engine with five agents, configured with nothing but the service names.

    Raises:
        EnvironmentFailure: The engine did not become ready.
    """
    paths, port, config = (
        DataPaths(directory / "run"),
        free_ports(taken_ports(), 6),
        directory / "busy.toml",
    )
    services = "".join(f'[[service]]\nname = "{name}"\nrelease = "1"\n' for name in names)
    config.write_text(f'name = "busy"\n[ingest]\nport = {port}\n{services}')
    argv = (sys.executable, str(MAIN), "serve", "engine", "--config", str(config))
    with (directory / "engine.log").open("wb") as output:
        engine = await asyncio.create_subprocess_exec(
            *(*argv, "--data-dir", str(paths.root)),
            stdin=asyncio.subprocess.PIPE,
            stdout=output,
            stderr=output,
            env={**os.environ, "XDG_STATE_HOME": str(directory)},
        )
    screen = EngineStateFollower(paths)
    following = asyncio.create_task(screen.run())
    try:
        deadline = time.monotonic() + READY_S
        while not (screen.state.swarm and screen.state.swarm.ready and paths.ingest_token.exists()):
            if time.monotonic() > deadline or engine.returncode is not None:
                raise EnvironmentFailure(f"the engine was not ready in {READY_S:.0f} s")
            await asyncio.sleep(0.1)
        token = {"Authorization": f"Bearer {paths.ingest_token.read_text().strip()}"}
        url, timeout = f"http://127.0.0.1:{port}", ClientTimeout(total=10)
        async with ClientSession(url, headers=token, timeout=timeout) as session:
            yield _TelemetryLoad(engine.pid, session, screen, names)
    finally:
        following.cancel()
        await asyncio.gather(following, return_exceptions=True)
        await end(engine)


def _process_tree(pid: int) -> Iterator[int]:
    """Yield ``pid`` and all its descendants."""
    yield pid
    for thread in Path(f"/proc/{pid}/task").iterdir():
        for child in (thread / "children").read_text().split():
            yield from _process_tree(int(child))


def _written_bytes(pid: int) -> int:
    """Return the bytes that a process has written to disk, from ``/proc/PID/io``."""
    io_counters = dict(
        line.split(": ") for line in Path(f"/proc/{pid}/io").read_text().splitlines()
    )
    return int(io_counters["write_bytes"])
