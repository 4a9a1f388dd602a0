"""Runs the calls of a fix, after a fresh reading has shown that nobody else is at work."""

import asyncio
from collections.abc import Callable, Sequence
from typing import NamedTuple

from engine.core.aws.stacks import members_in, members_of, stack_objection
from engine.core.lifecycle import ActionHold
from engine.core.process.daemon_thread import run_in_daemon_thread
from engine.core.types import Action
from engine.integrations.aws.binding import NO_DRAIN, AwsResource
from engine.integrations.aws.diagnosis.own_causes import stop_call
from engine.integrations.aws.model import IGNORE_TAG, Resource
from engine.integrations.aws.operations import Call
from engine.integrations.aws.poller import poller_of
from engine.integrations.aws.reader import CallFailedError, CallFailure
from engine.observe.platforms.action_context import ActionContext
from engine.observe.platforms.tools import ActionRefusedError

SETTLE_S, SETTLE_POLL_S = 420.0, 10.0
"""The actuator allows an action ten minutes."""


class _Task(NamedTuple):
    binding: AwsResource
    replica_name: str
    is_drained: bool = False


async def _fresh(binding: AwsResource) -> Resource | None:
    survey = await run_in_daemon_thread(poller_of(binding.location).poll, binding.key)
    return survey.account.resources.get(binding.key)


async def unattended_resource(binding: AwsResource, calls: Sequence[Call] = ()) -> Resource:
    """Return a fresh reading of a resource.

    Raises:
        ActionRefusedError: It cannot be read completely, a deployment is in progress, or
            CloudFormation is changing its stack or that of an object in ``calls``.
    """
    resource = await _fresh(binding)
    if resource is None or not resource.is_complete:
        raise ActionRefusedError("the resource cannot be read completely; `doctor` has the reason")
    if resource.is_ignored:
        raise ActionRefusedError(f"it has the tag {IGNORE_TAG}=true")
    if resource.rollout.is_held:
        raise ActionRefusedError(ActionHold.DEPLOYMENT.value)
    targets = members_of(*binding.key)
    for call in calls:
        targets += members_in(call.parameters)
    try:
        read = poller_of(binding.location).read_now
        objection = await run_in_daemon_thread(stack_objection, read, targets)
    except CallFailedError as error:
        raise ActionRefusedError(error.failure.limitation(binding.location).problem) from None
    if objection:
        raise ActionRefusedError(objection)
    return resource


async def require_usable(binding: AwsResource, call: Call) -> None:
    """Refuse a call that would restore a deleted task definition or an empty target group."""
    read, parameters = poller_of(binding.location).read_now, call.parameters
    try:
        if name := parameters.get("taskDefinition"):
            found = await run_in_daemon_thread(
                read, "ecs:DescribeTaskDefinition", taskDefinition=name
            )
            if found["taskDefinition"].get("status") == "DELETE_IN_PROGRESS":
                raise ActionRefusedError(
                    f"{name} was deleted, so ECS cannot return to it; deploy that release again"
                )
        for it in parameters.get("Actions") or parameters.get("DefaultActions", ()):
            found = await run_in_daemon_thread(
                read, "elbv2:DescribeTargetHealth", TargetGroupArn=it["TargetGroupArn"]
            )
            states = {each["TargetHealth"]["State"] for each in found["TargetHealthDescriptions"]}
            # The targets of a group without a listener are not checked.
            if states.isdisjoint(("healthy", "unused", "unavailable")):
                raise ActionRefusedError("the earlier target group has no working target")
    except CallFailedError as error:
        raise ActionRefusedError(error.failure.limitation(binding.location).problem) from None


async def with_active_definition(binding: AwsResource, call: Call) -> Call:
    """Return ``call`` with a new copy in place of a deregistered task definition."""
    if not (name := call.parameters.get("taskDefinition")):
        return call
    client = poller_of(binding.location).access.client
    found = await run_in_daemon_thread(client.active_definition, name)
    if isinstance(found, CallFailure):
        raise ActionRefusedError(
            f"{name} cannot be restored. {found.limitation(binding.location).problem}"
        )
    return Call(call.operation, call.parameters | {"taskDefinition": found})


async def run_calls(
    binding: AwsResource,
    calls: Sequence[Call],
    is_done: Callable[[Resource], bool],
) -> str:
    """Make ``calls`` and wait for their effect. Return why it did not show, or an empty string.

    Raises:
        ActionRefusedError: AWS has denied the first call, so nothing was changed.
    """
    for call in calls:
        found = await run_in_daemon_thread(poller_of(binding.location).access.client.write, call)
        if isinstance(found, CallFailure):
            reason = f"{call.operation} has failed ({found.code}: {found.message})"
            if call is calls[0] and found.is_rejected:
                raise ActionRefusedError(reason)
            return reason
    deadline_s = asyncio.get_running_loop().time() + SETTLE_S
    while (resource := await _fresh(binding)) is None or not is_done(resource):
        if asyncio.get_running_loop().time() > deadline_s:
            return "AWS has accepted the fix, but has not completed it in time"
        await asyncio.sleep(SETTLE_POLL_S)
    return ""


async def change(binding: AwsResource, action: Action, effect: ActionContext) -> str:
    """Restart an ECS service with a new deployment. See ``ChangeModule``."""
    if why := binding.why_unsupported(action):
        raise ActionRefusedError(why)
    before = await unattended_resource(binding)
    if not before.desired:
        raise ActionRefusedError("its desired count is 0, so a restart would start no task")
    if before.has_moving_image:
        raise ActionRefusedError(
            "an image has a tag that can move, such as `latest`, so a restart could deploy other code"
        )
    effect.begin()
    return await run_calls(
        binding,
        [binding.restart_call],
        lambda it: it.rollout.id != before.rollout.id and it.running > 0,
    )


async def find_replica(binding: AwsResource, name: str, started_ms: int) -> _Task | None:
    """Return a task that still runs, while ECS is not replacing or adding another one."""
    resource = await unattended_resource(binding)
    if resource.running != resource.desired:
        raise ActionRefusedError("ECS is already starting or stopping tasks")
    is_there = any((it.id, it.started_ms) == (name, started_ms) for it in resource.tasks)
    return _Task(binding, name) if is_there else None


async def refuse_stop(_task: _Task) -> None:
    """Refuse nothing, because no other service depends on a particular task."""


async def restart_replica(task: _Task, effect: ActionContext) -> str:
    """Stop one task, and wait for its replacement."""

    def is_replaced(resource: Resource) -> bool:
        running = [it.id for it in resource.tasks if it.is_running]
        return task.replica_name not in running and len(running) >= resource.desired

    call = stop_call(
        task.binding.key, task.replica_name, reason=f"incident-commander {effect.action_id}"
    )
    effect.begin()
    return await run_calls(task.binding, [call], is_replaced)


async def drain_replica(_task: _Task, _effect: ActionContext) -> str:
    raise ActionRefusedError(NO_DRAIN)


return_replica = drain_replica
