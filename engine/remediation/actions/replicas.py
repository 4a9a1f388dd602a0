"""The handlers that restart or drain one replica of a service, such as a container of a Compose service."""

from collections.abc import Callable, Mapping

from engine.core.clock import Clock
from engine.core.types import DrainReplica, RestartReplica
from engine.observe.checks.model import CheckReport, FindingSeverity
from engine.observe.fleet.finding_refs import ledger_finding
from engine.observe.fleet.replica_status import (
    ReplicaHealth,
    failing_replicas,
    replica_objection,
)
from engine.observe.platforms.action_context import ActionContext
from engine.observe.platforms.registry import Replica, replica_module
from engine.observe.platforms.tools import ActionRefusedError
from engine.remediation.actions.action_log import ActionLog
from engine.remediation.actions.handler import ActionHandler
from engine.remediation.resources.bindings import LocalBinding
from engine.remediation.resources.reader import ServiceStateReader

MAX_RESTARTS, RESTART_PERIOD_MS = 3, 3_600_000
"""How many replicas of one service are restarted within this period."""
MAX_REPORT_AGE_MS = 60_000
"""An older report of the checks no longer shows which replica fails."""

_Action = RestartReplica | DrainReplica


class ReplicaFinder:
    """Finds the container that an action names, and checks the action's precondition."""

    def __init__(
        self,
        bindings: Mapping[str, LocalBinding],
        reader: ServiceStateReader,
        clock: Clock,
        report: Callable[[], CheckReport | None] = lambda: None,
    ) -> None:
        """Create the finder. ``report`` returns the newest results of this machine's checks."""
        self._bindings = bindings
        self._reader = reader
        self._clock = clock
        self._report = report

    def binding(self, action: _Action) -> LocalBinding:
        """Return the binding of the action's service.

        Raises:
            ActionRefusedError: Its orchestrator does not name its replicas.
        """
        binding = self._bindings.get(action.service)
        if binding is None or not binding.has_named_replicas:
            raise ActionRefusedError("only a Compose service has replicas that can be named")
        return binding

    async def container(self, action: _Action) -> Replica:
        """Return the replica's container.

        Raises:
            ActionRefusedError: The container is gone, or was started again since the plan was made.
        """
        binding, named = self.binding(action), action.replica
        if found := await replica_module(binding).find_replica(
            binding, named.name, named.started_ms
        ):
            return found
        raise ActionRefusedError(
            "the replica has been restarted or removed since the plan was made"
        )

    async def failing_container(self, action: _Action) -> Replica:
        """Return the replica's container, if it fails while the other replicas are healthy.

        Raises:
            ActionRefusedError: A fresh reading does not show that.
        """
        container = await self.container(action)
        status = await self._reader.poll(action.service)
        if status is None or status.process_instance != action.process_instance:
            raise ActionRefusedError("the process instance has changed since the plan was made")
        now_ms, report = self._clock.unix_ms(), self._report()
        is_current = report is not None and now_ms - report.at_ms < MAX_REPORT_AGE_MS
        findings = (
            ledger_finding(it)
            for it in (report.findings if report and is_current else ())
            if it.service == action.service and it.severity is FindingSeverity.CRITICAL
        )
        failing = failing_replicas(status.replicas, findings, now_ms)
        drains = isinstance(action, DrainReplica)
        if why := replica_objection(action.replica, status.replicas, failing, drains=drains):
            raise ActionRefusedError(why)
        await replica_module(self.binding(action)).refuse_stop(container)
        return container

    async def start_failure(self, action: _Action) -> str:
        """Return why the replica does not count as started again, or an empty string."""
        status = await self._reader.poll(action.service)
        if status is not None and status.alive and self.binding(action).replaces_replicas:
            is_there = any(it.name == action.replica.name for it in status.replicas)
            return "the replica was not replaced" if is_there else ""
        for it in status.replicas if status else ():
            if it.name == action.replica.name and it.started_ms > action.replica.started_ms:
                is_healthy = it.health is ReplicaHealth.HEALTHY
                return "" if is_healthy else "the replica was started but is not healthy"
        return "the replica was not started"

    async def drain_failure(self, action: _Action) -> str:
        """Return why the replica does not count as drained, or an empty string."""
        status = await self._reader.poll(action.service)
        health = {it.name: it.health for it in (status.replicas if status else ())}
        if health.get(action.replica.name) is not ReplicaHealth.DRAINED:
            return "the replica is not out of rotation"
        return "" if ReplicaHealth.HEALTHY in health.values() else "no other replica is healthy"


class RestartReplicaHandler(ActionHandler[RestartReplica]):
    """Restarts the failing container, and waits until it is healthy."""

    timeout_s = 600.0
    settle_s = 90.0
    """Three of Docker's default intervals between health checks."""
    replaces_process = True

    def __init__(self, finder: ReplicaFinder, limit: ActionLog) -> None:
        self._finder = finder
        self._limit = limit

    async def dry_run(self, action: RestartReplica) -> tuple[str, ...]:
        """Check the limit, and that only this replica fails."""
        if self._limit.is_reached(action.service, MAX_RESTARTS, RESTART_PERIOD_MS):
            raise ActionRefusedError(f"replicas were restarted {MAX_RESTARTS} times within an hour")
        name = (await self._finder.failing_container(action)).replica_name
        return (self._finder.binding(action).replica_line("restart", name),)

    async def apply(self, action: RestartReplica, context: ActionContext) -> str:
        """Restart the container."""
        container = await self._finder.failing_container(action)
        self._limit.record(action.service, context.action_id)
        return await replica_module(self._finder.binding(action)).restart_replica(
            container, context
        )

    async def verify(self, action: RestartReplica) -> str:
        """Check that the replica has started again and is healthy."""
        return await self._finder.start_failure(action)


class DrainReplicaHandler(ActionHandler[DrainReplica]):
    """Takes the failing container out of rotation by stopping it, or starts a drained one."""

    timeout_s = 600.0
    settle_s = 90.0
    replaces_process = True

    def __init__(self, finder: ReplicaFinder) -> None:
        self._finder = finder

    async def dry_run(self, action: DrainReplica) -> tuple[str, ...]:
        """Check that only this replica fails and that no other one is drained."""
        name = (await self._container(action)).replica_name
        return (
            self._finder.binding(action).replica_line("stop" if action.drained else "start", name),
        )

    async def apply(self, action: DrainReplica, context: ActionContext) -> str:
        """Stop and mark the container, or reverse that."""
        module = replica_module(self._finder.binding(action))
        step = module.drain_replica if action.drained else module.return_replica
        return await step(await self._container(action), context)

    async def verify(self, action: DrainReplica) -> str:
        """Check that the replica is drained while another serves, or that it is healthy again."""
        check = self._finder.drain_failure if action.drained else self._finder.start_failure
        return await check(action)

    async def _container(self, action: DrainReplica) -> Replica:
        if action.drained:
            return await self._finder.failing_container(action)
        container = await self._finder.container(action)
        if not container.is_drained:
            raise ActionRefusedError("the replica is not out of rotation")
        return container
