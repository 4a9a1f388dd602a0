"""The engine's view of a replay, from which the real notifier code builds its messages."""

from collections.abc import Sequence
from pathlib import Path
from typing import NamedTuple

from msgspec.structs import replace

from engine.agents.recording.file import IncidentRecording
from engine.agents.recording.inputs import Input
from engine.config.loader import EngineSettings
from engine.consensus.state_machine import StateEvent
from engine.core.types import LedgerEntry
from engine.observe.checks.model import CheckReport
from engine.observe.telemetry.cadence import cadence_of
from engine.observe.telemetry.samples import ChangesObservation, ChecksObservation, Observation
from engine.observe.telemetry.sliding_window import SlidingWindow
from engine.outputs.notify.channel import Notification
from engine.outputs.notify.delivery import DeliveryAction
from engine.outputs.notify.grouping import NotificationGrouper
from engine.outputs.notify.json_payload import body_of
from engine.outputs.notify.page_text import for_page
from engine.outputs.notify.warnings import WarningGrouper
from engine.outputs.summary.impact import ImpactTracker
from engine.reports.incidents.postmortem.impact import incident_start_ms
from engine.reports.incidents.postmortem.listing import IncidentListBuilder
from engine.reports.incidents.state_history import StateHistory
from engine.reports.incidents.views.degraded_workloads import workload_warnings
from engine.reports.incidents.views.plan_details import ENGINE_HOST
from engine.reports.incidents.views.repeated_crashes import RepeatedCrashes
from engine.reports.incidents.views.state import Projection
from engine.reports.incidents.views.warnings import active_warnings
from engine.server.changes.change_intake import ChangeIntake
from engine.server.changes.change_views import ChangeViews
from engine.server.views.finding_texts import FindingTexts
from engine.server.views.notifier_client import situation_of
from engine.server.views.screen_data import ScreenData
from engine.stream.past_incidents import PastIncident
from engine.stream.state import ScreenState
from lab.replay.ledger import VirtualLedger


class ReplayedScreens(NamedTuple):
    """What people would see at one moment of a replay."""

    state: ScreenState
    listed: dict[str, PastIncident]
    """The rows of the incident history, by key."""
    jobs: frozenset[str]
    """The services that run only at times."""


class _VirtualClock:
    now_ms = 0

    def monotonic_ns(self) -> int:
        return self.now_ms * 1_000_000

    def unix_ms(self) -> int:
        return self.now_ms


class VirtualEngine:
    """Follows the ledger and one agent's telemetry, and returns the webhooks that would be sent."""

    def __init__(self, ledger: VirtualLedger, recording: IncidentRecording, scratch: Path) -> None:
        """Start before the first ledger entry. The engine's files go into the directory ``scratch``."""
        self._ledger = ledger
        self._state_machine = state_machine = ledger.state_machine
        self._clock = _VirtualClock()
        self._window = SlidingWindow(
            state_machine.manifest,
            cadence=cadence_of(is_demo=recording.is_demo),
            is_rehearsal=recording.is_demo,
        )
        self._projection = Projection(state_machine, self._window, recording.resources)
        self._findings = FindingTexts(scratch / "ledger.sqlite", state_machine)
        self._changes = ChangeIntake(
            scratch / "changes.sqlite", state_machine, lambda: self._window.changes, self._clock
        )
        self._views = ChangeViews(
            scratch / "ledger.sqlite", self._changes, state_machine, lambda: self._window.changes
        )
        self._undelivered = {it.id: it for it in recording.changes}
        """The changes whose diffs the engine has not received yet."""
        self._incidents, self._warnings = NotificationGrouper(), WarningGrouper()
        self._crashes = RepeatedCrashes()
        self._sent: dict[str, tuple[object, ...]] = {}
        self.impact = ImpactTracker()
        self._reports: dict[str, CheckReport] = {}
        self._history = StateHistory(scratch / "history.sqlite")
        settings = None if recording.is_demo else EngineSettings()
        self._screen = ScreenData(
            *(state_machine, self._projection, self._window, self._history, self._reports),
            *(lambda: settings, ENGINE_HOST, 0),
        )
        self._listing = IncidentListBuilder(state_machine)

    def on_entry(self, entry: LedgerEntry, events: Sequence[StateEvent], at_ms: int) -> None:
        """Process a ledger entry that the state machine has applied."""
        if self._window.manifest is not self._state_machine.manifest:
            self._window.follow(self._state_machine.manifest)
        self._changes.follow(events, at_ms)
        self._projection.ordered(entry, events, at_ms)
        self._listing.ordered(events, at_ms)

    def receive(self, received: Input, now_ms: int) -> None:
        """Process one recorded input."""
        if not isinstance(received, Observation):
            return
        self._clock.now_ms = now_ms
        self._window.add(received)
        self._changes.see(received)
        if isinstance(received, ChecksObservation):
            self._reports[received.report.node] = received.report
            self._findings.see(received.report)
            self._findings.add(self._window.checks.network.findings)
        if isinstance(received, ChangesObservation):
            for key in self._undelivered.keys() & self._window.changes.by_id.keys():
                self._changes.add(self._undelivered.pop(key))

    def webhooks(self, now_ms: int) -> list[bytes]:
        """Return the body of each notification that is new, or has a new stage, cause or next step."""
        state_machine, impact, projection = self._state_machine, self.impact, self._projection
        self._clock.now_ms = now_ms
        self._changes.flush()
        impact.see(projection.state(now_ms), [it.key for it in state_machine.open_incidents])
        self._findings.update(now_ms)
        impact.findings, projection.findings = self._findings.notified, self._findings.worst
        impact.change_history = self._views.history(now_ms)
        warnings = (
            *active_warnings(state_machine, self._window, self._findings.newest, now_ms),
            *self._views.warnings(impact.change_history, now_ms),
            *workload_warnings(state_machine, self._window, projection.resources, now_ms),
            *self._crashes.warnings(state_machine, self._window, projection.resources, now_ms),
        )
        situation = situation_of(
            *(
                self._ledger.replay,
                self._window,
                projection.timelines.opened_ms,
                projection.resources,
            ),
            *(now_ms, projection.timelines, impact),
        )
        situation = replace(situation, warnings=warnings)
        bodies = []
        for it in (
            *self._incidents.step(situation, (), now_ms),
            *self._warnings.step(situation, now_ms),
        ):
            state = (it.stage, it.revision, it.approval_requests, it.cause_status, it.do)
            if self._sent.get(it.name) != state:
                self._sent[it.name] = state
                sent = Notification(DeliveryAction.CHANGE, for_page(it), it.name)
                bodies.append(body_of(sent, now_ms))
        return bodies

    def screens(self, now_ms: int) -> ReplayedScreens:
        """Return what UI clients and ``incident list`` would show. Call ``webhooks`` first."""
        screen = self._screen
        screen.take_summaries(self.impact)
        state = screen.with_fleet_rows(self._views.in_state(self._projection.state(now_ms)))
        listed = {
            key: replace(
                it,
                opened_ms=incident_start_ms(it.opened_ms, self.impact.began.get(key, 0)),
                served_ms=self.impact.served.get(key, 0),
            )
            for key, it in self._listing.rows.items()
        }
        jobs = frozenset(it.name for it in self._state_machine.manifest.service if it.job)
        return ReplayedScreens(screen.with_briefs(state, self._views.recent), listed, jobs)

    def close(self) -> None:
        """Close the engine's files."""
        self._history.close()
        self._findings.close()
        self._changes.close()
