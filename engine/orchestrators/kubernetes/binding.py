"""A workload of a cluster that a service is bound to (pure)."""

import re
import shlex
from typing import ClassVar, Literal

from engine.orchestrators.bound import Bound
from engine.orchestrators.names import MostReplicas, check_name
from engine.vocabulary import Action, Adjust, RestartService

__all__ = ["Kubernetes"]

_IN_KUBERNETES = re.compile(r"[a-z0-9]([a-z0-9.-]{0,251}[a-z0-9])?")
_CONTEXT = re.compile(r"([^\s\x00-\x1f\x7f-][^\s\x00-\x1f\x7f]{0,511})?")


class Kubernetes(Bound, frozen=True, forbid_unknown_fields=True, tag="kubernetes"):
    """A workload in a cluster."""

    uses_host_packages: ClassVar[bool] = False

    context: str
    """As ``kubectl config get-contexts`` calls it; empty inside the cluster, where there is none."""
    namespace: str
    deployment: str
    """The workload's name, whatever its ``kind``."""
    most_replicas: MostReplicas = 0
    kind: Literal[
        "Deployment", "StatefulSet", "DaemonSet", "CronJob", "Job", "ReplicationController"
    ] = "Deployment"

    def __post_init__(self) -> None:
        """Refuse what cannot be their names."""
        check_name("context", self.context, _CONTEXT, "prod")
        check_name("namespace", self.namespace, _IN_KUBERNETES, "shop")
        check_name("deployment", self.deployment, _IN_KUBERNETES, "orders")

    @property
    def anywhere(self) -> tuple[str, ...]:
        """The tool, for this cluster."""
        return ("kubectl", *(("--context", self.context) if self.context else ()))

    @property
    def kubectl(self) -> tuple[str, ...]:
        """The same for this namespace."""
        return (*self.anywhere, "--namespace", self.namespace)

    @property
    def workload(self) -> str:
        """What people type to ``kubectl``: ``deployment/orders``."""
        return f"{self.kind.lower()}/{self.deployment}"

    @property
    def is_job(self) -> bool:
        """Whether it does its work and ends: it is never started by us."""
        return self.kind in {"CronJob", "Job"}

    @property
    def is_left_alone(self) -> bool:
        """Whether it is only watched: what ends, and what has no releases."""
        return self.is_job or self.kind == "ReplicationController"

    @property
    def read_with(self) -> tuple[str, ...]:
        """Its namespace; what ends is another question, which fewer may ask."""
        return (*self.kubectl, "jobs") if self.is_job else self.kubectl

    @property
    def knows_releases(self) -> bool:
        """By the revisions that the cluster keeps."""
        return not self.is_left_alone

    @property
    def most_runs(self) -> int:
        """Pods."""
        return self.most_replicas

    def line_for(self, action: Action) -> str:
        """By ``kubectl rollout``."""
        if self.is_job:
            return f"nothing: {self.workload} does its work and ends"
        if self.is_left_alone:
            return f"nothing: {self.workload} replaces its pods when you delete them"
        if isinstance(action, RestartService):
            return shlex.join((*self.kubectl, "rollout", "restart", self.workload))
        # A comment for the shell: this is pasted.
        return f"{self.undo_line} # to the revision of {action.to_release}"

    @property
    def undo_line(self) -> str:
        """What takes its newest release back."""
        return shlex.join((*self.kubectl, "rollout", "undo", self.workload))

    @property
    def resume_line(self) -> str:
        """By ``kubectl scale``: a restart makes no pods where there shall be none."""
        if self.is_job or self.kind == "DaemonSet":
            return self.start_line
        return shlex.join((*self.kubectl, "scale", self.workload, "--replicas=1"))

    def scale_line(self, action: Adjust) -> str:
        """By ``kubectl scale``, unless somebody else has changed the number."""
        numbers = (f"--current-replicas={action.old}", f"--replicas={action.new}")
        return shlex.join((*self.kubectl, "scale", self.workload, *numbers))
