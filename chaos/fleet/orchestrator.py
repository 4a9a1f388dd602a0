"""The demo shop's supervisor process: starts and stops its processes and serves its control sockets."""

import asyncio
import functools
import os
import pkgutil
import signal
import sys
from pathlib import Path
from typing import TYPE_CHECKING

import msgspec

from chaos.faults.undo import UndoLedger, ledger_path
from chaos.fleet import shop
from chaos.fleet.fault_socket import FaultHandler, FaultManager, ShopFaultTarget
from chaos.fleet.hosts_file import ShopHostsFile, hosts_path
from chaos.fleet.line_socket import LineServer
from chaos.fleet.outputs import open_output
from chaos.fleet.parameter_files import ShopParameterFiles
from chaos.fleet.process import ForkedShopProcess, fork_module
from chaos.fleet.repair_socket import RepairJournal, ShopRepairService, handle_repair_request
from chaos.fleet.responders import BaselineResponders
from chaos.fleet.service_manager import STARTUP_TIMEOUT_S, ShopServiceManager
from chaos.fleet.shop_settings import write_shop_settings
from chaos.fleet.small_disk import unmount_below
from chaos.fleet.supervisor_socket import ShopSupervisor
from chaos.fleet.traffic import ShopTrafficController, load_log_paths
from chaos.fleet.wiring import LOOPBACK, ReservedPorts, Wiring, build_wiring, wiring_path
from engine.config.loader import demo_settings_file
from engine.core.clock import SystemClock
from engine.core.codec import Malformed
from engine.core.io.files import PRIVATE, replace_file
from engine.core.paths import DataPaths
from engine.core.process.fork_server import ForkServer
from engine.observe.checks.datastores.read.credentials import save_account
from engine.observe.fleet.manifest import (
    Endpoints,
    Manifest,
    ServiceEndpoints,
    read_manifest,
)

if TYPE_CHECKING:
    from aiohttp import web


PRELOADED_MODULES = (
    *("chaos.link_proxy.proxy", "chaos.fleet.load", "chaos.fleet.probe", "chaos.fleet.service"),
    *(f"{shop.__name__}.{part.name}" for part in pkgutil.iter_modules(shop.__path__)),
)
"""The modules that the fleet's processes run. The fork server loads them in advance."""


class ShopOrchestrator:
    """Starts, supervises and stops one demo shop."""

    def __init__(self, paths: DataPaths, manifest: Manifest) -> None:
        """Choose the ports and create the files, without starting any process."""
        self._paths = paths
        self._clock = SystemClock()
        self._ports = ReservedPorts()
        self._manifest = manifest
        self._wiring: Wiring = build_wiring(manifest, self._ports)
        paths.endpoints.unlink(missing_ok=True)
        demo_settings_file(paths).unlink(missing_ok=True)
        for stale in (*paths.fleet.glob("orders-*.log"), *load_log_paths(paths), paths.probe_log):
            stale.unlink(missing_ok=True)
        ShopHostsFile(hosts_path(paths.fleet)).write(service.name for service in manifest.service)
        replace_file(wiring_path(paths.fleet), msgspec.json.encode(self._wiring), mode=PRIVATE)
        self._forks = ForkServer(*PRELOADED_MODULES)
        self.floor = ShopServiceManager(
            paths, manifest.service, self._wiring, self._clock, self._forks
        )
        self._customers = ShopTrafficController(paths, self._forks)
        self._responders = BaselineResponders(self.floor, paths, manifest, self._clock)
        self._ledger = UndoLedger(ledger_path(paths))
        target = ShopFaultTarget(self.floor, self._clock, self._customers)
        self._drills = FaultManager(target, self._ledger)
        self._journal = RepairJournal(paths.fleet / "repairs.jsonl")
        self._repairs = ShopRepairService(self.floor, self._journal)
        self._supervisor = ShopSupervisor(self.floor, paths.fleet, self._clock)
        self._parameters = ShopParameterFiles(self.floor, paths.fleet)
        self._sockets: list[LineServer] = []
        self._proxy: ForkedShopProcess | None = None
        self._watch: asyncio.Task[None] | None = None
        self._status: web.AppRunner | None = None

    # --- startup ----------------------------------------------------------------------------------

    async def start(self, rate: float, seed: int) -> None:
        """Start all components, then publish their endpoints.

        Raises:
            Malformed: A component failed to start. The message names it.
        """
        unmount_below(self._paths.fleet)
        self._drills.ended_with_fleet()
        # Start in parallel, so that the fork server loads its libraries while initdb runs.
        await asyncio.gather(
            self._start_postgres(), self._start_others(rate, seed), self._start_supervisor()
        )
        self._supervisor.is_starting = False
        if not await self._customers.ready(STARTUP_TIMEOUT_S):
            raise Malformed("the load generator or the SLO probe did not start; see fleet/logs")
        self._customers.come(True)
        await self._open_status()
        await self._open_sockets()
        self._watch = asyncio.ensure_future(self._supervise())
        endpoints = msgspec.json.format(msgspec.json.encode(self._endpoints()))
        replace_file(self._paths.endpoints, endpoints)

    async def _start_supervisor(self) -> None:
        await self._supervisor.listen()
        await write_shop_settings(self._paths, self._endpoints(), self._parameters)

    async def _supervise(self) -> None:
        watching = (self._responders, self.floor.keeper, self.floor.instances, self._parameters)
        await asyncio.gather(*(it.watch() for it in watching))

    async def _start_postgres(self) -> None:
        slot = self.floor.slot("postgres")
        if slot is None:
            return
        output = open_output(self._paths.fleet_logs / "initdb.out")
        try:
            await self.floor.postgres.initialise(output)
        finally:
            os.close(output)
        # The shop's database does not exist yet, so a response for the default database is enough.
        if not await self.floor.start(slot):
            raise Malformed("postgres did not come up; see fleet/logs/postgres.log")
        await self.floor.postgres.fill()
        save_account(
            self._paths.credentials, slot.spec.name, await self.floor.postgres.add_monitor()
        )

    async def _start_others(self, rate: float, seed: int) -> None:
        command = ("chaos.link_proxy.proxy", "--fleet", str(self._paths.fleet))
        self._proxy = await fork_module(self._forks, command, self._paths.fleet_logs / "proxy.out")
        await self._customers.start(rate, seed)
        others = [slot for slot in self.floor.slots.values() if slot.spec.kind != "postgres"]
        up = await asyncio.gather(*(self.floor.start(slot) for slot in others))
        for slot, answers in zip(others, up, strict=True):
            if not answers:
                raise Malformed(f"{slot.spec.name} did not come up; see fleet/logs")
        if not await self._proxy.ready(STARTUP_TIMEOUT_S):
            raise Malformed("the proxies did not come up; see fleet/logs/proxy.out")

    async def _open_status(self) -> None:
        from aiohttp import web  # Imported late, so that it loads while the other processes start.

        from chaos.fleet.browser_guard import reject_browser_requests

        async def status(_: web.Request) -> web.Response:
            body = msgspec.json.encode(self.floor.status())
            return web.Response(body=body, content_type="application/json")

        application = web.Application(middlewares=[reject_browser_requests])
        application.add_routes([web.get("/status", status)])
        runner = web.AppRunner(application, access_log=None, shutdown_timeout=0.2)
        self._status = runner
        await runner.setup()
        await web.TCPSite(
            runner, LOOPBACK, self._wiring.status, reuse_address=True, reuse_port=True
        ).start()

    async def _open_sockets(self) -> None:
        repairs = LineServer(self._paths.repair_socket, self._paths.repair_token)
        await repairs.listen(functools.partial(handle_repair_request, repairs, self._repairs))
        self._sockets.append(repairs)
        if self._manifest.drillable:
            handler = FaultHandler(
                self._drills, self._responders, self._customers, self.floor, self._paths
            )
            drills = LineServer(self._paths.chaos_socket, self._paths.chaos_token)
            await drills.listen(functools.partial(handler.answer, drills))
            self._sockets.append(drills)

    def _endpoints(self) -> Endpoints:
        def of(kind: str, name: str, port: int) -> ServiceEndpoints:
            base = f"http://{LOOPBACK}:{port}" if kind == "http" else ""
            log = str(self._paths.fleet_logs / f"{name}.log")
            return ServiceEndpoints(base and f"{base}/health", base and f"{base}/metrics", log)

        return Endpoints(
            status=f"http://{LOOPBACK}:{self._wiring.status}/status",
            links=(f"http://{LOOPBACK}:{self._wiring.proxy}/metrics",),
            services={
                name: of(slot.spec.kind, name, slot.port) for name, slot in self.floor.slots.items()
            },
        )

    async def broken(self) -> str:
        """Wait until the proxy, load generator or SLO probe exits. Return a message that names it.

        Without any one of them, a drill's measurements are meaningless.
        """
        parts = {"the proxy": self._proxy}
        parts |= dict(
            zip(("the load generator", "the SLO probe"), self._customers.runs, strict=True)
        )
        waiting = {
            asyncio.ensure_future(run.ended()): f"{name} exited unexpectedly (pid {run.pid})"
            for name, run in parts.items()
            if run is not None
        }
        try:
            done, _ = await asyncio.wait(waiting, return_when=asyncio.FIRST_COMPLETED)
            return f"{waiting[done.pop()]}; see fleet/logs"
        finally:
            for task in waiting:
                task.cancel()

    # --- shutdown ---------------------------------------------------------------------------------

    async def stop(self) -> None:
        """Stop all components in order, which also removes any active faults."""
        self._paths.endpoints.unlink(missing_ok=True)
        for socket in self._sockets:
            await socket.close()
        await self._supervisor.close()
        if self._watch is not None:
            self._watch.cancel()
        if self._status is not None:
            await self._status.cleanup()
        await self._customers.stop()
        self.floor.keeper.close()
        self.floor.provider.close()
        await self.floor.stop()
        unmount_below(self._paths.fleet)
        if self._proxy is not None:
            await self._proxy.stop(1.0)
        self._forks.close()
        await self._repairs.finish()
        self._drills.ended_with_fleet()
        self._ledger.close()
        self._journal.close()
        self._ports.close()


async def run(data_dir: Path, rate: float, seed: int, *, lifeline: bool) -> None:
    """Run the demo shop until a stop signal arrives or, if ``lifeline`` is true, until stdin closes.

    Raises:
        Malformed: The manifest is invalid, the shop did not start, or an essential process exited.
    """
    paths = DataPaths(data_dir).make()
    stopping = asyncio.Event()
    loop = asyncio.get_running_loop()
    for number in (signal.SIGTERM, signal.SIGINT, signal.SIGHUP):
        loop.add_signal_handler(number, stopping.set)
    if lifeline:
        _stop_on_stdin_close(stopping)
    fleet = ShopOrchestrator(paths, read_manifest(paths.manifest))
    over = asyncio.ensure_future(stopping.wait())
    working = asyncio.ensure_future(_run_until_failure(fleet, rate, seed))
    try:
        await asyncio.wait((working, over), return_when=asyncio.FIRST_COMPLETED)
        if working.done():
            working.result()
    finally:
        working.cancel()
        over.cancel()
        await asyncio.gather(working, over, return_exceptions=True)
        await fleet.stop()


def _stop_on_stdin_close(stopping: asyncio.Event) -> None:
    """Set ``stopping`` when stdin closes, which means that the parent process has exited."""
    loop = asyncio.get_running_loop()
    descriptor = sys.stdin.fileno()

    def readable() -> None:
        if not os.read(descriptor, 4_096):
            loop.remove_reader(descriptor)
            stopping.set()

    try:
        loop.add_reader(descriptor, readable)
    except PermissionError:
        raise Malformed(
            "standard input is not a pipe, so the parent's exit cannot be detected; "
            "connect a pipe, or use --no-lifeline"
        ) from None


async def _run_until_failure(fleet: ShopOrchestrator, rate: float, seed: int) -> None:
    await fleet.start(rate, seed)
    raise Malformed(await fleet.broken())
