"""Selects the executor that carries out fixes: on AWS or on this machine."""

import asyncio
from collections.abc import AsyncGenerator, Callable, Mapping
from contextlib import aclosing, asynccontextmanager, closing
from functools import partial
from typing import TYPE_CHECKING, Protocol

from engine.config.loader import EngineSettings, demo_settings_of, settings_of
from engine.core.clock import Clock
from engine.core.interfaces import ActionKey, Executor, ExecutorReport
from engine.core.paths import DataPaths
from engine.core.process.scheduler import current_scheduler
from engine.core.types import (
    Action,
    GuardedAction,
    OutcomeKind,
    RemediationPlan,
    Repair,
    SetParameter,
)
from engine.observe.fleet.manifest import Manifest
from engine.remediation.actions.action_log import ActionLog
from engine.remediation.actuator.actuator import ResumingExecutor
from engine.remediation.actuator.status_socket import serve_status_socket
from engine.remediation.resources.bindings import on_aws, on_this_machine
from engine.server.actuator.worker_restarts import HeldJobGuard, WorkerRestartGuard
from engine.server.changes.change_service import run_changes
from engine.server.checks.check_service import run_checks
from engine.server.checks.machine_monitor import MachineMonitor
from engine.server.delivery.change_delivery import ChangeSender
from engine.server.delivery.evidence_recorder import EvidenceRecorder
from engine.server.telemetry.log_socket import serve_log_socket
from engine.server.telemetry.log_sources import LogSources

if TYPE_CHECKING:
    from engine.remediation.actuator.guarded_executor import GuardedExecutor
    from engine.remediation.actuator.parameter_executor import ParameterExecutor


class ProcessExecutor(Protocol):
    """An ``Executor`` for restarts and release changes only, without runtime parameters."""

    async def perform(self, key: ActionKey, action: Action) -> ExecutorReport:
        """Execute ``action``. See ``Executor``."""
        ...

    async def observe(self, key: ActionKey, action: Action) -> ExecutorReport:
        """Look up the outcome of ``action``, whose ID is ``key``, without executing it. See ``Executor``."""
        ...


class RoutingExecutor:
    """An ``Executor`` that routes each action to the executor of its service."""

    def __init__(
        self,
        executors: Mapping[str, ProcessExecutor],
        turner: ParameterExecutor | None = None,
        guarded: GuardedExecutor | None = None,
        workers: WorkerRestartGuard | None = None,
        jobs: HeldJobGuard | None = None,
    ) -> None:
        """Set up routing with ``executors``, which maps service names to their executors.

        A service without an executor is only monitored. ``turner`` is the executor for changes to
        runtime parameters, and ``guarded`` the one for guarded actions.
        """
        self._executors = executors
        self._turner = turner
        self._guarded = guarded
        self._workers = workers
        self._jobs = jobs

    def set_freeze_check(self, is_frozen: Callable[[], bool]) -> None:
        """Resume no interrupted action during a freeze. See ``ResumingExecutor``."""
        for it in (self._guarded, *self._executors.values()):
            if isinstance(it, ResumingExecutor):
                it.set_freeze_check(is_frozen)

    async def prepare(self, incident: str, plan: RemediationPlan) -> str | None:
        """Check the restart of a stuck worker, and save its stacks. See ``PlanGuard``."""
        return await self._workers.prepare(incident, plan) if self._workers is not None else None

    async def unattended_objection(self, action: Repair) -> str:
        """Return the job that ``action`` could lose, or an empty string. See ``UnattendedGuard``."""
        return await self._jobs.objection(action) if self._jobs is not None else ""

    async def perform(self, key: ActionKey, action: Repair) -> ExecutorReport:
        """Execute ``action`` with the executor of its service."""
        if isinstance(action, GuardedAction) and self._guarded is not None:
            return await self._guarded.perform(key, action)
        executor = self._executors.get(action.service)
        if executor is None:
            return _MONITORED_ONLY
        if isinstance(action, SetParameter) and self._turner is not None:
            return await self._turner.perform(key, action)
        return await executor.perform(key, action) if isinstance(action, Action) else _NO_EXECUTOR

    async def observe(self, key: ActionKey, action: Repair) -> ExecutorReport:
        """Ask the service's executor for the outcome of ``action``, whose ID is ``key``."""
        if isinstance(action, GuardedAction) and self._guarded is not None:
            return await self._guarded.observe(key, action)
        executor = self._executors.get(action.service)
        if executor is None:
            return _MONITORED_ONLY
        if isinstance(action, SetParameter) and self._turner is not None:
            return await self._turner.observe(key, action)
        return await executor.observe(key, action) if isinstance(action, Action) else _NO_EXECUTOR


_MONITORED_ONLY = ExecutorReport(
    OutcomeKind.NOT_DONE, None, "the service is only monitored: it has no resource in the settings"
)
_NO_EXECUTOR = ExecutorReport(OutcomeKind.NOT_DONE, None, "no executor supports this action")


@asynccontextmanager
async def open_executor(
    paths: DataPaths,
    clock: Clock,
    evidence: EvidenceRecorder | None = None,
    changes: ChangeSender | None = None,
    fleet: Manifest | None = None,
    monitor: MachineMonitor | None = None,
) -> AsyncGenerator[Executor]:
    """Open the executor that carries out fixes on the services in the instance's settings.

    While it is open, the direct checks run, changes are recorded, and the state of local services is served on the status socket.
    The discovered workloads of ``fleet`` are included. With ``monitor``, the checks continue afterwards.

    Raises:
        Malformed: The settings or the stored state of this machine cannot be read.
    """
    if (settings := settings_of(paths, fleet) or demo_settings_of(paths)) is None:
        yield RoutingExecutor({})  # The demo shop has not started yet.
        return
    async with (
        aclosing(MachineMonitor(paths, clock, evidence)) as own,
        _open_general(paths, settings, clock, evidence, changes, fleet, monitor or own) as general,
    ):
        yield general


def _note_change(changed: asyncio.Event) -> None:
    changed.set()
    current_scheduler().keep_active()


@asynccontextmanager
async def _open_general(
    paths: DataPaths,
    settings: EngineSettings,
    clock: Clock,
    evidence: EvidenceRecorder | None,
    changes: ChangeSender | None,
    fleet: Manifest | None,
    monitor: MachineMonitor,
) -> AsyncGenerator[RoutingExecutor]:
    if evidence is not None and changes is not None:
        evidence.changes = changes
    executors: dict[str, ProcessExecutor] = {}
    aws, local = on_aws(settings.resources), on_this_machine(settings.resources)
    if aws:
        # boto3 takes half a second to import, so import it only when AWS is used.
        from engine.core.aws.clients import client
        from engine.remediation.actuator.aws_executor import AwsExecutor

        executors |= dict.fromkeys(aws, AwsExecutor(aws, client))
    if not local:
        await monitor.aclose()
    if not local and not settings.action:
        async with run_checks(paths, settings, clock, lambda _: (), evidence=evidence):
            yield RoutingExecutor(executors)
        return
    from engine.remediation.actuator.connection_monitor import ConnectionMonitor
    from engine.remediation.actuator.guarded_executor import GuardedExecutor
    from engine.remediation.actuator.local_executor import LocalExecutor
    from engine.remediation.actuator.parameter_executor import ParameterExecutor
    from engine.remediation.resources.executor_store import ExecutorStore
    from engine.remediation.resources.package_upgrades import PackageUpgrades
    from engine.remediation.resources.reader import ServiceStateReader
    from engine.server.actuator.action_handlers import MachineAccess, action_handlers

    with closing(ExecutorStore(paths.executor_store)) as memory:
        if fleet is not None and fleet.watch:
            memory.keep_only(local)
        upgrades = PackageUpgrades() if settings.checks.host else None
        reader = ServiceStateReader(local, memory, clock, upgrades=upgrades)
        if not local:
            async with run_checks(
                paths, settings, clock, lambda _: (), evidence=evidence
            ) as checks:
                handlers = action_handlers(
                    MachineAccess(paths, settings, {}, reader, clock, None, checks)
                )
                yield RoutingExecutor(executors, None, GuardedExecutor(handlers, reader, memory))
            return
        executors |= dict.fromkeys(local, LocalExecutor(local, reader, memory, clock))
        turner = ParameterExecutor(local, reader, memory, clock)
        waiting = ConnectionMonitor(lambda: reader.status)
        changed = asyncio.Event()
        reader.on_change = waiting.on_change = partial(_note_change, changed)
        logs = LogSources(settings, clock, speaks=reader.speaks)
        checks = await monitor.follow(settings, fleet, reader, logs.access_streams)
        async with (
            serve_status_socket(paths.status_socket, lambda: waiting.status, changed),
            serve_log_socket(paths, logs.privileged_commands, logs.openers, logs.taps),
            run_changes(
                *(paths, settings, clock, reader.processes_of, checks, changes),
                reader.revision_of,
                fleet,
            ) as states,
            asyncio.TaskGroup() as tasks,
        ):
            working = [
                tasks.create_task(it)
                for it in (reader.run(), turner.run(), waiting.run(), monitor.watch())
            ]
            try:
                handlers = action_handlers(
                    MachineAccess(paths, settings, local, reader, clock, states, checks)
                )
                limit = ActionLog(paths.actuator / "worker-restarts.jsonl", clock)
                workers = WorkerRestartGuard(
                    lambda: checks.report if checks else None, evidence, limit
                )
                guarded = GuardedExecutor(handlers, reader, memory)
                jobs = (
                    HeldJobGuard(checks, lambda it: bool(reader.processes_of(it)))
                    if checks
                    else None
                )
                yield RoutingExecutor(executors, turner, guarded, workers, jobs)
            finally:
                for task in working:
                    task.cancel()
