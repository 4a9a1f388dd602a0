"""Whether a pod's node selector, node affinity and tolerations accept a node. No I/O."""

from collections.abc import Mapping
from typing import Any

from engine.integrations.kubernetes.diagnosis.objects import KubernetesObject
from engine.integrations.kubernetes.diagnosis.state import Pod

_REQUIRED = "requiredDuringSchedulingIgnoredDuringExecution"
_CONDITION_TAINT_PREFIX = "node.kubernetes.io/"
"""Kubernetes sets such taints while a node is cordoned or unhealthy, and removes them afterwards."""


def selects_node(pod: Pod, node: KubernetesObject) -> bool:
    """Check whether a node matches a pod's node selector and required node affinity."""
    labels = node.metadata.labels
    required = ((pod.spec.affinity or {}).get("nodeAffinity") or {}).get(_REQUIRED) or {}
    return pod.spec.node_selector.items() <= labels.items() and any(
        all(_holds(it, labels) for it in term.get("matchExpressions") or ())
        and all(
            _holds(it, {"metadata.name": node.metadata.name})
            for it in term.get("matchFields") or ()
        )
        for term in required.get("nodeSelectorTerms") or [{}]
    )


def tolerates_node(pod: Pod, node: KubernetesObject) -> bool:
    """Check whether a pod tolerates the taints that the node would keep if it were healthy and open."""
    return all(
        any(_tolerates(it, taint) for it in pod.spec.tolerations or ())
        for taint in node.spec.get("taints") or ()
        if taint.get("effect") != "PreferNoSchedule"
        and not str(taint.get("key")).startswith(_CONDITION_TAINT_PREFIX)
    )


def _holds(requirement: Mapping[str, Any], labels: Mapping[str, str]) -> bool:
    """Check one requirement of a node affinity. Numeric comparisons need only the label."""
    value, operator = labels.get(str(requirement.get("key"))), requirement.get("operator")
    is_list = operator in ("In", "NotIn")
    is_found = value in (requirement.get("values") or ()) if is_list else value is not None
    return is_found != (operator in ("NotIn", "DoesNotExist"))


def _tolerates(toleration: Mapping[str, Any], taint: Mapping[str, Any]) -> bool:
    fields = ("key", "effect")
    is_same = all(toleration.get(it) in (None, "", taint.get(it)) for it in fields)
    has_value = (toleration.get("value") or "") == (taint.get("value") or "")
    return is_same and (has_value or toleration.get("operator") == "Exists")
