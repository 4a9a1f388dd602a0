"""Services and routes that lead to no pod, or to the wrong port."""

from tests.reported_clusters.objects import MADE, Thing, container, other, pod, service, workload
from tests.reported_clusters.origins import Collection
from tests.reported_clusters.parts.changes import DAY_BEFORE, changed, marked
from tests.reported_clusters.parts.pods import crashes, unready
from tests.reported_clusters.parts.workloads import equipped, from_object, healthy, ported

GATE = "balancer.example.com/target-health"


def sends_to_metrics(name: str, role: str, addresses: int) -> list[Thing]:
    """Return a Service that targets the metrics port."""
    found = service(name, {"app": "rows"} | ({"role": role} if role else {}), addresses)
    found[0]["spec"]["ports"] = [{"name": "rows", "port": 6379, "targetPort": 9121}]
    found[1]["subsets"][0]["ports"] = [{"name": "rows", "port": 9121}]
    return found


def with_metrics(on: str) -> Thing:
    ports = (6379, 9121)
    containers = [{"name": "app", "ports": [{"containerPort": port}]} for port in ports]
    return pod(container(), container()) | {
        "spec": {"nodeName": on, "volumes": [], "containers": containers}
    }


REPORTS = (
    Collection.FIRST.report(
        "kubernetes/kubernetes/issues/7341",
        "Service hardware",
        workload("hardware", pod(container()), pod(container()), kind="ReplicationController"),
        service("hardware", {"name": "hardware"}),
    ),
    Collection.FIRST.report(
        "kubernetes/kubernetes/issues/47711",
        "Service ingress-front",
        workload("ingress", pod(container()), pod(container()), kind="ReplicationController"),
        service("ingress-front", {"name": "ingress"}),
    ),
    Collection.FIRST.report(
        "coreos/torus/pull/214",
        "Service rows",
        workload("rows", pod(container())),
        service("rows", {"app": "database"}),
    ),
    Collection.FIRST.report(
        "icicimov/kubernetes-bitwarden_rs/issues/3",
        "Service vault",
        workload("vault", pod(container())),
        service("vault", {"app": "vault", "component": "vault"}),
    ),
    Collection.LATER.report(
        "sequinstream/sequin/issues/2155",
        ("Service changes-metrics", "Deployment changes"),
        marked(workload("changes", crashes()), creationTimestamp=DAY_BEFORE),
        service("changes-metrics", {"app": "changes"}),
    ),
    Collection.LATER.report(
        "helm/charts/issues/21508",
        ("Service gate", "Service gate-default"),
        workload("gate", pod(container()), labels={"app": "gate", "part": "controller"}),
        workload("gate-default", pod(container()), labels={"app": "gate", "part": "default"}),
        service("gate", {"app": "gate", "component": "controller"}),
        service("gate-default", {"app": "gate", "component": "default"}),
    ),
    Collection.LATER.report(
        "amaizfinance/redis-operator/issues/2",
        ("Service rows", "Service rows-master"),
        workload(
            "rows",
            *(with_metrics(f"node-{letter}") for letter in "abc"),
            kind="StatefulSet",
        ),
        sends_to_metrics("rows", "", 3),
        sends_to_metrics("rows-master", "master", 1),
    ),
    Collection.LATER.report(
        "kubernetes/ingress-nginx/issues/3834",
        "Ingress maps",
        workload("gate", pod(container())),
        workload("books", pod(container())),
        workload("maps", pod(container())),
        service("gate", {"app": "gate"}, 1),
        service("books", {"app": "books"}, 1),
        service("maps", {"app": "maps"}, 1),
        other("Secret", "books-tls"),
        other("Secret", "maps-tls"),
        other("Ingress", "books", spec={"tls": [{"secretName": "books-tls"}]}),
        changed("Ingress", "maps", spec={"tls": [{"secretName": "map-tls"}]}),
    ),
    Collection.NEWEST.report(
        "rancher/rancher/issues/16052",
        ("Deployment articles", "Service articles-entry"),
        workload(
            "articles", pod(container()), labels={"workloadselector": "deployment-shop-articles"}
        ),
        service("articles-entry", {"workloadID_articles-entry": "true"}),
        other(
            "Ingress",
            "articles",
            spec={"rules": [{"http": {"paths": [{"backend": {"serviceName": "articles-entry"}}]}}]},
        ),
    ),
    Collection.WORKDAY_KNOWN.report(
        "bakdata/streams-bootstrap/pull/180",
        "Service producer",
        workload("producer", pod(container()), labels={"app": "producer", "release": "orders"}),
        service("producer", {"app": "producer", "chart": "producer-2.8.0"}),
    ),
    Collection.WORKDAY_KNOWN.report(
        "mittwald/kube-httpcache/issues/36",
        ("StatefulSet cache", "Service cache"),
        workload(
            "cache",
            unready(
                1,
                "Readiness probe failed: Get http://10.0.0.9:9102/: dial tcp 10.0.0.9:9102: connect: connection refused",
            ),
            kind="StatefulSet",
        ),
        service("cache", {"app": "cache"}),
        workload("site", pod(container())),
        service("site", {"app": "site"}, 1),
    ),
    Collection.WORKDAY_KNOWN.report(
        "chr1sd/home-ops/issues/4",
        "HTTPRoute papers",
        workload("papers", pod(container())),
        ported("papers", 8080, 1),
        other(
            "HTTPRoute",
            "papers",
            spec={"rules": [{"backendRefs": [{"kind": "Service", "name": "papers", "port": 80}]}]},
        ),
    ),
    Collection.MORNINGS.report(
        "mittwald/kube-httpcache/issues/222",
        ("StatefulSet cache", "Service cache"),
        equipped(
            workload(
                "cache",
                pod(
                    container(),
                    status={
                        "conditions": [
                            {"type": "PodScheduled", "status": "True"},
                            {"type": "ContainersReady", "status": "True"},
                            {
                                "type": "Ready",
                                "status": "False",
                                "reason": "ReadinessGatesNotReady",
                                "message": f'corresponding condition of pod readiness gate "{GATE}" does not exist.',
                                "lastTransitionTime": MADE,
                            },
                        ]
                    },
                ),
                kind="StatefulSet",
                replicas=2,
            ),
            runs={"args": ["-frontend-watch", "-frontend-service=cache", "-backend-service=site"]},
            readinessGates=[{"conditionType": GATE}],
            serviceAccountName="cache",
            volumes=[from_object("ConfigMap", "cache"), from_object("Secret", "cache")],
        ),
        service("cache", {"app": "cache"}),
        other("ConfigMap", "cache"),
        other("Secret", "cache"),
        other("ServiceAccount", "cache"),
        healthy("site"),
        service("site", {"app": "site"}, 1),
    ),
)
