"""Types for pods, Deployments and ReplicaSets in the output of ``kubectl get -o json``. No I/O."""

from datetime import datetime
from functools import lru_cache
from typing import Any

import msgspec

from engine.core.exit_codes import OOM_KILL, describe_exit_code

REVISION = "deployment.kubernetes.io/revision"
"""The revision annotation. Only a release, a rollback or a restart increases it."""
ACTION_ANNOTATION = "incident-commander/order"
DEADLINE_S = 600
"""Kubernetes' default progress deadline for a rollout."""
TIMESTAMP_CACHE_SIZE = 16_384
"""Number of parsed timestamps to cache. The same ones are parsed on every poll."""
Template = dict[str, Any]
"""A raw pod template. It is compared and restored as a whole, not interpreted."""


class OwnerReference(msgspec.Struct, frozen=True, rename="camel"):
    """A reference to the owner of an object."""

    uid: str = ""
    kind: str = ""
    name: str = ""


class ManagedFields(msgspec.Struct, frozen=True):
    """The record of one field manager's latest change to an object."""

    time: str | None = ""
    subresource: str = ""


class Metadata(msgspec.Struct, frozen=True, rename="camel"):
    """``metadata`` of any object."""

    name: str = ""
    namespace: str = ""
    uid: str = ""
    generation: int = 0
    labels: dict[str, str] = {}
    annotations: dict[str, str] = {}
    owner_references: tuple[OwnerReference, ...] = ()
    creation_timestamp: str = ""
    deletion_timestamp: str = ""
    finalizers: tuple[str, ...] = ()
    """The cleanup steps that must finish before the object is deleted."""
    managed_fields: tuple[ManagedFields, ...] = ()

    @property
    def changed_ms(self) -> int:
        """When the object was last changed, not counting its status, or 0 if unknown."""
        times = (it.time or "" for it in self.managed_fields if not it.subresource)
        return max(map(unix_ms, times), default=0)

    @property
    def revision(self) -> int:
        """The revision number, which counts releases, rollbacks and restarts."""
        revision = self.annotations.get(REVISION, "")
        return int(revision) if revision.isdecimal() and len(revision) < 19 else 0

    def belongs_to(self, uid: str) -> bool:
        """Check whether the object is owned by ``uid``."""
        return any(owner.uid == uid for owner in self.owner_references)


class RollingUpdate(msgspec.Struct, frozen=True, rename="camel"):
    """The limits of a rolling update."""

    max_unavailable: int | str = "25%"


class Strategy(msgspec.Struct, frozen=True, rename="camel"):
    """The strategy by which a workload replaces its pods."""

    type: str = "RollingUpdate"
    rolling_update: RollingUpdate | None = None


STOP_FIRST = Strategy("Recreate")


class Spec(msgspec.Struct, frozen=True, rename="camel"):
    """``spec`` of a Deployment or ReplicaSet."""

    replicas: int = 1
    paused: bool = False
    template: Template = {}
    progress_deadline_seconds: int = DEADLINE_S
    """The configured time that each step of a rollout may take."""
    strategy: Strategy = Strategy()

    @property
    def stops_first(self) -> bool:
        """Whether a rollout may end all pods before a new one is ready."""
        limit = str((self.strategy.rolling_update or RollingUpdate()).max_unavailable)
        number, everything = limit.removesuffix("%"), 100 if "%" in limit else self.replicas
        is_gradual = number.isdecimal() and int(number) < everything
        return self.strategy.type != "RollingUpdate" or not is_gradual


class WorkloadStatus(msgspec.Struct, frozen=True, rename="camel"):
    """``status`` of a Deployment or ReplicaSet."""

    observed_generation: int = 0
    available_replicas: int = 0
    updated_replicas: int = 0
    conditions: tuple["Condition", ...] = ()

    def condition(self, kind: str) -> Condition | None:
        """Return the condition of type ``kind``, such as ``Progressing`` or ``Available``, or None."""
        return next((it for it in self.conditions if it.type == kind), None)


class Deployment(msgspec.Struct, frozen=True, tag_field="kind", tag="Deployment"):
    """A Deployment."""

    metadata: Metadata
    spec: Spec
    status: WorkloadStatus = WorkloadStatus()


class ReplicaSet(msgspec.Struct, frozen=True, tag_field="kind", tag="ReplicaSet"):
    """A ReplicaSet, which holds the pods of one revision of a Deployment."""

    metadata: Metadata
    spec: Spec
    status: WorkloadStatus = WorkloadStatus()


class ContainerStateRunning(msgspec.Struct, frozen=True, rename="camel"):
    """The state of a running container, with its start time."""

    started_at: str = ""


class ContainerStateWaiting(msgspec.Struct, frozen=True):
    """The state of a container that is not running yet, with the reason."""

    reason: str = ""
    message: str = ""


class Terminated(msgspec.Struct, frozen=True, rename="camel"):
    """The state of a container that has exited."""

    exit_code: int = 0
    reason: str = ""
    finished_at: str | None = ""
    started_at: str | None = ""
    message: str = ""
    """The runtime's error, or the container's termination message. This is untrusted text."""

    @property
    def how(self) -> str:
        """A short description of the exit."""
        return OOM_KILL if self.reason == "OOMKilled" else describe_exit_code(self.exit_code)


class ContainerState(msgspec.Struct, frozen=True):
    """A container's state: running, waiting or terminated."""

    running: ContainerStateRunning | None = None
    waiting: ContainerStateWaiting | None = None
    terminated: Terminated | None = None


class ContainerStatus(msgspec.Struct, frozen=True, rename="camel"):
    """The status of one container in a pod."""

    name: str = ""
    restart_count: int = 0
    ready: bool = False
    state: ContainerState = ContainerState()
    last_state: ContainerState = ContainerState()


class Condition(msgspec.Struct, frozen=True, rename="camel"):
    """A status condition, which is true, false or unknown."""

    type: str = ""
    status: str = ""
    last_transition_time: str | None = ""
    reason: str | None = ""
    message: str | None = ""


class PodStatus(msgspec.Struct, frozen=True, rename="camel"):
    """``status`` of a pod."""

    container_statuses: tuple[ContainerStatus, ...] = ()
    init_container_statuses: tuple[ContainerStatus, ...] = ()
    conditions: tuple[Condition, ...] = ()
    phase: str = ""
    reason: str = ""
    message: str = ""


class PodSpec(msgspec.Struct, frozen=True, rename="camel"):
    """``spec`` of a pod: where it runs, and which volumes and containers it has."""

    node_name: str = ""
    host_network: bool = False
    dns_policy: str = ""
    volumes: tuple[dict[str, Any], ...] = ()
    containers: tuple[dict[str, Any], ...] = ()
    init_containers: tuple[dict[str, Any], ...] = ()
    service_account_name: str = ""
    automount_service_account_token: bool | None = None
    image_pull_secrets: tuple[dict[str, Any], ...] = ()
    tolerations: tuple[dict[str, Any], ...] | None = ()
    affinity: dict[str, Any] | None = None
    node_selector: dict[str, str] = {}


class Pod(msgspec.Struct, frozen=True, dict=True, tag_field="kind", tag="Pod"):
    """A pod."""

    metadata: Metadata
    spec: PodSpec = PodSpec()
    status: PodStatus = PodStatus()

    @property
    def alive(self) -> bool:
        """Whether all containers are running, ready or not."""
        containers = self.status.container_statuses
        return bool(containers) and all(it.state.running for it in containers)

    @property
    def is_ready(self) -> bool:
        """Whether all regular containers are ready."""
        containers = self.status.container_statuses
        return bool(containers) and all(it.ready for it in containers)

    @property
    def serves(self) -> bool:
        """Whether the pod is Ready as ``kubectl`` shows it, including sidecars and readiness gates."""
        ready_condition = self.condition("Ready")
        return self.is_ready if ready_condition is None else ready_condition.status == "True"

    def condition(self, kind: str) -> Condition | None:
        """Return the condition of type ``kind``, such as ``Ready`` or ``PodScheduled``, or None."""
        return next((it for it in self.status.conditions if it.type == kind), None)


@lru_cache(TIMESTAMP_CACHE_SIZE)
def unix_ms(at: str) -> int:
    """Convert a timestamp such as ``2026-12-20T07:00:00Z`` to Unix milliseconds, or 0 if invalid."""
    try:
        return max(0, int(datetime.fromisoformat(at).timestamp() * 1_000))
    except ValueError:
        return 0
