"""The incident of a failing job hides no later problem of its machine."""

from engine.observe.checks.host.disks import FILLING as DISK_FILLING
from engine.observe.checks.model import CheckedObject
from engine.observe.checks.work import JOB_FAILED, JOB_OUTPUT
from engine.outputs.summary.builder import build_summary
from engine.outputs.summary.formatting import headline
from engine.outputs.summary.impact import ImpactTracker
from engine.reports.incidents.views.current_failures import current_failures
from engine.reports.incidents.views.summaries import open_incident_summary
from engine.stream.state import Health, LinkRow, ScreenState
from tests.unit.agents.checked_site import CHECKS, FILLING, Site
from tests.unit.agents.test_host_fixes import LOGS, VAR


def site_with_failing_backup():
    site = Site(checks=CHECKS | {it.id: it for it in (JOB_FAILED, JOB_OUTPUT)})
    site.find(JOB_OUTPUT, object=CheckedObject("job", "backup"))
    site.run(200, step_s=2)
    return site


def test_a_second_job_is_a_new_failure_and_keeps_the_incident_open():
    site = site_with_failing_backup()
    opened_ms = site.now_ms - 199_000
    site.find(JOB_FAILED, object=CheckedObject("job", "invoices"))
    site.run(20)
    (incident,) = site.incidents
    summary = build_summary(incident, site.state_machine)
    failures = current_failures(
        incident, site.state_machine, site.windows[0], summary, opened_ms, site.now_ms, None
    )
    assert [it.text for it in failures] == ["the job invoices is failing"]
    assert failures[0].statement == summary.findings[1].statement
    assert [it.object.name for it in summary.findings] == ["backup", "invoices"]
    assert "unknown" not in headline(summary)
    assert "invoices" in headline(summary)
    assert (summary.severity, site.actions) == (3, [])

    del site.findings[JOB_OUTPUT.id]
    site.run(120, step_s=2)
    assert not incident.status.is_closed
    site.heal()
    site.run(120, step_s=2)
    assert not site.state_machine.open_incidents


def test_a_disk_that_fills_later_still_gets_its_fix():
    site = site_with_failing_backup()
    site.find(FILLING, object=VAR, cleanups=(LOGS,))
    site.run(90)
    assert {it.category for it in site.actions} == {LOGS.category}


def test_a_second_filling_disk_is_a_new_failure_of_its_machine():
    site = Site(checks=CHECKS | {DISK_FILLING.id: DISK_FILLING})
    site.find(DISK_FILLING, object=CheckedObject("mount", "/var/cache"))
    site.run(60, step_s=2)
    site.findings["first"] = site.findings[DISK_FILLING.id]
    site.find(DISK_FILLING, object=CheckedObject("mount", "/var/spool"))
    site.run(20)
    (incident,) = site.incidents
    summary, opened_ms = build_summary(incident, site.state_machine), site.now_ms - 80_000
    (failure,) = current_failures(
        incident, site.state_machine, site.windows[0], summary, opened_ms, site.now_ms, None
    )
    assert failure.is_confirmed
    assert ("/var/cache" in headline(summary), "/var/spool" in failure.statement) == (True, True)


def test_an_outage_gets_its_own_incident_and_is_no_impact_of_the_job():
    site, tracker = site_with_failing_backup(), ImpactTracker()
    (job,) = site.incidents
    site.fail_users()
    for second in range(20):
        probe = LinkRow("users", "proxy", 1.0, 1.0, 0.0, health=Health.BROKEN, since_ms=site.now_ms)
        state = ScreenState(at_ms=site.now_ms + 1_000 * second, links={"users>proxy": probe})
        tracker.see(state, [job.key])
    site.run(40, step_s=2)
    assert len(site.state_machine.open_incidents) == 2
    site.probe_failure = ""
    site.run(160, step_s=4)
    assert list(site.state_machine.open_incidents) == [job]

    summary = open_incident_summary(
        job, site.state_machine, site.windows[0], {}, tracker, site.now_ms
    )

    assert not summary.user_impact.subject
    assert "request" not in headline(summary)
