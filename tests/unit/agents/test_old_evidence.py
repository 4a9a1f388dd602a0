"""Evidence from before a fix does not count against that fix."""

import pytest
from msgspec.structs import replace

from engine.agents.symptoms.finding_anomalies import finding_anomalies
from engine.agents.symptoms.traffic_suspects import traffic_suspects
from engine.consensus.state_machine import IncidentStatus
from engine.consensus.state_machine.fix_effect import FixEffect, fix_effect
from engine.integrations.redis.checks import MEMORY
from engine.observe.checks.traffic.findings import LATENCY, ROUTE_ERRORS, SITE_ERRORS
from engine.observe.checks.traffic_readings import FailedRequests
from tests.unit.agents.checked_site import CHECKS, ERRORS, REDIS, WEB, Site
from tests.unit.agents.test_incident_endings import OOM, log
from tests.unit.agents.test_manual_actions import execute_restart, run_until

WORKER_TIMEOUT = ("[<number>] WORKER TIMEOUT (pid:<number>)", "workers-used-up")


def first_effect(site: Site) -> FixEffect:
    incident = site.incidents[-1]
    return fix_effect(incident, incident.attempts[0], None)


@pytest.mark.parametrize(
    ("remains", "effect"),
    [("", FixEffect.HELPED), ("log", FixEffect.NO_RECOVERY), ("users", FixEffect.NO_RECOVERY)],
)
def test_a_line_that_the_old_process_logged_does_not_fail_a_restart(
    remains: str, effect: FixEffect
) -> None:
    site = Site()
    site.processes[WEB] = replace(site.processes[WEB], alive=False)
    site.fail_users()
    run_until(site, IncidentStatus.CERTIFIED, 60)
    log(site, WORKER_TIMEOUT, 1)
    site.run(2)
    execute_restart(site, WEB)
    if remains != "users":
        site.heal()
    if remains == "log":
        log(site, WORKER_TIMEOUT, 36)
    else:
        site.run(36 if remains else 66, step_s=2)
    assert first_effect(site) is effect


def test_errors_that_clients_log_until_they_have_reconnected_do_not_fail_a_restart() -> None:
    site = Site()
    site.processes[WEB] = replace(site.processes[WEB], alive=False)
    site.fail_users()
    run_until(site, IncidentStatus.CERTIFIED, 60)
    execute_restart(site, WEB)
    site.heal()
    log(site, WORKER_TIMEOUT, 8)
    site.run(80, step_s=2)
    assert first_effect(site) is FixEffect.HELPED


@pytest.mark.parametrize("failing_per_s", [0, 1])
def test_slow_requests_do_not_revive_the_errors_of_a_closed_incident(failing_per_s):
    site = Site()
    site.find(ERRORS, WEB, value=150, limit=9)
    closed_ms = site.now_ms
    site.slow_per_s, site.failing_per_s = 5, failing_per_s
    site.run(10)
    found = finding_anomalies(site.windows[0], site.state_machine.manifest, site.now_ms, closed_ms)
    assert bool(found) == bool(failing_per_s)


@pytest.mark.parametrize(("check", "permille"), [(ERRORS, 150), (ROUTE_ERRORS, 1_000)])
def test_the_leftovers_of_a_failure_do_not_replace_its_confirmed_cause(check, permille):
    site = Site(checks={**CHECKS, MEMORY.id: MEMORY, check.id: check})
    site.find(MEMORY, REDIS)
    site.failing_per_s = 2
    log(site, OOM, 10)
    site.find(check, WEB, value=permille, limit=9)
    site.failed = (FailedRequests(service=WEB, name="POST /login", status=500),)
    log(site, OOM, 4)
    site.failing_per_s = 0
    site.run(2)
    del site.findings[MEMORY.id]
    site.run(50)
    assert site.cause.service == REDIS
    assert not site.state_machine.follow_up_of(site.incidents[0].key).revised


@pytest.mark.parametrize(
    ("check", "permille", "requests_per_s", "is_suspect"),
    [
        (ROUTE_ERRORS, 150, 10, False),
        (SITE_ERRORS, 1_000, 10, False),
        (SITE_ERRORS, 150, 0, True),
        (ROUTE_ERRORS, 1_000, 10, True),
        (LATENCY, 600, 10, True),
    ],
    ids=["served route", "served site", "silent", "rare broken route", "slow within the SLO"],
)
def test_only_a_minute_of_successes_clears_a_suspect(check, permille, requests_per_s, is_suspect):
    site = Site(checks={check.id: check})
    site.find(check, WEB, value=permille, limit=9)
    site.failing_per_s = 2
    site.run(4)
    site.failing_per_s, site.requests_per_s = 0, requests_per_s
    site.run(64, step_s=4)
    assert (WEB in traffic_suspects(site.windows[0], site.now_ms)) is is_suspect
