"""The actuator's task that keeps the fleet in step with the host and the watched namespaces."""

import asyncio
from collections.abc import AsyncGenerator, Awaitable, Callable, Sequence
from contextlib import ExitStack, asynccontextmanager, suppress
from pathlib import Path
from typing import TYPE_CHECKING

import structlog
from msgspec.structs import replace

from engine.config.loader import EngineSettings, with_bindings
from engine.config.workload_changes import WorkloadDifferences
from engine.consensus.client import Overloaded
from engine.core.installation import COMMAND
from engine.core.process.scheduler import current_scheduler
from engine.core.types import Operation, WorkloadsChanged
from engine.observe.fleet.manifest import Manifest
from engine.observe.platforms.base_binding import OrchestratorBinding
from engine.observe.platforms.workload_watch import WORKLOAD_SOURCES, WorkloadSource

if TYPE_CHECKING:
    from engine.server.checks.machine_monitor import MachineMonitor
    from engine.server.discovery.host_watch import HostWatch


COMPARE_INTERVAL_S, IDLE_COMPARE_INTERVAL_S = 3.0, 10.0
RESUBMIT_S = 15.0
"""How long a report may take to change the fleet before the next one is submitted."""

Submit = Callable[[Sequence[Operation]], Awaitable[int]]

log = structlog.get_logger()


class WorkloadDiscovery:
    """Reports new and deleted workloads to the ledger. One instance serves all epochs."""

    def __init__(self, monitor: MachineMonitor | None = None, file: Path | None = None) -> None:
        """Follow the host too if its ``monitor`` is given, with a ``file`` for what scans remember."""
        self._monitor, self._file = monitor, file
        self._host: HostWatch | None = None
        self.is_fixing: Callable[[], bool] = lambda: False
        self.is_outdated: Callable[[], bool] = lambda: False
        """Returns whether a newer fleet is in effect than the one that ``running`` was given."""
        self._differences = WorkloadDifferences()

    @asynccontextmanager
    async def running(
        self, settings: EngineSettings | None, fleet: Manifest, submit: Submit
    ) -> AsyncGenerator[None]:
        """Compare ``fleet`` with the host and the namespaces in ``settings`` while the context is open."""
        if settings is None or not (settings.workload_scopes or settings.discovery):
            yield
            return
        wanted = with_bindings(fleet, settings).watch
        if wanted != tuple(replace(it, deleted=(), absent=()) for it in fleet.watch):
            # Only an admin's command may change which workloads can be added, or in which mode.
            log.warning("namespaces_not_applied", fix=f"{COMMAND} fleet set FILE")
            yield
            return
        with ExitStack() as stack:
            namespaces = [
                it
                for scope in settings.workload_scopes
                for it in WORKLOAD_SOURCES.all[scope.platform](scope, stack)
            ]
            async with asyncio.TaskGroup() as tasks:
                comparing = tasks.create_task(self._run(settings, fleet, namespaces, submit))
                yield
                comparing.cancel()

    async def _run(
        self,
        settings: EngineSettings,
        fleet: Manifest,
        namespaces: Sequence[WorkloadSource],
        submit: Submit,
    ) -> None:
        def is_visible(binding: OrchestratorBinding) -> bool:
            return any(it.is_visible(binding) for it in namespaces)

        while True:
            await asyncio.gather(*(it.update() for it in namespaces))
            found = {key: it for one in namespaces for key, it in one.found.items()}
            now_s = asyncio.get_running_loop().time()
            reports = (
                self._differences.due(settings, fleet, found, is_visible, now_s)
                if namespaces
                else []
            )
            for it in namespaces:
                it.report_left_out(self._differences.left_out)
            reports = reports or await self._host_reports(settings, fleet, now_s)
            if reports and not self.is_outdated():
                with suppress(TimeoutError, Overloaded):
                    async with asyncio.timeout(RESUBMIT_S):
                        await submit(reports)
                await asyncio.sleep(RESUBMIT_S)
            idle_s = 0.0 if namespaces else IDLE_COMPARE_INTERVAL_S
            await current_scheduler().rest(COMPARE_INTERVAL_S, idle_s)

    async def _host_reports(
        self, settings: EngineSettings, fleet: Manifest, now_s: float
    ) -> list[WorkloadsChanged]:
        monitor = self._monitor
        if not (settings.discovery and monitor and self._file) or self.is_outdated():
            return []
        if self._host is None:
            from engine.server.discovery.host_watch import HostWatch  # Loads all of discovery.

            self._host = HostWatch(self._file)
        monitor.show_scan(self._host.omissions, self._host.failure)
        return await self._host.due(
            *(settings, fleet, monitor.status, monitor.connections, now_s),
            is_fixing=self.is_fixing(),
            references=monitor.references,
        )
