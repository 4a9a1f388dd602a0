"""The single poller of service state, which queries each service for all clients."""

import asyncio
import sqlite3
from collections.abc import Awaitable, Callable, Generator, Mapping, Sequence
from contextlib import AsyncExitStack, closing, contextmanager

import structlog
from msgspec.structs import replace

from engine.core.aws.bindings import AwsInstance
from engine.core.clock import Clock
from engine.core.lifecycle import ActionHold, LifecycleTracking, OrchestratorPhase, ProcessLifecycle
from engine.core.lifecycle import track_lifecycle as follow_life
from engine.core.process.exit_watch import ExitWatch
from engine.core.process.scheduler import current_scheduler
from engine.core.types import ChangeInitiator as Who
from engine.observe.fleet.manifest import ReportedFleetStatus, ServiceStatus
from engine.observe.fleet.runtime_parameters import RuntimeParameter
from engine.observe.host.processes import proc_text
from engine.observe.platforms.action_context import LEFTOVER_SEARCHES, PastInstance
from engine.observe.platforms.observed_state import ObservedState, StateUnavailableError
from engine.observe.platforms.release_history import ReleaseHistory
from engine.remediation.resources.bindings import LocalBinding
from engine.remediation.resources.crash_loops import (
    CrashLoopState,
    track_crash_loop,
    with_restart_count,
)
from engine.remediation.resources.executor_store import ExecutorStore, StoredService
from engine.remediation.resources.instances import KnownInstance, instance_id_of, track_instance
from engine.remediation.resources.package_upgrades import PackageUpgrades
from engine.remediation.resources.parameter_reader import ParameterReader
from engine.remediation.resources.sources import PollingGroup, polling_groups, read_service_state

POLL_INTERVAL_S = 1.0
IDLE_POLL_INTERVAL_S = 10.0
"""Interval in an idle process, for a service whose exit the kernel reports."""
MAX_PAST_INSTANCES = 16
"""Number of past process instances per service that are checked for leftover processes."""
UNSTABLE_ID_POLLS = 5
"""If this many consecutive polls each see a new instance ID, the status output does not identify instances."""
LATE_MS = 2_000
"""If a poll takes longer, the last known states are marked as unconfirmed."""

log = structlog.get_logger()


class ServiceStateReader:
    """Polls and tracks the state of each service that is managed from this machine."""

    def __init__(
        self,
        bindings: Mapping[str, LocalBinding],
        memory: ExecutorStore,
        clock: Clock,
        read_state: Callable[[LocalBinding], Awaitable[ObservedState]] = read_service_state,
        upgrades: PackageUpgrades | None = None,
    ) -> None:
        """Create the reader and load the known processes and releases from the given store.

        A callback (``read_state``) polls each service that is not read in a batch. The host's package
        manager is watched only if a tracker is given (``upgrades``).
        """
        self._upgrades = upgrades
        self._requested_ms: dict[str, int] = {}
        """For each service, the monotonic time at which the pending orchestrator request began."""
        self._bindings = bindings
        self._memory = memory
        self._clock = clock
        self._read_state = read_state
        self._known = memory.services()
        self._releases = ReleaseHistory({name: it.changes for name, it in self._known.items()})
        self.parameter_reader = ParameterReader(bindings, memory, clock)
        """The reader of user-defined runtime parameters."""
        self.is_stop: Callable[[str, ObservedState], bool] = lambda _service, _seen: False
        """Gets each poll of a process without a manager, and returns whether a person has ended it."""
        self.on_change: Callable[[], object] = lambda: None
        """Called when a poll finds a different status, apart from resource usage."""
        self._newest: dict[str, ServiceStatus] = {}
        self._why: dict[str, str] = {}
        self._unsteady = dict.fromkeys(bindings, 0)
        self._tries: dict[str, CrashLoopState] = {}
        self._seen: dict[str, ObservedState] = {}
        self._courses: dict[str, LifecycleTracking] = {}
        self._speaks: dict[str, str] = {}
        self._containers: dict[str, tuple[tuple[str, int], ...]] = {}
        self._revisions: dict[str, str] = {}
        self._holds: dict[str, ActionHold] = {}
        self._is_stopped: dict[str, bool] = {}
        self._ours: set[str] = set()
        self._runs = {name: list[PastInstance]() for name in bindings}
        self._together = polling_groups(bindings)
        self._source = {name: it for it in self._together for name in it.bindings}
        self._one_at_a_time = {name: asyncio.Lock() for name in bindings}
        for source in self._together:
            self._one_at_a_time |= dict.fromkeys(source.bindings, asyncio.Lock())

    def continue_from(self, previous: ServiceStateReader) -> None:
        """Take over what the reader of the previous fleet knew about the services that remain."""
        old = vars(previous)
        same = {name for name, it in self._bindings.items() if old["_bindings"].get(name) == it}
        for field in ("_newest", "_why", "_tries", "_seen", "_courses", "_containers", "_runs"):
            getattr(self, field).update(it for it in old[field].items() if it[0] in same)

    async def run(self) -> None:
        """Poll until cancelled, with the polls of services and orchestrators staggered."""
        alone = [name for name in self._bindings if name not in self._source]
        async with AsyncExitStack() as stack, asyncio.TaskGroup() as tasks:

            def exits(source: PollingGroup | None = None) -> ExitWatch:
                def on_exit() -> None:
                    current_scheduler().keep_active()
                    if source is not None:
                        source.watch.trigger()

                return stack.enter_context(closing(ExitWatch(on_exit)))

            tasks.create_task(self.parameter_reader.run())
            for source in self._together:
                tasks.create_task(source.watch.run())
                tasks.create_task(self._watch_together(source, exits(source)))
            for index, service in enumerate(alone):
                phase_s = POLL_INTERVAL_S * index / len(alone)
                tasks.create_task(self._watch(service, phase_s, exits()))

    async def _watch_together(self, source: PollingGroup, exits: ExitWatch) -> None:
        services = tuple(source.bindings)
        while True:
            async with self._one_at_a_time[services[0]]:
                began_ns = self._clock.monotonic_ns()
                self._requested_ms |= dict.fromkeys(services, began_ns // 1_000_000)
                for service, seen in (await source.poll(*services)).items():
                    self._requested_ms.pop(service, None)
                    self._take(service, seen)
                took_s = (self._clock.monotonic_ns() - began_ns) / 1e9
            source.watch.sees_exits = self._watch_exits(exits, services)
            await source.watch.wait_for_next_poll(took_s)

    async def _watch(self, service: str, phase_s: float, exits: ExitWatch) -> None:
        await asyncio.sleep(phase_s)
        while True:
            began_ns = self._clock.monotonic_ns()
            await self.poll(service)
            took_s = (self._clock.monotonic_ns() - began_ns) / 1e9
            # Poll a slow service less often.
            idle_s = IDLE_POLL_INTERVAL_S if self._watch_exits(exits, (service,)) else 0.0
            await current_scheduler().rest(max(POLL_INTERVAL_S - took_s, took_s), idle_s)

    def _watch_exits(self, exits: ExitWatch, services: Sequence[str]) -> bool:
        """Watch the processes of the running ``services``, and return whether no exit can be missed."""
        pids: list[int] = []
        for name in services:
            if (status := self._newest.get(name)) is None or status.alive:
                pids += [pid for _, pid in self.processes_of(name)] or [0]
        return exits.follow(pids)

    @property
    def status(self) -> ReportedFleetStatus:
        """The status of each service at its latest poll, and the error for each unreadable service."""
        known = (self._newest[it] for it in self._bindings if it in self._newest)
        services = tuple(
            replace(it, parameters=self._parameters(it), life=self._life(it)) for it in known
        )
        unread = {name: why for name, why in self._why.items() if why}
        partly = next(filter(None, (it.watch.unreadable for it in self._together)), "")
        return ReportedFleetStatus(services, unread, partly)

    def _life(self, status: ServiceStatus) -> ProcessLifecycle | None:
        """Return a service's lifecycle state, with two details added.

        They are whether a deployment or upgrade blocks actions, and whether the current poll is overdue.
        """
        if status.life is None:
            return None
        now_ms = self._clock.monotonic_ns() // 1_000_000
        is_late = now_ms - self._requested_ms.get(status.name, now_ms) > LATE_MS
        return replace(status.life, hold=self._hold(status.name), is_unconfirmed=is_late)

    def _hold(self, service: str, *, fresh: bool = False) -> ActionHold:
        now_ms = self._clock.monotonic_ns() // 1_000_000
        if (
            self._upgrades is not None
            and self._bindings[service].uses_host_packages
            and self._upgrades.in_progress(now_ms, fresh=fresh)
        ):
            return ActionHold.UPGRADE
        return self._holds.get(service, ActionHold.NONE)

    def current_hold(self, service: str) -> ActionHold:
        """Return the deployment or package upgrade that currently blocks actions on ``service``.

        The package manager's lock is checked again for this call.
        """
        return self._hold(service, fresh=True)

    def _parameters(self, status: ServiceStatus) -> tuple[RuntimeParameter, ...]:
        """Return a service's runtime parameters: the user-defined ones, then the orchestrator's.

        A user-defined parameter replaces the orchestrator's parameter of the same kind.
        """
        own = self.parameter_reader.of(status.name)
        taken = {(it.parameter, it.about) for it in own}
        return (*own, *(it for it in status.parameters if (it.parameter, it.about) not in taken))

    def manages(self, service: str) -> bool:
        """Check whether ``service`` has a resource on this machine."""
        return service in self._bindings

    def is_monitored_only(self, service: str) -> bool:
        """Check whether ``service`` is a process that no manager owns."""
        return self.manages(service) and self._bindings[service].is_monitored_only

    def speaks(self, service: str) -> str:
        """Return the replica with the most informative log, or an empty string if any will do."""
        return self._speaks.get(service, "")

    def processes_of(self, service: str) -> tuple[tuple[str, int], ...]:
        """Return the container ID and the main process of each local replica of ``service``.

        The container ID is empty for a service that does not run in a container.
        """
        status = self._newest.get(service)
        main = (("", status.process),) if status is not None and status.process > 1 else ()
        return self._containers.get(service) or main

    def revision_of(self, service: str) -> str:
        """Return a text that changes when the containers of ``service`` do. Any thread may call this."""
        return self._revisions.get(service, "")

    def has_run(self, service: str, release: str) -> bool:
        """Check whether this reader has seen ``release`` live for ``service``."""
        return any(change.release == release for change in self._releases.changes(service))

    def runs_of(self, service: str) -> Sequence[PastInstance]:
        """Return the recent processes of ``service`` whose PID is known, with the running one last."""
        return tuple(self._runs[service])

    @contextmanager
    def acting_on(self, service: str) -> Generator[None]:
        """Attribute any stop or start of ``service`` within this context to the swarm."""
        self._ours.add(service)
        try:
            yield
        finally:
            self._ours.discard(service)

    def is_stopped(self, service: str) -> bool:
        """Check whether the last poll showed a deliberate stop, even one during an action of the swarm."""
        return self._is_stopped.get(service, False)

    def names_runs(self, service: str) -> bool:
        """Check whether different process instances of ``service`` can be told apart."""
        known = self._known.get(service)
        return known is None or known.run.is_named

    async def poll(self, service: str) -> ServiceStatus | None:
        """Poll ``service`` now. Return None if its state is unreadable. Polls never overlap."""
        async with self._one_at_a_time[service]:
            return self._take(service, await self._ask(service))

    async def _ask(self, service: str) -> ObservedState | StateUnavailableError:
        if service in self._source:
            self._source[service].watch.demand_fresh_state()
            return (await self._source[service].poll(service))[service]
        try:
            return await self._read_state(self._bindings[service])
        except StateUnavailableError as error:
            return error

    def _take(
        self, service: str, seen: ObservedState | StateUnavailableError
    ) -> ServiceStatus | None:
        """Record the result of a poll and return the status, or None if the poll failed."""
        if isinstance(seen, StateUnavailableError):
            if self._newest.pop(service, None) is not None:
                self.on_change()
            self._log_unreadable(service, str(seen), seen.fix)
            return None
        self._log_unreadable(service, "")
        if self.is_monitored_only(service) and self.is_stop(service, seen):
            seen = replace(seen, on_purpose=True)
        self._speaks[service] = seen.speaks
        self._containers[service] = seen.containers or tuple(("", it) for it in seen.processes)
        self._revisions[service] = seen.revision
        self._holds[service] = seen.hold
        self._is_stopped[service] = seen.phase is OrchestratorPhase.STOPPING or (
            seen.on_purpose and not seen.alive
        )
        if seen.alive and seen.pid:
            runs = self._runs[service]
            if runs and runs[-1].pid == seen.pid:
                runs.pop()
            runs.append(PastInstance(seen.pid, self._clock.unix_ms()))
            if len(runs) > MAX_PAST_INSTANCES:
                search = LEFTOVER_SEARCHES.of(self._bindings[service].package_name)
                runs[:] = search.prune_instances(runs, MAX_PAST_INSTANCES) if search else runs[1:]
        if not self._bindings[service].counts_restarts:
            seen = self._seen[service] = with_restart_count(self._seen.get(service), seen)
        now_ms = self._clock.unix_ms()
        self._tries[service], seen = track_crash_loop(self._tries.get(service), seen, now_ms)
        if seen.phase is OrchestratorPhase.RETRYING and self._is_blocked_by_leftovers(service):
            seen = replace(seen, phase=OrchestratorPhase.NONE)
        course, events = follow_life(
            service, self._courses.get(service), seen, now_ms, ours=service in self._ours
        )
        if service not in self._courses and self._is_from_earlier_fix(service, seen):
            course = replace(course, life=replace(course.life, by=Who.SWARM))
        self._courses[service] = course
        for it in events:
            log.info("life", service=service, what=it.what, by=it.by, at_ms=it.at_ms)
        # If an upgrade has just stopped the service, it must be reported together with the stop.
        hold = self._hold(service, fresh=bool(events))
        status = self._follow(service, self._bindings[service], seen)
        life = replace(self._courses[service].life, hold=hold)
        before = self._newest.get(service)
        status = self._newest[service] = replace(status, life=life)
        if before is None or replace(before, uses=status.uses) != status:
            self.on_change()
        return status

    def _is_from_earlier_fix(self, service: str, seen: ObservedState) -> bool:
        """Check whether a fix started the running instance before this reader was created."""
        stored = self._known.get(service)
        if stored is None or not (stored.is_from_fix and seen.alive):
            return False
        return (stored.run.run, stored.run.release) == (seen.run, seen.release)

    def _is_blocked_by_leftovers(self, service: str) -> bool:
        """Check whether leftover processes keep a service from restarting by itself.

        supervisord does not kill them, so they hold the port and every retry fails.
        """
        binding = self._bindings[service]
        search = None if binding.ends_all else LEFTOVER_SEARCHES.of(binding.package_name)
        return search is not None and search.has_leftovers(self.runs_of(service))

    def _follow(self, service: str, binding: LocalBinding, seen: ObservedState) -> ServiceStatus:
        now_ms = self._clock.unix_ms()
        before = self._known.get(service)
        known = track_instance(before.run if before else None, seen, binding, now_ms)
        instance = AwsInstance(known.run, instance_id_of(known, binding), known.alive)
        self._releases.begin_with(service, seen.past)
        status = self._releases.status(service, instance, now_ms, seen.exit)
        remembered = StoredService(
            known, status.changes, self._courses[service].life.by is Who.SWARM
        )
        if remembered != before:
            self._known[service] = remembered
            try:
                self._memory.remember(service, remembered)
            except sqlite3.OperationalError as error:
                # A full disk must not stop the actuator, which still has to accept freezes.
                log.warning("not_remembered", service=service, why=str(error))
        self._notice_unsteady(service, before.run if before else known, known)
        process = known.pid if known.alive and _is_local_process(binding, seen) else 0
        return replace(
            status,
            restarts=seen.restarts,
            last_exit=seen.last_exit,
            process=max(0, process),
            findings=seen.findings,
            parameters=seen.parameters,
            coming=seen.coming,
            replicas=seen.each_replica,
            stops_first=seen.stops_first,
        )

    def _notice_unsteady(self, service: str, before: KnownInstance, now: KnownInstance) -> None:
        """Warn once about a status command whose output always changes, such as an uptime."""
        if now.is_named or not now.alive or not before.alive or now.run == before.run:
            self._unsteady[service] = 0
            return
        self._unsteady[service] += 1
        if self._unsteady[service] == UNSTABLE_ID_POLLS:
            remedy = "make the status command print the process ID, for example: pid 1234"
            log.warning("status_names_no_run", service=service, remedy=remedy)

    def _log_unreadable(self, service: str, why: str, fix: str = "") -> None:
        """Log once when a service's state becomes unreadable, and once when it is readable again."""
        if why != self._why.get(service, ""):
            self._why[service] = why
            if why:
                log.warning("state_unreadable", service=service, why=why, fix=fix)
            else:
                log.info("state_readable", service=service)


def _is_local_process(binding: LocalBinding, seen: ObservedState) -> bool:
    """Check whether the reported process runs on this machine. Docker may be remote."""
    if not binding.may_be_far:
        return True
    group = proc_text(seen.pid, "cgroup")
    return any(word in group for word in seen.run.split())
