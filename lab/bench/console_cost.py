"""Benchmark of the console's CPU use while it shows the Overview of a large, healthy fleet."""

import asyncio
import tempfile
import time
from pathlib import Path

from controlroom.console.app import ConsoleApp
from engine.core.paths import DataPaths
from engine.stream.local_instances import EngineLocator
from lab.bench.bench_session import BenchSession, ProgressCallback
from lab.bench.figure import Figure
from lab.bench.many_fleets import MEASURED_S, SERVICES, WARM_S, fake_engines

TERMINAL_SIZE = (140, 45)
TARGET_PERCENT = 4.0
KEY_PRESSES = 50


def bench(on_progress: ProgressCallback) -> list[Figure]:
    """Measure the idle CPU use and the CPU time of a key press. Takes half a minute."""
    name = f"console showing {SERVICES} services"
    return [
        figure
        for percent, key_ms in BenchSession.of(on_progress).rounds(1, lambda _: _measured())
        for figure in (
            Figure(
                f"{name}, idle, of one core",
                round(percent, 2),
                "%",
                TARGET_PERCENT,
                "lower",
                percent <= TARGET_PERCENT,
                {},
            ),
            Figure(
                f"{name}, CPU time of a key", round(key_ms, 1), "ms", 50, "lower", key_ms <= 50, {}
            ),
        )
    ]


def _measured() -> tuple[float, float]:
    with tempfile.TemporaryDirectory(prefix="console-") as directory:
        paths = DataPaths(Path(directory) / "data").make()
        with fake_engines([paths], with_trends=True):
            return asyncio.run(_run_console(paths))


async def _run_console(paths: DataPaths) -> tuple[float, float]:
    """Return the idle CPU percentage and the CPU milliseconds of a page-down, without a terminal."""
    app = ConsoleApp(EngineLocator(paths.root))
    async with app.run_test(size=TERMINAL_SIZE):
        await asyncio.sleep(WARM_S)
        assert len(app.store.live.trends) == SERVICES, "the console has not received the fleet"
        began_s, spent_s = time.monotonic(), time.thread_time()
        await asyncio.sleep(MEASURED_S)
        percent = 100 * (time.thread_time() - spent_s) / (time.monotonic() - began_s)
        spent_s = time.thread_time()
        for press in range(KEY_PRESSES):
            app.simulate_key("pagedown" if press % 8 < 4 else "pageup")
            await asyncio.sleep(0.1)
        return percent, 1_000 * (time.thread_time() - spent_s) / KEY_PRESSES
