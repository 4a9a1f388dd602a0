"""The binding of a service to a Kubernetes workload. No I/O."""

import re
import shlex
from collections.abc import Sequence
from typing import ClassVar, Literal

import msgspec

from engine.core.types import Action, ChangeKind, RestartService, SetParameter
from engine.observe.changes.model import Change
from engine.observe.platforms.base_binding import OrchestratorBinding, no_line
from engine.observe.platforms.names import MaxReplicas, check_name

_OBJECT_NAME = re.compile(r"[a-z0-9]([a-z0-9.-]{0,251}[a-z0-9])?")
_CONTEXT = re.compile(r"([^\s\x00-\x1f\x7f-][^\s\x00-\x1f\x7f]{0,511})?")


class Kubernetes(OrchestratorBinding, frozen=True, forbid_unknown_fields=True, tag="kubernetes"):
    """The settings that map a service to a Kubernetes workload."""

    is_in_cluster: ClassVar[bool] = True
    is_stopped_by_scaling: ClassVar[bool] = True
    uses_host_packages: ClassVar[bool] = False

    context: str
    """The name shown by ``kubectl config get-contexts``. Empty when running inside the cluster."""
    namespace: str
    """The workload's namespace."""
    deployment: str
    """The workload's name, whatever its ``kind``."""
    max_replicas: MaxReplicas = msgspec.field(name="most_replicas", default=0)
    """The maximum number of replicas under overload. 0 disables scaling."""
    kind: Literal[
        "Deployment",
        "StatefulSet",
        "DaemonSet",
        "CronJob",
        "Job",
        "ReplicationController",
        "Rollout",
    ] = "Deployment"
    """The kind of workload. ``Rollout`` is an Argo Rollout."""

    def __post_init__(self) -> None:
        """Validate the context, namespace and workload names."""
        check_name("context", self.context, _CONTEXT, "prod")
        check_name("namespace", self.namespace, _OBJECT_NAME, "shop")
        check_name("deployment", self.deployment, _OBJECT_NAME, "orders")

    @property
    def anywhere(self) -> tuple[str, ...]:
        """The ``kubectl`` command for this cluster."""
        return ("kubectl", *(("--context", self.context) if self.context else ()))

    @property
    def kubectl(self) -> tuple[str, ...]:
        """The ``kubectl`` command for this cluster and namespace."""
        return (*self.anywhere, "--namespace", self.namespace)

    @property
    def workload(self) -> str:
        """The workload as a ``kubectl`` argument, such as ``deployment/orders``."""
        return f"{self.kind.lower()}/{self.deployment}"

    @property
    def cluster_namespace(self) -> str:
        """The workload's namespace."""
        return self.namespace

    @property
    def workload_key(self) -> tuple[str, str]:
        """The context, and the workload's namespace, kind and name."""
        return self.context, f"{self.namespace}/{self.kind}/{self.deployment}"

    @property
    def cluster_command(self) -> tuple[str, ...]:
        """The ``kubectl`` command for this cluster and namespace."""
        return self.kubectl

    @property
    def is_job(self) -> bool:
        """Whether the workload is a Job or CronJob, which the swarm never starts."""
        return self.kind in {"CronJob", "Job"}

    @property
    def is_left_alone(self) -> bool:
        """Whether the workload is never remediated: a Job, CronJob, ReplicationController or Rollout."""
        return self.is_job or self.kind in {"ReplicationController", "Rollout"}

    @property
    def read_with(self) -> tuple[str, ...]:
        """The key that groups workloads into one status query: one per cluster and namespace.

        Jobs get a separate key, because their query needs other permissions.
        """
        return (*self.kubectl, "jobs") if self.is_job else self.kubectl

    @property
    def knows_releases(self) -> bool:
        """Whether the workload can be rolled back to a revision that the cluster keeps."""
        return not self.is_left_alone

    @property
    def max_instances(self) -> int:
        """The maximum number of pods."""
        return self.max_replicas

    def why_unsupported(self, action: Action) -> str:
        """Return why ``action`` cannot run, or an empty string if it can."""
        if self.is_job:
            return f"{self.workload} is a job that runs to completion"
        if self.kind == "Rollout":
            return f"Argo Rollouts controls the pods of {self.workload}"
        if self.is_left_alone:
            return f"{self.workload} replaces its pods only when you delete them"
        return ""

    def line_for(self, action: Action) -> str:
        """Return the ``kubectl rollout`` command for ``action``."""
        if reason := self.why_unsupported(action):
            return no_line(reason)
        if isinstance(action, RestartService):
            return shlex.join((*self.kubectl, "rollout", "restart", self.workload))
        # Users paste this line, so the explanation is a shell comment.
        return f"{self.undo_line} # to the revision of {action.to_release}"

    @property
    def undo_line(self) -> str:
        """The command that rolls back the latest release."""
        if self.kind == "Rollout":  # A plugin's name must come before all flags.
            undo = ("kubectl", "argo", "rollouts", "undo", self.deployment)
            return shlex.join((*undo, *self.kubectl[1:]))
        return shlex.join((*self.kubectl, "rollout", "undo", self.workload))

    @property
    def resume_line(self) -> str:
        """The command that resumes a stopped workload. A restart creates no pods at zero replicas."""
        if self.is_job or self.kind == "DaemonSet":
            return self.start_line
        return shlex.join((*self.kubectl, "scale", self.workload, "--replicas=1"))

    def revert_line(self, parts: Sequence[Change]) -> str:
        """Return the ``helm rollback`` command that undoes ``parts``."""
        commands = (it.undo_command for it in parts if it.record.kind is ChangeKind.HELM)
        return next(filter(None, commands), "helm rollback to the revision before the change")

    def scale_line(self, action: SetParameter) -> str:
        """Return the ``kubectl scale`` command. It fails if the replica count was changed meanwhile."""
        numbers = (f"--current-replicas={action.old}", f"--replicas={action.new}")
        return shlex.join((*self.kubectl, "scale", self.workload, *numbers))
