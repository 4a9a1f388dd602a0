"""Full node disks and evicted pods."""

from tests.reported_clusters.objects import (
    Thing,
    container,
    evicted,
    make_event,
    node,
    other,
    pod,
    service,
    unplaced,
    workload,
)
from tests.reported_clusters.origins import Collection
from tests.reported_clusters.parts.changes import filled
from tests.reported_clusters.parts.nodes import tainted
from tests.reported_clusters.parts.storage import bound, keeps, mounts
from tests.reported_clusters.parts.workloads import (
    acts_as,
    healthy,
    placed,
    run_by,
    scheduled,
    with_container_fields,
)

NO_SPACE = "The node was low on resource: ephemeral-storage. "
TOO_MUCH = 'Container app exceeded its local ephemeral storage limit "20Mi". '
PRESSED = "The node had condition: [DiskPressure]. "
RECLAIMING = make_event("EvictionThresholdMet", "Attempting to reclaim ephemeral-storage", 4)
DISK_FULL = (
    "The node was low on resource: ephemeral-storage. Threshold quantity: 30Gi, available: 24094024Ki. "
    "Container app was using 2456Ki, request is 0, has larger consumption of ephemeral-storage. "
)
NO_DISK = (
    "The node was low on resource: ephemeral-storage. Threshold quantity: 2146223340, available: 1883424Ki. Container "
    "app was using 12Ki, request is 0, has larger consumption of ephemeral-storage. "
)
NO_MEMORY = (
    "The node was low on resource: memory. Threshold quantity: 100Mi, available: 87608Ki. Container app was using "
    "48458972Ki, request is 15Gi, has larger consumption of memory. "
)
NO_ROOM = (
    "0/1 nodes are available: 1 node(s) had untolerated taint {node.kubernetes.io/disk-pressure: }. preemption: 0/1 "
    "nodes are available: 1 Preemption is not helpful for scheduling."
)
LOW = "The node was low on resource: ephemeral-storage. Container app was using 68Ki, which exceeds its request of 0."


def disk(size: str, free: str, things: list[Thing]) -> list[Thing]:
    """Set the node's disk capacity and its allocatable part."""
    sizes = {"capacity": size, "allocatable": free}
    return filled(things, "status", **{key: {"ephemeral-storage": it} for key, it in sizes.items()})


def pulls(name: str, *pods: Thing) -> list[Thing]:
    """Return a Deployment that pulls its large image again for each pod."""
    made = with_container_fields(
        workload(name, *pods, replicas=1), image="swarm:latest", imagePullPolicy="Always"
    )
    return keeps(made, name) + bound(name)


def full(name: str) -> list[Thing]:
    """Return a node whose disk is full."""
    return tainted(node(name, DiskPressure="True"), "node.kubernetes.io/disk-pressure")


def uses_storage(amount: str) -> Thing:
    """Return the container fields that allow ``amount`` of ephemeral storage."""
    return {"requests": {"ephemeral-storage": amount}, "limits": {"ephemeral-storage": amount}}


REPORTS = (
    Collection.FIRST.report(
        "bsycorp/kind/issues/15",
        "Node node-a",
        workload("chart", evicted(LOW)),
        node(
            "node-a",
            make_event("EvictionThresholdMet", "Attempting to reclaim ephemeral-storage"),
            DiskPressure="True",
        ),
    ),
    Collection.FIRST.report(
        "operate-first/apps/issues/1352",
        ("Node node-a", "Node node-b"),
        workload("images", evicted(PRESSED), evicted(LOW), pod(container(), node="node-c")),
        workload("uploads", evicted(PRESSED, "node-b"), evicted(PRESSED, "node-b")),
        node("node-a", DiskPressure="True"),
        node("node-b", DiskPressure="True"),
        node("node-c"),
    ),
    Collection.FIRST.report(
        "kubernetes/kubernetes/issues/91600",
        "Node node-a",
        workload(
            "bridge",
            evicted(LOW),
            pod(container(), node="node-b"),
            kind="DaemonSet",
        ),
        node("node-a"),
        node("node-b"),
    ),
    Collection.FIRST.report(
        "akash-network/support/issues/138",
        "Node node-a",
        workload(
            "pictures",
            evicted(
                "The node was low on resource: ephemeral-storage. Threshold quantity: 15763389861, "
                "available: 12139364Ki. "
            ),
            pod(node=""),
        ),
        node("node-a", DiskPressure="True"),
    ),
    Collection.LATER.report(
        "canonical/microk8s/issues/3143",
        "Node node-a",
        workload(
            "pages",
            evicted("The node had condition: [DiskPressure]. "),
            evicted("The node had condition: [DiskPressure]. "),
            pod(node=""),
            *(pod(container(restarts=1)) for _ in range(5)),
            replicas=6,
        ),
        workload("bridge", pod(container(restarts=2))),
        node("node-a", DiskPressure="True"),
    ),
    Collection.NEWEST.report(
        "yunionio/cloudpods/issues/16671",
        "Node node-a",
        workload("clouds", evicted("The node was low on resource: ephemeral-storage. ")),
        node("node-a", DiskPressure="True"),
    ),
    Collection.NEWEST.report(
        "kubernetes/kubernetes/issues/132001",
        "Node node-a",
        workload(
            "logs",
            pod(
                status={
                    "phase": "Failed",
                    "reason": "Evicted",
                    "message": DISK_FULL,
                    "conditions": [],
                }
            ),
        ),
        workload("administration", pod(container())),
        workload("portal", pod(container())),
        node("node-a", DiskPressure="True"),
    ),
    Collection.NEWEST.report(
        "derailed/k9s/issues/174",
        ("Deployment crawler", "Node node-a"),
        workload(
            "crawler",
            evicted(
                "The node was low on resource: memory. Container crawler was using 9402820Ki, which exceeds its "
                "request of 7G. "
            ),
        ),
        node("node-a"),
    ),
    Collection.NIGHTSHIFT_JUDGES.report(
        "concourse/hush-house/issues/8",
        "Node node-a",
        workload(
            "forge",
            evicted(
                "The node was low on resource: ephemeral-storage. Container app was using 73712Ki, which exceeds its "
                "request of 0. "
            ),
            kind="StatefulSet",
        ),
        node("node-a", DiskPressure="True"),
    ),
    Collection.NIGHTSHIFT_JUDGES.report(
        "libero/reviewer/issues/977",
        "Deployment releases",
        workload(
            "releases",
            evicted("Pod The node had condition: [DiskPressure]. "),
            evicted("Pod The node had condition: [DiskPressure]. "),
            evicted(
                "The node was low on resource: ephemeral-storage. Container app was using 8250536Ki, which exceeds "
                "its request of 0. "
            ),
            pod(node=""),
            replicas=1,
        ),
        node("node-a", DiskPressure="True"),
    ),
    Collection.AFTERNOONS.report(
        "pangeo-data/pangeo-cloud-federation/issues/274",
        "Node node-a",
        workload("gate", *(evicted(NO_SPACE) for _ in range(3)), pod(container()), replicas=1),
        workload("hub", *(evicted(NO_SPACE) for _ in range(2)), pod(container()), replicas=1),
        filled(
            node("node-a", DiskPressure="True"),
            "status",
            capacity={"ephemeral-storage": "10474476Ki"},
        ),
    ),
    Collection.AFTERNOONS.report(
        "cloud-ark/kubeplus/issues/1389",
        "Deployment tenants",
        placed(
            workload(
                "tenants",
                pod(
                    container(ended=(137, "ContainerStatusUnknown")),
                    status={"phase": "Failed", "reason": "Evicted", "message": TOO_MUCH},
                    events=(make_event("Evicted", TOO_MUCH),),
                ),
                pod(container()),
                replicas=1,
            ),
            serviceAccountName="tenants",
            containers=run_by(
                "tenants",
                resources={
                    "requests": {"ephemeral-storage": "10Mi"},
                    "limits": {"ephemeral-storage": "20Mi"},
                },
            ),
        ),
        other("ServiceAccount", "tenants"),
        node("node-a"),
    ),
    Collection.WEEKENDS.report(
        "ministryofjustice/cloud-platform/issues/7254",
        "Node node-a",
        workload("reports", *(evicted(PRESSED) for _ in range(3)), replicas=1),
        scheduled(
            "portfolio",
            "portfolio-29167200",
            evicted(PRESSED),
            events=(
                make_event("BackoffLimitExceeded", "Job has reached the specified backoff limit"),
            ),
        ),
        full("node-a"),
        node("node-b"),
    ),
    Collection.WEEKENDS.report(
        "kubernetes/kubernetes/issues/94245",
        ("Node node-a", "Deployment site"),
        placed(
            workload("site", *(evicted(f"Pod {PRESSED}") for _ in range(8)), replicas=1),
            nodeName="node-a",
        ),
        full("node-a"),
    ),
    Collection.WINTER.report(
        "intel/pmem-csi/issues/261",
        ("Node node-a", "DaemonSet blocks"),
        mounts(
            workload(
                "blocks",
                evicted(PRESSED),
                pod(container(), container(), node="node-b"),
                pod(container(), container(), node="node-c"),
                kind="DaemonSet",
            ),
            "Secret blocks-node",
        ),
        workload(
            "blocks-testing",
            evicted(PRESSED),
            pod(container(), node="node-b"),
            pod(container(), node="node-c"),
            kind="DaemonSet",
        ),
        mounts(
            workload(
                "watchers",
                evicted(
                    "The node was low on resource: ephemeral-storage. Container app was using 52Ki, which exceeds its "
                    "request of 0. "
                ),
                pod(container(), node="node-b"),
                replicas=1,
            ),
            "ConfigMap watchers",
        ),
        full("node-a"),
        node("node-b"),
        node("node-c"),
    ),
    Collection.WINTER.report(
        "Dynatrace/dynatrace-operator/issues/1151",
        ("Deployment hooks", "Deployment operator"),
        with_container_fields(
            acts_as(
                workload(
                    "hooks",
                    *(
                        evicted('Container app exceeded its local ephemeral storage limit "10Mi". ')
                        for _ in range(3)
                    ),
                    pod(container()),
                    pod(container()),
                    replicas=2,
                ),
                "hooks",
            ),
            resources=uses_storage("10Mi"),
        ),
        with_container_fields(
            acts_as(workload("operator", pod(container())), "operator"),
            resources=uses_storage("10Mi"),
        ),
        node("node-a"),
    ),
    Collection.SOLSTICE.report(
        "longhorn/longhorn/issues/6023",
        "Node node-a",
        acts_as(workload("blocks", evicted(NO_DISK), kind="DaemonSet"), "blocks"),
        workload("gate", evicted(NO_DISK), evicted(NO_DISK), unplaced(NO_ROOM), replicas=1),
        workload("policies", pod(container(restarts=3))),
        healthy("bridge-front", "bridge-controllers"),
        healthy("bridge", kind="DaemonSet"),
        full("node-a"),
    ),
    Collection.SOLSTICE.report(
        "openshift/release/pull/76967",
        "Deployment builds-manager",
        mounts(
            with_container_fields(
                acts_as(
                    workload(
                        "builds-manager",
                        *(evicted(NO_MEMORY, f"node-{it}") for it in "abcd"),
                        pod(container(), container() | {"name": "sync"}, node="node-e"),
                        replicas=1,
                    ),
                    "builds-manager",
                ),
                resources={"requests": {"memory": "15Gi"}},
            ),
            "Secret builds-clusters",
        ),
        *(node(f"node-{it}") for it in "abcde"),
    ),
    Collection.MONDAY.report(
        "kortix-ai/suna/pull/3449",
        "Deployment agents-api",
        mounts(
            with_container_fields(
                workload(
                    "agents-api",
                    *(pod(container(), node=f"node-{it}") for it in "abc"),
                    *(evicted(PRESSED, f"node-{it}") for it in "aabbcc"),
                    replicas=3,
                ),
                resources={
                    "requests": {"cpu": "500m", "memory": "1Gi"},
                    "limits": {"memory": "4Gi"},
                },
            ),
            "Secret agents-api",
        ),
        workload(
            "agents-gate",
            *(pod(container(), node=f"node-{it}") for it in "de"),
            *(evicted(PRESSED, f"node-{it}") for it in "ab"),
            replicas=2,
        ),
        service("agents-api", {"app": "agents-api"}, 3),
        disk("50Gi", "45Gi", node("node-a", RECLAIMING, DiskPressure="False")),
        *(disk("50Gi", "45Gi", node(f"node-{it}", DiskPressure="False")) for it in "bcde"),
    ),
    Collection.MONDAY.report(
        "hivecommons/hive/issues/2349",
        ("Nodes", "Node node-a", "Node node-b", "Node node-c", "Node node-d"),
        pulls("swarm-a", evicted(PRESSED, "node-b"), pod(container(), node="node-a")),
        pulls("swarm-b", evicted(PRESSED, "node-b"), pod(container(), node="node-c")),
        pulls("swarm-c", evicted(PRESSED, "node-d"), pod(container(), node="node-a")),
        workload(
            "spare-room",
            *(evicted(PRESSED, "node-b") for _ in range(3)),
            *(pod(node="") for _ in range(3)),
            replicas=3,
        ),
        *(disk("36252Mi", "31.9Gi", node(f"node-{it}", DiskPressure="False")) for it in "abc"),
        disk(
            "36252Mi",
            "31.9Gi",
            tainted(
                node("node-d", RECLAIMING, DiskPressure="True"), "node.kubernetes.io/disk-pressure"
            ),
        ),
    ),
)
