"""The engine's side of investigations: it runs the queued ones and adds their results to the UI state.

Each investigation runs in its own process at low priority, so detection, paging and fixes never
wait for a model or for its tools.
"""

import asyncio
import sys
from collections.abc import Awaitable, Callable
from contextlib import suppress
from typing import TYPE_CHECKING

import structlog
from msgspec.structs import replace

from engine.core.clock import Clock
from engine.core.codec import Malformed
from engine.core.paths import DataPaths
from engine.core.process.scheduler import next_tick
from engine.llm.investigation.record import Investigation, InvestigationStatus
from engine.llm.settings import InvestigationConfig, read_worker_config
from engine.observe.platforms.tool_query import ToolQueryError, query_tool
from engine.reports.incidents.opinions.store import InvestigationStore, investigation_to_show
from engine.reports.incidents.opinions.wording import opinion_of
from engine.server.operators.remote_reads import MAIN
from engine.stream.state import IncidentRow, ScreenState

if TYPE_CHECKING:
    from engine.stream.opinions import ModelOpinion

POLL_INTERVAL_S = 1.0
UNKNOWN_FOR_MS = 30_000
"""The time that the agents get to find a cause before a model is asked automatically."""
PROCESS_MARGIN_S = 60
"""Time for starting the process, in addition to the investigation's own limit."""
_UNCONFIRMED = frozenset({"claimed", "unfounded"})

log = structlog.get_logger()
QueuedRunner = Callable[[DataPaths, str, float], Awaitable[None]]
"""A function that runs the queued investigation with the given id, within a time limit in seconds."""


async def run_in_process(paths: DataPaths, investigation: str, timeout_s: float) -> None:
    """Run a queued investigation in a new process, which stores its progress and its result."""
    command = ("incident", "investigate", "--queued", investigation)
    argv = ("nice", sys.executable, str(MAIN), *command, "--data-dir", str(paths.private))
    try:
        await query_tool(*argv, timeout_s=timeout_s)
    except (ToolQueryError, FileNotFoundError) as error:
        log.warning("investigation_process_failed", why=str(error))


class InvestigationQueue:
    """Runs one investigation at a time, on request or when an incident's cause stays unknown."""

    def __init__(
        self, paths: DataPaths, clock: Clock, run_investigation: QueuedRunner = run_in_process
    ) -> None:
        self._paths = paths
        self._clock = clock
        self._run_investigation = run_investigation
        self._store = InvestigationStore(paths.engine_ledger)
        self._records: list[Investigation] = []
        self._versions = (-1, -1)
        """The store's times of change at the last two polls."""
        self._opinions: dict[str, ModelOpinion | None] = {}
        self._unexplained: tuple[str, ...] = ()
        self._started: set[str] = set()

    def in_state(self, state: ScreenState) -> ScreenState:
        """Return ``state`` with a model's opinion in the brief of each investigated incident."""
        rows = [it for it in (state.incident, *state.beside.values()) if it is not None]
        self._unexplained = tuple(it.key for it in rows if _is_unexplained(it, state.at_ms))
        if not (rows and self._records):
            return state
        return replace(
            state,
            incident=state.incident and self._in_row(state.incident),
            beside={key: self._in_row(it) for key, it in state.beside.items()},
        )

    async def run(self) -> None:
        """Follow the store and run queued investigations, until cancelled."""
        running: asyncio.Task[None] | None = None
        async with asyncio.TaskGroup() as tasks:
            while True:
                self.refresh()
                if (running is None or running.done()) and (record := self.next_to_run()):
                    running = tasks.create_task(self.run_queued(record))
                await next_tick(POLL_INTERVAL_S)

    def refresh(self) -> None:
        """Read what has changed in the store, and queue incidents whose cause stays unknown."""
        known, now_ms = {it.incident for it in self._records}, self._clock.unix_ms()
        if (wanted := [it for it in self._unexplained if it not in known]) and self._is_automatic():
            # A full queue or disk is tried again at the next poll.
            with suppress(Malformed, OSError):
                self._store.enqueue(wanted[0], now_ms)
        # Read once more after a change, because two changes can have the same timestamp.
        changed_ns = self._store.changed_ns()
        if self._versions != (changed_ns, changed_ns):
            self._records, self._opinions = self._store.read(), {}
            self._started &= {it.id for it in self._records}
        elif any(it is not None and it.is_active for it in self._opinions.values()):
            self._opinions = {}  # Its process may have been killed.
        self._versions = (self._versions[1], changed_ns)

    def next_to_run(self) -> Investigation | None:
        """Return the oldest queued investigation that has not been started."""
        now_ms = self._clock.unix_ms()
        queued = (it for it in self._records if it.status_at(now_ms) is InvestigationStatus.QUEUED)
        return next((it for it in queued if it.id not in self._started), None)

    async def run_queued(self, record: Investigation) -> None:
        """Run a queued investigation, and record it as interrupted if its process leaves no result."""
        self._started.add(record.id)
        try:
            await self._run_investigation(
                self._paths, record.id, self._config().timeout_s + PROCESS_MARGIN_S
            )
        finally:
            last = next((it for it in self._store.read() if it.id == record.id), None)
            if last is not None and last.status.is_active:
                with suppress(OSError):  # Its deadline ends it anyway.
                    self._store.save(replace(last, status=InvestigationStatus.INTERRUPTED))

    def _is_automatic(self) -> bool:
        return self._paths.llm_worker_socket.exists() and self._config().automatic

    def _config(self) -> InvestigationConfig:
        try:
            return read_worker_config(self._paths).investigation
        except Malformed:
            return InvestigationConfig()

    def _in_row(self, row: IncidentRow) -> IncidentRow:
        if row.key not in self._opinions:
            now_ms = self._clock.unix_ms()
            record = investigation_to_show(self._records, row.key, now_ms)
            self._opinions[row.key] = opinion_of(record, now_ms) if record is not None else None
        opinion = self._opinions[row.key]
        if opinion is None or row.brief is None:
            return row
        return replace(row, brief=replace(row.brief, opinion=opinion))


def _is_unexplained(row: IncidentRow, now_ms: int) -> bool:
    is_open = not row.closed_ms and row.status not in _UNCONFIRMED
    return is_open and row.cause_status == "unknown" and now_ms - row.opened_ms >= UNKNOWN_FOR_MS
