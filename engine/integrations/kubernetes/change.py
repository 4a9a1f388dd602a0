"""Restart, rollback and scaling of Kubernetes workloads with ``kubectl``."""

import asyncio
from datetime import UTC, datetime
from typing import Any

import msgspec

from engine.core.types import Action, SetParameter
from engine.integrations.kubernetes.binding import Kubernetes
from engine.integrations.kubernetes.diagnosis.state import (
    ACTION_ANNOTATION,
    DEADLINE_S,
    Deployment,
    Template,
)
from engine.integrations.kubernetes.owners import HELM, INSTANCE_LABEL, owner_source
from engine.integrations.kubernetes.patches import (
    manager_for,
    objection_to,
    owner_of,
    patch,
    wanted_template,
    with_argo_marker,
    workload_owner,
)
from engine.integrations.kubernetes.read import REQUEST_TIMEOUT_S, rollout_of
from engine.integrations.kubernetes.rollouts import Rollout, state_from_kubernetes
from engine.integrations.kubernetes.scaling import (
    Autoscaler,
    autoscalers_in,
    objection_to_scaling,
    scaling_patch,
)
from engine.integrations.kubernetes.startup import (
    configured_startup_ms,
    measured_startup_ms,
    step_ms,
)
from engine.observe.platforms import tools
from engine.observe.platforms.action_context import ActionContext
from engine.observe.platforms.observed_state import StateUnavailableError
from engine.observe.platforms.tools import ActionRefusedError

ROLLOUT_TIMEOUT_S = 120
"""Timeout for each step of a rollout. It is extended if pods need longer or are allowed to."""
MAX_STEPS = 50
"""Maximum number of rollout steps to wait for in a workload with many pods."""
POD_POLL_INTERVAL_S = 2.0
PATCH_CONFLICT_MESSAGE = "The request is invalid: the server rejected our request"
"""The error message when a ``test`` operation of a JSON patch fails."""


async def change(binding: Kubernetes, action: Action, effect: ActionContext) -> str:
    """Execute ``action``. Return the failure reason, or an empty string on success.

    Raises:
        ActionRefusedError: The action was refused and nothing was changed.
        StateUnavailableError: The cluster does not respond.
    """
    if binding.is_job:
        raise ActionRefusedError(
            f"{binding.workload} is a job that runs to completion: rerun it manually"
        )
    rollout = await read_with_owner(binding)
    deployment = rollout.deployment
    if deployment.metadata.annotations.get(ACTION_ANNOTATION) == effect.action_id:
        effect.begin()  # An earlier actuator applied this action and then crashed, losing its record.
        return await _wait_for_rollout(binding, rollout)
    now = datetime.now(UTC)
    objection = objection_to(rollout, action, binding, round(now.timestamp() * 1_000))
    if objection:
        raise ActionRefusedError(objection)
    before = deployment.spec.template
    after = wanted_template(rollout, action, now.isoformat(timespec="seconds"))
    effect.begin()
    failure = await _patch(binding, rollout, before, after, effect)
    if failure:
        return failure
    failure = await finish_rollout(binding, rollout)
    if failure:
        then = await rollout_of(binding)
        if then.is_in_progress and not then.sets[-1].status.available_replicas:
            # The old pods still serve and the new ones will never start, so revert the rollout.
            why = state_from_kubernetes(msgspec.structs.replace(then, sets=then.sets[-1:])).exit
            nobody = effect._replace(action_id="")
            taken_back = await _patch(binding, then, then.deployment.spec.template, before, nobody)
            return f"the new pods did not start ({why}); {taken_back or 'the change was reverted'}"
    return failure


async def finish_rollout(binding: Kubernetes, before: Rollout) -> str:
    """Wait until a new template has replaced the pods. Return the failure reason, or an empty string."""
    return await _delete_stuck_pods(binding, before) or await _wait_for_rollout(binding, before)


async def replicas(binding: Kubernetes) -> str:
    """Return a Deployment's desired number of pods.

    Raises:
        StateUnavailableError: The cluster does not respond or has no such Deployment.
    """
    try:
        return str((await rollout_of(binding)).deployment.spec.replicas)
    except ActionRefusedError as no:
        raise StateUnavailableError(str(no)) from None


async def scale(binding: Kubernetes, action: SetParameter, effect: ActionContext) -> str:
    """Change a Deployment's number of pods. Return the failure reason, or an empty string.

    Raises:
        ActionRefusedError: The action was refused and nothing was changed.
        StateUnavailableError: The cluster does not respond.
    """
    before = await read_with_owner(binding)
    objection = objection_to_scaling(before, action, binding, await _autoscalers(binding))
    if not objection and int(action.new) > int(action.old):
        objection = await _helm_objection_to_scaling(binding, before.deployment)
    if objection:
        raise ActionRefusedError(objection)
    effect.begin()
    there = before.deployment
    failure = await _apply(binding, there, scaling_patch(there, action.old, action.new), effect)
    if failure or int(action.new) < int(action.old):
        return failure
    why = await _wait_for_new_pod(binding, before)
    if why:
        back = scaling_patch(there, action.new, action.old)
        taken_back = await _apply(binding, there, back, effect)
        return f"the new pod did not start ({why}); {taken_back or 'the change was reverted'}"
    return ""


async def read_with_owner(binding: Kubernetes) -> Rollout:
    """Return a workload's current state, marked with the GitOps tool that manages it, if any.

    Raises:
        ActionRefusedError: There is no such workload.
        StateUnavailableError: The cluster does not respond.
    """
    rollout = await rollout_of(binding)
    if owner_of(rollout.deployment) or INSTANCE_LABEL not in rollout.deployment.metadata.labels:
        return rollout
    fields = "--output=jsonpath={.metadata.managedFields[*].manager}"
    argv = (*binding.kubectl, "get", binding.workload, "--show-managed-fields", fields)
    managers = (await tools.tool_stdout(argv, REQUEST_TIMEOUT_S)).split()
    return msgspec.structs.replace(
        rollout, deployment=with_argo_marker(rollout.deployment, managers)
    )


async def _helm_objection_to_scaling(binding: Kubernetes, deployment: Deployment) -> str:
    """Return why scaling would break the next ``helm upgrade``, or an empty string.

    Helm 4 applies on the server, where a field that another manager has changed is a conflict.
    """
    owner = workload_owner(deployment)
    if owner is None or owner.tool != HELM:
        return ""
    path = '{.metadata.managedFields[?(@.operation=="Apply")].fieldsV1.f:spec.f:replicas}'
    argv = (*binding.kubectl, "get", binding.workload, "--show-managed-fields")
    if not await tools.tool_stdout((*argv, f"--output=jsonpath={path}"), REQUEST_TIMEOUT_S):
        return ""
    return f"scaling would break the next helm upgrade; change replicas in {owner_source(owner)}"


async def _autoscalers(binding: Kubernetes) -> tuple[Autoscaler, ...] | None:
    """Return the autoscalers of the namespace, or None if they cannot be read."""
    argv = (*binding.kubectl, "get", "horizontalpodautoscalers", "--output=json")
    try:
        return autoscalers_in(await tools.tool_stdout(argv, REQUEST_TIMEOUT_S))
    except StateUnavailableError, msgspec.DecodeError:
        return None


async def _wait_for_new_pod(binding: Kubernetes, before: Rollout) -> str:
    """Wait until a new pod is ready. Return the failure reason, or an empty string.

    Existing pods are not waited for, because an overloaded pod may not be ready.
    """
    known = {it.metadata.name for it in before.pods}
    over_s = asyncio.get_running_loop().time() + _step_timeout_s(before)
    while True:
        now = await rollout_of(binding)
        new = tuple(it for it in now.pods if it.metadata.name not in known)
        if any(it.serves for it in new):
            return ""
        if asyncio.get_running_loop().time() > over_s:
            return state_from_kubernetes(msgspec.structs.replace(now, pods=new)).exit or "not ready"
        await asyncio.sleep(POD_POLL_INTERVAL_S)


async def _patch(
    binding: Kubernetes, rollout: Rollout, before: Template, after: Template, effect: ActionContext
) -> str:
    deployment = rollout.deployment
    changes = patch(deployment, before, after, effect.action_id)
    return await _apply(binding, deployment, changes, effect)


async def _apply(
    binding: Kubernetes, deployment: Deployment, patch: list[dict[str, Any]], effect: ActionContext
) -> str:
    changes = msgspec.json.encode(patch).decode()
    argv = (
        *(*binding.kubectl, "patch", binding.workload, "--type=json"),
        *(f"--field-manager={manager_for(deployment)}", "--output=name"),
        f"--patch={changes}",
    )
    why = (await tools.run(argv, REQUEST_TIMEOUT_S, effect.begun)).why
    return (
        "the workload was changed by another client at the same time"
        if PATCH_CONFLICT_MESSAGE in why
        else why
    )


async def _delete_stuck_pods(binding: Kubernetes, before: Rollout) -> str:
    """Delete a StatefulSet's failing pods. Return the failure reason, or an empty string.

    A StatefulSet waits for such pods forever and creates no updated ones until then.
    """
    stuck = [it.metadata.name for it in before.pods if not it.serves]
    if binding.kind != "StatefulSet" or not stuck:
        return ""
    argv = (*binding.kubectl, "delete", "pods", *stuck, "--wait=false", "--output=name")
    return (await tools.run(argv, REQUEST_TIMEOUT_S)).why


def _step_timeout_s(before: Rollout) -> int:
    """Return how many seconds to wait for a new pod to become ready.

    The timeout is based on how long the existing pods took to start, or else on their probe settings.
    """
    spec, usual_ms = before.deployment.spec, measured_startup_ms(before.pods)
    needed_ms = step_ms(spec, usual_ms) if usual_ms else configured_startup_ms(spec)
    # A progress deadline above the default means that the pods need the extra time.
    set_s = spec.progress_deadline_seconds
    return max(ROLLOUT_TIMEOUT_S, needed_ms // 1_000, set_s if set_s > DEADLINE_S else 0)


async def _wait_for_rollout(binding: Kubernetes, before: Rollout) -> str:
    """Wait until the rollout completes. Return the failure reason, or an empty string."""
    timeout_s = _step_timeout_s(before)
    argv = (*binding.kubectl, "rollout", "status", binding.workload, f"--timeout={timeout_s}s")
    why, ready = "", 0
    for _ in range(MAX_STEPS):
        why = (await tools.run(argv, timeout_s + REQUEST_TIMEOUT_S)).why
        if not why:
            return ""
        now = (await rollout_of(binding)).ready
        if now <= ready:
            return why
        ready = now
    return why
