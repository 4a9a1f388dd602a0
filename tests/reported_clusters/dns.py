"""DNS servers that loop or never become ready."""

from tests.reported_clusters.objects import (
    Thing,
    container,
    make_event,
    node,
    other,
    pod,
    service,
    workload,
)
from tests.reported_clusters.origins import Collection
from tests.reported_clusters.parts.changes import aged, changed
from tests.reported_clusters.parts.pods import crashes
from tests.reported_clusters.parts.storage import mounts
from tests.reported_clusters.parts.workloads import (
    acts_as,
    configured,
    from_object,
    healthy,
    placed,
    with_container_fields,
)

OLD_COREFILE = """.:53 {
    errors
    health
    kubernetes cluster.local in-addr.arpa ip6.arpa {
        pods insecure
        upstream
        fallthrough in-addr.arpa ip6.arpa
    }
    prometheus :9153
    proxy . /etc/resolv.conf
    cache 30
    loop
    reload
    loadbalance
}"""


def name_server(count: int, image: str) -> list[Thing]:
    """Return a DNS server whose pods run but are not ready."""
    refused = "Get http://10.0.0.7:8181/ready: dial tcp 10.0.0.7:8181: connect: connection refused"
    event = make_event("Unhealthy", f"Readiness probe failed: {refused}", count)
    made = (pod(container(ready=False), node=on, events=(event,)) for on in ("node-a", "node-b"))
    ready = {"httpGet": {"path": "/ready", "port": 8181}}
    alive = {"httpGet": {"path": "/health", "port": 8080}}
    found = placed(
        workload("names", *made),
        containers=[
            {"name": "app", "image": image, "readinessProbe": ready, "livenessProbe": alive}
        ],
        volumes=[from_object("ConfigMap", "names")],
    )
    return found + service("names", {"app": "names"})


def corefile(forward: str, hosts: str = "") -> str:
    """Return a CoreDNS configuration. With ``loop``, the server exits if it forwards to itself."""
    return f""".:53 {{
    errors
    health
    ready
    kubernetes cluster.local in-addr.arpa ip6.arpa {{
        pods insecure
        fallthrough in-addr.arpa ip6.arpa
    }}
    {hosts}
    prometheus :9153
    forward . {forward}
    cache 30
    loop
    reload
    loadbalance
}}"""


def name_servers(count: int, restarts: int, corefile: str) -> list[Thing]:
    pods = (crashes(restarts) for _ in range(count))
    made = mounts(acts_as(workload("names", *pods), "names"), "ConfigMap names")
    return configured(made, "names", Corefile=corefile) + service("names", {"app": "names"})


REPORTS = (
    Collection.NIGHTSHIFT_JUDGES.report(
        "cloudnativer/kube-install/issues/47",
        ("Node node-a", "ConfigMap names"),
        workload("names", crashes(6)),
        other(
            "ConfigMap",
            "names",
            data={"Corefile": ".:53 { errors loop forward . /etc/resolv.conf }"},
        ),
        service("names", {"app": "names"}),
        node("node-a"),
    ),
    Collection.NIGHTSHIFT_JUDGES.report(
        "traefik/mesh/issues/685",
        "ConfigMap names",
        workload("names", crashes(5)),
        changed(
            "ConfigMap",
            "names",
            data={
                "Corefile": ".:53 { kubernetes cluster.local { pods insecure } }\n"
                "mesh:53 { kubernetes cluster.local { pods insecure upstream } }"
            },
        ),
        service("names", {"app": "names"}),
        workload("mesh", pod(container())),
    ),
    Collection.AFTERNOONS.report(
        "coredns/coredns/issues/3387",
        "Deployment names",
        aged(name_server(3, "names:1.5.0")),
        changed(
            "ConfigMap",
            "names",
            data={
                "Corefile": ".:53 { errors health ready kubernetes cluster.local { pods insecure } "
                "prometheus :9153 forward . /etc/resolv.conf { prefer_udp } cache 30 loop reload }"
            },
        ),
    ),
    Collection.AFTERNOONS.report(
        "coredns/deployment/issues/215",
        "ConfigMap names",
        workload(
            "names", *(crashes(5, volumes=(from_object("ConfigMap", "names"),)) for _ in range(2))
        ),
        other(
            "ConfigMap",
            "names",
            data={
                "Corefile": ".:53 { errors . { hosts /etc/hosts } kubernetes cluster.local { pods insecure upstream } "
                "prometheus :9153 forward . /etc/resolv.conf cache 30 loop reload loadbalance }"
            },
        ),
        service("names", {"app": "names"}),
    ),
    Collection.WEEKENDS.report(
        "k3s-io/k3s/issues/8159",
        "ConfigMap names",
        name_servers(
            1,
            1,
            corefile(
                "/etc/resolv.conf", "hosts /etc/coredns/NodeHosts {\n  ttl 60\n  reload 15s\n}"
            ),
        ),
        node("node-a"),
    ),
    Collection.WEEKENDS.report(
        "coredns/coredns/issues/6586",
        ("ConfigMap names", "Node node-a"),
        name_servers(2, 6, corefile("/etc/resolv.conf {\n  max_concurrent 1000\n}")),
        healthy("bridge", "proxy", kind="DaemonSet"),
        node("node-a"),
    ),
    Collection.WINTER.report(
        "easzlab/kubeasz/issues/355",
        ("ConfigMap names", "Node node-a"),
        name_servers(1, 700, OLD_COREFILE),
        node("node-a"),
    ),
    Collection.WINTER.report(
        "kubernetes/kubernetes/issues/125226",
        ("Deployment names", "Node node-a"),
        with_container_fields(
            name_servers(2, 1, corefile("/etc/resolv.conf {\n  max_concurrent 1000\n}")),
            securityContext={
                "allowPrivilegeEscalation": False,
                "capabilities": {"add": ["NET_BIND_SERVICE"], "drop": ["ALL"]},
                "readOnlyRootFilesystem": True,
            },
        ),
        healthy("bridge", "proxy", kind="DaemonSet", pods=2),
        node("node-a"),
        node("node-b"),
    ),
)
