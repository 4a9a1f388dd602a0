"""Fills the engine's change log from the machines' reports and diffs, and from the ledger."""

import asyncio
import sqlite3
from collections import deque
from collections.abc import Callable, Iterable, Sequence
from contextlib import suppress
from functools import partial
from pathlib import Path

import msgspec
import structlog

from engine.config.loader import EngineSettings
from engine.consensus.cluster.epoch_config import amendments_of
from engine.consensus.state_machine import IncidentStateMachine, StateEvent
from engine.consensus.state_machine.service_changes import updated_changes
from engine.consensus.state_machine.state import AgreedChange
from engine.core.clock import Clock
from engine.core.codec import Malformed, encode
from engine.core.interfaces import Bus
from engine.core.redaction import redact_configuration
from engine.core.types import (
    AuthorId,
    ChangeInitiator,
    ChangeKind,
    ChangeObserved,
    ChangeVerdict,
    Digest,
    OutcomeKind,
    RollBack,
    ServiceName,
    StepExecuted,
    UndoStepExecuted,
)
from engine.observe.changes.diffs import MAX_NAME_CHARS
from engine.observe.changes.history import NO_STATE
from engine.observe.changes.machine.subjects import HOST
from engine.observe.changes.masking import mask_label
from engine.observe.changes.model import Change, ChangeReport, JudgedChange
from engine.observe.changes.rollbacks import changes_of_rollback
from engine.observe.changes.settings import ChangesConfig
from engine.observe.changes.status_releases import status_releases
from engine.observe.changes.store.change_log import (
    ChangeCoverage,
    ChangeLog,
    open_change_log,
    read_changes,
    read_coverage,
)
from engine.observe.changes.tracker import object_ref
from engine.observe.changes.verdicts.ids import Reason, has_worked
from engine.observe.checks.acceptance import ACCEPTED, Acceptance
from engine.observe.fleet.manifest import FleetStatus, ReleaseChange
from engine.observe.telemetry.change_reports import ChangeReports
from engine.observe.telemetry.promql.releases import ImageRelease
from engine.observe.telemetry.samples import ChangesObservation, Observation, StatusObservation
from engine.remediation.resources.bindings import on_this_machine
from engine.server.delivery.change_delivery import (
    ENGINE_SUBJECT,
    Acceptances,
    AnnouncedChange,
    BatchReceipt,
    HealthyStates,
    batch_digest,
)
from engine.server.delivery.change_socket import records_changes

MAX_RECENT = 200
MAX_WAITING_WRITES = 4_096
"""The writes that wait for a full disk. Beyond that, the oldest are dropped."""
RETRY_INTERVAL_S = 2.0
IDLE_INTERVAL_S = 300.0
"""How often the healthy states are repeated for machines that were down."""
ANNOUNCE_FOR_MS = 60_000
MAX_ANNOUNCED = 64
OBSERVER_GRACE_MS = 30_000
"""How long an observer gets to report a release that the orchestrator's status already shows."""

log = structlog.get_logger()


class ChangeIntake:
    """The writer of the engine's change log, with the newest entries in memory."""

    def __init__(
        self,
        path: Path,
        state_machine: IncidentStateMachine,
        reports: Callable[[], ChangeReports],
        clock: Clock,
    ) -> None:
        """Use the change log at ``path``. ``reports`` returns the newest reports of all machines."""
        self._path, self._state_machine, self._reports, self._clock = (
            path,
            state_machine,
            reports,
            clock,
        )
        self._config = ChangesConfig()
        self._observed: frozenset[str] = frozenset()
        """The services on the engine's machine whose changes the actuator records."""
        self.recent: tuple[JudgedChange, ...] = ()
        """The newest entries of the change log, newest first. It is replaced only if it differs."""
        self.coverage = ChangeCoverage(0, ())
        self._log: ChangeLog | None = None
        self._writes: deque[Callable[[ChangeLog], None]] = deque(maxlen=MAX_WAITING_WRITES)
        self._wake = asyncio.Event()
        self._error = ""
        self._receipts: deque[Digest] = deque(maxlen=MAX_ANNOUNCED)
        self._announced: dict[Digest, Change] = {}
        self._last_reports: dict[str, ChangeReport] = {}
        self._releases: dict[str, tuple[ReleaseChange, ...]] = {}
        self._read()

    def configure(self, settings: EngineSettings | None) -> None:
        """Apply the instance's settings. The demo has none."""
        if settings is not None:
            self._config = settings.changes
            local = on_this_machine(settings.resources) if records_changes(settings) else {}
            self._observed = frozenset(local)

    def add(self, change: Change) -> None:
        """Store a change now, such as a declared change with its description."""
        self._write(lambda it: it.add(change))
        self.flush()

    def announce(
        self, service: str, kind: ChangeKind, name: str, summary: str, author: str
    ) -> Change:
        """Store a change that was reported to the engine, and have its service's machine report it to the agents."""
        now_ms, state = self._clock.unix_ms(), self._reports().state(service)
        current, node = state.current if state else NO_STATE, self._node_of(service)
        name = mask_label(name, redact_configuration, MAX_NAME_CHARS)
        record = ChangeObserved(
            *(ServiceName(service), kind, object_ref(kind, name, node), current, current, now_ms),
            has_migration=kind is ChangeKind.SCHEMA,
        )
        change = Change(
            record=record, name=name, summary=summary, author=author, loaded_ms=now_ms, node=node
        )
        if len(self._announced) < MAX_ANNOUNCED and self._has_recorder(service):
            self._announced[change.id] = change
            self._write(lambda it: it.add(change))
        else:
            self._write(partial(_add_unmeasured, change, now_ms))
        self.flush()
        return change

    def see(self, seen: Observation) -> None:
        """Store what is new in a machine's change report or in the status of services."""
        if isinstance(seen, ChangesObservation):
            self._see_report(seen.report)
        elif isinstance(seen, StatusObservation) and self._config.enabled:
            self._see_status(seen.status)

    def see_release(self, release: ImageRelease, at_ms: int) -> None:
        """Store a release that a Prometheus server shows, unless the service's machine records its changes."""
        if self._config.enabled and not self._has_recorder(release.service):
            tags = ((release.old, 0), (release.new, at_ms))
            for change in status_releases(release.service, tags, "", redact_configuration):
                self._write(partial(_add_unmeasured, change, at_ms))
            self.flush()

    def follow(self, events: Iterable[StateEvent], at_ms: int) -> None:
        """Store the changes, verdicts and reverts that a ledger entry has recorded at ``at_ms``."""
        events = tuple(events)
        for agreed in updated_changes(self._state_machine, events):
            self._write(partial(self._store_agreed, agreed, at_ms))
        if any(isinstance(it.operation, StepExecuted | UndoStepExecuted) for it in events):
            self._write(self._store_rollbacks)
        if self._acceptances():
            self._wake.set()

    async def run(self, bus: Bus) -> None:
        """Write the change log and exchange messages with the machines, until cancelled."""
        await bus.subscribe("changes.*", self._receive)
        # The engine may have started from a snapshot of the ledger, or with a new change log.
        for changes in self._state_machine.service_changes.values():
            for agreed in changes:
                self._write(partial(self._store_agreed, agreed, self._clock.unix_ms()))
        sent: dict[str, Digest] = {}
        accepted = frozenset[Acceptance]()
        while True:
            self._wake.clear()
            self.flush()
            while self._receipts and not self._writes:
                await bus.publish(ENGINE_SUBJECT, encode(BatchReceipt(self._receipts.popleft())))
            for change in self._unreported():
                await bus.publish(ENGINE_SUBJECT, encode(AnnouncedChange(change)))
            if (healthy := self._healthy_states()) != sent:
                await bus.publish(ENGINE_SUBJECT, encode(HealthyStates(sent := healthy)))
            # They are repeated while their mutes last, because a machine may miss a message.
            earlier, accepted = accepted, self._acceptances()
            if accepted or earlier:
                await bus.publish(ENGINE_SUBJECT, msgspec.msgpack.encode(Acceptances(accepted)))
            try:
                is_waiting = self._writes or self._announced or accepted
                async with asyncio.timeout(RETRY_INTERVAL_S if is_waiting else IDLE_INTERVAL_S):
                    await self._wake.wait()
            except TimeoutError:
                sent = {}

    def flush(self) -> None:
        """Carry out the waiting writes. If the disk is full, they keep waiting."""
        if not self._writes:
            return
        try:
            self._log = self._log or open_change_log(self._path)
            before = self._log.writes
            while self._writes:
                with suppress(sqlite3.DataError, OverflowError):  # A value from a faulty node.
                    self._writes[0](self._log)
                self._writes.popleft()
            self._error = ""
            if self._log.writes != before:
                self._log.prune(self._clock.unix_ms(), self._config.max_bytes)
                self._read()
                # A rollback's change may be reported after the result of its step.
                before = self._log.writes
                self._store_rollbacks(self._log)
                if self._log.writes != before:
                    self._read()
        except (sqlite3.Error, OSError) as error:
            if str(error) != self._error:
                log.warning("change_log_not_written", why=str(error))
            self._error = str(error)
            self.close()

    def close(self) -> None:
        """Close the change log. The next write opens it again."""
        if self._log is not None:
            self._log.close()
            self._log = None

    def _write(self, write: Callable[[ChangeLog], None]) -> None:
        self._writes.append(write)
        self._wake.set()

    def _read(self) -> None:
        with suppress(Malformed):
            recent = tuple(read_changes(self._path, limit=MAX_RECENT))
            self.recent = self.recent if recent == self.recent else recent
            self.coverage = read_coverage(self._path)

    def _receive(self, subject: str, raw: bytes) -> None:
        """Store a batch of changes, as far as they concern the services of its sender."""
        # The bus lets each sender publish only on its own subject.
        author = AuthorId(subject.partition(".")[2])
        node = amendments_of(self._state_machine.genesis).nodes.get(author, "")
        try:
            changes = msgspec.msgpack.decode(raw, type=list[Change])
        except (msgspec.DecodeError, UnicodeDecodeError, RecursionError) as error:
            log.warning("changes_refused", sender=author, why=str(error))
            return
        if self._error or not (node or author == "actuator"):
            return  # Without a receipt, the sender keeps the changes and sends them again.
        for change in changes:
            service = change.record.service
            if change.node == node and (service == HOST or self._node_of(service) == node):
                self._write(partial(self._store_reported, change))
        self._receipts.append(batch_digest(raw))
        self._wake.set()

    def _see_report(self, report: ChangeReport) -> None:
        before = self._last_reports.get(report.node)
        self._last_reports[report.node] = report
        if before is None or before.unreadable != report.unreadable:
            now_ms = self._clock.unix_ms()
            self._write(lambda it: it.set_unreadable(report.node, report.unreadable, now_ms))
        # The diffs follow over the bus. This copy also refills a change log that was lost.
        if before is None or before.changes != report.changes:
            for change in set(report.changes).difference(before.changes if before else ()):
                self._write(partial(self._store_reported, change))

    def _store_reported(self, change: Change, change_log: ChangeLog) -> None:
        """Store a machine's change. The ledger has neither a verdict nor an undo for those of the host."""
        change_log.add(change)
        record, restored = change.record, change.permissions
        if record.service != HOST:
            return
        verdict = ChangeVerdict.INCONCLUSIVE
        change_log.set_verdict(change.id, verdict, Reason.HOST_CHANGE.value, (), record.at_ms)
        if restored and isinstance(record, ChangeObserved) and record.by is ChangeInitiator.SWARM:
            for it in (entry.change for entry in self.recent):
                is_earlier = (it.node, it.name) == (
                    change.node,
                    change.name,
                ) and it.record.at_ms < record.at_ms
                if (
                    is_earlier
                    and it.permissions
                    and it.permissions.before.permissions == restored.after.access.permissions
                ):
                    change_log.set_reverted(it.id, record.at_ms)
                    break

    def _see_status(self, status: FleetStatus) -> None:
        fleet = self._state_machine.manifest
        self._releases = {name: it for name, it in self._releases.items() if fleet.spec(name)}
        for service in status.services:
            name, releases = service.name, service.changes
            known = self._releases.get(name, ())
            if len(releases) < 2 or releases == known or fleet.spec(name) is None:
                continue
            now_ms, state = self._clock.unix_ms(), self._reports().state(name)
            is_covered = state is not None and state.has_release
            is_recent = now_ms - releases[-1].live_since_ms < OBSERVER_GRACE_MS
            if (
                not is_covered
                and self._has_recorder(name)
                and (is_recent or not self._has_reported(name))
            ):
                continue
            self._releases[name] = releases
            if not is_covered:
                pairs = [(it.release, it.live_since_ms) for it in releases]
                for it in status_releases(name, pairs, self._node_of(name), redact_configuration):
                    self._write(partial(_add_unmeasured, it, now_ms))

    def _store_agreed(self, agreed: AgreedChange, at_ms: int, change_log: ChangeLog) -> None:
        record, reports = agreed.record, self._reports()
        name = record.object.name if isinstance(record, ChangeObserved) else record.name
        bare = Change(record=record, name=name, summary=f"{name} changed", loaded_ms=record.at_ms)
        change_log.add(bare, is_described=False)
        change_log.set_verdict(agreed.id, agreed.verdict, agreed.reason, agreed.figures, at_ms)
        change_log.set_reverted(agreed.id, at_ms if agreed.reverted_by else 0)
        cited = {it.about for it in agreed.figures}
        for readings in (it for report in reports.reports.values() for it in report.readings):
            if names := {key: it for key, it in readings.route_names.items() if key in cited}:
                change_log.name_routes(agreed.id, names)

    def _store_rollbacks(self, change_log: ChangeLog) -> None:
        """Mark the releases that the agents' rollbacks have made and undone."""
        for attempt in (
            it for each in self._state_machine.incidents.values() for it in each.attempts
        ):
            if (signed := attempt.certificate) is None:
                continue
            for step, action in enumerate(signed.plan.actions):
                if isinstance(action, RollBack) and attempt.outcomes.get(step) is OutcomeKind.DONE:
                    changes = (it.change for it in self.recent)
                    if found := changes_of_rollback(action, signed.body.not_after_ms, changes):
                        undone = None if attempt.is_undone else found.undone
                        change_log.set_rollback(found.made, undone.id if undone else None)

    def _unreported(self) -> Sequence[Change]:
        """Return the announced changes that their machines have not added to their reports yet."""
        now_ms, reported = self._clock.unix_ms(), self._reports().by_id
        for key, change in tuple(self._announced.items()):
            if key in reported:
                del self._announced[key]
            elif now_ms - change.record.at_ms > ANNOUNCE_FOR_MS:
                self._write(partial(_add_unmeasured, self._announced.pop(key), now_ms))
        return tuple(self._announced.values())

    def _acceptances(self) -> frozenset[Acceptance]:
        mutes = self._state_machine.mutes.items()
        return frozenset(Acceptance(key, it.entry) for key, it in mutes if it.reason == ACCEPTED)

    def _healthy_states(self) -> dict[str, Digest]:
        changes = (it for each in self._state_machine.service_changes.values() for it in each)
        records = (
            it.record
            for it in changes
            if has_worked(it.verdict, it.reason) and it.reverted_by is None
        )
        return {it.service: it.new for it in records if isinstance(it, ChangeObserved)}

    def _node_of(self, service: str) -> str:
        spec = self._state_machine.manifest.spec(ServiceName(service))
        return spec.node if spec is not None else ""

    def _has_recorder(self, service: str) -> bool:
        is_on_node = bool(self._node_of(service)) and self._has_reported(service)
        return service in self._observed or is_on_node or self._reports().state(service) is not None

    def _has_reported(self, service: str) -> bool:
        return self._node_of(service) in self._last_reports


def _add_unmeasured(change: Change, at_ms: int, change_log: ChangeLog) -> None:
    """Store a change that no agent will judge, so that nothing waits for its verdict."""
    change_log.add(change)
    change_log.set_verdict(
        change.id, ChangeVerdict.INCONCLUSIVE, Reason.NO_READINGS.value, (), at_ms
    )
