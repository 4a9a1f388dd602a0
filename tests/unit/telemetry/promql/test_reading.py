"""The naming of services and the choice of queries, from the label sets of usual setups."""

import pytest

from engine.observe.telemetry.promql.inventory import Inventory
from engine.observe.telemetry.promql.naming import ServiceNamer
from engine.observe.telemetry.promql.reading import ServerReading
from engine.observe.telemetry.promql.releases import releases_in
from engine.observe.telemetry.promql.syntax import LabelSyntax
from engine.observe.telemetry.service_names import ServiceNames

COUNTER = "http_requests_total"


def reading_of(rows, known=None, syntax=None):
    named = {name: [{"__name__": name, **it} for it in found] for name, found in rows.items()}
    inventory = Inventory(frozenset(rows), syntax or LabelSyntax(), named)
    return ServerReading(inventory, ServiceNamer(known and ServiceNames(known)))


@pytest.mark.parametrize(
    "labels",
    [
        lambda it: {"job": it},
        lambda it: {"job": "kubernetes-pods", "app": it},
        lambda it: {"job": "kubernetes-pods", "pod": f"{it}-7d9f6c5b8-x2x4z"},
        lambda it: {"job": "backend", "application": it},
        lambda it: {"app": "shop", "job": it},
        lambda it: {"job": "apps", "instance": f"{it}:8080"},
        lambda it: {"service": "otel-collector", "exported_job": f"shop/{it}"},
    ],
)
def test_the_label_that_distinguishes_services_names_them(labels):
    assert reading_of({COUNTER: [labels("cart"), labels("orders")]}).services == ("cart", "orders")


@pytest.mark.parametrize(
    ("metric", "labels"),
    [
        ("nginx_ingress_controller_requests", {"service": "ingress-nginx", "exported_service": "web-shop"}),
        ("traefik_service_requests_total", {"service": "prod-web-shop-80@kubernetes"}),
        ("traefik_service_requests_total", {"service": "prod-web-shop-0123456789abcdef0123@kubernetescrd"}),
        ("traefik_service_requests_total", {"service": "web-shop@docker"}),
        ("kong_http_requests_total", {"exported_service": "prod.web-shop.80"}),
        ("haproxy_backend_http_responses_total", {"proxy": "web-shop"}),
    ],
)  # fmt: skip
def test_a_proxys_requests_belong_to_its_backend(metric, labels):
    assert reading_of({metric: [{"code": "200", **labels}]}).entries == ("web-shop",)


def test_what_is_not_read_is_listed_with_its_reason():
    rows = {COUNTER: [{"job": "cart"}, {"job": "other", "code": "200"}]}

    left_out = dict(reading_of(rows, known=["cart"]).left_out)

    assert "settings have no service" in left_out["Requests of other"]
    assert "no status label" in left_out["Errors of cart"]


def test_dotted_names_are_spelled_as_the_server_needs_them():
    name = "http.server.request.duration_count"
    syntax = LabelSyntax({"service_name": '"service.name"'})

    reading = reading_of({name: [{"service_name": "cart"}]}, syntax=syntax)

    requests = next(it for it in reading.queries if it.metric == "requests")
    assert '"service.name")' in requests.promql
    assert f'{{__name__="{name}"}}' in requests.promql


@pytest.mark.parametrize(("new", "expected"), [("2", [("cart", "1", "2")]), ("1", [])])
def test_a_new_pod_is_a_release_only_with_a_new_tag(new, expected):
    namer = reading_of({COUNTER: [{"job": "cart"}]}).namer
    pod = {"pod": "cart-7d9f6c5b8-x2x4z", "container": "app"}
    samples = [
        ({**pod, "signal": "before", "image": "registry:5000/cart:1"}, 1.0),
        ({**pod, "signal": "new", "image": f"registry:5000/cart:{new}"}, 1.0),
    ]

    assert list(releases_in(samples, namer)) == expected
