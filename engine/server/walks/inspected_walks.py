"""Runs the walks of a single inspection, which also test what a running instance knows from its history."""

from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from functools import cached_property

from msgspec.structs import replace

from engine.config.discovery.http_ports import with_http_ports
from engine.core.codec import Malformed
from engine.core.redaction import redact_example
from engine.observe.checks.collector import Collector
from engine.observe.checks.mapping.externals import EXTERNAL
from engine.observe.checks.model import CheckedObject, CheckReport
from engine.observe.checks.sites.collectors import SiteCollector
from engine.observe.checks.sites.read.probes import TIMEOUT_S
from engine.observe.checks.sites.settings import SiteConfig
from engine.observe.checks.sites.targets import PageTarget
from engine.observe.checks.sites.walk_causes import REFUSED
from engine.observe.checks.traffic.request_samples import LoggedRequest
from engine.observe.host import clock
from engine.observe.host.contained import working_process
from engine.observe.host.effects import RequestTest
from engine.observe.host.local import HOST
from engine.observe.host.processes import name_of
from engine.observe.host.readings import NotRecordedError, reading
from engine.observe.platforms.discovered import DiscoveredService, kind_of
from engine.observe.topology.health import Availability, ExternalHealth
from engine.observe.topology.model import SystemMap
from engine.observe.topology.routing import serves_name
from engine.observe.walk.addresses import WEB_PORTS
from engine.observe.walk.further_faults import with_further_faults
from engine.observe.walk.listeners import walk_closed_port, walk_listener
from engine.observe.walk.model import Step, StepResult, Walk, WalkedService
from engine.observe.walk.read.remote import FleetSystem
from engine.observe.walk.read.stopped_proxies import StoppedProxy, stopped_proxies
from engine.observe.walk.refusals import walk_refused_reload
from engine.observe.walk.suspects import suspected
from engine.observe.walk.waits import lock_cause
from engine.observe.walk.walker import walk_service
from engine.observe.work.read.waits import read_lasting_lock
from engine.server.walks.direct_pages import (
    NamedUrl,
    direct_pages,
    direct_site,
    local_addresses_of,
    named_path,
    named_url,
    reject_malformed_url,
)
from engine.server.walks.machine_walks import TIME_LIMIT_S, host_in, run_walks

MAX_NAMED_SITES = 3


class InspectedWalks:
    """The walks of one inspection."""

    def __init__(
        self,
        discovered: Sequence[DiscoveredService],
        services: Mapping[str, WalkedService],
        report: CheckReport,
        settings: Sequence[SiteConfig],
        requests: Sequence[LoggedRequest],
        collectors: Sequence[Collector],
        requested: set[str],
    ) -> None:
        """Prepare the walks. The services whose own ports get a request are added to ``requested``."""
        self._discovered, self._services, self._report = discovered, dict(services), report
        self._settings, self._requests, self._collectors = settings, requests, collectors
        self._map, self._requested = report.system_map or SystemMap(), requested
        self._names = self._system()

    def run(self, target: str, *, tests_remote: bool = False) -> Iterator[Walk]:
        """Yield the walks of ``target``, or by default those that find a problem.

        Raises:
            Malformed: ``target`` is no site, service, URL or dependency of this machine.
        """
        if target not in self._services:
            reject_malformed_url(target)
        if not _is_thorough():
            yield from self._mapped(target, tests_remote=tests_remote)
            return
        deadline_s = clock.monotonic_s() + TIME_LIMIT_S
        walks = self._of(target, tests_remote=tests_remote) if target else self._all(deadline_s)
        sites, refusing = set[str](), set[str]()
        for walk in walks:
            is_due = _has_problem(walk) and clock.monotonic_s() < deadline_s
            yield self._completed(walk) if is_due else walk
            sites.add(walk.target)
            if walk.cause and walk.cause.check == REFUSED.id:
                refusing.update(walk.cause.services)
        proxies = {it.proxy for it in self._map.sites if not target or it.name in sites}
        for name in sorted((proxies - refusing) & self._services.keys()):
            if refused := walk_refused_reload(self._services[name], self._system()):
                yield refused

    def _mapped(self, target: str, path: str = "", *, tests_remote: bool = False) -> Iterator[Walk]:
        return run_walks(
            target,
            self._services,
            self._report,
            self._settings,
            self._requests,
            tests_remote=tests_remote,
            collectors=self._collectors,
            has_history=False,
            path=path,
        )

    def _all(self, deadline_s: float) -> Iterator[Walk]:
        walked, explained = set[str](), set[CheckedObject]()
        for walk in self._mapped(""):
            walked.add(walk.target)
            explained.update([walk.cause.object] if walk.cause else [])
            yield walk
        for proxy in self._stopped:
            is_broken = not (proxy.config.hosts or self._map.sites)
            if proxy.service.name not in walked and (proxy.sign_of_use or proxy.names or is_broken):
                yield self._stopped_walk(proxy)
        self._requested.update(walked)
        for name in self._services:
            is_due = name not in walked and clock.monotonic_s() < deadline_s
            if is_due and (own := self._direct_walk(name)) and _has_problem(own):
                is_known = own.cause is not None and own.cause.object in explained
                if not is_known or own.steps[0].result is StepResult.FAILED:
                    yield own
            if is_due and (locked := self._lock_walk(name)):
                yield locked

    def _of(self, target: str, *, tests_remote: bool) -> Iterable[Walk]:
        if own := self._direct_walk(target):
            if _has_problem(own):
                return [own]
            others = self._mapped(target, tests_remote=tests_remote)
            return (it if it.cause or it.is_site else _joined(own, it) for it in others)
        url = None if target in self._services else named_url(target)
        host = url.address.host if url else target.partition("/")[0].lower()
        has_web_port = url is None or url.address.port in WEB_PORTS
        if any(
            target == it.name or (has_web_port and serves_name(it, host)) for it in self._map.sites
        ):
            return self._mapped(target, named_path(target))
        is_own = url is not None and self._is_own(host)
        for proxy in self._stopped:
            is_named = any(host in it.names for it in proxy.config.hosts)
            ports = {at.port for it in proxy.config.hosts for at in it.bindings}
            if (
                is_named
                or target == proxy.service.name
                or (url and is_own and url.address.port in ports)
            ):
                return [self._stopped_walk(proxy)]
        if url and is_own:
            return self._of_url(url, target)
        return self._of_name(target, url, tests_remote=tests_remote)

    def _of_name(self, target: str, url: NamedUrl | None, *, tests_remote: bool) -> Iterator[Walk]:
        """Walk a site or a service, or else show the tests of a dependency with that host."""
        path = "" if target in self._services else named_path(target)
        try:
            yield from self._mapped(target, path, tests_remote=tests_remote)
        except Malformed:
            externals = [it for it in self._report.externals if _is_named(it.name, target, url)]
            # A plain word may be the service of another node, whose own walk shows more.
            if not externals or (tests_remote and not {".", ":"} & set(target)):
                raise
            yield from self._of_externals(externals)

    def _of_externals(self, externals: Sequence[ExternalHealth]) -> Iterator[Walk]:
        """Yield the results of the dependency check, and the walks of the callers for which it has failed."""
        affected: list[str] = []
        for health in externals:
            subject, steps = CheckedObject(EXTERNAL, health.name), list[Step]()
            failed = {it.service: it for it in self._report.findings if it.object == subject}
            affected += (it for it in failed if it in self._services)
            for caller in (it.caller for it in self._map.connections if it.callee == health.name):
                step = Step(f"{caller} → {health.name}", StepResult.UNKNOWN)
                if found := failed.get(caller):
                    step = replace(step, result=StepResult.FAILED, detail=found.past_summary)
                elif health.state is Availability.UP:
                    step = replace(step, result=StepResult.PASSED)
                steps.append(step)
            state = "" if health.state is Availability.UNKNOWN else f" is {health.state}"
            summary = f"{health.name}{state}: {health.detail}"
            yield Walk(health.name, health.state, summary, tuple(steps), is_site=False)
        sites = [it for it in self._map.sites if set(affected) & set(it.callees)]
        behind = {name for it in sites for name in it.callees}
        for name in dict.fromkeys((*(it.name for it in sites), *affected)):
            yield from () if name in behind else filter(_has_problem, self._mapped(name))

    def _of_url(self, url: NamedUrl, target: str) -> Iterable[Walk]:
        """Walk the site, the service or the process at a port of this machine."""
        host, port = url.address.host, url.address.port
        if (service := self._owner_of(port)) is None:
            with suppress(Malformed):  # The name may be that of a site without its listener.
                return list(self._mapped(target, url.path))
            return [walk_closed_port(url.address, self._services, self._system())]
        if sites := [it for it in self._map.sites if it.proxy == service.name]:
            published = service.record.published.items() if service.record else ()
            inner = next((to for at, to in published if at.port == port), port)
            sites.sort(
                key=lambda it: (
                    not serves_name(it, host),
                    (it.address and it.address.port) != inner,
                    bool(it.host_names),
                )
            )
            return self._mapped(sites[0].name, url.path)
        # A server of another protocol may store or execute the lines of a request.
        known = self._http.get(service.name)
        is_store = service.is_store or kind_of(self._program_at(port)[1])[1]
        if not (known and port in known.web_ports) and (is_store or not url.scheme):
            return [walk_service(service.name, self._services, self._system())]
        address = local_addresses_of(service).get(port, url.address)
        name = "" if ":" in host else host
        site = direct_site(service, address, is_tls=url.scheme == "https", host=name)
        reason = RequestTest.FRONT_PAGE if url.path == "/" else RequestTest.NAMED_BY_USER
        page = PageTarget(site, url.path, site.routes[0], reason=reason, is_direct=True)
        self._requested.add(service.name)
        return [walk_listener(page, service.name, self._services, self._system())]

    def _owner_of(self, port: int) -> WalkedService | None:
        """Return the service at a port of this machine. A process without a manager becomes one."""
        for service in self._services.values():
            if service.is_running and port in local_addresses_of(service):
                return service
        pid, program = self._program_at(port)
        if not pid:
            return None
        family = {pid, working_process(pid)}
        owners = (it.name for it in self._services.values() if family & set(it.pids))
        name = next(owners, f"{program}-{pid}")
        return self._services.setdefault(name, WalkedService(name=name, pids=(pid,)))

    def _program_at(self, port: int) -> tuple[int, str]:
        """Return the process that holds a port, or 0, and the name of the program that answers there."""
        if (holder := self._system().holder("", port)) is None:
            return 0, ""
        # A container's monitor holds the published port.
        inner = working_process(holder.pid)
        return holder.pid, holder.name if inner == holder.pid else redact_example(name_of(inner))

    def _is_own(self, host: str) -> bool:
        """Check whether a host name or an address leads to this machine."""
        found = self._names.resolve("", host) or ()
        return any(map(HOST.has_address, found))

    def _direct_walk(self, name: str) -> Walk | None:
        """Return the worst walk among a service's own HTTP ports, or None if it has no such port."""
        service = self._services.get(name)
        if service is None or not service.is_running or service.is_job or name not in self._http:
            return None
        walks: list[Walk] = []
        for page in direct_pages(self._http[name], service, self._map, self._settings):
            self._requested.add(name)
            walks.append(walk_listener(page, name, self._services, self._system()))
            if walks[-1].state is Availability.DOWN:
                break
        return max(
            walks, key=lambda it: (it.state is Availability.DOWN, bool(it.cause)), default=None
        )

    @cached_property
    def _http(self) -> Mapping[str, DiscoveredService]:
        listening = [it.name for it in self._discovered if it.ports]
        found = with_http_ports(self._discovered, listening) if listening else ()
        return {it.name: it for it in found}

    @cached_property
    def _stopped(self) -> list[StoppedProxy]:
        served = {name for it in self._map.sites for name in it.host_names}
        return list(stopped_proxies(self._services, served, self._is_own))

    def _stopped_walk(self, proxy: StoppedProxy) -> Walk:
        name = proxy.service.name
        self._services.setdefault(name, proxy.service)
        walk = walk_service(name, self._services, self._system())
        sites = proxy.names
        shown = ", ".join(sites[:MAX_NAMED_SITES]) + " and more" * (len(sites) > MAX_NAMED_SITES)
        summary = f"{name} is not running, so nothing serves {shown or 'its site'}"
        if not proxy.sign_of_use:
            summary += ", but there is no sign of visitors"
            return replace(walk, state=Availability.UNKNOWN, summary=summary)
        cause = walk.cause and walk.cause.with_evidence(proxy.sign_of_use)
        return replace(walk, summary=summary, cause=cause)

    def _lock_walk(self, name: str) -> Walk | None:
        """Return the walk of a service without a port that waits for an idle process's lock."""
        service = self._services[name]
        is_reported = any(it.service == name for it in self._report.findings if it.severity)
        if service.listeners or service.is_job or is_reported or not service.pids:
            return None
        daemons = (it for it in self._services.values() if it is not service and not it.is_job)
        with suppress(NotRecordedError):
            if lock := read_lasting_lock(service.pids, [pid for it in daemons for pid in it.pids]):
                step = Step(f"{name} → {lock[0]}", StepResult.FAILED, "locked by an idle process")
                cause, summary = suspected(lock_cause(name, *lock)), f"{name} waits for a lock"
                return Walk(name, Availability.UNKNOWN, summary, (step,), cause, is_site=False)
        return None

    def _completed(self, walk: Walk) -> Walk:
        probed = (it.probed for it in self._collectors if isinstance(it, SiteCollector))
        pages = [it[walk.target].page for it in probed if walk.is_site and walk.target in it]
        if not pages and (walk.is_site or walk.target not in self._services):
            return walk
        return with_further_faults(walk, next(iter(pages), None), self._services, self._system())

    def _system(self) -> FleetSystem:
        return FleetSystem(self._services, TIMEOUT_S)


def _is_named(external: str, target: str, url: NamedUrl | None) -> bool:
    """Check whether ``target`` has the host of a dependency, and its port if it has any."""
    host, _, port = external.rpartition(":")
    is_host = host.strip("[]") in (target, host_in(target))
    return is_host and (url is None or str(url.address.port) == port)


def _has_problem(walk: Walk) -> bool:
    return walk.cause is not None or walk.state is Availability.DOWN


def _joined(first: Walk, second: Walk) -> Walk:
    return replace(first, steps=tuple(dict.fromkeys((*first.steps, *second.steps))))


def _is_thorough() -> bool:
    """Check whether the machine can answer the further tests. An older recording cannot."""
    with suppress(NotRecordedError):
        return _has_further_tests()
    return False


@reading("walk.further_tests", is_optional=True)
def _has_further_tests() -> bool:
    return True
