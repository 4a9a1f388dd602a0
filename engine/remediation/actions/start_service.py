"""The handler that starts a service that somebody has stopped."""

import shlex
from collections.abc import Mapping

from engine.core.lifecycle import START_TIME_TOLERANCE_MS, STARTING_STATES, ProcessLifecycleState
from engine.core.types import (
    InstanceId,
    RestartService,
    RuntimeParameterKind,
    SetParameter,
    StartService,
)
from engine.observe.platforms.action_context import ActionContext
from engine.observe.platforms.registry import change_module
from engine.observe.platforms.tools import ActionRefusedError
from engine.remediation.actions.action_log import ActionLog
from engine.remediation.actions.handler import ActionHandler
from engine.remediation.resources.bindings import LocalBinding
from engine.remediation.resources.reader import ServiceStateReader
from engine.remediation.resources.sources import change

MAX_STARTS_PER_HOUR = 3
"""A service that is stopped again and again is meant to be down."""


class StartServiceHandler(ActionHandler[StartService]):
    """Starts a service through its orchestrator, if the stop that the plan names still lasts."""

    timeout_s = 600.0
    settle_s = 60.0
    replaces_process = True

    def __init__(
        self, bindings: Mapping[str, LocalBinding], reader: ServiceStateReader, limit: ActionLog
    ) -> None:
        self._bindings = bindings
        self._reader = reader
        self._limit = limit

    async def dry_run(self, action: StartService) -> tuple[str, ...]:
        """Check the limit, and that nobody has started or stopped the service since the plan was made."""
        binding = self._bindings.get(action.service)
        if binding is None:
            raise ActionRefusedError("no resource is configured for the service on this machine")
        if self._limit.is_reached(_limit_name(action), MAX_STARTS_PER_HOUR):
            raise ActionRefusedError(f"it was started {MAX_STARTS_PER_HOUR} times within an hour")
        status = await self._reader.poll(action.service)
        if status is None or status.life is None:
            raise ActionRefusedError("the service's state cannot be read")
        if status.life.state is not ProcessLifecycleState.STOPPED:
            raise ActionRefusedError("the service is no longer stopped")
        if abs(status.life.since_ms - action.stopped_ms) > START_TIME_TOLERANCE_MS:
            raise ActionRefusedError("the service was stopped again since the plan was made")
        if status.alive:
            raise ActionRefusedError("the service is still shutting down")
        return (binding.resume_line or shlex.join(("start", action.service)),)

    async def apply(self, action: StartService, context: ActionContext) -> str:
        """Start the service. A Kubernetes workload is scaled from zero to one pod."""
        binding = self._bindings[action.service]
        self._limit.record(_limit_name(action), context.action_id)
        # Every orchestrator's restart also starts a stopped service.
        restart = RestartService(action.service, InstanceId(0, 0, ""))
        if binding.is_stopped_by_scaling:
            one_pod = SetParameter(action.service, RuntimeParameterKind.REPLICAS, "0", "1")
            return await change_module(binding).scale(binding, one_pod, context)
        return await restart_by_orchestrator(binding, restart, context)

    async def verify(self, action: StartService) -> str:
        """Check that the orchestrator reports the service as up."""
        status = await self._reader.poll(action.service)
        life = status.life if status is not None and status.alive else None
        is_up = life is not None and life.state in STARTING_STATES and life.up_ms
        return "" if is_up else "the service did not start"


async def restart_by_orchestrator(
    binding: LocalBinding, restart: RestartService, context: ActionContext
) -> str:
    """Run the restart. Return the reason for a failure, or an empty string."""
    return await change(binding, restart, context)


def _limit_name(action: StartService) -> str:
    return f"start {action.service}"
