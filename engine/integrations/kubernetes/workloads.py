"""Conversion of StatefulSets, DaemonSets and ReplicationControllers to Deployments. No I/O.

All other code then handles only one form of workload.
"""

from collections.abc import Iterable, Iterator, Mapping, Sequence
from typing import Any, NamedTuple

import msgspec

from engine.integrations.kubernetes.diagnosis.state import (
    REVISION,
    STOP_FIRST,
    Deployment,
    Metadata,
    OwnerReference,
    Pod,
    ReplicaSet,
    Spec,
    Strategy,
    Template,
    WorkloadStatus,
)

KINDS = ("StatefulSet", "DaemonSet", "ReplicationController")
REVISION_HASH_LABEL = "controller-revision-hash"
"""The pod label that identifies the pod's revision."""


class ControllerSpec(msgspec.Struct, frozen=True, rename="camel"):
    """``spec`` of a StatefulSet or a DaemonSet."""

    replicas: int = 1
    template: Template = {}
    update_strategy: Strategy = Strategy()


class ControllerStatus(msgspec.Struct, frozen=True, rename="camel"):
    """``status`` of a StatefulSet or a DaemonSet."""

    observed_generation: int = 0
    desired_number_scheduled: int = 0


class StatefulSet(msgspec.Struct, frozen=True, tag_field="kind", tag="StatefulSet"):
    """A StatefulSet, whose pods have stable names and their own volumes."""

    metadata: Metadata
    spec: ControllerSpec = ControllerSpec()
    status: ControllerStatus = ControllerStatus()

    @property
    def wanted(self) -> int:
        """The desired number of pods."""
        return self.spec.replicas


class DaemonSet(msgspec.Struct, frozen=True, tag_field="kind", tag="DaemonSet"):
    """A DaemonSet, which runs one pod on each node."""

    metadata: Metadata
    spec: ControllerSpec = ControllerSpec()
    status: ControllerStatus = ControllerStatus()

    @property
    def wanted(self) -> int:
        """The desired number of pods: one per eligible node, or 1 until the controller has counted."""
        status = self.status
        return status.desired_number_scheduled if status.observed_generation else 1


class ControllerRevision(msgspec.Struct, frozen=True, tag_field="kind", tag="ControllerRevision"):
    """One revision of a StatefulSet or a DaemonSet."""

    metadata: Metadata
    data: dict[str, Any] | None = None
    revision: int = 0

    @property
    def template(self) -> Template:
        """The pod template of this revision."""
        spec = (self.data or {}).get("spec")
        template = spec.get("template") if isinstance(spec, Mapping) else None
        kept = template if isinstance(template, Mapping) else {}
        # The template is stored as a patch that replaces the whole template.
        return {name: value for name, value in kept.items() if name != "$patch"}


class ReplicationController(
    msgspec.Struct, frozen=True, tag_field="kind", tag="ReplicationController"
):
    """A ReplicationController, the predecessor of Deployments. It has no revisions."""

    metadata: Metadata
    spec: ControllerSpec = ControllerSpec()
    status: ControllerStatus = ControllerStatus()


NonDeploymentObject = StatefulSet | DaemonSet | ReplicationController | ControllerRevision


class NormalizedWorkload(NamedTuple):
    """A StatefulSet, DaemonSet or ReplicationController, represented as a Deployment."""

    workload: Deployment
    sets: tuple[ReplicaSet, ...]
    pods: tuple[Pod, ...]
    by_hand: bool
    """Whether pods are replaced only when they are deleted manually."""


def as_rollouts(
    kind: str, counted: Iterable[NonDeploymentObject], pods: Sequence[Pod]
) -> Iterator[NormalizedWorkload]:
    """Yield each workload of the given kind, represented as a Deployment with its revisions and pods.

    The input is the listed StatefulSets, DaemonSets, ReplicationControllers and their revisions.
    """
    things = list(counted)
    if kind == "ReplicationController":
        yield from (
            _normalize_replication_controller(it, pods)
            for it in things
            if isinstance(it, ReplicationController)
        )
        return
    revisions = [it for it in things if isinstance(it, ControllerRevision)]
    wanted = StatefulSet if kind == "StatefulSet" else DaemonSet
    for it in things:
        if isinstance(it, wanted):
            own = [one for one in revisions if one.metadata.belongs_to(it.metadata.uid)]
            theirs = [one for one in pods if one.metadata.belongs_to(it.metadata.uid)]
            yield _normalize_workload(it, sorted(own, key=lambda one: one.revision), theirs)


def _normalize_workload(
    it: StatefulSet | DaemonSet, revisions: Sequence[ControllerRevision], pods: Sequence[Pod]
) -> NormalizedWorkload:
    sets, made = [], list[Pod]()
    for one in revisions:
        own = [_with_revision_owner(one, pod) for pod in pods if _is_of_revision(it, one, pod)]
        made += own
        annotations = {**one.metadata.annotations, REVISION: str(one.revision)}
        sets.append(
            ReplicaSet(
                msgspec.structs.replace(one.metadata, annotations=annotations),
                Spec(len(own), template=one.template),
                WorkloadStatus(available_replicas=sum(pod.serves for pod in own)),
            )
        )
    workload = Deployment(
        it.metadata,
        Spec(it.wanted, template=it.spec.template, strategy=STOP_FIRST),
        WorkloadStatus(it.status.observed_generation, sum(pod.serves for pod in made)),
    )
    by_hand = it.spec.update_strategy.type == "OnDelete"
    return NormalizedWorkload(workload, tuple(sets), tuple(made), by_hand)


def _normalize_replication_controller(
    it: ReplicationController, pods: Sequence[Pod]
) -> NormalizedWorkload:
    """Represent a ReplicationController as a Deployment that has a single revision."""
    own = tuple(one for one in pods if one.metadata.belongs_to(it.metadata.uid))
    spec = Spec(it.spec.replicas, template=it.spec.template, strategy=STOP_FIRST)
    status = WorkloadStatus(it.status.observed_generation, sum(one.serves for one in own))
    release = ReplicaSet(it.metadata, spec, status)
    return NormalizedWorkload(Deployment(it.metadata, spec, status), (release,), own, by_hand=True)


def _is_of_revision(it: StatefulSet | DaemonSet, revision: ControllerRevision, pod: Pod) -> bool:
    revision_hash, name = pod.metadata.labels.get(REVISION_HASH_LABEL, ""), revision.metadata.name
    return bool(revision_hash) and name in {revision_hash, f"{it.metadata.name}-{revision_hash}"}


def _with_revision_owner(revision: ControllerRevision, pod: Pod) -> Pod:
    """Return ``pod`` with ``revision`` as its owner, as if that were a ReplicaSet."""
    owner = OwnerReference(revision.metadata.uid, "ReplicaSet", revision.metadata.name)
    metadata = msgspec.structs.replace(pod.metadata, owner_references=(owner,))
    return msgspec.structs.replace(pod, metadata=metadata)
