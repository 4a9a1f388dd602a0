"""Nodes that are lost, not ready, or cannot run containers."""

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
    waits,
    workload,
)
from tests.reported_clusters.origins import Collection
from tests.reported_clusters.parts.changes import aged, filled
from tests.reported_clusters.parts.nodes import LOST, NOT_READY, tainted, tainted_node
from tests.reported_clusters.parts.pods import (
    FAILED,
    left_behind,
    long_looping,
    on_lost_node,
    stranded,
)
from tests.reported_clusters.parts.storage import bound, keeps, stores
from tests.reported_clusters.parts.workloads import healthy, placed

WORKERS = ("node-a", "node-b", "node-c")
PAUSE_IMAGE = "registry.example.com/images/pause-amd64"
NUMBERED_WORKERS = ("worker-1", "worker-2", "worker-3")
UNINITIALIZED = "node.cloudprovider.kubernetes.io/uninitialized"
NOTES_IN_USE = 'Multi-Attach error for volume "pv-notes" Volume is already used by pod(s) notes-2-0'
NOTES_UNMOUNTED = (
    "Unable to attach or mount volumes: unmounted volumes=[notes-volume], unattached volumes=[notes-volume "
    "default-token-x7k2p]: timed out waiting for the condition"
)
UNREACHABLE = (
    "0/1 nodes are available: 1 node(s) had untolerated taint {node.kubernetes.io/unreachable: }."
)


def given_up(on: str, name: str, *volumes: Thing) -> Thing:
    """Return a pod on an unreachable node, as older clusters report it."""
    held = stranded(on, *volumes)
    message = f"Node {on} which was running pod {name} is unresponsive"
    return held | {"status": held["status"] | {"reason": "NodeLost", "message": message}}


def unreachable(name: str) -> list[Thing]:
    """Return a node that is powered off."""
    return tainted(node(name, **LOST), "node.kubernetes.io/unreachable")


def taken_disk(name: str, lost: str, on: str) -> list[Thing]:
    """Return a Deployment whose disk is still attached to an unreachable node, with its events."""
    used = (
        f'Failed to attach volume "pv-{name}" on node "{on}" with: googleapi: Error 400: The disk resource '
        f"'disks/pv-{name}' is already being used by 'instances/{lost}'"
    )
    late = (
        f'Unable to mount volumes for pod "{name}-2-1_shop(3c2d)": timeout expired waiting for volumes to '
        f'attach/mount for pod "shop"/"{name}-2-1". list of unattached/unmounted volumes=[{name}-volume]'
    )
    disk = claim(name)
    new = waits(
        make_event("FailedMount", used, 8),
        make_event("FailedMount", late, 7),
        node=on,
        volumes=(disk,),
    )
    held = given_up(lost, f"{name}-2-0", disk)
    made = placed(workload(name, held, new, replicas=1), volumes=[disk])
    return made + bound(name)


REPORTS = (
    Collection.FIRST.report(
        "containerd/containerd/issues/5854",
        "Node node-b",
        workload(
            "bridge",
            pod(container()),
            long_looping(9, FAILED) | {"spec": {"nodeName": "node-b", "volumes": []}},
            pod(container(), node="node-c"),
            kind="DaemonSet",
        ),
        node("node-a"),
        node("node-b"),
        node("node-c"),
    ),
    Collection.FIRST.report(
        "kubernetes/kubernetes/issues/53669",
        "Node node-a",
        workload("memory", *(pod(container(restarts=1, last=(137, "Error"))) for _ in range(5))),
        node("node-a"),
    ),
    Collection.FIRST.report(
        "hystax/optscale/issues/568",
        "Node node-a",
        workload("keeper", unplaced(UNREACHABLE, 470)),
        workload("keeper-executor", unplaced(UNREACHABLE, 470)),
        workload("bills", pod(container(), leaving=True), unplaced(UNREACHABLE, 470)),
        node("node-a", **LOST),
    ),
    Collection.FIRST.report(
        "aws/karpenter-provider-aws/issues/7029",
        "Node node-b",
        workload("cart", pod(container(), node="node-b", leaving=True), pod(container())),
        workload("mail", pod(container(), node="node-b", leaving=True), waits(node="node-c")),
        node("node-a"),
        node(
            "node-b", make_event("NodeNotReady", "Node node-b status is now: NodeNotReady"), **LOST
        ),
    ),
    Collection.FIRST.report(
        "kubernetes/kubernetes/issues/38529",
        "Node node-b",
        workload("panel", pod(container(), node="node-b", status={"phase": "Running"})),
        node("node-a"),
        node("node-b", **LOST),
    ),
    Collection.FIRST.report(
        "kubernetes/kubernetes/issues/50127",
        "Node node-b",
        workload(
            "web",
            pod(container()),
            pod(container()),
            pod(container(restarts=1), node="node-b", status={"reason": "NodeLost"}),
        ),
        node("node-a"),
        node("node-b", **LOST),
    ),
    Collection.LATER.report(
        "gesiscss/orc/issues/21",
        "Node node-b",
        node("node-a"),
        node("node-b", Ready="False"),
    ),
    Collection.LATER.report(
        "kubernetes-sigs/kubespray/issues/2348",
        "Node node-a",
        node("node-a", **LOST),
        node("node-b"),
        node("node-c"),
    ),
    Collection.NEWEST.report(
        "kubernetes/kubernetes/issues/82958",
        ("Node master-a", "Node node-a", "Node node-b", "Node node-c"),
        workload("names", on_lost_node("master-a"), pod(container(), node="master-b")),
        workload(
            "proxy",
            *(on_lost_node(name) for name in ("master-a", "node-a", "node-b", "node-c")),
            *(pod(container(), node=name) for name in ("master-b", "master-c")),
            kind="DaemonSet",
        ),
        *(node(name, **LOST) for name in ("master-a", "node-a", "node-b", "node-c")),
        node("master-b"),
        node("master-c"),
    ),
    Collection.NEWEST.report(
        "weibeld/terraform-aws-kubeadm/issues/3",
        ("Node master", "Node node-a"),
        workload("names", unplaced(NOT_READY), unplaced(NOT_READY)),
        node("master", Ready="False"),
        node("node-a", Ready="False"),
    ),
    Collection.NEWEST.report(
        "kubernetes/kubernetes/issues/32522",
        ("Node node-2", "Node node-6", "Node node-12", "Node node-13"),
        workload("web", pod(container(), node="node-1"), pod(node="")),
        *(
            node(f"node-{number}", **(LOST if number in (2, 6, 12, 13) else {}))
            for number in range(1, 17)
        ),
    ),
    Collection.NIGHTSHIFT_KNOWN.report(
        "kubernetes/kubernetes/issues/55713",
        "Node node-a",
        workload("stock", on_lost_node("node-a")),
        node("master"),
        node("node-a", **LOST),
    ),
    Collection.NIGHTSHIFT_KNOWN.report(
        "kubernetes/community/issues/7060",
        "Node node-a",
        workload("builds", stranded("node-a"), kind="StatefulSet"),
        node("node-a", **LOST),
        node("node-b"),
    ),
    Collection.NIGHTSHIFT_KNOWN.report(
        "SovereignCloudStack/k8s-cluster-api-provider/issues/196",
        "DaemonSet cloud-manager",
        workload(
            "names",
            *(
                unplaced(
                    f"0/2 nodes are available: 2 node(s) had taint {{{UNINITIALIZED}: true}}, that the pod didn't "
                    "tolerate.",
                    9,
                )
                for _ in range(2)
            ),
        ),
        workload("cloud-manager", pod(container(), node="master"), kind="DaemonSet"),
        tainted_node("master", UNINITIALIZED),
        tainted_node("node-a", UNINITIALIZED),
    ),
    Collection.NIGHTSHIFT_JUDGES.report(
        "k3s-io/k3s/issues/1264",
        tuple(f"Node {name}" for name in NUMBERED_WORKERS),
        workload("measures", pod(container(restarts=29), node="master")),
        workload(
            "speaker",
            pod(container(restarts=7), node="master"),
            *(on_lost_node(name) for name in NUMBERED_WORKERS),
            kind="DaemonSet",
        ),
        workload("site", pod(container(restarts=18), node="master")),
        workload("names", pod(container(restarts=28), node="master")),
        *(
            workload(name, on_lost_node(on))
            for name, on in zip(("books", "maps", "mail"), NUMBERED_WORKERS, strict=True)
        ),
        node("master"),
        *(node(name, **LOST) for name in NUMBERED_WORKERS),
    ),
    Collection.NIGHTSHIFT_JUDGES.report(
        "digitalocean/csi-digitalocean/issues/186",
        "Node node-a",
        workload(
            "rows",
            stranded("node-a", claim("rows")),
            waits(
                make_event(
                    "FailedAttachVolume",
                    'Multi-Attach error for volume "pv-rows" Volume is already used by pod(s) rows-2-0',
                ),
                node="node-b",
                volumes=(claim("rows"),),
            ),
            replicas=1,
        ),
        bound("rows"),
        node("node-a", **LOST),
        node("node-b"),
    ),
    Collection.MORNINGS.report(
        "opsnull/follow-me-install-kubernetes-cluster/issues/639",
        ("Node node-a", "Node node-b", "Node node-c"),
        workload(
            "web",
            *(
                waits(
                    make_event(
                        "FailedCreatePodSandBox",
                        f'Failed create pod sandbox: rpc error: code = Unknown desc = failed pulling image "{PAUSE_IMAGE}:3.1": '
                        f"Error response from daemon: pull access denied for {PAUSE_IMAGE}, repository does not exist or may "
                        "require 'docker login'",
                        9,
                    ),
                    node=name,
                )
                for name in ("node-a", "node-b", "node-c")
            ),
            kind="DaemonSet",
        ),
        node("node-a"),
        node("node-b"),
        node("node-c"),
    ),
    Collection.MORNINGS.report(
        "replicatedhq/kURL/pull/4077",
        "Node node-a",
        workload(
            "pages",
            waits(
                make_event(
                    "FailedCreatePodSandBox",
                    "Failed to create pod sandbox: rpc error: code = Unknown desc = failed to get sandbox image "
                    '"registry.k8s.io/pause:3.6": failed to pull image "registry.k8s.io/pause:3.6": failed to pull and '
                    'unpack image "registry.k8s.io/pause:3.6": failed to resolve reference "registry.k8s.io/pause:3.6": '
                    'failed to do request: Head "https://registry.k8s.io/v2/pause/manifests/3.6": dial tcp: i/o timeout',
                    12,
                )
            ),
        ),
        aged(healthy("orders", "rows")),
        node("node-a"),
    ),
    Collection.AFTERNOONS.report(
        "kubernetes/kubernetes/issues/125217",
        "Node node-e",
        workload(
            "web",
            stranded("node-e") | {"said": (make_event("NodeNotReady", "Node is not ready"),)},
            pod(container(), node="node-d"),
            replicas=1,
        ),
        *(node(f"node-{letter}") for letter in "abcd"),
        node("node-e", **LOST),
    ),
    Collection.AFTERNOONS.report(
        "kubernetes/kubernetes/issues/102026",
        tuple(f"Node {name}" for name in WORKERS),
        workload(
            "documents",
            on_lost_node("node-a"),
            on_lost_node("node-b"),
            stranded("node-c"),
            kind="StatefulSet",
        ),
        node("master"),
        *(node(name, **LOST) for name in WORKERS),
    ),
    Collection.AFTERNOONS.report(
        "kubernetes/kubernetes/issues/64869",
        "Node node-b",
        workload(
            "web",
            pod(container(), volumes=(claim("www-web-0"),)),
            given_up("node-b", "web-1", claim("www-web-1")),
            kind="StatefulSet",
        ),
        bound("www-web-0"),
        bound("www-web-1"),
        other("StorageClass", "blocks", provisioner="kubernetes.io/rbd"),
        service("web", {"app": "web"}, 1),
        node("node-a"),
        node("node-b", **LOST),
        node("node-c"),
    ),
    Collection.AFTERNOONS.report(
        "kubernetes/kubernetes/issues/73470",
        "Node node-c",
        filled(
            workload(
                "keeper",
                pod(container()),
                pod(container(), node="node-b"),
                given_up("node-c", "keeper-2"),
                kind="StatefulSet",
            ),
            "spec",
            podManagementPolicy="Parallel",
        ),
        node("node-a"),
        node("node-b"),
        node("node-c", **LOST, PIDPressure="False"),
    ),
    Collection.EVENINGS.report(
        "kubernetes/kubernetes/issues/96641",
        "Node node-c",
        *(
            workload(
                name,
                pod(container()),
                pod(container(), node="node-b"),
                on_lost_node("node-c"),
                kind="DaemonSet",
            )
            for name in ("bridge", "proxy", "logs", "measures")
        ),
        node("node-a"),
        node("node-b"),
        node("node-c", **LOST),
    ),
    Collection.WEEKENDS.report(
        "kubernetes/kubernetes/issues/72226",
        "Node node-a",
        workload("rows", left_behind("node-a"), kind="StatefulSet"),
        workload("site", left_behind("node-a"), pod(container(), node="node-b"), replicas=1),
        node("node-a", **LOST),
        node("node-b"),
    ),
    Collection.WEEKENDS.report(
        "Cray-HPE/docs-csm/pull/2771",
        "Node worker-1",
        workload(
            "consoles",
            left_behind("worker-1", 3),
            pod(*(container() for _ in range(3)), node="worker-2"),
            kind="StatefulSet",
        ),
        workload("ledger", pod(container(), container(), node="worker-3")),
        stores(
            workload(
                "rows",
                pod(*(container() for _ in range(3)), node="worker-3"),
                left_behind("worker-1", 3),
                pod(*(container() for _ in range(3)), node="worker-3"),
                kind="StatefulSet",
            ),
            "pgdata",
        ),
        *(bound(f"pgdata-rows-{number}") for number in range(3)),
        workload(
            "operator",
            pod(container(), container(), node="worker-2"),
            left_behind("worker-1", 2),
            replicas=1,
        ),
        node("worker-1", **LOST),
        node("worker-2"),
        node("worker-3"),
    ),
    Collection.WINTER.report(
        "ministryofjustice/cloud-platform/issues/6372",
        "Node node-b",
        workload("gate", left_behind("node-b"), pod(container()), pod(container()), replicas=2),
        workload("builds", pod(container()), left_behind("node-b"), kind="StatefulSet"),
        node("node-a"),
        filled(node("node-b", **LOST), "spec", unschedulable=True),
    ),
    Collection.WINTER.report(
        "kubernetes/kubernetes/issues/49894",
        ("Node node-b", "Node node-c"),
        taken_disk("rows", "node-b", "node-a"),
        taken_disk("wiki", "node-c", "node-d"),
        node("node-a"),
        node("node-b", **LOST),
        node("node-c", **LOST),
        node("node-d"),
    ),
    Collection.SOLSTICE.report(
        "rancher/rke2/issues/3913",
        "Node node-b",
        workload("rows", left_behind("node-b"), kind="StatefulSet"),
        workload("site", left_behind("node-b"), pod(container()), replicas=1),
        node("node-a"),
        unreachable("node-b"),
        node("node-c"),
    ),
    Collection.SOLSTICE.report(
        "kubernetes/cloud-provider-openstack/issues/1354",
        "Node node-b",
        keeps(
            workload(
                "notes",
                left_behind("node-b"),
                waits(
                    make_event("FailedAttachVolume", NOTES_IN_USE),
                    make_event("FailedMount", NOTES_UNMOUNTED, 9),
                ),
                replicas=1,
            ),
            "notes",
        ),
        bound("notes"),
        workload(
            "bridge", pod(container()), pod(container(restarts=1), node="node-b"), kind="DaemonSet"
        ),
        workload("bridge-controllers", pod(container(restarts=2))),
        node("node-a"),
        unreachable("node-b"),
    ),
    Collection.MONDAY.report(
        "kubernetes/kubernetes/issues/103175",
        "Node node-b",
        workload("rows", pod(container()), left_behind("node-b"), kind="StatefulSet"),
        workload("site", pod(container()), left_behind("node-b"), replicas=1),
        service("rows", {"app": "rows"}, 1),
        service("site", {"app": "site"}, 1),
        node("node-a"),
        tainted(node("node-b", **LOST), "node.kubernetes.io/unreachable"),
    ),
)
