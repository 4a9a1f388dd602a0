"""A subprocess that renders a test load off screen and prints its frame costs as a JSON line.

Run it with ``python -m``. It is a separate process because ``GALLIUM_NOOP=1`` is read when OpenGL
starts. With that setting Mesa handles all calls but draws nothing, which leaves the CPU work that
would remain with a GPU.
"""

import sys
import time

import msgspec
import numpy as np
from PySide6.QtGui import QImage, QPainter

from controlroom.window.frame_tasks import FrameTaskScheduler
from controlroom.window.qt.offscreen_window import OffscreenWindow
from controlroom.window.scene.agent_ring import HEIGHT as HIGH
from controlroom.window.scene.agent_ring import MAX_INDIVIDUAL_AGENTS
from controlroom.window.session import Session
from lab.bench.scene_load import FROM_S, TO_S, load

WIDTH, HEIGHT = 1280, 720
FRAME_S = 1 / 60
WARM_UP = 30
NEAR, SETTLED_S = 14.0, 60.0
REDRAW_NUDGE = 1e-4
"""Tiny camera movement that forces VTK to redraw a static scene."""


class FrameCost(msgspec.Struct, frozen=True):
    """Frame costs in milliseconds of CPU time."""

    renderer: str
    actors: int
    agents: int
    messages: int
    """Minimum number of messages in flight in any frame."""
    labels: int
    thread_ms: list[float]
    """Main thread time for each animated frame: model, upload, drawing, labels and panels."""
    process_ms: list[float]
    still_thread_ms: list[float]
    """Main thread time for each static frame, interleaved with the animated ones."""
    still_process_ms: list[float]


def measure(agents: int, messages: int, frames: int, *, still: bool) -> FrameCost:
    """Render a number of frames of the 3D scene off screen and return their CPU cost.

    If ``still`` is true, a frame without animation is rendered after each one, for comparison.
    """
    session = Session(load(agents, messages))
    session.transport.scrub(session.timeline.first_s + FROM_S, 0.0)
    session.transport.skip_quiet = False
    photographer = OffscreenWindow(session, WIDTH, HEIGHT, samples=0)
    image = QImage(WIDTH, HEIGHT, QImage.Format.Format_ARGB32_Premultiplied)
    if agents > MAX_INDIVIDUAL_AGENTS:
        # Move the camera close enough that agent labels fill all available space.
        photographer.frame(-SETTLED_S)
        session.orbit.go_to("", (0.0, 0.0, HIGH), -SETTLED_S, NEAR)
    live: list[tuple[float, float]] = []
    held: list[tuple[float, float]] = []
    min_messages, max_labels = messages, 0
    span, chores = TO_S - FROM_S, FrameTaskScheduler()
    for number in range(-WARM_UP, frames):
        now_s = (number % int(span / FRAME_S)) * FRAME_S
        session.transport.scrub(session.timeline.first_s + FROM_S + now_s, now_s)
        before = time.thread_time(), time.process_time()
        frame, eye = photographer.frame(now_s)
        photographer.studio.draw(eye)
        chore = chores.due(number * FRAME_S, None)
        if chore.places_labels:
            painter = QPainter(image)
            max_labels = max(max_labels, photographer.write_labels(painter, frame, eye))
            painter.end()
        if chore.refreshes_panels:
            painted = photographer.panels.painted
            photographer.panels.refresh_next(frame, now_s)
            if photographer.panels.painted != painted:
                painter = QPainter(image)
                photographer.write_panels(painter)
                painter.end()
        after = time.thread_time(), time.process_time()
        min_messages = min(min_messages, int(frame.messages.records.sum()))
        if number >= 0:
            live.append((after[0] - before[0], after[1] - before[1]))
        if still:
            moved = eye._replace(position=eye.position + REDRAW_NUDGE * (number % 2))
            before = time.thread_time(), time.process_time()
            photographer.studio.draw(moved)
            after = time.thread_time(), time.process_time()
            if number >= 0:
                held.append((after[0] - before[0], after[1] - before[1]))
    agents = len(session.scene.seats.ids)
    renderer, actors = photographer.renderer_name, photographer.studio.stage.actors
    photographer.close()
    return FrameCost(
        renderer, actors, agents, min_messages, max_labels,
        *_columns(live), *_columns(held),
    )  # fmt: skip


def _columns(costs: list[tuple[float, float]]) -> tuple[list[float], list[float]]:
    table = np.array(costs).reshape(-1, 2) * 1000
    return table[:, 0].tolist(), table[:, 1].tolist()


def main(words: list[str]) -> int:
    """Measure and print the frame costs. Arguments: ``AGENTS MESSAGES FRAMES [still]``."""
    agents, messages, frames = map(int, words[:3])
    cost = measure(agents, messages, frames, still="still" in words)
    sys.stdout.write(msgspec.json.encode(cost).decode() + "\n")
    return 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
