"""The process of one agent: its key, consensus replica, telemetry and planner."""

import asyncio
from collections import deque
from collections.abc import Callable, Collection, Sequence
from functools import partial
from pathlib import Path

import msgspec
import structlog

from engine.agents.planning.detecting_window import create_window
from engine.agents.planning.planner import AgentPlanner
from engine.agents.planning.planning_schedule import (
    ATTENTION_MS,
    PlanningSchedule,
    overload_pause_ms,
)
from engine.agents.planning.records.accusations import Accusations
from engine.agents.planning.records.observation_recorder import ObservationRecorder
from engine.agents.planning.stopwatch import Now
from engine.agents.planning.vote.statement_log import StatementFile
from engine.agents.recording.inputs import EntryApplied, RawRecord, TelemetryReset
from engine.agents.recording.journal import DIRECTORY as JOURNAL_DIRECTORY
from engine.agents.recording.journal import InputJournal
from engine.agents.recording.repeated_maps import RepeatedMaps
from engine.agents.symptoms.probe_evidence import (
    incident_probe_targets,
    latest_probe_results,
    starting_services,
    suspected_probe_targets,
)
from engine.config.loader import EngineSettings, settings_of
from engine.config.reload import watch_settings
from engine.consensus.bus.nats import connect_to_bus, create_and_publish_bus_key
from engine.consensus.client import Submitter
from engine.consensus.cluster.bootstrap import (
    check_key,
    publish_key_for_bootstrap,
    wait_for_genesis,
    wait_s,
)
from engine.consensus.cluster.catalogues import RELEASED
from engine.consensus.cluster.epoch_config import amendments_of
from engine.consensus.cluster.genesis import Genesis
from engine.consensus.cluster.policy import Rules
from engine.consensus.evidence import ByzantineEvidence
from engine.consensus.ledger.byzantine_evidence import make_evidence_checker
from engine.consensus.ledger.epoch_file import read_epoch_configs
from engine.consensus.ledger.integrity import move_aside_if_damaged
from engine.consensus.ledger.replay import Replay
from engine.consensus.ledger.snapshot_keeper import SnapshotKeeper, start_ledger_from_snapshot
from engine.consensus.ledger.sqlite import SqliteLedger
from engine.consensus.runtime import ApplicationState, ReplicaRuntime
from engine.consensus.state_machine import IncidentStateMachine, IncidentStatus
from engine.core.clock import Clock, SystemClock
from engine.core.codec import encode
from engine.core.interfaces import Bus
from engine.core.io.reserved_space import LOG_RESERVE_BYTES, WAL_RESERVE_BYTES
from engine.core.io.shared_files import inbox_path, own_exchange
from engine.core.io.sqlite_files import DAMAGED_SUFFIX
from engine.core.paths import DataPaths
from engine.core.process.cpu_wait import waited_ms
from engine.core.process.disk_space import DiskSpaceGuard, keep_space_reserved
from engine.core.process.garbage_collection import reduce_gc_frequency
from engine.core.process.instance_lock import acquire_instance_lock
from engine.core.process.logging_setup import log_to_stderr
from engine.core.process.scheduler import Scheduler, current_scheduler, next_tick
from engine.core.process.until import run_until_event
from engine.core.process.wall_clock import watch_wall_clock
from engine.core.signing import Ed25519Signer, Ed25519Verifier, Signer
from engine.core.types import (
    AgentCatalogueSupport,
    AgentId,
    AgentProbeReport,
    AuthorId,
    EquivocationProven,
    LedgerEntry,
    Operation,
    TraceEvent,
    Vitals,
)
from engine.observe.fleet.manifest import Manifest
from engine.observe.telemetry.cadence import UNDECLARED
from engine.observe.telemetry.samples import ChangesObservation, ChecksObservation, Observation
from engine.observe.telemetry.sliding_window import SlidingWindow
from engine.remediation.actuator.authorization import ActionRequest
from engine.server.agent.agent_successor import wait_for_takeover
from engine.server.nodes.report_intake import ReportIntake
from engine.server.nodes.reports import without_moved
from engine.server.telemetry.demo_telemetry import collect_demo

PLAN_INTERVAL_S = 0.25
"""Interval between planner steps while the ledger is idle. A new entry triggers a step at once."""
ACTIVE_MARGIN_S = 2.0
"""How long the process stays active after the planner's schedule has ceased to be busy."""
REMIND_EVERY_S = 1.0
"""Interval for resending a request on which the actuator has not reported."""
IDLE_REMIND_EVERY_S = 60.0
"""An idle agent has no open incident, and so no request."""
REPORT_EVERY_S = 1.0
INBOX_DELAY_S = 1.0
"""Time that the engine gets to copy the tokens of new settings to an isolated agent."""
STATUS_REPEAT_MS = 5_000
"""Interval for republishing unchanged status: supported ledger formats and probe results."""
TRACE_EVERY_S = 0.25
MAX_TRACE = 512
"""Maximum number of queued trace events. The oldest are dropped and counted."""
MAX_ARCHIVES = 512
"""Half a million entries, about 225 MB. The engine keeps the full history."""
MAX_PENDING_SUBMISSIONS = 64
"""Maximum number of submissions that are waiting to be ordered."""

log = structlog.get_logger()


class Agent:
    """One agent, which connects its replica, telemetry, planner and storage."""

    def __init__(
        self,
        agent: AgentId,
        signer: Ed25519Signer,
        epoch_config: tuple[Genesis, Rules, Manifest],
        paths: DataPaths,
        bus: Bus,
        clock: Clock,
        key_version: int = 0,
    ) -> None:
        """Open the agent's files and replay its ledger."""
        genesis, rules, manifest = epoch_config
        verifier = Ed25519Verifier()
        directory = paths.successor(agent, key_version)
        self._directory = directory
        self._public_key = signer.public_key
        self._id = agent
        self._paths = paths
        self._is_on_node = paths.node_membership.exists()
        self._bus = bus
        self._clock = clock
        self._trace: deque[TraceEvent] = deque(maxlen=MAX_TRACE)
        self._trace_dropped = 0
        self._awake = asyncio.Event()
        self._has_new_entry = asyncio.Event()
        self._another_fleet = asyncio.Event()
        self._pending_submissions: set[asyncio.Task[int]] = set()
        move_aside_if_damaged(directory / "ledger.sqlite")
        has_run_before = bool(key_version) or (directory / f"ledger{DAMAGED_SUFFIX}").exists()
        self._store = SqliteLedger(directory / "ledger.sqlite", genesis)
        # Use the engine's snapshot if this agent lost its ledger. At bootstrap there is none yet.
        start_ledger_from_snapshot(
            inbox_path(own_exchange(), paths.engine_ledger),
            self._store,
            read_epoch_configs(paths.epoch_configs, genesis, verifier),
        )
        self._state_machine = IncidentStateMachine(
            genesis, rules, manifest, verifier, make_evidence_checker(verifier)
        )
        self._replay = Replay(self._state_machine)
        self._snapshots = SnapshotKeeper(self._replay, self._store, archives=MAX_ARCHIVES)
        for entry in self._store.read_all(self._snapshots.start()):
            self._replay.apply(entry)
            self._snapshots.on_applied(entry.sequence_number)
        self._snapshots.settle()
        self._accusations = Accusations(self._replay)
        self._settings = settings_of(paths, self._state_machine.manifest)
        self._maps = RepeatedMaps()
        self._journal = InputJournal(directory / JOURNAL_DIRECTORY)
        self._window = self._new_window()
        self._spoken = StatementFile(directory / "spoken")
        self._planner = AgentPlanner(agent, signer, self._state_machine, self._window, self._spoken)
        self._schedule = PlanningSchedule()
        self._recorder = ObservationRecorder(agent, self._state_machine)
        self._has_caught_up = False
        """Whether the agent has fetched the entries that were ordered before this process started."""
        self._runtime = ReplicaRuntime.open(
            agent=agent,
            genesis=genesis,
            signer=signer,
            verifier=verifier,
            bus=bus,
            store=self._store,
            votes=directory / "votes",
            clock=clock,
            on_trace=self._traced,
            on_evidence=self._accuse,
            application_state=ApplicationState(
                self._executed,
                self._state_machine.proven,
                self._replay.clients(),
                self._replay.epochs.kept(),
            ),
            on_execute=self._stored,
            # A successor's vote log is created before its key. Without the log, the key is invalid.
            may_begin=False if has_run_before else None,
        )
        self._submitter = Submitter(
            bus,
            signer,
            agent,
            self._replay.epochs.epoch_config,
            verifier,
            clock,
            after=self._replay.newest_counter(agent),
        )
        self._report_intake = ReportIntake(
            lambda: (self._state_machine.genesis, self._state_machine.manifest),
            *(verifier, clock, self._see, self._remember),
            listener=agent,
        )
        self._runtime.accept_authors(self._state_machine.genesis.author_keys())
        self._keys = self._state_machine.genesis.agent_keys()
        self._agent_index = [member.id for member in genesis.agents].index(agent)
        self._n = genesis.n

    @property
    def _scheduler(self) -> Scheduler:
        return current_scheduler()

    async def run(self) -> None:
        """Run the agent until cancelled."""
        if self._settings is not None:  # The demo's sources deliver every second.
            self._scheduler.allow_idle()
        try:
            async with asyncio.TaskGroup() as tasks:
                for name, work in {
                    "replica": self._runtime.run(),
                    "submitter": self._submitter.run(),
                    "relay": self._mirror_sockets(),
                    "senses": self._collect_telemetry(),
                    "mind": self._think(),
                    "orders": self._remind_actuator(),
                    "vitals": self._report(),
                    "trace": self._send_trace(),
                    "wall clock": watch_wall_clock(self._clock, self._restart_telemetry),
                    "settings": watch_settings(
                        *(self._paths, lambda: self._settings, self._another_fleet),
                        lambda: self._state_machine.manifest,
                    ),
                }.items():
                    tasks.create_task(work, name=name)
                if self._settings is not None:
                    tasks.create_task(
                        keep_space_reserved(_reserves(self._directory)), name="reserve"
                    )
        finally:
            self._spoken.close()
            self._store.close()

    # --- Ledger -----------------------------------------------------------------------------------

    def _executed(self, entry: LedgerEntry) -> Collection[AgentId]:
        """Apply the next ledger entry to the agent's state, and return the agents proven to be faulty.

        The entry is committed, but may not be on disk yet.
        """
        epoch, fleet = self._state_machine.genesis.epoch, self._state_machine.manifest
        events = self._replay.apply(entry)
        self._journal.add(self._clock.unix_ms(), EntryApplied(entry.sequence_number))
        is_live = self._has_caught_up and not self._awaits_upgrade
        self._recorder.record_entry(entry.sequence_number, events, self._now(), is_live=is_live)
        self._snapshots.on_applied(entry.sequence_number)
        if self._state_machine.genesis.epoch != epoch:
            self._enter_epoch(self._state_machine.genesis)
        if self._state_machine.manifest != fleet:
            self._window.follow(self._state_machine.manifest)
            self._schedule.forget_statuses()
            if self._state_machine.manifest.watched != fleet.watched:
                self._another_fleet.set()
        self._schedule.wake(self._now().monotonic_ms)
        self._scheduler.keep_active(ACTIVE_MARGIN_S)
        self._awake.set()
        return self._state_machine.proven

    def _stored(self, _entry: LedgerEntry) -> None:
        """Save any state snapshot that a quorum has signed, now that the ledger entry is on disk."""
        self._snapshots.settle()
        self._has_new_entry.set()

    def _enter_epoch(self, epoch_config: Genesis) -> None:
        """Switch to the members and keys in ``epoch_config``, the configuration of a new epoch."""
        self._submitter.speak_in(epoch_config)
        self._runtime.accept_authors(epoch_config.author_keys())
        self._accusations.begin_epoch()
        self._keys = epoch_config.agent_keys()
        log.info("epoch_begins", epoch=epoch_config.epoch, in_office=self._in_office)

    @property
    def _in_office(self) -> bool:
        """Whether this process has the agent's current key. If not, its messages are ignored."""
        return self._keys[self._id] == self._public_key

    @property
    def _awaits_upgrade(self) -> bool:
        """Whether the ledger has an older format. The agent then orders entries, but submits nothing."""
        return self._state_machine.effective_policy.catalogue.is_outdated

    def _accuse(self, evidence: ByzantineEvidence) -> None:
        """Queue proof that another agent signed conflicting messages, for submission to the ledger.

        Going through the ledger makes all agents quarantine that agent at the same entry.
        """
        if not evidence.is_orderable:
            # Drop it, so that it does not displace a shorter proof that may still arrive.
            log.warning("evidence_too_long", culprit=evidence.culprit, kind=evidence.kind)
            return
        self._accusations.bring(
            EquivocationProven(evidence.culprit, evidence.kind, evidence.first, evidence.second)
        )
        self._awake.set()

    def _submit_accusations(self) -> None:
        """Submit the queued proofs of other agents' misbehaviour, retrying until the ledger has them."""
        for charge in self._accusations.due():
            task = self._submit([charge])
            if task is not None:
                self._accusations.mark_submitted(charge)
                task.add_done_callback(partial(self._pressed, charge))

    def _pressed(self, charge: EquivocationProven, _task: asyncio.Task[int]) -> None:
        self._accusations.ordered(charge)

    def _traced(self, event: TraceEvent) -> None:
        if len(self._trace) == MAX_TRACE:
            self._trace_dropped += 1
        self._trace.append(event)

    # --- Telemetry and planning -------------------------------------------------------------------

    async def _mirror_sockets(self) -> None:
        # Import lazily: a restarted agent must rejoin the consensus quickly.
        from engine.server.delivery.socket_relay import mirror_sockets

        await mirror_sockets(self._paths, self._bus, self._id, self._state_machine.genesis.actuator)

    async def _collect_telemetry(self) -> None:
        """Collect this agent's telemetry, and restart the collection when the fleet changes."""
        await self._report_intake.listen(self._bus)
        while True:
            if self._settings is not None:
                self._planner.mutes.known_problems = self._settings.known_problems
                self._planner.mutes.probe_host = self._settings.probe_host
            await run_until_event(self._another_fleet, self._collect())
            if self._paths.is_isolated:
                await asyncio.sleep(INBOX_DELAY_S)
            self._settings = settings_of(self._paths, self._state_machine.manifest)
            if self._settings is not None:
                self._window.alerts_last_ms = self._settings.alerts.last_ms
                self._journal.keep = self._settings.recording.keep

    def _restart_telemetry(self) -> None:
        """Discard the telemetry after a wall-clock jump and restart all sources."""
        self._window.reset(self._new_window())
        self._another_fleet.set()

    def _new_window(self) -> SlidingWindow:
        """Return an empty sliding window for the agent's recent telemetry."""
        is_demo = self._settings is None
        window = create_window(
            self._state_machine.manifest, cadence=UNDECLARED, is_rehearsal=is_demo
        )
        if self._settings is not None:
            window.alerts_last_ms = self._settings.alerts.last_ms
            self._journal.keep = self._settings.recording.keep
        self._journal.add(self._clock.unix_ms(), TelemetryReset())
        return window

    async def _collect(self) -> None:
        """Collect telemetry until cancelled. Each agent polls at a different point in the polling period."""
        # Import lazily: a restarted agent must rejoin the consensus quickly.
        from engine.remediation.resources.bindings import in_cloud
        from engine.server.agent.target_reads import read_targets
        from engine.server.telemetry.live_telemetry import LiveTelemetrySources

        def sources_for(settings: EngineSettings) -> LiveTelemetrySources:
            return LiveTelemetrySources(
                settings,
                self._paths,
                self._agent_index,
                self._id,
                self._see_here,
                self._clock,
                manifest=self._state_machine.manifest,
                remember=self._remember,
                in_question=self._in_question,
                agents=self._n,
                answered=self._directory / "answered",
                suspected=lambda: suspected_probe_targets(
                    self._state_machine.open_incidents, self._window, self._clock.unix_ms()
                ),
            )

        if self._settings is not None:
            targets = in_cloud(self._settings.resources)
            reading = asyncio.create_task(
                read_targets(
                    targets,
                    lambda it: self._window.targets.due(it),
                    self._see,
                    self._clock,
                    self._n,
                )
            )
            try:
                await sources_for(self._settings).run()
            finally:
                reading.cancel()
        else:
            await collect_demo(self._paths, sources_for, self._window, self._clock)

    def _see_here(self, seen: Observation) -> None:
        """Add an observation from this agent's own machine to its sliding window of recent telemetry."""
        node = amendments_of(self._state_machine.genesis).nodes.get(self._id, "")
        # Away from the engine's host, these arrive again in signed reports, with their node's name.
        # An unnamed copy would pass for the engine's, and overwrite its request totals.
        if (node or self._is_on_node) and isinstance(seen, ChecksObservation | ChangesObservation):
            return
        self._see(without_moved(seen, self._state_machine.manifest, node))

    def _see(self, seen: Observation) -> None:
        now = self._now()
        self._journal.add(now.unix_ms, self._maps.without_repeat(seen))
        self._window.add(seen)
        self._schedule.see(seen, now.monotonic_ms)
        if self._schedule.is_busy(now.monotonic_ms):
            self._scheduler.keep_active(ACTIVE_MARGIN_S)
        elif self._schedule.has_news and self._scheduler.is_idle:
            self._scheduler.call_at_tick(PLAN_INTERVAL_S, self._awake.set)

    def _remember(self, record: RawRecord) -> None:
        self._journal.add(self._clock.unix_ms(), record)
        self._window.remember(record)

    def _in_question(self) -> frozenset[str]:
        named = incident_probe_targets(
            self._state_machine.open_incidents, self._state_machine.manifest
        )
        return named | starting_services(self._window, self._clock.unix_ms())

    async def _think(self) -> None:
        while True:
            idle_s = self._schedule.interval_ms(self._now().monotonic_ms) / 1_000
            await self._scheduler.wait(self._awake, PLAN_INTERVAL_S, idle_s)
            await asyncio.sleep(0)  # The intake of telemetry on the same tick goes first.
            self._has_caught_up |= self._runtime.ready
            if not self._in_office or not self._runtime.remembers or self._awaits_upgrade:
                continue
            now = self._now()
            self._submit_accusations()
            if self._state_machine.open_incidents:
                self._schedule.wake(now.monotonic_ms, ATTENTION_MS)
                self._scheduler.keep_active()
            elif self._schedule.is_busy(now.monotonic_ms):
                self._scheduler.keep_active(ACTIVE_MARGIN_S)
            if not self._schedule.take_turn(now.monotonic_ms):
                continue
            waited_before_ms = waited_ms()
            self._sum_up()
            self._recorder.record_probes(
                latest_probe_results(self._id, self._window, now.unix_ms), now
            )
            for operation in self._planner.step(now):
                self._recorder.record_submission(operation, now)
                self._submit([operation])
            if observations := self._recorder.due(now):
                self._submit(observations)
            if delay_ms := overload_pause_ms(waited_ms() - waited_before_ms):
                await asyncio.sleep(delay_ms / 1_000)

    def _now(self) -> Now:
        return Now(self._clock.unix_ms(), self._clock.monotonic_ns() // 1_000_000)

    def _sum_up(self) -> None:
        """Submit a hash of this agent's state when one is due, so that a quorum can sign a state snapshot."""
        summed = self._snapshots.due(self._id)
        if summed is not None and self._submit([summed]) is not None:
            self._snapshots.mark_submitted(summed)

    def _submit(self, operations: Sequence[Operation]) -> asyncio.Task[int] | None:
        if len(self._pending_submissions) >= MAX_PENDING_SUBMISSIONS:
            log.error("too_much_to_say", dropped=len(operations))
            return None
        task = asyncio.create_task(self._submitter.submit(operations))
        self._pending_submissions.add(task)
        task.add_done_callback(self._pending_submissions.discard)
        return task

    # --- Output to the actuator and the UI --------------------------------------------------------

    async def _remind_actuator(self) -> None:
        """Keep sending each quorum-signed fix to the actuator until the actuator reports its outcome."""
        while True:
            for incident in self._state_machine.open_incidents:
                attempt = incident.acting_attempt
                certificate = attempt.certificate
                if certificate is None:
                    continue
                orders: tuple[bytes, ...] = ()
                if incident.status is IncidentStatus.UNDOING:
                    orders = tuple(attempt.undo_orders.values())
                elif incident.status is not IncidentStatus.CERTIFIED:
                    continue
                proof = self._state_machine.signed_approvals.get(
                    certificate.body.approval, msgspec.UNSET
                )
                cleared = tuple(self._state_machine.clearances.get(incident.key, {}).values())
                request = ActionRequest(certificate, orders, proof, cleared or msgspec.UNSET)
                await self._bus.publish(f"certificate.{self._id}", encode(request))
            await self._scheduler.wait(self._has_new_entry, REMIND_EVERY_S, IDLE_REMIND_EVERY_S)

    async def _report(self) -> None:
        reported_ms = 0
        reported_probes: tuple[AgentProbeReport, ...] = ()
        # Stop once replaced, because the successor publishes under the same agent name.
        while self._in_office:
            now_ms = self._clock.unix_ms()
            self._journal.flush(now_ms, [it.key for it in self._state_machine.open_incidents])
            age_ms = self._window.links_age_ms(now_ms)
            # A node is upgraded before its engine, whose release may not know why this agent is silent.
            is_suspended = self._is_on_node and self._awaits_upgrade
            vitals = Vitals(
                agent=self._id,
                view=self._runtime.view,
                executed=self._runtime.executed,
                phase=self._runtime.phase,
                window_age_ms=-1 if age_ms is None else age_ms,
                trace_dropped=self._trace_dropped,
                bus_dropped=self._bus.dropped,
                ready=not self._window.is_stale(now_ms)
                and self._runtime.ready
                and not is_suspended,
            )
            await self._bus.publish(f"status.{self._id}", encode(vitals))
            is_due = now_ms - reported_ms >= STATUS_REPEAT_MS
            if is_due:
                reported_ms = now_ms
                supported = AgentCatalogueSupport(self._id, tuple(it.digest for it in RELEASED))
                await self._bus.publish(f"status.{self._id}", encode(supported))
            as_user = latest_probe_results(self._id, self._window, now_ms)
            if is_due or as_user != reported_probes:
                reported_probes = as_user
                for it in as_user:
                    await self._bus.publish(f"status.{self._id}", encode(it))
            await next_tick(REPORT_EVERY_S)

    async def _send_trace(self) -> None:
        while True:
            await next_tick(TRACE_EVERY_S)
            if self._trace:
                events = tuple(self._trace)
                self._trace.clear()
                await self._bus.publish(f"trace.{self._id}", encode(events))


def _reserves(directory: Path) -> dict[Path, int]:
    """Return the files to which an agent writes before it votes, each with the space to reserve."""
    logs = dict.fromkeys((directory / "votes", directory / "spoken"), LOG_RESERVE_BYTES)
    return {directory / "ledger.sqlite-wal": WAL_RESERVE_BYTES, **logs}


BusWrapper = Callable[[Bus, Signer, Genesis], Bus]


def _unwrapped_bus(bus: Bus, _signer: Signer, _genesis: Genesis) -> Bus:
    return bus


async def run_agent(
    paths: DataPaths,
    agent: AgentId,
    wrap: BusWrapper = _unwrapped_bus,
    *,
    key_version: int = 0,
    servers: Sequence[str] = (),
) -> None:
    """Run ``agent`` with the data directory ``paths`` until cancelled.

    ``wrap`` can wrap the agent's message bus to record messages or inject faults. ``key_version`` is
    0 for the original agent and N for its Nth replacement, which first waits until its key takes
    effect. The agent uses the bus at ``servers``, or the engine's own bus if none are given.

    Raises:
        Malformed: A file in the data directory is invalid or does not match the genesis.
        KeyFileError: This agent's key cannot be used.
    """
    log_to_stderr(agent)
    directory = paths.successor(agent, key_version)
    if paths.is_isolated:
        # The engine must not be able to make an agent vote twice by starting it twice.
        await acquire_instance_lock(directory, agent, wait_s(paths))
    if key_version:
        await wait_for_takeover(paths, agent, key_version)
    paths.make_private(directory)
    if paths.apart is not None:
        paths.make_private(paths.secrets)
        # If a service manager replaces this process, the previous one may still be running.
        await acquire_instance_lock(directory, agent, wait_s(paths))
    await DiskSpaceGuard(directory).appears()
    signer = Ed25519Signer.load_or_create(directory / "key")
    if not key_version:
        await publish_key_for_bootstrap(paths, AuthorId(agent), signer)
    found = await wait_for_genesis(paths)
    if not key_version:
        check_key(found[0], AuthorId(agent), signer, directory / "key")
    if servers:
        create_and_publish_bus_key(paths, agent)
    bus = await connect_to_bus(paths, agent, servers)
    try:
        wrapped = wrap(bus, signer, found[0])
        begun = Agent(agent, signer, found, paths, wrapped, SystemClock(), key_version)
        reduce_gc_frequency()
        await begun.run()
    finally:
        await bus.close()
