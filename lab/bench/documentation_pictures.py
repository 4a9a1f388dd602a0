"""Screenshots of recorded incidents for the documentation.

Each moment is selected by an event, not by a timestamp, so a new recording gives equivalent
screenshots. The large swarm comes from the consensus simulator and is shown above the recorded
fleet.
"""

import random
from collections.abc import Callable, Iterator
from itertools import pairwise
from pathlib import Path
from typing import NamedTuple

import numpy as np
from msgspec.structs import replace
from PIL import Image

from controlroom.window.qt.offscreen_window import OffscreenWindow
from controlroom.window.scene.offscreen import ImageArray
from controlroom.window.scene.palette import KIND_NAMES
from controlroom.window.session import Session
from engine.consensus.cluster.quorum import MAX_AGENTS
from engine.consensus.settings import settings_for
from engine.core.types import AgentId, AgentRole, AuthorId, TraceEvent
from engine.reports.incidents.replay import read_recording
from engine.stream.recording import RecordedState, StreamRecording
from engine.stream.state import AgentRow, Health, ScreenState
from lab.simulator.cluster import SimulatedCluster
from lab.simulator.trace import Tracer

INCIDENTS = Path(__file__).resolve().parents[2] / "assets" / "incidents"
COLOURS = 256
NS = 1_000_000_000
QUIET_STATE_INDEX = 6
"""Index of the healthy state to show for an idle fleet. It is late enough to include traffic."""


class DocScreenshot(NamedTuple):
    """A named screenshot."""

    name: str
    picture: ImageArray


def shots() -> Iterator[DocScreenshot]:
    """Yield every screenshot for the documentation."""
    plain = read_recording(INCIDENTS / "payments-crash" / "ledger.sqlite")
    byzantine_recording = read_recording(INCIDENTS / "equivocating-primary" / "ledger.sqlite")
    yield from _screenshots_of(plain, _PLAIN)
    yield from _screenshots_of(byzantine_recording, _BYZANTINE)
    yield from _screenshots_of(plain, _PRESENTATION, presenting=True)
    yield from _screenshots_of(
        simulated_swarm_recording(MAX_AGENTS, plain), {"largest-swarm": _in_round}
    )
    yield from _screenshots_of(
        synthetic_load_recording(500, plain), {"five-hundred-agents": _in_round}
    )


MomentFinder = Callable[[Session], float]
"""A function that returns the timeline position of a screenshot, in seconds."""


def _screenshots_of(
    recording: StreamRecording, wanted: dict[str, MomentFinder], *, presenting: bool = False
) -> Iterator[DocScreenshot]:
    session = Session(recording)
    photographer = OffscreenWindow(session, presenting=presenting)
    if presenting:
        session.transport.faster(-1, 0.0)
    session.transport.pause(0.0)
    try:
        for now_s, (name, find) in enumerate(wanted.items()):
            session.transport.scrub(find(session), float(now_s))
            yield DocScreenshot(name, photographer.picture(float(now_s)))
    finally:
        photographer.close()


# --- moments --------------------------------------------------------------------------------------


def _after_event(kind: str, after_s: float, *, last: bool = False) -> MomentFinder:
    """Return a function that finds the screenshot time ``after_s`` seconds after an event.

    The event is the incident's first of type ``kind``, or its last if ``last`` is set.
    """

    def find(session: Session) -> float:
        times = [mark.t_s for mark in session.timeline.marks() if mark.entry.kind == kind]
        return (times[-1] if last else times[0]) + after_s

    return find


def _phase(kind: str, share: float) -> MomentFinder:
    """Return a function that finds a screenshot time at which consensus messages are in flight.

    At that time, the messages of the given phase in the incident's first consensus round have
    traveled the given fraction of their way.
    """

    def find(session: Session) -> float:
        rows = session.scene.messages.rows
        opened_s = _after_event("opened", 0.0)(session)
        votes = rows.where((rows.kind == KIND_NAMES.index(kind)) & (rows.leave_s >= opened_s))
        first = int(votes.sequence_number[np.argmin(votes.leave_s)])
        round_ = votes.where(votes.sequence_number == first)
        leave, arrive = np.median(round_.leave_s), np.median(round_.arrive_s)
        return float(leave + share * (arrive - leave))

    return find


def _equivocation_time(session: Session) -> float:
    rows = session.scene.messages.rows
    return float(rows.leave_s[rows.twin > 0].min()) + 0.3


def _view_changes(session: Session) -> float:
    primaries = [
        (moment.at_ns / NS, moment.state.swarm.primary)
        for moment in _frames(session)
        if moment.state.swarm is not None
    ]
    since = next(t for (_, a), (t, b) in pairwise(primaries) if a != b)
    return since + 0.75


def _frames(session: Session) -> Iterator[RecordedState]:
    timeline = session.timeline
    t_s = timeline.first_s
    while t_s <= timeline.last_s:
        yield RecordedState(round(t_s * NS), timeline.state_at(t_s))
        t_s += 0.02


def _after_stage(what: str, after_s: float) -> MomentFinder:
    """Return a function that finds the screenshot time ``after_s`` seconds after a response stage.

    The stage is named by the attribute that holds its time, such as ``acted_s`` for the repair.
    """

    def find(session: Session) -> float:
        session.transport.scrub(session.timeline.last_s, 0.0)
        frame, _ = session.frame(0.0, 1280, 720)
        it = frame.episode
        assert it is not None
        return float(getattr(it, what)) + after_s

    return find


def _in_round(session: Session) -> float:
    """Return the time at which the commit messages of the first consensus round arrive."""
    rows = session.scene.messages.rows
    votes = rows.where((rows.kind == KIND_NAMES.index("commit")) & (rows.sequence_number == 1))
    return float(np.median(votes.arrive_s))


_PLAIN: dict[str, MomentFinder] = {
    "quiet": _after_event("opened", -4.0),
    "incident": _after_event("assessed", 0.01),
    "pre-prepare": _phase("pre-prepare", 0.6),
    "prepare": _phase("prepare", 0.55),
    "commit": _phase("commit", 0.55),
    "certificate": _after_stage("sealed_s", 0.3),
    "action": _after_stage("acted_s", 0.4),
    "recovery": _after_event("closed", 0.9, last=True),
}
_BYZANTINE: dict[str, MomentFinder] = {
    "equivocation": _equivocation_time,
    "view-change": _view_changes,
    "quarantine": _after_event("opened", -0.6),
}
_PRESENTATION: dict[str, MomentFinder] = {"presentation": _after_event("closed", 0.9, last=True)}


# --- larger swarms --------------------------------------------------------------------------------


def simulated_swarm_recording(n: int, fleet: StreamRecording) -> StreamRecording:
    """Return a recording in which ``n`` simulated agents run two consensus rounds.

    The services in the picture are taken from the given existing recording.
    """
    tracer = Tracer(keep=True)
    f = (n - 1) // 3
    cluster = SimulatedCluster(n, f, 1, settings=settings_for(n, f), tracer=tracer)
    # Use a uniform delay. With a checkpoint after each batch, late votes would be for an old round.
    cluster.network.delay_ms = (4, 6)
    for counter in (1, 2):
        cluster.submit(cluster.members.submission(counter))
        cluster.run(700)
    roles = {str(member.id): str(member.role) for member in cluster.members.genesis.agents}
    return over_quiet_fleet(fleet, roles, tuple(tracer.events or ()))


def synthetic_load_recording(
    n: int, fleet: StreamRecording, messages: int = 5_000
) -> StreamRecording:
    """Build a recording of ``messages`` random votes among ``n`` agents, to load-test rendering."""
    chance = random.Random(1)
    ids = [f"{role}-{number}" for number in range(1, n // 5 + 1) for role in AgentRole]
    events = []
    for index in range(messages):
        sender, receiver = chance.sample(ids, 2)
        kind = "prepare" if index < messages * 0.45 else "commit"
        sent_ns = round((0.1 + 0.004 * (kind == "commit") + chance.random() * 0.004) * NS)
        events.append(
            TraceEvent(
                AgentId(AuthorId(sender)),
                AgentId(AuthorId(receiver)),
                kind,
                0,
                1,
                b"\1" * 8,
                sent_ns,
                sent_ns + round(chance.uniform(0.002, 0.01) * NS),
            )
        )
    return over_quiet_fleet(fleet, {name: name.rpartition("-")[0] for name in ids}, tuple(events))


def over_quiet_fleet(
    fleet: StreamRecording, roles: dict[str, str], events: tuple[TraceEvent, ...]
) -> StreamRecording:
    """Build a recording in which agents with the given roles exchange the given consensus messages.

    The services in the picture are taken from a healthy moment of an existing recording.
    """
    n = len(roles)
    f = (n - 1) // 3
    ids = list(roles)
    agents = {
        name: AgentRow(name, role, Health.OK, name == ids[0], 0, 1, "idle", "", 0, 0.0)
        for name, role in roles.items()
    }
    quiet = [it.state for it in fleet.frames if _is_quiet(it.state)][QUIET_STATE_INDEX]
    assert quiet.swarm is not None
    quorum = (n + f + 2) // 2
    swarm = replace(
        quiet.swarm,
        n=n,
        f=f,
        quorum=quorum,
        primary=ids[0],
        view=0,
        budget=min(f, n - quorum),
        ready=True,
    )
    state = replace(
        quiet, agents=agents, swarm=swarm, incident=None, drill=None, notices=(), timeline=()
    )
    first_ns = min(event.sent_ns for event in events) - NS // 10
    last_ns = max(event.received_ns for event in events) + 10 * NS
    return StreamRecording(
        "a simulated swarm", (RecordedState(first_ns, state), RecordedState(last_ns, state)), events
    )


def _is_quiet(state: ScreenState) -> bool:
    return state.slo is not None and all(it.health is Health.OK for it in state.services.values())


# --- files ----------------------------------------------------------------------------------------


def save(picture: ImageArray, path: Path) -> None:
    """Write a compact 256-color PNG, with a palette that preserves rare hues."""
    colours, counts = np.unique(picture.reshape(-1, 3) & 0xFC, axis=0, return_counts=True)
    weighed = np.repeat(colours, np.maximum(1, counts**0.42).astype(np.int64), axis=0)
    side = int(np.ceil(len(weighed) ** 0.5))
    sample = Image.fromarray(np.resize(weighed, (side * side, 3)).reshape(side, side, 3))
    palette = sample.quantize(COLOURS, method=Image.Quantize.MEDIANCUT, kmeans=4)
    small = Image.fromarray(picture).quantize(palette=palette, dither=Image.Dither.NONE)
    small.save(path, optimize=True)
