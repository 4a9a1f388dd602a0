"""The engine: follows the agents' ledger, serves UI clients, and relays operator commands.

This is the composition root of an instance, used once the swarm is started and bootstrapped
(``engine.server.start``). The engine has no key with which it could vote, approve or act. It
relays only what an operator has signed, and it verifies the entries that it shows against their
commit certificates.
"""

import asyncio
import os
import random
import secrets
import socket
from collections.abc import Iterable, Mapping, Sequence
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING

import msgspec
import structlog
from msgspec.structs import replace

from engine.agents.planning.planning_schedule import PlanningSchedule
from engine.agents.symptoms.probe_evidence import incident_probe_targets, starting_services
from engine.config.loader import (
    EngineSettings,
    demo_settings_of,
    read_settings,
    repository_of,
    services_with_unapplied_bindings,
    settings_of,
)
from engine.config.pending import pending_changes
from engine.config.reload import watch_settings
from engine.consensus.bus.nats import NatsBus
from engine.consensus.cluster import bootstrap
from engine.consensus.cluster.catalogues import NEWEST
from engine.consensus.cluster.epoch_config import amendments_of
from engine.consensus.cluster.genesis import Genesis
from engine.consensus.cluster.policy import Rules
from engine.consensus.ledger.byzantine_evidence import evidence_of, make_evidence_checker
from engine.consensus.ledger.follower import LedgerFault, LedgerFollower
from engine.consensus.ledger.integrity import moved_ledger_fault
from engine.consensus.ledger.mirroring import MirrorDiverged
from engine.consensus.ledger.reading import write_proof
from engine.consensus.ledger.replay import Replay
from engine.consensus.ledger.snapshot_keeper import SnapshotKeeper
from engine.consensus.ledger.sqlite import SqliteLedger
from engine.consensus.state_machine import IncidentStateMachine, StateEvent
from engine.core.aws.deployment_report import REPORT
from engine.core.clock import Clock
from engine.core.codec import Malformed, decode
from engine.core.installation import COMMAND
from engine.core.io.reserved_space import WAL_RESERVE_BYTES
from engine.core.net.access import ListenConfig
from engine.core.net.certificates import first_certificate, own_certificate, read_pem
from engine.core.paths import DataPaths
from engine.core.process.disk_space import RetriedWrites, keep_space_reserved
from engine.core.process.garbage_collection import reduce_gc_frequency
from engine.core.process.scheduler import current_scheduler, next_tick
from engine.core.process.supervisor import Supervisor
from engine.core.process.until import run_until_event
from engine.core.process.wall_clock import watch_wall_clock
from engine.core.signing import Ed25519Verifier
from engine.core.types import (
    ActedWhilePartitioned,
    AgentCatalogueSupport,
    AgentId,
    AgentProbeReport,
    AuthorId,
    AutomationFrozen,
    AutomationUnfrozen,
    Digest,
    EquivocationProven,
    ImpactMeasured,
    LedgerEntry,
    TraceEvent,
    Vitals,
)
from engine.observe.fleet.manifest import Manifest
from engine.observe.telemetry.buffer import TelemetryBuffer
from engine.observe.telemetry.cadence import UNDECLARED
from engine.observe.telemetry.ignored_services import read_ignored_services
from engine.observe.telemetry.records import MetricPoint, TraceSpan
from engine.observe.telemetry.samples import ChecksObservation, Observation
from engine.observe.telemetry.sliding_window import SlidingWindow
from engine.observe.telemetry.source_register import SourceRegister
from engine.observe.telemetry.span_intake import serve_span_intake
from engine.outputs.summary.impact import ImpactTracker
from engine.outputs.summary.traffic_impact import MeasuredTraffic
from engine.remediation.actuator.freeze_socket import serve_freeze_socket
from engine.remediation.resources.bindings import on_this_machine
from engine.remediation.user_actions import BindingsWithActions
from engine.reports.incidents.control_status import control_status
from engine.reports.incidents.message_trace import MessageTrace
from engine.reports.incidents.state_history import StateHistory, read_incident_details
from engine.reports.incidents.views import Projection
from engine.reports.incidents.views.degraded_workloads import workload_warnings
from engine.reports.incidents.views.fleet_notices import FleetNotices
from engine.reports.incidents.views.repeated_crashes import RepeatedCrashes
from engine.reports.incidents.views.warnings import active_warnings, cleared_ids, warning_rows
from engine.server.agent.agent_replacement import AgentReplacementManager
from engine.server.changes.change_api import ChangeApi
from engine.server.changes.change_intake import ChangeIntake
from engine.server.changes.change_views import ChangeViews
from engine.server.data_dir.housekeeping import Housekeeping
from engine.server.delivery.check_socket import has_machine_checks
from engine.server.delivery.evidence_intake import EvidenceIntake
from engine.server.delivery.socket_relay import mirror_sockets
from engine.server.diagnostics.instance_comparer import InstanceComparer
from engine.server.diagnostics.live_diagnostics import LiveDiagnostics
from engine.server.format_upgrade import PAGE_AFTER_MS, pending_upgrade
from engine.server.nodes.absences import unexplained
from engine.server.nodes.bus_access import sync_bus_access
from engine.server.nodes.engine_reporter import EngineHostReporter
from engine.server.nodes.enrolment import Enrolment, awaited_key, store_freeze_command
from engine.server.nodes.fleet_queries import FleetQueries
from engine.server.nodes.node_monitor import NodeMonitor
from engine.server.nodes.report_intake import ReportIntake
from engine.server.nodes.reports import without_moved
from engine.server.operators.first_operator import FirstOperator
from engine.server.operators.operator_commands import FreezeSender, OperatorCommandRouter
from engine.server.operators.proposal_intake import ProposalIntake
from engine.server.operators.remote_reads import RemoteReadRunner
from engine.server.telemetry.demo_telemetry import collect_demo
from engine.server.telemetry.live_telemetry import LiveTelemetrySources
from engine.server.views.commit_lookup import CommitLookup
from engine.server.views.deployment_status import deployment_report
from engine.server.views.finding_texts import FindingTexts
from engine.server.views.incident_logs import IncidentLogs
from engine.server.views.investigation_queue import InvestigationQueue
from engine.server.views.llm_costs import LlmCostView
from engine.server.views.notifier_client import (
    POLL_INTERVAL_S,
    NotifierClient,
    situation_of,
    watched_services,
)
from engine.server.views.query_answers import EngineQueries
from engine.server.views.runbook_lookup import RunbookLookup
from engine.server.views.screen_data import ScreenData
from engine.stream.deploy_commands import Deployer
from engine.stream.drill_commands import DrillController
from engine.stream.hub import Hub, open_hub
from engine.stream.metrics import EngineMetric, process_metrics
from engine.stream.remote_listener import read_remote_listener_status
from engine.stream.state import Health, ScreenState
from engine.stream.wire import Lane, LaneEvent

if TYPE_CHECKING:
    from engine.consensus.ledger.dynamodb import DynamoDbMirror

SHOW_EVERY_S = 0.1
"""Interval between UI states. The hub sends nothing if nothing has changed."""
UNWATCHED_STATE_EVERY_S = 1.0
"""The same for an active engine without a UI client or a recent ledger entry."""
IDLE_STATE_EVERY_S = 4.0
"""Interval between states, and between reports to the notifier, while the engine is idle."""
BUSY_AFTER_ENTRY_MS = 5_000
"""How long after a ledger entry the UI state and the notifier's report are built at the full rate."""
IGNORED_NAMES_POLL_S = 1.0
"""Interval for rereading the list of ignored service names."""
_PAIR, _FIVE = b"\x92", b"\x95"
"""MessagePack prefixes of an agent's release message (2 items) and probe result (5 items). Vitals are longer."""
MAX_PENDING_TRACE_EVENTS = 8192
"""Maximum number of trace events that wait for the next UI state, which is at most 1 s away."""

log = structlog.get_logger()


def _write_evidence(proof: EquivocationProven, path: Path) -> None:
    path.parent.mkdir(mode=0o700, exist_ok=True)
    write_proof(evidence_of(proof), path)


class Engine:
    """The central server of a running instance: follows the ledger, and feeds the UI and the notifier."""

    def __init__(
        self,
        paths: DataPaths,
        epoch_config: tuple[Genesis, Rules, Manifest],
        bus: NatsBus,
        supervisor: Supervisor,
        clock: Clock,
        listen: ListenConfig,
        deployer: Deployer | None = None,
        drills: DrillController | None = None,
        send_freeze: FreezeSender | None = None,
        *,
        has_notifier: bool = False,
        named_operators: Mapping[AuthorId, bytes] | None = None,
    ) -> None:
        """Open the engine's copy of the ledger and apply its entries.

        ``send_freeze`` sends a freeze command to the actuator if that runs on another machine.
        ``has_notifier`` says whether a notifier is running.
        """
        genesis, rules, manifest = epoch_config
        verifier = Ed25519Verifier()
        self._paths = paths
        self._bus = bus
        self._clock = clock
        self._supervisor = supervisor
        self._state_machine = IncidentStateMachine(
            genesis, rules, manifest, verifier, make_evidence_checker(verifier)
        )
        self._replay = Replay(self._state_machine)
        self._settings = settings_of(paths)
        self._window = self._new_window(manifest)
        if self._settings is not None:
            self._window.alerts_last_ms = self._settings.alerts.last_ms
        self._another_fleet = asyncio.Event()
        self._fleet_notices = FleetNotices()
        self._trace = MessageTrace(paths.trace)
        self._state_history = StateHistory(paths.state_history)
        self._telemetry_buffer = TelemetryBuffer(
            paths.telemetry_buffer, is_rehearsal=self._settings is None
        )
        own = self._settings or demo_settings_of(paths) or EngineSettings()
        resources = BindingsWithActions(own.resources, own.action)
        self._register = SourceRegister()
        self._projection = Projection(self._state_machine, self._window, resources, self._register)
        self._projection.questions.pages = self._settings.health if self._settings else {}
        self._store = SqliteLedger(paths.engine_ledger, genesis)
        self._writes = RetriedWrites()
        self._back_channel = OperatorCommandRouter(
            paths, self._replay, verifier, bus, clock, deployer, drills, send_freeze
        )
        self._report_intake = ReportIntake(
            lambda: (self._state_machine.genesis, self._state_machine.manifest),
            *(verifier, clock, self._see_elsewhere, self._window.remember, self._register),
        )
        self._nodes = NodeMonitor(paths, self._state_machine, manifest, verifier, clock)
        self._report_intake.on_report = self._nodes.take_report
        self._measured: dict[str, MeasuredTraffic] = {}
        """The agents' counts of user requests, by closed incident."""
        self._changes = ChangeIntake(
            paths.change_log, self._state_machine, lambda: self._window.changes, clock
        )
        self._changes.configure(self._settings or demo_settings_of(paths))
        self._snapshots = SnapshotKeeper(self._replay, self._store, self._projection.timelines)
        following = self._snapshots.start()
        self._window.follow(self._state_machine.manifest)
        for entry, received_ms in self._store.read_stamped(following):
            self._apply_entry(entry, received_ms)
        self._snapshots.settle()
        if self._state_machine.manifest.watch:
            self._another_fleet.set()  # Reload the settings with the discovered workloads.
        self._replacements = AgentReplacementManager(
            paths, self._replay, verifier, supervisor, clock, self._back_channel.bring_in
        )
        self._replacements.writes = self._writes
        self._change_views = ChangeViews(
            paths.engine_ledger, self._changes, self._state_machine, lambda: self._window.changes
        )
        self._replacements.answer_change = self._change_views.answer
        self._replacements.answer_incident = lambda request, now_ms: control_status(
            request,
            self._state_machine,
            self._window,
            self._projection.resources,
            now_ms,
            socket.gethostname(),
        )
        self._proposals = ProposalIntake(
            *(paths.engine_ledger, self._state_machine, self._window, verifier, clock),
            relay=self._back_channel.bring_in,
            outcome_of=self._replacements.outcome_of,
        )
        self._replacements.answer_client = self._proposals.answer
        self._back_channel.grant = self._replacements.answer
        self._back_channel.answer_device = self._replacements.device_links.answer_browser
        self._back_channel.read = RemoteReadRunner(paths, self._replay, verifier, clock).answer
        self._back_channel.join = Enrolment(paths, self._replay, verifier, clock).answer
        self._first_operator = FirstOperator(
            paths, self._state_machine, named_operators or {}, clock, self._back_channel.bring_in
        )
        self._back_channel.enrol_first = self._first_operator.answer
        self._host_reporter = EngineHostReporter(paths, lambda: self._state_machine.genesis, clock)
        self._follower = LedgerFollower(bus, genesis, verifier, self._store, clock, self._taken)
        self._shown = ScreenState()
        self._showing, self._notifying = asyncio.Event(), asyncio.Event()
        """Wake the loops for the UI and the notifier after a ledger entry."""
        self._busy_until_ns = 0
        self._attention = PlanningSchedule()
        """Recognizes the signs of trouble that also make the agents active."""
        self._listen = listen
        self._deployer = deployer
        self._drills = drills
        self._catalogues: dict[AgentId, tuple[Digest, ...]] = {}
        """The newest ledger format that each agent's release supports."""
        self._pending_trace_events: list[LaneEvent] = []
        """The trace events to send with the next UI state."""
        self._informer = NotifierClient(
            paths,
            self._replay,
            verifier,
            clock,
            self._back_channel.bring_in,
            has_notifier=has_notifier,
        )
        self._directory = Housekeeping(paths.private)
        self._runbooks = RunbookLookup(paths, self._state_machine)
        self._llm_costs = LlmCostView(paths)
        self._incident_logs = IncidentLogs(paths.engine_ledger, self._state_machine, clock)
        self._findings = FindingTexts(paths.engine_ledger, self._state_machine)
        self._projection.check_reports = self._findings.reports
        self._evidence = EvidenceIntake(paths.engine_ledger, self._state_machine)
        self._commits = CommitLookup(repository_of(self._settings, paths))
        # With a private directory, the engine runs on another machine than the actuator.
        host = socket.gethostname() if paths.apart is None else "the actuator's host"
        self._screen = ScreenData(
            *(self._state_machine, self._projection, self._window, self._state_history),
            *(self._findings.reports, lambda: self._settings, host, clock.unix_ms()),
        )
        self._investigations = InvestigationQueue(paths, clock)
        self._screen.has_checks = lambda it: has_machine_checks(it, paths)
        self._screen.add_opinions = self._investigations.in_state
        self._screen.restore_trends(paths.state_history, clock.unix_ms())
        diagnostics = LiveDiagnostics(
            paths, lambda: self._settings, self._findings.reports, self._incident_logs.recent, clock
        )
        fleet = FleetQueries(
            *(self._state_machine, self._findings.reports, lambda: self._screen.published),
            *(diagnostics.answer, clock),
        )
        self._back_channel.answer_node = fleet.answer_node
        self._comparer = InstanceComparer(
            self._state_machine, lambda: self._shown.services, fleet.diagnose, clock
        )
        self._change_views.comparisons = self._comparer.texts
        self._change_api = ChangeApi(paths, self._change_views, clock, fleet.diagnose)
        self._queries = EngineQueries(
            *(
                paths.engine_ledger,
                self._state_machine,
                self._projection,
                self._window,
                self._screen,
            ),
            *(clock, fleet.diagnose, fleet.log),
        )
        self._warnings: list[str] = []
        """Warnings about the engine itself, shown in the UI in addition to escalations."""

    async def run(self) -> None:
        """Follow the ledger, collect telemetry, serve UI clients and feed the notifier, until cancelled."""
        await self._bus.subscribe("status.*", self._vitals)
        await self._bus.subscribe("trace.*", self._traced)
        await self._bus.subscribe("ordered.*", self._replacements.on_message)
        self._replacements.ready = self._is_healthy
        self._replacements.fault_budget = self._fault_budget
        self._replacements.older = self._older
        # Random rather than time-based, so that two starts within a second get different IDs.
        epoch = 1 + secrets.randbelow((1 << 32) - 1)
        reduce_gc_frequency()
        if self._settings is not None:  # The demo's sources deliver every second.
            current_scheduler().allow_idle()
        try:
            async with (
                open_hub(
                    self._paths,
                    epoch=epoch,
                    on_command=self._back_channel.take,
                    listen=self._listen,
                    metrics=self._metrics,
                    epoch_config=lambda: self._state_machine.genesis,
                    awaited=lambda it: (
                        awaited_key(self._paths, it, self._clock.unix_ms())
                        or self._first_operator.key_of(it)
                    ),
                    queries=self._queries,
                ) as hub,
                serve_freeze_socket(self._paths.swarm_socket, self._answer_command),
                asyncio.TaskGroup() as tasks,
            ):
                tasks.create_task(self._follower.run())
                tasks.create_task(self._writes.run())
                if self._settings is not None:
                    wal = Path(f"{self._paths.engine_ledger}-wal")
                    tasks.create_task(keep_space_reserved({wal: WAL_RESERVE_BYTES}))
                actuator_key = self._state_machine.genesis.actuator
                tasks.create_task(mirror_sockets(self._paths, self._bus, "engine", actuator_key))
                tasks.create_task(self._watch_fleet())
                if self._settings is None:  # Only the demo has an SLO probe.
                    tasks.create_task(self._watch_probe())
                tasks.create_task(self._show(hub))
                tasks.create_task(watch_wall_clock(self._clock, self._restart_telemetry))
                tasks.create_task(
                    watch_settings(
                        *(self._paths, lambda: self._settings, self._another_fleet),
                        lambda: self._state_machine.manifest,
                    )
                )
                tasks.create_task(self._update_notifier())
                tasks.create_task(self._directory.run())
                tasks.create_task(self._runbooks.run())
                tasks.create_task(self._commits.run())
                tasks.create_task(self._investigations.run())
                tasks.create_task(self._evidence.run(self._bus))
                tasks.create_task(self._changes.run(self._bus))
                tasks.create_task(self._comparer.run())
                tasks.create_task(self._heed_answers())
                if self._deployer is not None:
                    tasks.create_task(self._deployer.run())
                self._start_aws_exports(tasks)
                if self._paths.apart is None:
                    await self._report_intake.listen(self._bus)
                    tasks.create_task(self._nodes.run(self._bus, self._refresh_resources))
                    tasks.create_task(self._host_reporter.run(self._bus))
                    tasks.create_task(
                        sync_bus_access(
                            *(self._paths, lambda: self._state_machine.genesis, self._supervisor),
                            *(self._bus, self._has_impact_or_maintenance),
                        )
                    )
        finally:
            self._back_channel.close()
            if self._drills is not None:
                await self._drills.close()
            self._trace.close()
            self._state_history.close()
            self._incident_logs.close()
            self._findings.close()
            self._changes.close()
            self._telemetry_buffer.close()
            self._store.close()

    # --- Log --------------------------------------------------------------------------------------

    def _taken(self, entry: LedgerEntry, _received_ns: int) -> None:
        """Apply a new, verified ledger entry to the engine's state. It may not be on disk yet."""
        fleet = self._state_machine.manifest
        self._replacements.followed(self._apply_entry(entry, self._follower.received_ms))
        if (now := self._state_machine.manifest) is not fleet:
            # These stores have room for a limited number of services.
            for name in {it.name for it in fleet.service} - {it.name for it in now.service}:
                self._screen.logs.forget(name)
                self._incident_logs.recent.forget(name)
        self._snapshots.settle()
        self._busy_until_ns = self._clock.monotonic_ns() + BUSY_AFTER_ENTRY_MS * 1_000_000
        self._showing.set()
        self._notifying.set()
        current_scheduler().keep_active(BUSY_AFTER_ENTRY_MS / 1_000)

    async def _wait_for_tick(self, entry: asyncio.Event, busy_s: float, client_hz: int = 0) -> None:
        """Wait ``busy_s`` after a ledger entry, and otherwise for ``entry`` or a slower tick.

        ``client_hz`` is the rate of the fastest UI client. States between its updates would be lost.
        """
        if client_hz * busy_s >= 1 or self._clock.monotonic_ns() < self._busy_until_ns:
            await asyncio.sleep(busy_s)
            entry.clear()
        else:
            interval_s = 1 / client_hz if client_hz else UNWATCHED_STATE_EVERY_S
            await current_scheduler().wait(entry, interval_s, IDLE_STATE_EVERY_S)

    def _apply_entry(self, entry: LedgerEntry, received_ms: int) -> Sequence[StateEvent]:
        fleet = self._state_machine.manifest
        events = self._replay.apply(entry)
        if self._state_machine.manifest != fleet:
            self._fleet_notices.follow(fleet, self._state_machine, received_ms)
            self._window.follow(self._state_machine.manifest)
            if self._state_machine.manifest.watched != fleet.watched:
                self._another_fleet.set()
        for event in events:
            if isinstance(event.operation, ImpactMeasured) and event.kind != "ignored":
                self._count_impact(event.author, event.operation)
            # Also when ignored: the node did act, even if the service has moved since.
            if isinstance(event.operation, ActedWhilePartitioned):
                self._report_intake.absences.acted(event.author, event.operation)
            if (
                isinstance(event.operation, AutomationFrozen | AutomationUnfrozen)
                and event.kind != "ignored"
            ):
                owners = amendments_of(self._state_machine.genesis).device_owners
                self._writes.write(
                    "freeze",
                    partial(store_freeze_command, self._paths, entry, event.author, owners),
                )
        self._changes.follow(events, received_ms)
        self._projection.ordered(entry, events, received_ms)
        self._snapshots.on_applied(entry.sequence_number)
        for culprit, proof in self._replay.proofs.items():
            path = self._paths.evidence / f"{culprit}.json"
            if not path.exists():
                self._writes.write(path.name, partial(_write_evidence, proof, path))
        return events

    def _count_impact(self, agent: AuthorId, measured: ImpactMeasured) -> None:
        self._measured.setdefault(measured.incident, MeasuredTraffic()).add(agent, measured)
        for key in self._measured.keys() - self._state_machine.incidents.keys():
            del self._measured[key]

    def _answer_command(self, raw: bytes) -> str:
        """Answer an operator's request. A command such as ``change verify`` needs current readings."""
        current_scheduler().keep_active(BUSY_AFTER_ENTRY_MS / 1_000)
        return self._replacements.answer(raw)

    def _is_healthy(self, agent: AgentId) -> bool:
        """Check whether the UI currently shows ``agent`` as healthy."""
        return agent in self._shown.agents and self._shown.agents[agent].health is Health.OK

    def _fault_budget(self) -> int:
        swarm = self._shown.swarm
        return swarm.budget if swarm is not None else 0

    # --- Telemetry for the UI ---------------------------------------------------------------------

    async def _watch_fleet(self) -> None:
        """Collect telemetry for the UI, and restart the collection whenever the fleet changes."""
        while True:
            await run_until_event(self._another_fleet, self._collect())
            self._register.reset()
            self._report_intake.forget_all()
            self._settings = settings_of(self._paths, self._state_machine.manifest)
            self._changes.configure(self._settings)
            self._refresh_resources()
            self._projection.questions.pages = self._settings.health if self._settings else {}
            if self._settings is not None:
                self._window.alerts_last_ms = self._settings.alerts.last_ms

    def _refresh_resources(self) -> None:
        own = self._settings or demo_settings_of(self._paths) or EngineSettings()
        self._projection.resources = self._nodes.resources(own.resources, own.action)

    async def _heed_answers(self) -> None:
        """Periodically reload the service names that the user has chosen to ignore."""
        while True:
            self._projection.questions.others = read_ignored_services(self._paths)
            await next_tick(IGNORED_NAMES_POLL_S, IDLE_STATE_EVERY_S)

    def _restart_telemetry(self) -> None:
        """After a wall-clock jump, discard the recent telemetry and restart all telemetry sources."""
        self._window.reset(self._new_window(self._state_machine.manifest))
        self._another_fleet.set()

    def _in_question(self) -> frozenset[str]:
        named = incident_probe_targets(
            self._state_machine.open_incidents, self._state_machine.manifest
        )
        return named | starting_services(self._window, self._clock.unix_ms())

    async def _collect(self) -> None:
        self._report_intake.await_all()
        if self._settings is not None:
            await self._sources_for(self._settings).run()
            return
        async with serve_span_intake(self._paths, self._telemetry_buffer.take, self._clock):
            await collect_demo(self._paths, self._sources_for, self._window, self._clock)

    def _sources_for(self, settings: EngineSettings) -> LiveTelemetrySources:
        agent_count = self._state_machine.genesis.n
        return LiveTelemetrySources(
            settings,
            self._paths,
            agent_count,
            "engine",
            self._see,
            self._clock,
            self._telemetry_buffer.take,
            self._state_machine.manifest,
            self._remember,
            relays_to=agent_count,
            register=self._register,
            in_question=self._in_question,
            agents=agent_count,
            answered=self._paths.engine_ledger.with_name("answered"),
            on_line=self._read_line,
            api=self._change_api.answer,
            on_release=self._changes.see_release,
        )

    def _read_line(self, service: str, level: str, template: str, text: str, stack: str) -> None:
        self._incident_logs.add(service, level, template, text, stack)
        self._screen.logs.add(service, level, text, self._clock.unix_ms())

    def _new_window(self, manifest: Manifest) -> SlidingWindow:
        is_demo = self._settings is None
        return SlidingWindow(manifest, cadence=UNDECLARED, is_rehearsal=is_demo)

    def _see(self, seen: Observation) -> None:
        self._nodes.see(seen)
        seen = without_moved(seen, self._state_machine.manifest, "")
        self._see_elsewhere(seen)
        self._host_reporter.see(seen)

    def _see_elsewhere(self, seen: Observation) -> None:
        self._window.add(seen)
        self._attention.see(seen, now_ms := self._clock.monotonic_ns() // 1_000_000)
        if self._attention.is_busy(now_ms):
            current_scheduler().keep_active(IDLE_STATE_EVERY_S)
        self._telemetry_buffer.see(seen)
        self._changes.see(seen)
        if isinstance(seen, ChecksObservation):
            self._findings.see(seen.report)
            self._findings.add(self._window.checks.network.findings)

    def _remember(self, record: MetricPoint | TraceSpan) -> None:
        self._window.remember(record)
        self._host_reporter.remember(record)

    async def _watch_probe(self) -> None:
        """Tail the SLO probe's log file and pass its per-second results to the UI."""
        await bootstrap.wait_for_file(self._paths.probe_log)
        with self._paths.probe_log.open("rb") as file:
            pending = b""
            while True:
                pending += file.read()
                *lines, pending = pending.split(b"\n")
                for line in lines:
                    self._projection.probed(line)
                await asyncio.sleep(0.5)

    def _vitals(self, subject: str, payload: bytes) -> None:
        if payload[:1] == _PAIR and self._record_release(subject, payload):
            return
        if payload[:1] == _FIVE and self._record_probe_result(subject, payload):
            return
        try:
            vitals = decode(payload, Vitals)
        except Malformed as error:
            log.warning("vitals_malformed", subject=subject, why=str(error))
            return
        # The bus lets each agent publish only on its own subject, which prevents impersonation.
        if subject == f"status.{vitals.agent}":
            self._projection.record_vitals(vitals, self._clock.unix_ms())

    def _record_release(self, subject: str, payload: bytes) -> bool:
        """Record the catalogues that an agent supports, from its status message ``payload``.

        Return False if ``payload`` is a different kind of message.
        """
        try:
            knows = decode(payload, AgentCatalogueSupport)
        except Malformed:
            return False
        if subject == f"status.{knows.agent}":
            self._catalogues[knows.agent] = knows.catalogues
        return True

    def _record_probe_result(self, subject: str, payload: bytes) -> bool:
        """Record an agent's synthetic probe result, from its status message ``payload``.

        Return False if ``payload`` is a different kind of message.
        """
        try:
            tried = decode(payload, AgentProbeReport)
        except Malformed:
            return False
        if subject == f"status.{tried.agent}":
            self._projection.tried(tried)
        return True

    def _older(self) -> list[AgentId]:
        """Return the agents that have not reported support for the newest catalogue."""
        agents = self._state_machine.genesis.agent_keys()
        return [it for it in agents if NEWEST.digest not in self._catalogues.get(it, ())]

    def _traced(self, subject: str, payload: bytes) -> None:
        try:
            events = decode(payload, tuple[TraceEvent, ...])
        except Malformed as error:
            log.warning("trace_malformed", subject=subject, why=str(error))
            return
        kept = self._trace.add([event for event in events if subject == f"trace.{event.receiver}"])
        self._pending_trace_events += [LaneEvent(Lane.TRACE, trace=event) for event in kept]
        del self._pending_trace_events[:-MAX_PENDING_TRACE_EVENTS]

    async def _show(self, hub: Hub) -> None:
        scheduler = current_scheduler()
        while True:
            if hub.connections or self._state_machine.open_incidents:
                scheduler.keep_active(IDLE_STATE_EVERY_S)
            self._shown = self._projection.state(
                self._clock.unix_ms(),
                processes=self._supervisor.states,
                trace=self._trace,
                bus_dropped=self._bus.dropped,
                ledger_fault=self._ledger_fault(),
                notices=(
                    *self._directory.notices,
                    *self._ledger_notices(),
                    *self._runbooks.notices,
                    *self._warnings,
                    *self._edited(),
                    *self._report_intake.absences.notices(self._clock.unix_ms()),
                    *self._informer.notices,
                    *(it.text for it in self._fleet_notices.recent(self._clock.unix_ms())[-1:]),
                ),
            )
            self._shown = self._nodes.shown(self._runbooks.shown(self._shown))
            self._shown = self._screen.with_fleet_rows(self._change_views.in_state(self._shown))
            self._shown = self._llm_costs.in_state(self._shown)
            if self._drills is not None:
                self._shown = replace(self._shown, drill=self._drills.row)
            if self._deployer is not None:
                self._shown = replace(self._shown, deploys=dict(self._deployer.rows))
            hub.publish_events([*self._projection.news(), *self._pending_trace_events])
            self._pending_trace_events.clear()
            quoting = self._evidence.in_state(self._incident_logs.in_state(self._shown))
            hub.publish(self._screen.with_briefs(quoting, self._change_views.recent))
            self._state_history.see(
                self._shown, self._clock.monotonic_ns(), is_idle=scheduler.is_idle
            )
            client_hz = max((it.pace.wanted for it in hub.screens), default=0)
            await self._wait_for_tick(self._showing, SHOW_EVERY_S, client_hz)

    def _ledger_fault(self) -> LedgerFault | None:
        return self._follower.fault or self._pending_upgrade()

    def _pending_upgrade(self) -> LedgerFault | None:
        if self._follower.is_catching_up:
            return None  # The entries that are still missing may contain the upgrade.
        return pending_upgrade(self._paths, self._state_machine.effective_policy.catalogue)

    def _ledger_notices(self) -> list[str]:
        fault = self._ledger_fault()
        return [] if fault is None else [fault.notice]

    def _edited(self) -> list[str]:
        """Return a UI notice if the settings for controlling a service were edited but not yet applied."""
        names = services_with_unapplied_bindings(self._state_machine.manifest, self._settings)
        if not names:
            return []
        why = "the commands in the settings differ from the applied ones, so no fixes run there"
        return [f"{', '.join(names)}: {why}; to apply them, run {COMMAND} fleet set FILE"]

    def _metrics(self) -> Iterable[EngineMetric]:
        yield from process_metrics()
        swarm = self._shown.swarm
        if swarm is not None:
            yield EngineMetric("ready", swarm.ready, "Whether a quorum of agents is healthy.")
            yield EngineMetric("view", swarm.view, "View that f+1 agents are in.")
            yield EngineMetric("executed", swarm.executed, "Sequence number of the newest batch.")
            yield EngineMetric("frozen", swarm.frozen, "Whether all automation is frozen.")
            yield EngineMetric(
                "bus_dropped_total", swarm.bus_dropped, "Messages dropped on the bus.", "counter"
            )
            yield EngineMetric(
                "trace_dropped_total", swarm.trace_dropped, "Trace events dropped.", "counter"
            )
        yield EngineMetric(
            "incidents_open",
            len(list(self._state_machine.open_incidents)),
            "Number of open incidents.",
        )

    # --- AWS --------------------------------------------------------------------------------------

    def _start_aws_exports(self, tasks: asyncio.TaskGroup) -> None:
        """Start the tasks that export to AWS.

        These are the ledger's DynamoDB copy and the event publisher, if configured, and the metrics
        publisher if the engine runs on AWS.
        """
        settings = self._settings
        export_config = settings is not None and (settings.mirror or settings.events)
        if settings is None or not (export_config or "IC_ENVIRONMENT" in os.environ):
            return
        # boto3 takes half a second to import.
        from engine.consensus.ledger.dynamodb import DynamoDbMirror
        from engine.consensus.ledger.event_publisher import LedgerEventPublisher
        from engine.core.aws.clients import client
        from engine.core.aws.metrics_publisher import MetricsPublisher, aws_environment_from

        rng = random.Random()
        if (home := aws_environment_from(os.environ)) is not None:
            attributes = partial(self._heartbeat_attributes, self._deployed_settings())
            publisher = MetricsPublisher(
                home, client, self._has_quorum, self._clock, rng, attributes
            )
            tasks.create_task(publisher.run())
        if settings.mirror is not None:
            table = settings.mirror.table
            mirror = DynamoDbMirror(client("dynamodb"), table, self._store, self._clock, rng)
            tasks.create_task(self._mirror(mirror))
        if settings.events is not None:
            stream, bus = settings.events.stream, settings.events.bus
            cursor = self._paths.engine / "events.cursor"
            event_publisher = LedgerEventPublisher(
                stream, bus, client, self._store, cursor, self._clock, rng
            )
            tasks.create_task(event_publisher.run())

    def _has_impact_or_maintenance(self) -> bool:
        """Check whether an open incident is affecting users, or a maintenance window is active."""
        shown = (self._shown.incident, *self._shown.beside.values())
        hurts = any(it is not None and it.hurts_users and not it.closed_ms for it in shown)
        return hurts or bool(self._state_machine.planned)

    def _has_quorum(self) -> bool | None:
        return None if self._shown.swarm is None else self._shown.swarm.ready

    def _deployed_settings(self) -> tuple[EngineSettings, Manifest, Rules] | None:
        try:
            return read_settings(
                Path(self._paths.settings_origin.read_text(encoding="utf-8").strip())
            )
        except (OSError, Malformed) as error:
            log.warning("settings_unreadable", why=str(error))
            return None

    def _heartbeat_attributes(
        self, deployed: tuple[EngineSettings, Manifest, Rules] | None
    ) -> Mapping[str, str]:
        if deployed is None:
            return self._known_by()
        report = deployment_report(
            self._settings or deployed[0],
            lambda it: self._window.knows_status(it, self._clock.unix_ms()),
            self._findings.reports.values(),
            self._informer.reply,
            pending_changes(deployed, self._state_machine.manifest, self._state_machine.rules),
            has_quorum=bool(self._has_quorum()),
        )
        return {**self._known_by(), REPORT: msgspec.json.encode(report).decode()}

    def _known_by(self) -> Mapping[str, str]:
        """Return the cluster ID and TLS certificate by which remote clients identify this engine.

        The result is empty if remote access is disabled.
        """
        from engine.core.aws.metrics_publisher import CERTIFICATE, CLUSTER

        if not read_remote_listener_status(self._paths).url:
            return {}
        try:
            file = self._listen.certificate or own_certificate(self._paths.secrets)[0]
            certificate = first_certificate(read_pem(file))
        except (OSError, Malformed) as error:
            log.warning("certificate_not_sent", why=str(error))
            return {}
        return {CLUSTER: self._state_machine.genesis.cluster.hex(), CERTIFICATE: certificate}

    async def _mirror(self, mirror: DynamoDbMirror) -> None:
        try:
            await mirror.run()
        except MirrorDiverged as error:
            # The swarm continues without its mirror, but a person must investigate.
            log.error("mirror_diverged", why=str(error))
            self._warnings.append(f"ledger mirroring has stopped: {error}")

    # --- Notifications ----------------------------------------------------------------------------

    async def _update_notifier(self) -> None:
        """Keep sending the open incidents and the swarm's health to the notifier, which decides whom to page."""
        kept = read_incident_details(self._paths.state_history)
        impact_tracker = ImpactTracker(
            {key: it.user_impact for key, it in kept.items() if it.user_impact is not None}
        )
        crashes = RepeatedCrashes()
        upgrade_due_ns = self._clock.monotonic_ns() + PAGE_AFTER_MS * 1_000_000
        while True:
            if self._projection.timelines.awaits_times(self._clock.unix_ms()):
                await asyncio.sleep(SHOW_EVERY_S)
                continue
            impact_tracker.see(self._shown, [it.key for it in self._state_machine.open_incidents])
            self._findings.update(self._clock.unix_ms())
            impact_tracker.findings, impact_tracker.measured = (
                self._findings.notified,
                self._measured,
            )
            impact_tracker.proposal_texts = self._proposals.texts
            impact_tracker.evidence = self._evidence.blocked_workers
            self._projection.findings = self._findings.worst
            warnings = active_warnings(
                self._state_machine, self._window, self._findings.newest, self._clock.unix_ms()
            )
            impact_tracker.change_history = self._change_views.history(self._clock.unix_ms())
            warnings += self._change_views.warnings(
                impact_tracker.change_history, self._clock.unix_ms()
            )
            warnings += workload_warnings(
                self._state_machine, self._window, self._projection.resources, self._clock.unix_ms()
            )
            warnings += crashes.warnings(
                self._state_machine, self._window, self._projection.resources, self._clock.unix_ms()
            )
            mutes = self._screen.update_mutes(
                warnings, self._findings.newest, self._clock.unix_ms()
            )
            cleared = cleared_ids(self._state_machine, self._window, self._clock.unix_ms())
            self._projection.warnings = warning_rows(warnings, cleared)
            situation = situation_of(
                self._replay,
                self._window,
                self._projection.timelines.opened_ms,
                self._projection.resources,
                self._clock.unix_ms(),
                self._projection.timelines,
                impact_tracker,
            )
            self._change_views.summaries = impact_tracker.last_summaries
            self._screen.take_summaries(impact_tracker)
            impact_tracker.commits = self._commits.of(impact_tracker.last_summaries.values())
            self._state_history.keep_beside(impact_tracker.beside)
            swarm, directory = self._shown.swarm, self._directory
            ready = swarm is not None and swarm.ready
            now_ms, settings = self._clock.unix_ms(), self._settings
            local = on_this_machine(settings.resources) if settings else {}
            upgrade = self._pending_upgrade()
            ledger, ledger_remedy = (
                self._follower.fault
                or (upgrade if self._clock.monotonic_ns() >= upgrade_due_ns else None)
                or moved_ledger_fault(self._paths.engine_ledger, now_ms / 1_000)
                or ("", "")
            )
            await self._informer.send_status(
                replace(
                    self._nodes.notified(
                        self._incident_logs.in_situation(mutes.in_situation(situation))
                    ),
                    ready=ready,
                    disk=directory.problem,
                    make_room=directory.remedy,
                    ledger=ledger,
                    ledger_remedy=ledger_remedy,
                    entries_missing=not self._follower.is_complete,
                    awaits_upgrade=upgrade is not None,
                    is_catching_up=self._follower.is_catching_up,
                    away=unexplained(
                        self._report_intake.silent(), self._state_machine, self._clock.unix_ms()
                    ),
                    warnings=mutes.in_warnings(warnings),
                    failing_checks=self._window.checks.failing_checks(),
                    fleet_notices=self._fleet_notices.recent(self._clock.unix_ms()),
                    services=watched_services(self._shown, self._window, local, now_ms),
                )
            )
            await self._wait_for_tick(self._notifying, POLL_INTERVAL_S)
