"""Frame pacing for the 3D view.

The next frame is drawn when the previous one is on screen, but at most 60 times a second. Without
this limit, a display without vsync would get hundreds of frames per second.

The time to compute a frame varies a lot. It is therefore computed early and drawn when it is due,
so that this variation does not reach the screen.
"""

import time
from collections import deque
from collections.abc import Callable

from PySide6.QtCore import QObject, Qt, QTimer, SignalInstance

FRAME_S = 1 / 60
EARLY_S = 0.0015
"""A frame that is due within this time is drawn immediately."""
HEARTBEAT_MS = 250
"""Interval of the fallback timer, because a hidden window gets no "frame shown" signals."""
MAX_INTERVALS = 4_096


class FramePacer(QObject):
    """Timer that calls ``draw`` whenever the next frame is due.

    Args:
        owner: The Qt parent object.
        shown: Signal that is emitted when a frame is on screen.
        draw: Renders the next frame and schedules it for display.
        prepare: Computes the next frame. It is called as soon as the previous one is on screen.
    """

    def __init__(
        self, owner: QObject, shown: SignalInstance, draw: Callable[[], None],
        prepare: Callable[[], None] | None = None,
    ) -> None:  # fmt: skip
        super().__init__(owner)
        self.frame_s = FRAME_S
        """Minimum time between two frames, or 0 for no limit."""
        self.frames = 0
        self.intervals: deque[float] = deque(maxlen=MAX_INTERVALS)
        """Seconds between the most recent buffer swaps."""
        self._draw = draw
        self._prepare = prepare
        self._swapped_s = 0.0
        self._begun_s = 0.0
        self.stopped = False
        self._due = QTimer(self)
        self._due.setSingleShot(True)
        self._due.setTimerType(Qt.TimerType.PreciseTimer)
        self._due.timeout.connect(self._begin)
        self._heartbeat = QTimer(self)
        self._heartbeat.timeout.connect(self._wake)
        shown.connect(self._after_swap)

    def start(self) -> None:
        """Start drawing frames."""
        self._heartbeat.start(HEARTBEAT_MS)
        self._begin()

    def stop(self) -> None:
        """Stop drawing frames."""
        self.stopped = True
        self._heartbeat.stop()
        self._due.stop()

    def _begin(self) -> None:
        if self.stopped:
            return
        left_s = 0.0
        if self._prepare is not None:
            self._prepare()
            left_s = max(0.0, self._begun_s + self.frame_s - time.perf_counter())
        self._begun_s = time.perf_counter() + left_s
        if left_s:
            # Block, as a buffer swap with vsync does. The event loop would paint the changed
            # labels and panels at once, over the previous frame.
            time.sleep(left_s)
        self._draw()

    def _after_swap(self) -> None:
        now_s = time.perf_counter()
        if self._swapped_s:
            self.intervals.append(now_s - self._swapped_s)
        self._swapped_s = now_s
        self.frames += 1
        if self.stopped or self._due.isActive():
            return
        left_s = 0.0 if self._prepare is not None else self._begun_s + self.frame_s - now_s
        self._due.start(max(0, round(left_s * 1000)) if left_s > EARLY_S else 0)

    def _wake(self) -> None:
        """Draw a frame if none was shown for ``HEARTBEAT_MS``.

        This keeps drawing alive while the window is hidden and gets no "frame shown" signals.
        """
        idle_s = time.perf_counter() - max(self._swapped_s, self._begun_s)
        if idle_s * 1000 > HEARTBEAT_MS and not self._due.isActive():
            self._begin()
