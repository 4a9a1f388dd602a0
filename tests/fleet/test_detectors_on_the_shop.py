"""The detectors raise no alarm on the healthy shop and identify a killed process."""

import asyncio
import shutil
import subprocess
import sys
import tempfile
import time
from collections.abc import AsyncGenerator, AsyncIterator, Callable, Generator
from contextlib import asynccontextmanager, contextmanager
from pathlib import Path

import pytest

from chaos.faults.fault import KillService
from chaos.fleet.collector import Collector
from chaos.fleet.fault_requests import FaultSocketClient, InjectFault, UndoFault
from engine.agents.diagnosis.service_ranking import rank
from engine.agents.planning.detect.detection import (
    WARM_UP_MS,
    anomalies,
    has_recovered,
    incident_subject,
)
from engine.agents.planning.fixes.repair_planning import plan
from engine.core.clock import SystemClock
from engine.core.paths import DataPaths
from engine.core.types import FaultKind, RestartService
from engine.observe.fleet.manifest import Manifest, read_endpoints, read_manifest
from engine.observe.telemetry.sliding_window import SlidingWindow

FLEET = Path(__file__).parents[2] / "assets/fleets/shop.toml"
STARTUP_TIMEOUT_S = 60.0
QUIET_S = 20.0
POLL_EVERY_S = 0.2


@contextmanager
def shop() -> Generator[DataPaths]:
    """Yield a running shop, which always exits when its standard input closes."""
    # A short, world-traversable path: socket paths are limited, and PostgreSQL may run as nobody.
    root = Path(tempfile.mkdtemp(prefix="ic-", dir="/tmp"))
    root.chmod(0o755)
    paths = DataPaths(root / "run").make()
    shutil.copy(FLEET, paths.manifest)
    command = [sys.executable, "-m", "chaos.fleet", "--data-dir", str(paths.root)]
    fleet = subprocess.Popen(command, stdin=subprocess.PIPE, stderr=subprocess.PIPE)
    try:
        _wait(lambda: paths.endpoints.exists() or fleet.poll() is not None, STARTUP_TIMEOUT_S)
        assert fleet.poll() is None, "the fleet did not come up"
        yield paths
    finally:
        fleet.communicate(timeout=60)
        shutil.rmtree(root, ignore_errors=True)


def _wait(until: Callable[[], bool], timeout_s: float) -> None:
    deadline = time.monotonic() + timeout_s
    while not until():
        assert time.monotonic() < deadline, "waited in vain"
        time.sleep(POLL_EVERY_S)


class Agent:
    """One agent's telemetry window and collector."""

    def __init__(self, paths: DataPaths) -> None:
        self.clock = SystemClock()
        self.manifest: Manifest = read_manifest(paths.manifest)
        self.window = SlidingWindow(self.manifest)
        self.collector = Collector(
            read_endpoints(paths.endpoints), self.manifest, self.window, self.clock, phase_ms=250
        )

    def alarm(self) -> str | None:
        found = anomalies(self.window, self.manifest, self.clock.unix_ms())
        return incident_subject(found, self.manifest)

    async def alarms_during(self, seconds: float) -> list[str]:
        """Return the alarms raised during the next ``seconds``."""
        alarms = []
        deadline = time.monotonic() + seconds
        async for _ in polls():
            alarm = self.alarm()
            if alarm is not None:
                alarms.append(alarm)
            if time.monotonic() > deadline:
                break
        return alarms

    async def until(self, true: Callable[[], bool], timeout_s: float) -> float:
        """Wait for a condition and return the seconds that it took."""
        began_s = time.monotonic()
        async with asyncio.timeout(timeout_s):
            async for _ in polls():
                if true():
                    break
        return time.monotonic() - began_s


async def polls() -> AsyncIterator[None]:
    while True:
        yield
        await asyncio.sleep(POLL_EVERY_S)


@asynccontextmanager
async def watching(paths: DataPaths) -> AsyncGenerator[Agent]:
    agent = Agent(paths)
    collecting = asyncio.create_task(agent.collector.run())
    try:
        yield agent
    finally:
        collecting.cancel()
        await asyncio.gather(collecting, return_exceptions=True)


@pytest.mark.fleet
@pytest.mark.slow
@pytest.mark.timeout(240)
async def test_is_silent_then_names_the_killed_process_then_sees_it_recover() -> None:
    with shop() as paths:
        async with watching(paths) as agent:
            window, manifest, clock = agent.window, agent.manifest, agent.clock
            alarms = await agent.alarms_during(WARM_UP_MS / 1_000 + QUIET_S)
            assert alarms == []
            assert window.watched_ms(clock.unix_ms()) > QUIET_S * 1_000

            fault_client = FaultSocketClient(paths)
            await fault_client.send(InjectFault("kill", KillService("payments")))
            alarm_s = await agent.until(lambda: agent.alarm() is not None, 10)
            ranking = rank(window, manifest, clock.unix_ms()).hypotheses
            now_ms = clock.unix_ms()
            repair = plan(ranking, window, manifest, now_ms, now_ms + 30_000, frozenset())

            assert alarm_s < 6
            assert (ranking[0].service, ranking[0].kind) == ("payments", FaultKind.CRASH)
            assert repair is not None
            assert isinstance(repair.actions[0], RestartService)
            assert not has_recovered(window, manifest, now_ms - 5_000, now_ms)

            await fault_client.send(UndoFault("kill"))
            since_ms = clock.unix_ms()
            await agent.until(
                lambda: has_recovered(window, manifest, since_ms, clock.unix_ms()), timeout_s=25
            )
