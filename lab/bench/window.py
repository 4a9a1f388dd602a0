"""``lab bench window``: frame cost and rendering correctness of the 3D window.

CPU time is measured in subprocesses, so other load on the machine has little effect. With
``GALLIUM_NOOP=1`` Mesa handles all calls but draws nothing, which leaves the CPU work that would
remain with a GPU. The result is a share of the 60 Hz frame budget, not a frame rate. No GPU has
been measured.
"""

import time

import msgspec
import numpy as np
from msgspec.structs import replace

from controlroom.window.session import Session
from engine.reports.incidents.replay import read_recording
from engine.stream.connection import StateReceived
from engine.stream.frames import delta_frame, read_message
from engine.stream.state import ScreenState
from engine.stream.wire import BINARY, StateSnapshot
from lab.bench.bench_session import BenchSession
from lab.bench.documentation_pictures import INCIDENTS
from lab.bench.figure import Figure
from lab.bench.real_window import real_window
from lab.bench.scene_frames import FrameCost
from lab.bench.scene_load import load
from lab.bench.subprocess_measurement import ProgressReporter, lower_is_better, run_measurement

FRAMES = 240
AGENTS, TICKS, HZ = 500, 200, 20
CHANGING = 25
"""Number of agents that change per tick, so that each changes once a second."""


def bench(on_progress: ProgressReporter) -> list[Figure]:
    """Run all benchmarks of the 3D window, reporting progress to the given callback."""
    sitting = BenchSession.of(on_progress)
    return sitting.parts(
        lambda: _budget(on_progress, sitting),
        lambda: _overhead(on_progress),
        lambda: _drawn(on_progress),
        lambda: map(sitting.against, decoding(on_progress)),
        lambda: real_window(sitting),
    )


def _run(words: list[str], *, noop: bool) -> FrameCost:
    """Run ``scene_frames`` in a subprocess and return its frame costs."""
    output = run_measurement(
        ["lab.bench.scene_frames", *words], {"GALLIUM_NOOP": "1"} if noop else {}
    )
    return msgspec.json.decode(output, type=FrameCost)


def _budget(on_progress: ProgressReporter, sitting: BenchSession) -> list[Figure]:
    """Measure the main thread's CPU time per 3D frame, with the OpenGL driver's drawing disabled."""
    found: list[Figure] = []
    aims = {(5, 60): (3.0, 0.0), (50, 500): (0.0, 0.0), (500, 5_000): (4.0, 8.0)}
    for (agents, messages), (p50_aim, p99_aim) in aims.items():
        sitting.reference.run()
        frames = sitting.fewer(FRAMES)
        cost = _run([str(agents), str(messages), str(frames)], noop=True)
        sitting.reference.run()
        on_progress(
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


def _overhead(on_progress: ProgressReporter) -> list[Figure]:
    """Compare animated and static frames of the same scene under software rendering."""
    cost = _run(["500", "5000", "60", "still"], noop=False)
    on_progress(f"animated and static frames, interleaved: GL_RENDERER {cost.renderer}")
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


def _drawn(on_progress: ProgressReporter) -> list[Figure]:
    """Check that the 3D window loses no consensus message of a recorded drill.

    Each message must either be drawn or be counted as deliberately hidden.
    """
    from controlroom.window.session import Session

    recording = read_recording(INCIDENTS / "equivocating-primary" / "ledger.sqlite")
    session = Session(recording)
    messages, seen = session.scene.messages, set[int]()
    timeline = session.timeline
    for step in range(int((timeline.last_s - timeline.first_s + 16.0) * 30)):
        rows = messages.in_flight(timeline.first_s - 1.0 + step / 30)
        seen.update(rows.number[rows.records > 0].tolist())
    lost = (
        len(recording.messages) - len(seen) - messages.aggregated - messages.unknown_agent_records
    )
    on_progress(
        f"{len(recording.messages)} records of a drill: {len(seen)} drawn, {messages.aggregated} merged"
    )
    beside: dict[str, float] = {
        "records": len(recording.messages), "drawn": len(seen), "folded": messages.aggregated,
    }  # fmt: skip
    return [Figure("records not drawn", lost, "", 0, "lower", lost == 0, beside)]


def decoding(on_progress: ProgressReporter) -> list[Figure]:
    """Measure the CPU time that the 3D window needs to decode and apply one state update."""
    states = _states()
    known = StateSnapshot(1, 1, states[0])
    session = Session()
    decode_ms: list[float] = []
    take_ms: list[float] = []
    sizes: list[int] = []
    for seq, state in enumerate(states[1:], 2):
        frame = delta_frame(BINARY, known, StateSnapshot(1, seq, state), seq)
        payload = _payload(frame)
        begun = time.thread_time()
        message = read_message(payload, known)
        decoded = time.thread_time()
        assert isinstance(message, StateSnapshot)
        assert message.state == state
        known = message
        session.take([StateReceived(message, seq * 10**9 // HZ)], [], seq / HZ)
        decode_ms.append(1000 * (decoded - begun))
        take_ms.append(1000 * (time.thread_time() - decoded))
        sizes.append(len(payload))
    on_progress(
        f"{TICKS} ticks of {AGENTS} agents, {CHANGING} changing per tick: "
        f"{np.mean(sizes):.0f} bytes"
    )
    beside = {
        "p99": float(np.percentile(decode_ms, 99)), "bytes": float(np.mean(sizes)),
        "then taken into the scene": float(np.median(take_ms)),
    }  # fmt: skip
    return [
        lower_is_better("decode a tick, 500 agents", float(np.median(decode_ms)), "ms", 1.0, beside)
    ]


def _states() -> list[ScreenState]:
    """Build a sequence of UI states for the benchmark.

    From one state to the next, all services, all links and some of the agents change.
    """
    state = load(AGENTS, 1).frames[0].state
    found = [state]
    for tick in range(1, TICKS + 1):
        agents = dict(state.agents)
        for name in [*agents][tick * CHANGING % AGENTS :][:CHANGING]:
            agents[name] = replace(agents[name], executed=tick, phase="committed")
        state = replace(
            state,
            at_ms=state.at_ms + 1000 // HZ,
            agents=agents,
            services={n: replace(it, rate=it.rate + 0.5) for n, it in state.services.items()},
            links={n: replace(it, rate=it.rate + 0.5) for n, it in state.links.items()},
        )
        found.append(state)
    return found


def _payload(frame: bytes) -> bytes:
    """Strip the header from a WebSocket frame (RFC 6455), as the library does."""
    length = frame[1] & 0x7F
    return frame[{126: 4, 127: 10}.get(length, 2) :]
