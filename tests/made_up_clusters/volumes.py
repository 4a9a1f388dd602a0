"""Small clusters in which pods wait for volumes, images or IPs, and the provider at fault.

They are synthetic. Each models a message of a node, driver or plugin. Most are paired with a
similar cluster that has a different cause.
"""

from tests.made_up_clusters.machines import (
    DATA,
    NODES,
    STORE,
    UNBOUND,
    WORKS,
    acting_as,
    driven_by,
    refused,
)
from tests.made_up_clusters.scheduling import ON_B, ON_C, with_spec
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
from tests.reported_clusters.parts.pods import crashes
from tests.reported_clusters.parts.storage import bound
from tests.reported_clusters.parts.workloads import stopped

LATE = (
    "Unable to attach or mount volumes: unmounted volumes=[data-volume], unattached volumes=[data-volume]: timed out "
    "waiting for the condition"
)
NO_DRIVER = (
    'MountVolume.SetUp failed for volume "pv-data" : kubernetes.io/csi: mounter.SetUpAt failed to get CSI client: driver '
    "name blocks.example.com not found in the list of registered CSI drivers"
)
NO_CARD = "Failed to prepare dynamic resources: DRA driver gpu.example.com is"
NOT_THERE = "blocks.example.com CSI driver is not installed on the node."
SANDBOX = "Failed to create pod sandbox: rpc error: code = Unknown desc = "


def for_nodes(mode: str) -> list[Thing]:
    """Return a bound claim with the access mode ``mode``."""
    spec = {"volumeName": "pv-data", "accessModes": [mode]}
    return [*other("PersistentVolumeClaim", "data", spec=spec), *driven_by("blocks.example.com")]


def moved() -> list[Thing]:
    """Return a new release on a different node than the old one."""
    new = waits(make_event("FailedMount", LATE, 9), node="node-b", volumes=DATA)
    return workload("api", new, old=(pod(container(), volumes=DATA),))


def pulls(image: str) -> list[Thing]:
    made = workload("api", pod(container("ImagePullBackOff", "connection refused")))
    return with_spec(made, containers=[{"name": "app", "image": image}])


def unconnected(text: str) -> list[Thing]:
    return workload("api", waits(make_event("FailedCreatePodSandBox", text, 9)))


def balanced(**status: object) -> list[Thing]:
    spec = {"selector": {"app": "web"}, "type": "LoadBalancer", "ports": [{"port": 80}]}
    return other("Service", "web", spec=spec, status={"loadBalancer": {}, **status})


WEB = workload("web", WORKS)
KILLED = pod(container("CrashLoopBackOff", restarts=9, last=(137, "OOMKilled")))
TAKEN = other(
    "PersistentVolume",
    "pv-data",
    spec={"claimRef": {"kind": "PersistentVolumeClaim", "name": "data", "uid": "earlier"}},
    status={"phase": "Released"},
)
FAILURES = {
    "old pods keep a volume that one node may have, and only a wait is told of": (
        "Deployment api",
        *(moved(), for_nodes("ReadWriteOnce"), NODES),
    ),
    "a volume that all nodes may have does not come in time": (
        "Node node-b",
        *(moved(), for_nodes("ReadWriteMany"), NODES),
    ),
    "a driver has pods on all nodes but the one that wants its volume": (
        "DaemonSet blocks",
        workload("api", waits(make_event("FailedMount", NO_DRIVER), node="node-c", volumes=DATA)),
        *(bound("data"), workload("blocks", WORKS, ON_B, kind="DaemonSet"), NODES),
    ),
    "a driver runs on a node, which does not know it": (
        "Node node-c",
        workload("api", waits(make_event("FailedMount", NO_DRIVER), node="node-c", volumes=DATA)),
        *(bound("data"), workload("blocks", WORKS, ON_B, ON_C, kind="DaemonSet"), NODES),
    ),
    "a cloud gives no more volumes": (
        "PersistentVolumeClaim data",
        *(STORE, refused("ResourceExhausted desc = Error 403: Quota 'SSD' exceeded"), NODES),
        acting_as("blocks-controller", workload("blocks-csi-controller", WORKS)),
    ),
    "a claim names a volume that an earlier one has left": (
        "PersistentVolume pv-data",
        workload("rows", unplaced(UNBOUND, 9, (claim("data"),)), kind="StatefulSet"),
        other(
            "PersistentVolumeClaim",
            "data",
            spec={"volumeName": "pv-data"},
            status={"phase": "Pending"},
        ),
        TAKEN,
    ),
    "a node does not know the driver of a card": (
        "Node node-a",
        workload(
            "api", waits(make_event("FailedPrepareDynamicResources", f"{NO_CARD} not registered"))
        ),
        NODES,
    ),
    "no node has the driver of a volume, and that ends": (
        "DaemonSet blocks",
        workload("rows", unplaced(f"0/1 nodes are available: 1 {NOT_THERE}", 9, DATA)),
        *(bound("data"), workload("blocks", crashes(9), kind="DaemonSet"), node("node-a")),
    ),
    "a node has not what every pod begins with, and something fails everywhere": (
        "Node node-a",
        unconnected(f'{SANDBOX}failed to get sandbox image "pause:3.9": i/o timeout'),
        *(workload("logs", crashes(9), crashes(9, on="node-b"), kind="DaemonSet"), NODES),
    ),
    "an image is from elsewhere while a registry in the cluster ends": (
        "Deployment api",
        *(pulls("example.com:32000/api:2"), workload("images", pod(container(ready=False)))),
        service("images", {"app": "images"}),
    ),
    "nobody gives a Service its address": ("Service web", WEB, balanced(), stopped("mail")),
    "a route leads through a gateway that does not work": (
        "Gateway main",
        *(WEB, service("web", {"app": "web"}, 1)),
        other(
            "HTTPRoute",
            "web",
            spec={"parentRefs": [{"name": "main"}], "rules": [{"backendRefs": [{"name": "web"}]}]},
        ),
        other(
            "Gateway", "main", status={"conditions": [{"type": "Programmed", "status": "False"}]}
        ),
    ),
    "what resolves names is killed again and again, beside a pod that works": (
        "Deployment names",
        with_spec(
            workload("names", KILLED, ON_B),
            containers=[{"image": "coredns/coredns:1.3.1"}],
        ),
        *(workload("api", crashes(5)), workload("mail", crashes(5)), NODES),
    ),
}
