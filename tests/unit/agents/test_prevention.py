"""Five agents act on the forecasts of direct checks."""

import pytest

from engine.consensus.state_machine import IncidentStatus
from engine.consensus.state_machine.state import OPERATOR_OWNED_STATUSES
from engine.core.types import RestartService, SignalKind
from engine.observe.checks.datastores.connections import CONNECTION_LEAK
from engine.observe.checks.datastores.freed_connections import FREED_CONNECTIONS
from engine.observe.checks.host.disks import DELETED_LOG, FILLING
from engine.observe.checks.host.leaks import LEAK
from engine.observe.checks.host.postponed import POSTPONED
from engine.observe.checks.model import FindingSeverity
from engine.observe.checks.registry import CHECKS
from engine.observe.telemetry.samples import UsageObservation
from engine.outputs.notify.engine_status import NotificationStage
from engine.reports.incidents.views.situation import open_problems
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


def restart_during_leak(site):
    site.harness.key = site.incidents[-1].key
    site.fixed.add(WEB)
    site.restart(WEB)
    site.harness.act()
    site.heal()
    site.find(POSTPONED, WEB, severity=FindingSeverity.WARNING)


def test_a_restart_resolves_a_leak_only_once_the_usage_has_levelled_off():
    site = site_with(LEAK, WEB)
    restart_during_leak(site)
    site.run(600, step_s=5)
    (incident,) = site.incidents
    (problem,), _ = open_problems(site.state_machine, site.windows[0], {}, {}, site.now_ms)
    assert (incident.status, problem.stage) == (IncidentStatus.ACTED, NotificationStage.FIXING)
    assert any("only postponed" in it.words for it in problem.facts)
    site.heal()
    site.run(20)
    assert incident.status is IncidentStatus.RECOVERED


def test_a_restart_does_not_resolve_a_leak_of_connections():
    site = site_with(CONNECTION_LEAK, REDIS, (WEB,))
    restart_during_leak(site)
    site.heal()
    site.find(FREED_CONNECTIONS, REDIS, affected=(WEB,), severity=FindingSeverity.WARNING)
    site.run(600, step_s=5)
    assert [it.status for it in site.incidents] == [IncidentStatus.ACTED]


def test_a_postponed_leak_that_becomes_urgent_again_gets_another_restart():
    site = site_with(LEAK, WEB)
    restart_during_leak(site)
    site.run(1_200, step_s=10)
    site.find(LEAK, WEB)
    site.run(90)
    assert len(site.incidents) == 1
    assert len(set(site.actions)) == 2


def test_a_failure_during_a_postponed_leak_reaches_a_person():
    site = site_with(LEAK, WEB)
    restart_during_leak(site)
    site.run(300, step_s=5)
    site.fail_users()
    site.failing_per_s = 10
    site.run(120, step_s=2)
    assert any(it.status in OPERATOR_OWNED_STATUSES for it in site.incidents)
