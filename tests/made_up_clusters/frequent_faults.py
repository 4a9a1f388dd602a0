"""Small clusters with common failures, and the object that must be named first.

They are synthetic. Each models a kind of failure and not one report.
"""

from typing import Any

from tests.reported_clusters.objects import (
    LATER,
    MADE,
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
from tests.reported_clusters.parts.workloads import stopped

LONG_AGO = "2026-12-01T07:00:00Z"
ENDS = container("CrashLoopBackOff", "back-off", restarts=7, last=(1, "Error"))
WORKS = pod(container())


def ends(node: str = "node-a", *, volumes: tuple[Thing, ...] = (), **settings: Any) -> Thing:
    """Return a crash-looping pod whose only container has the given settings."""
    return having(pod(ENDS, node=node, volumes=volumes), **settings)


def having(made: Thing, **settings: Any) -> Thing:
    return made | {"spec": made["spec"] | {"containers": [{"name": "app", **settings}]}}


def old(things: list[Thing], changed: str = "", **fields: Any) -> list[Thing]:
    """Make the objects old, optionally with a later change."""
    by = [{"operation": "Update", "time": changed}] if changed else []
    things[0]["metadata"] |= {"creationTimestamp": LONG_AGO, "managedFields": by}
    things[0] |= fields
    return things


def port(made: list[Thing], number: int, target: int | str = 0, **spec: Any) -> list[Thing]:
    """Add a port to a Service."""
    made[0]["spec"] |= {"ports": [{"port": number, "targetPort": target or number}], **spec}
    return made


def calls(url: str) -> Thing:
    return {"env": [{"name": "STORE", "value": url}]}


def backend(name: str, number: int = 80) -> Thing:
    """Return an Ingress backend."""
    path = {"path": "/", "backend": {"service": {"name": name, "port": {"number": number}}}}
    return {"rules": [{"http": {"paths": [path]}}]}


SETTINGS = {"name": "settings", "configMap": {"name": "rules"}}
PASSWORD = {"envFrom": [{"secretRef": {"name": "login"}}]}
NO_LABELS: Thing = {"podSelector": {}}
FAILURES = {
    "a store ends, and who calls it by name": (
        "Deployment rows",
        workload("api", ends(**calls("postgres://api:word@rows.shop.svc:5432/api"))),
        workload("rows", ends()),
        service("rows", {"app": "rows"}),
        workload("web", ends(command=["sh", "-c", "until nc -z api 80; do sleep 1; done"])),
        service("api", {"app": "api"}),
    ),
    "a store ends, and nobody knows who calls it": (
        "StatefulSet rows",
        workload("api", ends()),
        service("api", {"app": "api"}),
        workload("rows", ends(), kind="StatefulSet"),
        service("rows", {"app": "rows"}),
    ),
    "a queue has no image, and its readers end": (
        "Deployment queue",
        workload("reader", ends()),
        workload("queue", pod(container("ImagePullBackOff"))),
    ),
    "a store was scaled to nothing": (
        "Deployment rows",
        workload("api", ends(**calls("rows:5432"))),
        stopped("rows"),
        service("rows", {"app": "rows"}),
    ),
    "a store waits for its volume, and its caller for the store": (
        "PersistentVolumeClaim rows",
        workload("api", pod(container("PodInitializing"), first=container(ready=False))),
        workload(
            "rows",
            unplaced("pod has unbound immediate PersistentVolumeClaims", 4, (claim("rows"),)),
        ),
        other("PersistentVolumeClaim", "rows", status={"phase": "Pending"}),
    ),
    "the names of the cluster are not resolved": (
        "Deployment names",
        workload("api", ends()),
        service("api", {"app": "api"}),
        workload("rows", ends(), kind="StatefulSet"),
        service("rows", {"app": "rows"}),
        workload("names", ends()),
        port(service("names", {"app": "names"}), 53),
    ),
    "a program calls a Service that finds no pod": (
        "Service rows",
        workload("api", ends(**calls("tcp://rows:6379"))),
        service("rows", {"app": "rows"}),
        workload("web", WORKS),
        service("web", {"app": "web"}, 1),
    ),
    "settings were changed": (
        "ConfigMap rules",
        old(workload("api", ends(volumes=(SETTINGS,)))),
        old(other("ConfigMap", "rules"), MADE),
        old(other("ConfigMap", "motto"), MADE),
    ),
    "a password was changed": (
        "Secret login",
        workload("api", ends(**PASSWORD)),
        old(other("Secret", "login"), MADE),
        old(other("ConfigMap", "rules"), LONG_AGO),
    ),
    "a Service was changed and finds its store no more": (
        "Service rows-primary",
        old(workload("api", ends())),
        workload("rows", WORKS, kind="StatefulSet"),
        old(service("rows-primary", {"role": "first"}), MADE),
    ),
    "the job that makes a certificate has no image": (
        "Job gate-certificate-create",
        workload(
            "gate",
            waits(
                make_event(
                    "FailedMount", 'MountVolume.SetUp failed : secret "gate-certificate" not found'
                )
            ),
        ),
        workload("gate-certificate-create", pod(container("ErrImagePull")), kind="Job"),
    ),
    "a namespace's limit is too low": (
        "LimitRange small",
        workload(
            "api",
            events=(
                make_event(
                    "FailedCreate",
                    'pods "api-2-" is forbidden: minimum cpu usage per Pod is 1, but request is 100m',
                ),
            ),
        ),
        other("LimitRange", "small"),
    ),
    "an operator's account may not make pods": (
        "ServiceAccount maker",
        workload(
            "api",
            events=(
                make_event(
                    "FailedCreate",
                    'pods is forbidden: User "system:serviceaccount:shop:maker" cannot create resource "pods"',
                ),
            ),
        ),
    ),
    "a webhook was left behind": (
        "MutatingWebhookConfiguration tracing",
        workload(
            "api",
            events=(
                make_event(
                    "FailedCreate",
                    'failed calling webhook "x.io": Post "https://tracing.shop.svc:443/": service "tracing" not found',
                ),
            ),
        ),
        other("MutatingWebhookConfiguration", "tracing"),
        service("web", {"app": "web"}, 1),
    ),
    "one machine ends all that runs there": (
        "Node node-b",
        workload("api", ends("node-b")),
        workload("web", ends("node-b")),
        workload("rows", WORKS, WORKS),
        node("node-a"),
        node("node-b"),
    ),
    "a machine under pressure": (
        "Node node-a",
        workload("api", ends()),
        node("node-a", DiskPressure="True"),
    ),
    "what connects pods has no image, and its node is not ready": (
        "DaemonSet bridge",
        workload("api", unplaced("0/1 nodes are available: 1 node(s) were not ready.")),
        workload("bridge", pod(container("ImagePullBackOff")), kind="DaemonSet"),
        other(
            "Node",
            "node-a",
            status={
                "conditions": [
                    {
                        "type": "Ready",
                        "status": "False",
                        "message": "NetworkPluginNotReady: cni config",
                    }
                ]
            },
        ),
    ),
    "a helper on one machine ends, and with it what runs there": (
        "DaemonSet bridge",
        workload("api", ends()),
        workload("web", ends()),
        workload("bridge", ends(), kind="DaemonSet"),
    ),
    "who makes volumes ends": (
        "Deployment shelf-provisioner",
        workload("rows", unplaced("pod has unbound PersistentVolumeClaims", 4, (claim("rows"),))),
        other(
            "PersistentVolumeClaim",
            "rows",
            make_event(
                "ExternalProvisioning",
                'waiting for a volume to be created, either by external provisioner "shelf.csi.io" or',
            ),
        ),
        workload("shelf-provisioner", ends()),
    ),
    "changed settings ask for too much memory": (
        "ConfigMap rules",
        old(
            workload(
                "api", pod(container(restarts=3, last=(137, "OOMKilled")), volumes=(SETTINGS,))
            )
        ),
        old(other("ConfigMap", "rules"), MADE),
    ),
    "all programs of a machine ended in one moment": (
        "Node node-a",
        *(
            workload(name, pod(container(restarts=1, last=(1, "Error"))))
            for name in ("api", "rows", "web")
        ),
    ),
    "an Ingress leads to a Service that there is not": (
        "Ingress shop",
        workload("web", WORKS),
        service("web", {"app": "web"}, 1),
        other("Ingress", "shop", spec=backend("web-front")),
    ),
    "an Ingress leads to a port that its Service has not": (
        "Ingress web",
        workload("web", WORKS),
        port(service("web", {"app": "web"}, 1), 80),
        other("Ingress", "web", spec=backend("web", 8080)),
    ),
    "a Service sends to a port that its pods have not": (
        "Service web",
        workload("web", having(WORKS, ports=[{"containerPort": 8080}])),
        port(service("web", {"app": "web"}, 1), 80),
    ),
    "a network policy lets nobody in": (
        "NetworkPolicy closed",
        workload("web", WORKS),
        service("web", {"app": "web"}, 1),
        other("NetworkPolicy", "closed", spec=NO_LABELS | {"policyTypes": ["Ingress"]}),
    ),
    "a network policy lets only pods in that there are not": (
        "NetworkPolicy friends",
        workload("web", WORKS),
        service("web", {"app": "web"}, 1),
        other(
            "NetworkPolicy",
            "friends",
            spec=NO_LABELS
            | {"ingress": [{"from": [{"podSelector": {"matchLabels": {"access": "true"}}}]}]},
        ),
    ),
    "a network policy was made, and a program ends": (
        "NetworkPolicy closed",
        old(workload("api", ends(), kind="StatefulSet")),
        other("NetworkPolicy", "closed", spec=NO_LABELS | {"policyTypes": ["Egress"]}),
    ),
    "nobody says why pods are not made, and what connects them ends": (
        "DaemonSet bridge",
        workload("names", waits()),
        workload("bridge", ends(), kind="DaemonSet"),
    ),
    "an operator ends, and what it looks after has not started": (
        "Deployment operator",
        workload("rows", kind="StatefulSet"),
        workload("operator", ends()),
    ),
    "a job that sets the store up fails": (
        "Job tables",
        workload("api", pod(container("PodInitializing"), first=container(ready=False))),
        workload("tables", pod(container(ended=(1, "Error"))), kind="Job"),
    ),
    "a machine came back, and nobody has started its pods again": (
        "Node node-a",
        *(workload(name, pod(container(ended=(255, "Error")))) for name in ("api", "rows", "web")),
    ),
    "one program was killed once and works, another does not": (
        "Deployment api",
        workload("rows", pod(container(restarts=1, last=(137, "OOMKilled")))),
        workload("api", ends()),
    ),
    "settings were changed, and only new pods have read them": (
        "ConfigMap rules",
        workload("api", ends(volumes=(SETTINGS,)), old=(WORKS,)),
        old(other("ConfigMap", "rules"), MADE),
    ),
    "a Service waits for its address": (
        "Service web",
        workload("web", WORKS),
        other(
            "Service",
            "web",
            spec={"type": "LoadBalancer", "selector": {"app": "web"}},
            status={"loadBalancer": {}},
        ),
    ),
    "a Service was changed, and nothing complains": (
        "Service web",
        workload("web", WORKS),
        old(service("web", {"app": "web"}, 1), LATER),
    ),
}
