"""Turns ledger entries and stored state snapshots into the frames of a replay."""

from collections.abc import Iterator, Sequence
from pathlib import Path

from engine.consensus.ledger.replay import Replay
from engine.core.types import LedgerEntry, TraceEvent
from engine.observe.telemetry.sliding_window import SlidingWindow
from engine.reports.incidents.replay_briefs import ReplayBriefs
from engine.reports.incidents.stored_queries import StoredRows
from engine.reports.incidents.views import Projection
from engine.reports.incidents.views.replay_overlay import ReplayOverlay
from engine.stream.findings import FindingsByIncident
from engine.stream.recording import RecordedState
from engine.stream.service_status import with_service_status
from engine.stream.state import ScreenState

MAX_JITTER_MS = 5_000
"""Maximum amount by which the times of entries and of the state history may be out of order."""

Stamped = tuple[LedgerEntry, int, int]
"""An entry with its time of receipt, in monotonic nanoseconds and in Unix milliseconds."""


def frames_of(
    replay: Replay,
    entries: Sequence[Stamped],
    seen: Sequence[tuple[int, ScreenState]],
    events: Sequence[TraceEvent] = (),
    findings: FindingsByIncident | None = None,
    ledger: Path | None = None,
) -> Iterator[RecordedState]:
    """Yield the frames of a replay: the UI state after each ledger entry and each stored snapshot.

    The frames are in time order. The entries are applied to the given state machine, starting at
    its current position. With the path of the ``ledger``, the frames also have the briefs, changes
    and gaps that are stored next to it, which an LLM must not receive.
    """
    state_machine = replay.state_machine
    projection = Projection(
        state_machine, SlidingWindow(state_machine.manifest), after=replay.epochs
    )
    projection.findings = findings or {}
    remembered = ReplayOverlay(state_machine.genesis)
    briefs = (
        ReplayBriefs(ledger, state_machine, projection.timelines, projection.findings)
        if ledger
        else None
    )
    stored = StoredRows(ledger) if ledger else None
    moments: list[tuple[int, Stamped | ScreenState | TraceEvent]] = [
        *((stamped[1], stamped) for stamped in entries),
        *((at_ns, state) for at_ns, state in seen),
    ]
    if not seen:
        # Without the state history, derive the agents' vitals from their status messages.
        moments += [(event.received_ns, event) for event in events if event.kind == "status"]
    moments.sort(key=lambda moment: moment[0])
    now_ms = entries[0][2] if entries else seen[0][1].at_ms if seen else 0
    for at_ns, what in moments:
        match what:
            case TraceEvent():
                projection.record_vitals(remembered.vitals(what), now_ms)
                continue
            case ScreenState():
                now_ms = _advanced(now_ms, what.at_ms)
                remembered.see(what)
            case (entry, _, received_ms):
                now_ms = _advanced(now_ms, received_ms)
                projection.ordered(entry, replay.apply(entry), received_ms)
                if not seen:
                    for vitals in remembered.voters(entry):
                        projection.record_vitals(vitals, now_ms)
        state = remembered.beside(projection.state(now_ms), now_ms)
        if briefs is not None and stored is not None:
            state = briefs.in_state(stored.in_state(state))
        yield RecordedState(at_ns, with_service_status(state))


def _advanced(now_ms: int, at_ms: int) -> int:
    """Return the replay clock's new time, given its current time and the next record's ``at_ms``.

    A small step backwards is jitter and is ignored. A large one means that the system clock was set
    back, and is followed.
    """
    return now_ms if 0 < now_ms - at_ms < MAX_JITTER_MS else at_ms
