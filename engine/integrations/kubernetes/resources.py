"""The kinds of Kubernetes object that the actuator reads, and their places in the API. No I/O."""

from typing import NamedTuple


class Resource(NamedTuple):
    """One kind of object, as the Kubernetes API names it."""

    kind: str
    plural: str
    group: str = ""
    versions: tuple[str, ...] = ("v1",)
    """The API versions to try, in order of preference."""
    is_namespaced: bool = True
    is_busy: bool = False
    """Whether such objects change all the time in a healthy cluster."""
    field_selector: str = ""

    def api_path(self, version: str) -> str:
        """Return the URL path of this kind's API group in the given version."""
        return f"/apis/{self.group}/{version}" if self.group else f"/api/{version}"


_RBAC = "rbac.authorization.k8s.io"
_NETWORKING = "networking.k8s.io"
_ADMISSION = "admissionregistration.k8s.io"
RESOURCES = (
    Resource("Pod", "pods"),
    Resource("ReplicationController", "replicationcontrollers"),
    Resource("Event", "events", is_busy=True, field_selector="type!=Normal"),
    Resource("Service", "services"),
    Resource("PersistentVolumeClaim", "persistentvolumeclaims"),
    Resource("LimitRange", "limitranges"),
    Resource("ResourceQuota", "resourcequotas"),
    Resource("ConfigMap", "configmaps", is_busy=True),
    Resource("Deployment", "deployments", "apps"),
    Resource("ReplicaSet", "replicasets", "apps"),
    Resource("StatefulSet", "statefulsets", "apps"),
    Resource("DaemonSet", "daemonsets", "apps"),
    Resource("ControllerRevision", "controllerrevisions", "apps"),
    Resource("CronJob", "cronjobs", "batch", ("v1", "v1beta1")),
    Resource("Job", "jobs", "batch"),
    Resource("Rollout", "rollouts", "argoproj.io", ("v1alpha1",)),
    Resource(
        *("HorizontalPodAutoscaler", "horizontalpodautoscalers", "autoscaling", ("v2", "v1")),
        is_busy=True,
    ),
    Resource("Ingress", "ingresses", _NETWORKING),
    Resource("NetworkPolicy", "networkpolicies", _NETWORKING),
    Resource("Role", "roles", _RBAC),
    Resource("RoleBinding", "rolebindings", _RBAC),
    Resource("Node", "nodes", is_namespaced=False),
    Resource("IngressClass", "ingressclasses", _NETWORKING, is_namespaced=False),
    Resource("ClusterRole", "clusterroles", _RBAC, is_namespaced=False),
    Resource("ClusterRoleBinding", "clusterrolebindings", _RBAC, is_namespaced=False),
    Resource(
        *("MutatingWebhookConfiguration", "mutatingwebhookconfigurations", _ADMISSION),
        is_namespaced=False,
    ),
    Resource(
        *("ValidatingWebhookConfiguration", "validatingwebhookconfigurations", _ADMISSION),
        is_namespaced=False,
    ),
)
"""Every kind that is watched. Secrets are never listed, because that would expose their values."""
