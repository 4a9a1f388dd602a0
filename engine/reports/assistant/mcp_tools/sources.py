"""The two sources of the investigation tools: a running engine, and an instance's stored files."""

import asyncio
import random
from collections.abc import AsyncGenerator, Sequence
from contextlib import asynccontextmanager, closing
from pathlib import Path

from msgspec.structs import replace

from engine.core.clock import SystemClock
from engine.core.codec import Malformed
from engine.core.paths import STATE_HISTORY_FILE_NAME, DataPaths
from engine.reports.assistant.mcp_tools.moment import Moment
from engine.reports.incidents.diagnostics.wording import date_time
from engine.reports.incidents.postmortem.history import IncidentHistory, stored_queries_of
from engine.reports.incidents.runbooks.instance_search import data_dir_of_ledger
from engine.reports.incidents.state_history import read_between, read_last
from engine.reports.incidents.stored_queries import StoredRows
from engine.reports.incidents.views.trends import SPAN_MS, TrendRecorder
from engine.stream.connection import LinkEvent, ReconnectPending, StateReceived
from engine.stream.link import StreamLink, StreamSubscription
from engine.stream.local_instances import target_of
from engine.stream.past_incidents import PastIncident
from engine.stream.query_client import ReplayQueries
from engine.stream.recording import RecordedState, StreamRecording
from engine.stream.state import ScreenState

CONNECT_TIMEOUT_S = 10.0
STATE_VALID_MS = 15_000
CHUNK_MS = 60_000
"""The stored states are read in parts, because 15 minutes of a large fleet need much memory."""


class MomentSource:
    """Provides the running engine's present or, without one, a moment of the stored data."""

    def __init__(self, at_ms: int = 0) -> None:
        """Use the stored data up to ``at_ms``. With 0, prefer the running engine."""
        self._at_ms = at_ms
        self._recorded: tuple[tuple[Path, int], Moment] | None = None

    @asynccontextmanager
    async def open(self, ledger: Path) -> AsyncGenerator[Moment]:
        """Provide the moment for one tool call. No connection stays open between calls.

        Raises:
            Malformed: The ledger cannot be used.
        """
        paths, reason = DataPaths(data_dir_of_ledger(ledger)), "No engine is running"
        if not self._at_ms and paths.stream_address.is_file():
            first = asyncio.Queue[StateReceived | ReconnectPending](1)

            def receive(event: LinkEvent) -> None:
                if isinstance(event, StateReceived | ReconnectPending) and first.empty():
                    first.put_nowait(event)

            link = StreamLink(
                lambda: target_of(paths),
                *(receive, SystemClock(), random.Random(), StreamSubscription(hz=1)),
            )
            running = asyncio.create_task(link.run())
            try:
                try:
                    event = await asyncio.wait_for(first.get(), CONNECT_TIMEOUT_S)
                except TimeoutError:
                    event = ReconnectPending("the engine is not responding", 0, 1)
                if isinstance(event, StateReceived):
                    yield Moment(event.snapshot.state, link.queries)
                    return
                reason = f"The engine cannot be reached ({event.reason})"
            finally:
                running.cancel()
                await asyncio.wait([running])
        yield await asyncio.to_thread(self.recorded, ledger, reason)

    def recorded(self, ledger: Path, reason: str = "") -> Moment:
        """Return the stored moment. ``reason`` says why the present is not available. This blocks.

        Raises:
            Malformed: The ledger cannot be used.
        """
        at_ms = self._at_ms or _last_stored_ms(ledger)
        if self._recorded is None or self._recorded[0] != (ledger, at_ms):
            state, gaps = _stored_state(ledger, at_ms)
            frames = (RecordedState(0, state),)
            recording = StreamRecording(str(ledger), frames, answers=stored_queries_of(ledger))
            queries = ReplayQueries(recording, lambda: state)
            self._recorded = ((ledger, at_ms), Moment(state, queries, is_live=False, gaps=gaps))
        moment = self._recorded[1]
        if self._at_ms:
            return moment
        ends = f"{reason}. This is stored data, which ends at {date_time(moment.state.at_ms)} UTC."
        return replace(moment, gaps=(ends, *moment.gaps))


def _last_stored_ms(ledger: Path) -> int:
    """Return the time of the newest stored state, or else that of the ledger's last incident."""
    history = ledger.with_name(STATE_HISTORY_FILE_NAME)
    if history.is_file() and (last := read_last(history, 0)):
        return last[-1].at_ms
    with closing(IncidentHistory(ledger)) as past:
        rows = past.all()
        return past.replay(rows[0].key).frames[-1].state.at_ms if rows else past.began_ms


def _stored_state(ledger: Path, at_ms: int) -> tuple[ScreenState, tuple[str, ...]]:
    """Return the state that UI clients displayed at ``at_ms``, and what it lacks."""
    with closing(IncidentHistory(ledger, for_people=True)) as past:
        if at_ms < past.began_ms:
            began = date_time(past.began_ms)
            raise Malformed(f"{date_time(at_ms)} is before the recording, which begins at {began}")
        shown = _incident_frame(past, at_ms) or ScreenState()
    history, trends, last = ledger.with_name(STATE_HISTORY_FILE_NAME), TrendRecorder(), None
    for from_ms in range(at_ms - SPAN_MS, at_ms, CHUNK_MS) if history.is_file() else ():
        for last in read_between(history, from_ms + 1, from_ms + CHUNK_MS):
            trends.see(last)
    trends.finish()
    gaps: tuple[str, ...] = ()
    if last is None:
        gaps = ("The health and the traffic of the services at this time are not stored.",)
    elif at_ms - last.at_ms > STATE_VALID_MS:
        gaps = (f"The health of the services is that of {date_time(last.at_ms)}.",)
    state = replace(
        last or shown, at_ms=at_ms, incident=shown.incident, beside=shown.beside, trends=trends.rows
    )
    return StoredRows(ledger).in_state(state), gaps


def _incident_frame(past: IncidentHistory, at_ms: int) -> ScreenState | None:
    """Return the replayed state with the incidents that were open at ``at_ms``, if there were any."""
    for row in past.all():
        if row.opened_ms <= at_ms and not 0 < row.closed_ms <= at_ms:
            frames = [it.state for it in past.replay(row.key).frames if it.state.at_ms <= at_ms]
            if frames:
                return frames[-1]
    return None


def incidents_at(rows: Sequence[PastIncident], moment: Moment) -> list[PastIncident]:
    """Return the incidents of a ledger without anything that happened after a recorded moment."""
    ended = [it for it in rows if 0 < it.closed_ms <= moment.state.at_ms]
    return [*moment.open_incidents, *ended]
