"""Discovery of TCP health checks for local databases.

Databases have no HTTP health endpoint. Other services get no TCP check, because the kernel still
accepts connections for a hung web server or worker pool, which would then look healthy.
"""

import asyncio
from collections.abc import Iterable

import msgspec

from engine.config.discovery.processes import shares_our_network
from engine.observe.platforms.discovered import DiscoveredService, kind_of
from engine.observe.telemetry.adapters.health_probe import TCP, accepts_connections


async def with_open_ports(services: Iterable[DiscoveredService]) -> tuple[DiscoveredService, ...]:
    """Return ``services`` with a TCP health check for each database that accepts a local connection."""
    return tuple(await asyncio.gather(*map(_with_port, services)))


async def _with_port(service: DiscoveredService) -> DiscoveredService:
    has_check = service.health or service.job or service.state
    # On the host, a container's port number may belong to another process.
    if has_check or not kind_of(service.program)[1] or not shares_our_network(service.pid):
        return service
    for port in service.ports:
        address = service.address_of(port)
        try:
            if await accepts_connections(address):
                return msgspec.structs.replace(service, health=f"{TCP}{address}")
        except OSError, TimeoutError:
            continue
    return service
