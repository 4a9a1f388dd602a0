"""Service names match across spellings. A name that could mean two services matches neither."""

import pytest

from engine.core.types import ServiceName
from engine.observe.fleet.manifest import Manifest, ServiceSpec, Slo
from engine.observe.telemetry.ingest import Ingest, Sinks
from engine.observe.telemetry.records import LogRecord
from engine.observe.telemetry.samples import LogObservation, Observation
from engine.observe.telemetry.service_names import MAX_CACHED, ServiceNames

NAMES = ServiceNames(["order-service", "payments", "shop-tax", "shoptax", "10001"])


@pytest.mark.parametrize(
    ("text", "found"),
    [
        ("order-service", "order-service"),
        ("OrderService", "order-service"),
        ("order_service", "order-service"),
        ("Order.Service", "order-service"),
        ("order/sérvice", "order-service"),
        ("shoptax", "shoptax"),
        ("ShopTax", None),
        ("payment", None),
        ("", None),
        ("-", None),
    ],
)
def test_a_name_matches_regardless_of_case_and_separators(text: str, found: str | None) -> None:
    assert NAMES.match(text) == found


def test_an_alias_matches_only_if_it_is_unambiguous() -> None:
    called = [("api", ["bookings-api", "shop"]), ("web", ["API", "Shop", "\N{ROCKET}"])]
    names = ServiceNames(["api", "web"], called)

    assert [
        names.match(it) for it in ("BookingsApi", "api", "shop", "\N{ROCKET}", "SHOP", "-")
    ] == [
        *("api", "api", "api", "web"),
        *(None, None),
    ]
    assert str(names) == "api, web"


@pytest.mark.parametrize(
    ("host", "found"),
    [
        ("payments.shop.svc.cluster.local", "payments"),
        ("Payments", "payments"),
        ("api.payments.example.com", None),
        ("10.0.0.1", None),
        ("::1", None),
    ],
)
def test_a_host_is_the_service_of_its_first_label(host: str, found: str | None) -> None:
    assert NAMES.match_host(host) == found


@pytest.mark.parametrize(
    ("host", "is_own"),
    [
        *((it, True) for it in ("api", "api.shop", "api.prod.svc", "api.shop.svc.k8s.acme.com")),
        *((it, True) for it in ("api.shop_default", "api.service.consul", "api.lan", "API.local.")),
        *((it, True) for it in ("api.internal.acme.com", "api.cx1.eu-west-1.rds.amazonaws.com")),
        ("api.tail1f2e.ts.net", True),
        *((it, False) for it in ("api.stripe.com", "api.github.com.", "api.eu.mailgun.org")),
        *((it, False) for it in ("api.io", "api.com", "api.eu-west-1.amazonaws.com")),
    ],
)
def test_an_external_host_matches_no_service(host: str, is_own: bool) -> None:
    names = ServiceNames(["api", "login"])

    assert (names.match_host(host) == "api") is is_own
    assert (names.match_location(f"https://{host}:443/v1/api") == "api") is is_own
    assert names.match_location("api-0.stripe.com") is None
    assert names.match_location("api-0.api.com") is None


def test_a_domain_learned_from_one_service_applies_to_the_others() -> None:
    names = ServiceNames(["api", "orders", "stripe"], [("stripe", ["api.stripe.com"])])
    before = names.match_host("api.acme.com")
    names.note_host("orders.acme.com", "orders")
    names.note_host("orders.co.uk", "orders")

    assert (before, names.match_host("api.acme.com")) == (None, "api")
    assert names.match_host("api.eu.acme.com") == "api"
    assert names.match_host("api.co.uk") is None
    assert names.match_host("api.stripe.com") == "stripe"
    assert names.match_host("orders.stripe.com") is None, (
        "its own name is not how it is called there"
    )


def test_services_that_begin_with_their_domains_name_are_known_there() -> None:
    names = ServiceNames(["shop-api", "shop-web"])
    names.note_host("shop-web.shop.acme.com", "shop-web")

    assert names.match_host("shop-api.shop.acme.com") == "shop-api"


@pytest.mark.parametrize("site", ["www.acme.com", "acme.com", "acme.co.uk", "www.acme.co.uk"])
def test_hosts_in_the_user_facing_domain_match_services_of_the_fleet(site: str) -> None:
    names = ServiceNames(["api"])
    names.note_host(site)

    assert names.match_host(f"api.{site.removeprefix('www.')}") == "api"
    assert [names.match_host(it) for it in ("api.stripe.com", "api.other.co.uk")] == [None, None]


def test_an_ip_address_implies_no_domain() -> None:
    names = ServiceNames(["api"])
    for host in ("10.0.0.1", "::1", "", "localhost"):
        names.note_host(host)

    assert names.match_host("api.0.0.1") is None


@pytest.mark.parametrize(
    ("text", "found"),
    [
        ("payments-7d9f6c5b8-x2x4z", "payments"),
        ("payments-0", "payments"),
        ("payments-x2x4z", "payments"),
        ("order-service-28394820-abc12", "order-service"),
        ("order_service_1", "order-service"),
        ("payments-0.payments.shop.svc:9090", "payments"),
        ("https://payments:8080/order-service", "payments"),
        ("postgres://order-service@payments:5432/shop", "payments"),
        ("shop/payments", "payments"),
        ("payments/order-service", None),
        ("payments-redis-0", None),
        ("payments-proxy-7d9f6c5b8-x2x4z", None),
        ("payments-proxy", None),
        ("10.0.0.1:9090", None),
        ("", None),
    ],
)
def test_an_instance_name_or_address_matches_its_service(text: str, found: str | None) -> None:
    assert NAMES.match_location(text) == found


def test_a_large_fleet_is_named_by_its_first_services() -> None:
    assert str(ServiceNames(["a", "b"])) == "a, b"
    assert str(ServiceNames(f"s{n}" for n in range(10))).endswith("s7 and 2 more")


def test_many_spellings_are_forgotten_and_found_again() -> None:
    names = ServiceNames(["payments"])
    for number in range(3 * MAX_CACHED):
        assert names.match(f"other {number}") is None
    assert names.match("PAYMENTS") == "payments"


def test_telemetry_sent_under_an_alias_is_attributed_to_its_service() -> None:
    spec = ServiceSpec(ServiceName("api"), "http", "1", aliases=("bookings-api",))
    fleet = Manifest("shop", Slo("customers", 990, 1_000, 5_000), (spec,))
    seen: list[Observation] = []

    Ingest({}, fleet, Sinks(seen.append)).ingest([LogRecord(1.0, "Bookings.Api", "error", "no")], 1)

    assert [it.service for it in seen if isinstance(it, LogObservation)] == ["api"]
