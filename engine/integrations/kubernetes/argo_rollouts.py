"""Conversion of Argo Rollouts to Deployments. No I/O.

A Rollout owns ReplicaSets as a Deployment does, but marks their revisions with its own annotation.
See https://argo-rollouts.readthedocs.io/en/stable/features/specification/.
"""

from collections.abc import Iterable, Mapping
from typing import Any

import msgspec

from engine.integrations.kubernetes.diagnosis.state import (
    REVISION,
    Deployment,
    Metadata,
    ReplicaSet,
    Spec,
    WorkloadStatus,
)

ARGO_REVISION = "rollout.argoproj.io/revision"
HASH_LABEL = "rollouts-pod-template-hash"
EPHEMERAL_METADATA = "rollout.argoproj.io/ephemeral-metadata"
"""The annotation that lists the labels and annotations that pods have only as canary or as stable."""


class ArgoStatus(msgspec.Struct, frozen=True, rename="camel"):
    """``status`` of an Argo Rollout."""

    available_replicas: int = 0
    stable_rs: str = msgspec.field(name="stableRS", default="")
    """The template hash of the ReplicaSet that was last fully promoted."""
    abort: bool = False


class ArgoRollout(msgspec.Struct, frozen=True, tag_field="kind", tag="Rollout"):
    """An Argo Rollout."""

    metadata: Metadata
    spec: Spec = Spec()
    status: ArgoStatus = ArgoStatus()


class _EphemeralMetadata(msgspec.Struct, frozen=True):
    labels: dict[str, str] = {}
    annotations: dict[str, str] = {}


def as_deployment(
    rollout: ArgoRollout, owned: Iterable[ReplicaSet]
) -> tuple[Deployment, tuple[ReplicaSet, ...]]:
    """Return a Rollout as a Deployment, with its ReplicaSets in order of revision.

    After an aborted update, the stable ReplicaSet comes last, because Argo returns to it.
    """
    status = rollout.status

    def rank(it: ReplicaSet) -> tuple[bool, int]:
        is_stable = it.metadata.labels.get(HASH_LABEL) == status.stable_rs
        return status.abort and is_stable, it.metadata.revision

    sets = tuple(sorted(map(_normalized, owned), key=rank))
    # A Rollout with a workloadRef has no template of its own.
    template = sets[-1].spec.template if sets else rollout.spec.template
    spec = msgspec.structs.replace(rollout.spec, template=template)
    # Argo's observedGeneration is a string, and was a hash in early versions.
    counts = WorkloadStatus(rollout.metadata.generation, status.available_replicas)
    return Deployment(rollout.metadata, spec, counts), sets


def _normalized(owned: ReplicaSet) -> ReplicaSet:
    """Return a ReplicaSet with a Deployment's revision annotation, and without Argo's pod metadata."""
    annotations = owned.metadata.annotations
    try:
        added = msgspec.json.decode(
            annotations.get(EPHEMERAL_METADATA, "{}"), type=_EphemeralMetadata
        )
    except msgspec.DecodeError:
        added = _EphemeralMetadata()
    metadata = dict(owned.spec.template.get("metadata") or {})
    for field, keys in ("labels", {HASH_LABEL, *added.labels}), ("annotations", added.annotations):
        metadata[field] = {k: v for k, v in (metadata.get(field) or {}).items() if k not in keys}
    revised = {**annotations, REVISION: annotations.get(ARGO_REVISION, "")}
    return ReplicaSet(
        msgspec.structs.replace(owned.metadata, annotations=revised),
        msgspec.structs.replace(owned.spec, template={**owned.spec.template, "metadata": metadata}),
        owned.status,
    )


def with_referenced_templates(items: Iterable[Mapping[str, Any]]) -> list[Mapping[str, Any]]:
    """Give each Rollout the pod template of the Deployment in its ``workloadRef``.

    Such a Deployment is left out of the result, because it only holds the template.
    """
    by_key = {_key(it, it.get("kind"), it["metadata"]["name"]): it for it in items}
    for key, it in list(by_key.items()):
        spec = it.get("spec") or {}
        # Argo may write a template without containers beside the reference.
        own = ((spec.get("template") or {}).get("spec") or {}).get("containers")
        if it.get("kind") != "Rollout" or own:
            continue
        reference = spec.get("workloadRef") or {}
        source = by_key.pop(_key(it, reference.get("kind"), reference.get("name")), {})
        template = (source.get("spec") or {}).get("template") or {"spec": {"containers": [{}]}}
        by_key[key] = {**it, "spec": {**spec, "template": template}}
    return list(by_key.values())


def _key(beside: Mapping[str, Any], kind: object, name: object) -> tuple[object, ...]:
    return beside["metadata"].get("namespace"), kind, name
