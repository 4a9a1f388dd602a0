"""A subprocess that opens the real 3D window and prints frame statistics as a JSON line.

Run it with ``python -m``. It is a separate process because OpenGL reads ``GALLIUM_NOOP``, and Qt
its display, at startup. It replays a recorded five-agent drill at low quality and compares frame
pacing with an empty window.
"""

import gc
import os
import resource
import sys
import time
from collections.abc import Callable
from pathlib import Path

os.environ["QT_API"] = "pyside6"

import msgspec
from PySide6.QtCore import QEventLoop, QTimer
from PySide6.QtOpenGLWidgets import QOpenGLWidget
from PySide6.QtWidgets import QApplication

from controlroom.window.qt.fonts import load_fonts
from controlroom.window.qt.graphics import renderer_name
from controlroom.window.qt.pacer import FRAME_S, FramePacer
from controlroom.window.qt.run import WindowOptions, freeze_gc, open_window
from controlroom.window.qt.window import ControlRoomWindow
from controlroom.window.transport import Mode
from engine.reports.incidents.replay import read_recording
from lab.bench.documentation_pictures import INCIDENTS

WIDTH, HEIGHT = 1280, 720
ROUNDS, ROUND_S = 8, 2.0
WARM_UP = 120
WAKES_MS = 50
PAGE = resource.getpagesize()


class WindowFrameStats(msgspec.Struct, frozen=True):
    """Frame statistics of the 3D window."""

    renderer: str
    renders: int = 0
    frames: int = 0
    """Number of frames shown while ``renders`` was counted."""
    live_ms: list[float] = []
    """Intervals between buffer swaps. ``empty_ms`` has them for an empty window."""
    empty_ms: list[float] = []
    fps: float = 0.0
    process_ms: float = 0.0
    """CPU time per frame across all threads, including drawing."""
    grown_mib: float = 0.0
    none_changed: int = 0
    """Absolute change in the reference count of None over ``many`` frames."""
    many: int = 0


class EmptyGlWindow(QOpenGLWidget):
    """An empty OpenGL window, as a lower bound for the cost of a frame."""

    def __init__(self) -> None:
        super().__init__()
        self.pacer = FramePacer(self, self.frameSwapped, self.update)


def process_events_until(app: QApplication, until: Callable[[], bool]) -> None:
    """Process Qt events until the given predicate returns true, sleeping while there are none."""
    while not until():
        app.processEvents(QEventLoop.ProcessEventsFlag.WaitForMoreEvents)


def process_events_for(app: QApplication, seconds: float) -> None:
    """Process Qt events for ``seconds`` seconds."""
    end_s = time.perf_counter() + seconds
    waking = QTimer()
    waking.start(WAKES_MS)
    process_events_until(app, lambda: time.perf_counter() >= end_s)
    waking.stop()


def resident_mib() -> float:
    """Return the resident memory of this process in MiB."""
    pages = int(Path("/proc/self/statm").read_text().split()[1])
    return pages * PAGE / (1 << 20)


def pacing(app: QApplication, window: ControlRoomWindow) -> tuple[list[float], list[float]]:
    """Return the milliseconds between frames for the 3D window and for an empty window.

    The two windows are measured alternately.
    """
    empty = EmptyGlWindow()
    empty.resize(WIDTH, HEIGHT)
    window.view.stop()
    found: tuple[list[float], list[float]] = ([], [])
    for _ in range(ROUNDS):
        for shown, pacer, kept in (
            (window, window.view.pacer, found[0]),
            (empty, empty.pacer, found[1]),
        ):
            shown.show()
            shown.raise_()
            pacer.stopped = False
            pacer.start()
            process_events_for(app, 0.5)
            pacer.intervals.clear()
            process_events_for(app, ROUND_S)
            kept += [1000 * seconds for seconds in pacer.intervals]
            pacer.stop()
            process_events_for(app, 0.1)
        empty.hide()
    empty.close()
    empty.deleteLater()
    window.view.pacer.stopped = False
    window.view.start()
    return found


def renders(app: QApplication, window: ControlRoomWindow, frames: int) -> tuple[int, int]:
    """Show about ``frames`` frames. Return the number of VTK renders and of frames shown."""
    count = 0

    def rendered(*_: object) -> None:
        nonlocal count
        count += 1

    observer = window.view.renderer.AddObserver("EndEvent", rendered)
    before = window.view.frames
    process_events_until(app, lambda: window.view.frames >= before + frames)
    shown = window.view.frames - before
    window.view.renderer.RemoveObserver(observer)
    return count, shown


def measure_leaks(app: QApplication, window: ControlRoomWindow, many: int) -> tuple[float, int]:
    """Render the given number of frames as fast as possible and measure leaks.

    Return the memory growth in MiB, and the change in the reference count of ``None``.
    """
    pacer = window.view.pacer
    pacer.frame_s = 0.0
    start = pacer.frames
    # Let caches, such as label pixmaps, fill up first.
    process_events_until(app, lambda: pacer.frames >= start + many // 4)
    gc.collect()
    before = resident_mib(), sys.getrefcount(None)
    start = pacer.frames
    process_events_until(app, lambda: pacer.frames >= start + many)
    gc.collect()
    after = resident_mib(), sys.getrefcount(None)
    pacer.frame_s = FRAME_S
    return after[0] - before[0], abs(before[1] - after[1])


def speed(app: QApplication, window: ControlRoomWindow, seconds: float) -> tuple[float, float]:
    """Return the frames per second and the CPU milliseconds per frame."""
    frames, wall_s, cpu_s = window.view.frames, time.perf_counter(), time.process_time()
    process_events_for(app, seconds)
    shown = window.view.frames - frames
    return (
        shown / (time.perf_counter() - wall_s),
        1000 * (time.process_time() - cpu_s) / max(1, shown),
    )


def keep_playing(window: ControlRoomWindow) -> None:
    """Restart the replay whenever it ends."""
    transport = window.session.transport
    transport.skip_quiet = False

    def drawn() -> None:
        now_s = time.monotonic()
        if transport.shown(now_s).mode is Mode.PAUSED:
            transport.play(now_s)

    window.view.drawn.connect(drawn)


def main(words: list[str]) -> int:
    """Run one measurement: ``speed SECONDS``, ``lasting FRAMES`` or ``pace FRAMES``."""
    what, amount = words[0], float(words[1])
    app = QApplication(sys.argv[:1])
    load_fonts()
    recording = read_recording(INCIDENTS / "kill-payments" / "ledger.sqlite")
    renderer = renderer_name()
    # When Mesa draws nothing, configure the window as for a GPU.
    drawn_by = "" if what in ("speed", "lasting") else "a graphics card"
    window = open_window(WindowOptions(recording=recording, quality="low", renderer=drawn_by))
    window.resize(WIDTH, HEIGHT)
    window.begin()
    keep_playing(window)
    process_events_until(app, lambda: window.view.frames >= WARM_UP // 4)
    freeze_gc()
    if what == "speed":
        fps, process_ms = speed(app, window, amount)
        found = WindowFrameStats(renderer, fps=fps, process_ms=process_ms)
    elif what == "lasting":
        # Draw for real in a small window, because Mesa never frees buffers with GALLIUM_NOOP.
        window.resize(320, 240)
        grown, lost = measure_leaks(app, window, int(amount))
        found = WindowFrameStats(renderer, grown_mib=grown, none_changed=lost, many=int(amount))
    else:
        rendered, shown = renders(app, window, int(amount))
        found = WindowFrameStats(renderer, rendered, shown, *pacing(app, window))
    window.close()
    window.deleteLater()
    app.processEvents()
    sys.stdout.write(msgspec.json.encode(found).decode() + "\n")
    return 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
