"""Pods that are unschedulable because of selectors, affinities and taints."""

from typing import Any

from tests.reported_clusters.objects import (
    Thing,
    claim,
    container,
    node,
    other,
    pod,
    service,
    unplaced,
    workload,
)
from tests.reported_clusters.origins import Collection
from tests.reported_clusters.parts.changes import filled, marked, upgraded
from tests.reported_clusters.parts.nodes import LINUX, NO_VICTIMS, labelled, tainted, tainted_node
from tests.reported_clusters.parts.storage import bound, keeps, mounts
from tests.reported_clusters.parts.workloads import (
    acts_as,
    completed,
    detailed,
    equipped,
    healthy,
    login,
    placed,
    reads,
    replaces,
    run_by,
    with_container_fields,
)

MASTER = "node-role.kubernetes.io/master"
ON_MASTERS = [{"key": MASTER, "operator": "Exists", "effect": "NoSchedule"}]
MASTERS_ONLY = "0/3 nodes are available: 3 node(s) had taints that the pod didn't tolerate."
CONTROL_PLANE = "node-role.kubernetes.io/control-plane"
NO_SUCH_NODE = (
    "0/3 nodes are available: 3 node(s) didn't match Pod's node affinity/selector. preemption: 0/3 nodes are "
    "available: 3 Preemption is not helpful for scheduling."
)
NO_CORE = "0/3 nodes are available: 1 node(s) had taints that the pod didn't tolerate, 2 node(s) didn't match node selector."
NODE_PURPOSE = "hub.example.com/node-purpose"
ON_CORE = {
    "nodeAffinity": {
        "requiredDuringSchedulingIgnoredDuringExecution": {
            "nodeSelectorTerms": [
                {"matchExpressions": [{"key": NODE_PURPOSE, "operator": "In", "values": ["core"]}]}
            ]
        }
    }
}
PURPOSE = "example.com/purpose"
CONTROL = "control-plane"
WORKER = "node-role.kubernetes.io/worker"
FOR_USERS = (
    "0/6 nodes are available: 2 node(s) didn't match Pod's node affinity/selector, 4 node(s) had taint "
    "{example.com_dedicated: user}, that the pod didn't tolerate."
)
NO_WORKER = (
    "0/5 nodes are available: 5 node(s) didn't match Pod's node affinity/selector. preemption: 0/5 nodes are available: "
    "5 Preemption is not helpful for scheduling."
)
UNTOLERATED = (
    "0/1 nodes are available: 1 node(s) had untolerated taint {controller: true}. preemption: "
    "0/1 nodes are available: 1 Preemption is not helpful for scheduling."
)
NO_MATCH = "node(s) didn't match Pod's node affinity/selector."
KEPT_APART = (
    "0/3 nodes are available: 1 ExistingPodsAntiAffinityRulesNotMatch, 1 MatchInterPodAffinity, "
    "2 CheckServiceAffinity."
)
LONELY = (
    "0/4 nodes are available: 1 node(s) didn't match pod affinity rules, 1 node(s) had taint {systemComponent: true}, "
    "that the pod didn't tolerate, 2 node(s) didn't match pod anti-affinity rules."
)
HOST = "kubernetes.io/hostname"
FOR_MASTERS = "0/1 nodes are available: 1 node(s) had taint {node-role.kubernetes.io/master: }, that the pod didn't tolerate."
NO_CLOUD = (
    "0/2 nodes are available: 1 node(s) didn't match node selector, 1 node(s) had taint "
    "{node-role.kubernetes.io/master: }, that the pod didn't tolerate."
)
ALONE = "0/1 nodes are available: 1 node(s) didn't match pod anti-affinity rules."
PART = "example.com/part"
NOT_BESIDE = (
    "0/3 nodes are available: 3 node(s) didn't match pod affinity/anti-affinity, 3 node(s) didn't satisfy "
    "existing pods anti-affinity rules."
)
APART = {
    "podAntiAffinity": {
        "requiredDuringSchedulingIgnoredDuringExecution": [
            {
                "labelSelector": {
                    "matchExpressions": [{"key": "app", "operator": "In", "values": ["pages"]}]
                },
                "topologyKey": "kubernetes.io/hostname",
            }
        ]
    }
}
NOT_CHOSEN = (
    "0/1 nodes are available: 1 node(s) didn't match Pod's node affinity/selector. preemption: "
    "0/1 nodes are available: 1 Preemption is not helpful for scheduling."
)


def master(name: str) -> list[Thing]:
    """Return a node that accepts only system pods."""
    return marked(tainted(node(name), MASTER), labels={MASTER: ""})


def homeless(message: str, count: int, pods: int) -> list[Thing]:
    """Return unschedulable pods."""
    return [unplaced(message, count) for _ in range(pods)]


def control_plane(name: str) -> list[Thing]:
    """Return a node with the control plane taint."""
    taint = {"key": CONTROL_PLANE, "effect": "NoSchedule"}
    return filled(marked(node(name), labels=LINUX | {CONTROL_PLANE: ""}), "spec", taints=[taint])


def of_core(name: str) -> list[Thing]:
    """Return a workload that is restricted to the nodes for shared services."""
    return placed(acts_as(workload(name, unplaced(NO_CORE, 30)), name), affinity=ON_CORE)


def _on_node(app: str) -> Thing:
    return {"labelSelector": {"matchLabels": {"app": app}}, "topologyKey": HOST}


def near_to(things: list[Thing], *others: str) -> list[Thing]:
    """Require each of the workload's pods to have its own node, with a pod of each of ``others``."""
    apart = [_on_node(things[0]["metadata"]["name"])]
    affinity: Thing = {"podAntiAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": apart}}
    if others:
        near = [_on_node(it) for it in others]
        affinity["podAffinity"] = {"requiredDuringSchedulingIgnoredDuringExecution": near}
    return placed(things, affinity=affinity)


def on_cloud(name: str, **spec: Any) -> list[Thing]:
    """Return a Deployment that is restricted to the controlling node."""
    made = acts_as(workload(name, unplaced(NO_CLOUD, 12)), name)
    return placed(made, nodeSelector={PART: "control-plane"}, **spec)


REPORTS = (
    Collection.FIRST.report(
        "kubernetes/kubernetes/issues/116133",
        ("Node master", "Deployment web"),
        workload(
            "web",
            unplaced(
                "0/1 nodes are available: 1 node(s) had untolerated taint {node-role.kubernetes.io/control-plane: }. "
                "preemption: 0/1 nodes are available: 1 Preemption is not helpful for scheduling..",
                2,
            ),
        ),
        node("master"),
    ),
    Collection.LATER.report(
        "liwenhe1993/charts/issues/1",
        ("StatefulSet clicks", "Nodes"),
        workload(
            "clicks",
            unplaced("0/6 nodes are available: 6 node(s) didn't match node selector.", 7),
            kind="StatefulSet",
        ),
    ),
    Collection.NEWEST.report(
        "apecloud/kubeblocks/issues/2151",
        ("Deployment cat", "Node node-a"),
        workload("cat", unplaced(UNTOLERATED), unplaced(UNTOLERATED)),
        workload("install-cat", pod(container(restarts=2)), kind="Job"),
        workload("blocks", pod(container())),
        workload("measures", pod(container(), container()), kind="StatefulSet"),
        workload("alerts", pod(container(), container()), kind="StatefulSet"),
        workload("charts", pod(container(), container(), container())),
        workload("snapshots", pod(container())),
        tainted_node("node-a", "controller"),
    ),
    Collection.WORKDAY_JUDGES.report(
        "kubernetes/ingress-nginx/issues/9492",
        "Node node-a",
        detailed(
            workload("gate", unplaced(NOT_CHOSEN)),
            template={"nodeSelector": {"gate-ready": "true", "kubernetes.io/os": "linux"}},
        ),
        completed("gate-admission-create"),
        completed("gate-admission-patch"),
        marked(node("node-a"), labels={"kubernetes.io/os": "linux"}),
    ),
    Collection.NIGHTSHIFT_KNOWN.report(
        "kubernetes-csi/csi-driver-nfs/issues/654",
        "Deployment shares",
        placed(
            workload(
                "shares",
                unplaced(
                    f"0/1 nodes are available: 1 {NO_MATCH} preemption: 0/1 nodes are available: "
                    "1 Preemption is not helpful for scheduling."
                ),
            ),
            nodeSelector={
                "kubernetes.io/os": "linux",
                "node-role.kubernetes.io/control-plane": "",
                "node-role.kubernetes.io/master": "",
            },
        ),
        marked(
            node("node-a"),
            labels={
                "kubernetes.io/os": "linux",
                "node-role.kubernetes.io/control-plane": "true",
                "node-role.kubernetes.io/master": "true",
            },
        ),
    ),
    Collection.NIGHTSHIFT_JUDGES.report(
        "kubernetes-csi/csi-driver-nfs/issues/344",
        "Deployment shares",
        placed(
            workload("shares", unplaced(f"0/3 nodes are available: 3 {NO_MATCH}", 9)),
            nodeSelector=LINUX | {"kubernetes.io/role": "master"},
        ),
        marked(
            node("master"),
            labels=LINUX
            | {"node-role.kubernetes.io/control-plane": "", "node-role.kubernetes.io/master": ""},
        ),
        marked(node("node-a"), labels=LINUX),
        marked(node("node-b"), labels=LINUX),
    ),
    Collection.MORNINGS.report(
        "helm/helm/issues/10974",
        ("Deployment orders", "Nodes"),
        equipped(
            workload(
                "orders",
                *(pod(container(), node=f"node-{letter}") for letter in "abc"),
                unplaced(
                    "0/3 nodes are available: 3 node(s) didn't match pod anti-affinity rules."
                ),
            ),
            affinity={
                "podAntiAffinity": {
                    "requiredDuringSchedulingIgnoredDuringExecution": [
                        {
                            "labelSelector": {"matchLabels": {"app": "orders"}},
                            "topologyKey": "kubernetes.io/hostname",
                        }
                    ]
                }
            },
        ),
        *(node(f"node-{letter}") for letter in "abc"),
    ),
    Collection.AFTERNOONS.report(
        "apecloud/kubeblocks/issues/7967",
        "Job switch-rows",
        placed(
            workload(
                "switch-rows",
                unplaced(
                    "0/6 nodes are available: 3 node(s) had untolerated taint {controller: true}, 3 node(s) had "
                    f"untolerated taint {{data: true}}. preemption: 0/6 nodes are available: 6 {NO_VICTIMS}."
                ),
                kind="Job",
            ),
            containers=run_by(
                "rows",
                env=[
                    {
                        "name": "PGPASSWORD",
                        "valueFrom": {"secretKeyRef": {"name": "rows", "key": "password"}},
                    }
                ],
            ),
        ),
        other("Secret", "rows"),
        placed(
            workload(
                "rows",
                pod(container(), node="node-d"),
                pod(container(), node="node-e"),
                kind="StatefulSet",
            ),
            tolerations=[{"key": "data", "operator": "Equal", "value": "true"}],
        ),
        *(tainted_node(f"node-{letter}", "controller") for letter in "abc"),
        *(tainted_node(f"node-{letter}", "data") for letter in "def"),
    ),
    Collection.EVENINGS.report(
        "bitpoke/stack/issues/89",
        (
            "Deployment sites",
            "Deployment gate",
            "StatefulSet rows",
            "Node node-a",
            "Node node-b",
            "Node node-c",
        ),
        *(
            placed(
                workload(
                    name,
                    unplaced("0/3 nodes are available: 3 node(s) didn't match node selector.", 9),
                    kind=kind,
                ),
                nodeSelector={"node-role.kubernetes.io/stack": ""},
            )
            for name, kind in (
                ("sites", "Deployment"),
                ("gate", "Deployment"),
                ("rows", "StatefulSet"),
            )
        ),
        *(marked(node(f"node-{letter}"), labels=LINUX) for letter in "abc"),
    ),
    Collection.EVENINGS.report(
        "nforgeio/neonKUBE/issues/1810",
        ("StatefulSet rows", "Node node-a"),
        placed(
            workload(
                "rows",
                unplaced(
                    f"0/1 nodes are available: 1 {NO_MATCH} preemption: 0/1 nodes are available: 1 Preemption is "
                    "not helpful for scheduling.",
                    5,
                    (claim("data-rows-0"),),
                ),
                kind="StatefulSet",
            ),
            nodeSelector={"example.com/rows": "true"},
        ),
        other("PersistentVolumeClaim", "data-rows-0", status={"phase": "Pending"}),
        workload("certificates", pod(container())),
        workload("gate", pod(container()), kind="DaemonSet"),
        workload("measures", pod(container())),
        workload("logs", pod(container()), kind="StatefulSet"),
        marked(node("node-a"), labels=LINUX),
    ),
    Collection.EVENINGS.report(
        "kubernetes-sigs/kind/issues/2292",
        ("Deployment gate", *(f"Node {name}" for name in ("master", "node-a", "node-b", "node-c"))),
        placed(
            mounts(
                workload("gate", unplaced(f"0/4 nodes are available: 4 {NO_MATCH}", 9)),
                "Secret gate-admission",
            ),
            nodeSelector=LINUX | {"gate-ready": "true"},
        ),
        completed("gate-admission-create"),
        completed("gate-admission-patch"),
        service("gate", {"app": "gate"}),
        control_plane("master"),
        *(marked(node(f"node-{letter}"), labels=LINUX) for letter in "abc"),
    ),
    Collection.EVENINGS.report(
        "kubernetes-sigs/cluster-api/issues/7074",
        (
            *(f"Deployment {name}" for name in ("certificates", "injector", "review")),
            *(f"Node master-{number}" for number in range(1, 4)),
        ),
        *(
            acts_as(
                workload(
                    name,
                    unplaced(
                        f"0/3 nodes are available: 3 node(s) had untolerated taint {{{CONTROL_PLANE}: }}."
                    ),
                ),
                name,
            )
            for name in ("certificates", "injector", "review")
        ),
        *(control_plane(f"master-{number}") for number in range(1, 4)),
    ),
    Collection.WEEKDAYS.report(
        "kubernetes/kubernetes/issues/116891",
        "Deployment pages",
        replaces(
            placed(
                workload(
                    "pages",
                    unplaced(NOT_BESIDE, 2),
                    old=tuple(pod(container(), node=f"node-{letter}") for letter in "abc"),
                    replicas=3,
                ),
                affinity=APART,
            )
        ),
        *(node(f"node-{letter}") for letter in "abc"),
    ),
    Collection.WEEKENDS.report(
        "oracle/oci-cloud-controller-manager/issues/511",
        ("Deployment blocks", "DaemonSet clouds"),
        mounts(
            acts_as(
                placed(
                    workload(
                        "blocks",
                        unplaced(
                            f"0/3 nodes are available: 3 {NO_MATCH} preemption: 0/3 nodes are available: 3 Preemption "
                            "is not helpful for scheduling.",
                            5,
                        ),
                    ),
                    nodeSelector={CONTROL_PLANE: ""},
                ),
                "blocks",
            ),
            "Secret blocks",
        ),
        mounts(
            acts_as(
                placed(
                    filled(
                        workload("clouds", kind="DaemonSet"),
                        "status",
                        desiredNumberScheduled=0,
                        currentNumberScheduled=0,
                    ),
                    nodeSelector={CONTROL_PLANE: ""},
                ),
                "clouds",
            ),
            "Secret clouds",
        ),
        marked(node("master"), labels={CONTROL_PLANE: "true"}),
        node("node-a"),
        node("node-b"),
    ),
    Collection.AUTUMN.report(
        "play-with-docker/play-with-docker/issues/237",
        ("Node node-a", "Nodes"),
        with_container_fields(
            workload(
                "site",
                *homeless(
                    "No nodes are available that match all of the predicates: PodToleratesNodeTaints (1).",
                    4,
                    3,
                ),
            ),
            image="nginx:1.7.9",
            ports=[{"containerPort": 80}],
        ),
        service("site", {"app": "site"}),
        placed(
            workload("bridge", pod(container(), container()), kind="DaemonSet"),
            tolerations=[{"operator": "Exists", "effect": "NoSchedule"}],
        ),
        master("node-a"),
    ),
    Collection.AUTUMN.report(
        "openshift/installer/issues/1855",
        ("Nodes", "Node master-a", "Node master-b", "Node master-c"),
        mounts(
            acts_as(workload("images", *homeless(MASTERS_ONLY, 30, 1)), "images"),
            "ConfigMap authorities",
        ),
        mounts(
            acts_as(
                workload("measures", *homeless(MASTERS_ONLY, 30, 2), kind="StatefulSet"), "measures"
            ),
            "Secret measures",
            "ConfigMap measure-rules",
        ),
        placed(
            workload("front", *(pod(container(), node=f"master-{it}") for it in "abc")),
            nodeSelector={MASTER: ""},
            tolerations=ON_MASTERS,
        ),
        placed(
            workload("operator", pod(container(), node="master-a")),
            nodeSelector={MASTER: ""},
            tolerations=ON_MASTERS,
        ),
        *(master(f"master-{it}") for it in "abc"),
    ),
    Collection.SOLSTICE.report(
        "openshift/origin/issues/19506",
        ("Node node-b", "Node node-c", "Nodes"),
        near_to(
            workload("search", pod(container()), unplaced(KEPT_APART, 9), unplaced(KEPT_APART, 9))
        ),
        labelled("node-a", region="primary"),
        labelled("node-b"),
        labelled("node-c"),
    ),
    Collection.SOLSTICE.report(
        "aws-samples/eks-workshop-v2/issues/400",
        ("Deployment payments-cache", "Deployment payments"),
        reads(
            acts_as(
                near_to(
                    workload(
                        "payments",
                        pod(container()),
                        pod(container(), node="node-b"),
                        unplaced(LONELY, 2),
                    ),
                    "payments-cache",
                ),
                "payments",
            ),
            "ConfigMap payments",
        ),
        near_to(
            workload("payments-cache", pod(container()), pod(container(), node="node-b")),
        ),
        service("payments", {"app": "payments"}, 2),
        service("payments-cache", {"app": "payments-cache"}, 2),
        labelled("node-a"),
        labelled("node-b"),
        labelled("node-c"),
        tainted(labelled("node-d"), "systemComponent", value="true"),
    ),
    Collection.MIDNIGHT.report(
        "kubernetes/ingress-nginx/issues/4775",
        ("Deployment gate", "Nodes"),
        placed(
            acts_as(
                workload(
                    "gate",
                    unplaced(
                        "0/3 nodes are available: 3 node(s) didn't match node selector.",
                        9,
                    ),
                ),
                "gate",
            ),
            nodeSelector={"kubernetes.io/os": "linux"},
        ),
        other("ConfigMap", "gate"),
        *(labelled(f"node-{letter}", **{"beta.kubernetes.io/os": "linux"}) for letter in "abc"),
    ),
    Collection.MIDNIGHT.report(
        "kubernetes/ingress-nginx/issues/9900",
        "Deployment gate",
        placed(
            mounts(
                acts_as(workload("gate", unplaced(NO_SUCH_NODE, 5)), "gate"),
                "Secret gate-admission",
            ),
            nodeSelector={"ingress-ready": "true", "kubernetes.io/os": "linux"},
        ),
        completed("create-admission"),
        completed("patch-admission"),
        other("ConfigMap", "gate"),
        *(labelled(f"node-{letter}", **{"kubernetes.io/os": "linux"}) for letter in "abc"),
    ),
    Collection.MIDNIGHT.report(
        "jupyterhub/zero-to-jupyterhub-k8s/issues/1486",
        ("Deployment hub", "Deployment proxy", "Deployment scheduler"),
        mounts(keeps(of_core("hub"), "hub"), "ConfigMap hub", "Secret hub"),
        bound("hub"),
        of_core("proxy"),
        of_core("scheduler"),
        service("hub", {"app": "hub"}),
        service("proxy", {"app": "proxy"}),
        tainted(
            labelled("core", **{NODE_PURPOSE: "core"}), "hub.example.com/dedicated", value="core"
        ),
        labelled("users", **{NODE_PURPOSE: "user"}),
        tainted(node("master"), "node-role.kubernetes.io/master"),
    ),
    Collection.MONDAY.report(
        "2i2c-org/infrastructure/pull/1573",
        ("Deployment sums-api", "Nodes", "Node node-a", "Node node-b"),
        mounts(
            acts_as(
                placed(
                    with_container_fields(
                        workload("sums-api", unplaced(FOR_USERS, 2)),
                        env=login("token", of="sums-api"),
                    ),
                    nodeSelector={"example.com/community": "north", PURPOSE: "core"},
                ),
                "sums-api",
            ),
            "ConfigMap sums-api",
        ),
        other("Secret", "sums-api"),
        service("sums-api", {"app": "sums-api"}),
        placed(healthy("sums-controller", "sums-gate", "hub"), nodeSelector={PURPOSE: "core"}),
        *(labelled(f"node-{it}", **{PURPOSE: "core"}) for it in "ab"),
        *(
            tainted(
                labelled(f"node-{it}", **{PURPOSE: "user"}), "example.com_dedicated", value="user"
            )
            for it in "cdef"
        ),
    ),
    Collection.MONDAY.report(
        "rackerlabs/genestack/issues/439",
        ("StatefulSet alerts", "Nodes", "Node node-a", "Node node-b", "Node node-c"),
        mounts(
            acts_as(
                placed(
                    workload("alerts", unplaced(NO_WORKER), kind="StatefulSet"),
                    nodeSelector={CONTROL: "enabled"},
                    affinity={
                        "nodeAffinity": {
                            "requiredDuringSchedulingIgnoredDuringExecution": {
                                "nodeSelectorTerms": [
                                    {
                                        "matchExpressions": [
                                            {"key": WORKER, "operator": "In", "values": ["worker"]}
                                        ]
                                    }
                                ]
                            }
                        }
                    },
                ),
                "alerts",
            ),
            "Secret alerts-generated",
            "Secret alerts-web-config",
        ),
        service("alerts", {"app": "alerts"}),
        healthy("cluster-state", "measures-operator"),
        *(labelled(f"node-{it}", **{CONTROL: "enabled"}) for it in "abc"),
        *(labelled(f"node-{it}", **{WORKER: "worker"}) for it in "de"),
    ),
    Collection.TUESDAY.report(
        "mondoohq/mondoo-operator/issues/442",
        ("Deployment scans", "Nodes"),
        upgraded(
            acts_as(
                mounts(
                    near_to(
                        replaces(
                            workload(
                                "scans",
                                unplaced(ALONE, 7),
                                old=(pod(container()),),
                            )
                        )
                    ),
                    "Secret scans-login",
                ),
                "scans",
            )
        ),
        healthy("scan-operator"),
        service("scans", {"app": "scans"}, 1),
        labelled("node-a"),
    ),
    Collection.TUESDAY.report(
        "gitpod-io/gitpod/issues/5554",
        ("Node node-a", "Nodes"),
        mounts(acts_as(workload("server", unplaced(FOR_MASTERS, 9)), "server"), "ConfigMap server"),
        acts_as(workload("dashboard", unplaced(FOR_MASTERS, 9)), "dashboard"),
        mounts(acts_as(workload("entry", unplaced(FOR_MASTERS, 9)), "entry"), "ConfigMap entry"),
        keeps(workload("rows", unplaced(FOR_MASTERS, 9)), "rows"),
        bound("rows"),
        placed(healthy("bridge", kind="DaemonSet"), tolerations=[{"operator": "Exists"}]),
        master("node-a"),
    ),
    Collection.TUESDAY.report(
        "kubeedge/sedna/issues/95",
        ("Deployment manager", "Deployment knowledge", "Node cloud"),
        mounts(on_cloud("manager"), "ConfigMap manager"),
        on_cloud("knowledge", volumes=[{"name": "db", "hostPath": {"path": "/opt/knowledge"}}]),
        workload("controller", pod(container(), node="edge"), kind="DaemonSet"),
        service("manager", {"app": "manager"}),
        service("knowledge", {"app": "knowledge"}),
        marked(master("cloud"), labels={MASTER: "", PART: "control-plane"}),
        labelled("edge"),
    ),
)
