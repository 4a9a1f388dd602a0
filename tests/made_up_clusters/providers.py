"""Clusters whose fault is in a node, volume or configuration, or in its provider or consumer."""

from tests.reported_clusters.objects import (
    Thing,
    claim,
    container,
    make_event,
    node,
    other,
    pod,
    report,
    unplaced,
    waits,
    workload,
)
from tests.reported_clusters.parts.changes import aged
from tests.reported_clusters.parts.nodes import tainted_node
from tests.reported_clusters.parts.pods import crashes
from tests.reported_clusters.parts.storage import bound
from tests.reported_clusters.parts.workloads import detailed, from_object, placed

WORKERS = [*node("node-a"), *node("node-b"), *node("node-c")]
NO_ADDRESS = make_event(
    "FailedCreatePodSandBox",
    'Failed to create pod sandbox: plugin type="meadow-cni" failed (add): connection refused',
    9,
)
TOO_LATE = make_event(
    "FailedMount",
    "Unable to attach or mount volumes: unmounted volumes=[data-volume], unattached volumes=[data-volume]: timed out "
    "waiting for the condition",
    9,
)
NOT_READY = make_event(
    "FailedAttachVolume",
    'AttachVolume.Attach failed for volume "pv-data" : rpc error: code = Aborted desc = volume pv-data is not ready for '
    "workloads",
    9,
)
CONTROL_PLANE = "node-role.kubernetes.io/control-plane"


def everywhere(name: str, *nodes: str) -> list[Thing]:
    """Return a DaemonSet with healthy pods."""
    return workload(name, *(pod(container(), node=it) for it in nodes), kind="DaemonSet")


def keeps_data(kept: bool) -> list[Thing]:
    """Return a database reinstalled over old data, with new or previous settings."""
    settings = other("ConfigMap", "rows")
    made = placed(
        workload("rows", crashes(5), kind="StatefulSet"),
        volumes=[claim("data"), from_object("ConfigMap", "rows")],
    )
    return [*made, *aged(bound("data")), *(aged(settings) if kept else settings)]


def made_by(driver: str) -> list[Thing]:
    """Return a claim whose volume uses ``driver``."""
    found = bound("data")
    found[0]["metadata"]["annotations"] = {"volume.kubernetes.io/storage-provisioner": driver}
    return found


def choosy(key: str, *, accepted: bool) -> list[Thing]:
    """Return a workload blocked by a taint on every node, and another that runs there."""
    message = f"0/2 nodes are available: 2 node(s) had untolerated taint {{{key}: true}}."
    runs = workload("rows", pod(container()))
    return [
        *workload("orders", unplaced(message)),
        *(placed(runs, tolerations=[{"key": key, "operator": "Exists"}]) if accepted else runs),
        *(tainted_node("node-a", key) + tainted_node("node-b", key)),
    ]


def crashing_with_env(variable: str, value: str) -> list[Thing]:
    return detailed(workload("gate", crashes(4)), env=[{"name": variable, "value": value}])


def late(*nodes: str) -> list[Thing]:
    return workload("orders", *(waits(TOO_LATE, node=it, volumes=(claim("data"),)) for it in nodes))


def unconnected(*nodes: str) -> list[Thing]:
    return workload("orders", *(waits(NO_ADDRESS, node=it) for it in nodes))


DATA = (
    report("all but the data was installed anew", "PersistentVolumeClaim data", keeps_data(False)),
    report("only the database itself was made anew", "StatefulSet rows", keeps_data(True)),
    report(
        "a node waits for the same claim twice",
        "Deployment orders",
        workload(
            "orders",
            waits(TOO_LATE, volumes=(claim("data"), claim("data") | {"name": "more"})),
        ),
        *(bound("data"), WORKERS),
    ),
    report(
        "a volume is elsewhere, and another is made once there is a place",
        "PersistentVolumeClaim data",
        workload(
            "orders",
            unplaced(
                "0/3 nodes are available: 3 node(s) had volume node affinity conflict.",
                volumes=(claim("more"), claim("data")),
            ),
        ),
        *(bound("data"), other("PersistentVolumeClaim", "more", status={"phase": "Pending"})),
        WORKERS,
    ),
    report("one node waits for a volume", "Node node-a", late("node-a"), bound("data"), WORKERS),
    report(
        "one node waits for a volume, whose driver works",
        "Node node-a",
        *(late("node-a"), made_by("blocks.csi.example.com"), WORKERS),
        everywhere("blocks-node", "node-a", "node-b", "node-c"),
    ),
    report(
        "several nodes wait for volumes of one driver",
        "DaemonSet blocks-node",
        *(late("node-a", "node-b"), made_by("blocks.csi.example.com"), WORKERS),
        everywhere("blocks-node", "node-a", "node-b", "node-c"),
    ),
    report(
        "a volume is not ready, as its driver is ill",
        "Deployment blocks",
        workload("orders", waits(NOT_READY, volumes=(claim("data"),))),
        *(made_by("blocks.csi.example.com"), workload("blocks", crashes(5))),
    ),
)
TAINTS = (
    report(
        "others ask for nodes that take only some pods",
        "Deployment orders",
        choosy("example.com/rows", accepted=True),
    ),
    report(
        "nobody asks for nodes that take only some pods",
        ("Node node-a", "Node node-b"),
        choosy("example.com/rows", accepted=False),
    ),
    report(
        "there is only a control plane, for which its own pods ask",
        ("Node node-a", "Node node-b"),
        choosy(CONTROL_PLANE, accepted=True),
    ),
)
ROOM = (
    report(
        "the only node is full",
        "Node node-a",
        workload("orders", unplaced("0/1 nodes are available: 1 Insufficient memory.")),
        node("node-a"),
    ),
    report(
        "the only node has no such device",
        "Node node-a",
        workload("orders", unplaced("0/1 nodes are available: 1 Insufficient example.com/gpu.")),
        *(workload("gpu-plugin", pod(container()), kind="DaemonSet"), node("node-a")),
    ),
)
NETWORKS = (
    report(
        "one node does not connect its pods",
        "Node node-a",
        *(unconnected("node-a"), everywhere("meadow", "node-a", "node-b", "node-c"), WORKERS),
    ),
    report(
        "several nodes do not connect their pods",
        "DaemonSet meadow",
        *(everywhere("logs", "node-a", "node-b", "node-c"), unconnected("node-a", "node-b")),
        *(everywhere("meadow", "node-a", "node-b", "node-c"), WORKERS),
    ),
    report(
        "several nodes do not connect the pods of several programs",
        "DaemonSet meadow",
        *(unconnected("node-a"), workload("carts", waits(NO_ADDRESS, node="node-b"))),
        *(everywhere("meadow", "node-a", "node-b", "node-c"), WORKERS),
    ),
    report(
        "several nodes take no pods of what connects the others",
        "DaemonSet bridge",
        *(unconnected("node-d", "node-e"), everywhere("bridge", "node-a", "node-b", "node-c")),
        *(WORKERS, tainted_node("node-d", "pixels"), tainted_node("node-e", "pixels")),
    ),
    report(
        "one node takes no pods of a log shipper, either",
        "Node node-d",
        *(unconnected("node-d"), everywhere("shipper", "node-a", "node-b", "node-c")),
        *(WORKERS, tainted_node("node-d", "pixels")),
    ),
    report(
        "a log shipper is not meant for the nodes that do not connect their pods",
        ("Node node-a", "Node node-b"),
        *(unconnected("node-a", "node-b"), everywhere("shipper", "node-c"), WORKERS),
    ),
)
VARIABLES = (
    report(
        "a variable names settings that there are not",
        "ConfigMap gate-logging",
        crashing_with_env("CONFIG_LOGGING_NAME", "gate-logging"),
    ),
    report(
        "a variable names settings that there are",
        "Deployment gate",
        *(crashing_with_env("GATE_CONFIGMAP", "gate-words"), other("ConfigMap", "gate-words")),
    ),
    report(
        "a variable names one of several ways to run, which is no object",
        "Deployment gate",
        crashing_with_env("CONFIG_PROFILE_NAME", "production"),
    ),
)
PROVIDERS = DATA + TAINTS + ROOM + NETWORKS + VARIABLES
