"""Conversion of ``kubectl`` output to discovered services and contexts. No I/O."""

from collections.abc import Mapping, Sequence
from typing import Any
from urllib.parse import urlsplit

from engine.integrations.kubernetes.addresses import (
    addresses,
    count_address_owners,
    service_endpoints,
)
from engine.integrations.kubernetes.argo_rollouts import with_referenced_templates
from engine.integrations.kubernetes.login import login_command
from engine.integrations.kubernetes.namespace_settings import IGNORE_LABEL
from engine.integrations.kubernetes.patches import owner_in
from engine.integrations.kubernetes.settings import (
    ConfigMaps,
    pod_startup_settings,
    texts_in,
)
from engine.observe.platforms.discovered import DiscoveredService, kind_of
from engine.observe.platforms.discovery_options import KubeContext
from engine.observe.platforms.telemetry_names import find_telemetry_names

KINDS = (
    "deployments.apps,statefulsets.apps,daemonsets.apps,cronjobs.batch,jobs.batch,"
    "replicationcontrollers,services,ingresses.networking.k8s.io"
)
"""The kinds that discovery reads. It also reads ConfigMaps, but never Secrets."""
ROLLOUTS = "rollouts.argoproj.io"
"""Argo Rollouts. They need a query of their own, which fails if Argo Rollouts is not installed."""
OWN_DEPLOYMENT = "incident-commander"
"""The Deployment that ``connect --install`` creates. The swarm does not monitor itself."""
_SYSTEM_PREFIXES = ("kube-", "openshift", "gke-", "gmp-", "aks-", "amazon-", "cattle-")
_SYSTEM_NAMESPACES = ("local-path-storage", "kubernetes-dashboard")

_ROUTING_KINDS = ("Service", "Ingress", "Node")
"""Kinds that route traffic to workloads."""
EXTRA_REPLICAS = 2
"""How many replicas a Deployment may gain under overload, beyond its count at discovery."""


def context_of(config: Mapping[str, Any]) -> KubeContext | None:
    """Return the context in the output of ``kubectl config view --minify``, or None."""
    name = config.get("current-context") or ""
    contexts = config.get("contexts") or ()
    context = next((it.get("context") or {} for it in contexts if it.get("name") == name), None)
    if context is None:
        return None
    clusters = config.get("clusters") or ()
    wanted = context.get("cluster")
    cluster = next((it.get("cluster") or {} for it in clusters if it.get("name") == wanted), {})
    server = urlsplit(str(cluster.get("server", ""))).hostname or "an unknown server"
    user = context.get("user") or ""
    users = {it.get("name"): it.get("user") or {} for it in config.get("users") or ()}
    namespace = context.get("namespace") or "default"
    return KubeContext(name, namespace, server, user, login_command(users.get(user, {})))


def services(
    listed: Mapping[str, Any], context: KubeContext, maps: ConfigMaps | None = None
) -> tuple[DiscoveredService, ...]:
    """Return a service for each user workload in the output of ``kubectl get … -o json``.

    ``maps`` holds the ConfigMaps from which the workloads get their settings.
    """
    items = with_referenced_templates(
        it for it in listed.get("items") or () if isinstance(it, Mapping)
    )
    routes = [it for it in items if it.get("kind") in _ROUTING_KINDS]
    shared = count_address_owners(routes)
    return tuple(
        _service(it, routes, shared, context, maps or {}) for it in items if is_user_workload(it)
    )


def is_system_namespace(namespace: str) -> bool:
    """Check whether a namespace belongs to the cluster itself, by common naming conventions."""
    return (
        namespace in _SYSTEM_NAMESPACES
        or namespace.startswith(_SYSTEM_PREFIXES)
        or namespace.endswith("-system")
    )


def is_user_workload(item: Mapping[str, Any]) -> bool:
    """Check whether an object is a top-level workload that has not completed."""
    metadata, kind = item["metadata"], item.get("kind")
    if kind in _ROUTING_KINDS or metadata["name"] == OWN_DEPLOYMENT:
        return False
    if (metadata.get("labels") or {}).get(IGNORE_LABEL) == "true":
        return False
    if kind == "ReplicationController":
        return not metadata.get(
            "ownerReferences"
        )  # An owned one is a revision of another workload.
    if kind != "Job":
        return True
    status = item.get("status") or {}
    return not metadata.get("ownerReferences") and not status.get("completionTime")


def _service(
    workload: Mapping[str, Any],
    routes: Sequence[Mapping[str, Any]],
    shared: Mapping[str, int],
    context: KubeContext,
    maps: ConfigMaps,
) -> DiscoveredService:
    kind, name = str(workload.get("kind")), str(workload["metadata"]["name"])
    namespace = str(workload["metadata"].get("namespace", context.namespace))
    spec = workload["spec"]
    template = (spec["jobTemplate"]["spec"] if kind == "CronJob" else spec)["template"]
    labels = (template.get("metadata") or {}).get("labels") or {}
    image = str(template["spec"]["containers"][0].get("image", ""))
    program = image.rpartition("/")[2].partition(":")[0]
    is_job = kind in {"Job", "CronJob"}
    resource: dict[str, str | int] = {
        "type": "kubernetes",
        "context": context.name,
        "namespace": namespace,
        "deployment": name,
    }
    if kind != "Deployment":
        resource["kind"] = kind
    elif _is_safe_to_scale(workload, program):
        resource["most_replicas"] = spec["replicas"] + EXTRA_REPLICAS
    fronts = [it for it in routes if _leads_to(it, namespace, labels)]
    names = (name, *(it["metadata"]["name"] for it in fronts))
    return DiscoveredService(
        name=name,
        location=f"kubernetes {namespace}",
        resource=resource,
        state=_job_state(workload) if is_job else _state(workload),
        program=program,
        hosts=(*names, *(f"{it}.{namespace}" for it in names)),
        startup_settings=pod_startup_settings(template["spec"], namespace, maps),
        aliases=find_telemetry_names(texts_in(template["spec"], namespace, maps)),
        job=is_job,
        addresses=() if is_job else addresses(workload, fronts, routes),
        leading=tuple(service_endpoints(fronts, shared)),
    )


def _is_safe_to_scale(workload: Mapping[str, Any], program: str) -> bool:
    """Check whether a workload can safely be scaled up.

    It must already have several replicas, store no data, and not be managed by a GitOps tool.
    """
    volumes = workload["spec"]["template"]["spec"].get("volumes") or ()
    keeps_data = any("persistentVolumeClaim" in it for it in volumes) or kind_of(program)[1]
    several = workload["spec"].get("replicas", 1) > 1
    return several and not keeps_data and not owner_in(workload["metadata"])


def _leads_to(service: Mapping[str, Any], namespace: str, labels: Mapping[str, str]) -> bool:
    is_here = service["metadata"].get("namespace", namespace) == namespace
    if service.get("kind") != "Service" or not is_here:
        return False
    selector = (service.get("spec") or {}).get("selector") or {}
    return bool(selector) and all(labels.get(key) == value for key, value in selector.items())


def _job_state(job: Mapping[str, Any]) -> str:
    """Return a description of a job's state, or an empty string while it is running."""
    status = job.get("status") or {}
    if status.get("active"):
        return ""
    has_begun = any(status.get(it) for it in ("lastScheduleTime", "startTime"))
    return "completed" if has_begun else "has not run yet"


def _state(workload: Mapping[str, Any]) -> str:
    status, spec = workload.get("status") or {}, workload["spec"]
    wanted = status.get("desiredNumberScheduled", spec.get("replicas", 1))
    ready = status.get("numberReady", status.get("readyReplicas", 0))
    if not wanted:
        return "stopped"
    return "" if ready >= wanted else f"{ready} of {wanted} ready"
