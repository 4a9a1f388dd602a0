"""The entry service is the one that no other service calls, not the first in alphabetical order."""

import pytest

from engine.core.types import ServiceName
from engine.observe.fleet.entry_points import entry_services
from engine.observe.fleet.manifest import CallSpec, Manifest, ServiceSpec, Slo
from engine.observe.telemetry.adapters.synthetic_probe import entry_service


def _fleet(*calls: tuple[str, str]) -> Manifest:
    names = ("cron", "jobs", "mariadb", "php", "web")
    return Manifest(
        "site",
        Slo("customers", 990, 1_000, 5_000),
        tuple(ServiceSpec(ServiceName(it), "http", "1") for it in names),
        tuple(CallSpec(caller, ServiceName(callee)) for caller, callee in calls),
    )


def test_entry_services_have_no_callers_and_are_sorted_by_how_many_they_reach() -> None:
    assert entry_services("abcd", [("d", "b"), ("b", "a"), ("c", "a")]) == ("d", "c")
    assert entry_services("ab", []) == ("a", "b")


def test_a_site_that_calls_its_own_frontend_still_has_it_as_entry_service() -> None:
    assert entry_services(
        ["db", "php", "web"], [("web", "php"), ("php", "web"), ("php", "db")]
    ) == (
        "php",
        "web",
    )


@pytest.mark.parametrize(
    ("calls", "url", "entry"),
    [
        ([("web", "php"), ("php", "mariadb")], "", "web"),
        ([("web", "php"), ("customers", "php")], "", "php"),
        ([("web", "php"), ("customers", "php")], "http://localhost/shop", "web"),
        ([("web", "php"), ("php", "mariadb")], "https://shop.example.com/", "web"),
        ([], "http://127.0.0.1:80", "web"),
    ],
)
def test_a_failed_probe_is_attributed_to_the_service_that_listens_at_its_url(
    calls: list[tuple[str, str]], url: str, entry: str
) -> None:
    health = {"php": "tcp://127.0.0.1:9000", "web": "http://127.0.0.1:80/healthz"}

    assert entry_service(_fleet(*calls), url, health) == entry
