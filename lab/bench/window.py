"""``lab bench window``: frame cost and rendering correctness of the 3D window.

CPU time is measured in subprocesses, so other load on the machine has little effect. With
``GALLIUM_NOOP=1`` Mesa handles all calls but draws nothing, which leaves the CPU work that would
remain with a GPU. The result is a share of the 60 Hz frame budget, not a frame rate. No GPU has
been measured.
"""

import msgspec
import numpy as np

from engine.incidents.replay import read_recording
from lab.bench.bench_session import BenchSession
from lab.bench.documentation_pictures import INCIDENTS
from lab.bench.figure import Figure
from lab.bench.real_window import real_window
from lab.bench.scene_frames import FrameCost
from lab.bench.subprocess_measurement import ProgressReporter, lower_is_better, run_measurement
from lab.bench.ticks import decoding

FRAMES = 240


def bench(tell: ProgressReporter) -> list[Figure]:
    """Run all benchmarks of the 3D window, reporting progress to the given callback."""
    sitting = BenchSession.of(tell)
    return sitting.parts(
        lambda: _budget(tell, sitting),
        lambda: _overhead(tell),
        lambda: _drawn(tell),
        lambda: map(sitting.against, decoding(tell)),
        lambda: real_window(sitting),
    )


def _run(words: list[str], *, noop: bool) -> FrameCost:
    """Run ``scene_frames`` in a subprocess and return its frame costs."""
    said = run_measurement(
        ["lab.bench.scene_frames", *words], {"GALLIUM_NOOP": "1"} if noop else {}
    )
    return msgspec.json.decode(said, type=FrameCost)


def _budget(tell: ProgressReporter, sitting: BenchSession) -> list[Figure]:
    """Measure the main thread's CPU time per 3D frame, with the OpenGL driver's drawing disabled."""
    found: list[Figure] = []
    aims = {(5, 60): (3.0, 0.0), (50, 500): (0.0, 0.0), (500, 5_000): (4.0, 8.0)}
    for (agents, messages), (p50_aim, p99_aim) in aims.items():
        sitting.reference.run()
        frames = sitting.fewer(FRAMES)
        cost = _run([str(agents), str(messages), str(frames)], noop=True)
        sitting.reference.run()
        tell(
            f"{agents} agents: GL_RENDERER {cost.renderer}, {cost.actors} actors, {cost.labels} labels"
        )
        p50, p99 = np.percentile(cost.thread_ms, (50, 99)).tolist()
        beside: dict[str, float] = {
            "messages": cost.messages, "labels": cost.labels, "frames": frames, "least": min(cost.thread_ms),
        }  # fmt: skip
        p50_figure = lower_is_better(f"frame, {agents} agents, p50", p50, "ms", p50_aim, beside)
        p99_figure = lower_is_better(f"frame, {agents} agents, p99", p99, "ms", p99_aim, beside)
        found += map(sitting.against, (p50_figure, p99_figure))
        found.append(lower_is_better(f"actors, {agents} agents", cost.actors, "", 30, {}))
    return found


def _overhead(tell: ProgressReporter) -> list[Figure]:
    """Compare animated and static frames of the same scene under software rendering."""
    cost = _run(["500", "5000", "60", "still"], noop=False)
    tell(f"animated and static frames, interleaved: GL_RENDERER {cost.renderer}")
    live, still = np.median(cost.process_ms), np.median(cost.still_process_ms)
    thread = float(np.median(cost.thread_ms) / np.median(cost.still_thread_ms))
    beside = {
        "live ms": round(float(live), 1), "still ms": round(float(still), 1),
        "of the main thread": round(thread, 3),
    }  # fmt: skip
    return [
        lower_is_better(
            "animated frame relative to a static one, 500 agents",
            float(live / still),
            "×",
            1.15,
            beside,
        )
    ]


def _drawn(tell: ProgressReporter) -> list[Figure]:
    """Check that the 3D window loses no consensus message of a recorded drill.

    Each message must either be drawn or be counted as deliberately hidden.
    """
    from controlroom.window.session import Session

    recording = read_recording(INCIDENTS / "equivocating-primary" / "ledger.sqlite")
    session = Session(recording)
    messages, seen = session.scene.messages, set[int]()
    timeline = session.timeline
    for step in range(int((timeline.last_s - timeline.first_s + 16.0) * 30)):
        rows = messages.under_way(timeline.first_s - 1.0 + step / 30)
        seen.update(rows.number[rows.records > 0].tolist())
    lost = len(recording.messages) - len(seen) - messages.folded - messages.strangers
    tell(
        f"{len(recording.messages)} records of a drill: {len(seen)} drawn, {messages.folded} merged"
    )
    beside: dict[str, float] = {
        "records": len(recording.messages), "drawn": len(seen), "folded": messages.folded,
    }  # fmt: skip
    return [Figure("records not drawn", lost, "", 0, "lower", lost == 0, beside)]
