"""A warning explains an incident if a service logs the same cause, and evidence names its real source."""

from pathlib import Path

from engine.consensus.state_machine.cause_status import CauseStatus
from engine.observe.checks.model import CheckedObject, FindingSeverity
from engine.observe.checks.registry import CHECKS
from engine.reports.incidents.postmortem.wording import describe_reason
from engine.reports.incidents.views.warnings import active_warnings, cleared_ids, warning_rows
from tests.unit.agents.checked_site import REDIS
from tests.unit.agents.test_incident_endings import DENIED, OOM, fail, log
from tests.unit.incidents.views.findings_site import ShownSite

FULL = CHECKS["disk.full"]
ENOSPC = ("ENOSPC: no space left on device, write", "disk-full")


def fill(site: ShownSite, mount: str) -> None:
    site.find(
        FULL,
        severity=FindingSeverity.WARNING,
        object=CheckedObject("mount", mount),
        summary=f"The filesystem {mount} is full. Largest file: {mount}/export.tar",
    )
    site.findings[mount] = site.findings.pop(FULL.id)


def test_the_only_full_disk_is_confirmed_even_after_the_escalation(tmp_path: Path) -> None:
    site = ShownSite(tmp_path)
    log(site, ENOSPC, 8)
    assert site.cause.status is CauseStatus.SUSPECTED
    fill(site, "/srv/uploads")
    log(site, ENOSPC, 8)
    assert (len(site.incidents), site.cause.status) == (1, CauseStatus.CONFIRMED)
    assert "/srv/uploads/export.tar" in site.problem.title

    site.heal()
    site.run(15)
    assert [it.status.is_closed for it in site.incidents] == [True]
    view = (site.state_machine, site.windows[0])
    warnings = active_warnings(*view, {}, site.now_ms)
    assert warnings, "notifications still wait in case the warning returns"
    assert not warning_rows(warnings, cleared_ids(*view, site.now_ms))


def test_the_newer_of_two_full_disks_is_named_but_not_confirmed(tmp_path: Path) -> None:
    site = ShownSite(tmp_path)
    fill(site, "/mnt/backup")
    site.run(20)
    fill(site, "/srv/uploads")
    log(site, ENOSPC, 15)
    assert site.cause.status is CauseStatus.SUSPECTED
    assert "/srv/uploads" in repr(site.problem)
    assert not site.actions


def test_a_warning_does_not_explain_another_logged_cause(tmp_path: Path) -> None:
    site = ShownSite(tmp_path)
    fill(site, "/srv/uploads")
    fail(site, DENIED, 15)
    assert site.cause.status is CauseStatus.SUSPECTED
    assert "/srv/uploads" not in site.problem.title


def test_a_finding_is_cited_once_and_not_as_a_report_of_the_orchestrator(tmp_path: Path) -> None:
    site = ShownSite(tmp_path)
    site.find(CHECKS["redis.memory"], REDIS)
    fail(site, OOM, 10)
    assert site.cause.hypothesis is not None
    reasons = [describe_reason(it) for it in site.cause.hypothesis.evidence]
    assert [it for it in reasons if "check" in it or "orchestrator" in it] == [
        "the check redis.memory found the problem in redis"
    ]
