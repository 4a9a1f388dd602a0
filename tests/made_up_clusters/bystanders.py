"""Objects unrelated to a nearby fault, mostly paired with a cluster in which they cause it."""

from tests.made_up_clusters.frequent_faults import port
from tests.reported_clusters.objects import (
    LATER,
    MADE,
    Report,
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
from tests.reported_clusters.parts.changes import filled
from tests.reported_clusters.parts.nodes import LOST, without_network
from tests.reported_clusters.parts.pods import crashes, left_behind
from tests.reported_clusters.parts.storage import bound, keeps
from tests.reported_clusters.parts.workloads import healthy, placed, with_container_fields

NODES = [it for letter in "abc" for it in node(f"node-{letter}")]
THROWN_OUT = evicted("The node was low on resource: memory. ")
LOST_NODE = node("node-c", **LOST)
NOT_READY = (
    "0/2 nodes are available: 2 node(s) had untolerated taint {node.kubernetes.io/not-ready: }."
)
UNBOUND = "0/3 nodes are available: pod has unbound immediate PersistentVolumeClaims."
IN_CLUSTER = "images.shop.svc:5000/web:2"
FULL_POOL = 'all available instance types exceed limits for nodepool: "default"'
NO_REQUEST = "failed to get cpu utilization: missing request for cpu in container app of Pod web-1"
NO_ADDRESS = 'Failed to allocate IP for "shop/web": no available IPs'
HELD = make_event(
    "FailedAttachVolume", 'Multi-Attach error for volume "pv-data" Volume is already used'
)


def unpulled(why: str) -> list[Thing]:
    """Return a workload whose image cannot be pulled and whose pull secret does not exist."""
    no_login = (
        "Unable to retrieve some image pull secrets (old); attempting to pull may not succeed."
    )
    events = (
        make_event("Failed", f'Failed to pull image "web:2": {why}'),
        make_event("FailedToRetrieveImagePullSecret", no_login, 9),
    )
    return workload("web", pod(container("ImagePullBackOff"), events=events))


def pulled_from(*images: Thing) -> list[Thing]:
    """Return a workload whose image comes from a registry in the same cluster."""
    why = make_event("Failed", f'Failed to pull image "{IN_CLUSTER}": connect: connection refused')
    web = with_container_fields(
        workload("web", pod(container("ImagePullBackOff"), events=(why,))), image=IN_CLUSTER
    )
    return [*web, *workload("images", *images), *service("images", {"app": "images"})]


def beside_names(**spec: bool) -> list[Thing]:
    """Return a cluster whose DNS is not ready and whose per-node helper crashes."""
    names = workload("names", *(pod(container(ready=False), node=f"node-{it}") for it in "ab"))
    helper = workload("helper", *(crashes(9, on=f"node-{it}") for it in "ab"), kind="DaemonSet")
    made = [*names, *port(service("names", {"app": "names"}), 53), *workload("web", crashes(5))]
    return [*made, *placed(helper, **spec)]


def scaled(**status: object) -> list[Thing]:
    spec = {"scaleTargetRef": {"kind": "Deployment", "name": "web"}}
    return other("HorizontalPodAutoscaler", "web", spec=spec, status=status)


def by_hand(phase: str, claimed: str) -> list[Thing]:
    """Return a claim whose class has no provisioner, and a manually created volume for it."""
    storage_spec = {"storageClassName": "manual"}
    text = 'storageclass.storage.k8s.io "manual" not found'
    owner = {"kind": "PersistentVolumeClaim", "name": claimed, "namespace": "shop"}
    return [
        *workload("web", unplaced(UNBOUND, volumes=(claim("data"),))),
        *other(
            "PersistentVolumeClaim",
            "data",
            make_event("ProvisioningFailed", text),
            spec=storage_spec,
        ),
        *other(
            "PersistentVolume",
            "disk",
            spec=storage_spec | {"claimRef": owner},
            status={"phase": phase},
        ),
    ]


BYSTANDERS = {
    "a pod was thrown out, and the next one ends by itself": (
        "Deployment web",
        *(workload("web", THROWN_OUT, crashes(9, on="node-b"), replicas=1), NODES),
    ),
    "a pod was thrown out, and there is no next one": (
        "Node node-a",
        *(workload("web", THROWN_OUT, replicas=1), NODES),
    ),
    "a node was lost, and those who took its pods' place end by themselves": (
        "Deployment web",
        workload("web", left_behind("node-c"), crashes(9), crashes(9, on="node-b"), replicas=2),
        *(node("node-a"), node("node-b"), LOST_NODE),
    ),
    "a node was lost with one pod of a set, which is not made elsewhere": (
        "Node node-c",
        workload("rows", pod(container()), left_behind("node-c"), kind="StatefulSet"),
        *(node("node-a"), node("node-b"), LOST_NODE),
    ),
    "a node was lost with its log shipper, and a program ends on another": (
        "Deployment web",
        workload("logs", pod(container()), left_behind("node-c"), kind="DaemonSet"),
        *(workload("web", crashes(9)), node("node-a"), LOST_NODE),
    ),
    "a node was lost, but another has the volume": (
        "PersistentVolumeClaim data",
        keeps(workload("web", waits(HELD, node="node-b")), "data"),
        keeps(workload("files", pod(container())), "data"),
        *(bound("data"), node("node-a"), node("node-b"), LOST_NODE),
    ),
    "two nodes are ill, of which the scheduler means one": (
        "Node node-a",
        *(workload("web", unplaced(NOT_READY)), LOST_NODE, without_network("node-a")),
    ),
    "what connects a node's pods lacks its settings": (
        "ConfigMap bridge",
        *(workload("names", unplaced(NOT_READY)), without_network("node-a")),
        workload(
            "bridge",
            pod(container("CreateContainerConfigError", 'configmap "bridge" not found')),
            kind="DaemonSet",
        ),
    ),
    "a registry in the cluster works": ("Deployment web", pulled_from(pod(container()))),
    "a login is missing, and the image, too": ("Deployment web", unpulled("web:2: not found")),
    "a login is missing for an image that is there": ("Secret old", unpulled("pull access denied")),
    "what connects all pods ends, and names are not resolved": (
        "DaemonSet helper",
        beside_names(hostNetwork=True),
    ),
    "what needs names ends where they are not resolved": ("Deployment names", beside_names()),
    "names are well, and their Service finds them no more": (
        "Service names",
        *(healthy("resolver"), workload("web", crashes(5)), workload("mail", crashes(5))),
        port(service("names", {"app": "names"}), 53),
    ),
    "a pool of nodes is used up": (
        "NodePool default",
        workload(
            "web",
            pod(
                node="",
                events=(
                    make_event(
                        "FailedScheduling", "0/2 nodes are available: 2 Insufficient cpu.", 9
                    ),
                    make_event("FailedScheduling", f"Failed to schedule pod, {FULL_POOL}", 9),
                ),
            ),
        ),
    ),
    "one of three full nodes is told of": (
        "Nodes",
        workload("web", unplaced("0/3 nodes are available: 3 Insufficient cpu.")),
        node("node-a"),
    ),
    "a volume made by hand still belongs to an earlier claim": (
        "PersistentVolume disk",
        by_hand("Released", "data"),
    ),
    "a volume made by hand belongs to another claim": (
        "PersistentVolumeClaim data",
        by_hand("Bound", "more"),
    ),
    "an autoscaler is told by its state what a program does not say": (
        "Deployment web",
        healthy("web"),
        scaled(conditions=[{"type": "ScalingActive", "status": "False", "message": NO_REQUEST}]),
    ),
    "no address is left for a Service": (
        "IPAddressPool all",
        *(healthy("web"), other("IPAddressPool", "all")),
        filled(
            other(
                "Service",
                "web",
                make_event("AllocationFailed", NO_ADDRESS),
                spec={"type": "LoadBalancer"},
            ),
            "spec",
            selector={"app": "web"},
        ),
    ),
    "another program ended once, and works again": (
        "HorizontalPodAutoscaler web",
        *(workload("mail", pod(container(restarts=1, last=(137, "Error")))), healthy("web")),
        scaled(conditions=[{"type": "AbleToScale", "status": "False"}]),
    ),
    "a pod was thrown out, and the next one works": (
        "HorizontalPodAutoscaler web",
        workload("web", THROWN_OUT, pod(container(), node="node-b"), replicas=1),
        *(NODES, scaled(conditions=[{"type": "AbleToScale", "status": "False"}])),
    ),
    "a program has ended twice": (
        "Deployment mail",
        *(workload("mail", pod(container(restarts=2, last=(137, "Error")))), healthy("web")),
        scaled(conditions=[{"type": "AbleToScale", "status": "False"}]),
    ),
    "a Service is left over beside an autoscaler in trouble": (
        "HorizontalPodAutoscaler web",
        *(healthy("web"), service("old", {"app": "old"})),
        scaled(conditions=[{"type": "AbleToScale", "status": "False"}]),
    ),
    "a network was not there in a pod's first moment": (
        "Deployment web",
        workload(
            "web",
            pod(
                container("PodInitializing"),
                first=container("CrashLoopBackOff", restarts=9, last=(1, "Error")),
                events=(
                    make_event("FailedCreatePodSandBox", 'plugin type="mesh" failed (add)', 1),
                ),
            ),
        ),
    ),
    "only one of two claims has the name of a pod whose volumes are not told": (
        "PersistentVolumeClaim data-rows-0",
        workload("rows", unplaced(UNBOUND), kind="StatefulSet"),
        *(other("PersistentVolumeClaim", it) for it in ("data-mail-0", "data-rows-0")),
    ),
    "a nightly job has not been due yet": (
        "Service web",
        *(workload("sweep", kind="CronJob"), healthy("web")),
        other(
            "Service",
            "web",
            spec={"type": "LoadBalancer", "selector": {"app": "web"}},
            status={"loadBalancer": {}},
        ),
    ),
}


OF_PODS = (
    ("DNSConfigForming", "Nameserver limits were exceeded, some nameservers have been omitted"),
    ("FailedMount", 'MountVolume.SetUp failed : object "shop"/"kube-root-ca.crt" not registered'),
    ("FailedMount", "MountVolume.SetUp failed : failed to sync configmap cache: timed out"),
)
OF_NODES = (
    ("InvalidDiskCapacity", "invalid capacity 0 on image filesystem"),
    ("Rebooted", "Node has been rebooted, boot id: 1"),
    ("CheckLimitsForResolvConf", "Resolv.conf has more than 3 nameservers"),
)
OF_OTHERS = {
    "Pod": OF_PODS,
    "Node": OF_NODES,
    "Endpoints": (("FailedToUpdateEndpoint", "the object has been modified"),),
    "Deployment": (("PolicyViolation", "validation error: requests are required"),),
}


def with_noise(it: Report) -> Report:
    """Add the warnings that healthy clusters also have."""
    events = [
        {
            "kind": "Event",
            "metadata": {},
            "involvedObject": {"kind": thing["kind"], "name": thing["metadata"]["name"]},
            "firstTimestamp": MADE,
            "lastTimestamp": LATER,
        }
        | make_event(reason, message)
        | {"type": "Warning"}
        for thing in it.things
        for reason, message in OF_OTHERS.get(thing["kind"], ())
        if thing["kind"] != "Pod" or thing["spec"].get("nodeName")
    ]
    return it._replace(things=[*it.things, *events])
