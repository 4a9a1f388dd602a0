"""Only successful requests end a failure in an access log, and an outage never becomes normal."""

from collections.abc import Callable

import pytest

from engine.observe.checks.traffic_readings import UNPROBED_ROUTES
from tests.unit.checks.traffic.test_detection import BROKEN_PAGE, Fault, Site, Visit, change

ROUTE = "GET /issues/:id"
PAGE_UNUSED = change(lambda it: it.path == "/issues/7", path="/")


def unrecovered_after(site: Site, seconds: int, fault: Fault | None = None) -> list[str]:
    for _ in range(seconds):
        site.second(fault)
    return [it.name for it in site.result.failed if it.name != UNPROBED_ROUTES]


@pytest.mark.parametrize("fault", [BROKEN_PAGE, change(status=504), change(ms=5_000)])
def test_successes_on_other_routes_do_not_end_a_failure(fault: Fault) -> None:
    site = Site().stays_quiet(180)
    assert unrecovered_after(site, 40, fault)
    assert unrecovered_after(site, 300, PAGE_UNUSED) == [ROUTE]
    assert site.second(PAGE_UNUSED) == []  # Nothing is known to fail now.
    assert unrecovered_after(site, 3) == []


def test_a_silent_log_shows_no_recovery_and_is_forgotten_in_the_end() -> None:
    site = Site().stays_quiet(60)
    site.finds(7, change(status=500))
    site.per_s = 0
    assert all(unrecovered_after(site, 1) for _ in range(610))
    assert unrecovered_after(site, 610) == []


def test_a_restart_does_not_hide_that_requests_have_not_recovered() -> None:
    site = Site().stays_quiet(60)
    site.finds(15, change(lambda it: it.path == "/issues/7", status=504))
    site.web_pids = (5_000_002,)
    assert unrecovered_after(site, 20, PAGE_UNUSED) == [ROUTE]


@pytest.mark.parametrize("is_broken", [lambda _: True, lambda it: it.path in ("/wiki", "/login")])
def test_an_outage_of_a_quiet_site_never_becomes_normal(is_broken: Callable[[Visit], bool]) -> None:
    site, fault = Site(0.04).stays_quiet(2_500), change(is_broken, status=500)
    assert unrecovered_after(site, 700, fault)
    for _ in range(2_000):
        assert all("normally 0 %" in it.summary for it in site.second(fault))
        assert site.result.failed
    assert unrecovered_after(site, 300) == []


@pytest.mark.parametrize(("server", "is_guess"), [("web1", False), ("other", True)])
def test_a_backend_that_the_log_does_not_name_is_a_guess(server: str, is_guess: bool) -> None:
    site = Site().stays_quiet(60)
    site.finds(7, change(status=502, server=server))
    failed = (it for it in site.result.failed if it.name != UNPROBED_ROUTES)
    assert {(it.service, it.is_guess) for it in failed} == {("web", is_guess)}
