"""The handler that restarts a service whose own pool or heap is exhausted."""

from collections.abc import Mapping

from engine.consensus.cluster.generic_actions import instance_digest
from engine.core.lifecycle import STARTING_STATES
from engine.core.types import GenericAction, InstanceId, RestartService
from engine.observe.platforms.action_context import ActionContext
from engine.observe.platforms.tools import ActionRefusedError
from engine.remediation.actions.action_log import ActionLog
from engine.remediation.actions.handler import ActionHandler
from engine.remediation.actions.start_service import restart_by_orchestrator
from engine.remediation.resources.bindings import LocalBinding
from engine.remediation.resources.reader import ServiceStateReader

MAX_RESTARTS_PER_HOUR = 3


class RestartExhaustedHandler(ActionHandler[GenericAction]):
    """Restarts a service through its orchestrator, if the process that the plan names still runs."""

    timeout_s = 600.0
    settle_s = 60.0
    replaces_process = True

    def __init__(
        self, bindings: Mapping[str, LocalBinding], reader: ServiceStateReader, limit: ActionLog
    ) -> None:
        self._bindings = bindings
        self._reader = reader
        self._limit = limit

    async def dry_run(self, action: GenericAction) -> tuple[str, ...]:
        """Check the limit, and that the service has not been restarted since the plan was made."""
        if self._limit.is_reached(action.service, MAX_RESTARTS_PER_HOUR):
            raise ActionRefusedError(
                f"it was restarted {MAX_RESTARTS_PER_HOUR} times within an hour"
            )
        await self._instance(action)
        return (f"restart {action.service}",)

    async def apply(self, action: GenericAction, context: ActionContext) -> str:
        """Restart the service."""
        restart = RestartService(action.service, await self._instance(action))
        self._limit.record(action.service, context.action_id)
        return await restart_by_orchestrator(self._bindings[action.service], restart, context)

    async def verify(self, action: GenericAction) -> str:
        """Check that a new process is up. The agents verify that the failing routes recover."""
        status = await self._reader.poll(action.service)
        if status is None or status.process_instance is None or not status.alive:
            return "the service did not start"
        is_same = instance_digest(status.process_instance) == action.precondition
        if is_same and self._reader.names_runs(action.service):
            return "the old process still runs"
        life = status.life
        is_up = life is None or (life.state in STARTING_STATES and life.up_ms)
        return "" if is_up else "the service did not start"

    async def _instance(self, action: GenericAction) -> InstanceId:
        if action.service not in self._bindings:
            raise ActionRefusedError("no resource is configured for the service on this machine")
        status = await self._reader.poll(action.service)
        if status is None or status.process_instance is None:
            raise ActionRefusedError("the service's state cannot be read")
        if not status.alive or instance_digest(status.process_instance) != action.precondition:
            raise ActionRefusedError("the exhausted process no longer runs")
        return status.process_instance
