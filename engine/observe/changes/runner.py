"""Runs the observers and the meter in threads, and keeps the change report of one machine."""

import asyncio
from collections.abc import AsyncGenerator, Callable, Collection, Sequence
from contextlib import asynccontextmanager, suppress

import structlog
from msgspec.structs import replace

from engine.core.clock import Clock
from engine.core.limitation import Limitation
from engine.core.process.daemon_thread import run_in_daemon_thread
from engine.core.process.scheduler import current_scheduler, next_tick
from engine.core.types import Digest
from engine.observe.changes.machine.permissions import PermissionChange
from engine.observe.changes.machine.subjects import HOST
from engine.observe.changes.masking import Redactor, mask_label
from engine.observe.changes.meter import METER_INTERVAL_S, ChangeMeter
from engine.observe.changes.model import (
    MAX_REPORTED_CHANGES,
    MAX_UNREADABLE,
    Change,
    ChangeReadings,
    ChangeReport,
)
from engine.observe.changes.observer import Observer, Part, PartsReading
from engine.observe.changes.store.stored_tracker import StoredTracker
from engine.observe.checks.collector import CheckContext, CheckUnavailableError, ServiceTarget

TICK_S = 1.0
"""How often the runner checks whether a reading is due or a service's processes have changed."""
IDLE_INTERVAL_S = 11.0
"""Minimum time between readings in an idle process. A restart or a symptom ends the wait."""
ROUND_S = 2.0
"""Readings that begin together and end within this time are compared as one."""
TIME_LIMIT_S = 20.0
"""An observer that takes longer is reported as unreadable until it returns."""
MAX_REPORTED_AGE_MS = 7 * 86_400_000
"""Older changes are only in the change log and the ledger."""
MAX_SENTENCE_CHARS = 400

log = structlog.get_logger()


class _ObserverRun:
    """The schedule and the last result of one observer."""

    def __init__(self, observer: Observer) -> None:
        self.observer = observer
        self.task: asyncio.Task[PartsReading] | None = None
        self.started_s = self.due_s = 0.0
        self.started = self.finished = 0
        """The number of readings that have begun, and that have been compared or have failed."""
        self.error = ""
        self.unreadable: tuple[Limitation, ...] = ()
        self.is_complete = False
        self.restores: set[str] | None = None
        """The services for which the observer has returned a restorable part. None before its first result."""

    def has_read(self, count: int) -> bool:
        """Check whether ``count`` readings have ended, and the last did not fail unless all did."""
        return self.finished >= count and not (self.error and self.restores is not None)


class ChangeRecorder:
    """Records the changes on one machine. It is the ``SavedStates`` of that machine."""

    def __init__(
        self,
        stored: StoredTracker,
        observers: Sequence[Observer],
        services: Callable[[], tuple[ServiceTarget, ...]],
        clock: Clock,
        redact: Redactor,
        meter: ChangeMeter | None = None,
    ) -> None:
        """Set up the recorder without reading anything. ``services`` returns the current processes."""
        self.stored = stored
        self._tracker = stored.tracker
        self._runs = [_ObserverRun(it) for it in observers]
        for it in observers:
            read = [n for n, of in self._tracker.histories.items() if it.name in of.first_read_ms]
            it.resume(self._tracker.read_ms.get(it.name, 0), read)
        self._list_services, self._clock, self._redact, self._meter = services, clock, redact, meter
        self._services: tuple[ServiceTarget, ...] = ()
        self._reverting: list[str] = []
        self._exits: dict[str, dict[_ObserverRun, int]] = {}
        """For each service whose processes have ended, the number of each observer's first reading since."""
        self._readings: tuple[ChangeReadings, ...] = ()
        self._wake, self._compared = asyncio.Event(), asyncio.Event()
        self.report = ChangeReport(at_ms=0)
        """The newest report. Its time is that of its last difference, and 0 before the first reading."""
        self.is_deep: Callable[[], bool] = lambda: False
        """Returns whether something is wrong, so that observers should look for changes at once."""
        self.on_change: Callable[[], None] = lambda: None
        """Called when the report differs from the previous one."""

    async def run(self) -> None:
        """Read the services' parts at each observer's interval until cancelled."""
        measuring = asyncio.create_task(self._measure())
        try:
            while True:
                self._wake.clear()
                try:
                    await self._round()
                except Exception:
                    # This process also executes fixes and freezes, so a fault here must not end it.
                    log.exception("changes_not_recorded")
                await current_scheduler().wait(self._wake, TICK_S)
        finally:
            measuring.cancel()
            for run in self._runs:
                if run.task is not None:
                    run.task.cancel()  # Its thread may still use the observer.
                else:
                    with suppress(Exception):
                        run.observer.close()

    async def current(self, service: str) -> Digest:
        """Read the service's parts again now, save them, and return the digest of their state.

        Raises:
            OSError: An observer of the service's restorable parts failed or did not return in time.
        """
        runs = [it for it in self._runs if it.observer.is_of_machine == (service == HOST)]
        wanted = {it: it.started + 1 for it in runs}
        needed = [it for it in runs if it.restores is None or service in it.restores]
        with suppress(TimeoutError):
            # The other observers get a moment too, because a migration may just have run.
            async with asyncio.timeout(2 * ROUND_S):
                await self._read_again(wanted)
        with suppress(TimeoutError):
            async with asyncio.timeout(TIME_LIMIT_S):
                await self._read_again({it: wanted[it] for it in needed})
        for run in needed:
            if run.finished < wanted[run] or (run.error and run.restores is not None):
                reason = run.error or "no result in time"
                raise OSError(f"cannot read the {run.observer.name} of {service}: {reason}")
        self._tracker.record_held(service, self._clock.unix_ms())
        state = self._tracker.history(service, self._clock.unix_ms()).current
        self.publish()
        return state

    def parts(self, service: str, state: Digest) -> tuple[Part, ...] | None:
        """Return the restorable parts of a saved state, or None if the state is no longer kept."""
        return self.stored.parts(service, state)

    def has_migration(self, service: str, first: Digest, second: Digest) -> bool:
        """Check whether the schema of a database that the service uses changed between two states."""
        return self._tracker.has_migration(service, first, second, self._services)

    def permission_changes(self, change: Digest) -> Sequence[PermissionChange]:
        """Return all recorded changes of the path whose owner or mode ``change`` is about."""
        history = self._tracker.histories.get(HOST)
        found = {
            it.id: it.permissions for it in (history.changes if history else ()) if it.permissions
        }
        path = found[change].after.path if change in found else None
        return [it for it in found.values() if it.after.path == path]

    @asynccontextmanager
    async def reverting(self, service: str) -> AsyncGenerator[list[str]]:
        """Record the changes to ``service`` within this context as Incident Commander's own."""
        self._tracker.note_undo(service, is_running=True)
        self.publish()
        self._reverting.append(service)
        reminders: list[str] = []
        try:
            try:
                yield reminders
            except Exception:
                await self._read_after_revert(service)
                raise
            await self._read_after_revert(service)
        finally:
            self._reverting.remove(service)
            if reminders:
                text = " ".join(reminders)
                log.warning("undo_needs_follow_up", service=service, task=self._redact(text))
                self._tracker.add_reminder(service, text)
                self.publish()

    def announce(self, change: Change) -> None:
        """Add a change that was reported to the engine, if its service runs on this machine."""
        if any(it.name == change.record.service for it in self._services):
            self._tracker.announce(change, self._clock.unix_ms())
            self.publish()

    def publish(self) -> None:
        """Save what the tracker has produced, and replace the report if it differs."""
        is_changed = bool(self._tracker.output.services) or not self.report.at_ms
        self.stored.save()
        limitations = self._limitations()
        report = replace(
            self.report,
            readings=self._readings,
            unreadable=tuple(self._masked(it.text) for it in limitations),
            limitations=tuple(it.with_texts(self._masked) for it in limitations),
            compared=self._compared_subjects(),
            scanned_after_exit=tuple(
                service
                for service, wanted in self._exits.items()
                if all(run.has_read(count) for run, count in wanted.items())
            ),
        )
        if is_changed:
            histories = self._tracker.histories
            names = [it.name for it in self._services if it.name in histories]
            observed = (it for it in names if histories[it].parts)
            report = replace(
                report,
                changes=self._recent_changes([*names, *histories.keys() & {HOST}]),
                paths=self._tracker.changed_paths(),
                states=tuple(self.stored.state_of(it, self._services) for it in observed),
            )
        if report != self.report or not report.at_ms:
            self.report = replace(report, at_ms=self._clock.unix_ms())
            if is_changed:  # Further steps of the same deployment may follow.
                current_scheduler().keep_active()
            self.on_change()

    async def _read_after_revert(self, service: str) -> None:
        try:
            await self.current(service)
        except OSError as error:
            log.warning("revert_not_read", service=service, why=str(error))
        self._tracker.note_undo(service, is_running=False)
        self.publish()

    async def _read_again(self, wanted: dict[_ObserverRun, int]) -> None:
        while waiting := [it for it, count in wanted.items() if it.finished < count]:
            for run in waiting:
                if run.started < wanted[run]:
                    run.due_s = 0.0
                    self._wake.set()
            await self._compared.wait()

    async def _round(self) -> None:
        self._follow_services()
        now_s = asyncio.get_running_loop().time()
        due = [it for it in self._runs if it.task is None and it.due_s <= now_s]
        if current_scheduler().is_idle:
            due = [it for it in due if not it.due_s or now_s - it.started_s >= IDLE_INTERVAL_S]
        if due:
            context = CheckContext(
                now_ms=self._clock.unix_ms(), services=self._services, deep=self.is_deep()
            )
            known = self._tracker.known()
            for run in due:
                run.task = asyncio.create_task(
                    run_in_daemon_thread(run.observer.read, context, known)
                )
                run.started += 1
                # Half a tick less, or a reading that is due just after a tick would wait for the next.
                run.started_s, run.due_s = now_s, now_s + run.observer.interval_s - TICK_S / 2
            await asyncio.wait([it.task for it in due if it.task], timeout=ROUND_S)
        if any(it.task for it in self._runs) or not self.report.at_ms:
            try:
                self._compare(now_s)
            finally:
                self._compared.set()
                self._compared = asyncio.Event()

    def _follow_services(self) -> None:
        """Update the list of services, and make all readings due if any process has changed."""
        before, self._services = self._services, self._list_services()
        if before == self._services:
            return
        for run in self._runs:
            run.due_s = 0.0
        for service in set(self._services) - set(before):
            self._tracker.note_restart(service.name)
        wanted = {it: it.started + 1 for it in self._runs if not it.observer.is_of_machine}
        was_running = {it.name for it in before if it.pids and not it.is_job}
        self._exits = {
            it.name: self._exits.get(it.name, wanted)
            for it in self._services
            if not it.pids and (it.name in was_running or it.name in self._exits)
        }

    def _compare(self, now_s: float) -> None:
        readings: dict[str, PartsReading] = {}
        names = {HOST, *(it.name for it in self._services)}
        for run in self._runs:
            if run.task is None:
                continue
            if not run.task.done():
                if now_s - run.started_s > TIME_LIMIT_S:
                    run.error = f"no result within {TIME_LIMIT_S:g} s"
                continue
            task, run.task, run.finished = run.task, None, run.started
            if (error := task.exception()) is not None:
                run.error = _describe(error)
                continue
            reading = _of_services(task.result(), names)
            run.error, run.is_complete = "", reading.is_complete
            run.unreadable = tuple(
                Limitation(it, reading.remedies.get(it, "")) for it in reading.unreadable
            )
            run.restores = (run.restores or set()) | {
                it.service for it in reading.parts if it.restore
            }
            readings[run.observer.name] = reading
        self._tracker.update(readings, self._clock.unix_ms(), self._reverting)
        self.publish()

    async def _measure(self) -> None:
        failure = ""
        while self._meter is not None:
            await next_tick(METER_INTERVAL_S)
            if not self.report.at_ms:
                continue
            context = CheckContext(now_ms=self._clock.unix_ms(), services=self._services)
            try:
                changes = self.report.changes
                readings = tuple(await run_in_daemon_thread(self._meter.measure, changes, context))
            except Exception as error:
                if repr(error) != failure:
                    log.exception("changes_not_measured")
                failure = repr(error)
                continue
            if readings != self._readings:
                self._readings = readings
                self.publish()

    def _recent_changes(self, services: Collection[str]) -> tuple[Change, ...]:
        """Return the report's changes. Every service keeps its newest ones if there are too many."""
        since_ms = self._clock.unix_ms() - MAX_REPORTED_AGE_MS
        ranked = [
            (rank, change)
            for service in services
            for rank, change in enumerate(reversed(self._tracker.histories[service].changes))
            if change.record.at_ms >= since_ms
        ]
        ranked.sort(key=lambda it: (it[0], -it[1].record.at_ms))
        kept = sorted(ranked[:MAX_REPORTED_CHANGES], key=lambda it: (it[1].record.at_ms, -it[0]))
        return tuple(change for _, change in kept)

    def _compared_subjects(self) -> dict[str, int]:
        runs = (it for it in self._runs if it.is_complete and not it.error)
        return self._tracker.compared_since(it.observer.name for it in runs)

    def _limitations(self) -> list[Limitation]:
        found = [
            *(
                Limitation(f"Changes to {it.observer.name} cannot be seen: {it.error.rstrip('.')}.")
                for it in self._runs
                if it.error
            ),
            *self.stored.limitations(),
            *(limitation for it in self._runs for limitation in it.unreadable),
        ]
        return list(dict.fromkeys(found))[:MAX_UNREADABLE]

    def _masked(self, text: str) -> str:
        return mask_label(text, self._redact, MAX_SENTENCE_CHARS)


def _of_services(reading: PartsReading, services: Collection[str]) -> PartsReading:
    """Return a reading without other services' parts, and without names that cannot be stored."""
    parts = (it for it in reading.parts if it.service in services and it.name.isprintable())
    return replace(reading, parts=tuple(parts))


def _describe(error: BaseException) -> str:
    """Describe why a reading failed. An unexpected error's text is left out, since it may quote a secret."""
    if isinstance(error, CheckUnavailableError):
        return error.reason + (f" (needs {error.permission})" if error.permission else "")
    return str(error) if isinstance(error, OSError) else f"internal error {type(error).__name__}"
