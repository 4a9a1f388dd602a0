"""A cause that a walk has reproduced in the proxy explains only the sites whose requests met it."""

import pytest
from msgspec.structs import replace

from engine.consensus.state_machine import IncidentStatus
from engine.consensus.state_machine.cause_status import CauseStatus, incident_cause
from engine.observe.checks.model import CheckedObject
from engine.observe.checks.sites.catalogue import DENIED_PATH, SITE_DOWN
from engine.outputs.summary.builder import build_summary
from engine.outputs.summary.findings import failing_sites
from tests.unit.agents import test_site_outages
from tests.unit.agents.checked_site import CHECKS, DB, ERRORS, PROXY, WEB, WIKI
from tests.unit.agents.test_own_actions import stop
from tests.unit.agents.test_site_outages import fail

WALKED = {"chain": ("a hop",)}


@pytest.fixture
def server():
    return test_site_outages.server_with(CHECKS | {it.id: it for it in (SITE_DOWN, DENIED_PATH)})


def deny_file(server, *sites):
    path = CheckedObject("path", "/etc/proxy/users")
    server.find(DENIED_PATH, PROXY, object=path, affected=(WIKI,), cause_sites=sites, **WALKED)


def break_site(server, name, service=None, *cause_sites):
    fail(server, name, 500, service)
    server.findings[name] = replace(server.findings[name], cause_sites=cause_sites, **WALKED)


def break_logins(server):
    """Let the wiki's visitors fail in a log without host names, while its probe passes."""
    server.log_visits_to("")
    server.failing_per_s = 3
    server.find(ERRORS, PROXY, value=1_000, cause_sites=("wiki.test",), **WALKED)
    deny_file(server, "wiki.test")


def break_wiki(server):
    break_site(server, "wiki.test", PROXY, "wiki.test")
    deny_file(server, "wiki.test")


def break_database(server):
    stop(server, DB)
    break_site(server, "shop.test")


def causes(server):
    found = (incident_cause(server.state_machine, it) for it in server.incidents)
    return {it.service: it.status for it in found}


@pytest.mark.parametrize("delay_s", [0, 12])
@pytest.mark.parametrize("is_database_first", [True, False])
@pytest.mark.parametrize("break_proxy", [break_logins, break_wiki])
def test_a_stopped_database_and_an_unreadable_file_are_two_incidents(
    server, break_proxy, is_database_first, delay_s
):
    first, second = (break_database, break_proxy)[:: 1 if is_database_first else -1]
    first(server)
    server.run(delay_s, step_s=3)
    second(server)
    server.run(60, step_s=3)

    assert causes(server) == dict.fromkeys((DB, PROXY), CauseStatus.CONFIRMED)
    by_cause = {incident_cause(server.state_machine, it).service: it for it in server.incidents}
    sites = {
        name: failing_sites(build_summary(it, server.state_machine).findings)
        for name, it in by_cause.items()
    }
    assert by_cause[PROXY].subject == PROXY
    assert sites[DB] == ["shop.test"]
    assert "shop.test" not in sites[PROXY]

    server.restart(DB)
    del server.findings["shop.test"]
    server.run(90, step_s=3)
    assert [it.status.is_closed for it in (by_cause[DB], by_cause[PROXY])] == [True, False]
    assert len(server.incidents) == 2


def test_a_file_that_both_sites_need_is_one_incident(server):
    both = ("shop.test", "wiki.test")
    for name in both:
        break_site(server, name, None, *both)
    server.find(DENIED_PATH, PROXY, affected=(WEB, WIKI), cause_sites=both, **WALKED)
    server.run(45, step_s=3)

    assert causes(server) == {PROXY: CauseStatus.CONFIRMED}
    [incident] = server.incidents
    assert failing_sites(build_summary(incident, server.state_machine).findings) == sorted(both)


def test_failures_that_outlast_a_site_belong_to_the_site_that_a_walk_found_broken(server):
    break_database(server)
    break_logins(server)
    server.find(ERRORS, PROXY, value=1_000)
    server.run(45, step_s=3)
    server.restart(DB)
    del server.findings["shop.test"]
    server.run(90, step_s=3)

    found = [
        (incident_cause(server.state_machine, it).service, it.status) for it in server.incidents
    ]
    assert [(name, it.is_closed) for name, it in found] == [(DB, True), (PROXY, False)]


@pytest.mark.parametrize("has_helped", [True, False])
def test_a_manual_start_gets_time_to_show_its_effect(server, has_helped):
    break_database(server)
    server.run(45, step_s=3)
    assert server.incidents[0].status is IncidentStatus.AWAITING_APPROVAL
    server.restart(DB)
    server.find(DENIED_PATH, DB, affected=(WEB,))  # Nothing fixes this, so it would be escalated.
    statuses = set()
    for second in range(0, 90, 2):
        if second == 14 and has_helped:
            server.heal()
        server.run(2, step_s=2)
        statuses.add(server.incidents[0].status)

    assert server.incidents[0].status.is_closed is has_helped
    assert (IncidentStatus.ESCALATED in statuses) is not has_helped
