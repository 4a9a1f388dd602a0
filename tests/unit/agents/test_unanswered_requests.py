"""Which failures in an access log lead to a restart: a deadlock does, but a broken start or route does not."""

import pytest

from engine.core.types import RestartService
from engine.observe.checks.registry import CHECKS
from engine.observe.checks.traffic.findings import ROUTE_ERRORS, SITE_ERRORS
from tests.unit.agents.checked_site import WEB, Site


@pytest.mark.parametrize(
    ("working_s", "status", "is_restarted"),
    [(20, 502, True), (20, 500, False), (0, 502, False)],
    ids=["deadlock", "own errors", "never worked"],
)
def test_only_a_process_that_worked_and_stopped_answering_is_restarted(
    working_s, status, is_restarted
):
    site = Site(checks=CHECKS)
    site.restart(WEB)
    site.run(working_s)
    site.failing_per_s, site.failure_status = 7, status
    site.find(SITE_ERRORS, WEB, limit=9)

    site.run(120, step_s=2)

    assert site.incidents
    assert any(isinstance(it, RestartService) for it in site.actions) is is_restarted


@pytest.mark.parametrize(("status", "is_restarted"), [(500, False), (504, True)])
def test_a_service_is_not_restarted_for_its_own_errors_on_one_route(status, is_restarted):
    site = Site(checks=CHECKS)
    site.failing_per_s, site.failure_status = 1, status
    site.find(ROUTE_ERRORS, WEB, limit=9)

    site.run(120, step_s=2)

    assert site.incidents
    assert any(isinstance(it, RestartService) for it in site.actions) is is_restarted
