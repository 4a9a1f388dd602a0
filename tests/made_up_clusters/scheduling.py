"""Small clusters with unschedulable pods, caused by a competing or a missing object.

They are synthetic. Each models a message of the scheduler or a node. Most are paired with a similar
cluster that has a different cause.
"""

from typing import Any

from tests.made_up_clusters.machines import NODES, WORKS, on_ports
from tests.reported_clusters.objects import (
    Thing,
    container,
    make_event,
    node,
    other,
    pod,
    unplaced,
    workload,
)
from tests.reported_clusters.parts.pods import crashes
from tests.reported_clusters.parts.workloads import stopped

ON_B, ON_C = pod(container(), node="node-b"), pod(container(), node="node-c")
NO_CPU = "0/3 nodes are available: 3 Insufficient cpu."
ONE_LEFT = "0/3 nodes are available: 1 Insufficient cpu, 2 node(s) didn't match Pod's node affinity/selector."
NO_CARD = "0/3 nodes are available: 3 Insufficient example.com/gpu."
APART = "0/3 nodes are available: 3 node(s) didn't satisfy existing pods anti-affinity rules."
TOGETHER = "0/3 nodes are available: 3 node(s) didn't match pod affinity rules."
UNTOLERATED = "0/2 nodes are available: 2 node(s) had untolerated taint {%s}."


def with_spec(made: list[Thing], **spec: Any) -> list[Thing]:
    """Add fields to the ``spec`` of the workload's pods."""
    for it in made:
        if "template" in it.get("spec", {}):
            it["spec"]["template"]["spec"] |= spec
    return made


def asks(made: list[Thing], **wanted: str) -> list[Thing]:
    """Give the workload and its pods resource requests: ``cpu`` or ``card``."""
    requests = {{"card": "example.com/gpu"}.get(name, name): it for name, it in wanted.items()}
    containers = [{"name": "app", "resources": {"requests": requests}}]
    for it in made:
        if it["kind"] == "Pod":
            it["spec"]["containers"] = containers
    return with_spec(made, containers=containers)


def near(how: str, app: str) -> Thing:
    """Return a pod affinity or anti-affinity rule for ``app``."""
    term = {"labelSelector": {"matchLabels": {"app": app}}, "topologyKey": "kubernetes.io/hostname"}
    return {"affinity": {how: {"requiredDuringSchedulingIgnoredDuringExecution": [term]}}}


def sized(**allocatable: str) -> list[Thing]:
    """Return three nodes, each with the given allocatable resources."""
    made = [it for letter in "abc" for it in node(f"node-{letter}")]
    for it in made:
        it["status"]["allocatable"] = allocatable
    return made


def tainted(key: str) -> list[Thing]:
    made = [*node("node-a"), *node("node-b")]
    for it in made:
        it["spec"] = {"taints": [{"key": key, "effect": "NoSchedule"}]}
    return made


def kind_of(name: str, system: str) -> list[Thing]:
    made = node(name)
    made[0]["metadata"]["labels"] = {"kubernetes.io/os": system}
    return made


def preempted(pod: str, words: str) -> list[Thing]:
    """Return the event of a preempted pod."""
    return other("Pod", pod, make_event("Preempted", f"Preempted by {words} on node node-a"))[1:]


NO_IMAGE = pod(
    container("ImagePullBackOff"),
    node="node-c",
    events=(make_event("Failed", "no match for platform in manifest: not found"),),
)
REFUSED = {"phase": "Failed", "reason": "NodePorts", "message": "Pod Predicate NodePorts failed"}
BRIDGE = workload("bridge", crashes(9), crashes(9, on="node-b"), ON_C, kind="DaemonSet")
for it in BRIDGE:
    if it["kind"] == "Pod":
        it["spec"]["hostNetwork"] = True
FAILURES = {
    "what each node needs has taken the place of a program": (
        "Nodes",
        workload("small", unplaced(NO_CPU)),
        *(workload("logs", WORKS, kind="DaemonSet"), preempted("small-2-9", "shop/logs-0"), NODES),
    ),
    "the place of another program was taken": (
        "Nodes",
        *(workload("small", unplaced(NO_CPU)), workload("small-cache", WORKS)),
        *(workload("big", WORKS), preempted("small-cache-2-9", "shop/big-2-0"), NODES),
    ),
    "another program has the only card": (
        "Nodes",
        asks(workload("pictures", unplaced(NO_CARD)), card="1"),
        *(asks(workload("speech", WORKS), card="1"), NODES),
    ),
    "a program asks for nearly a whole node": (
        "Deployment api",
        *(asks(workload("api", unplaced(NO_CPU)), cpu="7"), sized(cpu="7910m")),
    ),
    "a program asks for nearly a whole node, and others have theirs": (
        "Nodes",
        asks(workload("api", unplaced(NO_CPU)), cpu="7"),
        *(asks(workload("rows", WORKS, ON_B, ON_C), cpu="7"), sized(cpu="7910m")),
    ),
    "a program's own pods want to be apart": (
        "Deployment api",
        *(workload("mail", WORKS), NODES),
        with_spec(
            workload("api", unplaced(APART), WORKS, ON_B, ON_C), **near("podAntiAffinity", "api")
        ),
    ),
    "a program wants to be beside one that works, elsewhere": (
        "Deployment api",
        with_spec(workload("api", unplaced(TOGETHER)), **near("podAffinity", "cache")),
        *(workload("cache", WORKS), NODES),
    ),
    "a driver has not yet said that nodes are ready for pods": (
        "DaemonSet blocks-node",
        workload("api", unplaced(UNTOLERATED % "blocks.example.com/agent-not-ready: ")),
        *(tainted("blocks.example.com/agent-not-ready"), stopped("mail")),
        workload("blocks-node", crashes(9), kind="DaemonSet"),
    ),
    "nodes are each for a single pod that was made for them": (
        "Deployment names",
        workload("names", unplaced(UNTOLERATED % "eks.amazonaws.com/compute-type: fargate")),
        tainted("eks.amazonaws.com/compute-type"),
    ),
    "the scheduler itself asks for a label of nodes": (
        "Nodes",
        workload(
            "api", unplaced("0/3 nodes are available: 3 node(s) didn't match service affinity.")
        ),
        NODES,
    ),
    "a node refuses a pod whose port another has": (
        "DaemonSet gate",
        on_ports(80, workload("gate", WORKS, kind="DaemonSet")),
        on_ports(80, workload("door", pod(status=REFUSED | {"conditions": []}))),
    ),
    "a program is for another system than one of its nodes has": (
        "DaemonSet logs",
        workload("logs", WORKS, ON_B, NO_IMAGE, kind="DaemonSet"),
        *(kind_of("node-a", "linux"), kind_of("node-b", "linux"), kind_of("node-c", "windows")),
    ),
    "a node is too full for what each node should have": (
        "Node node-c",
        workload("logs", WORKS, ON_B, unplaced(ONE_LEFT), kind="DaemonSet"),
        NODES,
    ),
    "a program finds no room where it may run, and works on other nodes": (
        "Nodes",
        workload("logs", WORKS, ON_B, unplaced(ONE_LEFT), kind="StatefulSet"),
        NODES,
    ),
    "what connects pods fails on one node, and a program there": (
        "Node node-c",
        workload("proxy", WORKS, ON_B, crashes(9, on="node-c"), kind="DaemonSet"),
        *(workload("api", crashes(9, on="node-c")), NODES),
    ),
    "what connects pods fails on two nodes of three, and programs there": (
        "DaemonSet bridge",
        *(BRIDGE, workload("api", crashes(9)), workload("mail", crashes(9, on="node-b")), NODES),
    ),
    "what connects pods fails on a node, and another program works there": (
        "Deployment api",
        *(BRIDGE, workload("api", crashes(9)), workload("mail", WORKS), NODES),
    ),
    "a node has a port that is asked for, in newer words": (
        "DaemonSet gate",
        on_ports(80, workload("gate", WORKS, kind="DaemonSet")),
        on_ports(
            80, workload("door", unplaced("0/1 nodes are available: 1 node(s) port conflict"))
        ),
    ),
    "a program fails on one of several nodes that are alike": (
        "Node node-c",
        workload("logs", WORKS, ON_B, NO_IMAGE, kind="DaemonSet"),
        *(kind_of("node-a", "linux"), kind_of("node-b", "linux"), kind_of("node-c", "linux")),
    ),
}
