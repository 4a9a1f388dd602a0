"""Workloads that crash for lack of a permission, each paired with one that has it."""

from tests.made_up_clusters.silent_helpers import OPERATOR, WATCHES
from tests.reported_clusters.objects import Thing, other
from tests.reported_clusters.parts.admission import constraint, grants, rbac_role

KEEPER = grants("RoleBinding", "keeper", "keeper", "keeper")
POD = rbac_role("Role", "keeper", "", ["pods"], *WATCHES)


def acts_with(token: bool | None) -> list[Thing]:
    """Return the workload with a service account that does or does not mount a token."""
    parts = [it for it in OPERATOR if it["kind"] != "ServiceAccount"]
    field = {} if token is None else {"automountServiceAccountToken": token}
    return [*parts, *other("ServiceAccount", "keeper", **field)]


def under(name: str) -> list[Thing]:
    """Return the workload admitted under one of two OpenShift security context constraints."""
    made = OPERATOR[:]
    for number, it in enumerate(made):
        if it["kind"] == "Pod":
            marks = {"annotations": {"openshift.io/scc": name}}
            made[number] = it | {"metadata": it["metadata"] | marks}
    return [*made, *constraint("anyuid", "RunAsAny"), *constraint("small", "MustRunAsRange")]


def _naming(role: list[Thing], *verbs: str) -> list[Thing]:
    """Add a rule for a single resource name to the role."""
    rule = {"apiGroups": [""], "resources": ["configmaps"], "resourceNames": ["a"]}
    return [role[0] | {"rules": [*role[0]["rules"], rule | {"verbs": list(verbs)}]}]


CASES: dict[str, tuple[str, list[Thing]]] = {
    "a role names Deployments where they are": (
        "Deployment keeper",
        [*OPERATOR, *KEEPER, *rbac_role("Role", "keeper", "apps", ["deployments"], *WATCHES)],
    ),
    "a role lets things of some names be changed": (
        "Deployment keeper",
        [*OPERATOR, *KEEPER, *_naming(POD, "update", "get")],
    ),
    "a role names metrics of pods": (
        "Deployment keeper",
        [*OPERATOR, *KEEPER, *rbac_role("Role", "keeper", "metrics.k8s.io", ["pods"], *WATCHES)],
    ),
    "nobody has bound the role to the account": ("ServiceAccount keeper", [*OPERATOR, *POD]),
    "an account gives its pods a token": (
        "Deployment keeper",
        [*acts_with(True), *KEEPER, *POD],
    ),
    "a program has to run as somebody whom its image does not know": (
        "ServiceAccount keeper",
        under("small"),
    ),
    "a program may run as anybody": ("Deployment keeper", under("anyuid")),
    "an account without rights needs no token": ("Deployment keeper", acts_with(False)),
}
