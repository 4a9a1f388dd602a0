"""Causes without any warning, each paired with a cluster in which the workload is at fault."""

from typing import Any

from tests.reported_clusters.objects import (
    LATER,
    Thing,
    container,
    make_event,
    node,
    other,
    pod,
    service,
    workload,
)
from tests.reported_clusters.parts.changes import marked, renewed
from tests.reported_clusters.parts.pods import crashes, starting
from tests.reported_clusters.parts.workloads import detailed, from_object, placed

WORKS = pod(container())
LONG_AGO, DAY_BEFORE = "2026-12-01T07:00:00Z", "2026-12-19T07:00:00Z"
RESIZES = other(
    "VerticalPodAutoscaler", "orders", spec={"targetRef": {"kind": "Deployment", "name": "orders"}}
)


def killed(of: str) -> list[Thing]:
    """Return a Deployment with a 2 GiB limit, and a pod that is OOM-killed at or below it."""
    found = workload("orders", pod(container(restarts=9, last=(137, "OOMKilled"))))
    for it in found:
        memory = of if it["kind"] == "Pod" else "2Gi"
        app = {"name": "app", "resources": {"limits": {"memory": memory}}}
        placed([it], containers=[app])
    return found


def changed(when: str) -> list[Thing]:
    """Return an old healthy pod and a new crashing one, with settings changed at ``when``."""
    found = placed(
        workload("orders", WORKS, crashes(9)), volumes=[from_object("ConfigMap", "rules")]
    )
    for it in found:
        is_new = it["metadata"]["name"] == "orders-2-1"
        it["metadata"]["creationTimestamp"] = LATER if is_new else LONG_AGO
    return [*found, *renewed(other("ConfigMap", "rules"), "kubectl", LONG_AGO, when)]


def part_of_cluster(name: str, made: Thing) -> list[Thing]:
    """Return a static pod, which the node runs by itself."""
    owner = [{"kind": "Node", "name": "node-a", "uid": "Node/node-a"}]
    metadata: dict[str, Any] = {"name": f"{name}-node-a", "uid": name, "ownerReferences": owner}
    return [{key: it for key, it in made.items() if key != "said"} | {"metadata": metadata}]


def source(name: str, is_default: str) -> list[Thing]:
    """Return settings that a helper collects by label."""
    text = f"datasources:\n- name: {name}\n  isDefault: {is_default}\n"
    return marked(
        other("ConfigMap", name, data={"a.yaml": text}), labels={"panels_datasource": "1"}
    )


def called(released: str) -> list[Thing]:
    """Return a workload that has crashed for minutes, and its older callee with its latest release."""
    found = [*workload("web", crashes(3)), *workload("auth", WORKS)]
    found = detailed(found, "web", env=[{"name": "AUTH", "value": "http://auth:80"}])
    found += service("auth", {"app": "auth"}, 1)
    for it in found:
        if it["kind"] not in ("Pod", "Event"):
            is_new = it["metadata"]["name"] == "auth-2"
            it["metadata"]["creationTimestamp"] = released if is_new else LONG_AGO
    return found


def crowded(**limits: str) -> list[Thing]:
    """Return a node out of memory, where one workload is killed and another requests most of it."""
    found = node(
        "node-a", make_event("SystemOOM", "System OOM encountered, victim process: site", 9)
    )
    killed_one = pod(container(restarts=12, last=(137, "OOMKilled")))
    for name, made, memory in (("site", killed_one, "64Mi"), ("search", WORKS, "8Gi")):
        resources = {"requests": {"memory": memory}, "limits": limits}
        found += placed(workload(name, made), containers=[{"name": "app", "resources": resources}])
    return found


SYNC = other(
    "Application",
    "shop",
    status={"operationState": {"message": "waiting for healthy state of apps/Deployment/orders"}},
)
WAITS = starting(container("CrashLoopBackOff", restarts=9, last=(1, "Error")) | {"ready": False})
COLLECTS = [
    {"name": "app"},
    {"name": "helper", "env": [{"name": "L", "value": "panels_datasource"}]},
]
PANELS = placed(workload("panels", crashes(9)), containers=COLLECTS)
CASES: dict[str, tuple[str, list[Thing]]] = {
    "an autoscaler has left pods as they were": ("Deployment orders", [*killed("2Gi"), *RESIZES]),
    "old pods have read them, too": ("Deployment orders", changed("2026-12-01T06:00:00Z")),
    "what a program calls was released anew the day before": (
        "Deployment web",
        called(DAY_BEFORE),
    ),
    "who installs waits, and a store ends": (
        "StatefulSet rows",
        [
            *(*workload("orders", WAITS), *SYNC, *service("rows", {"app": "rows"})),
            *workload("rows", crashes(9), kind="StatefulSet"),
        ],
    ),
    "it may take only what it asks for": ("Node node-a", crowded(memory="8Gi")),
    "a program is not placed, and who places pods works": (
        "Deployment orders",
        [*workload("orders", pod(node="")), *part_of_cluster("kube-scheduler", WORKS)],
    ),
    "one source of data is": (
        "Deployment panels",
        [*PANELS, *source("logs", "false"), *source("measures", "true")],
    ),
}
