"""One agent of a replay: the real telemetry window, schedule and planner, without a process."""

from collections.abc import Sequence

from engine.agents.detecting_window import create_window
from engine.agents.planner import AgentPlanner, Now
from engine.agents.planning_schedule import ATTENTION_MS, PlanningSchedule
from engine.consensus.state_machine import IncidentStateMachine, StateEvent
from engine.core.types import AgentId, LedgerEntry, Operation
from engine.recording.file import IncidentRecording
from engine.recording.inputs import EntryApplied, Input, InputsDropped, RawRecord, TelemetryReset
from engine.telemetry.cadence import cadence_of
from engine.telemetry.sliding_window import SlidingWindow
from lab.bench.virtual_swarm import InMemoryStatementLog
from lab.replay.ledger import UncheckedKeys


class VirtualAgent:
    """Receives recorded inputs and returns what the agent would submit."""

    def __init__(
        self, agent: AgentId, machine: IncidentStateMachine, recording: IncidentRecording
    ) -> None:
        self.id = agent
        self._machine = machine
        self._recording = recording
        self._window = self._new_window()
        self._schedule = PlanningSchedule()
        self._planner = AgentPlanner(
            agent, UncheckedKeys(), machine, self._window, InMemoryStatementLog()
        )

    def receive(self, received: Input, now_ms: int) -> None:
        """Process one recorded input."""
        if isinstance(received, RawRecord):
            self._window.remember(received)
        elif isinstance(received, TelemetryReset):
            self._window.begin_anew(self._new_window())
        elif not isinstance(received, EntryApplied | InputsDropped):
            self._window.add(received)
            self._schedule.see(received, now_ms)

    def on_entry(self, _entry: LedgerEntry, _events: Sequence[StateEvent], now_ms: int) -> None:
        """React to a ledger entry that the state machine has applied."""
        if self._window.manifest is not self._machine.manifest:
            self._window.follow(self._machine.manifest)
        self._schedule.wake(now_ms)

    def step(self, now_ms: int) -> list[Operation]:
        """Run the planner if its schedule says so, and return its operations."""
        if self._machine.open_incidents:
            self._schedule.wake(now_ms, ATTENTION_MS)
        return self._planner.step(Now(now_ms, now_ms)) if self._schedule.take_turn(now_ms) else []

    def _new_window(self) -> SlidingWindow:
        window = create_window(
            self._machine.manifest,
            cadence=cadence_of(is_demo=self._recording.is_demo),
            is_rehearsal=self._recording.is_demo,
        )
        window.alerts_last_ms = self._recording.alerts_last_ms or window.alerts_last_ms
        return window
