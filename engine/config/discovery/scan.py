"""Discovery scan: queries all orchestrators concurrently, then inspects processes and sockets."""

import asyncio
from collections import Counter
from collections.abc import Awaitable, Callable, Iterable, Mapping, Sequence
from typing import TYPE_CHECKING

import msgspec

from engine.config.discovery.aliases import with_own_names
from engine.config.discovery.calls import calls
from engine.config.discovery.capabilities import with_objection
from engine.config.discovery.listeners import with_listeners
from engine.config.discovery.processes import Connections, metrics_addresses, with_processes
from engine.config.discovery.prometheus_metrics import Metrics
from engine.config.services import internal_name
from engine.remediation.orchestrators.discovered import Found, FoundCall, Looked, Promised, one_line
from engine.remediation.orchestrators.discovery_options import PROMETHEUS, TOOLS, Where
from engine.remediation.orchestrators.parse_errors import MISREAD, misread
from engine.remediation.orchestrators.registry import ORCHESTRATORS, finds

if TYPE_CHECKING:
    from engine.config.discovery.http_endpoints import Front
    from engine.config.discovery.monitoring_tools import MonitoringTool

__all__ = ["TOOLS", "Surroundings", "Where", "look_around"]

WATCHED_S = 2.0
"""How long connections are sampled. A call lasts only milliseconds, but it recurs."""
LOOK_EVERY_S = 0.05


class Surroundings(msgspec.Struct, frozen=True):
    """Everything that a discovery scan found."""

    services: tuple[Found, ...]
    calls: tuple[FoundCall, ...]
    metrics: Metrics
    promise: Promised | None = None
    """The user-facing URL to probe, if one was found."""


async def look_around(where: Where, tell: Callable[[Looked], None]) -> Surroundings:
    """Run a discovery scan, calling ``tell`` with each tool's result as soon as it arrives."""
    found: list[Found] = []
    for answer in asyncio.as_completed(_questions(where, tell)):
        looked = await answer
        tell(looked)
        found += looked.services
    services = _told_apart(found)
    services = await asyncio.to_thread(
        lambda: tuple(with_own_names([with_objection(with_processes(it)) for it in services]))
    )
    services, seen = await _watched(await with_listeners(services))
    known, metrics = calls(services, seen), Metrics(where.prometheus)
    asks = "prometheus" in where.tools
    services, pages, watchers = await _asked(services, known, metrics_addresses() if asks else ())
    if asks:
        told, metrics = await _counted(where.prometheus, services, watchers)
        for looked in told:
            tell(looked)
    from engine.config.discovery.http_endpoints import choose_probe

    promise = await choose_probe(services, known, pages, watchers.keys())
    services = await _with_open_ports(services)
    return Surroundings(services, known, metrics, promise)


def _questions(where: Where, tell: Callable[[Looked], None]) -> list[Awaitable[Looked]]:
    """Return the queries for each orchestrator. Unavailable ones are reported to ``tell`` at once."""
    wanted = (it for it in ORCHESTRATORS if it in where.tools)
    return [_answer(it, one) for it in wanted for one in finds(it).questions(where, tell)]


async def _answer(orchestrator: str, question: Awaitable[Looked]) -> Looked:
    try:
        return await question
    except MISREAD as error:
        return Looked(orchestrator, False, one_line(misread(error)))


async def _asked(
    services: tuple[Found, ...], known: Sequence[FoundCall], addresses: Iterable[str]
) -> tuple[tuple[Found, ...], Mapping[str, "Front"], Mapping[str, "MonitoringTool"]]:
    """Return the services with verified health endpoints, their front pages and any monitoring tools."""
    # Imported here because aiohttp takes a third of a second to load.
    from engine.config.discovery.http_endpoints import (
        pages_elsewhere,
        pages_of,
        watchers_at,
        with_own_health,
    )

    services = await with_own_health(services, known)
    pages = await pages_of(services) | await pages_elsewhere(services)
    answering = (it.url for it in pages.values() if it.is_reached)
    watchers = await watchers_at([*answering, *addresses])
    return services, pages, watchers


async def _with_open_ports(services: tuple[Found, ...]) -> tuple[Found, ...]:
    """Return the services, with a TCP health check added for each database."""
    from engine.config.discovery.open_ports import with_open_ports

    return await with_open_ports(services)


async def _counted(
    usual: str, services: tuple[Found, ...], watchers: Mapping[str, "MonitoringTool"]
) -> tuple[list[Looked], Metrics]:
    """Return status messages, and the metrics of the Prometheus server that covers most services."""
    from engine.config.discovery.health_and_metrics import look_at_any_prometheus
    from engine.config.discovery.monitoring_tools import MonitoringTool

    others = [url for url, kind in watchers.items() if kind is MonitoringTool.PROMETHEUS]
    looked, metrics = await look_at_any_prometheus(
        [usual] if usual != PROMETHEUS else [*others, usual], services
    )
    alerting = [
        Looked("alertmanager", True, f"{url}: it may send its alerts here: docs/operations.md")
        for url, kind in watchers.items()
        if kind is MonitoringTool.ALERTMANAGER
    ]
    return [looked, *alerting], metrics


def _told_apart(found: Iterable[Found]) -> tuple[Found, ...]:
    """Sort the services by location and name, and add the location to names that collide."""
    ordered = sorted(found, key=lambda it: (it.place, it.name))
    count = Counter(internal_name(it.name) for it in ordered)
    taken: set[str] = set()
    services = []
    for service in ordered:
        name, place = one_line(service.name) or service.place, one_line(service.place)
        if count[internal_name(name)] > 1:
            name = f"{name} ({service.place})"
        number = 2
        while internal_name(name) in taken:
            name, number = f"{service.name} {number}", number + 1
        taken.add(internal_name(name))
        services.append(msgspec.structs.replace(service, name=name, place=place))
    return tuple(services)


async def _watched(
    services: tuple[Found, ...],
) -> tuple[tuple[Found, ...], Mapping[str, frozenset[str]]]:
    """Return the services with their health endpoints, and the connections seen in the meantime."""
    if not services:
        return services, {}
    from engine.config.discovery.health_and_metrics import with_health

    connections = Connections(services)

    async def watch() -> None:
        while True:
            await asyncio.to_thread(connections.look)
            await asyncio.sleep(LOOK_EVERY_S)

    watching = asyncio.create_task(watch())
    healthy, _ = await asyncio.gather(with_health(services), asyncio.sleep(WATCHED_S))
    watching.cancel()
    await asyncio.gather(watching, return_exceptions=True)
    return healthy, connections.result()
