"""Which services a site's outage concerns, on a server whose sites share a proxy. No I/O."""

from collections.abc import Collection

from engine.agents.symptoms.call_graph import with_dependencies
from engine.core.types import ServiceName
from engine.observe.checks.sites.outages import OWN_STATUSES
from engine.observe.fleet.instances import siblings_of
from engine.observe.fleet.manifest import Manifest
from engine.observe.telemetry.check_results import TrackedFinding
from engine.observe.telemetry.probe_failures import PROBE, TIMEOUT, status_reason
from engine.observe.telemetry.sliding_window import SlidingWindow

_BACKEND_FAILURES = frozenset({TIMEOUT, *map(status_reason, (500, 502, 503, 504))})


def services_behind(finding: TrackedFinding, window: SlidingWindow) -> frozenset[ServiceName]:
    """Return the services that the failed request needs: the proxy, its backend and what that calls."""
    site = window.checks.sites.get(finding.site)
    proxy = ServiceName(site.proxy) if site is not None else finding.service
    backends = {finding.service, *finding.affected} - {proxy}
    return with_dependencies(backends, window.manifest) | {proxy}


def site_may_need(finding: TrackedFinding, service: ServiceName, window: SlidingWindow) -> bool:
    """Check whether the site of ``finding`` needs ``service``, or is unknown."""
    site = window.checks.sites.get(finding.site)
    if site is None or service in services_behind(finding, window):
        return True
    return service in with_dependencies({ServiceName(it) for it in site.callees}, window.manifest)


def services_of_other_sites(window: SlidingWindow, backend: ServiceName) -> frozenset[ServiceName]:
    """Return the backends that the sites of ``backend`` do not need. A proxy has no such sites."""
    sites = window.checks.sites.values()
    own = {ServiceName(name) for it in sites if backend in it.callees for name in it.callees}
    if not own:
        return frozenset()
    backends = frozenset(ServiceName(name) for it in sites for name in it.callees)
    return backends - own - with_dependencies(own, window.manifest)


def is_independent_backend(service: str, blamed: str, manifest: Manifest) -> bool:
    """Check whether no call, not even a guessed one, leads from either service to the other."""
    return (
        manifest.spec(service) is not None
        and service not in (blamed, *manifest.callers_of(ServiceName(blamed)))
        and blamed not in manifest.callers_of(ServiceName(service))
        and service not in siblings_of(manifest, ServiceName(blamed))
    )


def passes_on_probe_failure(window: SlidingWindow, proxy: str, now_ms: int) -> bool:
    """Check whether a failing backend of ``proxy`` explains why the user-facing probe of ``proxy`` fails."""
    failures = window.check_failures.current(now_ms, proxy)
    if any(it.check != PROBE or it.reason not in _BACKEND_FAILURES for it in failures):
        return False
    backends = {
        name for it in window.checks.sites.values() if it.proxy == proxy for name in it.callees
    }
    down = {it.service for it in window.checks.current(now_ms) if it.is_site_outage}
    return proxy not in down and not down.isdisjoint(backends)


def unrelated_backends(
    window: SlidingWindow, failing: Collection[ServiceName], now_ms: int
) -> frozenset[ServiceName]:
    """Return the services that serve only other sites than those of the ``failing`` services.

    That includes a proxy that refuses one of the sites that it serves by itself.
    """
    sites = window.checks.sites.values()
    down = [it for it in window.checks.critical(now_ms) if it.is_site_outage]
    own = [it for it in down if it.service in failing]
    backends = {ServiceName(name) for it in sites for name in it.callees}
    proxies = {ServiceName(it.proxy) for it in sites}
    if not own and proxies.issuperset(failing):
        own = down  # The proxy's log or probe has shown their outage first.
    if not own and (backends.isdisjoint(failing) or not proxies.isdisjoint(failing)):
        return frozenset()
    names = {it.site for it in own}
    related = (
        it for it in sites if it.name in names or any(name in failing for name in it.callees)
    )
    serving = {*failing, *(ServiceName(name) for it in related for name in it.callees)}
    if any(window.dead_for(it.service, now_ms)[0] for it in own):
        # A running backend may use a store by a call that is not known. A dead one is a lead itself.
        backends |= with_dependencies(backends, window.manifest)
    refusing = {it.service for it in down if it.recorded.value in OWN_STATUSES} & proxies
    return (
        frozenset(backends | refusing)
        - serving
        - with_dependencies(serving - proxies, window.manifest)
    )


def relaying_proxies(
    window: SlidingWindow, failing: Collection[ServiceName], now_ms: int
) -> frozenset[ServiceName]:
    """Return the proxies that serve other sites, and only pass on and log the errors of ``failing``."""
    down = {it.site: it for it in window.checks.critical(now_ms) if it.is_site_outage}
    sites = window.checks.sites
    own = [it for it in down.values() if it.service in failing and it.site in sites]
    relaying = {sites[it.site].proxy for it in own if it.recorded.value == 500}
    serving = {it.proxy for it in sites.values() if it.name not in down}
    return frozenset(map(ServiceName, relaying & serving)) - {it.service for it in own}


def awaits_site_probe(window: SlidingWindow, failing: Collection[ServiceName], now_ms: int) -> bool:
    """Check whether ``failing`` serves one of several sites, and no probe shows yet which is down."""
    sites = window.checks.sites.values()
    if len(sites) < 2 or any(
        it.failed_sites and it.service in failing for it in window.checks.critical(now_ms)
    ):
        return False
    if any(window.is_halted(it, now_ms) for it in failing):
        return False  # The probes would have to time out twice, which takes longer than the wait.
    entries = (name for it in sites for name in (it.callees if it.is_ingress else (it.proxy,)))
    serving = with_dependencies({*map(ServiceName, entries)}, window.manifest)
    return not serving.isdisjoint(failing)


def services_of_failing_sites(window: SlidingWindow, now_ms: int) -> set[ServiceName]:
    """Return the services of the sites that are down, unless that is all sites, which locates nothing."""
    failing = [it for it in window.checks.critical(now_ms) if it.failed_sites]
    others = set(window.checks.sites).difference(*(it.failed_sites for it in failing))
    return {it.service for it in failing} if others else set()


def only_site_of(window: SlidingWindow, services: Collection[ServiceName]) -> str:
    """Return the site that leads to ``services``, or "" unless there is exactly one."""
    above = {*services}.union(*map(window.manifest.callers_of, services))
    sites = window.checks.sites.values()
    found = [it.name for it in sites if it.proxy in services or not above.isdisjoint(it.callees)]
    return found[0] if len(found) == 1 else ""
