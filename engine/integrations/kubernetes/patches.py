"""Checks whether a Deployment may be changed, and the patches that change it. No I/O."""

from collections.abc import Iterable, Mapping
from typing import Any

import msgspec

from engine.core.types import Action, RedeployRelease, RestartService
from engine.integrations.kubernetes.binding import Kubernetes
from engine.integrations.kubernetes.diagnosis.state import (
    ACTION_ANNOTATION,
    Deployment,
    Template,
    unix_ms,
)
from engine.integrations.kubernetes.owners import (
    HELM,
    INSTANCE_LABEL,
    TOOL_NAMES,
    owner_from_metadata,
    rollback_advice,
)
from engine.integrations.kubernetes.releases import (
    RESTARTED,
    release_of,
    without_template_hash,
)
from engine.integrations.kubernetes.rollouts import Rollout
from engine.observe.changes.observer import ChangeOwner

OWN_FIELD_MANAGER = "incident-commander"
UNPROVEN_MS = 600_000
"""A release that is newer than this and has no working pod counts as never having worked."""
FLUX_FIELD_MANAGER = "flux-client-side-apply"
"""Flux removes template fields of other managers, which would restart all pods a second time."""


def with_argo_marker(deployment: Deployment, managers: Iterable[str]) -> Deployment:
    """Return ``deployment`` with Argo CD's annotation if Argo CD is among its field managers."""
    if not any(it.startswith("argocd") for it in managers):
        return deployment
    metadata = deployment.metadata
    annotations = {
        **metadata.annotations,
        "argocd.argoproj.io/instance": metadata.labels[INSTANCE_LABEL],
    }
    metadata = msgspec.structs.replace(metadata, annotations=annotations)
    return msgspec.structs.replace(deployment, metadata=metadata)


def workload_owner(deployment: Deployment) -> ChangeOwner | None:
    """Return the Helm release, Argo CD application or Flux resource that manages ``deployment``."""
    it = deployment.metadata
    return owner_from_metadata(
        {"labels": it.labels, "annotations": it.annotations, "namespace": it.namespace}
    )


def owner_of(deployment: Deployment) -> str:
    """Return the GitOps tool that would revert changes to ``deployment``, or an empty string."""
    metadata = deployment.metadata
    return owner_in({"labels": metadata.labels, "annotations": metadata.annotations})


def owner_in(metadata: Mapping[str, Any]) -> str:
    """Return the GitOps tool that raw API ``metadata`` names, or an empty string."""
    owner = owner_from_metadata(metadata)
    return "" if owner is None or owner.tool == HELM else TOOL_NAMES[owner.tool]


def manager_for(deployment: Deployment) -> str:
    """Return the field manager name to use when patching ``deployment``."""
    return FLUX_FIELD_MANAGER if owner_of(deployment) == "Flux" else OWN_FIELD_MANAGER


def objection_to(
    rollout: Rollout, action: Action, binding: Kubernetes, now_ms: int | None = None
) -> str:
    """Return why ``action`` must not run automatically, and what an operator can do instead.

    Return an empty string if the action may run.
    """
    rollouts = f"{' '.join(binding.kubectl)} rollout"
    name, owner = binding.workload, workload_owner(rollout.deployment)
    undo = rollback_advice(binding, owner)
    if binding.kind == "Rollout":
        return f"Argo Rollouts are only monitored; to undo a release, {undo}"
    if rollout.deployment.spec.paused:
        return f"its rollout is paused; to resume it, run: {rollouts} resume {name}"
    if rollout.by_hand:
        why = "" if binding.is_left_alone else " (update strategy OnDelete)"
        return f"its pods are replaced only when you delete them{why}; see {name}"
    if rollout.is_unheeded:
        lease = "describe lease kube-controller-manager --namespace=kube-system"
        see = f"{' '.join(binding.anywhere)} {lease}"
        return f"no Kubernetes controller has applied its last change yet; see {see}"
    if rollout.is_in_progress:
        return f"another rollout is in progress; see {rollouts} status {name}, or {undo}"
    live = release_of(rollout.deployment.spec.template)
    # A workload that never ran has no known release.
    if not isinstance(action, RedeployRelease) and action.process_instance.release not in (
        "",
        live,
    ):
        return "another release was just deployed"
    if isinstance(action, RestartService):
        if now_ms is not None and _restart_would_break_undo(rollout, now_ms):
            return f"its new release has never worked; to roll back, {undo}"
        return ""
    if owner is not None and owner.tool == HELM:
        return f"a patch would break the next helm upgrade; {undo}"
    if owner is not None:
        return f"{TOOL_NAMES[owner.tool]} would undo it; {undo}"
    if template_of(rollout, action.to_release) is None:
        return f"the cluster has no revision with {action.to_release}; deploy that release again"
    return ""


def _restart_would_break_undo(rollout: Rollout, now_ms: int) -> bool:
    """Check whether a restart would make ``rollout undo`` return to a release that does not work.

    Each restart creates a revision, and operators usually go back by one.
    """
    live = release_of(rollout.deployment.spec.template)
    releases = [release_of(it.spec.template) for it in rollout.sets]
    if any(it.serves for it in rollout.pods) or set(releases) <= {live}:
        return False
    made = (it.metadata.creation_timestamp for it in rollout.sets)
    since = min(at for at, of in zip(made, releases, strict=True) if of == live)
    return now_ms - unix_ms(since) < UNPROVEN_MS


def template_of(rollout: Rollout, release: str) -> Template | None:
    """Return the pod template of ``release``, or None if the cluster no longer has it."""
    templates = (it.spec.template for it in reversed(rollout.sets))
    return next((without_template_hash(it) for it in templates if release_of(it) == release), None)


def wanted_template(rollout: Rollout, action: Action, now: str) -> Template:
    """Return the pod template that ``action`` should deploy. A restart is stamped with ``now``."""
    if isinstance(action, RestartService):
        template = rollout.deployment.spec.template
        metadata = template.get("metadata") or {}
        annotations = {**(metadata.get("annotations") or {}), RESTARTED: now}
        return {**template, "metadata": {**metadata, "annotations": annotations}}
    earlier = template_of(rollout, action.to_release)
    assert earlier is not None, "objection_to rejects a release without a revision"
    return earlier


def patch(
    deployment: Deployment, before: Mapping[str, Any], after: Mapping[str, Any], action_id: str
) -> list[dict[str, Any]]:
    """Return a JSON patch (RFC 6902) that fails if the template was changed meanwhile.

    The patch does not touch the number of replicas.
    """
    marks = "/metadata/annotations"
    # A StatefulSet may have no annotations map, so create it before adding to it.
    none: list[dict[str, Any]] = [
        {"op": "test", "path": marks, "value": None},
        {"op": "add", "path": marks, "value": {}},
    ]
    return [
        {"op": "test", "path": "/metadata/uid", "value": deployment.metadata.uid},
        {"op": "test", "path": "/spec/template", "value": before},
        {"op": "replace", "path": "/spec/template", "value": after},
        *([] if deployment.metadata.annotations else none),
        {
            "op": "add",
            "path": f"{marks}/{ACTION_ANNOTATION.replace('/', '~1')}",
            "value": action_id,
        },
    ]
