"""Benchmarks that open the real 3D window, on the current display or a virtual one."""

import os
import subprocess
import sys
import time
from collections.abc import Mapping
from contextlib import suppress

import msgspec
import numpy as np

from chaos.drill.environment import PROJECT
from engine.core.process.parent_watch import die_with_parent_hook
from engine.observe.host.procfs import read_cpu_seconds
from lab.bench.bench_session import BenchSession
from lab.bench.documentation_pictures import INCIDENTS
from lab.bench.figure import Figure
from lab.bench.subprocess_measurement import ProgressReporter, lower_is_better, run_measurement
from lab.bench.virtual_screen import NoScreen, start_screen
from lab.bench.window_frames import WindowFrameStats

LEAK_TEST_FRAMES = 10_000
COUNTED = 300
SPEED_S = 12
MIN_FPS = 57.0
"""The aim without rendering: 60 frames a second, of which 5 % may be late."""
STARTS = 3
"""Number of startups. The first has a cold file cache and the others are warm."""
MEMORY_TOLERANCE_MIB = 4.0
"""Allowed memory growth. The Python and Mesa allocators fluctuate by about this much."""
NONE_REFCOUNT_TOLERANCE = 50
MODULE = "lab.bench.window_frames"


def real_window(on_progress: ProgressReporter) -> list[Figure]:
    """Measure frame pacing, memory growth, frame rate and startup time of the real window.

    Raises:
        ValueError: There is no display, and no virtual one can be started.
    """
    sitting = BenchSession.of(on_progress)
    if os.environ.get("DISPLAY"):
        return _all(on_progress, sitting, {})
    try:
        process, display = start_screen()
    except NoScreen as error:
        raise ValueError(str(error)) from None
    try:
        return _all(on_progress, sitting, {"DISPLAY": display, "QT_QPA_PLATFORM": "xcb"})
    finally:
        process.terminate()
        process.wait()


def _all(
    on_progress: ProgressReporter, sitting: BenchSession, screen: Mapping[str, str]
) -> list[Figure]:
    sitting.reference.run()
    on_progress("the real window: 5 agents, quality low")
    pace = _behaviour(["pace", str(sitting.fewer(COUNTED))], {**screen, "GALLIUM_NOOP": "1"})
    on_progress(f"the real window, small, with rendering: {LEAK_TEST_FRAMES} frames")
    lasting = _behaviour(["lasting", str(LEAK_TEST_FRAMES)], screen)
    on_progress(f"the real window, with rendering: {SPEED_S} s of a replay")
    speed = _behaviour(["speed", str(SPEED_S)], screen)
    on_progress(f"GL_RENDERER {pace.renderer}, then {lasting.renderer}")
    sitting.reference.run()
    timed = (_speed(speed), _start(on_progress, screen))
    return [
        *_pacing_figures(pace),
        *_leak_figures(lasting),
        _speed_without_rendering(pace),
        *(sitting.against(figure, by_clock=True) for figure in timed),
    ]


def _behaviour(words: list[str], environment: Mapping[str, str]) -> WindowFrameStats:
    return msgspec.json.decode(
        run_measurement([MODULE, *words], environment), type=WindowFrameStats
    )


def _pacing_figures(found: WindowFrameStats) -> list[Figure]:
    live, empty = np.percentile(found.live_ms, 99), np.percentile(found.empty_ms, 99)
    paces = {
        "p99 ms": float(live), "empty p99 ms": float(empty),
        "p50 ms": float(np.median(found.live_ms)), "empty p50 ms": float(np.median(found.empty_ms)),
    }  # fmt: skip
    each = {"renders": found.renders, "frames": found.frames}
    # One extra render may be in progress when counting stops.
    once = max(0.0, found.renders - 1) / found.frames
    return [
        lower_is_better("VTK renders per displayed frame", once, "", 1.0, each),
        lower_is_better("frame pacing p99 against an empty window", float(live / empty), "×", 1.25, paces),
    ]  # fmt: skip


def _leak_figures(found: WindowFrameStats) -> list[Figure]:
    return [
        lower_is_better("memory growth in 10,000 frames", found.grown_mib, "MiB", MEMORY_TOLERANCE_MIB, {}),
        lower_is_better(
            "references to None lost or gained in 10,000 frames", found.none_changed, "", NONE_REFCOUNT_TOLERANCE,
            {"frames": found.many},
        ),
    ]  # fmt: skip


def _speed_without_rendering(found: WindowFrameStats) -> Figure:
    """Return the frame rate that the CPU's share of the work allows. The window's limit is 60."""
    fps, empty = (1000 / float(np.mean(it)) for it in (found.live_ms, found.empty_ms))
    name = "frames per second, without rendering, quality low, 5 agents"
    beside = {"empty window": round(empty, 1), "load": os.getloadavg()[0]}
    return Figure(name, round(fps, 1), "fps", MIN_FPS, "higher", fps >= MIN_FPS, beside)


def _speed(found: WindowFrameStats) -> Figure:
    beside = {"processor ms a frame": round(found.process_ms, 1), "load": os.getloadavg()[0]}
    software = "software, " if "llvmpipe" in found.renderer.lower() else ""
    name = f"frames per second, {software}quality low, 5 agents"
    return Figure(name, round(found.fps, 1), "fps", 30.0, "higher", found.fps >= 30.0, beside)


def _start(on_progress: ProgressReporter, screen: Mapping[str, str]) -> Figure:
    """Measure the seconds from launching the command to the first frame that shows data."""
    times = [_one_start(screen) for _ in range(STARTS)]
    on_progress(
        "starts: " + ", ".join(f"{wall_s:.1f} s ({cpu_s:.1f} s of CPU)" for wall_s, cpu_s in times)
    )
    warm = min(times[1:])
    beside = {"cold": times[0][0], "processor s": warm[1], "load": os.getloadavg()[0]}
    return lower_is_better("start to first frame, warm", warm[0], "s", 4.0, beside)


def _one_start(screen: Mapping[str, str]) -> tuple[float, float]:
    """Return the wall-clock and CPU seconds until ``window`` shows a recording."""
    ledger = INCIDENTS / "kill-payments" / "ledger.sqlite"
    words = ["window", "--replay", str(ledger), "--announce", "--no-install", "--quality", "low"]
    begun_s = time.monotonic()
    process = subprocess.Popen(
        [sys.executable, str(PROJECT / "main.py"), *words],
        env={**os.environ, **screen}, stdout=subprocess.PIPE, stderr=subprocess.PIPE,
        preexec_fn=die_with_parent_hook(os.getpid()),
    )  # fmt: skip
    assert process.stdout is not None
    try:
        line = process.stdout.readline()
        wall_s = time.monotonic() - begun_s
        cpu_s = read_cpu_seconds(process.pid)
    finally:
        with suppress(ProcessLookupError):
            process.terminate()
        _, stderr = process.communicate()
    if line != b"shown\n":
        last = (stderr.decode(errors="replace").strip().splitlines() or ["no output"])[-1]
        raise ValueError(f"the window did not start: {last}")
    return wall_s, cpu_s
