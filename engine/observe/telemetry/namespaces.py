"""The Kubernetes namespace that the labels of an alert or a series refer to. No I/O."""

import re
from collections.abc import Mapping

from engine.observe.telemetry.metric_conventions import any_of

_LABELS = (
    *("exported_namespace", "destination_service_namespace", "destination_workload_namespace"),
    *("namespace", "k8s_namespace_name", "k8s.namespace.name", "kubernetes_namespace"),
)
"""Namespace labels, most reliable first.

Prometheus renames a metric's own label to ``exported_*`` when it adds the scrape target's.
"""
_INFRASTRUCTURE = any_of(
    lambda it: it.namespace,
    r"monitoring|observability|prometheus|grafana|exporter|ingress|-system\Z",
)
"""Namespaces of exporters and proxies, whose series are about workloads in other namespaces."""
_CLUSTER_HOST = re.compile(r"\.([a-z0-9-]{1,63})\.svc\b")


def namespace_of(labels: Mapping[str, str], subject: str = "") -> str:
    """Return the namespace of the workload that ``labels`` describe, or "" if it is uncertain.

    ``subject`` is the label value that names the service.
    """
    if host := _CLUSTER_HOST.search(subject):
        return host[1]
    if "://" in labels.get("instance", ""):
        return ""  # A probe carries the namespace of the prober.
    namespace = next((labels[key] for key in _LABELS if labels.get(key)), "")
    return "" if _INFRASTRUCTURE.search(namespace) else namespace
