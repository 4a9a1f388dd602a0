"""RBAC manifests for an account that reads namespaces and changes only monitored workloads. No I/O."""

import json
import shlex
from collections.abc import Container, Iterable, Iterator, Mapping, Sequence

from engine.integrations.kubernetes.binding import Kubernetes
from engine.integrations.kubernetes.namespace_settings import KubernetesConfig
from engine.integrations.kubernetes.resources import RESOURCES
from engine.observe.platforms.permission import ACCOUNT, RequiredPermission

_ACCOUNT = """apiVersion: v1
kind: ServiceAccount
metadata: {{name: {account}, namespace: {home}}}
---
"""
_NAMESPACE_ROLE = """# Optional: Helm rollbacks need write access to {namespace}, which includes reading its Secrets. To grant it:
#   kubectl --namespace {namespace} create rolebinding {account}-helm --clusterrole=edit --serviceaccount={home}:{account}
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: {{name: {account}, namespace: {namespace}}}
rules:
{workloads}{watched}  - {{apiGroups: [""], resources: [pods], verbs: [get]}}
  - {{apiGroups: [""], resources: [pods/log], verbs: [get]}}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {{name: {account}, namespace: {namespace}}}
roleRef: {{apiGroup: rbac.authorization.k8s.io, kind: Role, name: {account}}}
subjects: [{{kind: ServiceAccount, name: {account}, namespace: {home}}}]
---
"""
_CLUSTER_ROLE = """# Cluster-wide objects. This role is optional: without it, these objects are not read.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata: {{name: {account}}}
rules:
{watched}  - {{apiGroups: [""], resources: [namespaces], verbs: [list]}}
  - {{apiGroups: [argoproj.io], resources: [applications], verbs: [list]}}
  - {{apiGroups: [kustomize.toolkit.fluxcd.io], resources: [kustomizations], verbs: [list]}}
  - {{apiGroups: [helm.toolkit.fluxcd.io], resources: [helmreleases], verbs: [list]}}
  - {{apiGroups: [source.toolkit.fluxcd.io], resources: [gitrepositories], verbs: [list]}}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: {{name: {account}-of-{home}}}
roleRef: {{apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: {account}}}
subjects: [{{kind: ServiceAccount, name: {account}, namespace: {home}}}]
"""


_WORKLOAD_RULES = """  - {{apiGroups: [apps], resources: [{kind}s], verbs: [get]}}
  - {{apiGroups: [apps], resources: [{kind}s], resourceNames: {names}, verbs: [patch]}}"""
_ALL_WORKLOADS_RULE = "  - {apiGroups: [apps], resources: [deployments, statefulsets, daemonsets], verbs: [get, patch]}\n"
_POD_DELETE_RULE = (
    '  - {{apiGroups: [""], resources: [pods], resourceNames: {names}, verbs: [delete]}}'
)
MAX_DELETABLE_PODS = 10
"""Number of a StatefulSet's pods that may be deleted. It would wait forever for a failing one."""


def permissions(
    bindings: Iterable[Kubernetes], _user: str, watched: Sequence[KubernetesConfig] = ()
) -> Iterator[RequiredPermission]:
    """Yield the permissions needed in each cluster. One account covers all its namespaces."""
    found: dict[str, list[Kubernetes]] = {}
    for it in bindings:
        found.setdefault(it.context, []).append(it)
    for context, here in found.items():
        configs = [it for it in watched if it.context == context]
        kinds = " and ".join(
            f"{it}s" for it in dict.fromkeys(it.kind for it in here if not it.is_left_alone)
        )
        done = f"restart, roll back and scale {kinds}" if kinds else "monitor workloads"
        more = (name for it in configs for name in it.namespaces)
        namespaces = list(dict.fromkeys([*(it.namespace for it in here), *more]))
        # ``kubectl apply --namespace`` rejects objects of other namespaces.
        kubectl = here[0].kubectl if len(namespaces) == 1 else here[0].anywhere
        what, command = f"{done} in {' and '.join(namespaces)}", (*kubectl, "apply", "-f", "-")
        yield RequiredPermission(what, " ".join(command), role_for(here, watched=configs))


def revoke_commands(bindings: Iterable[Kubernetes]) -> Iterator[str]:
    """Yield the commands that remove the permissions that were granted for ``bindings``."""
    bindings_by_kubectl = {it.kubectl: it for it in bindings}
    clusters: dict[tuple[str, ...], list[str]] = {}
    for kubectl, it in bindings_by_kubectl.items():
        clusters.setdefault(it.anywhere, []).append(it.namespace)
        names = (ACCOUNT, f"{ACCOUNT}-helm")
        own = ("delete", "serviceaccount,role,rolebinding", *names, "--ignore-not-found")
        yield shlex.join((*kubectl, *own))
    for kubectl, homes in clusters.items():
        # The account may be in any of these namespaces, depending on which was discovered first.
        bound = (f"clusterrolebinding/{ACCOUNT}-of-{home}" for home in homes)
        all_of_it = ("delete", f"clusterrole/{ACCOUNT}", *bound, "--ignore-not-found")
        yield shlex.join((*kubectl, *all_of_it))


def role(namespace: str, deployments: Iterable[str]) -> str:
    """Return the YAML for a service account that reads ``namespace`` and changes only ``deployments``."""
    return _roles({namespace: {"deployment": deployments}}, namespace)


def role_for(
    bindings: Sequence[Kubernetes], home: str = "", watched: Sequence[KubernetesConfig] = ()
) -> str:
    """Return the YAML for a service account and the Roles that it needs for the given workloads.

    The workloads may be of any kind and in several namespaces. The account is created in the given
    namespace, or else in that of the first workload. It can also read the ``watched`` namespaces,
    and change every workload in those whose new workloads follow the policy.
    """
    names: dict[str, dict[str, list[str]]] = {}
    for it in bindings:
        own = names.setdefault(it.namespace, {})
        if not it.is_left_alone:
            own.setdefault(it.kind.lower(), []).append(it.deployment)
    for config in watched:
        names |= {it: names.get(it, {}) for it in config.namespaces}
    whole = {name for it in watched if it.mode == "policy" for name in it.namespaces}
    return _roles(names, home or bindings[0].namespace, whole)


def _roles(
    workloads_by_namespace: Mapping[str, Mapping[str, Iterable[str]]],
    home: str,
    whole: Container[str] = (),
) -> str:
    """Return the manifests for one service account and its Role in each of the given namespaces."""
    own = [
        _NAMESPACE_ROLE.format(
            account=ACCOUNT,
            namespace=namespace,
            home=home,
            workloads=_rules(workloads) + (_ALL_WORKLOADS_RULE if namespace in whole else ""),
            watched=_watch_rules(namespaced=True),
        )
        for namespace, workloads in workloads_by_namespace.items()
    ]
    first = _ACCOUNT.format(account=ACCOUNT, home=home)
    last = _CLUSTER_ROLE.format(account=ACCOUNT, home=home, watched=_watch_rules(namespaced=False))
    return "".join((first, *own, last))


def _watch_rules(*, namespaced: bool) -> str:
    """Return the RBAC rules for watching the kinds of a namespace, or the cluster-wide kinds."""
    groups: dict[str, list[str]] = {}
    for it in RESOURCES:
        if it.is_namespaced == namespaced:
            groups.setdefault(it.group or '""', []).append(it.plural)
    return "".join(
        f"  - {{apiGroups: [{group}], resources: [{', '.join(kinds)}], verbs: [list, watch]}}\n"
        for group, kinds in groups.items()
    )


def _rules(workloads: Mapping[str, Iterable[str]]) -> str:
    """Return the RBAC rules for the workloads of one namespace, which are given by kind."""
    rules = [
        _WORKLOAD_RULES.format(kind=kind, names=json.dumps(sorted(set(names))))
        for kind, names in workloads.items()
    ]
    sets = sorted(set(workloads.get("statefulset", ())))
    if sets:
        pods = [f"{name}-{number}" for name in sets for number in range(MAX_DELETABLE_PODS)]
        rules.append(_POD_DELETE_RULE.format(names=json.dumps(pods)))
    return "".join(f"{it}\n" for it in rules)
