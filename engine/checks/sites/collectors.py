"""The collector that probes each site on the map, and the ports of the other services."""

import threading
import time
from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from concurrent.futures import Future, wait
from functools import cached_property
from pathlib import Path
from typing import Protocol

from msgspec.structs import replace

from engine.checks.collector import (
    CheckContext,
    CheckUnavailableError,
    Collector,
    CollectorResult,
    ServiceTarget,
)
from engine.checks.mapping.read.stored import StoredValue
from engine.checks.model import CheckFinding, CollectorStatus
from engine.checks.sites.catalogue import PORT_UNRESPONSIVE, SITE_DOWN, SITE_REMOVED
from engine.checks.sites.findings import (
    failing_page,
    port_finding,
    removal_findings,
    retired_sites,
    site_finding,
    site_health,
)
from engine.checks.sites.history import ProbeHistory, ProbeMemory, ProbeResult, Uptime
from engine.checks.sites.ingresses import ingress_result
from engine.checks.sites.outages import separated
from engine.checks.sites.read.probes import TIMEOUT_S, probe_page, probe_port
from engine.checks.sites.settings import SiteConfig
from engine.checks.sites.targets import PageTarget, PortTarget, page_targets, port_targets
from engine.host.processes import network_of
from engine.topology.health import Availability, SiteHealth
from engine.topology.model import Site, SystemMap

MAX_RUNNING = 32
START_MS = 30_000
"""For this long after a start, a proxy without a process may merely not have been polled yet."""
TRIGGER_GAP_MS, TRIGGER_GAP_PER_PROBE_MS = 3_000, 200
"""The minimum time before an event repeats a probe. Visitors can cause events at any rate."""
RESULT_WAIT_S, TRACE_S = 0.3, 0.25
TRACED_PROBES = 3
"""The connections of a site's backends are sampled during this many of its first probes."""

Target = PageTarget | PortTarget
Sampler = Callable[[Sequence[ServiceTarget], Collection[str]], None]


class SiteTraffic(Protocol):
    """What the access logs show about each site."""

    @property
    def site_requests(self) -> Mapping[str, tuple[int, int]]: ...
    @property
    def failure_counts(self) -> Mapping[tuple[str, str], int]: ...


class SiteCollector(Collector):
    """Runs each probe in a thread of its own, so that a site that hangs delays no other."""

    name = "sites"
    checks = (SITE_DOWN.id, SITE_REMOVED.id, PORT_UNRESPONSIVE.id)
    interval_s, deep_interval_s = 2.0, 1.0
    timeout_s = 3 * TIMEOUT_S

    def __init__(
        self,
        settings: Sequence[SiteConfig] = (),
        state_dir: Path | None = None,
        traffic: SiteTraffic | None = None,
        sample: Sampler | None = None,
        probe_timeout_s: float = TIMEOUT_S,
    ) -> None:
        """Start from the results in ``state_dir``. ``sample`` records a backend's connections."""
        self._settings, self._traffic, self._sample = settings, traffic, sample
        self._probe_timeout_s = probe_timeout_s
        self._file = StoredValue(state_dir, "probes.json", ProbeMemory)
        self._map = SystemMap()
        self._pages: dict[Site, list[PageTarget]] = {}
        self._targets: dict[str, Target] = {}
        self._running: dict[str, Future[ProbeResult]] = {}
        self._events: dict[str, tuple[object, object]] = {}
        """For each probe, the state of its triggers when it was last sent."""
        self._traces: dict[str, int] = {}
        self._denied: set[str] = set()
        self._started_ms = 0

    @cached_property
    def _memory(self) -> ProbeMemory:
        return self._file.load()

    def collect(self, context: CheckContext) -> CollectorResult:
        """Send the probes that are due, and return what all probes show."""
        if not context.system_map.hosts:
            raise CheckUnavailableError("the map of this machine has not been read")
        if context.system_map is not self._map:
            self._follow(context)
        pids = {it.name: it.pids for it in context.services}
        deadline_s = time.monotonic() + (self._probe_timeout_s if context.once else 0)
        while True:
            started = self._start_due(context, pids)
            wait(started, self._probe_timeout_s + 2 if context.once else RESULT_WAIT_S)
            self._record(context, pids)
            if not started or time.monotonic() >= deadline_s:
                break
        sites = tuple(self._health(it, context.now_ms) for it in self._pages)
        states = {
            key: (it.has_worked, it.was_complete, it.is_down)
            for key, it in self._memory.probes.items()
        }
        self._file.save(self._memory, states, context.now_ms)
        return CollectorResult(
            tuple(self._findings(context, pids)),
            unavailable=tuple(self._unavailable()),
            sites=sites,
        )

    def close(self) -> None:
        """Store the uptime."""
        if self._targets:
            self._file.save(self._memory, None, 0)

    def _follow(self, context: CheckContext) -> None:
        """Take the targets from a new map, and forget those that have left it."""
        self._map, memory = context.system_map, self._memory
        self._pages = {it: page_targets(it, self._settings) for it in self._map.sites}
        checked = [it.name for it in context.services if it.health_url]
        checked += (name for pages in self._pages.values() for it in pages for name in it.callees)
        # A backend whose site the user does not want probed is left alone.
        checked += (name for it, pages in self._pages.items() if not pages for name in it.callees)
        ports = port_targets(self._map, checked)
        self._targets = {it.key: it for pages in self._pages.values() for it in pages}
        self._targets |= {it.key: it for it in ports}
        memory.follow(self._targets, context.now_ms)
        services = {it.name for it in context.services}
        for site in self._pages:
            memory.backends[site.name] = tuple(it for it in site.callees if it in services)
            # Another name or path must not turn an outage into a problem that was always there.
            earlier = [memory.worked.pop(it, 0) for it in (site.name, *site.host_names)]
            histories = [it for _, it in self._histories(site)]
            if any(earlier) and histories and not any(it.has_worked for it in histories):
                histories[0].has_worked = True
        memory.uptime = {it.name: memory.uptime.get(it.name) or Uptime() for it in self._pages}
        self._events = {key: it for key, it in self._events.items() if key in self._targets}
        self._traces = {it: self._traces.get(it, 0) for it in self._targets}

    def _start_due(
        self, context: CheckContext, pids: Mapping[str, Sequence[int]]
    ) -> list[Future[ProbeResult]]:
        now_ms, started = context.now_ms, list[Future[ProbeResult]]()
        gap_ms = max(TRIGGER_GAP_MS, TRIGGER_GAP_PER_PROBE_MS * len(self._targets))
        self._started_ms = self._started_ms or now_ms
        is_starting = 0 <= now_ms - self._started_ms < START_MS
        traced_until_s = time.monotonic() + 8 * TRACE_S
        for key in sorted(self._targets, key=lambda it: self._memory.probes[it].probed_ms):
            history = self._memory.probes[key]
            target, age_ms = self._targets[key], now_ms - history.probed_ms
            processes = [pids.get(it) for it in (target.server, *target.callees)]
            own, symptoms = events = (target, processes), self._symptoms(target, context)
            last_own, last_symptoms = self._events.get(key, (None, None))
            has_symptom = symptoms != last_symptoms and not history.is_known_problem
            is_triggered = (own != last_own or has_symptom) and age_ms >= gap_ms
            is_due = is_triggered or not 0 <= age_ms < history.interval_ms(now_ms)
            needs_process = isinstance(target, PortTarget) or (
                is_starting and not target.site.is_ingress
            )
            is_idle = needs_process and not pids.get(target.server)
            is_repeat = context.once and key in self._events
            if (
                not is_due
                or is_idle
                or is_repeat
                or key in self._running
                or len(self._running) >= MAX_RUNNING
            ):
                continue
            self._events[key] = events
            self._running[key] = future = Future[ProbeResult]()
            arguments = (future, target, pids.get(target.server, ()), history)
            threading.Thread(target=self._probe, args=arguments, daemon=True).start()
            started.append(future)
            if time.monotonic() < traced_until_s:
                self._trace(target, future, context)
        return started

    def _symptoms(self, target: Target, context: CheckContext) -> object:
        """Return a value that changes with a failed request, a new exception or a change."""
        if isinstance(target, PortTarget):
            return context.event_marker
        counts = self._traffic.failure_counts if self._traffic else {}
        return context.event_marker, [
            counts.get((target.server, it)) for it in ("", target.site.name)
        ]

    def _trace(self, target: Target, probe: Future[ProbeResult], context: CheckContext) -> None:
        """Sample the backend's connections while it handles a probe."""
        if self._sample is None or isinstance(target, PortTarget) or target.site.is_ingress:
            return
        name, count = target.key, self._traces.get(target.key, 0)
        if count >= TRACED_PROBES:
            return
        self._traces[name] = count + 1
        until_s = time.monotonic() + TRACE_S
        while not probe.done() and time.monotonic() < until_s:
            self._sample(context.services, target.site.callees or (target.server,))

    def _probe(
        self,
        future: Future[ProbeResult],
        target: Target,
        pids: Sequence[int],
        history: ProbeHistory,
    ) -> None:
        try:
            if isinstance(target, PageTarget) and target.site.is_ingress:
                future.set_result(self._probe_ingress(target, history))
                return
            pid = next(filter(network_of, pids), 0)
            if pid:
                history.is_on_host = network_of(pid) == network_of("self")
            # On the host, the server may have been started outside its manager.
            if not (pid or history.is_on_host):
                result = ProbeResult(
                    f"{target.server} is not running", is_failure=True, is_connected=False
                )
            elif isinstance(target, PageTarget):
                result = probe_page(target, pid, self._probe_timeout_s)
            else:
                result = probe_port(
                    target, pid, self._probe_timeout_s, has_greeted=history.was_complete
                )
            future.set_result(result)
        except Exception as error:
            future.set_exception(error)

    def _probe_ingress(self, target: PageTarget, history: ProbeHistory) -> ProbeResult:
        probe = None
        if target.site.address and target.is_requested:
            probe = probe_page(target, 0, self._probe_timeout_s)
        else:
            history.was_complete = False  # Otherwise only a page could end an outage.
        return ingress_result(target, probe, has_served=history.was_complete)

    def _record(self, context: CheckContext, pids: Mapping[str, Sequence[int]]) -> None:
        for key in [key for key, it in self._running.items() if it.done()]:
            future, target = self._running.pop(key), self._targets.get(key)
            if target is None:
                continue
            if isinstance(future.exception(), PermissionError):
                self._denied.add(target.server)
                continue
            self._denied.discard(target.server)
            result = future.result()
            # A pod has no process on this machine, even while it works.
            is_local = isinstance(target, PortTarget) or not target.site.is_ingress
            self._memory.probes[key].add(
                result,
                context.now_ms,
                is_certain=is_local
                and result.is_connected
                and any(pids.get(it) == () for it in target.callees),
                is_proof=isinstance(target, PortTarget) or not target.has_no_backend,
            )

    def _histories(self, site: Site) -> list[tuple[PageTarget, ProbeHistory]]:
        pages = ((it, self._memory.probes[it.key]) for it in self._pages[site])
        return [(it, past) for it, past in pages if past.was_complete or not it.is_mount]

    def _health(self, site: Site, now_ms: int) -> SiteHealth:
        health, uptime = site_health(site, self._histories(site)), self._memory.uptime[site.name]
        if health.has_worked:
            self._memory.worked[site.name] = now_ms
        if site.proxy in self._denied:
            health = SiteHealth(site.name, detail="only root can probe it")
        if health.state is not Availability.UNKNOWN:
            uptime.add(now_ms, is_up=health.state is Availability.UP)
        counts = self._traffic.site_requests if self._traffic else {}
        requests, failed = counts.get(site.name, (None, 0))
        return replace(
            health, availability_permille=uptime.permille, requests=requests, failed=failed
        )

    def _findings(
        self, context: CheckContext, pids: Mapping[str, Sequence[int]]
    ) -> Iterator[CheckFinding]:
        failing = filter(None, (failing_page(self._histories(it)) for it in self._pages))
        yield from separated(
            [
                (site_finding(page, it, it.result, once=context.once), it)
                for page, it in failing
                if it.result
            ]
        )
        expected = {it.name for it in self._pages}
        expected.update(retired_sites(self._memory, pids, context.now_ms))
        if not self._map.is_partial:
            yield from removal_findings(self._memory.worked, expected, context.now_ms)
        for key, target in self._targets.items():
            history = self._memory.probes[key]
            if (
                isinstance(target, PortTarget)
                and history.is_down
                and history.result
                and pids.get(target.server)
            ):
                yield port_finding(target, history, history.result, once=context.once)

    def _unavailable(self) -> Iterator[CollectorStatus]:
        for name in sorted(self._denied):
            error = "its network namespace cannot be entered"
            yield CollectorStatus(
                name=f"probes of {name}",
                checks=self.checks,
                service=name,
                error=error,
                permission="root",
            )
