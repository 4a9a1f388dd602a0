"""Runs collectors in threads, on a schedule and with time limits."""

import asyncio
import math
import threading
from collections.abc import Callable, Hashable, Iterable, Sequence
from contextlib import suppress

import structlog
from msgspec.structs import replace

from engine.core.clock import Clock
from engine.core.limitation import Limitation
from engine.core.process.daemon_thread import run_in_daemon_thread
from engine.core.process.priority import lower_thread_priority
from engine.core.process.scheduler import IDLE_TICK_S, current_scheduler, next_tick
from engine.observe.checks.acceptance import Acceptance
from engine.observe.checks.collector import (
    CheckContext,
    CheckUnavailableError,
    Collector,
    CollectorResult,
    ServiceFiles,
    ServiceTarget,
)
from engine.observe.checks.model import CheckFinding, CheckReport, CollectorStatus, FindingSeverity
from engine.observe.checks.tracking import ReportBuilder
from engine.observe.host.readings import strand
from engine.observe.host.waits import time_limit_s
from engine.observe.topology.model import SystemMap
from engine.observe.topology.peers import Peers

DEEP_FOR_S = 10.0
"""How long deep collection continues after it was last requested."""
DEEP_FINDING_MS = 600_000
"""A critical finding causes deep collection for this long. One that stays for days must not cost CPU."""
RESCAN_INTERVAL_S = 2.0
"""How often the runner looks whether a service has started that needs a collector."""
FIRST_RUN_WAIT_S = 2.0
MAX_COLLECTORS = 128
"""Each collector has a thread while it runs."""

log = structlog.get_logger()


class CheckScheduler:
    """Runs the collectors of one machine and keeps their latest results."""

    def __init__(
        self,
        collectors_for: Callable[[Sequence[ServiceTarget]], Iterable[Collector]],
        services: Callable[[], tuple[ServiceTarget, ...]],
        clock: Clock,
        redact: Callable[[str], str],
        ignores: Callable[[CheckFinding], bool] = lambda _: False,
    ) -> None:
        """Set up the scheduler without running anything.

        Args:
            collectors_for: Creates the collectors for the given services. It is called again when a
                service starts, and only collectors with new names are used.
            services: Returns the services on this machine with their current processes.
            clock: The source of time.
            redact: Removes secrets from a text that people will see.
            ignores: Selects the findings to drop.
        """
        self._collectors_for = collectors_for
        self._services = services
        self._clock = clock
        self._builder = ReportBuilder(redact, ignores)
        self._collectors: dict[str, Collector] = {}
        self._running: set[str] = set()
        self._closed: set[str] = set()
        self._use_lock = threading.Lock()
        """Guards those two sets, so that either the scheduler or a collector's thread closes it."""
        self._empty: dict[str, str] = {}
        self._missing: list[CollectorStatus] = []
        """The collectors that could not be created."""
        self.other_gaps: tuple[CollectorStatus, ...] = ()
        """What else this machine cannot check, such as the services that a failed scan has missed."""
        self._deep_until_s = 0.0
        self._deepened = asyncio.Event()
        self._state: object = None
        self._waiting: set[str] = set()
        self._known_services: tuple[ServiceTarget, ...] = ()
        self.files_of: Callable[[str], ServiceFiles | None] = lambda _: None
        """Returns what the change log knows about a service's files. Collectors call it in their threads."""
        self.changes: Callable[[], Hashable] = tuple
        """Returns a value that differs after the change log has recorded a change."""
        self.peers: Callable[[], Peers] = Peers
        """Returns what the fleet's other machines have announced."""
        self.accepted: Callable[[], frozenset[Acceptance]] = frozenset[Acceptance]
        self._probe_requests = 0
        self._tested: dict[str, tuple[str, ...]] = {}
        self._has_first_run = asyncio.Event()
        self.on_change: Callable[[], None] = lambda: None
        """Called when a finding appears, disappears or changes its severity."""

    @property
    def report(self) -> CheckReport:
        """The latest results of all collectors."""
        report = self._builder.report(self._clock.unix_ms())
        statuses = (
            replace(
                status,
                empty_reason=self._empty.get(status.name) or status.empty_reason,
                tested=self._tested.get(status.name, ()),
            )
            for status in report.collectors
        )
        return replace(report, collectors=(*statuses, *self._missing, *self.other_gaps))

    def collector(self, name: str) -> Collector | None:
        """Return the collector with this name, or None if it has not been created."""
        return self._collectors.get(name)

    @property
    def collectors(self) -> list[Collector]:
        """The collectors that have been created."""
        return list(self._collectors.values())

    def request_probes(self) -> None:
        """Probe the sites ahead of their schedule."""
        self._probe_requests += 1

    def deepen(self) -> None:
        """Collect more often and in more detail for the next ``DEEP_FOR_S``, starting now."""
        current_scheduler().keep_active(DEEP_FOR_S)
        if not self.is_deep:
            self.request_probes()
            self._deepened.set()
            self._deepened = asyncio.Event()
        self._deep_until_s = self._monotonic_s() + DEEP_FOR_S

    async def run(self) -> None:
        """Run each collector at its interval until cancelled."""
        known: object = None
        try:
            async with asyncio.TaskGroup() as tasks:
                while True:
                    services = self._current_services()
                    if (started := [(it.name, it.pids) for it in services]) != known:
                        known = started
                        for collector in await self._add_collectors(services):
                            tasks.create_task(self._repeat(collector))
                    await next_tick(RESCAN_INTERVAL_S)
        finally:
            self._close()

    async def run_once(self) -> CheckReport:
        """Run all collectors once, at the same time and in full detail, and return their results."""
        try:
            collectors = await self._add_collectors(self._current_services())
            for phase in (-1, 0, 1):
                group = (it for it in collectors if it.runs_last - it.runs_first == phase)
                await asyncio.gather(*map(self._collect_once, group))
        finally:
            self._close()
        return self.report

    @property
    def is_deep(self) -> bool:
        """Whether something is wrong, so that expensive readings are worth their cost."""
        return self._monotonic_s() < self._deep_until_s

    def _monotonic_s(self) -> float:
        return self._clock.monotonic_ns() / 1e9

    def _current_services(self) -> tuple[ServiceTarget, ...]:
        """Return the services, or the last known ones if the lookup fails."""
        try:
            self._known_services = self._services()
        except Exception:
            log.exception("services_not_listed")
        return self._known_services

    async def _add_collectors(self, services: Sequence[ServiceTarget]) -> list[Collector]:
        try:
            offered = await run_in_daemon_thread(lambda: list(self._collectors_for(services)))
        except Exception as error:
            # This process also executes fixes and freezes, so a broken check must not end it.
            log.exception("collectors_not_created")
            reason = f"they could not be set up ({type(error).__name__})"
            self._missing = [CollectorStatus(name="checks", checks=()).because(Limitation(reason))]
            return []
        fresh = {it.name: it for it in offered if it.name not in self._collectors}
        added = list(fresh.values())[: MAX_COLLECTORS - len(self._collectors)]
        left = list(fresh)[len(added) :]
        reason = (
            f"a machine has at most {MAX_COLLECTORS} groups of checks, so {len(left)} do not run"
        )
        self._missing = [
            CollectorStatus(name=it, checks=()).because(Limitation(reason)) for it in left[:1]
        ]
        for collector in added:
            self._collectors[collector.name] = collector
            self._builder.add(collector)
        return added

    async def _repeat(self, collector: Collector) -> None:
        """Run ``collector`` at its interval, until its service leaves the fleet."""

        def has_service() -> bool:
            return any(it.name == collector.service for it in self._known_services)

        had_service = has_service()
        if any(it.runs_first and it is not collector for it in self._collectors.values()):
            with suppress(TimeoutError):
                async with asyncio.timeout(FIRST_RUN_WAIT_S):
                    await self._has_first_run.wait()
        while not had_service or has_service():
            await self._collect(collector, once=False)
            if collector.runs_first:
                self._has_first_run.set()
            await self._wait_until_due(collector)
        del self._collectors[collector.name]
        self._empty.pop(collector.name, None)
        self._builder.remove(collector)
        with suppress(Exception):
            collector.close()

    async def _wait_until_due(self, collector: Collector) -> None:
        """Wait for the collector's interval. An idle process rounds it up to its own ticks."""
        scheduler, ended_s = current_scheduler(), self._monotonic_s()
        if scheduler.is_idle and collector.can_idle:
            ticks = math.ceil(max(collector.interval_s, collector.idle_interval_s) / IDLE_TICK_S)
            await scheduler.rest(0.0, ticks * IDLE_TICK_S)
            if scheduler.is_idle:
                return
        if not self.is_deep:
            with suppress(TimeoutError):
                async with asyncio.timeout(ended_s + collector.interval_s - self._monotonic_s()):
                    await self._deepened.wait()
        shortest_s = min(collector.deep_interval_s, collector.interval_s)
        await asyncio.sleep(ended_s + shortest_s - self._monotonic_s())

    async def _collect_once(self, collector: Collector) -> None:
        with strand(collector.name):
            await self._collect(collector, once=True)

    async def _collect(self, collector: Collector, *, once: bool) -> None:
        """Run ``collector`` once and record its result. A scheduled run that times out continues in its thread."""
        context = CheckContext(
            now_ms=self._clock.unix_ms(),
            services=self._current_services(),
            deep=once or self.is_deep,
            once=once,
            files_of=self.files_of,
            system_map=self._builder.system_map or SystemMap(),
            event_marker=hash((self._probe_requests, self.changes())),
            peers=self.peers(),
            accepted=self.accepted(),
        )

        async def prepare_and_collect() -> CollectorResult:
            collector.prepare()
            return await run_in_daemon_thread(self._collect_in_thread, collector, context)

        run = asyncio.ensure_future(prepare_and_collect())
        try:
            if not (await asyncio.wait([run], timeout=time_limit_s(collector.timeout_s)))[0]:
                reason = f"no result within {collector.timeout_s:g} s"
                self._builder.record_failure(collector, reason)
                self._publish()
                if once:
                    return
            result = await run
            self._empty[collector.name] = result.empty_reason
            self._tested[collector.name] = result.tested
            parts = tuple(replace(it, part_of=collector.name) for it in result.unavailable)
            self._builder.record(
                collector, replace(result, unavailable=parts), self._clock.unix_ms()
            )
        except CheckUnavailableError as error:
            why = error.limitation
            self._builder.record_failure(collector, why.problem, error.permission, why.remedy)
        except PermissionError as error:
            self._builder.record_failure(collector, str(error), "root")
        except Exception as error:
            self._builder.record_failure(collector, f"{type(error).__name__}: {error}")
        finally:
            run.cancel()
        self._publish()

    def _collect_in_thread(self, collector: Collector, context: CheckContext) -> CollectorResult:
        """Run ``collector``, and close it if the scheduler has stopped meanwhile."""
        with self._use_lock:
            if collector.name in self._closed:
                raise CheckUnavailableError("the checks have stopped")
            self._running.add(collector.name)
        try:
            if collector.is_expensive:
                lower_thread_priority()
            return collector.collect(context)
        finally:
            with self._use_lock:
                self._running.discard(collector.name)
                is_abandoned = collector.name in self._closed
            if is_abandoned:
                with suppress(Exception):
                    collector.close()

    def _publish(self) -> None:
        """Report changed findings, and collect more often and in more detail while a critical finding is new."""
        report = self.report
        critical = (it for it in report.findings if it.severity is FindingSeverity.CRITICAL)
        if any(report.at_ms - it.since_ms < DEEP_FINDING_MS for it in critical):
            self.deepen()
        # The check of a third party must confirm a new wait before an incident has to be diagnosed.
        waits = {it.service for it in report.sockets if it.waits_for and it.waits_for.is_external}
        if waits - self._waiting:
            self.deepen()
        self._waiting = waits
        state = (
            {(it.identity, it.severity) for it in report.findings if it.severity},
            report.walked_ms,
            {(it.address, it.outcome) for it in report.paths},
        )
        if state != self._state:
            self._state = state
            self.on_change()

    def _close(self) -> None:
        """Close all collectors. One that is still running is closed by its thread."""
        with self._use_lock:
            self._closed.update(self._collectors)
            unused = [it for name, it in self._collectors.items() if name not in self._running]
        for collector in unused:
            with suppress(Exception):
                collector.close()
