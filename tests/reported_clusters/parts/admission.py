"""Roles, policies, quotas and webhooks, and their messages when they reject a pod."""

from typing import Any

from tests.reported_clusters.objects import Thing, make_event, other, workload


def constraint(name: str, who: str, *groups: str) -> list[Thing]:
    """Return an OpenShift security context constraint for ``groups``. ``who`` is its user rule."""
    return other(
        "SecurityContextConstraints", name, runAsUser={"type": who}, groups=list(groups), users=[]
    )


def refused(name: str, why: str, count: int, *old: Thing) -> list[Thing]:
    """Return a Deployment whose new pods are rejected. ``old`` are the previous release's pods."""
    found = workload(
        name, old=old, events=(make_event("FailedCreate", f"Error creating: {why}", count),)
    )
    failure = {"type": "ReplicaFailure", "status": "True", "reason": "FailedCreate", "message": why}
    for thing in found:
        if (thing["kind"], thing["metadata"]["name"]) in {
            ("Deployment", name),
            ("ReplicaSet", f"{name}-2"),
        }:
            thing["status"] = thing["status"] | {"conditions": [failure]}
    return found


def grants(
    kind: str, name: str, role: str, *accounts: str, to: str = "", space: str = "shop"
) -> list[Thing]:
    """Return a binding of a namespace's accounts to a role of kind ``to`` or of its own scope."""
    subjects = [{"kind": "ServiceAccount", "name": it, "namespace": space} for it in accounts]
    role_kind = to or kind.removesuffix("Binding")
    return other(kind, name, roleRef={"kind": role_kind, "name": role}, subjects=subjects)


def rbac_role(kind: str, name: str, group: str, resources: list[str], *verbs: str) -> list[Thing]:
    """Return a role with one rule."""
    rule = {"apiGroups": [group], "resources": resources, "verbs": list(verbs)}
    return other(kind, name, rules=[rule])


def lets_in(name: str, selector: dict[str, str], source: Thing, *ports: int) -> list[Thing]:
    """Return a NetworkPolicy that admits ``source`` to the selected pods on ``ports``, or on all."""
    rule: Thing = {"from": [source]}
    if ports:
        rule["ports"] = [{"port": port, "protocol": "TCP"} for port in ports]
    chosen = {"matchLabels": selector} if selector else {}
    return other(
        "NetworkPolicy",
        name,
        spec={"podSelector": chosen, "policyTypes": ["Ingress"], "ingress": [rule]},
    )


def no_policy(name: str, count: int) -> Thing:
    """Return the event for pods rejected because their account may use no security policy."""
    message = "is forbidden: unable to validate against any pod security policy: []"
    return make_event("FailedCreate", f'Error creating: pods "{name}-" {message}', count)


def not_created(message: str, count: int = 1) -> tuple[Thing, ...]:
    """Return the events of a workload whose pods are rejected."""
    return (make_event("FailedCreate", message, count),)


def bound_role(name: str, rules: list[Thing]) -> list[Thing]:
    """Return a service account and its cluster-wide permissions."""
    return [
        *other("ServiceAccount", name),
        *other("ClusterRole", name, rules=rules),
        *other(
            "ClusterRoleBinding",
            name,
            roleRef={"kind": "ClusterRole", "name": name},
            subjects=[{"kind": "ServiceAccount", "name": name, "namespace": "shop"}],
        ),
    ]


def quota(name: str, hard: dict[str, str], used: dict[str, str]) -> list[Thing]:
    return other("ResourceQuota", name, spec={"hard": hard}, status={"hard": hard, "used": used})


def webhook(name: str, group: str = "", resource: str = "pods") -> list[Thing]:
    """Return an admission webhook for ``resource`` that calls the Service of the same name."""
    rule = {"apiGroups": [group], "operations": ["CREATE"], "resources": [resource]}
    client_config = {"service": {"name": name, "namespace": "shop", "path": "/review"}}
    hook = {"name": f"{name}.example.com", "clientConfig": client_config, "rules": [rule]}
    return other("MutatingWebhookConfiguration", name, webhooks=[hook | {"failurePolicy": "Fail"}])


def admission_hook(
    kind: str, name: str, of: str, path: str, port: int = 443, **more: Any
) -> list[Thing]:
    """Return an admission webhook that calls a Service for every new pod."""
    rule = {"apiGroups": [""], "operations": ["CREATE"], "resources": ["pods"]}
    client_config = {"service": {"name": of, "namespace": "shop", "path": path, "port": port}}
    hook = {"name": f"{name}.example.com", "clientConfig": client_config, "rules": [rule]}
    return other(kind, name, webhooks=[hook | {"failurePolicy": "Fail"} | more])
