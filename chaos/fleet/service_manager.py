"""The shop's service manager: starts, stops and replaces each service's process instance.

It works like a kubelet without automatic restarts: a dead service stays down until an authorised
client restarts it. Operations on the same service are serialised.
"""

import asyncio
import os
import signal
from collections import deque
from typing import TYPE_CHECKING

from chaos.fleet.direct_http import get_status, is_listening
from chaos.fleet.instances import ShopReplicas
from chaos.fleet.outputs import StoreLogAdapter
from chaos.fleet.process import (
    MAX_FILES,
    ForkedShopProcess,
    ShopProcess,
    fork_module,
    start_program,
)
from chaos.fleet.provider import SimulatedExternalProvider, provider_socket
from chaos.fleet.release_directories import select_release, selected_release
from chaos.fleet.releases import release_hook
from chaos.fleet.routes import ShopRouteSelector
from chaos.fleet.service_log import ShopServiceLog
from chaos.fleet.settings_manager import ShopSettingsManager
from chaos.fleet.store_admin import ShopStoreAdmin
from chaos.fleet.stores import ShopPostgres, ShopRedis
from chaos.fleet.traffic import ShopTrafficController
from chaos.fleet.wiring import Wiring
from engine.core.clock import Clock
from engine.core.paths import DataPaths
from engine.core.process.fork_server import ForkServer
from engine.core.types import InstanceId, ServiceName
from engine.observe.fleet.manifest import (
    FleetStatus,
    ReleaseChange,
    ResourceUsage,
    ServiceSpec,
    ServiceStatus,
)
from engine.observe.fleet.runtime_parameters import RuntimeParameter

if TYPE_CHECKING:
    from collections.abc import Callable

READY_TIMEOUT_S = 10.0
"""Time that a new process instance has to become ready. The actuator's timeout is based on it."""
STARTUP_TIMEOUT_S = 30.0
"""Readiness timeout per service when the whole fleet starts. An exit is detected immediately."""
STOP_GRACE_S = 2.5
HEALTH_TIMEOUT_S = 0.5
MAX_RELEASE_HISTORY = 16
USAGE_INTERVAL_MS = 500
POLL_S = 0.05


class ShopServiceSlot:
    """The state of one service: its port, current process and release history."""

    def __init__(self, spec: ServiceSpec, port: int) -> None:
        """Create the state for the service ``spec`` on ``port``, without starting it."""
        self.spec = spec
        self.port = port
        self.lock = asyncio.Lock()
        self.run: ShopProcess | None = None
        self.successor: ShopProcess | None = None
        """The process of the next release, which already serves while the service is restarted."""
        self.changes: deque[ReleaseChange] = deque(maxlen=MAX_RELEASE_HISTORY)
        self.uses: tuple[ResourceUsage, ...] = ()
        """The resource usage last measured for the process ``counted_pid``."""
        self.counted_ms = self.counted_pid = 0

    @property
    def release(self) -> str:
        """The live release, or the last one if the service is down."""
        return self.changes[-1].release if self.changes else self.spec.release

    @property
    def process_instance(self) -> InstanceId | None:
        """The current process instance, or the last one if the service is down."""
        return self.run.process_instance if self.run else None


class ShopServiceManager:
    """Manages all services of the demo shop, by name."""

    def __init__(
        self,
        paths: DataPaths,
        specs: tuple[ServiceSpec, ...],
        wiring: Wiring,
        clock: Clock,
        forks: ForkServer,
    ) -> None:
        """Set up the services without starting them."""
        self._forks = forks
        self._paths = paths
        self._clock = clock
        self.wiring = wiring
        self.slots = {
            spec.name: ShopServiceSlot(spec, wiring.services[spec.name]) for spec in specs
        }
        for spec in specs:
            select_release(paths.fleet, spec.name, spec.release)
        self.postgres = ShopPostgres(paths.fleet, wiring)
        self.redis = ShopRedis(paths.fleet, wiring)
        self.provider = SimulatedExternalProvider(provider_socket(paths.fleet))
        self.keeper = ShopStoreAdmin(self.postgres, self.redis)
        http = {str(n): slot for n, slot in self.slots.items() if slot.spec.kind == "http"}
        self.tunings = ShopSettingsManager(paths.fleet, clock, http)
        self.route_selector = ShopRouteSelector(self.tunings, wiring.calls)
        self.instances = ShopReplicas(paths.fleet, wiring, self._one_more)
        self.tunings.others = self.instances.more
        self.was_oom_killed: Callable[[int], bool] = lambda _: False
        """Checks whether the kernel killed the process with this ID at its memory limit."""
        self._stopping = False

    def customers(self) -> ShopTrafficController:
        """Return a new traffic generator for this fleet, separate from any that is already running."""
        return ShopTrafficController(self._paths, self._forks)

    # --- queries ----------------------------------------------------------------------------------

    def status(self) -> FleetStatus:
        """Return the current status of all services."""
        return FleetStatus(
            tuple(
                ServiceStatus(
                    name=name,
                    alive=slot.run is not None and slot.run.alive,
                    process_instance=slot.process_instance,
                    exit=self._exit(slot.run),
                    changes=tuple(slot.changes),
                    uses=self._uses(slot),
                    parameters=self.parameters(slot),
                    blockers=self.keeper.blockers if slot.spec.kind == "postgres" else (),
                )
                for name, slot in self.slots.items()
            )
        )

    def _exit(self, run: ShopProcess | None) -> str:
        """Return how a process ended, in the words that systemd's and Docker's readers use."""
        if run is None or run.alive:
            return ""
        return "out of memory" if self.was_oom_killed(run.pid) else run.exit

    def parameters(self, slot: ShopServiceSlot) -> tuple[RuntimeParameter, ...]:
        """Return a service's adjustable runtime parameters."""
        routes = self.route_selector.parameters(slot.spec.name)
        match slot.spec.kind:
            case "redis":
                return (*self.keeper.parameters, *routes)
            case "http":
                name = slot.spec.name
                return (*self.tunings.parameters(name), *self.instances.parameters(name), *routes)
            case _:
                return routes

    def _uses(self, slot: ShopServiceSlot) -> tuple[ResourceUsage, ...]:
        """Return the process's resource usage and limits, measured at most twice a second."""
        if slot.run is None or not slot.run.alive:
            return ()
        now_ms = self._clock.unix_ms()
        if slot.counted_ms <= now_ms - USAGE_INTERVAL_MS or slot.counted_pid != slot.run.pid:
            files = slot.run.open_files
            slot.uses = () if files is None else (files,)
            slot.counted_ms, slot.counted_pid = now_ms, slot.run.pid
        return slot.uses

    def slot(self, service: str) -> ShopServiceSlot | None:
        """Return the state of the named service, or None if there is no such service."""
        return self.slots.get(ServiceName(service))

    async def healthy(self, slot: ShopServiceSlot) -> bool:
        """Check whether the service passes its health check."""
        if slot.run is None or not slot.run.alive:
            return False
        match slot.spec.kind:
            case "postgres":
                return await self.postgres.answers("postgres")
            case "redis":
                return await self.redis.answers()
            case _:
                try:
                    return await get_status(slot.port, "/health", timeout_s=HEALTH_TIMEOUT_S) == 200
                except OSError:
                    return False

    # --- actions ----------------------------------------------------------------------------------

    async def start(self, slot: ShopServiceSlot) -> bool:
        """Start a service during fleet startup. Return whether it became ready in time."""
        async with slot.lock:
            return await self._start(slot, slot.release, STARTUP_TIMEOUT_S)

    async def restart(self, slot: ShopServiceSlot, named: InstanceId | None = None) -> bool | None:
        """Restart the service with the release that its link selects. Return whether the new process is ready.

        If the caller specifies the process to replace and that is no longer the current one, do
        nothing and return None.
        """
        async with slot.lock:
            if named is not None and named != slot.process_instance:
                return None
            return await self._renew(slot)

    async def revive(self, slot: ShopServiceSlot) -> bool:
        """Restart the service if it is down or unresponsive.

        Return whether it is healthy afterwards.

        If a start is already in progress, wait for it and keep that instance if it is healthy.
        """
        async with slot.lock:
            return await self.healthy(slot) or await self._renew(slot)

    async def deploy(
        self, slot: ShopServiceSlot, release: str, named: InstanceId | None = None
    ) -> bool | None:
        """Deploy a release. The old process keeps serving until the new one is ready.

        Return False if the new process did not start, in which case the old one keeps running. If
        the caller specifies the process to replace and that is no longer the current one, do
        nothing and return None.
        """
        async with slot.lock:
            if named is not None and named != slot.process_instance:
                return None
            former = slot.run
            select_release(self._paths.fleet, slot.spec.name, release)
            if former is None or not former.alive:
                return await self._start(slot, release)
            fresh = await self._serve(slot, release)
            if not await fresh.ready(READY_TIMEOUT_S):
                await fresh.stop(0.0)
                select_release(self._paths.fleet, slot.spec.name, slot.release)
                return False
            self._went_live(slot, fresh, release)
            await former.stop(STOP_GRACE_S)
            await self.instances.renew(slot.spec.name)
            return await self._answers(slot)

    async def start_successor(self, slot: ShopServiceSlot) -> None:
        """If the service's link selects another release, start that release beside the running one.

        A rollback changes the link, and then stops and starts the service. The shop's deployments
        fail no request, and with a successor its rollbacks do not either. The caller holds the lock.
        """
        release = selected_release(self._paths.fleet, slot.spec.name)
        if slot.spec.kind != "http" or release == slot.release or slot.successor is not None:
            return
        slot.successor = fresh = await self._serve(slot, release)
        if not await fresh.ready(READY_TIMEOUT_S):
            await _stop_successor(slot)

    async def kill(self, slot: ShopServiceSlot) -> tuple[InstanceId, bool] | None:
        """Send SIGKILL to the service. Return the killed process instance and whether it has exited.

        A process counts as exited when the kernel reports signal 9 and connections are refused.
        """
        async with slot.lock:
            run = slot.run
            if run is None or not run.alive:
                return None
            run.signal(signal.SIGKILL)
            gone = await run.ended(2.0) and run.exit == "signal 9"
            try:
                return run.process_instance, gone and not await is_listening(slot.port)
            except OSError:
                return run.process_instance, False

    async def stop(self) -> None:
        """Stop all services, the database and cache last, and reject further starts."""
        self._stopping = True
        await self.instances.stop()
        await asyncio.gather(*map(_stop_successor, self.slots.values()))
        kinds = {slot.spec.kind for slot in self.slots.values()}
        for stores in (False, True):
            await asyncio.gather(
                *(
                    slot.run.stop(STOP_GRACE_S)
                    for slot in self.slots.values()
                    if slot.run is not None and (slot.spec.kind in kinds - {"http"}) is stores
                )
            )

    # --- internals --------------------------------------------------------------------------------

    async def _one_more(self, service: str, number: int) -> ForkedShopProcess:
        """Start an additional instance of a service."""
        slot = self.slots[ServiceName(service)]
        return await self._serve(slot, slot.release, number)

    async def _serve(
        self, slot: ShopServiceSlot, release: str, number: int = 1
    ) -> ForkedShopProcess:
        """Start a process instance of one of the shop's HTTP services."""
        self._check_open()
        name, paths = slot.spec.name, self._paths
        arguments = ("--name", name, "--release", release, "--fleet", str(paths.fleet))
        return await fork_module(
            self._forks,
            ("chaos.fleet.service", *arguments, "--number", str(number)),
            paths.fleet_logs / f"{name}.out",
            release,
            self._start_time_ms(),
            MAX_FILES,
        )

    async def _store(self, slot: ShopServiceSlot, release: str) -> ShopProcess:
        """Start PostgreSQL or Redis, with its output converted to the service's log."""
        self._check_open()
        store = self.postgres if slot.spec.kind == "postgres" else self.redis
        log = ShopServiceLog(
            self._paths.fleet_log(slot.spec.name), slot.spec.name, slot.spec.release
        )
        output = StoreLogAdapter.attach(log)
        try:
            return await start_program(store.launch(), release, self._start_time_ms(), output)
        finally:
            os.close(output)

    def _start_time_ms(self) -> int:
        """Return the time in whole seconds, so that the supervisor socket names the same instance."""
        return self._clock.unix_ms() // 1_000 * 1_000

    def _check_open(self) -> None:
        if self._stopping:
            raise ConnectionAbortedError("the fleet is stopping")

    async def _renew(self, slot: ShopServiceSlot) -> bool:
        if slot.run is not None and slot.run.alive:
            await slot.run.stop(STOP_GRACE_S)
        answers = await self._start(slot, selected_release(self._paths.fleet, slot.spec.name))
        await self.instances.renew(slot.spec.name)
        return answers

    async def _start(
        self, slot: ShopServiceSlot, release: str, timeout_s: float = READY_TIMEOUT_S
    ) -> bool:
        if slot.spec.kind == "http":
            successor = slot.successor
            if (
                successor is not None
                and successor.alive
                and successor.process_instance.release == release
            ):
                slot.successor = None
                self._went_live(slot, successor, release)
                return await self._answers(slot)
            await _stop_successor(slot)
            serving = await self._serve(slot, release)
            self._went_live(slot, serving, release)
            return await serving.ready(timeout_s) and await self._answers(slot)
        deadline_ns = self._clock.monotonic_ns() + int(timeout_s * 1e9)
        run = await self._store(slot, release)
        self._went_live(slot, run, release)
        while self._clock.monotonic_ns() < deadline_ns:
            if await self.healthy(slot):
                return True
            if not run.alive:
                # Retry: after a SIGKILL, the shared memory stays in use until the last child has
                # exited.
                slot.run = run = await self._store(slot, release)
            await asyncio.sleep(POLL_S)
        return False

    async def _answers(self, slot: ShopServiceSlot) -> bool:
        for _ in range(20):
            if await self.healthy(slot):
                return True
            await asyncio.sleep(POLL_S)
        return False

    def _went_live(self, slot: ShopServiceSlot, run: ShopProcess, release: str) -> None:
        slot.run = run
        if not slot.changes or slot.changes[-1].release != release:
            slot.changes.append(ReleaseChange(release, self._clock.unix_ms()))


async def _stop_successor(slot: ShopServiceSlot) -> None:
    successor, slot.successor = slot.successor, None
    if successor is not None:
        await successor.stop(0.0)


def release_exists(slot: ShopServiceSlot, release: str) -> bool:
    """Check whether the service has a release named ``release``."""
    return release_hook(slot.spec.name, release) is not None
