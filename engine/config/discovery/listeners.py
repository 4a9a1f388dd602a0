"""Discovery of the local address at which each port of a service accepts connections."""

import asyncio
from collections.abc import Iterable

import msgspec

from engine.config.discovery.processes import listening_addresses
from engine.config.discovery.sockets import connect_addresses
from engine.observe.host.local import HOST, Endpoint
from engine.observe.platforms.discovered import DiscoveredService
from engine.observe.topology.peers import is_exposed
from engine.observe.topology.proxy.model import Address

CONNECT_TIMEOUT_S = 1.0
MAX_PORTS = 32


async def with_listeners(services: Iterable[DiscoveredService]) -> tuple[DiscoveredService, ...]:
    """Return ``services`` with the address for each port on which they listen."""
    return tuple(await asyncio.gather(*map(_with_listeners, services)))


async def _with_listeners(service: DiscoveredService) -> DiscoveredService:
    bound = await asyncio.to_thread(listening_addresses, service)
    listeners = {}
    for port in service.ports[:MAX_PORTS]:
        first, *others = connect_addresses(bound.get(port, ()))
        listeners[port] = first if not others or await _accepts(first, port) else others[0]
    public = (
        port for port in listeners for it in bound.get(port, ()) if is_exposed(Address(it, port))
    )
    return msgspec.structs.replace(
        service, listeners=listeners, public_ports=tuple(dict.fromkeys(public))
    )


async def _accepts(address: str, port: int) -> bool:
    endpoint = Endpoint(host=address, port=port)
    return await asyncio.to_thread(HOST.test_socket, endpoint, CONNECT_TIMEOUT_S) == 0
