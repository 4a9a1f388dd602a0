"""Implementation of ``chaos.faults.external_target.ExternalFaultTarget`` for the demo shop."""

import asyncio
import resource
import signal
import time
from typing import Any
from urllib.parse import quote

import msgspec

from chaos.faults.toxics import Toxic
from chaos.fleet.direct_http import get_status
from chaos.fleet.hosts_file import ShopHostsFile, hosts_path
from chaos.fleet.load import CHECKOUT_PERMILLE
from chaos.fleet.memory_limit import CgroupMemoryLimit
from chaos.fleet.process import ShopProcess
from chaos.fleet.routes import PRIMARY_ROUTE, STANDBY_ROUTE
from chaos.fleet.service_log import ShopServiceLog
from chaos.fleet.service_manager import ShopServiceManager, ShopServiceSlot
from chaos.fleet.small_disk import SmallDisk
from chaos.fleet.traffic import ShopTrafficController
from chaos.fleet.wiring import LOOPBACK, link_name, proxy_name
from engine.observe.host.procfs import read_process_state

THROTTLE_PERIOD_S = 0.8
"""A throttled service runs once in each period.

With this one, it passes health checks but serves customers late.
"""
LINK_TIMEOUT_S = 1.5
STORE_PINGS = {
    # A PostgreSQL SSLRequest and a Redis PING. Both get a reply before authentication.
    "postgres": bytes.fromhex("0000000804d2162f"),
    "redis": b"PING\r\n",
}


class ShopExternalFaultTarget:
    """Fault operations on the demo shop's processes, links, names, logs and traffic."""

    def __init__(self, floor: ShopServiceManager, customers: ShopTrafficController) -> None:
        """Store the demo shop's service manager and traffic controller, which the faults act on."""
        self._service_manager = floor
        self._customers = customers
        self._names = ShopHostsFile(hosts_path(customers.paths.fleet))
        self._disk = SmallDisk(customers.paths.fleet, floor.postgres)
        self._memory = CgroupMemoryLimit()
        self._starving: dict[str, asyncio.Task[None]] = {}

    def _run(self, service: str) -> ShopProcess | None:
        slot = self._service_manager.slot(service)
        return slot.run if slot is not None else None

    # --- processes ------------------------------------------------------------------------------

    def halt(self, service: str, *, on: bool) -> None:
        """Suspend the service's process, or resume it if ``on`` is false."""
        run = self._run(service)
        if run is not None:
            run.signal(signal.SIGSTOP if on else signal.SIGCONT)

    def halted(self, service: str) -> bool:
        """Check whether the service's process is suspended."""
        run = self._run(service)
        return run is not None and run.alive and process_state(run.pid) == "T"

    async def run_several(self, service: str, runs: int) -> bool:
        """Scale the service to the given number of replicas. Return whether that succeeded."""
        slot = self._service_manager.slot(service)
        if slot is None:
            return False
        async with slot.lock:
            return await self._service_manager.instances.scale(service, str(runs)) is True

    def halt_run(self, service: str, number: int, *, on: bool) -> None:
        """Suspend one replica of the service, or resume it if ``on`` is false.

        Replicas are numbered from 1, and the first cannot be suspended this way. Do nothing if the
        replica does not exist.
        """
        for run in self._service_manager.instances.more(service)[number - 2 : number - 1]:
            run.signal(signal.SIGSTOP if on else signal.SIGCONT)

    def halted_run(self, service: str, number: int) -> bool:
        """Check whether the given replica of the service is suspended but still receives requests."""
        runs = self._service_manager.instances.more(service)[number - 2 : number - 1]
        is_in_rotation = self._service_manager.instances.is_in_rotation(service, number)
        return is_in_rotation and any(process_state(run.pid) == "T" for run in runs)

    def starve(self, service: str, percent: int) -> None:
        """Limit the service to ``percent`` of its CPU time, even across restarts. 100 removes the limit."""
        former = self._starving.pop(service, None)
        if former is not None:
            former.cancel()
        slot = self._service_manager.slot(service)
        if slot is not None and 0 < percent < 100:
            self._starving[service] = asyncio.create_task(_throttle_cpu(slot, percent / 100))

    def starved(self, service: str) -> bool:
        """Check whether the service's CPU time is limited."""
        return service in self._starving

    def limit_files(self, service: str, max_files: int) -> None:
        """Limit how many files and sockets the service's process may have open. 0 restores the maximum."""
        run = self._run(service)
        if run is not None and run.alive:
            _, hard = resource.prlimit(run.pid, resource.RLIMIT_NOFILE)
            resource.prlimit(run.pid, resource.RLIMIT_NOFILE, (max_files or hard, hard))

    def bound_memory(self, service: str, megabytes: int) -> None:
        """Limit the process to its current memory use plus ``megabytes``. 0 removes the limit."""
        run = self._run(service)
        if not megabytes:
            self._memory.take_off()
        elif run is not None and run.alive:
            self._memory.put_on(run.pid, megabytes)
            self._service_manager.was_oom_killed = lambda pid: (
                pid == run.pid and self.killed_for_memory()
            )

    def killed_for_memory(self) -> bool:
        """Check whether the kernel has OOM-killed the process that has the memory limit."""
        return self._memory.killed > 0

    async def fill_disk(self) -> None:
        """Fill the database's disk."""
        await self._disk.fill()

    async def disk_is_full(self) -> bool:
        """Check whether the database is out of disk space."""
        return await self._disk.is_full()

    async def empty_disk(self) -> None:
        """Free the disk space that ``fill_disk`` used."""
        await self._disk.remove()

    # --- links ----------------------------------------------------------------------------------

    def has_link(self, caller: str, service: str) -> bool:
        """Check whether ``caller`` has a link to ``service``."""
        return link_name(caller, service) in self._service_manager.wiring.links

    async def put_on(self, caller: str, service: str, toxic: Toxic) -> None:
        """Add a network fault to the route over which ``caller`` currently reaches ``service``."""
        await self._control("POST", f"{self._taken(caller, service)}/toxics", toxic)

    async def take_off(self, caller: str, service: str, name: str) -> None:
        """Remove the network fault ``name`` from a link's primary and standby routes, if it is there."""
        for route in (PRIMARY_ROUTE, STANDBY_ROUTE):
            path = f"{_proxy_path(caller, service, route)}/toxics/{quote(name, safe='')}"
            await self._control("DELETE", path)

    async def toxics(self, caller: str, service: str) -> frozenset[str]:
        """Return the names of the network faults on the current route from ``caller`` to ``service``."""
        found = await self._control("GET", f"{self._taken(caller, service)}/toxics")
        return frozenset(it.name for it in msgspec.json.decode(found, type=tuple[Toxic, ...]))

    async def cross(self, caller: str, service: str) -> float | None:
        """Return the response time over a link in seconds, or None if there is no response."""
        standby = (
            (service,)
            if self._service_manager.route_selector.now(caller, service) == STANDBY_ROUTE
            else ()
        )
        port = self._service_manager.wiring.link(caller, service, standby)
        slot = self._service_manager.slot(service)
        began_s = time.monotonic()
        try:
            if slot is not None and slot.spec.kind in STORE_PINGS:
                answered = await _store_responds(port, STORE_PINGS[slot.spec.kind])
            else:
                answered = await get_status(port, "/health", timeout_s=LINK_TIMEOUT_S) < 500
        except OSError:
            return None
        return time.monotonic() - began_s if answered else None

    def _taken(self, caller: str, service: str) -> str:
        return _proxy_path(
            caller, service, self._service_manager.route_selector.now(caller, service)
        )

    async def drop_connections(self, service: str) -> None:
        """Close all connections to and from a service."""
        rows = msgspec.json.decode(await self._control("GET", "/proxies"), type=dict[str, Any])
        for name in rows:
            if service in name.split(" ")[0].split("->"):
                path = f"/proxies/{quote(name, safe='')}"
                await self._control("POST", path, {"enabled": False})
                await self._control("POST", path, {"enabled": True})

    async def _control(self, method: str, path: str, body: object = None) -> bytes:
        """Send a request to the proxies' control API and return the response body.

        Raises:
            OSError: The API is unreachable or returns an error. A 404 for a DELETE is not an error.
        """
        from aiohttp import ClientError, ClientSession  # Imported late to speed up startup.

        url = f"http://{LOOPBACK}:{self._service_manager.wiring.toxics}{path}"
        data = None if body is None else msgspec.json.encode(body)
        try:
            async with (
                ClientSession() as session,
                session.request(method, url, data=data) as answer,
            ):
                response_body = await answer.read()
        except (ClientError, TimeoutError) as error:
            raise ConnectionError(f"the proxies do not respond: {error}") from None
        if answer.status >= 400 and not (method == "DELETE" and answer.status == 404):
            raise ConnectionError(
                f"the proxies rejected the request: {response_body.decode(errors='replace')}"
            )
        return response_body

    # --- names, logs, traffic ---------------------------------------------------------------------

    def name(self, service: str, *, known: bool) -> None:
        """Make the service's host name resolve if ``known`` is true, and fail to resolve otherwise."""
        others = [
            name for name in self._service_manager.slots if name != service and self.resolves(name)
        ]
        self._names.write([*others, service] if known else others)

    def resolves(self, service: str) -> bool:
        """Check whether the service's name resolves."""
        return self._names.address(service) is not None

    def write_log(self, service: str, level: str, message: str, detail: str) -> None:
        """Write a line to the service's log in the service's own format."""
        slot = self._service_manager.slot(service)
        if slot is None:
            return
        log = ShopServiceLog(self._customers.paths.fleet_log(slot.spec.name), service, slot.release)
        log.write(level, message, **({"detail": detail} if detail else {}))
        log.close()

    async def crowd(self, rate: int, *, to_buy: bool = False) -> None:
        """Add ``rate`` simulated customers per second on top of the normal load. A rate of 0 stops them.

        If ``to_buy`` is true, each of these customers places an order.
        """
        await self._customers.crowd(rate, 1_000 if to_buy else CHECKOUT_PERMILLE)

    def crowding(self) -> int:
        """Return how many requests the drill added on top of the normal load in the last second.

        Failed requests are included.
        """
        return self._customers.crowding()


def process_state(pid: int) -> str:
    """Return the process's state letter from ``/proc``, or ``""`` if the process does not exist."""
    return read_process_state(pid) or ""


async def _throttle_cpu(slot: ShopServiceSlot, share: float) -> None:
    """Throttle a service's process with SIGSTOP and SIGCONT until cancelled.

    ``share`` is the fraction of the time in which the process may run.
    """
    run = slot.run
    try:
        while True:
            run = slot.run
            if run is not None:
                run.signal(signal.SIGSTOP)
            await asyncio.sleep(THROTTLE_PERIOD_S * (1 - share))
            if run is not None:
                run.signal(signal.SIGCONT)
            await asyncio.sleep(THROTTLE_PERIOD_S * share)
    finally:
        if run is not None:
            run.signal(signal.SIGCONT)


async def _store_responds(port: int, greeting: bytes) -> bool:
    """Check whether a database or cache sends any reply to the given test message."""
    async with asyncio.timeout(LINK_TIMEOUT_S):
        reader, writer = await asyncio.open_connection(LOOPBACK, port)
        try:
            writer.write(greeting)
            return await reader.read(1) != b""
        finally:
            writer.close()


def _proxy_path(caller: str, service: str, route: str) -> str:
    return f"/proxies/{quote(proxy_name(caller, service, standby=route == STANDBY_ROUTE), safe='')}"
