"""Pods that fit on no node for lack of CPU, memory or ports."""

from tests.reported_clusters.objects import (
    Thing,
    claim,
    container,
    make_event,
    node,
    other,
    pod,
    service,
    unplaced,
    workload,
)
from tests.reported_clusters.origins import Collection
from tests.reported_clusters.parts.changes import aged, calmly, changed, filled, marked, no_warning
from tests.reported_clusters.parts.nodes import tainted_node
from tests.reported_clusters.parts.storage import bound, mounts, stores
from tests.reported_clusters.parts.workloads import (
    acts_as,
    by_default,
    detailed,
    equipped,
    from_object,
    healthy,
    placed,
    reads,
    run_by,
    with_container_fields,
    with_limit,
)

ARM = {"karpenter.sh/nodepool": "general-arm", "kubernetes.io/arch": "arm64"}
ARM_ONLY = {"key": "kubernetes.io/arch", "operator": "In", "values": ["arm64"]}
UNLIKE = "node(s) didn't match Pod's node affinity/selector"
NO_CPU_PREDICATES = (
    "No nodes are available that match all of the following predicates:: Insufficient cpu (3)."
)
LARGE = {"cloud.google.com/gke-nodepool": "large"}
GPU = "nvidia.com/gpu"
CORE = {"purpose": "core"}
NO_CPU = (
    "0/5 nodes are available: 1 Insufficient cpu, 4 node(s) didn't match Pod's node affinity/selector. "
    "preemption: 0/5 nodes are available: 1 No preemption victims found for incoming pod, 4 Preemption is not "
    "helpful for scheduling."
)
SERVICES = {"example.com/role": "services"}
OUT_OF_CPU = "Node didn't have enough resource: cpu, requested: 150, used: 11388, capacity: 11500"
NO_CPU_ON_ANY = (
    "0/4 nodes are available: 4 Insufficient cpu. preemption: 0/4 nodes are available: "
    "4 No preemption victims found for incoming pod."
)


def too_large(name: str) -> list[Thing]:
    """Return a StatefulSet that requests more CPU than any node has left."""
    seven = {"cpu": "7", "memory": "26Gi"}
    waiting = unplaced("0/3 nodes are available: 3 Insufficient cpu.", 8)
    made = with_container_fields(
        workload(name, waiting, kind="StatefulSet"), resources={"requests": seven, "limits": seven}
    )
    event = make_event("WaitForPodScheduled", f"waiting for pod {name}-0 to be scheduled", 20)
    claimed = other("PersistentVolumeClaim", f"data-{name}-0", event, status={"phase": "Pending"})
    return stores(mounts(made, f"ConfigMap {name}")) + no_warning(claimed)


def sized(name: str, cpu: str, free: str) -> list[Thing]:
    """Return a node with ``cpu`` CPUs, of which ``free`` are allocatable."""
    return filled(node(name), "status", capacity={"cpu": cpu}, allocatable={"cpu": free})


def by_limit_range(things: list[Thing], cpu: str) -> list[Thing]:
    """Give the workload's pods the CPU request that a LimitRange added at creation."""
    with_container_fields(
        [it for it in things if it["kind"] == "Pod"], resources={"requests": {"cpu": cpu}}
    )
    return things


def on_gpu(name: str, made: Thing) -> list[Thing]:
    """Return a workload that serves a model on a GPU."""
    found = with_container_fields(
        workload(name, made), resources={"limits": {GPU: "1"}, "requests": {GPU: "1"}}
    )
    return found + service(name, {"app": name}, int("containerStatuses" in made["status"]))


def with_gpus(name: str, count: int) -> list[Thing]:
    """Return a node with ``count`` GPUs."""
    has = {"cpu": "8", "memory": "30Gi", "pods": "110"} | ({GPU: str(count)} if count else {})
    return filled(node(name), "status", capacity=has, allocatable=has)


def requests(cpu: str, memory: str) -> Thing:
    return {"requests": {"cpu": cpu, "memory": memory}}


def on_services(name: str, cpu: str, memory: str, *new: Thing) -> list[Thing]:
    """Return a workload on the only services node, optionally with a new release."""
    runs = pod(container(), node="services")
    made = workload(name, *(new or (runs,)), old=(runs,) if new else ())
    return placed(
        with_container_fields(made, resources=requests(cpu, memory)), nodeSelector=SERVICES
    )


REPORTS = (
    Collection.FIRST.report(
        "kubernetes/kubernetes/issues/34920",
        "Nodes",
        workload(
            "batch",
            unplaced(
                "No nodes are available that match all of the following predicates:: Insufficient cpu (3).",
                9,
            ),
        ),
    ),
    Collection.FIRST.report(
        "kubernetes/kubernetes/issues/33777",
        "Nodes",
        workload(
            "crunch",
            pod(container()),
            unplaced(
                "0/25 nodes are available: 1 Insufficient pods, 1 PodToleratesNodeTaints, 23 Insufficient cpu.",
                8,
            ),
        ),
    ),
    Collection.FIRST.report(
        "kubernetes/kubernetes/issues/86942",
        "Nodes",
        workload(
            "echo",
            pod(container(restarts=2)),
            pod(container(restarts=1), node="node-b"),
            unplaced(
                "0/12 nodes are available: 3 Insufficient memory, 9 node(s) didn't match node selector.",
                150,
            ),
            kind="StatefulSet",
        ),
    ),
    Collection.FIRST.report(
        "sapcc/helm-charts/pull/548",
        "Nodes",
        workload(
            "large",
            unplaced(
                "No nodes are available that match all of the predicates: Insufficient cpu (19), "
                "Insufficient memory (19), PodToleratesNodeTaints (10).",
                12,
            ),
        ),
    ),
    Collection.LATER.report(
        "cockroachdb/cockroach-operator/issues/500",
        ("Nodes", "StatefulSet rows"),
        workload(
            "rows",
            pod(container()),
            pod(container(), node="node-b"),
            pod(container(), node="node-c"),
            unplaced(
                "0/3 nodes are available: 3 Insufficient cpu, 3 Insufficient memory.",
                6,
            ),
            kind="StatefulSet",
        ),
        node("node-a"),
        node("node-b"),
        node("node-c"),
    ),
    Collection.LATER.report(
        "kubernetes/ingress-nginx/issues/4626",
        "Deployment gate",
        workload(
            "gate",
            unplaced(
                "0/1 nodes are available: 1 node(s) didn't have free ports for the requested pod ports."
            ),
            old=(pod(container()),),
        ),
        changed("ConfigMap", "gate-ports", data={"6379": "shop/store:6379"}),
        node("node-a"),
    ),
    Collection.WORKDAY_KNOWN.report(
        "kubernetes/kubernetes/issues/39220",
        "Node home-server",
        workload(
            "registry",
            unplaced(
                "pod (registry-2-0) failed to fit in any node\n"
                "fit failure summary on nodes : PodToleratesNodeTaints (1)"
            ),
        ),
        tainted_node("home-server", "dedicated"),
    ),
    Collection.WORKDAY_JUDGES.report(
        "red-hat-storage/ocs-ci/issues/12362",
        "Node node-a",
        workload(
            "files",
            pod(
                status={
                    "phase": "Failed",
                    "reason": "OutOfcpu",
                    "message": f"Pod was rejected: {OUT_OF_CPU}",
                    "conditions": [],
                },
                events=(make_event("OutOfcpu", OUT_OF_CPU),),
            ),
        ),
        node("node-a"),
    ),
    Collection.WORKDAY_JUDGES.report(
        "siutsin/otaru/pull/2860",
        "Deployment sources",
        detailed(
            detailed(
                workload("sources", unplaced(NO_CPU_ON_ANY, 17), old=(pod(container()),)),
                "sources-1",
                resources={"requests": {"cpu": "250m"}},
            ),
            "sources",
            "sources-2",
            resources={"requests": {"cpu": "1678m"}},
        ),
        *(node(f"node-{letter}") for letter in "abcd"),
    ),
    Collection.MORNINGS.report(
        "pangeo-data/pangeo-cloud-federation/issues/291",
        "Nodes",
        equipped(
            workload(
                "hub",
                unplaced(
                    "0/5 nodes are available: 3 Insufficient cpu, 3 Insufficient memory, 2 node(s) didn't match node "
                    "selector.",
                    9,
                ),
            ),
            nodeSelector=CORE,
            volumes=[
                claim("hub"),
                from_object("ConfigMap", "hub"),
                from_object("Secret", "hub"),
            ],
        ),
        aged(bound("hub")),
        aged(other("ConfigMap", "hub")),
        aged(other("Secret", "hub")),
        aged(equipped(healthy("proxy"), nodeSelector=CORE)),
        service("hub", {"app": "hub"}),
        *(marked(node(f"core-{number}"), labels=CORE) for number in range(3)),
        *(marked(node(f"worker-{number}"), labels={"purpose": "worker"}) for number in range(2)),
    ),
    Collection.AFTERNOONS.report(
        "crc-org/crc/issues/1638",
        ("Node crc", "Nodes"),
        placed(
            workload(
                "greetings",
                unplaced("0/1 nodes are available: 1 Insufficient memory.", 3),
            ),
            containers=run_by("greetings", resources=with_limit("512Mi")),
        ),
        node("crc"),
    ),
    Collection.AFTERNOONS.report(
        "kubernetes-retired/kubeadm-dind-cluster/issues/90",
        ("Deployment measures", "Nodes"),
        placed(
            workload(
                "measures",
                unplaced(
                    "0/3 nodes are available: 1 PodToleratesNodeTaints, 3 Insufficient memory.", 9
                ),
            ),
            serviceAccountName="measures",
            containers=run_by("measures", resources=with_limit("2Gi")),
            volumes=[from_object("ConfigMap", "measures")],
        ),
        other("ServiceAccount", "measures"),
        other("ConfigMap", "measures"),
        service("measures", {"app": "measures"}),
        tainted_node("master", "node-role.kubernetes.io/master"),
        node("node-a"),
        node("node-b"),
    ),
    Collection.WEEKDAYS.report(
        "merative/curam-kubernetes/issues/70",
        ("Nodes", "Node crc"),
        *(
            mounts(
                with_container_fields(
                    workload(name, unplaced("0/1 nodes are available: 1 Insufficient cpu.", 58)),
                    resources=requests("1", "2560Mi"),
                ),
                f"ConfigMap {name}-tuning",
            )
            for name in ("producer", "consumer")
        ),
        workload("queue", pod(container(), node="crc")),
        workload("front", pod(container(), node="crc")),
        filled(
            node("crc"),
            "status",
            capacity={"cpu": "4", "memory": "32Gi"},
            allocatable={"cpu": "3500m", "memory": "31Gi"},
        ),
    ),
    Collection.WEEKDAYS.report(
        "kiwix/operations/issues/245",
        ("Deployment farm", "Deployment library", "Deployment drive"),
        reads(
            on_services("farm", "800m", "1Gi", unplaced(NO_CPU, 3)),
            "ConfigMap farm",
            "Secret farm",
        ),
        service("farm", {"app": "farm"}, 1),
        on_services("library", "1200m", "2Gi"),
        on_services("drive", "1200m", "1Gi"),
        filled(
            marked(node("services"), labels=SERVICES),
            "status",
            capacity={"cpu": "4", "memory": "16Gi"},
            allocatable={"cpu": "3800m", "memory": "14Gi"},
        ),
        *(
            marked(node(name), labels={"example.com/role": name})
            for name in ("storage", "stats", "backup", "system")
        ),
    ),
    Collection.HOLIDAYS.report(
        "kubernetes/autoscaler/issues/5692",
        "Nodes",
        calmly(
            placed(
                with_container_fields(
                    workload(
                        "models",
                        *(pod(container(), node=f"large-{number}") for number in range(3)),
                        pod(
                            node="",
                            events=(
                                make_event(
                                    "FailedScheduling",
                                    "0/15 nodes are available: 12 node(s) didn't match Pod's node affinity/selector, "
                                    "3 Insufficient cpu.",
                                    3,
                                ),
                                make_event(
                                    "NotTriggerScaleUp",
                                    "pod didn't trigger scale-up: 12 node(s) didn't match Pod's node "
                                    "affinity/selector, 3 max node group size reached.",
                                    3,
                                ),
                            ),
                        ),
                    ),
                    resources={"requests": {"cpu": "3"}},
                ),
                nodeSelector=LARGE,
            ),
            "NotTriggerScaleUp",
        ),
        *(marked(node(f"large-{number}"), labels=LARGE) for number in range(3)),
        *(node(f"small-{number}") for number in range(12)),
    ),
    Collection.AUTUMN.report(
        "ministryofjustice/modernisation-platform-environments/pull/17679",
        ("Nodes", "NodePool general-arm"),
        calmly(
            placed(
                workload(
                    "analyses",
                    pod(
                        node="",
                        events=(
                            make_event(
                                "FailedScheduling",
                                f"0/9 nodes are available: 3 Insufficient cpu, 6 {UNLIKE}. preemption: 0/9 nodes are "
                                "available: 3 No preemption victims found for incoming pod, 6 Preemption is not "
                                "helpful for scheduling.",
                                2,
                            ),
                            make_event(
                                "Nominated", "Pod should schedule on: nodeclaim/general-arm-x7k2p"
                            ),
                        ),
                    ),
                    old=(pod(container()),),
                ),
                nodeSelector=ARM,
            ),
            "Nominated",
        ),
        other("NodePool", "general-arm", spec={"template": {"spec": {"requirements": [ARM_ONLY]}}}),
    ),
    Collection.EQUINOX.report(
        "kubernetes/kubernetes/issues/86332",
        ("Deployment sums", "Nodes"),
        with_container_fields(
            workload("sums", unplaced("0/3 nodes are available: 3 Insufficient cpu.", 6)),
            resources={"limits": {"cpu": "4"}, "requests": {"cpu": "4"}},
        ),
        *(sized(f"node-{it}", "2", "2") for it in "abc"),
    ),
    Collection.EQUINOX.report(
        "aptos-labs/aptos-core/pull/3722",
        ("StatefulSet votes", "StatefulSet copies"),
        too_large("votes"),
        too_large("copies"),
        healthy("entry"),
        *(sized(f"node-{it}", "8", "7910m") for it in "abc"),
    ),
    Collection.MIDNIGHT.report(
        "kubeflow/kubeflow/issues/794",
        "Deployment earlier-pictures",
        on_gpu("pictures", unplaced("0/6 nodes are available: 6 Insufficient nvidia.com/gpu.", 57)),
        aged(on_gpu("earlier-pictures", pod(container(), node="node-f"))),
        *(with_gpus(f"node-{letter}", int(letter == "f")) for letter in "abcdef"),
    ),
    Collection.FRIDAY.report(
        "istio/istio/issues/216",
        ("Nodes", "Deployment reviews"),
        by_limit_range(by_default(workload("reviews", unplaced(NO_CPU_PREDICATES, 36))), "100m"),
        *(
            by_limit_range(healthy(name), "100m")
            for name in ("mesh", "mixer", "entry", "charts", "products", "details", "ratings")
        ),
        other(
            "LimitRange",
            "limits",
            spec={"limits": [{"type": "Container", "defaultRequest": {"cpu": "100m"}}]},
        ),
        *(sized(f"node-{letter}", "1", "940m") for letter in "abc"),
    ),
    Collection.FRIDAY.report(
        "pulumi/pulumi-kubernetes/pull/496",
        ("Nodes", "Deployment telemetry"),
        with_container_fields(
            acts_as(
                workload(
                    "telemetry",
                    unplaced(
                        "0/5 nodes are available: 1 Insufficient memory, 5 Insufficient cpu.", 14
                    ),
                ),
                "mixer",
            ),
            resources={
                "limits": {"cpu": "4800m", "memory": "4G"},
                "requests": {"cpu": "1000m", "memory": "1G"},
            },
        ),
        service("telemetry", {"app": "telemetry"}),
        healthy("mesh", "certificates", "entry", "injector"),
        *(sized(f"node-{letter}", "1", "940m") for letter in "abcde"),
    ),
)
