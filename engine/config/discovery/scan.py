"""Discovery scan: queries all orchestrators concurrently, then inspects processes and sockets."""

import asyncio
from collections import Counter
from collections.abc import Awaitable, Callable, Iterable, Mapping, Sequence
from typing import TYPE_CHECKING
from urllib.parse import urlsplit

import msgspec

from engine.config.discovery.aliases import with_unique_aliases
from engine.config.discovery.calls import infer_calls
from engine.config.discovery.capabilities import with_resource_error
from engine.config.discovery.http_ports import with_http_ports
from engine.config.discovery.listeners import with_listeners
from engine.config.discovery.monitoring_tools import MonitoringTool, may_be_monitoring_tool
from engine.config.discovery.probe_target import with_front_page_check
from engine.config.discovery.processes import metrics_addresses, with_processes
from engine.config.discovery.project_names import name_with_project
from engine.config.discovery.prometheus_metrics import Metrics
from engine.config.discovery.undo import with_undo
from engine.config.services import internal_name
from engine.core.process.daemon_thread import run_in_daemon_thread
from engine.observe.checks.sites.settings import SiteConfig
from engine.observe.host.readings import is_real, strand
from engine.observe.platforms.discovered import (
    DiscoveredCall,
    DiscoveredEntryPoint,
    DiscoveredService,
    DiscoveryResult,
    one_line,
)
from engine.observe.platforms.discovery_options import (
    PROMETHEUS,
    DiscoveryOptions,
    PrometheusAccess,
)
from engine.observe.platforms.parse_errors import PARSE_ERRORS, describe_parse_error
from engine.observe.platforms.registry import (
    ORCHESTRATORS,
    binding_type,
    discovery_module,
    has_local_services,
)
from engine.observe.topology.builder import known_connections
from engine.observe.topology.health import SiteHealth
from engine.observe.topology.model import SystemMap

if TYPE_CHECKING:
    from engine.config.discovery.probe_target import FrontPage


class ScanResult(msgspec.Struct, frozen=True):
    """Everything that a discovery scan found."""

    services: tuple[DiscoveredService, ...]
    calls: tuple[DiscoveredCall, ...]
    metrics: Metrics
    probe: DiscoveredEntryPoint | None = msgspec.field(name="promise", default=None)
    """The user-facing URL to probe, if one was found."""
    system_map: SystemMap = SystemMap()
    sites: tuple[SiteHealth, ...] = ()

    def renamed(self, names: Mapping[str, str]) -> ScanResult:
        """Return this result with other names for some services, also in the calls and the probe."""

        def new(name: str) -> str:
            return names.get(name, name)

        replace, probe = msgspec.structs.replace, self.probe
        calls = (replace(it, caller=new(it.caller), callee=new(it.callee)) for it in self.calls)
        return replace(
            self,
            services=tuple(replace(it, name=new(it.name)) for it in self.services),
            calls=tuple(calls),
            probe=probe and replace(probe, service=new(probe.service)),
        )


async def discover_services(
    where: DiscoveryOptions,
    on_result: Callable[[DiscoveryResult], None],
    configured: Sequence[DiscoveredService] = (),
    *,
    from_metrics: bool = False,
    sites: Sequence[SiteConfig] = (),
) -> ScanResult:
    """Run a discovery scan, and pass each tool's result to the given callback as soon as it arrives.

    Args:
        where: The tools to query.
        on_result: The callback.
        configured: The services in the settings, for which metrics are looked up too.
        from_metrics: Whether to take the services from Prometheus if no orchestrator has any.
        sites: The settings of the sites' probes.
    """
    listed = await list_services(where, on_result)
    if not listed and not from_metrics:
        listed = await _schedulers(where, configured, on_result)
    listed = await with_listeners(listed)
    mapped = await _map_services(await asyncio.to_thread(with_http_ports, listed), sites)
    services, known, metrics = mapped.services, mapped.calls, Metrics(where.prometheus)
    asks = "prometheus" in where.tools
    services, pages, monitoring_tools = await _discover_endpoints(
        services, known, metrics_addresses() if asks else ()
    )
    if asks:
        found = {internal_name(it.name) for it in services}
        wanted = (*services, *(it for it in configured if internal_name(it.name) not in found))
        metrics_results, metrics = await _discover_metrics(
            where, wanted, monitoring_tools, from_metrics=from_metrics
        )
        for discovery in metrics_results:
            on_result(discovery)
    from engine.config.discovery.http_endpoints import choose_probe

    entry_point = await choose_probe(services, known, pages, monitoring_tools.keys())
    unprobed = {
        name: it for name, it in pages.items() if not entry_point or entry_point.service != name
    }
    services = tuple(with_front_page_check(it, unprobed.get(it.name)) for it in services)
    services = await asyncio.to_thread(with_undo, await _with_open_ports(services))
    if from_metrics and not services and not configured:
        services = _services_in(metrics)
    return ScanResult(services, known, metrics, entry_point, mapped.system_map, mapped.sites)


async def _schedulers(
    where: DiscoveryOptions,
    configured: Sequence[DiscoveredService],
    on_result: Callable[[DiscoveryResult], None],
) -> tuple[DiscoveredService, ...]:
    """Return the schedulers of a machine that runs only jobs, because a fleet needs one service."""
    from engine.observe.work.read.jobs import own_jobs

    tools = tuple(it for it in await local_platforms() if it in where.tools)
    if not tools or not (await asyncio.to_thread(own_jobs))[0]:
        return ()
    wider = msgspec.structs.replace(where, tools=tools, with_schedulers=True)
    names = {it.name for it in configured}
    found = await list_services(wider, lambda _: None)
    found = tuple(it for it in found if not names or internal_name(it.name) in names)
    for it in found:
        on_result(
            DiscoveryResult(it.location, True, f"{it.name}, which starts this machine's jobs")
        )
    return found


def _services_in(metrics: Metrics) -> tuple[DiscoveredService, ...]:
    """Return the services that only a Prometheus server knows. They can be monitored, but not fixed."""
    kinds = dict(metrics.kinds)
    # Names such as "Payments" and "payments" are the same service.
    names = {internal_name(it): it for it in sorted(metrics.services)}.values()
    return tuple(
        DiscoveredService(
            name=it, location="prometheus", resource={}, state="unknown", program=kinds.get(it, it)
        )
        for it in names
    )


async def local_platforms() -> tuple[str, ...]:
    """Return the platforms whose services run on this machine, for ``DiscoveryOptions.tools``.

    A cluster, a remote container host and the processes without a manager are left out.
    """
    return tuple([it for it in ORCHESTRATORS if await has_local_services(it)])


async def list_services(
    where: DiscoveryOptions, on_result: Callable[[DiscoveryResult], None]
) -> tuple[DiscoveredService, ...]:
    """Return the orchestrators' services with their processes' details. No service gets a request."""
    found: list[DiscoveredService] = []
    queries = [asyncio.ensure_future(it) for it in _orchestrator_queries(where, on_result)]
    # A replay cannot reproduce the order in which the results arrive.
    answers: Iterable[Awaitable[DiscoveryResult]] = (
        asyncio.as_completed(queries) if is_real() else queries
    )
    for answer in answers:
        discovery = await answer
        on_result(discovery)
        found += discovery.services
    services = _with_unique_names(found)
    return await asyncio.to_thread(
        lambda: tuple(
            with_unique_aliases([with_resource_error(with_processes(it)) for it in services])
        )
    )


def _orchestrator_queries(
    where: DiscoveryOptions, on_result: Callable[[DiscoveryResult], None]
) -> list[Awaitable[DiscoveryResult]]:
    """Return the discovery queries to run against the selected orchestrators.

    Unavailable orchestrators are reported at once through the given callback.
    """
    wanted = (it for it in ORCHESTRATORS if it in where.tools)
    return [
        _query_result(it, number, one)
        for it in wanted
        for number, one in enumerate(discovery_module(it).questions(where, on_result))
    ]


async def _query_result(
    orchestrator: str, number: int, question: Awaitable[DiscoveryResult]
) -> DiscoveryResult:
    try:
        with strand(f"{orchestrator} {number}"):
            await asyncio.sleep(0)  # All strands must begin before one ends and advances the clock.
            return await question
    except PARSE_ERRORS as error:
        return DiscoveryResult(orchestrator, False, one_line(describe_parse_error(error)))


async def _discover_endpoints(
    services: tuple[DiscoveredService, ...],
    known: Sequence[DiscoveredCall],
    addresses: Iterable[str],
) -> tuple[tuple[DiscoveredService, ...], Mapping[str, FrontPage], Mapping[str, MonitoringTool]]:
    """Return the services with verified health endpoints, their front pages and any monitoring tools."""
    # Imported here because aiohttp takes a third of a second to load.
    from engine.config.discovery.http_endpoints import (
        cluster_pages,
        monitoring_tools_at,
        pages_of,
        with_own_health,
    )

    services = await with_own_health(services, known)
    pages = await pages_of(services) | await cluster_pages(services)
    # Other applications get no request for the status pages of a monitoring tool.
    tools = (
        page.url
        for it in services
        if (page := pages.get(it.name)) and page.is_reached
        if may_be_monitoring_tool(f"{it.name} {it.program}", page.answer)
    )
    monitoring_tools = await monitoring_tools_at([*tools, *addresses])
    return services, pages, monitoring_tools


async def _with_open_ports(
    services: tuple[DiscoveredService, ...],
) -> tuple[DiscoveredService, ...]:
    """Return the services, with a TCP health check added for each database."""
    from engine.config.discovery.open_ports import with_open_ports

    return await with_open_ports(services)


async def _discover_metrics(
    where: DiscoveryOptions,
    services: tuple[DiscoveredService, ...],
    monitoring_tools: Mapping[str, MonitoringTool],
    *,
    from_metrics: bool = False,
) -> tuple[list[DiscoveryResult], Metrics]:
    """Return status messages, and the metrics of the Prometheus server that covers most services."""
    from engine.config.discovery.health_and_metrics import (
        query_best_prometheus,
        query_prometheus_metrics,
    )

    others = [url for url, kind in monitoring_tools.items() if kind is MonitoringTool.PROMETHEUS]
    usual, access = where.prometheus, where.prometheus_access
    is_chosen = usual != PROMETHEUS or access != PrometheusAccess()
    holders = (it for it in services if urlsplit(PROMETHEUS).port in it.ports)
    is_free = all(may_be_monitoring_tool(f"{it.name} {it.program}", None) for it in holders)
    if from_metrics and not services:
        discovery, metrics = await query_prometheus_metrics(usual, None, (), access)
    elif urls := [usual] if is_chosen else others + [usual] * is_free:
        discovery, metrics = await query_best_prometheus(urls, services, access)
    else:
        reason = f"{usual} belongs to another service; name the server with --prometheus"
        discovery, metrics = DiscoveryResult("prometheus", False, reason), Metrics(usual)
    omitted = [
        DiscoveryResult("prometheus", False, one_line(f"not read. {it}")) for it in metrics.left_out
    ]
    alerting = [
        DiscoveryResult(
            "alertmanager", True, f"{url}: to forward its alerts, see docs/how-to/telemetry.md"
        )
        for url, kind in monitoring_tools.items()
        if kind is MonitoringTool.ALERTMANAGER
    ]
    return [discovery, *omitted, *alerting], metrics


def _with_unique_names(found: Iterable[DiscoveredService]) -> tuple[DiscoveredService, ...]:
    """Sort the services by location and name, and add the project or location to names that collide.

    What any user can start never changes the name of one of the machine's own services.
    """

    def is_personal(it: DiscoveredService) -> bool:
        kind = binding_type(it.resource)
        return (kind is not None and kind.is_personal) or "owner" in it.resource

    ordered = sorted(
        found, key=lambda it: (is_personal(it), it.location, it.name, str(it.resource))
    )
    count = Counter(internal_name(it.name) for it in ordered)
    own_count = Counter(internal_name(it.name) for it in ordered if not is_personal(it))
    taken: set[str] = set()
    services = []
    for service in ordered:
        name, location = one_line(service.name) or service.location, one_line(service.location)
        if (count if is_personal(service) else own_count)[internal_name(name)] > 1:
            qualified = name_with_project(service)
            key = internal_name(qualified)
            is_free = qualified and key not in own_count and key not in taken
            name = qualified if is_free else f"{name} ({service.location})"
        number = 2
        while internal_name(name) in taken:
            name, number = f"{service.name} {number}", number + 1
        taken.add(internal_name(name))
        services.append(msgspec.structs.replace(service, name=name, location=location))
    return tuple(services)


async def _map_services(
    services: tuple[DiscoveredService, ...], sites: Sequence[SiteConfig]
) -> ScanResult:
    """Find the services' health endpoints while their connections are mapped."""
    if not services:
        return ScanResult((), (), Metrics(""))
    from engine.config.discovery.health_and_metrics import with_health
    from engine.config.discovery.mapping import map_once, with_mapped_calls
    from engine.config.discovery.site_logs import with_site_logs
    from engine.config.discovery.targets import read_states, service_target

    states = await read_states([it for it in services if it.pid])
    calls = infer_calls(services, {})
    targets = tuple(
        service_target(it, states.get(it.name), [to.callee for to in calls if to.caller == it.name])
        for it in services
    )
    known = known_connections((it.caller, it.callee, it.known_by) for it in calls)
    healthy, (system_map, health) = await asyncio.gather(
        with_health(services), run_in_daemon_thread(lambda: map_once(targets, known, sites))
    )
    return ScanResult(
        tuple(with_site_logs(it, system_map) for it in healthy),
        with_mapped_calls(calls, system_map),
        Metrics(""),
        None,
        system_map,
        health,
    )
