"""Discovery of calls in a cluster whose workloads refer to each other by Service address."""

from typing import Any

import pytest

from engine.integrations.kubernetes.inventory import services
from engine.integrations.kubernetes.settings import texts_in
from engine.observe.platforms.discovered import ExposedAddress, ExposureKind
from tests.unit.remediation.orchestrators.test_cluster_discovery import (
    CONTEXT,
    called,
    config_map,
    workload,
)


def service(name: str, namespace: str = "data", **spec: Any) -> Any:
    """Return a Service that selects the workload of the same name."""
    balancers = [{"ip": it} for it in spec.pop("balancers", ())]
    return {
        "kind": "Service",
        "metadata": {"name": f"{name}-svc", "namespace": namespace},
        "spec": {"selector": {"app": name}, "ports": [{"port": 8080}], **spec},
        "status": {"loadBalancer": {"ingress": balancers}},
    }


def labelled(name: str, namespace: str = "data") -> Any:
    found = workload(name, namespace=namespace)
    found["spec"]["template"]["metadata"] = {"labels": {"app": name}}
    return found


def orders_workload(**container: Any) -> Any:
    return workload("orders", containers=[container])


def variable(value: str) -> dict[str, Any]:
    return {"env": [{"name": "STOCK", "value": value}]}


STOCK = service(
    "stock",
    type="LoadBalancer",
    clusterIP="10.0.0.12",
    clusterIPs=["10.0.0.12", "fd00::c"],
    ports=[{"port": 8080, "nodePort": 30080}],
    balancers=["203.0.113.7"],
    externalIPs=["198.51.100.4"],
)


@pytest.mark.parametrize(
    "container",
    [
        variable("http://10.0.0.12:8080"),
        variable("10.0.0.12"),
        variable("http://[fd00::c]:8080/"),
        variable("fd00::c"),
        variable("http://203.0.113.7:8080/v1"),
        variable("198.51.100.4:8080"),
        variable("http://192.168.1.5:30080"),
        variable("http://node-1:30080"),
        {"args": ["--upstream", "http://10.0.0.12:8080"]},
        {"args": ["--upstream=http://10.0.0.12:8080"]},
        {"command": ["sh", "-c", "exec serve --upstream http://10.0.0.12:8080 --quiet"]},
        {"envFrom": [{"configMapRef": {"name": "m"}}]},
        {"env": [{"name": "S", "valueFrom": {"configMapKeyRef": {"name": "m", "key": "URL"}}}]},
        {
            "env": [{"name": "NODE", "valueFrom": {"fieldRef": {"fieldPath": "status.hostIP"}}}],
            "args": ["--upstream=http://$(NODE):30080"],
        },
    ],
)
def test_a_call_is_known_by_any_address_of_a_service(container: dict[str, Any]) -> None:
    maps = [config_map("m", URL="http://10.0.0.12:8080/")]
    items = orders_workload(**container), labelled("stock")

    assert called(*items, maps=maps) == set()
    assert called(*items, STOCK, maps=maps) == {("orders", "stock")}


@pytest.mark.parametrize(
    "value",
    ["10.0.0.1", "http://10.0.0.120:8080", "127.0.0.1:30080", "0.0.0.0:30080", "80:30080", "30080"],
)
def test_an_address_that_belongs_to_no_service_is_not_a_call(value: str) -> None:
    assert called(orders_workload(**variable(value)), labelled("stock"), STOCK) == set()


def test_services_that_share_an_address_are_distinguished_by_port() -> None:
    stock = service("stock", clusterIP="None", balancers=["203.0.113.7"])
    prices = service("prices", ports=[{"port": 9000}], balancers=["203.0.113.7"])
    both = labelled("stock"), labelled("prices"), stock, prices

    assert called(orders_workload(**variable("http://203.0.113.7:9000")), *both) == {
        ("orders", "prices")
    }


def test_variable_references_are_expanded_up_to_a_size_limit() -> None:
    def env(*values: str) -> dict[str, Any]:
        return {"env": [{"name": f"V{at}", "value": it} for at, it in enumerate(values)]}

    there = orders_workload(**env("data", "http://stock.$(V0).svc:8080"))
    assert called(there, labelled("stock")) == {("orders", "stock")}
    grown = {"containers": [env("x" * 200, *(f"$(V{it})" * 9 for it in range(4)))]}
    assert sum(map(len, texts_in(grown, "shop", {}))) < 4_000


def test_a_node_port_is_an_entry_point_for_users() -> None:
    web = service("stock", type="NodePort", ports=[{"port": 443, "nodePort": 30443}])
    addresses = [
        {"type": "InternalIP", "address": "10.1.0.1"},
        {"type": "Hostname", "address": "n"},
    ]
    node = {"kind": "Node", "metadata": {"name": "n"}, "status": {"addresses": addresses}}
    internal_url = "https://stock-svc.data.svc/"

    def exposed(*items: Any) -> list[ExposedAddress]:
        (found,) = services({"items": [labelled("stock"), *items]}, CONTEXT)
        return [*found.addresses]

    inside = ExposedAddress(internal_url, ExposureKind.CLUSTER_INTERNAL)
    assert exposed(web, node) == [
        ExposedAddress("https://10.1.0.1:30443/", ExposureKind.NODE),
        inside,
    ]
    assert exposed(web) == [ExposedAddress(internal_url, ExposureKind.NODE), inside]
    # A load balancer also has node ports, in addition to its own address.
    assert exposed(STOCK, node)[0] == ExposedAddress(
        "http://203.0.113.7:8080/", ExposureKind.BALANCER
    )
    assert ExposureKind.NODE not in [it.exposure for it in exposed(STOCK, node)]
