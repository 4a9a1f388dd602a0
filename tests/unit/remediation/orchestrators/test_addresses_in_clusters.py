"""The addresses of a cluster's workloads: by Ingress, by load balancer, or cluster-internal only."""

from typing import Any

import pytest

from engine.integrations.kubernetes.inventory import services
from engine.observe.platforms.discovered import ExposureKind
from engine.observe.platforms.discovery_options import KubeContext

CONTEXT = KubeContext("prod", "shop", "k8s.example.com", "me")
Thing = dict[str, Any]


def deployment(name: str = "web", **container: Any) -> Thing:
    pod = {"containers": [{"image": name, **container}]}
    template = {"metadata": {"labels": {"app": name}}, "spec": pod}
    metadata = {"name": name, "namespace": "shop"}
    return {"kind": "Deployment", "metadata": metadata, "spec": {"template": template}}


def service(*ports: Thing, name: str = "web", balancer: str = "") -> Thing:
    spec = {"selector": {"app": name}, "ports": ports or ({"port": 80},)}
    status = {"loadBalancer": {"ingress": [{"ip": balancer}]} if balancer else {}}
    metadata = {"name": name, "namespace": "shop"}
    return {"kind": "Service", "metadata": metadata, "spec": spec, "status": status}


def ingress(host: str, *paths: str, to: str = "web", **more: Any) -> Thing:
    backend = {"service": {"name": to, "port": {"number": 80}}}
    rule = {"host": host, "http": {"paths": [{"path": it, "backend": backend} for it in paths]}}
    metadata = {"name": "i", "namespace": "shop"}
    status = {"loadBalancer": {"ingress": [{"ip": "192.0.2.1"}]}}
    return {
        "kind": "Ingress",
        "metadata": metadata,
        "spec": {"rules": [rule], **more},
        "status": status,
    }


def found(*items: Thing) -> list[tuple[str, ExposureKind, str]]:
    (it,) = services({"items": items}, CONTEXT)
    return [(address.url, address.exposure, address.host) for address in it.addresses]


INTERNAL_ADDRESS = ("http://web.shop.svc/", ExposureKind.CLUSTER_INTERNAL, "")


def test_an_ingress_comes_before_a_load_balancer_and_both_before_the_service() -> None:
    balanced = service(balancer="192.0.2.2")

    assert found(deployment(), balanced, ingress("shop.example", "/")) == [
        ("http://shop.example/", ExposureKind.INGRESS, ""),
        # The Ingress is also listed by IP address, for machines that cannot resolve its name.
        ("http://192.0.2.1/", ExposureKind.INGRESS, "shop.example"),
        ("http://192.0.2.2/", ExposureKind.BALANCER, ""),
        INTERNAL_ADDRESS,
    ]
    assert found(deployment(), service()) == [INTERNAL_ADDRESS]
    assert found(deployment()) == []


@pytest.mark.parametrize(
    ("route", "url"),
    [
        (ingress("shop.example", "/", tls=[{"hosts": ["shop.example"]}]), "https://shop.example/"),
        (ingress("shop.example", "/shop/cart", "/shop"), "http://shop.example/shop"),
        (ingress("shop.example", "/shop(/|$)(.*)"), "http://shop.example/shop"),
        (ingress("", defaultBackend={"service": {"name": "web"}}), "http://192.0.2.1/"),
        (ingress("*.example", "/"), INTERNAL_ADDRESS[0]),
        (ingress("shop.example", "/", to="other"), INTERNAL_ADDRESS[0]),
    ],
)
def test_an_ingress_gives_the_host_name_and_path(route: Thing, url: str) -> None:
    assert found(deployment(), service(), route)[0][0] == url


def test_the_path_of_a_kubernetes_probe_is_a_candidate_address() -> None:
    probed = deployment(
        ports=[{"name": "web", "containerPort": 3333}],
        readinessProbe={"httpGet": {"port": "web", "path": "/healthz"}},
    )
    front = service({"port": 9999, "targetPort": 3333})

    assert found(probed, front) == [
        ("http://web.shop.svc:9999/healthz", ExposureKind.CLUSTER_INTERNAL, "")
    ]
    urls = [it[0] for it in found(probed, front, ingress("api.example", "/"))]
    assert urls.index("http://api.example/") < urls.index("http://api.example/healthz")
    # A URL may contain a secret.
    secret = deployment(readinessProbe={"httpGet": {"port": 80, "path": "/well/8c1f02"}})
    assert found(secret, service()) == [INTERNAL_ADDRESS]


def test_a_port_declared_as_not_http_gives_no_address() -> None:
    ports = [{"port": 9090, "name": "http-metrics"}, {"port": 50051, "name": "grpc"}]

    assert found(deployment(), service(*ports, {"port": 5671})) == []
    assert found(deployment(), service({"port": 53, "protocol": "UDP"})) == []
    assert found(deployment(), service({"port": 7777, "name": "http"})) == [
        ("http://web.shop.svc:7777/", ExposureKind.CLUSTER_INTERNAL, "")
    ]


def test_jobs_have_no_addresses() -> None:
    spec = {"jobTemplate": {"spec": deployment()["spec"]}}
    nightly = {"kind": "CronJob", "metadata": {"name": "n", "namespace": "shop"}, "spec": spec}

    assert found(nightly, service()) == []
