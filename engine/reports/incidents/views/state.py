"""Assembles the complete state that UI clients show. No I/O; the caller supplies the time."""

from collections.abc import Mapping, Sequence
from typing import Protocol

from msgspec.structs import replace

from engine.consensus.epochs import Epochs
from engine.consensus.state_machine import (
    IncidentLifecycleState,
    IncidentStateMachine,
    IncidentStatus,
    StateEvent,
)
from engine.core.types import AgentId, AgentProbeReport, LedgerEntry, MuteKind, Vitals
from engine.observe.checks.model import CheckReport
from engine.observe.telemetry.sliding_window import SlidingWindow
from engine.observe.telemetry.source_register import SourceRegister
from engine.outputs.notify.engine_status import EscalationAlarm
from engine.outputs.summary.names import label, labelled_operation
from engine.remediation.resources.bindings import Binding
from engine.reports.incidents.views.alarms import escalation_alarms, fault_limit_alarms
from engine.reports.incidents.views.change_facts import with_undo_notice
from engine.reports.incidents.views.commands import NO_BINDINGS, proposal_to_show
from engine.reports.incidents.views.coverage import (
    blind_spots,
    silent_sources,
    source_rows,
    unavailable_check_rows,
    unseen_change_rows,
    with_coverage,
)
from engine.reports.incidents.views.fleet import link_rows, service_rows
from engine.reports.incidents.views.incident import (
    incident_row,
    incident_to_show,
    other_open_incidents,
)
from engine.reports.incidents.views.operation_text import describe, usage_in_words
from engine.reports.incidents.views.probe import ProbeHistory
from engine.reports.incidents.views.probe_status import UserProbeTracker
from engine.reports.incidents.views.questions import UnknownNameQuestions
from engine.reports.incidents.views.swarm import (
    AgentProcessInfo,
    ReceivedVitals,
    agent_rows,
    swarm_row,
)
from engine.reports.incidents.views.timelines import IncidentTimelines
from engine.stream.findings import FindingsByIncident
from engine.stream.state import (
    Health,
    IncidentRow,
    LinkRow,
    MuteRow,
    MuteTargetRow,
    ScreenState,
    ServiceRow,
    SourceRow,
    SwarmRow,
    WarningRow,
)
from engine.stream.wire import LaneEvent

FLEET_EVERY_MS = 500
"""Interval for rebuilding the fleet rows. Telemetry arrives once a second, so more often is pointless."""
SOURCES_EVERY_MS = 2_000
MAX_NOTICES = 8
LOST_MS = 5_000
"""Time without enough healthy agents after which the quorum is reported as lost."""


class SupervisedProcess(Protocol):
    """The supervisor's information about one process."""

    @property
    def name(self) -> str:
        """The process name. For an agent it is the agent ID."""
        ...

    @property
    def pid(self) -> int:
        """The process ID, or 0 while the process is down."""
        ...

    @property
    def restarts(self) -> int:
        """The number of restarts."""
        ...

    @property
    def started_ms(self) -> int:
        """The time of the last start, in Unix milliseconds."""
        ...


class DropCounter(Protocol):
    """An object that counts the consensus message trace events that were dropped, for the UI."""

    dropped: int


class Projection:
    """Builds the UI state from the ledger, the SLO probe, telemetry and the agents' status reports."""

    def __init__(
        self,
        state_machine: IncidentStateMachine,
        window: SlidingWindow,
        resources: Mapping[str, Binding] = NO_BINDINGS,
        register: SourceRegister | None = None,
        after: Epochs | None = None,
    ) -> None:
        """Set up the sources from which the UI state is built.

        Args:
            state_machine: The state machine.
            window: The sliding window of recent telemetry.
            resources: The services' resource bindings.
            register: The status of each telemetry source.
            after: The current ledger position, if the state machine has already applied entries.
        """
        self._register = register or SourceRegister()
        self._sources: tuple[int, dict[str, SourceRow]] = (0, {})
        self.questions = UnknownNameQuestions(self._register.unknown_services)
        """The questions to the user about unknown service names in the telemetry."""
        self._state_machine = state_machine
        self._window = window
        self.timelines = IncidentTimelines(state_machine, resources, after)
        """The incident timelines, which are derived from the log alone."""
        self._probe = ProbeHistory(state_machine.manifest.slo)
        self._received_vitals: dict[AgentId, ReceivedVitals] = {}
        self._agents = frozenset(member.id for member in state_machine.genesis.agents)
        self._fleet: tuple[int, dict[str, ServiceRow], dict[str, LinkRow]] | None = None
        self.findings: FindingsByIncident = {}
        """The findings of each incident with their texts, by incident key."""
        self.warnings: dict[str, WarningRow] = {}
        self.mutes: dict[str, MuteRow] = {}
        self.mute_targets: dict[str, MuteTargetRow] = {}
        self.check_reports: Mapping[str, CheckReport] = {}
        """The newest check report of each machine, by node."""
        self._served = UserProbeTracker()
        self._ready_ms: int | None = None
        """When a quorum of agents was last healthy. None before the first time."""

    @property
    def resources(self) -> Mapping[str, Binding]:
        """The services' current resource bindings."""
        return self.timelines.resources

    @resources.setter
    def resources(self, resources: Mapping[str, Binding]) -> None:
        self.timelines.resources = resources

    # --- Input ------------------------------------------------------------------------------------

    def ordered(self, entry: LedgerEntry, events: Sequence[StateEvent], received_ms: int) -> None:
        """Process the next ledger entry and the events that the state machine produced for it."""
        self.timelines.ordered(entry, events, received_ms)

    def probed(self, line: bytes) -> None:
        """Process one line of the SLO probe's log."""
        self._probe.add(line)

    def record_vitals(self, vitals: Vitals, now_ms: int) -> None:
        """Record an agent's periodic status report. Reports from unknown agents are ignored."""
        if vitals.agent in self._agents:
            self._received_vitals[vitals.agent] = ReceivedVitals(vitals, now_ms)

    def tried(self, tried: AgentProbeReport) -> None:
        """Record an agent's result for a user-facing probe."""
        if tried.agent in self._agents:
            self._served.record(tried)

    def news(self) -> list[LaneEvent]:
        """Return and clear the timeline entries and ledger rows added since the last call, oldest first."""
        news = list(self.timelines.news)
        self.timelines.news.clear()
        return news

    # --- Output -----------------------------------------------------------------------------------

    def state(
        self,
        now_ms: int,
        *,
        processes: Sequence[SupervisedProcess] = (),
        trace: DropCounter | None = None,
        bus_dropped: int = 0,
        notices: Sequence[str] = (),
        ledger_fault: tuple[str, str] | None = None,
    ) -> ScreenState:
        """Return the state that UI clients should show now."""
        state_machine, timelines = self._state_machine, self.timelines
        self._window.forget_alerts(now_ms)
        self._probe.traffic.update(self._window.checks.requests, now_ms)
        services, links = self._fleet_rows(now_ms)
        failing = {it.callee for it in links.values() if it.health is Health.BROKEN}
        incident = incident_to_show(state_machine, timelines, now_ms, failing)
        proposal = proposal_to_show(incident, state_machine) if incident is not None else None
        running = {
            it.name: AgentProcessInfo(it.pid, it.restarts, it.started_ms) for it in processes
        }
        agents = agent_rows(state_machine, self._received_vitals, running, proposal, now_ms)
        swarm = swarm_row(
            state_machine,
            self._received_vitals,
            agents.values(),
            bus_dropped=bus_dropped,
            trace_dropped=trace.dropped if trace is not None else 0,
        )
        swarm = self._damped(swarm, now_ms)
        alarms = [
            with_undo_notice(it, state_machine)
            for it in escalation_alarms(state_machine, self._window, now_ms, self.resources)
        ]
        alarms = [replace(it, service=label(state_machine, it.service)) for it in alarms]
        approvals = {it.incident: it.in_words for it in alarms if it.kind == "asks"}
        # The engine removes the quoted log line from a notice once it has an example.
        stated = {it.incident: replace(it, line="").in_words for it in alarms}

        def row_of(it: IncidentLifecycleState) -> IncidentRow:
            row = incident_row(
                *(
                    it,
                    proposal_to_show(it, state_machine),
                    state_machine,
                    timelines,
                    self.resources,
                ),
                *(self._window, now_ms, failing, self.findings.get(it.key, ())),
            )
            return replace(row, approval_notice=approvals.get(it.key), notice=stated.get(it.key))

        return ScreenState(
            at_ms=now_ms,
            swarm=replace(swarm, ledger_fault=ledger_fault and tuple(ledger_fault)),
            slo=None if self._probe.is_silent(now_ms) else self._probe.row(),
            incident=row_of(incident) if incident is not None else None,
            beside={it.key: row_of(it) for it in other_open_incidents(incident, state_machine)},
            services=services,
            links=links,
            agents=agents,
            timeline=timelines.timeline(incident.key) if incident is not None else (),
            ledger=timelines.ledger(),
            notices=(*notices, *self._notices(swarm, alarms, now_ms))[:MAX_NOTICES],
            sources=self._source_rows(now_ms),
            warnings=self.warnings,
            mutes=self.mutes,
            mute_targets=self.mute_targets,
            questions=self.questions.rows(state_machine.manifest, now_ms),
        )

    def _source_rows(self, now_ms: int) -> dict[str, SourceRow]:
        if not 0 <= now_ms - self._sources[0] < SOURCES_EVERY_MS:
            self._sources = (
                now_ms,
                source_rows(self._register, now_ms)
                | unavailable_check_rows(self.check_reports.values())
                | unseen_change_rows(self._window.changes.reports.values()),
            )
        return self._sources[1]

    def _fleet_rows(self, now_ms: int) -> tuple[dict[str, ServiceRow], dict[str, LinkRow]]:
        if self._fleet is None or not 0 <= now_ms - self._fleet[0] < FLEET_EVERY_MS:
            self._fleet = (
                now_ms,
                with_coverage(
                    service_rows(self._window, now_ms), self._window, self.resources, now_ms
                ),
                self._served.with_probe_status(
                    link_rows(self._window, now_ms),
                    self._window,
                    now_ms,
                    self._state_machine.genesis.f,
                ),
            )
        return self._fleet[1], self._fleet[2]

    def _damped(self, swarm: SwarmRow, now_ms: int) -> SwarmRow:
        """Keep reporting the swarm as ready through a short loss of quorum, such as a view change."""
        if swarm.ready:
            self._ready_ms = now_ms
        elif self._ready_ms is not None and now_ms - self._ready_ms < LOST_MS:
            return replace(swarm, ready=True)
        return swarm

    def _notices(
        self, swarm: SwarmRow, alarms: Sequence[EscalationAlarm], now_ms: int
    ) -> tuple[str, ...]:
        """Return the warnings to show in the UI, such as a lost quorum or silent telemetry sources.

        A lost quorum is not reported while the swarm is still starting.
        """
        notices = []
        if self._ready_ms is not None and not swarm.ready:
            notices.append(
                f"quorum lost: fewer than {swarm.quorum} of {swarm.n} agents are healthy"
            )
        notices += self._planned_work()
        notices += [
            f"incident #{key.rpartition('#')[2]} does not page, because {it.kind} "
            f"{label(self._state_machine, it.name) if it.kind == MuteKind.SERVICE else it.name} is muted"
            for it in self.mutes.values()
            for key in it.incidents
        ]
        notices += blind_spots(self._window, self.resources, now_ms)
        notices += silent_sources(self._source_rows(now_ms))
        if self._probe.is_silent(now_ms):
            notices.append("no data from the SLO probe")
        if burning := self._probe.burning():
            notices.append(burning)
        notices += [it.in_words for it in alarms if it.line or it.remedy]
        notices += [
            f"{alarm.why}; an operator must investigate"
            for alarm in fault_limit_alarms(self._state_machine)
        ]
        notices += [f"{agent} is quarantined" for agent in sorted(self._state_machine.proven)]
        notices += self._forecasts()
        return tuple(notices)

    def _planned_work(self) -> list[str]:
        """Return one UI notice for each active maintenance window."""
        orders = {id(timed): timed for timed in self._state_machine.planned.values()}
        return [
            f"{it.operator}: {describe(labelled_operation(self._state_machine, it.order))}"
            for it in orders.values()
        ]

    def _forecasts(self) -> list[str]:
        """Return a notice for each forecast that no fix has made obsolete."""
        incidents = self._state_machine.incidents.values()
        fixed = {
            it.key
            for it in incidents
            if it.status is IncidentStatus.ACTED or it.status is IncidentStatus.RECOVERED
        }
        warned = {
            usage_in_words(warning.signal)
            for key, warnings in self._state_machine.warnings.items()
            for warning in warnings.values()
            if key not in fixed
        }
        return [f"forecast: {signal} will reach its limit" for signal in sorted(warned)]
