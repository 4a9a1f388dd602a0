"""Clusters in which the cause is not the object with warnings, or a healthy one looks suspicious."""

from tests.made_up_clusters.providers import PROVIDERS
from tests.made_up_clusters.silent_helpers import HELPERS
from tests.reported_clusters.objects import (
    Thing,
    claim,
    container,
    evicted,
    make_event,
    node,
    other,
    pod,
    report,
    service,
    unplaced,
    workload,
)
from tests.reported_clusters.parts.admission import webhook
from tests.reported_clusters.parts.changes import changed
from tests.reported_clusters.parts.nodes import LOST
from tests.reported_clusters.parts.pods import crashes, on_lost_node, starting, unplugged
from tests.reported_clusters.parts.storage import bound, for_one_node, pending
from tests.reported_clusters.parts.workloads import completed, detailed, from_object

WORKS = pod(container())
CALLS_ROWS = [{"name": "DATABASE_URL", "value": "postgres://app@rows:5432/shop"}]
NO_ROOM = "0/2 nodes are available: 2 Insufficient memory."
NOT_READY = (
    "0/1 nodes are available: 1 node(s) had untolerated taint {node.kubernetes.io/not-ready: }."
)
SETTINGS = from_object("ConfigMap", "settings")
NODES = [*node("node-a"), *node("node-b")]


def asks(memory: str) -> Thing:
    return {"resources": {"requests": {"memory": memory}}}


def held_by(holder: str) -> Thing:
    why = f'Multi-Attach error for volume "pv-data" Volume is already used by pod(s) {holder}'
    return unplugged(make_event("FailedAttachVolume", why, 3), volume=claim("data"))


def no_answer(name: str) -> tuple[Thing, ...]:
    why = f'failed calling webhook "{name}.example.com": Post "https://{name}.shop.svc:443/review": no endpoints'
    return (make_event("FailedCreate", f"Error creating: Internal error occurred: {why}", 9),)


def grown(*parts: Thing) -> list[Thing]:
    """Return a release that requests four times the memory of the previous one."""
    found = detailed(workload("orders", *parts, old=(WORKS,)), "orders-1", **asks("2Gi"))
    return detailed(found, "orders", "orders-2", **asks("8Gi"))


SETTINGS_CASES = (
    report(
        "settings of its own name were changed, which it reads by the API",
        "ConfigMap orders",
        *(workload("orders", crashes(4)), changed("ConfigMap", "orders")),
    ),
    report(
        "changed settings have its name, but somebody else uses them",
        "Deployment orders",
        workload("orders", crashes(4)),
        workload("orders-web", pod(container(), volumes=(from_object("ConfigMap", "orders"),))),
        changed("ConfigMap", "orders"),
    ),
    report(
        "its arguments name settings that there are not",
        "ConfigMap gate",
        detailed(workload("gate", crashes(4)), args=["--configmap=$(POD_NAMESPACE)/gate"]),
    ),
    report(
        "its arguments name settings that there are",
        "Deployment gate",
        detailed(workload("gate", crashes(4)), args=["--configmap=$(POD_NAMESPACE)/gate"]),
        other("ConfigMap", "gate"),
    ),
    report(
        "the release before works without what the arguments name",
        "Deployment gate",
        detailed(workload("gate", crashes(4), old=(WORKS,)), args=["--configmap=shop/gate"]),
    ),
    report(
        "an init container waits for a Service that was never made",
        "Service rows",
        detailed(
            workload("orders", starting(container(ready=False))),
            env=[{"name": "DATABASE", "value": "rows.shop.svc.cluster.local"}],
        ),
        service("orders", {"app": "orders"}),
    ),
    report(
        "the events are forgotten, but a volume names settings that there are not",
        "ConfigMap settings",
        workload("orders", pod(container("ContainerCreating"), volumes=(SETTINGS,))),
        other("ConfigMap", "kube-root-ca.crt"),
    ),
)
SCHEDULING_CASES = (
    report(
        "only a new release wants more than there is",
        "Deployment orders",
        grown(unplaced(NO_ROOM)),
        NODES,
    ),
    report(
        "a release has grown, but others find no room either",
        "Nodes",
        *(grown(unplaced(NO_ROOM)), workload("carts", unplaced(NO_ROOM)), NODES),
    ),
    report(
        "a new release asks for no more than the one before",
        "Nodes",
        *(detailed(workload("orders", unplaced(NO_ROOM), old=(WORKS,)), **asks("2Gi")), NODES),
    ),
    report(
        "the other node is cordoned",
        "Node node-b",
        workload(
            "orders",
            unplaced("0/2 nodes are available: 1 Insufficient cpu, 1 node(s) were unschedulable."),
        ),
        node("node-a"),
        [it | {"spec": {"unschedulable": True}} for it in node("node-b")],
    ),
)
VOLUMES = (
    report(
        "its own old pod keeps the volume",
        "Deployment orders",
        workload(
            "orders", held_by("orders-1-0"), old=(pod(container(), volumes=(claim("data"),)),)
        ),
        *(for_one_node("data"), NODES),
    ),
    report(
        "somebody else keeps the volume",
        "PersistentVolumeClaim data",
        workload("orders", held_by("files-2-0")),
        workload("files", pod(container(), volumes=(claim("data"),))),
        *(for_one_node("data"), NODES),
    ),
    report(
        "a lost node keeps the volume",
        "Node node-a",
        workload("orders", on_lost_node("node-a"), held_by("orders-2-0"), replicas=1),
        *(for_one_node("data"), node("node-a", **LOST), node("node-b")),
    ),
    report(
        "who should attach volumes does not run",
        "StatefulSet blocks-controller",
        workload(
            "rows",
            unplugged(
                make_event(
                    "FailedAttachVolume",
                    'AttachVolume.Attach failed for volume "pv-data" : timed out waiting for external-attacher of '
                    "blocks.csi.example.com CSI driver to attach volume vol-1",
                ),
                volume=claim("data"),
            ),
        ),
        *(bound("data"), workload("blocks-controller", crashes(9), kind="StatefulSet")),
    ),
)
FULL = "The node was low on resource: ephemeral-storage. Container app was using {}, which exceeds its request of 0."
DISKS = (
    report(
        "one of those thrown out had filled the disk",
        "Deployment crawler",
        workload("orders", evicted(FULL.format("68Ki"))),
        workload("carts", evicted("The node had condition: [DiskPressure].")),
        workload("crawler", evicted(FULL.format("8250536Ki"))),
        node("node-a", DiskPressure="True"),
    ),
    report(
        "none of those thrown out had filled the disk",
        "Node node-a",
        workload("orders", evicted(FULL.format("68Ki"))),
        workload("carts", evicted(FULL.format("73712Ki"))),
        node("node-a", DiskPressure="True"),
    ),
)
CHAINS = (
    report(
        "three layers, of which the lowest fails by itself",
        "StatefulSet rows",
        detailed(workload("site", crashes(5)), env=[{"name": "API", "value": "http://api"}]),
        detailed(workload("api", crashes(5)), env=CALLS_ROWS),
        workload("rows", crashes(5), kind="StatefulSet"),
        *(service(name, {"app": name}) for name in ("rows", "api", "site")),
    ),
    report(
        "nobody says how the last run ended, but what it calls fails",
        "StatefulSet rows",
        detailed(
            workload("orders", pod(container("CrashLoopBackOff", restarts=5))), env=CALLS_ROWS
        ),
        *(workload("rows", crashes(5), kind="StatefulSet"), service("rows", {"app": "rows"})),
    ),
    report(
        "a store waits for its volume",
        "PersistentVolumeClaim data",
        *(workload("orders", crashes(5)), service("rows", {"app": "rows"})),
        workload(
            "rows",
            unplaced("pod has unbound immediate PersistentVolumeClaims", 5, (claim("data"),)),
        ),
        pending("data", "FailedBinding", "no persistent volumes available for this claim"),
    ),
    report(
        "a gate waits for nodes, which wait for pods that it keeps out",
        "MutatingWebhookConfiguration injector",
        workload("bridge", kind="DaemonSet", events=no_answer("injector")),
        *(workload("injector", unplaced(NOT_READY)), service("injector", {"app": "injector"})),
        *(webhook("injector"), node("node-a", Ready="False")),
    ),
    report(
        "a gate was on a node that is lost",
        "Node node-a",
        workload("bridge", kind="DaemonSet", events=no_answer("injector")),
        *(workload("injector", on_lost_node("node-a")), service("injector", {"app": "injector"})),
        *(webhook("injector"), node("node-a", **LOST)),
    ),
    report(
        "a node is not ready for a reason of its own, and a log shipper runs only elsewhere",
        "Node node-a",
        workload("names", unplaced(NOT_READY)),
        workload("shipper", pod(container(), node="node-b"), kind="DaemonSet"),
        *(node("node-a", Ready="False"), node("node-b")),
    ),
    report(
        "a node is not ready before something connects its pods",
        "DaemonSet bridge",
        workload("names", unplaced(NOT_READY)),
        workload("bridge", starting(container("ErrImagePull")), kind="DaemonSet"),
        node("node-a", Ready="False"),
    ),
)
INNOCENT = (
    report(
        "a job that is done",
        "Deployment orders",
        *(workload("orders", crashes(5), old=(WORKS,)), completed("setup")),
    ),
    report(
        "a job that needed two attempts",
        "Deployment orders",
        workload("orders", crashes(5), old=(WORKS,)),
        workload(
            "setup",
            pod(container(ended=(1, "Error"), ready=False), status={"phase": "Failed"}),
            pod(container(ended=(0, "Completed")), status={"phase": "Succeeded"}),
            kind="Job",
        ),
    ),
    report(
        "a program that was thrown out elsewhere and works again",
        "Deployment orders",
        workload("orders", crashes(5)),
        workload(
            "carts",
            WORKS,
            pod(status={"phase": "Failed", "reason": "Evicted", "conditions": []}, node="node-b"),
            replicas=1,
        ),
    ),
)
ORDINARY_CLUSTERS = (
    SETTINGS_CASES + SCHEDULING_CASES + VOLUMES + DISKS + CHAINS + INNOCENT + PROVIDERS + HELPERS
)
