"""Workloads that fail because of another object, each paired with a case of their own fault."""

from typing import Any

from tests.reported_clusters.objects import (
    MADE,
    Thing,
    claim,
    container,
    make_event,
    other,
    pod,
    service,
    workload,
)
from tests.reported_clusters.parts.admission import refused, webhook
from tests.reported_clusters.parts.changes import DAY_BEFORE, aged, renewed, since
from tests.reported_clusters.parts.pods import crashes, starting
from tests.reported_clusters.parts.workloads import placed

HOUR_BEFORE = "2026-12-20T06:00:00Z"
WORKS = pod(container())
WAITS = starting(container(ready=False) | {"name": "wait"})
NOT_READY = pod(
    container(ready=False), events=(make_event("Unhealthy", "Readiness probe failed", 9),)
)
KILLED = pod(
    container("CrashLoopBackOff", "back-off", restarts=9, last=(137, "Error")),
    events=(
        make_event("Unhealthy", "Startup probe failed: HTTP probe failed with statuscode: 503", 9),
    ),
)
DENIED = 'admission webhook "gate.example.com" denied the request: no gate is set up for shop'
UNTRUSTED = (
    'Internal error occurred: failed calling webhook "gate.example.com": Post "https://gate.shop.svc:443/": '
    "x509: certificate signed by unknown authority"
)
EXPIRED = UNTRUSTED.replace("signed by unknown authority", "has expired or is not yet valid")
GATE = (
    *workload("gate", WORKS),
    *service("gate", {"app": "gate"}, 1),
    *webhook("gate"),
)


def not_ready(kind: str, name: str, **spec: Any) -> list[Thing]:
    """Return a custom resource that reports that it is not ready."""
    return other(
        kind, name, spec=spec, status={"conditions": [{"type": "Ready", "status": "False"}]}
    )


def knows_gate(things: list[Thing]) -> list[Thing]:
    """Make the workload opt in to the webhook's injection."""
    for it in things:
        if "template" in it.get("spec", {}):
            it["spec"]["template"]["metadata"]["annotations"] = {"gate.example.com/inject": "true"}
    return things


def with_certificate(renewed_at: str) -> list[Thing]:
    """Return a webhook that started an hour ago, with a certificate renewed at ``renewed_at``."""
    tls = {"name": "tls", "secret": {"secretName": "gate-tls"}}
    runs = placed(workload("gate", WORKS), volumes=[tls])
    secret = renewed(other("Secret", "gate-tls"), "cert-manager", DAY_BEFORE, renewed_at)
    return [*since(runs, HOUR_BEFORE), *secret, *GATE[3:]]


def ingress(name: str, **spec: Any) -> list[Thing]:
    backend = {"service": {"name": "web", "port": {"number": 80}}}
    return other(
        "Ingress", name, spec={"rules": [{"http": {"paths": [{"backend": backend}]}}]} | spec
    )


LOGIN = [{"name": "app", "envFrom": [{"secretRef": {"name": "rows-app"}}]}]
LIMITS = (("large", "16Gi"), ("small", "4Gi"))
FAILURES = {
    "a webhook refuses what never asked for it": (
        "MutatingWebhookConfiguration gate",
        *(refused("orders", DENIED, 9), GATE),
    ),
    "a webhook refuses what has asked for it": (
        "Deployment orders",
        *(knows_gate(refused("orders", DENIED, 9)), GATE),
    ),
    "the authority of a webhook is not known": (
        "MutatingWebhookConfiguration gate",
        *(refused("orders", UNTRUSTED, 9), GATE),
    ),
    "a certificate was renewed, and nobody has read it": (
        "Deployment gate",
        *(refused("orders", EXPIRED, 9), with_certificate(MADE)),
    ),
    "a certificate was not renewed": (
        "Secret gate-tls",
        *(refused("orders", EXPIRED, 9), with_certificate(DAY_BEFORE)),
    ),
    "a Job has failed, and its pods are gone": (
        "Job tables",
        workload("orders", WAITS, old=(WORKS,)),
        workload(
            "tables", kind="Job", events=(make_event("DeadlineExceeded", "Job was active longer"),)
        ),
    ),
    "a Job has failed the day before": (
        "Ingress site",
        *(workload("web", WORKS), service("web", {"app": "web"}, 1)),
        ingress("site", defaultBackend={"service": {"name": "gone"}}),
        aged(workload("tables", pod(container(ended=(1, "Error"))), kind="Job")),
    ),
    "names are not resolved at times": (
        "Deployment coredns",
        workload("coredns", WORKS, pod(container(restarts=9, last=(137, "OOMKilled")))),
        *(workload(it, crashes(3)) for it in ("orders", "web", "bills")),
    ),
    "an operator's object of the same name suffers, too": (
        "Deployment rows-app",
        *(placed(workload("rows-app", crashes(8)), containers=LOGIN), other("Secret", "rows-app")),
        not_ready("RowsCluster", "rows"),
    ),
    "a release of another name is not ready because its program ends": (
        "Deployment orders",
        *(workload("orders", crashes(8)), not_ready("HelmRelease", "site")),
    ),
    "a release is not ready because its program ends": (
        "Deployment orders",
        *(workload("orders", crashes(8)), not_ready("HelmRelease", "orders")),
    ),
    "one of two limits is too low": (
        "LimitRange small",
        refused("orders", "maximum memory usage per Container is 4Gi, but limit is 8Gi", 9),
        *(
            other("LimitRange", name, spec={"limits": [{"max": {"memory": max_memory}}]})
            for name, max_memory in LIMITS
        ),
    ),
    "a Service that never found a pod is beside what ends": (
        "StatefulSet rows",
        *(aged(workload("rows", crashes(8), kind="StatefulSet")), service("old", {"app": "old"})),
    ),
    "what copies a store waits for it": (
        "StatefulSet rows-first",
        workload("rows-second", NOT_READY, kind="StatefulSet"),
        workload("rows-first", KILLED, kind="StatefulSet"),
        *(service(it, {"app": it}) for it in ("rows-second", "rows-first")),
    ),
    "a program takes long to read its data": (
        "StatefulSet search",
        placed(workload("search", KILLED, kind="StatefulSet"), volumes=[claim("data-search-0")]),
        *(
            aged(other("PersistentVolumeClaim", "data-search-0")),
            service("search", {"app": "search"}),
        ),
    ),
}
