"""Nodes with labels, taints and failures, and the scheduler's messages about them."""

from tests.reported_clusters.objects import Thing, node
from tests.reported_clusters.parts.changes import filled, marked

NO_VICTIMS = "Preemption is not helpful for scheduling."
LINUX = {"kubernetes.io/os": "linux"}
LOST = {"Ready": "Unknown", "MemoryPressure": "Unknown", "DiskPressure": "Unknown"}
NOT_READY = (
    "0/2 nodes are available: 2 node(s) had taint {node.kubernetes.io/not-ready: }, that the pod "
    "didn't tolerate."
)
NO_NETWORK = (
    "runtime network not ready: NetworkReady=false reason:NetworkPluginNotReady message:docker: network plugin is not "
    "ready: cni config uninitialized"
)


def labelled(name: str, **labels: str) -> list[Thing]:
    """Return a node with these labels and a label for its own name."""
    return marked(node(name), labels={"kubernetes.io/hostname": name} | labels)


def tainted_node(name: str, key: str) -> list[Thing]:
    """Return a node with a taint."""
    found = node(name)
    found[0]["spec"] = {"taints": [{"key": key, "value": "true", "effect": "NoSchedule"}]}
    return found


def tainted(things: list[Thing], key: str, **more: str) -> list[Thing]:
    """Add a taint to the node."""
    return filled(things, "spec", taints=[{"key": key, "effect": "NoSchedule"} | more])


def without_network(name: str) -> list[Thing]:
    """Return a node without a network plugin."""
    found = tainted(node(name, Ready="False"), "node.kubernetes.io/not-ready")
    found[0]["status"]["conditions"][0] |= {"reason": "KubeletNotReady", "message": NO_NETWORK}
    return found
