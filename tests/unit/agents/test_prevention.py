"""Five agents act on the forecasts of direct checks."""

import pytest

from engine.checks.datastores.connections import CONNECTION_LEAK
from engine.checks.host.disks import DELETED_LOG, FILLING
from engine.checks.host.leaks import LEAK
from engine.checks.registry import CHECKS
from engine.consensus.state_machine.state import OPERATOR_OWNED_STATUSES
from engine.core.types import RestartService, SignalKind
from engine.telemetry.samples import UsageObservation
from tests.unit.agents.checked_site import DB, PROXY, REDIS, WEB, Site


def site_with(check, service, affected=()):
    site = Site(checks=CHECKS)
    site.run(40, step_s=4)
    site.find(check, service, affected=affected)
    site.run(15)
    return site


@pytest.mark.parametrize(
    "found", [(LEAK, WEB), (DELETED_LOG, WEB), (CONNECTION_LEAK, REDIS, (WEB,))]
)
def test_the_leaking_service_is_restarted(found):
    (incident,) = site_with(*found).incidents
    (action,) = incident.attempts[0].certificate.plan.actions
    assert (type(action), action.service) == (RestartService, WEB)


@pytest.mark.parametrize("found", [(LEAK, DB), (FILLING, ""), (CHECKS["redis.memory"], REDIS)])
def test_a_forecast_without_a_safe_fix_is_escalated(found):
    site = site_with(*found)
    assert site.incidents[0].status in OPERATOR_OWNED_STATUSES
    assert not site.actions


@pytest.mark.parametrize(("ceiling", "opens"), [(0.7, False), (0.95, True)])
def test_the_agents_own_forecast_also_waits_for_growth_to_level_off(ceiling, opens):
    site = Site(checks=CHECKS)
    for at in range(-300, 300, 5):
        share = min(ceiling, 0.05 + max(0, at) / 350)
        for window in site.windows:
            window.add(UsageObservation(site.now_ms, WEB, SignalKind.FILES, share))
        site.run(5, step_s=5)
    assert bool(site.incidents) == opens


def test_leaks_that_become_urgent_together_are_all_fixed():
    site = Site(checks=CHECKS)
    site.run(40, step_s=4)
    site.find(DELETED_LOG, PROXY)
    site.find(LEAK, WEB)
    site.find(FILLING)
    site.run(25)
    assert len(site.incidents) == 3
    assert {it.service for it in site.actions} == {PROXY, WEB}


def test_a_forecast_does_not_absorb_a_later_problem_of_a_dependency():
    site = site_with(CHECKS["certificate.expiring"], PROXY)
    site.find(CHECKS["datastore.connections"], DB, affected=(WEB,))
    site.run(15)
    assert [it.subject for it in site.incidents] == [PROXY, DB]
