"""Small clusters in which another object makes nodes or volumes fail, and must be named first.

They are synthetic. Each models a kind of failure and not one report. Most are paired with a similar
cluster that has a different cause.
"""

from tests.made_up_clusters.frequent_faults import port
from tests.reported_clusters.objects import (
    Thing,
    claim,
    container,
    evicted,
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

WORKS = pod(container())
DATA = (claim("data"),)
NODES = [it for letter in "abc" for it in node(f"node-{letter}")]
UNBOUND = "0/3 nodes are available: pod has unbound immediate PersistentVolumeClaims."
STORE = workload("rows", unplaced(UNBOUND, 9, DATA), kind="StatefulSet")


def refused(why: str) -> list[Thing]:
    """Return a claim that its driver does not provision, and its storage class."""
    text = f'failed to provision volume with StorageClass "fast": rpc error: code = {why}'
    spec = {"storageClassName": "fast"}
    return [
        *other("PersistentVolumeClaim", "data", make_event("ProvisioningFailed", text), spec=spec),
        *other("StorageClass", "fast", provisioner="blocks.csi.example.com"),
    ]


def acting_as(account: str, made: list[Thing]) -> list[Thing]:
    """Give the workload a service account."""
    for it in made:
        if "template" in it.get("spec", {}):
            it["spec"]["template"]["spec"]["serviceAccountName"] = account
    return made


def on_ports(port: int, made: list[Thing]) -> list[Thing]:
    """Give the workload a host port."""
    for it in made:
        if "template" in it.get("spec", {}):
            ports = [{"containerPort": port, "hostPort": port}]
            it["spec"]["template"]["spec"]["containers"][0]["ports"] = ports
    return made


def volume_in_zone(zone: str) -> list[Thing]:
    """Return a volume that is restricted to some nodes."""
    requirement = {"key": "blocks.example.com/place", "operator": "In", "values": [zone]}
    terms = {"nodeSelectorTerms": [{"matchExpressions": [requirement]}]}
    return other("PersistentVolume", "pv-data", spec={"nodeAffinity": {"required": terms}})


def placed(name: str, zone: str) -> list[Thing]:
    """Return a node with a topology label."""
    made = node(name)
    made[0]["metadata"]["labels"] = {"blocks.example.com/place": zone}
    return made


def mounts(server: str, why: str) -> Thing:
    text = (
        'MountVolume.SetUp failed for volume "pv-data" : mount failed: exit status 32\nMounting command: mount\n'
        f"Mounting arguments: -t nfs {server}:/exports /var/lib/kubelet/pods/1f/data\nOutput: mount.nfs: {why}"
    )
    return waits(make_event("FailedMount", text, 9), volumes=DATA)


def thrown_out(resource: str, used: str, requested: str) -> Thing:
    return evicted(
        f"The node was low on resource: {resource}. Threshold quantity: 100Mi, available: 61492Ki. "
        f"Container app was using {used}, request is {requested}, has larger consumption of {resource}. "
    )


def driven_by(driver: str) -> list[Thing]:
    """Return the claim's volume and the driver that mounts it."""
    return other("PersistentVolume", "pv-data", spec={"csi": {"driver": driver}})


NO_PORTS = "0/1 nodes are available: 1 node(s) didn't have free ports for the requested pod ports."
ELSEWHERE = "0/3 nodes are available: 3 node(s) had volume node affinity conflict."
ONE_FULL = "0/3 nodes are available: 1 Insufficient cpu, 2 node(s) didn't match Pod's node affinity/selector."
NO_PROVIDER = (
    'MountVolume.SetUp failed for volume "secrets" : rpc error: code = Unknown desc = error connecting to '
    'provider "azure": provider not found: provider "azure"'
)
IN_VAULT = {
    "name": "secrets",
    "csi": {
        "driver": "secrets-store.csi.k8s.io",
        "volumeAttributes": {"secretProviderClass": "vault"},
    },
}
FAILURES = {
    "a claim asks for what its driver does not have": (
        "PersistentVolumeClaim data",
        *(STORE, refused("InvalidArgument desc = access mode MULTI_NODE is not supported"), NODES),
    ),
    "a volume's own server works, and does not let its pod in": (
        "PersistentVolumeClaim data",
        workload("web", mounts("files", "access denied by server")),
        *(bound("data"), workload("files", WORKS), service("files", {"app": "files"}, 1), NODES),
        workload("mail", crashes(5)),
    ),
    "a program takes a node's memory, and others are thrown out with it": (
        "Deployment imports",
        workload("api", thrown_out("memory", "312044Ki", "256Mi"), WORKS),
        workload("imports", thrown_out("memory", "11482036Ki", "0"), WORKS),
        *(node("node-a", MemoryPressure="True"), node("node-b")),
    ),
    "a node has no memory for what its programs asked for": (
        "Node node-a",
        workload("api", thrown_out("memory", "312044Ki", "256Mi")),
        workload("rows", thrown_out("memory", "9402820Ki", "8Gi")),
        *(node("node-a", MemoryPressure="True"), node("node-b")),
    ),
    "another program has the ports of all nodes": (
        "DaemonSet gate",
        on_ports(80, workload("gate", WORKS, kind="DaemonSet")),
        on_ports(80, workload("door", unplaced(NO_PORTS))),
    ),
    "a program's own old pod has the ports of the only node": (
        "Deployment door",
        on_ports(8080, workload("gate", WORKS, kind="DaemonSet")),
        on_ports(80, workload("door", unplaced(NO_PORTS), old=(WORKS,))),
    ),
    "a driver is kept from the node that its volume's program wants": (
        "DaemonSet blocks",
        workload("rows", unplaced(ELSEWHERE, 9, DATA), kind="StatefulSet"),
        *(bound("data"), volume_in_zone("north")),
        workload("blocks", WORKS, pod(container(), node="node-b"), kind="DaemonSet"),
        *(placed("node-a", "north"), placed("node-b", "north"), node("node-c")),
    ),
    "a volume is in another place than its program may run": (
        "PersistentVolumeClaim data",
        workload("rows", unplaced(ELSEWHERE, 9, DATA), kind="StatefulSet"),
        *(bound("data"), volume_in_zone("north")),
        workload("blocks", WORKS, pod(container(), node="node-b"), kind="DaemonSet"),
        *(placed("node-a", "south"), placed("node-b", "south")),
    ),
    "a new release has no room beside its old pod, on the only node that it may have": (
        "Deployment api",
        workload("api", unplaced(ONE_FULL), old=(WORKS,)),
        NODES,
    ),
    "a new program has no room on the only node that it may have": (
        "Nodes",
        workload("api", unplaced(ONE_FULL)),
        NODES,
    ),
    "what resolves names was scaled to nothing, though something works": (
        "Deployment names",
        *(workload("api", crashes(5)), workload("web", crashes(5)), workload("mail", WORKS)),
        stopped("names"),
        port(service("names", {"app": "names"}), 53),
    ),
    "a node came back, and a store has to be unsealed since": (
        "StatefulSet vault",
        workload("vault", pod(container(ready=False)), kind="StatefulSet"),
        other("Node", "node-a", make_event("Rebooted", "Node node-a has been rebooted")),
        node("node-b"),
    ),
    "a driver of secrets has no image": (
        "DaemonSet secrets-store-azure",
        workload("api", waits(make_event("FailedMount", NO_PROVIDER), volumes=(IN_VAULT,))),
        workload("secrets-store-azure", pod(container("ImagePullBackOff")), kind="DaemonSet"),
        NODES,
    ),
    "a program fills a node's disk, and only others are told of as thrown out": (
        "Deployment imports",
        workload("api", thrown_out("ephemeral-storage", "68Ki", "0")),
        workload("imports", thrown_out("ephemeral-storage", "48123456Ki", "0")),
        *(node("node-a", DiskPressure="True"), node("node-b")),
    ),
}
