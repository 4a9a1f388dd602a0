"""An agent's record of when ledger entries were committed and what its probes found. No I/O.

The record goes into the ledger, so that an incident's times and user impact do not depend on the
engine, which may be down, fetch the ledger again or have a wrong clock.
"""

from collections import deque
from collections.abc import Iterable, Sequence
from typing import NamedTuple

from msgspec.structs import replace

from engine.agents.planning.stopwatch import Now
from engine.consensus.state_machine import IncidentStateMachine, IncidentStatus, StateEvent
from engine.consensus.state_machine.entry_times import BOOKKEEPING, HORIZON
from engine.core.types import (
    MAX_ITEMS,
    AgentId,
    AgentProbeReport,
    EntryTime,
    EntryTimes,
    IncidentKey,
    IncidentOpened,
    Operation,
    ProbeRun,
    ProbeSummary,
)

SEND_AFTER_MS = 1_000
"""Times are collected for this long, so that a burst of entries adds one submission per agent."""
MIN_STEP_MS = 1_000
"""A smaller difference between the wall clock and the monotonic clock is drift or scheduling."""
MAX_PROBES = 4_096
"""Results that are kept: eleven hours at one probe in ten seconds."""
LOOKBACK_MS = 300_000
"""Probes from this long before an incident opened are included: the failure began earlier."""
MAX_DATA_GAP_MS = 45_000
"""A longer pause ends a ``ProbeRun``, so that none spans a period without data."""
MAX_CLAIMS = 64


class _ProbeResult(NamedTuple):
    at_ms: int
    """By the monotonic clock. For a failure, when the request was sent."""
    succeeded: bool


class ObservationRecorder:
    """Collects one agent's ledger-entry timestamps and probe results for submission to the ledger."""

    def __init__(self, agent: AgentId, state_machine: IncidentStateMachine) -> None:
        """Start with nothing recorded. The caller keeps the state machine up to date."""
        self._agent = agent
        self._state_machine = state_machine
        self._times: deque[EntryTime] = deque(maxlen=HORIZON)
        self._send_at_ms = 0
        self._offset_ms: int | None = None
        """Wall clock minus monotonic clock at the previous dated entry."""
        self._claimed_ms: dict[IncidentKey, int] = {}
        """Monotonic time at which this agent submitted each claim that is not ordered yet."""
        self._opened_ms: dict[IncidentKey, int] = {}
        self._probes: deque[_ProbeResult] = deque(maxlen=MAX_PROBES)
        self._newest_probe_ms: dict[str, int] = {}
        self._summaries: deque[ProbeSummary] = deque(maxlen=MAX_ITEMS)

    def record_submission(self, operation: Operation, now: Now) -> None:
        """Remember when this agent reported a new incident, if ``operation`` is such a report.

        Without a quorum, the report may reach the ledger much later.
        """
        if isinstance(operation, IncidentOpened) and len(self._claimed_ms) < MAX_CLAIMS:
            self._claimed_ms.setdefault(operation.incident, now.monotonic_ms)

    def record_probes(self, newest: Iterable[AgentProbeReport], now: Now) -> None:
        """Record the latest results of the user-facing probes, skipping those already seen."""
        for it in newest:
            if self._newest_probe_ms.get(it.service) == it.at_ms:
                continue
            self._newest_probe_ms[it.service] = it.at_ms
            age_ms = now.unix_ms - it.at_ms
            if -MIN_STEP_MS < age_ms < MAX_DATA_GAP_MS:
                age_ms = max(0, age_ms) + (it.took_ms if it.failing_ms else 0)
                self._probes.append(_ProbeResult(now.monotonic_ms - age_ms, not it.failing_ms))

    def record_entry(
        self, number: int, events: Sequence[StateEvent], now: Now, *, is_live: bool = True
    ) -> None:
        """Record the time of the ledger entry that was just applied, unless it is only bookkeeping.

        ``is_live`` is false while the agent catches up on old entries, whose times it does not know.
        """
        waited_ms = self._claim_waited_ms(events, now)
        if not is_live:
            open_keys = {it.key for it in self._state_machine.open_incidents}
            self._opened_ms = {key: at for key, at in self._opened_ms.items() if key in open_keys}
            return
        if all(isinstance(it.operation, BOOKKEEPING) for it in events):
            return
        offset_ms = now.unix_ms - now.monotonic_ms
        step_ms = 0 if self._offset_ms is None else offset_ms - self._offset_ms
        self._offset_ms = offset_ms
        if not self._times:
            self._send_at_ms = now.monotonic_ms + SEND_AFTER_MS
        self._times.append(
            EntryTime(number, now.unix_ms - waited_ms, step_ms * (abs(step_ms) >= MIN_STEP_MS))
        )
        for it in events:
            if it.kind == "opened" and it.incident is not None:
                self._opened_ms.setdefault(it.incident, now.monotonic_ms - waited_ms)
            elif it.kind == "closed" and it.incident is not None:
                self._close(it.incident, it.note, now)

    def _claim_waited_ms(self, events: Sequence[StateEvent], now: Now) -> int:
        """Return how long ago this agent reported the incident that the given events open, or 0."""
        waited_ms = 0
        for it in events:
            if isinstance(it.operation, IncidentOpened):
                key = it.operation.incident
                if it.kind == "opened" and key in self._claimed_ms:
                    waited_ms = max(waited_ms, now.monotonic_ms - self._claimed_ms[key])
                if it.kind == "opened" or it.author == self._agent:
                    self._claimed_ms.pop(key, None)
        return waited_ms

    def _close(self, key: IncidentKey, status: str, now: Now) -> None:
        # The notification that the incident is resolved waits for this time.
        self._send_at_ms = now.monotonic_ms
        # An agent that restarted during the incident has only probes from within it.
        opened_ms = self._opened_ms.pop(key, None)
        runs = _runs(self._probes, opened_ms, now.monotonic_ms)
        if runs and status != IncidentStatus.UNFOUNDED:
            self._summaries.append(ProbeSummary(key, runs))

    def due(self, now: Now) -> list[Operation]:
        """Return the recorded timestamps and probe summaries that are due for submission, once each."""
        is_full = len(self._times) >= MAX_ITEMS
        if not self._times or not (is_full or now.monotonic_ms >= self._send_at_ms):
            return []
        times, summaries = tuple(self._times), tuple(self._summaries)
        self._times.clear()
        self._summaries.clear()
        starts = range(0, len(times), MAX_ITEMS)
        return [*(EntryTimes(times[at : at + MAX_ITEMS]) for at in starts), *summaries]


def _runs(
    probes: Iterable[_ProbeResult], opened_ms: int | None, closed_ms: int
) -> tuple[ProbeRun, ...]:
    """Group consecutive probes with the same result into ``ProbeRun`` values, oldest first.

    A new group starts at ``opened_ms``, when the incident opened.
    """
    runs: list[ProbeRun] = []
    previous: _ProbeResult | None = None
    for it in sorted(probes):
        if opened_ms is not None and it.at_ms < opened_ms - LOOKBACK_MS:
            continue
        age_ms = max(0, closed_ms - it.at_ms)
        if (
            previous is not None
            and previous.succeeded == it.succeeded
            and it.at_ms - previous.at_ms <= MAX_DATA_GAP_MS
            and (opened_ms is None or not previous.at_ms < opened_ms <= it.at_ms)
        ):
            runs[-1] = replace(runs[-1], count=runs[-1].count + 1, last_age_ms=age_ms)
        else:
            runs.append(ProbeRun(it.succeeded, 1, age_ms, age_ms))
        previous = it
    # If there are too many, drop successes first, because a lost failure would hide impact.
    kept = sorted(runs, key=lambda it: (it.succeeded, it.last_age_ms))[:MAX_ITEMS]
    return tuple(sorted(kept, key=lambda it: -it.first_age_ms))
