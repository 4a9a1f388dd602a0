"""The actuator's task that keeps the fleet in step with the host and the watched Kubernetes namespaces."""

import asyncio
from collections.abc import AsyncGenerator, Awaitable, Callable, Sequence
from contextlib import ExitStack, asynccontextmanager, suppress
from pathlib import Path
from typing import TYPE_CHECKING

import structlog
from msgspec.structs import replace

from engine.config.loader import EngineSettings, with_bindings
from engine.config.workload_changes import WorkloadDifferences, WorkloadKey, key_of
from engine.consensus.client import Overloaded
from engine.consensus.cluster.fleet_manifest import Manifest
from engine.core.installation import COMMAND
from engine.core.process.scheduler import current_scheduler
from engine.core.types import Operation, WorkloadsChanged
from engine.integrations.kubernetes.binding import Kubernetes
from engine.integrations.kubernetes.candidates import PLURALS, Candidate, candidates_in
from engine.integrations.kubernetes.namespace_settings import (
    KubernetesConfig,
)
from engine.platforms.parse_errors import PARSE_ERRORS, describe_parse_error

if TYPE_CHECKING:
    from engine.integrations.kubernetes.watch.namespace import NamespaceCache
    from engine.server.checks.machine_monitor import MachineMonitor
    from engine.server.discovery.host_watch import HostWatch

__all__ = ["WorkloadDiscovery"]

COMPARE_INTERVAL_S, IDLE_COMPARE_INTERVAL_S = 3.0, 10.0
RESUBMIT_S = 15.0
"""How long a report may take to change the fleet before the next one is submitted."""
MAX_LIST_AGE_S = 20.0
"""Interval of the lists of a kind of workload that the account may not watch."""

Submit = Callable[[Sequence[Operation]], Awaitable[int]]

log = structlog.get_logger()


class _Namespace:
    """The workloads of one watched namespace, parsed again only when they change."""

    def __init__(self, config: KubernetesConfig, name: str, cache: "NamespaceCache") -> None:
        self.found: dict[WorkloadKey, Candidate] = {}
        self.visible: list[str] = []
        """The kinds whose list in ``found`` is complete and current."""
        self._config, self._name, self.cache = config, name, cache
        self._parsed: object = None

    async def update(self) -> None:
        await self.cache.wait_until_read(PLURALS.values(), MAX_LIST_AGE_S)
        watched = [self.cache.collections[it] for it in PLURALS.values()]
        state = [(it.changes, it.error) for it in watched]
        if state == self._parsed:
            return
        self._parsed = state
        self.visible = [it.resource.plural for it in watched if not it.error]
        try:
            found = candidates_in(self.cache.text(self.visible), self._config, self._name)
            self.found = {key_of(it.binding): it for it in found}
        except PARSE_ERRORS as error:
            self.found, self.visible = {}, []
            log.warning("workloads_unread", namespace=self._name, why=describe_parse_error(error))


_Namespaces = dict[tuple[str, str], _Namespace]
"""The watched namespaces by context and name."""


class WorkloadDiscovery:
    """Reports new and deleted workloads to the ledger. One instance serves all epochs."""

    def __init__(self, monitor: "MachineMonitor | None" = None, file: Path | None = None) -> None:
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
        if settings is None or not (settings.kubernetes or settings.discovery):
            yield
            return
        wanted = with_bindings(fleet, settings).watch
        if wanted != tuple(replace(it, deleted=(), absent=()) for it in fleet.watch):
            # Only an admin's command may change which workloads can be added, or in which mode.
            log.warning("namespaces_not_applied", mend=f"{COMMAND} fleet set FILE")
            yield
            return
        with ExitStack() as stack:
            namespaces: _Namespaces = {}
            for config in settings.kubernetes:
                # Import lazily: an actuator without a cluster needs no client for one.
                from engine.integrations.kubernetes.watch.namespace import (
                    namespace_cache,
                )

                for name in config.namespaces:
                    cache = stack.enter_context(namespace_cache(config.binding(name)))
                    cache.drops_deleted = True
                    stack.callback(setattr, cache, "drops_deleted", False)
                    namespaces[config.context, name] = _Namespace(config, name, cache)
            async with asyncio.TaskGroup() as tasks:
                comparing = tasks.create_task(self._run(settings, fleet, namespaces, submit))
                yield
                comparing.cancel()

    async def _run(
        self, settings: EngineSettings, fleet: Manifest, namespaces: _Namespaces, submit: Submit
    ) -> None:
        def is_visible(binding: Kubernetes) -> bool:
            namespace = namespaces.get((binding.context, binding.namespace))
            return namespace is not None and PLURALS[binding.kind] in namespace.visible

        while True:
            await asyncio.gather(*(it.update() for it in namespaces.values()))
            found = {key: it for one in namespaces.values() for key, it in one.found.items()}
            now_s = asyncio.get_running_loop().time()
            reports = (
                self._differences.due(settings, fleet, found, is_visible, now_s)
                if namespaces
                else []
            )
            for (_, name), it in namespaces.items():
                left_out = self._differences.left_out
                it.cache.left_out = sum(path.startswith(f"{name}/") for path in left_out)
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
        monitor.show_omissions(self._host.omissions)
        return await self._host.due(
            *(settings, fleet, monitor.status, monitor.connections, now_s),
            is_fixing=self.is_fixing(),
            references=monitor.references,
        )
