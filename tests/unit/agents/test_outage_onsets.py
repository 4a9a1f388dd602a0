"""An incident starts with its first failure, and is not blamed on a later one."""

import pytest

from engine.agents.diagnosis.scope import causes_of
from engine.outputs.summary.findings import findings_of
from engine.outputs.summary.impact import ImpactTracker
from engine.reports.incidents.views.summaries import open_incident_summary
from tests.unit.agents.checked_site import DB, WIKI, WORKER
from tests.unit.agents.test_site_outages import fail, server

__all__ = ["server"]


@pytest.mark.parametrize("delay_s", [48, 200])
@pytest.mark.parametrize("second", [DB, WORKER, WIKI])
def test_a_later_fault_does_not_become_the_cause_of_an_unexplained_outage(server, delay_s, second):
    server.probe_failure = "status 500"
    server.run(delay_s, step_s=4)
    if second == WIKI:
        fail(server, "wiki.test", 502)
    else:
        server.kill(second)
    server.run(40, step_s=2)

    assert [causes_of(it) for it in server.incidents] == [set(), {second}]
    assert [it.service for it in server.actions] == [second]
    assert server.incidents[0].key not in server.state_machine.causes


def test_a_crash_soon_after_the_first_failures_explains_them(server):
    server.probe_failure = "status 500"
    server.run(12)
    server.kill(DB)
    server.run(40, step_s=2)

    assert [causes_of(it) for it in server.incidents] == [{DB}]


@pytest.mark.parametrize("has_exited", [False, True])
def test_an_outage_that_the_main_probe_misses_is_dated_from_its_first_failure(server, has_exited):
    failed_ms, tracker = server.now_ms, ImpactTracker()
    if has_exited:
        server.kill(WIKI)
    else:
        fail(server, "wiki.test", 502)
    server.run(21)
    [incident] = server.incidents
    tracker.findings = {incident.key: findings_of(incident, server.state_machine)}

    opened = {incident.key: server.now_ms}
    open_incident_summary(
        incident, server.state_machine, server.windows[0], opened, tracker, server.now_ms
    )

    assert tracker.began[incident.key] == pytest.approx(failed_ms, abs=2_000)
