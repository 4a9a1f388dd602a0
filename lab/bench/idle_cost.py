"""Benchmark of the swarm's startup time and its idle CPU and memory use, read from ``/proc``."""

import asyncio
import statistics
import time
from pathlib import Path

import msgspec

from chaos.drill import environment
from chaos.drill.environment import DrillEnvironment
from chaos.drill.observation import EngineStateFollower
from chaos.drill.run import READY_TIMEOUT_S
from engine.consensus.cluster.policy import DRILL_RULES
from engine.core.process.supervisor import read_states
from engine.observe.host.procfs import read_cpu_seconds
from lab.bench.bench_session import BenchSession, ProgressCallback
from lab.bench.figure import Figure

START_TARGET_S = 15.0
CPU_TARGET_PERCENT = 50.0
MEMORY_TARGET_MB = 600.0


class IdleCostSample(msgspec.Struct, frozen=True):
    """Measurements from one startup and the idle period after it."""

    start_s: float
    cpu_percent: float
    """CPU use of the engine, actuator, NATS and five agents together, in percent of one core."""
    pss_mb: float
    cpu_by_process: dict[str, float]


def cpu_seconds(pid: int) -> float:
    """Return the user and system CPU time that a process has used, from ``/proc/PID/stat``."""
    return read_cpu_seconds(pid)


def pss_mb(pid: int) -> float:
    """Return a process's proportional set size in MB, from ``/proc/PID/smaps_rollup``."""
    for line in Path(f"/proc/{pid}/smaps_rollup").read_text().splitlines():
        if line.startswith("Pss:"):
            return int(line.split()[1]) / 1024
    return 0.0


async def sample(idle_s: float) -> IdleCostSample:
    """Start the demo shop and the swarm, wait until they are ready, and measure the idle swarm.

    Raises:
        EnvironmentFailure: They did not become ready.
    """
    began = time.monotonic()
    paths = environment.prepare_data_dir(environment.manifest_path("shop"), DRILL_RULES)
    async with environment.running_environment(paths, with_swarm=True) as running:
        screen = EngineStateFollower(paths)
        following = asyncio.create_task(screen.run())
        try:
            while not screen.ready:
                if time.monotonic() - began > READY_TIMEOUT_S:
                    raise environment.EnvironmentFailure(f"not ready in {READY_TIMEOUT_S:.0f} s")
                await asyncio.sleep(0.05)
            start_s = time.monotonic() - began
        finally:
            following.cancel()
        return await _idle(running, start_s, idle_s)


async def _idle(running: DrillEnvironment, start_s: float, idle_s: float) -> IdleCostSample:
    pids = {state.name: state.pid for state in read_states(running.paths.processes).values()}
    pids["engine"] = running.engine_pid
    before = {name: cpu_seconds(pid) for name, pid in pids.items()}
    began = time.monotonic()
    await asyncio.sleep(idle_s)
    span = time.monotonic() - began
    used = {name: 100 * (cpu_seconds(pid) - before[name]) / span for name, pid in pids.items()}
    return IdleCostSample(
        start_s=round(start_s, 2),
        cpu_percent=round(sum(used.values()), 2),
        pss_mb=round(sum(pss_mb(pid) for pid in pids.values()), 1),
        cpu_by_process={name: round(share, 2) for name, share in used.items()},
    )


def figures(
    samples: list[IdleCostSample], on_progress: ProgressCallback = lambda _: None
) -> list[Figure]:
    """Return the median and range of the startup time, idle CPU use and memory use.

    Startup time and CPU use are adjusted for the machine's speed.
    """
    if not samples:
        return []
    sitting = BenchSession.of(on_progress)
    start = _figure(
        "time until the fleet is healthy and the swarm is ready",
        "s",
        START_TARGET_S,
        [it.start_s for it in samples],
    )
    idle = _figure(
        "swarm idle, of one core", "%", CPU_TARGET_PERCENT, [it.cpu_percent for it in samples]
    )
    return [
        sitting.against(start, by_clock=True, worst=start.beside["most"]),
        sitting.against(idle, worst=idle.beside["most"]),
        _figure("swarm idle, PSS", "MB", MEMORY_TARGET_MB, [it.pss_mb for it in samples]),
    ]


def _figure(name: str, unit: str, aim: float, values: list[float]) -> Figure:
    return Figure(
        name=name,
        value=statistics.median(values),
        unit=unit,
        aim=aim,
        better="lower",
        holds=max(values) <= aim,
        beside={"least": min(values), "most": max(values), "runs": float(len(values))},
    )
