"""Replicas of the shop's services: how many instances run and which of them receive requests.

A service's first instance belongs to its slot in the service manager. This module starts and stops
the others on request. The proxies read the ports of the instances in rotation from a file and use
them round-robin.
"""

import asyncio
from collections import defaultdict
from collections.abc import Awaitable, Callable
from pathlib import Path

import msgspec

from chaos.fleet.direct_http import get_body, get_status
from chaos.fleet.exposition import sample_value
from chaos.fleet.instance_ports import instances_path
from chaos.fleet.process import ForkedShopProcess
from chaos.fleet.wiring import Wiring
from engine.core.io.files import replace_file
from engine.core.types import RuntimeParameterKind
from engine.observe.fleet.runtime_parameters import RuntimeParameter

IN, OUT = "in", "out"
EVERY_S = 1.0
HEALTH_TIMEOUT_S = 0.5
FAILURE_THRESHOLD = 3
READY_TIMEOUT_S = 10.0
STOP_GRACE_S = 2.5
UTILIZATION_INTERVAL_S = 5.0
BUSY_METRIC = "service_busy_seconds_total"
MAX_UTILIZATION = 0.8
"""Maximum fraction of time that an instance may be busy. Above it, requests start to queue."""


class ShopReplicas:
    """Manages the additional instances of the shop's services, beyond the first of each."""

    def __init__(
        self, fleet: Path, wiring: Wiring, start: Callable[[str, int], Awaitable[ForkedShopProcess]]
    ) -> None:
        """Start with one replica per service.

        The given function launches another replica from the service's name and the replica's number.
        """
        self._path = instances_path(fleet)
        self._wiring = wiring
        self._start = start
        self._more: defaultdict[str, list[ForkedShopProcess]] = defaultdict(list)
        self._out: defaultdict[str, set[int]] = defaultdict(set)
        self._failed: defaultdict[tuple[str, int], int] = defaultdict(int)
        self._path.unlink(missing_ok=True)

    # --- queries ----------------------------------------------------------------------------------

    def more(self, service: str) -> tuple[ForkedShopProcess, ...]:
        """Return the service's instances other than the first."""
        return tuple(self._more[service])

    def count(self, service: str) -> int:
        """Return the service's total number of instances."""
        return 1 + len(self._more[service])

    def parameters(self, service: str) -> tuple[RuntimeParameter, ...]:
        """Return the settings that remediation may change: the replica count and which replicas get traffic.

        Only an unresponsive replica may be taken out of rotation. The highest replica count is
        offered first, because unneeded replicas are later removed one at a time.
        """
        now, max_instances = self.count(service), 1 + len(self._wiring.more.get(service, ()))
        larger = tuple(str(it) for it in range(max_instances, now, -1))
        found = [RuntimeParameter(RuntimeParameterKind.REPLICAS, str(now), larger)]
        for number in range(1, now + 1):
            if number in self._out[service]:
                found.append(
                    RuntimeParameter(RuntimeParameterKind.INSTANCE, OUT, (IN,), about=str(number))
                )
            elif self._is_unhealthy(service, number) and len(self._serving_replicas(service)) > 1:
                found.append(
                    RuntimeParameter(RuntimeParameterKind.INSTANCE, IN, (OUT,), about=str(number))
                )
        return tuple(found)

    def unhealthy(self, service: str) -> list[int]:
        """Return the replica numbers of the service's unresponsive replicas that still receive traffic."""
        return [it for it in self._serving_replicas(service) if self._is_unhealthy(service, it)]

    def _is_unhealthy(self, service: str, number: int) -> bool:
        return self._failed[service, number] >= FAILURE_THRESHOLD

    def _serving_replicas(self, service: str) -> list[int]:
        """Return the replica numbers of the service's replicas that receive traffic."""
        return [it for it in range(1, self.count(service) + 1) if it not in self._out[service]]

    def is_in_rotation(self, service: str, number: int) -> bool:
        """Check whether the given replica of the service is in the load balancing rotation."""
        return number in self._serving_replicas(service)

    def port(self, service: str, number: int) -> int:
        """Return the port on which an instance listens."""
        return self._wiring.port(service, number)

    # --- actions ----------------------------------------------------------------------------------

    async def scale(self, service: str, runs: str) -> bool | None:
        """Scale a service to the given number of replicas.

        Return whether that succeeded, or None if the number is not valid.
        """
        max_instances = 1 + len(self._wiring.more.get(service, ()))
        if not runs.isdecimal() or not 1 <= int(runs) <= max_instances:
            return None
        more = self._more[service]
        while self.count(service) < int(runs):
            run = await self._start(service, self.count(service) + 1)
            if not await run.ready(READY_TIMEOUT_S):
                await run.stop(0.0)
                return False
            more.append(run)
        spared = more[int(runs) - 1 :]
        del more[int(runs) - 1 :]
        for number in range(int(runs) + 1, max_instances + 1):
            self._out[service].discard(number)
            self._failed.pop((service, number), None)
        self._write_ports()
        # These instances are out of rotation now, but still finish their in-flight requests.
        await asyncio.gather(*(run.stop(STOP_GRACE_S) for run in spared))
        return True

    def take(self, service: str, number: str, rotation_state: str) -> bool | None:
        """Put a service's replica into the load balancing rotation (``in``), or take it out (``out``).

        Return True, or None if the change is not possible.
        """
        if not number.isdecimal() or not 1 <= int(number) <= self.count(service):
            return None
        out = self._out[service] - {int(number)}
        if rotation_state == OUT:
            out.add(int(number))
        if rotation_state not in (IN, OUT) or len(out) == self.count(service):
            return None
        self._out[service] = out
        self._write_ports()
        return True

    async def renew(self, service: str) -> None:
        """Restart all replicas of the service except the first, which the caller has already restarted."""
        runs = self.count(service)
        if runs > 1:
            await self.scale(service, "1")
            await self.scale(service, str(runs))

    async def until_one_can_be_spared(self, service: str) -> None:
        """Wait until the load is low enough for the service to run with one instance fewer."""
        busy_s = await self._busy_s(service)
        while self.count(service) > 1:
            await asyncio.sleep(UTILIZATION_INTERVAL_S)
            before_s, busy_s = busy_s, await self._busy_s(service)
            if before_s is None or busy_s is None:
                continue
            if busy_s - before_s <= MAX_UTILIZATION * UTILIZATION_INTERVAL_S * (
                self.count(service) - 1
            ):
                return

    async def _busy_s(self, service: str) -> float | None:
        """Return the total busy time of the service's instances, or None if one does not report it."""
        total = 0.0
        for number in range(1, self.count(service) + 1):
            try:
                busy_sample = sample_value(
                    await get_body(self.port(service, number), "/metrics"), BUSY_METRIC
                )
            except OSError:
                return None
            if busy_sample is None:
                return None
            total += busy_sample
        return total

    def _write_ports(self) -> None:
        """Write the ports of the instances in rotation to the file that the proxies read."""
        ports = {
            service: [self.port(service, number) for number in self._serving_replicas(service)]
            for service in self._wiring.more
            if self.count(service) > 1
        }
        replace_file(self._path, msgspec.json.encode(ports))

    # --- health checks ----------------------------------------------------------------------------

    async def watch(self) -> None:
        """Check the health of every instance of each replicated service once a second, until cancelled."""
        while True:
            await asyncio.sleep(EVERY_S)
            several = [service for service, more in self._more.items() if more]
            await asyncio.gather(
                *(
                    self._check_replica(service, number)
                    for service in several
                    for number in range(1, self.count(service) + 1)
                )
            )

    async def _check_replica(self, service: str, number: int) -> None:
        try:
            is_healthy = (
                await get_status(self.port(service, number), "/health", timeout_s=HEALTH_TIMEOUT_S)
                == 200
            )
        except OSError:
            is_healthy = False
        self._failed[service, number] = 0 if is_healthy else self._failed[service, number] + 1

    async def stop(self) -> None:
        """Stop all additional instances."""
        runs = [run for more in self._more.values() for run in more]
        await asyncio.gather(*(run.stop(STOP_GRACE_S) for run in runs))
