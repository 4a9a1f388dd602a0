"""Service accounts that are missing or lack permissions."""

from tests.reported_clusters.objects import (
    Thing,
    container,
    make_event,
    node,
    other,
    pod,
    service,
    waits,
    workload,
)
from tests.reported_clusters.origins import Collection
from tests.reported_clusters.parts.admission import (
    bound_role,
    grants,
    no_policy,
    rbac_role,
    refused,
)
from tests.reported_clusters.parts.changes import marked
from tests.reported_clusters.parts.pods import TRY_AGAIN, crashes, starting
from tests.reported_clusters.parts.storage import mounts
from tests.reported_clusters.parts.workloads import (
    acts_as,
    collector,
    healthy,
    placed,
    probed,
    scheduled,
    with_container_fields,
)

CERTIFICATE = {"name": "webhook-cert", "secret": {"secretName": "gate-admission"}}
NO_ACCOUNT = 'pods "home-2-" is forbidden: error looking up service account shop/home: serviceaccount "home" not found'


def lost_account(name: str, count: int, space: str) -> list[Thing]:
    """Return a Deployment whose service account is in another namespace."""
    why = (
        f'pods "{name}-2-" is forbidden: error looking up service account shop/{name}: serviceaccount '
        f'"{name}" not found'
    )
    made = placed(refused(name, why, count), serviceAccountName=name)
    return made + marked(other("ServiceAccount", name), namespace=space)


def runs_as(account: str, made: Thing) -> Thing:
    return made | {"spec": made["spec"] | {"serviceAccountName": account}}


REPORTS = (
    Collection.FIRST.report(
        "giantswarm/kube-stresscheck/issues/7",
        "ServiceAccount stress",
        workload(
            "stress",
            events=(
                make_event(
                    "FailedCreate",
                    'Error creating: pods "stress-2-" is forbidden: error looking up service account '
                    'shop/stress: serviceaccount "stress" not found',
                    17,
                ),
            ),
        ),
    ),
    Collection.FIRST.report(
        "apecloud/kubeblocks/issues/4599",
        "ServiceAccount rows-account",
        workload(
            "rows",
            kind="StatefulSet",
            events=(
                make_event(
                    "FailedCreate",
                    'create Pod rows-0 in StatefulSet rows failed error: pods "rows-0" is forbidden: error looking '
                    'up service account shop/rows-account: serviceaccount "rows-account" not found',
                    19,
                ),
            ),
        ),
    ),
    Collection.FIRST.report(
        "fabric8io/fabric8/issues/5972",
        "ServiceAccount logs",
        workload(
            "logs",
            kind="DaemonSet",
            events=(
                make_event(
                    "FailedCreate",
                    'Error creating: pods "logs-" is forbidden: service account shop/logs was not found, retry '
                    "after the service account is created",
                    40,
                ),
            ),
        ),
    ),
    Collection.LATER.report(
        "raintank/legacy-kubernetes-app/issues/39",
        ("Deployment measures", "ServiceAccount default"),
        workload("measures", crashes(31)),
        other("ServiceAccount", "default"),
    ),
    Collection.NEWEST.report(
        "fabric8io/fabric8-maven-plugin/issues/1002",
        ("ServiceAccount default", "Deployment greetings"),
        workload("greetings", runs_as("default", crashes())),
        other("ServiceAccount", "default"),
        other("ConfigMap", "greetings"),
    ),
    Collection.NEWEST.report(
        "bitnami/charts/issues/3007",
        ("ClusterRole meter", "ServiceAccount meter"),
        workload("meter", runs_as("meter", crashes())),
        bound_role(
            "meter",
            [
                {
                    "apiGroups": [""],
                    "resources": ["pods", "nodes", "namespaces"],
                    "verbs": ["get", "list", "watch"],
                },
                {"apiGroups": [""], "resources": ["nodes/stats"], "verbs": ["get", "create"]},
            ],
        ),
        other("ConfigMap", "extension-apiserver-authentication"),
    ),
    Collection.NEWEST.report(
        "weaveworks/gitopssets-controller/pull/93",
        ("ClusterRole sets", "ServiceAccount sets"),
        workload("sets", runs_as("sets", crashes())),
        bound_role(
            "sets",
            [{"apiGroups": ["example.com"], "resources": ["sets"], "verbs": ["get", "list"]}],
        ),
    ),
    Collection.WORKDAY_JUDGES.report(
        "rancherlabs/support-tools/pull/262",
        "ServiceAccount sweeper",
        scheduled(
            "sweep",
            "sweep-28516020",
            events=(
                make_event(
                    "FailedCreate",
                    'Error creating: pods "sweep-28516020-" is forbidden: error looking up service account '
                    'shop/sweeper: serviceaccount "sweeper" not found',
                    9,
                ),
            ),
            template={"serviceAccountName": "sweeper"},
        ),
    ),
    Collection.WORKDAY_JUDGES.report(
        "gke-labs/gemini-for-kubernetes-development/issues/912",
        "ClusterRole watcher",
        workload("watcher", runs_as("watcher", pod(container()))),
        bound_role(
            "watcher",
            [{"apiGroups": ["example.com"], "resources": ["sandboxes"], "verbs": ["get", "list"]}],
        ),
    ),
    Collection.WORKDAY_JUDGES.report(
        "yogeshlonkar/pod-dependency-init-container/issues/1",
        ("ServiceAccount default", "Deployment site"),
        workload(
            "site",
            runs_as(
                "default",
                starting(
                    container("CrashLoopBackOff", "back-off", restarts=1, last=(1, "Error")),
                    TRY_AGAIN,
                ),
            ),
        ),
        other("ServiceAccount", "default"),
    ),
    Collection.WORKDAY_JUDGES.report(
        "GoogleCloudPlatform/gke-autoneg-controller/issues/64",
        ("ClusterRoleBinding networks", "RoleBinding networks-leader"),
        workload("networks", runs_as("networks", pod(container()))),
        other("ServiceAccount", "default"),
        other("ServiceAccount", "networks"),
        other(
            "ClusterRole",
            "networks",
            rules=[
                {"apiGroups": [""], "resources": ["services"], "verbs": ["get", "list", "watch"]}
            ],
        ),
        other(
            "Role",
            "networks-leader",
            rules=[{"apiGroups": [""], "resources": ["configmaps"], "verbs": ["get", "update"]}],
        ),
        grants("ClusterRoleBinding", "networks", "networks", "default"),
        grants("RoleBinding", "networks-leader", "networks-leader", "default"),
    ),
    Collection.EVENINGS.report(
        "asobti/kube-monkey/issues/242",
        "ServiceAccount chaos",
        placed(
            mounts(
                workload(
                    "chaos",
                    events=(
                        make_event(
                            "FailedCreate",
                            'Error creating: pods "chaos-2-" is forbidden: error looking up service account '
                            'shop/chaos: serviceaccount "chaos" not found',
                            15,
                        ),
                    ),
                ),
                "ConfigMap chaos",
            ),
            serviceAccountName="chaos",
        ),
    ),
    Collection.EVENINGS.report(
        "djjudas21/charts/issues/68",
        ("ClusterRole labels", "ClusterRoleBinding labels", "ServiceAccount labels"),
        acts_as(
            workload(
                "labels",
                *(crashes(6, on=f"node-{letter}") for letter in "abc"),
                kind="DaemonSet",
            ),
            "labels",
        ),
        *(node(f"node-{letter}") for letter in "abc"),
    ),
    Collection.HOLIDAYS.report(
        "kubernetes/ingress-nginx/issues/6018",
        ("RoleBinding gate-policy", "ServiceAccount gate-admission"),
        acts_as(
            placed(
                workload(
                    "gate",
                    waits(
                        make_event(
                            "FailedMount",
                            'MountVolume.SetUp failed for volume "webhook-cert" : secret "gate-admission" not found',
                            12,
                        ),
                        make_event(
                            "FailedMount",
                            "Unable to attach or mount volumes: unmounted volumes=[webhook-cert], unattached "
                            "volumes=[gate-token-c67mj webhook-cert]: timed out waiting for the condition",
                            3,
                        ),
                    ),
                ),
                volumes=[CERTIFICATE],
            ),
            "gate",
        ),
        *(
            placed(
                workload(name, kind="Job", events=(no_policy(name, 8),)),
                serviceAccountName="gate-admission",
            )
            for name in ("gate-admission-create", "gate-admission-patch")
        ),
        other("ServiceAccount", "gate-admission"),
        other("PodSecurityPolicy", "gate"),
        rbac_role("Role", "gate-policy", "policy", ["podsecuritypolicies"], "use"),
        grants("RoleBinding", "gate-policy", "gate-policy", "default", "gate"),
        service("gate-admission", {"app": "gate"}),
    ),
    Collection.HOLIDAYS.report(
        "opendatahub-io/opendatahub-operator/issues/37",
        "ClusterRoleBinding sparks",
        acts_as(workload("sparks", crashes(6)), "sparks"),
        rbac_role(
            "ClusterRole",
            "sparks",
            "apiextensions.k8s.io",
            ["customresourcedefinitions"],
            "get",
            "list",
            "create",
        ),
        grants("ClusterRoleBinding", "sparks", "sparks", "sparks", space="staging"),
    ),
    Collection.HOLIDAYS.report(
        "ucloud/redis-cluster-operator/issues/81",
        ("RoleBinding caches", "ClusterRole caches"),
        acts_as(workload("caches", crashes(5)), "caches"),
        rbac_role(
            "Role", "caches", "", ["pods", "secrets", "configmaps", "services"], "get", "list"
        ),
        grants("RoleBinding", "caches", "caches", "caches", to="ClusterRole"),
    ),
    Collection.AUTUMN.report(
        "kubernetes/client-go/issues/491",
        ("ServiceAccount default", "Deployment lister"),
        acts_as(workload("lister", crashes(5, (2, "Error"))), "default"),
    ),
    Collection.AUTUMN.report(
        "emissary-ingress/emissary/issues/2108",
        "ClusterRoleBinding gate",
        with_container_fields(
            acts_as(workload("gate", crashes(5)), "gate"),
            livenessProbe=probed("/check_alive", 8877, initialDelaySeconds=30, periodSeconds=3),
            readinessProbe=probed("/check_ready", 8877, initialDelaySeconds=30, periodSeconds=3),
        ),
        service("gate", {"app": "gate"}),
        rbac_role(
            "ClusterRole", "gate", "", ["services", "endpoints", "secrets"], "get", "list", "watch"
        ),
        other(
            "ClusterRoleBinding",
            "gate",
            roleRef={"kind": "ClusterRole", "name": "gate"},
            subjects=[{"kind": "ServiceAccount", "name": "gate"}],
        ),
    ),
    Collection.EQUINOX.report(
        "cert-manager/aws-privateca-issuer/pull/165",
        "ServiceAccount issuer",
        lost_account("issuer", 14, "certificates"),
    ),
    Collection.EQUINOX.report(
        "netscaler/netscaler-helm-charts/pull/113",
        "ServiceAccount addresses",
        lost_account("addresses", 16, "default"),
    ),
    Collection.MIDNIGHT.report(
        "gregbkr/kubernetes-kargo-logging-monitoring/issues/6",
        ("DaemonSet collector", "ServiceAccount default"),
        mounts(
            collector(
                *(
                    crashes(restarts, (0, "Completed"), on=f"node-{letter}")
                    for letter, restarts in zip("abcd", (4, 4, 4, 3), strict=True)
                ),
                settings="/etc/td-agent",
            ),
            "ConfigMap settings",
        ),
        healthy("search", "board"),
        service("search", {"app": "search"}, 1),
        *(node(f"node-{letter}") for letter in "abcd"),
    ),
    Collection.MONDAY.report(
        "jameswynn/helm-charts/issues/14",
        "ServiceAccount home",
        mounts(
            placed(refused("home", NO_ACCOUNT, 14), serviceAccountName="home"), "ConfigMap home"
        ),
        service("home", {"app": "home"}),
    ),
)
