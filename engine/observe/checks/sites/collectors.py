"""The collector that probes each site on the map, and the ports of the other services."""

import threading
import time
from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from concurrent.futures import Future
from functools import cached_property
from pathlib import Path
from typing import NamedTuple, Protocol

from msgspec.structs import replace

from engine.core.limitation import Limitation
from engine.observe.checks.acceptance import Acceptance
from engine.observe.checks.collector import (
    CheckContext,
    CheckUnavailableError,
    Collector,
    CollectorResult,
    ServiceTarget,
)
from engine.observe.checks.model import CheckFinding, CollectorStatus
from engine.observe.checks.sites.browsing import not_checked
from engine.observe.checks.sites.catalogue import (
    PORT_UNRESPONSIVE,
    SITE_CHANGED,
    SITE_DOWN,
    SITE_REMOVED,
)
from engine.observe.checks.sites.findings import (
    Page,
    deciding_page,
    failing_page,
    is_minor,
    port_finding,
    removal_findings,
    retired_sites,
    site_finding,
    site_health,
    site_warnings,
)
from engine.observe.checks.sites.history import ProbeHistory, ProbeMemory, ProbeResult, Uptime
from engine.observe.checks.sites.ingresses import ingress_result
from engine.observe.checks.sites.outages import separated
from engine.observe.checks.sites.read.probes import TIMEOUT_S, probe_backend, probe_page, probe_port
from engine.observe.checks.sites.settings import SiteConfig
from engine.observe.checks.sites.targets import (
    PageTarget,
    PortTarget,
    backend_targets,
    page_targets,
    port_targets,
    with_neighbours,
)
from engine.observe.checks.sites.visitors import (
    counted_pages,
    has_unattributed_failure,
    proven_ms,
    slow_page,
    visited_paths,
    visitors_failure,
    weighed,
)
from engine.observe.checks.stored_value import StoredValue
from engine.observe.checks.traffic.visited_pages import VisitedPage
from engine.observe.host import clock
from engine.observe.host.processes import network_of
from engine.observe.host.readings import as_strand, is_real
from engine.observe.host.waits import finished_within, is_set_within
from engine.observe.topology.health import Availability, SiteHealth
from engine.observe.topology.model import Site, SystemMap
from engine.observe.topology.proxy.model import RouteKind

MAX_RUNNING = 32
START_MS = 30_000
"""For this long after a start, a proxy without a process may merely not have been polled yet."""
TRIGGER_GAP_MS, TRIGGER_GAP_PER_PROBE_MS = 3_000, 200
"""The minimum time before an event repeats a probe. Visitors can cause events at any rate."""
RESULT_WAIT_S, TRACE_S = 0.3, 0.25
TRACED_PROBES = 3
"""The connections of a site's backends are sampled during this many of its first probes."""
LOGS_WAIT_S = 4.0
UNLOADED_SHOWS_MS = 60_000
"""The time within which the change log knows whether the proxy has loaded a new site."""
MAX_FURTHER_PROXIES = 2

Target = PageTarget | PortTarget
Sampler = Callable[[Sequence[ServiceTarget], Collection[str]], None]


class SiteTraffic(Protocol):
    """What the access logs show about each site."""

    @property
    def site_requests(self) -> Mapping[str, tuple[int, int]]: ...
    @property
    def timed_sites(self) -> Collection[str]: ...
    @property
    def failure_counts(self) -> Mapping[tuple[str, str], int]: ...


class SiteVisits(Protocol):
    """What the access logs show about single pages."""

    @property
    def common_pages(self) -> Mapping[str, Sequence[VisitedPage]]: ...
    @property
    def findings(self) -> Sequence[CheckFinding]: ...
    @property
    def has_run(self) -> threading.Event: ...


class ProbedSite(NamedTuple):
    """The results from which the walk of a site starts."""

    page: PageTarget
    """The page that shows the site's state best."""
    result: ProbeResult | None = None
    unreachable: tuple[PageTarget, ...] = ()
    """The backends that accept no connection."""
    served: tuple[str, ...] = ()
    """The paths that work."""
    proven_ms: Mapping[str, int] = {}
    """When each of these paths worked, or 0 if its probe does not take a visitor's way."""
    working: tuple[PageTarget, ...] = ()
    """The pages of these paths."""


class SiteCollector(Collector):
    """Runs each probe in a thread of its own, so that a site that hangs delays no other."""

    name = "sites"
    checks = (SITE_DOWN.id, SITE_CHANGED.id, SITE_REMOVED.id, PORT_UNRESPONSIVE.id)
    interval_s, deep_interval_s = 2.0, 1.0
    timeout_s = 5 * TIMEOUT_S

    def __init__(
        self,
        settings: Sequence[SiteConfig] = (),
        state_dir: Path | None = None,
        traffic: SiteTraffic | None = None,
        sample: Sampler | None = None,
        probe_timeout_s: float = TIMEOUT_S,
        visits: SiteVisits | None = None,
        learned_dir: Path | None = None,
    ) -> None:
        """Start from the results in ``state_dir``. ``sample`` records a backend's connections.

        ``learned_dir`` is the ``state_dir`` of another process, whose usual pages are only read.
        """
        self._visits, self._learned = visits, StoredValue(learned_dir, "probes.json", ProbeMemory)
        self._common: Mapping[str, Sequence[VisitedPage]] = {}
        self._are_logs_late = False
        """Whether a single run goes on without the access logs, which are still being read."""
        self._visited: dict[str, dict[str, int]] = {}
        self.probed: Mapping[str, ProbedSite] = {}
        """By site. Any thread may read this, because it is replaced and never changed."""
        self.uncompared: set[str] = set()
        """In a single run, the sites with an application's page whose usual content is unknown."""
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
        self._added_ms: dict[str, int] = {}
        """When each site joined the map, or 0 if it was there at the start."""
        self._started_ms = 0
        self._accepted = frozenset[Acceptance]()

    @cached_property
    def _memory(self) -> ProbeMemory:
        memory, learned = self._file.load(), self._learned.load()
        memory.visited |= learned.visited
        memory.probes |= {
            key: ProbeHistory(was_complete=it.was_complete, usual=it.usual)
            for key, it in learned.probes.items()
        }
        return memory

    @property
    def _logged(self) -> Sequence[CheckFinding]:
        return () if self._visits is None or self._are_logs_late else self._visits.findings

    def collect(self, context: CheckContext) -> CollectorResult:
        """Send the probes that are due, and return what all probes show."""
        if not context.system_map.hosts:
            raise CheckUnavailableError("the map of this machine has not been read")
        if self._read_visits(context) or context.system_map is not self._map:
            self._follow(context)
        self._accept(context)
        pids = {it.name: it.pids for it in context.services}
        deadline_s = clock.monotonic_s() + (self._probe_timeout_s if context.once else 0)
        while True:
            started = self._start_due(context, pids)
            wait_s = self._probe_timeout_s + 2 if context.once else RESULT_WAIT_S
            self._record(finished_within(self._running, started, wait_s), context, pids)
            if not started or clock.monotonic_s() >= deadline_s:
                break
        if self._are_logs_late and self._visits is not None:
            self._are_logs_late = not is_set_within(self._visits.has_run, 0)
        sites = tuple(self._health(it, context) for it in self._pages)
        self.probed = {
            site.name: self._probed(site, once=context.once)
            for site, pages in self._pages.items()
            if pages
        }
        states = {
            key: (it.has_worked, it.was_complete, it.is_down, bool(it.usual), it.changed_ms)
            for key, it in self._memory.probes.items()
        }
        self._file.save(self._memory, states, context.now_ms)
        return CollectorResult(
            tuple(self._findings(context, pids)),
            unavailable=tuple(self._unavailable(context)),
            sites=tuple(self._with_doubts(sites)),
        )

    def _accept(self, context: CheckContext) -> None:
        """Make the current pages of each newly accepted site the usual ones, and probe them again."""
        for site, pages in self._pages.items():
            if any(it.covers(site.name, site.callees) for it in context.accepted - self._accepted):
                for page in pages:
                    self._memory.probes[page.key].accept()
                    self._events.pop(page.key, None)
        self._accepted = context.accepted

    def close(self) -> None:
        """Store the uptime."""
        if self._targets:
            self._file.save(self._memory, None, 0)

    def _read_visits(self, context: CheckContext) -> bool:
        """Update the pages that visitors commonly get, and return whether they have changed."""
        if self._visits is None:
            return False
        self._are_logs_late = context.once and not is_set_within(self._visits.has_run, LOGS_WAIT_S)
        self._common = {} if self._are_logs_late else self._visits.common_pages
        memory, before = self._memory, self._visited
        self._visited = {}
        for site in context.system_map.sites:
            chosen, common = memory.visited.get(site.name, {}), self._common.get(site.name, ())
            if paths := visited_paths(site, chosen, common, memory.probes, context.now_ms):
                self._visited[site.name] = paths
                chosen |= {it: paths[it] for it in chosen if it in paths}
        return _paths(before) != _paths(self._visited)

    def _follow(self, context: CheckContext) -> None:
        """Take the targets from a new map, and forget those that have left it."""
        has_started = 0 < self._started_ms <= context.now_ms - START_MS
        added_ms = context.now_ms if has_started else 0
        self._map, memory = context.system_map, self._memory
        self._added_ms = {it.name: self._added_ms.get(it.name, added_ms) for it in self._map.sites}
        self._pages, memory.visited = {}, {}
        for site in self._map.sites:
            visited = self._visited.get(site.name, {})
            pages = page_targets(site, self._settings, list(visited))
            self._pages[site] = pages and [*pages, *backend_targets(site)]
            memory.visited[site.name] = {
                it.path: visited[it.path] for it in pages if it.path in visited
            }
        self._pages = with_neighbours(self._pages)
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
            histories = [it for page, it in self._counted(site) if not page.is_connection]
            if any(earlier) and histories and not any(it.has_worked for it in histories):
                histories[0].has_worked = True
        memory.uptime = {it.name: memory.uptime.get(it.name) or Uptime() for it in self._pages}
        self._events = {key: it for key, it in self._events.items() if key in self._targets}
        self._traces = {it: self._traces.get(it, 0) for it in self._targets}

    def _start_due(
        self, context: CheckContext, pids: Mapping[str, Sequence[int]]
    ) -> list[Future[ProbeResult]]:
        # All strands begin before any probe, whose end would advance the clock of a later one.
        probes = {it: as_strand(it, self._probe) for it in self._take_due(context, pids)}
        traced_until_s = time.monotonic() + 8 * TRACE_S
        for key, probe in probes.items():
            target = self._targets[key]
            self._running[key] = future = Future[ProbeResult]()
            arguments = (future, target, pids, self._memory.probes[key])
            threading.Thread(target=probe, args=arguments, daemon=True).start()
            # The samples serve the map's next run, which is no part of a recording.
            if time.monotonic() < traced_until_s and is_real():
                self._trace(target, future, context)
        return [self._running[it] for it in probes]

    def _take_due(self, context: CheckContext, pids: Mapping[str, Sequence[int]]) -> list[str]:
        """Return the keys of the probes to start now, and note the state of their triggers."""
        now_ms, due = context.now_ms, list[str]()
        count = sum(isinstance(it, PortTarget) or it.is_requested for it in self._targets.values())
        gap_ms = max(TRIGGER_GAP_MS, TRIGGER_GAP_PER_PROBE_MS * count)
        self._started_ms = self._started_ms or now_ms
        is_starting = 0 <= now_ms - self._started_ms < START_MS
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
                or len(self._running) + len(due) >= MAX_RUNNING
            ):
                continue
            self._events[key] = events
            due.append(key)
        return due

    def _symptoms(self, target: Target, context: CheckContext) -> object:
        """Return a value that changes with a failed request, a new exception or a change."""
        if isinstance(target, PortTarget):
            return context.event_marker
        counts = self._traffic.failure_counts if self._traffic else {}
        failures = [counts.get((target.server, it)) for it in ("", target.site.name)]
        refused = {it.path for it in self._common.get(target.site.name, ()) if it.is_refused}
        # The verdict on a refused page depends on the front page.
        front = (
            self._memory.probes[self._pages[target.site][0].key]
            if refused and target.is_mount
            else None
        )
        return context.event_marker, failures, refused, front and front.changed_ms

    def _trace(self, target: Target, probe: Future[ProbeResult], context: CheckContext) -> None:
        """Sample the backend's connections while it handles a probe."""
        if self._sample is None or isinstance(target, PortTarget) or target.site.is_ingress:
            return
        name, count = target.key, self._traces.get(target.key, 0)
        if count >= TRACED_PROBES or target.is_connection:
            return
        self._traces[name] = count + 1
        until_s = time.monotonic() + TRACE_S
        while not probe.done() and time.monotonic() < until_s:
            self._sample(context.services, target.site.callees or (target.server,))

    def _probe(
        self,
        future: Future[ProbeResult],
        target: Target,
        pids: Mapping[str, Sequence[int]],
        history: ProbeHistory,
    ) -> None:
        try:
            if isinstance(target, PageTarget):
                target = target._replace(usual=history.usual)
            if isinstance(target, PageTarget) and target.site.is_ingress:
                future.set_result(self._probe_ingress(target, history))
                return
            pid = next(filter(network_of, pids.get(target.server, ())), 0)
            if pid:
                history.is_on_host = network_of(pid) == network_of("self")
            # On the host, the server may have been started outside its manager.
            if isinstance(target, PageTarget) and target.is_connection:
                result = _backend_result(target, pid, pids)
            elif not (pid or history.is_on_host):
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

    def _record(
        self, finished: Sequence[str], context: CheckContext, pids: Mapping[str, Sequence[int]]
    ) -> None:
        for key in finished:
            future, target = self._running.pop(key), self._targets.get(key)
            if target is None:
                continue
            if isinstance(future.exception(), PermissionError):
                self._denied.add(target.server)
                continue
            self._denied.discard(target.server)
            result, history = future.result(), self._memory.probes[key]
            if isinstance(target, PageTarget):
                front = self._memory.probes.get(f"{target.site.name}/", history)
                common = self._common.get(target.site.name, ())
                result = weighed((target, history), result, front, common)
                target = target.after(result.hops)
                if history.usual is None and self._may_be_unloaded(target.site, context):
                    result = result._replace(shape=None)
                is_static = target.route is not None and target.route.kind is RouteKind.FILES
                if context.once and result.shape and history.usual is None and not is_static:
                    self.uncompared.add(target.site.name)
            is_connection = isinstance(target, PageTarget) and target.is_connection
            if is_connection and result.why_unchecked and not any(map(pids.get, target.callees)):
                history.probed_ms = context.now_ms
                continue  # It shows neither a failure nor a recovery.
            # A pod has no process on this machine, even while it works.
            is_local = isinstance(target, PortTarget) or not target.site.is_ingress
            history.add(
                result,
                context.now_ms,
                is_certain=is_local
                and not is_connection
                and result.is_connected
                and any(pids.get(it) == () for it in target.callees),
                is_proof=isinstance(target, PortTarget)
                or is_connection
                or not target.has_no_backend,
            )

    def _may_be_unloaded(self, site: Site, context: CheckContext) -> bool:
        """Check whether the proxy's default site may still answer in place of a new one."""
        added_ms, files = self._added_ms.get(site.name, 0), context.files_of(site.proxy)
        is_recent = context.now_ms - added_ms < UNLOADED_SHOWS_MS
        return bool(added_ms) and (is_recent or bool(files and files.unloaded))

    def _histories(self, site: Site) -> list[Page]:
        return [(it, self._memory.probes[it.key]) for it in self._pages[site]]

    def _counted(self, site: Site, *, once: bool = False) -> list[Page]:
        return counted_pages(self._histories(site), once=once)

    def _probed(self, site: Site, *, once: bool) -> ProbedSite:
        pages = self._counted(site, once=once)
        requested = [it for it in pages if not it[0].is_connection]
        page, history = deciding_page(requested, once=once) or requested[0]
        return ProbedSite(
            page._replace(usual=history.usual),
            history.result,
            tuple(it for it, past in pages if it.is_connection and past.is_down),
            tuple(it.path for it, past in pages if past.result and past.result.is_complete),
            {it.path: proven_ms(it, past) for it, past in requested},
            tuple(it for it, past in requested if past.result and past.result.is_complete),
        )

    def _health(self, site: Site, context: CheckContext) -> SiteHealth:
        health = site_health(site, self._counted(site, once=context.once), once=context.once)
        uptime, logged = self._memory.uptime[site.name], self._logged
        if health.has_worked:
            self._memory.worked[site.name] = context.now_ms
        if site.proxy in self._denied:
            health = SiteHealth(site.name, detail="only root can probe it")
        failure = visitors_failure(site, self._histories(site), logged)
        if failure and health.state is not Availability.DOWN:
            health = replace(health, detail=f"{health.detail}; {failure}", is_degraded=True)
        is_known = health.is_degraded or health.state is not Availability.UNKNOWN
        if is_known:
            uptime.add(context.now_ms, is_up=health.state is Availability.UP and not failure)
        elif uptime.at_ms:
            uptime.at_ms = context.now_ms
        counts = self._traffic.site_requests if self._traffic and not self._are_logs_late else {}
        requests, failed = counts.get(site.name, (None, 0))
        uptime.count(context.now_ms, requests, failed)
        permille = uptime.permille if is_known else None
        return replace(health, availability_permille=permille, requests=requests, failed=failed)

    def _with_doubts(self, sites: Sequence[SiteHealth]) -> Iterator[SiteHealth]:
        """Mark the sites that may have the failed requests which no site's probe explains."""
        logged, pairs = self._logged, list(zip(self._pages, sites, strict=True))
        explained = {
            site.proxy
            for site, it in pairs
            if it.is_degraded or (it.state is Availability.DOWN and it.has_worked)
        }
        for site, it in pairs:
            is_possible = site.callees and it.requests is None and site.proxy not in explained
            if (
                is_possible
                and it.state is Availability.UP
                and has_unattributed_failure(site, logged)
            ):
                detail = f"{it.detail}; requests fail in a log that it shares with other sites"
                yield replace(it, detail=detail, availability_permille=None, is_doubted=True)
            else:
                yield it

    def _findings(
        self, context: CheckContext, pids: Mapping[str, Sequence[int]]
    ) -> Iterator[CheckFinding]:
        failing: list[Page] = []
        for pages in (self._counted(it, once=context.once) for it in self._pages):
            if (worst := failing_page(pages)) and not is_minor(worst, pages):
                failing.append(worst)
            yield from site_warnings(pages, once=context.once)
        yield from separated(
            [
                (site_finding(page, it, it.result, once=context.once), it)
                for page, it in failing
                if it.result
            ]
        )
        for site in self._pages:
            is_timed = self._traffic is not None and site.name in self._traffic.timed_sites
            if not is_timed and (slow := slow_page(site, self._histories(site))):
                yield slow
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

    def _unavailable(self, context: CheckContext) -> Iterator[CollectorStatus]:
        # These name no check, because the findings about all other sites can still clear.
        for name, (_, result, *_) in self.probed.items():
            if result is not None and result.why_unchecked:
                why = Limitation(
                    result.why_unchecked, "Only connections to its proxy and backends are tested"
                )
                yield CollectorStatus(name=f"site {name}", checks=()).because(why)
        # The settings may be for a site on another node.
        for it in () if context.peers.hosts or self._map.is_partial else self._settings:
            if it.name != "*" and not any(map(it.names, self._pages)):
                why = Limitation(
                    f'no site is named "{it.name}"', "Use a name that `status` or `connect` shows"
                )
                yield CollectorStatus(name=f"[[checks.site]] {it.host}", checks=()).because(why)
        for name in sorted(self._denied):
            error = "its network namespace cannot be entered"
            yield CollectorStatus(
                name=f"probes of {name}",
                checks=self.checks,
                service=name,
                error=error,
                permission="root",
            )


def _paths(visited: Mapping[str, Mapping[str, int]]) -> set[tuple[str, str]]:
    return {(site, it) for site, paths in visited.items() for it in paths}


def _backend_result(target: PageTarget, pid: int, pids: Mapping[str, Sequence[int]]) -> ProbeResult:
    if target.caller != target.server:
        pid = next(filter(network_of, pids.get(target.caller, ())), 0)
    if not pid:
        return not_checked(f"{target.caller} is not running")
    # A second proxy in another network may be the route's owner, and have no container record.
    others = (it for it in target.site.callees if it not in target.callees)
    further = [it for name in others for it in pids.get(name, ())[:1]]
    further = [it for it in further if network_of(it) and network_of(it) != network_of(pid)]
    result = probe_backend(target, (pid, *further[:MAX_FURTHER_PROXIES]))
    if result.why_unchecked and target.callees and all(pids.get(it) == () for it in target.callees):
        return ProbeResult(f"{target.callees[0]} is not running", is_failure=True)
    return result
