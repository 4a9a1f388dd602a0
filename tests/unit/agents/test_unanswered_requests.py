"""Requests that fail soon after a start: a deadlock is restarted, but a broken start is not."""

import pytest

from engine.checks.registry import CHECKS
from engine.checks.traffic.findings import SITE_ERRORS
from engine.core.types import RestartService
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
