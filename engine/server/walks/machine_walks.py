"""Chooses the sites and services of this machine to walk, and runs those walks."""

from collections import defaultdict
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from functools import partial
from urllib.parse import urlsplit

from msgspec.structs import replace

from engine.config.services import internal_name
from engine.core.codec import Malformed
from engine.core.lifecycle import CLEAN_EXIT
from engine.observe.checks.collector import Collector
from engine.observe.checks.model import CheckReport
from engine.observe.checks.sites.collectors import ProbedSite, SiteCollector
from engine.observe.checks.sites.history import ProbeResult
from engine.observe.checks.sites.read.probes import TIMEOUT_S
from engine.observe.checks.sites.settings import SiteConfig
from engine.observe.checks.sites.targets import page_targets
from engine.observe.checks.synthetic.key_pairs import KEY_MISMATCH
from engine.observe.checks.traffic.request_samples import LoggedRequest
from engine.observe.checks.traffic.routes import without_site
from engine.observe.host import clock
from engine.observe.topology.health import Availability, SiteHealth, WorkKind
from engine.observe.topology.model import Site, SystemMap
from engine.observe.topology.proxy.programs import program_named
from engine.observe.walk.container_causes import mount_text
from engine.observe.walk.dropped_sites import dropped_sites
from engine.observe.walk.inquiry import Symptom
from engine.observe.walk.model import Cause, FailedVisits, Step, StepResult, Walk, WalkedService
from engine.observe.walk.read.remote import FleetSystem
from engine.observe.walk.visits import failed_visits
from engine.observe.walk.walker import walk_service, walk_site, walk_visits
from engine.server.walks.failing_work import failing_span_s

TIME_LIMIT_S = 30.0
"""No further walk starts after this time."""
HANG_TIMEOUT_S = 3.0
"""How long the walk waits for a site that has just left a probe unanswered."""
MAX_NAMED = 20


def run_walks(
    target: str,
    services: Mapping[str, WalkedService],
    report: CheckReport,
    settings: Sequence[SiteConfig],
    requests: Sequence[LoggedRequest] = (),
    time_limit_s: float = TIME_LIMIT_S,
    *,
    tests_remote: bool = False,
    collectors: Iterable[Collector] = (),
    has_history: bool = True,
    path: str = "",
) -> Iterator[Walk]:
    """Yield the walk of ``target``. By default, walk everything and yield the walks that find a problem.

    ``requests`` are the visitors' recent requests.
    ``tests_remote`` is that of ``walk_service``. The walks start from the probes of ``collectors``.
    Without ``has_history``, the sites that have just left the map are added, and an empty page fails.
    ``path`` is a page that the user has named. It replaces the site's probed page.

    Raises:
        Malformed: ``target`` is no site and no service of this machine.
    """
    system_map = report.system_map or SystemMap()
    # A walk reads this machine's processes and files, and an Ingress has none.
    system_map = replace(
        system_map, sites=tuple(it for it in system_map.sites if not it.is_ingress)
    )
    report = replace(report, system_map=report.system_map and system_map)
    system = FleetSystem(services, TIMEOUT_S)
    if not has_history and (
        dropped := list(dropped_sites(services, system, system_map, host_in(target) or target))
    ):
        yield from dropped
        if target:
            return
    sites, names = _select(target, system_map, services) if target else _all(report, services)
    probed = {it.name: ProbedSite(page) for it in sites for page in page_targets(it, settings)[:1]}
    for collector in collectors:
        probed |= collector.probed if isinstance(collector, SiteCollector) else {}
    for site in sites if path not in ("", "/") else ():
        for page in page_targets(site, [SiteConfig("*", (path,))]):
            known = probed.get(site.name, ProbedSite(page))
            probed[site.name] = known._replace(page=page, result=None)
    machine = _Machine(services, report, probed, requests, system, has_history=has_history)
    deadline_s, explained, down_proxies = (
        clock.monotonic_s() + time_limit_s,
        set[object](),
        set[str](),
    )
    for site in sites:
        late = f"the walks took {time_limit_s:g} s" if clock.monotonic_s() > deadline_s else ""
        with suppress(PermissionError):  # The check of the sites reports that it needs root.
            walk = machine.site(site, skipped_because=late)
            is_down = Availability.DOWN in (walk.state, machine.health_of(site).state)
            if target or walk.cause is not None or (is_down and walk.state is not Availability.UP):
                down_proxies |= {site.proxy} if is_down else set()
                explained.update(_explained_by(walk, site))
                yield walk
    proxies = dict.fromkeys(it.proxy for it in sites if it.proxy not in down_proxies)
    others: list[Callable[[], Walk | None]] = [partial(machine.shared_log, it) for it in proxies]
    others += (partial(machine.service, it, tests_remote) for it in names if it not in explained)
    for run in others:
        if clock.monotonic_s() <= deadline_s and (other := run()) is not None:
            found = other.cause and other.cause.object
            has_problem = (found and other.target in names) or other.state is Availability.DOWN
            if target or (has_problem and not (found and found in explained)):
                explained.add(found)
                yield other


def _explained_by(walk: Walk, site: Site) -> Iterable[object]:
    """Return the object and the services that need no walk of their own. A guess replaces no service's walk."""
    down = {it.down_service for it in walk.steps if it.down_service}
    if walk.cause is not None and walk.cause.is_confirmed:
        return {walk.cause.object, *down}
    return down & {site.proxy, *site.callees}


class _Machine:
    """Runs single walks with what the checks know about this machine."""

    def __init__(
        self,
        services: Mapping[str, WalkedService],
        report: CheckReport,
        probed: Mapping[str, ProbedSite],
        requests: Sequence[LoggedRequest],
        system: FleetSystem,
        *,
        has_history: bool,
    ) -> None:
        self._has_history = has_history
        self._services, self._probed, self._system = services, probed, system
        self._sites = report.system_map.sites if report.system_map else ()
        self._health, self._now_ms = {it.name: it for it in report.sites}, report.at_ms
        self._workers = {it.service: it.state for it in report.work if it.kind is WorkKind.WORKER}
        mismatches = (it for it in report.findings if it.check == KEY_MISMATCH.id)
        self._without_tls = {site: it for it in mismatches for site in it.cause_sites}
        self._logged = defaultdict[tuple[str, str], list[LoggedRequest]](list)
        for request in requests:
            self._logged[request.service, _site_of(request, self._sites)].append(request)

    def health_of(self, site: Site) -> SiteHealth:
        return self._health.get(site.name, SiteHealth(site.name))

    def site(self, site: Site, skipped_because: str) -> Walk:
        known, system = self.health_of(site), self._system
        probed = self._probed.get(site.name)
        if probed is None or skipped_because:
            why = skipped_because or known.detail or "it has no probe"
            return Walk(site.name, Availability.UNKNOWN, f"{site.name} was not walked: {why}")
        if found := self._without_tls.get(site.name):  # A probe does not verify the certificate.
            step = Step(f"TLS, {site.proxy}", StepResult.FAILED, "it presents another certificate")
            cause = Cause(
                True,
                found.object,
                found.summary,
                found.next_command,
                (site.proxy,),
                check=found.check,
            )
            if (proxy := self._services.get(site.proxy)) and proxy.record:
                cause = cause.with_evidence(mount_text(proxy.record, found.object.name))
            return Walk(
                site.name,
                Availability.DOWN,
                f"{site.name} is down (browsers reject its certificate)",
                (step,),
                cause,
            )
        page, result = probed.page, probed.result
        hangs, served = result is not None and result.is_timeout, _served(result)
        system.timeout_s = HANG_TIMEOUT_S if hangs or served else TIMEOUT_S
        visits = self._visits(site.proxy, site.name, [site])
        if visits is None and (shared := self._visits(site.proxy, "", [site])):
            visits = shared._replace(is_outage=False)  # They may be another site's.
        logged = (it.sample for name in (site.name, "") for it in self._logged[site.proxy, name])
        has_worked = known.state is Availability.DOWN or any(
            it.status < 300 and without_site(it.route) == f"GET {page.path}" for it in logged
        )
        run = partial(
            walk_site, page, self._services, system, visits, has_history=self._has_history
        )
        walk = run(
            served,
            has_worked=has_worked,
            unreachable=probed.unreachable,
            working=probed.working,
            is_down=known.state is Availability.DOWN,
        )
        if served and walk.state is Availability.DOWN and not probed.unreachable:
            # The fault may be newer than the probe.
            again = run()
            walk = again if again.cause and again.cause.is_confirmed else walk
        if hangs and walk.is_timeout and walk.state is Availability.DOWN:
            walk = replace(walk, summary=f"{site.name} is down ({known.detail})")
        return walk

    def shared_log(self, proxy: str) -> Walk | None:
        own = [it for it in self._sites if it.proxy == proxy]
        visits = self._visits(proxy, "", own)
        if visits is None or not visits.is_outage:
            return None
        walk = walk_visits(own, visits, self._services, self._system)
        if visits.may_be_over and not (walk.cause and walk.cause.is_confirmed):
            summary = f"The last visits to a site of {proxy} failed, which may be over"
            return replace(walk, state=Availability.UNKNOWN, summary=summary)
        return walk

    def service(self, name: str, tests_remote: bool) -> Walk:
        service, span_s = self._services[name], 0.0
        if name in self._workers or service.is_recycled:
            has_stalled = self._workers.get(name) is Availability.DOWN
            span_s = failing_span_s(self._system.recent_lines(name), has_stalled=has_stalled)
        if service.is_recycled and not (service.is_running or span_s):
            return Walk(name, Availability.UNKNOWN, f"{name} waits for its restart", is_site=False)
        symptom = Symptom(True, span_s=span_s) if span_s else None
        walk = walk_service(name, self._services, self._system, symptom, tests_remote=tests_remote)
        if span_s and walk.cause is not None:
            return replace(walk, summary=f"The work of {name} keeps failing")
        return walk

    def _visits(self, proxy: str, site: str, sites: Iterable[Site]) -> FailedVisits | None:
        up = (it.name for it in sites if self.health_of(it).state is Availability.UP)
        probes = filter(None, map(self._probed.get, up))
        logged, now_ms, working = self._logged[proxy, site], self._now_ms, dict[str, int]()
        for it in probes:
            for path in it.served or (it.page.path,):
                route, at_ms = f"GET {path}", it.proven_ms.get(path, now_ms)
                working[route] = min(at_ms, working.get(route, at_ms))
        visits = failed_visits(logged, now_ms, working, working)
        if visits is None or (site in self._health and self._health[site].is_degraded):
            return visits
        others = failed_visits(logged, now_ms, working)
        return visits._replace(may_be_over=not (others and others.is_outage))


def _all(
    report: CheckReport, services: Mapping[str, WalkedService]
) -> tuple[list[Site], list[str]]:
    """Return all sites and the services that run or have failed, those that are down first."""
    rank_by_state = {Availability.DOWN: 0, Availability.UNKNOWN: 1, Availability.UP: 2}
    ranks = {it.name: rank_by_state.get(it.state, 1) for it in report.sites}
    mapped = report.system_map.sites if report.system_map else ()
    running = [it.name for it in services.values() if it.is_running and not it.is_job]
    has_proxy = bool(mapped) or any(map(program_named, running))
    failed = [it.name for it in services.values() if _has_failed(it, has_proxy=has_proxy)]
    sites = sorted((it for it in mapped if it.name in ranks), key=lambda it: ranks[it.name])
    return sites, [*failed, *running]


def _has_failed(service: WalkedService, *, has_proxy: bool) -> bool:
    """Check whether a service is down unasked. A stopped proxy counts if no other is left."""
    if service.is_running or service.is_job:
        return False
    if service.was_stopped:
        return program_named(service.name) is not None and not has_proxy
    return service.is_recycled or service.exit not in ("", CLEAN_EXIT)


def _served(result: ProbeResult | None) -> ProbeResult | None:
    """Return the probe's own result if it shows no fault, so that the request is not repeated."""
    is_final = result and (result.is_complete or result.why_unchecked or result.status == 401)
    return result if is_final else None


def _site_of(request: LoggedRequest, sites: Sequence[Site]) -> str:
    """Return the site of a request, or "". A log without the site's name may still show the backend."""
    own = [it for it in sites if it.proxy == request.service]
    if len(own) > 1:
        own = [
            it for it in own if request.sample.upstream and request.upstream_service in it.callees
        ]
    return request.site or (own[0].name if len(own) == 1 else "")


def host_in(target: str) -> str:
    """Return the host of a URL that may lack its scheme, or ""."""
    with suppress(ValueError):
        return urlsplit(target if "://" in target else f"//{target}").hostname or ""
    return ""


def _select(
    target: str, system_map: SystemMap, services: Mapping[str, WalkedService]
) -> tuple[list[Site], list[str]]:
    host = host_in(target)
    sites = [it for it in system_map.sites if it.name in (target, host) or host in it.host_names]
    if sites:
        return sites[:1], []
    for name in services:
        own = (it.name for it in services[name].records)
        if target in (name, *own) or ("://" not in target and internal_name(name) == target):
            sites = [it for it in system_map.sites if name in (it.proxy, *it.callees)]
            return sites, [] if sites else [name]
    # The sites of a proxy that does not run are not on the map.
    proxies = [it for it in services.values() if program_named(it.name)]
    has_proxy = bool(system_map.sites) or any(it.is_running for it in proxies)
    down = [] if has_proxy else [it.name for it in proxies if _has_failed(it, has_proxy=False)]
    if down and "." in host:
        return [], down
    known = [*(it.name for it in system_map.sites), *services]
    known += (it.name for it in system_map.externals)
    listed = ", ".join(known[:MAX_NAMED]) + (" and more" if len(known) > MAX_NAMED else "")
    raise Malformed(
        f"{target[:80]!r} is no site and no service of this machine. Found: {listed or 'none'}"
    )
