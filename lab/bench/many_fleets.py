"""Benchmark of the console's CPU use while it lists many healthy fleets."""

import asyncio
import tempfile
import threading
import time
from collections.abc import Generator
from contextlib import AsyncExitStack, contextmanager
from pathlib import Path

from msgspec.structs import replace

from controlroom.console.draw.fleets import fleets_lines
from controlroom.shared.fleet_poller import FleetEndpoint, FleetPoller
from controlroom.shared.fleets import FleetUrgency
from engine.core.paths import DataPaths
from engine.stream.hub import open_hub
from engine.stream.local_instances import EngineLocator
from engine.stream.state import Health, ScreenState, ServiceRow, SwarmRow, TrendRow
from engine.stream.wire import CommandReply, SignedCommand
from lab.bench.bench_session import BenchSession, ProgressCallback
from lab.bench.figure import Figure

FLEETS, SERVICES = 50, 200
"""10,000 services in total."""
WARM_S, MEASURED_S = 5, 15
FRAME_S, WIDTH = 0.1, 140
"""The console's refresh interval in seconds and its width in columns."""
TARGET_PERCENT = 10.0
TREND_STEP_S, TREND_LENGTH = 10, 90


def bench(on_progress: ProgressCallback) -> list[Figure]:
    """Measure the console's CPU use while it lists many fleets. Takes half a minute."""
    sitting = BenchSession.of(on_progress)
    found = sitting.rounds(1, lambda _: _measured())
    return [
        Figure(
            f"console listing {FLEETS} healthy fleets of {SERVICES} services, of one core",
            round(percent, 2),
            "%",
            TARGET_PERCENT,
            "lower",
            percent <= TARGET_PERCENT,
            {},
        )
        for percent in found
    ]


def _measured() -> float:
    with tempfile.TemporaryDirectory(prefix="many-") as directory:
        fleet_paths = [DataPaths(Path(directory) / f"{number}").make() for number in range(FLEETS)]
        with fake_engines(fleet_paths):
            return asyncio.run(_console_cpu_percent(fleet_paths))


async def _console_cpu_percent(fleet_paths: list[DataPaths]) -> float:
    """Poll and render the fleet list like the console, and return this thread's CPU percentage."""
    known = [
        FleetEndpoint(str(it.root), it.root.name, EngineLocator(it.root)) for it in fleet_paths
    ]
    watch = FleetPoller(lambda: known, lambda: time.time_ns() // 1_000_000)
    watching = asyncio.create_task(watch.run())
    try:
        await _frames(watch, WARM_S)
        began_s, spent_s = time.monotonic(), time.thread_time()
        await _frames(watch, MEASURED_S)
        spent_s = time.thread_time() - spent_s
        assert all(row.urgency is FleetUrgency.CALM for row in watch.rows()), (
            "not all fleets are listed as healthy"
        )
        return 100 * spent_s / (time.monotonic() - began_s)
    finally:
        watching.cancel()
        await asyncio.gather(watching, return_exceptions=True)


async def _frames(watch: FleetPoller, seconds: int) -> None:
    drawn = watch.rows()
    for _ in range(round(seconds / FRAME_S)):
        if (rows := watch.rows()) != drawn:
            drawn = rows
            fleets_lines(rows, WIDTH, time.time_ns() // 1_000_000)
        await asyncio.sleep(FRAME_S)


@contextmanager
def fake_engines(fleet_paths: list[DataPaths], *, with_trends: bool = False) -> Generator[None]:
    """Run one fake engine for each of the given data directories, in a background thread.

    Each engine publishes an updated state of all its services to UI clients every second.
    """
    ready, over = threading.Event(), threading.Event()

    async def serve() -> None:
        async with AsyncExitStack() as stack:
            hubs = [
                await stack.enter_async_context(open_hub(it, epoch=1, on_command=_refuse))
                for it in fleet_paths
            ]
            state, second = _healthy_state(), 0
            while not over.is_set():
                second += 1
                state = _later(state, second)
                if with_trends and second % TREND_STEP_S == 1:
                    state = replace(state, trends=_trends(state, second))
                for hub in hubs:
                    hub.publish(state)
                ready.set()
                await asyncio.sleep(1)

    thread = threading.Thread(target=lambda: asyncio.run(serve()), name="engines")
    thread.start()
    try:
        ready.wait()
        yield
    finally:
        over.set()
        thread.join()


async def _refuse(command: SignedCommand) -> CommandReply:
    return CommandReply(command.id, accepted=False)


def _healthy_state() -> ScreenState:
    services = {
        name: ServiceRow(name, Health.OK, "1", 1, 10.0, 0.0, 5.0)
        for name in (f"service-{number}" for number in range(SERVICES))
    }
    swarm = SwarmRow("c", 1, 5, 1, 4, 0, "detection-1", 1, 1, False, "low auto", 0, 0, True)
    return ScreenState(1, swarm=swarm, services=services)


def _later(state: ScreenState, second: int) -> ScreenState:
    services = {
        name: replace(row, rate=10 + (second + index) % 7 / 10)
        for index, (name, row) in enumerate(state.services.items())
    }
    return replace(state, at_ms=state.at_ms + 1_000, services=services)


def _trends(state: ScreenState, second: int) -> dict[str, TrendRow]:
    values = tuple(600 + (second + step) % 13 for step in range(TREND_LENGTH))
    errors = (0,) * TREND_LENGTH
    return {
        name: TrendRow(name, state.at_ms, 1_000 * TREND_STEP_S, values, errors, values, False)
        for name in state.services
    }
