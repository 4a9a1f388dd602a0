"""Checks whether a Deployment may be scaled, and the patch that scales it. No I/O."""

from typing import Any

import msgspec

from engine.core.installation import COMMAND
from engine.core.types import SetParameter
from engine.integrations.kubernetes.binding import Kubernetes
from engine.integrations.kubernetes.diagnosis.state import Deployment, Metadata
from engine.integrations.kubernetes.patches import owner_of
from engine.integrations.kubernetes.rollouts import Rollout


class ScaleTargetRef(msgspec.Struct, frozen=True):
    """The workload that an autoscaler scales."""

    kind: str = ""
    name: str = ""


class AutoscalerSpec(msgspec.Struct, frozen=True, rename="camel"):
    """``spec`` of a HorizontalPodAutoscaler."""

    scale_target_ref: ScaleTargetRef = ScaleTargetRef()
    max_replicas: int = 0


class Autoscaler(msgspec.Struct, frozen=True):
    """A HorizontalPodAutoscaler."""

    metadata: Metadata
    spec: AutoscalerSpec = AutoscalerSpec()


class _AutoscalerList(msgspec.Struct, frozen=True):
    items: tuple[Autoscaler, ...] = ()


def autoscalers_in(printed: str) -> tuple[Autoscaler, ...]:
    """Parse the autoscalers in the output of ``kubectl get``.

    Raises:
        DecodeError: The output cannot be parsed.
    """
    return msgspec.json.decode(printed, type=_AutoscalerList).items


def objection_to_scaling(
    rollout: Rollout,
    action: SetParameter,
    binding: Kubernetes,
    autoscalers: tuple[Autoscaler, ...] | None,
) -> str:
    """Return why the workload must not be scaled automatically, and what an operator can do instead.

    Return an empty string if it may be scaled. ``autoscalers`` are those of the namespace, or None
    if they cannot be read.
    """
    if binding.kind == "Rollout":
        return f"Argo Rollouts are only monitored; scale {binding.workload} yourself"
    owner = owner_of(rollout.deployment)
    if owner:
        return f"{owner} would undo it; change replicas in its repository"
    if autoscalers is None:
        return (
            "no permission to check whether an autoscaler controls the replica count; run: "
            f"{COMMAND} connect --print-permissions"
        )
    for it in autoscalers:
        if it.spec.scale_target_ref == ScaleTargetRef(binding.kind, binding.deployment):
            scaler = f"hpa/{it.metadata.name}"
            return (
                f"the autoscaler {it.metadata.name} controls the replica count, up to "
                f"{it.spec.max_replicas}; to raise that limit, run: "
                f"{' '.join(binding.kubectl)} edit {scaler}"
            )
    if int(action.new) < int(action.old):
        return ""  # Scaling back down is allowed even during a rollout.
    if rollout.deployment.spec.paused or rollout.is_in_progress:
        rollouts = f"{' '.join(binding.kubectl)} rollout"
        return f"a rollout is paused or in progress; see {rollouts} status {binding.workload}"
    return ""


def scaling_patch(deployment: Deployment, old: str, new: str) -> list[dict[str, Any]]:
    """Return a JSON patch (RFC 6902) that fails if the replica count was changed meanwhile."""
    return [
        {"op": "test", "path": "/metadata/uid", "value": deployment.metadata.uid},
        {"op": "test", "path": "/spec/replicas", "value": int(old)},
        {"op": "replace", "path": "/spec/replicas", "value": int(new)},
    ]
