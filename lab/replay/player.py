"""Runs the real planners on a recording, in virtual time.

Before the recording's start, the recorded ledger is applied and the planners' output is discarded.
From then on, the planners decide, and only people and the actuator repeat what they did.
"""

import random
import tempfile
from collections import deque
from collections.abc import Callable, Iterator, Sequence
from contextlib import closing
from pathlib import Path

from msgspec.structs import replace

from engine.agents.planning.detecting_window import create_window
from engine.agents.planning.planner import AgentPlanner
from engine.agents.planning.planning_schedule import ATTENTION_MS, PlanningSchedule
from engine.agents.planning.stopwatch import Now
from engine.agents.recording.file import IncidentRecording
from engine.agents.recording.inputs import (
    EntryApplied,
    Input,
    InputsDropped,
    RawRecord,
    TelemetryReset,
)
from engine.consensus.state_machine import IncidentStateMachine, StateEvent
from engine.core.codec import Malformed
from engine.core.types import AgentId, AuthorId, IncidentKey, LedgerEntry, Operation
from engine.observe.telemetry.cadence import cadence_of
from engine.observe.telemetry.sliding_window import SlidingWindow
from engine.outputs.summary.model import IncidentSummary
from lab.bench.virtual_swarm import InMemoryStatementLog
from lab.replay.ledger import UncheckedKeys, VirtualLedger
from lab.replay.notifications import ReplayedScreens, VirtualEngine
from lab.replay.outcome import Outcome, OutcomeTracker
from lab.replay.responders import RecordedResponses, Responders
from lab.scorecard.observations import Observations, orchestrator_cause_and_object
from lab.scorecard.recording import IncidentRecord

STEP_MS = 250
"""The planners' interval, as in an agent's process."""
ORDERING_MS = 50
"""The time that consensus takes to order a submission."""
BASELINE_STEP_MS = 5_000
"""The planners' interval before the start, when nothing is decided."""
NOTIFY_EVERY_MS = 1_000
MAX_ENTRIES = 5_000_000
MAX_PERIOD_MS = 4 * 3_600_000

ScreenObserver = Callable[[ReplayedScreens], None]


class VirtualAgent:
    """Receives recorded inputs and returns what the agent would submit."""

    def __init__(
        self, agent: AgentId, state_machine: IncidentStateMachine, recording: IncidentRecording
    ) -> None:
        self.id = agent
        self._state_machine = state_machine
        self._recording = recording
        self._window = self._new_window()
        self._schedule = PlanningSchedule()
        self._planner = AgentPlanner(
            agent, UncheckedKeys(), state_machine, self._window, InMemoryStatementLog()
        )

    def receive(self, received: Input, now_ms: int) -> None:
        """Process one recorded input."""
        if isinstance(received, RawRecord):
            self._window.remember(received)
        elif isinstance(received, TelemetryReset):
            self._window.reset(self._new_window())
        elif not isinstance(received, EntryApplied | InputsDropped):
            self._window.add(received)
            self._schedule.see(received, now_ms)

    def on_entry(self, _entry: LedgerEntry, _events: Sequence[StateEvent], now_ms: int) -> None:
        """React to a ledger entry that the state machine has applied."""
        if self._window.manifest is not self._state_machine.manifest:
            self._window.follow(self._state_machine.manifest)
        self._schedule.wake(now_ms)

    def step(self, now_ms: int) -> list[Operation]:
        """Run the planner if its schedule says so, and return its operations."""
        if self._state_machine.open_incidents:
            self._schedule.wake(now_ms, ATTENTION_MS)
        return self._planner.step(Now(now_ms, now_ms)) if self._schedule.take_turn(now_ms) else []

    def _new_window(self) -> SlidingWindow:
        window = create_window(
            self._state_machine.manifest,
            cadence=cadence_of(is_demo=self._recording.is_demo),
            is_rehearsal=self._recording.is_demo,
        )
        window.alerts_last_ms = self._recording.alerts_last_ms or window.alerts_last_ms
        return window


def recorded_outcome(recording: IncidentRecording) -> Outcome:
    """Return what the agents concluded in the recorded run."""
    return _read_ledger(recording)[0].outcome()


def replay(
    recording: IncidentRecording,
    jitter_ms: int = 0,
    seed: int = 0,
    on_screens: ScreenObserver | None = None,
) -> Outcome:
    """Replay ``recording`` and return what the agents conclude now.

    Each kind of input reaches each agent up to ``jitter_ms`` late, by an amount that ``seed`` selects.
    ``on_screens`` receives what people would see, once for each second.

    Raises:
        Malformed: The recording has no inputs or invalid ones, or it is too long.
    """
    if not recording.inputs:
        raise Malformed("the recording has no telemetry")
    if not 0 <= recording.end_ms - recording.inputs[0].at_ms <= MAX_PERIOD_MS:
        raise Malformed(
            f"a recording must end within {MAX_PERIOD_MS // 3_600_000} h of its first input"
        )
    numbers = [0, *(it.number for it in recording.ledger)]
    if recording.start_ms > recording.end_ms + MAX_PERIOD_MS or numbers != sorted(set(numbers)):
        raise Malformed("the recording is damaged: its times or its entries are out of order")
    if numbers[-1] > MAX_ENTRIES:
        raise Malformed(f"a replay takes a ledger of at most {MAX_ENTRIES} entries")
    with tempfile.TemporaryDirectory(prefix="replay-") as scratch:
        ledger = VirtualLedger(recording)
        with closing(VirtualEngine(ledger, recording, Path(scratch))) as engine:
            return _Replay(recording, ledger, engine, jitter_ms, seed).run(on_screens)


def _read_ledger(recording: IncidentRecording) -> tuple[OutcomeTracker, RecordedResponses]:
    ledger = VirtualLedger(recording)
    tracker = OutcomeTracker(ledger.state_machine, recording.start_ms)
    responses = RecordedResponses(ledger.state_machine, recording.start_ms)
    ledger.listeners += [tracker.on_entry, responses.on_entry]
    for entry in recording.ledger:
        ledger.apply_recorded(entry)
    return tracker, responses


def _deliveries(
    recording: IncidentRecording, jitter_ms: int, seed: int
) -> deque[tuple[int, AgentId, Input]]:
    generator, delays = random.Random(seed), dict[tuple[AgentId, type], int]()
    deliveries = []
    for at_ms, agent, received in recording.decoded_inputs():
        stream = (agent, type(received))
        if stream not in delays:
            delays[stream] = generator.randint(0, jitter_ms)
        deliveries.append((at_ms + delays[stream], agent, received))
    return deque(sorted(deliveries, key=lambda it: it[0]))


class _Replay:
    def __init__(
        self,
        recording: IncidentRecording,
        ledger: VirtualLedger,
        engine: VirtualEngine,
        jitter_ms: int,
        seed: int,
    ) -> None:
        self._recording, self._ledger, self._engine = recording, ledger, engine
        self._state_machine = state_machine = ledger.state_machine
        self._deliveries = _deliveries(recording, jitter_ms, seed)
        self._history = deque(it for it in recording.ledger if it.at_ms < recording.start_ms)
        self._responders = Responders(state_machine, _read_ledger(recording)[1], jitter_ms)
        self._tracker = OutcomeTracker(state_machine, recording.start_ms)
        self._observations = Observations()
        ledger.listeners += [self._tracker.on_entry, engine.on_entry]
        self._now_ms = recording.inputs[0].at_ms // STEP_MS * STEP_MS
        self._apply_history()
        self._agents = {
            it.id: VirtualAgent(it.id, state_machine, recording)
            for it in state_machine.genesis.agents
        }
        ledger.listeners += [it.on_entry for it in self._agents.values()]
        # The journal of an agent that has moved to another machine ends before the start.
        current = {it.agent for it in recording.inputs if it.at_ms >= recording.start_ms}
        agents = list(dict.fromkeys(it.agent for it in recording.inputs))
        recorded = [it for it in agents if it in current] or agents
        self._first = recorded[0]
        self._receivers = {it: [self._agents[it]] if it in self._agents else [] for it in recorded}
        # An agent on another machine has its journal there, and gets the first agent's inputs instead.
        self._receivers[self._first] += [
            it for it in self._agents.values() if it.id not in recorded
        ]

    def run(self, on_screens: ScreenObserver | None) -> Outcome:
        start_ms, end_ms = self._recording.start_ms, self._recording.end_ms
        while self._now_ms < start_ms:
            self._apply_history()
            self._deliver()
            if self._now_ms % BASELINE_STEP_MS == 0:
                for agent in self._agents.values():
                    agent.step(self._now_ms)
                self._engine.webhooks(self._now_ms)
            self._now_ms += STEP_MS
        self._apply_history()
        self._ledger.upgrade(self._now_ms)
        notified_ms = 0
        while self._now_ms <= end_ms and not self._responders.divergence:
            self._deliver()
            if batch := list(self._submissions()):
                self._now_ms += ORDERING_MS
                self._ledger.submit(batch, self._now_ms)
                continue
            if self._now_ms - notified_ms >= NOTIFY_EVERY_MS:
                notified_ms = self._now_ms
                self._notify()
                if on_screens is not None:
                    on_screens(self._engine.screens(self._now_ms))
            self._now_ms += STEP_MS - self._now_ms % STEP_MS
        self._notify()
        return self._outcome()

    def _apply_history(self) -> None:
        while self._history and self._history[0].at_ms <= self._now_ms:
            self._ledger.apply_recorded(self._history.popleft())

    def _deliver(self) -> None:
        while self._deliveries and self._deliveries[0][0] <= self._now_ms:
            at_ms, agent, received = self._deliveries.popleft()
            for receiver in self._receivers.get(agent, ()):
                receiver.receive(received, at_ms)
            if agent == self._first:
                self._engine.receive(received, at_ms)

    def _submissions(self) -> Iterator[tuple[AuthorId, Operation]]:
        yield from self._responders.due(self._now_ms)
        for agent in self._agents.values():
            yield from ((agent.id, it) for it in agent.step(self._now_ms))

    def _notify(self) -> None:
        at_s = (self._now_ms - self._recording.start_ms) / 1_000
        for body in self._engine.webhooks(self._now_ms):
            self._observations.add_webhook(body, at_s)

    def _outcome(self) -> Outcome:
        tracker, summaries = self._tracker, self._engine.impact.last_summaries
        keys = sorted(tracker.opened_s, key=lambda key: key != tracker.planned_for)
        return replace(
            tracker.outcome(),
            incidents=tuple(
                _incident_record(
                    key, tracker.opened_s[key], self._state_machine, summaries.get(key)
                )
                for key in keys
            ),
            notifications=tuple(self._observations.notifications),
            warnings=tuple(self._observations.warnings),
            divergence=self._responders.divergence,
        )


def _incident_record(
    key: IncidentKey,
    opened_s: float,
    state_machine: IncidentStateMachine,
    summary: IncidentSummary | None,
) -> IncidentRecord:
    """Describe an incident as the scorecard does, from the summary that its notifications used."""
    incident = state_machine.incidents.get(key)
    record = IncidentRecord(key, opened_s, incident is not None and not incident.status.is_closed)
    if summary is None or not summary.suspects:
        return record
    suspect, finding = summary.suspects[0], summary.finding
    orchestrator_cause, orchestrator_object = orchestrator_cause_and_object(
        suspect.finding_kind, suspect.finding_object
    )
    return replace(
        record,
        service=suspect.service,
        kind=suspect.kind,
        cause=suspect.cause_id,
        is_confirmed=suspect.is_confirmed,
        check=finding.check if finding else "",
        object=f"{finding.object.kind}:{finding.object.name}" if finding else "",
        orchestrator_cause=orchestrator_cause,
        orchestrator_object=orchestrator_object,
    )
