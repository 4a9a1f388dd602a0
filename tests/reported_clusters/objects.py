"""Builders of objects and events in the Kubernetes API format."""

from typing import Any, NamedTuple

Thing = dict[str, Any]
MADE = "2026-12-20T07:00:00Z"
LATER = "2026-12-20T07:05:00Z"
GITHUB = "https://github.com/"


class Report(NamedTuple):
    """One report: its link, the accepted root-cause objects, the cluster state and its collection."""

    link: str
    at_fault: tuple[str, ...]
    things: list[Thing]
    collection: str = ""
    """One of ``origins.Collection``, or empty for a synthetic cluster."""


def report(path: str, at_fault: str | tuple[str, ...], *parts: list[Thing]) -> Report:
    named = (at_fault,) if isinstance(at_fault, str) else at_fault
    return Report(GITHUB + path, named, [thing for part in parts for thing in part])


def make_event(reason: str, message: str, count: int = 1) -> Thing:
    """Return an event for the object that it is attached to."""
    return {"reason": reason, "message": message, "count": count}


def container(
    waiting: str = "",
    message: str = "",
    *,
    restarts: int = 0,
    last: tuple[int, str] | None = None,
    ended: tuple[int, str] | None = None,
    ready: bool | None = None,
) -> Thing:
    """Return a container status, which is running unless specified as waiting or terminated."""
    state: Thing = {"running": {"startedAt": LATER}}
    if waiting:
        state = {"waiting": {"reason": waiting, "message": message}}
    if ended:
        state = {"terminated": _end(ended)}
    runs = "running" in state
    found = {"name": "app", "restartCount": restarts, "state": state, "lastState": {}}
    if last:
        found["lastState"] = {"terminated": _end(last)}
    return found | {"ready": runs if ready is None else ready}


def _end(how: tuple[int, str]) -> Thing:
    return {"exitCode": how[0], "reason": how[1], "startedAt": MADE, "finishedAt": LATER}


def pod(
    *containers: Thing,
    node: str = "node-a",
    first: Thing | None = None,
    volumes: tuple[Thing, ...] = (),
    events: tuple[Thing, ...] = (),
    status: Thing | None = None,
    leaving: bool = False,
) -> Thing:
    """Return a pod, unscheduled if ``node`` is empty. ``first`` is its init container."""
    phase = "Running" if any("running" in it["state"] for it in containers) else "Pending"
    placed = {"type": "PodScheduled", "status": "True" if node else "False"}
    ready = bool(containers) and all(it["ready"] for it in containers)
    pod_status: Thing = {
        "phase": phase,
        "conditions": [placed, {"type": "Ready", "status": "True" if ready else "False"}],
    }
    if containers:
        pod_status["containerStatuses"] = list(containers)
    if first:
        pod_status["initContainerStatuses"] = [first]
    spec: Thing = {"volumes": list(volumes)} | ({"nodeName": node} if node else {})
    metadata: Thing = {"deletionTimestamp": LATER} if leaving else {}
    return _thing("Pod", "", metadata, spec=spec, status=pod_status | (status or {})) | {
        "said": events
    }


def waits(*events: Thing, node: str = "node-a", volumes: tuple[Thing, ...] = ()) -> Thing:
    """Return a pod whose containers are not created yet."""
    return pod(container("ContainerCreating"), node=node, volumes=volumes, events=events)


def unplaced(message: str, count: int = 1, volumes: tuple[Thing, ...] = ()) -> Thing:
    """Return an unschedulable pod."""
    return pod(node="", volumes=volumes, events=(make_event("FailedScheduling", message, count),))


def evicted(message: str, node: str = "node-a") -> Thing:
    gone = {"phase": "Failed", "reason": "Evicted", "message": message, "conditions": []}
    return pod(node=node, status=gone, events=(make_event("Evicted", message),))


def workload(
    name: str,
    *pods: Thing,
    kind: str = "Deployment",
    old: tuple[Thing, ...] = (),
    events: tuple[Thing, ...] = (),
    labels: dict[str, str] | None = None,
    replicas: int = 0,
) -> list[Thing]:
    """Return a workload and its pods. ``old`` are the pods of a Deployment's previous release."""
    labels = labels or {"app": name}
    replicas = replicas or max(len(pods), len(old), 1)
    template = {"metadata": {"labels": labels}, "spec": {"containers": [{"image": f"{name}:2"}]}}
    spec = {"replicas": replicas, "template": template}
    found = [_thing(kind, name, {}, spec=spec, status={})]
    if kind != "Deployment":
        return found + _events(kind, name, events) + _pods(name, (kind, name), pods, labels)
    for number, made in ((1, old), (2, pods)):
        if made or number == 2:
            own = f"{name}-{number}"
            marks = {"annotations": {"deployment.kubernetes.io/revision": str(number)}}
            ready = sum(_is_ready(it) for it in made)
            found.append(
                _thing(
                    "ReplicaSet",
                    own,
                    marks | _owner(kind, name),
                    spec=spec,
                    status={"availableReplicas": ready},
                )
            )
            found += _pods(own, ("ReplicaSet", own), made, labels)
    return found + _events("ReplicaSet", f"{name}-2", events)


def other(kind: str, name: str, *events: Thing, **fields: Any) -> list[Thing]:
    """Return an object of any other kind, with its events."""
    return [_thing(kind, name, {}, **fields), *_events(kind, name, events)]


def node(name: str, *events: Thing, **conditions: str) -> list[Thing]:
    """Return a node with conditions such as ``Ready="Unknown"``."""
    node_conditions = [
        {"type": kind, "status": status, "lastTransitionTime": MADE}
        for kind, status in ({"Ready": "True"} | conditions).items()
    ]
    return other("Node", name, *events, status={"conditions": node_conditions})


def service(name: str, selector: dict[str, str], addresses: int = 0) -> list[Thing]:
    """Return a Service and its endpoints."""
    listed = [{"ip": f"10.0.0.{number}"} for number in range(1, addresses + 1)]
    subsets = [{"addresses": listed}] if listed else []
    found = other("Service", name, spec={"selector": selector})
    return found + other("Endpoints", name, subsets=subsets)


def claim(name: str) -> Thing:
    """Return a pod volume that refers to a claim."""
    return {"name": f"{name}-volume", "persistentVolumeClaim": {"claimName": name}}


def _pods(own: str, owner: tuple[str, str], pods: tuple[Thing, ...], labels: Thing) -> list[Thing]:
    found = []
    for number, made in enumerate(pods):
        name = f"{own}-{number}"
        events = made.get("said", ())
        metadata = made["metadata"] | {"name": name, "uid": f"Pod/{name}", "labels": labels}
        thing = {key: value for key, value in made.items() if key != "said"}
        found += [thing | {"metadata": metadata | _owner(*owner)}, *_events("Pod", name, events)]
    return found


def _is_ready(made: Thing) -> bool:
    return {"type": "Ready", "status": "True"} in made["status"]["conditions"]


def _owner(kind: str, name: str) -> Thing:
    return {"ownerReferences": [{"kind": kind, "name": name, "uid": f"{kind}/{name}"}]}


def _thing(kind: str, name: str, metadata: Thing, **fields: Any) -> Thing:
    named = {"name": name, "uid": f"{kind}/{name}", "creationTimestamp": MADE, "namespace": "shop"}
    return {"apiVersion": "v1", "kind": kind, "metadata": named | metadata, **fields}


def _events(kind: str, name: str, events: tuple[Thing, ...]) -> list[Thing]:
    return [
        _thing(
            "Event",
            f"{name}.{number}",
            {},
            involvedObject={"kind": kind, "name": name, "uid": f"{kind}/{name}"},
            type="Warning",
            firstTimestamp=MADE,
            lastTimestamp=LATER,
            **event,
        )
        for number, event in enumerate(events)
    ]
