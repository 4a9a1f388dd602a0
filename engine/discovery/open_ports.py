"""Which port of this machine says whether a database takes connections (a shell).

Databases have no page. Whoever else has none is not asked so: a web server or a worker pool that hangs
still has the kernel take connections for it, and would be called well.
"""

import asyncio
from collections.abc import Iterable

import msgspec

from engine.discovery.processes import shares_our_network
from engine.orchestrators.found import Found, kind_of
from engine.telemetry.adapters.health_probe import TCP, accepts

__all__ = ["with_open_ports"]


async def with_open_ports(services: Iterable[Found]) -> tuple[Found, ...]:
    """``services``, where each database has the local port that took a connection."""
    return tuple(await asyncio.gather(*map(_with_port, services)))


async def _with_port(service: Found) -> Found:
    is_asked = service.health or service.job or service.state
    # The port of a container may be somebody else's on this machine.
    if is_asked or not kind_of(service.program)[1] or not shares_our_network(service.pid):
        return service
    for port in service.ports:
        address = service.address_of(port)
        try:
            if await accepts(address):
                return msgspec.structs.replace(service, health=f"{TCP}{address}")
        except (OSError, TimeoutError):
            continue
    return service
