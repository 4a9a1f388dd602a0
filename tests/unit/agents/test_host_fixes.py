"""Five agents fix a filling disk and an expiring certificate, and reject plans for other targets."""

import pytest
from msgspec.structs import replace

from engine.agents.planning.fixes.certificates import CertificateRemedy
from engine.agents.planning.fixes.disks import DiskRemedy
from engine.agents.planning.fixes.remedy import IncidentView
from engine.consensus.state_machine import IncidentStatus
from engine.core.types import (
    AssessmentVerdict,
    ChangeKind,
    FreeDiskSpace,
    ObjectRef,
    RecoveryPrecededAction,
    ReloadService,
    RenewCertificate,
    RestartService,
)
from engine.observe.checks.fix_readings import CertificateFix, CertificateSource, Cleanup
from engine.observe.checks.host.disks import FILLING, FULL
from engine.observe.checks.model import CheckedObject, FindingSeverity
from engine.observe.checks.registry import CHECKS
from engine.observe.checks.synthetic.certificates import EXPIRED, EXPIRING
from engine.observe.telemetry.samples import LogObservation
from engine.outputs.summary.guarded_phrases import irreversibility_warning
from engine.reports.incidents.views.plan_warnings import specific_warnings
from tests.unit.agents.checked_site import DB, PROXY, WEB, Site
from tests.unit.agents.deployed_site import DeployedSite
from tests.unit.agents.test_incident_endings import log

LOGS = Cleanup(
    category="rotated-logs",
    listing=b"l" * 32,
    size_bytes=1 << 30,
    lines=("a.log.1",),
    is_expiring=True,
)
PACKAGES = Cleanup(category="package-cache", listing=b"p" * 32, size_bytes=1 << 28)
VAR = CheckedObject("mount", "/var")
PLANNED = (IncidentStatus.AWAITING_APPROVAL, IncidentStatus.CERTIFIED)
ON_DISK = CertificateFix(source=CertificateSource.DISK, served="aa", replacement="bb")
BY_CERTBOT = CertificateFix(source=CertificateSource.CERTBOT, served="aa")


def until_planned(site: Site) -> None:
    for _ in range(40):
        site.run(1)
        if site.incidents and site.incidents[-1].status in PLANNED:
            return
    raise AssertionError([(it.status, it.last_diagnosis) for it in site.incidents], site.actions)


def view_of(site: Site) -> IncidentView:
    return IncidentView(site.incidents[-1], site.state_machine, site.windows[0], None, site.now_ms)


@pytest.mark.parametrize("check", [FILLING, FULL])
@pytest.mark.parametrize("owner", [{}, {"service": DB}, {"affected": (WEB, DB)}])
def test_space_is_freed_before_any_request_fails(check, owner):
    site = Site(checks=CHECKS)
    site.find(check, object=VAR, cleanups=(PACKAGES, LOGS), **owner)
    until_planned(site)
    assert site.cause.finding.check == check.id
    assert [(type(it), it.mount.name, it.listing) for it in site.actions] == [
        (FreeDiskSpace, "/var", PACKAGES.listing),
        (FreeDiskSpace, "/var", LOGS.listing),
    ]


def test_a_full_disk_without_expendable_files_is_escalated_without_a_restart():
    site = Site(checks=CHECKS)
    site.find(FULL, DB, object=VAR)
    site.kill(DB)
    site.fail_users()
    site.run(60)
    assert not site.actions
    assert not site.incidents[-1].status.is_automatic


def test_a_plan_survives_when_the_filling_disk_becomes_full():
    site = Site(checks=CHECKS)
    site.find(FILLING, DB, object=VAR, cleanups=(LOGS,))
    until_planned(site)
    (action,) = site.actions
    site.heal()
    site.find(FULL, DB, object=VAR, cleanups=(LOGS,))
    site.run(5)
    assert not DiskRemedy().is_outdated(action, site.windows[0], site.now_ms)
    assert len(site.incidents) == 1
    site.find(FULL, DB, object=VAR, cleanups=(PACKAGES,))
    site.run(1)
    assert DiskRemedy().is_outdated(action, site.windows[0], site.now_ms)


def test_agents_reject_another_disk_listing_or_size():
    site = Site(checks=CHECKS)
    site.find(FULL, DB, object=VAR, cleanups=(LOGS,))
    other = CheckedObject("mount", "/srv")
    site.find(FILLING, object=other, cleanups=(PACKAGES,), severity=FindingSeverity.WARNING)
    until_planned(site)
    (right,), view = site.actions, view_of(site)
    wrong = [
        FreeDiskSpace(DB, ObjectRef("mount", "/srv"), "package-cache", PACKAGES.listing, 1 << 28),
        replace(right, mount=ObjectRef("mount", "/var", "node-2")),
        replace(right, listing=PACKAGES.listing),
        replace(right, max_bytes=1 << 40),
    ]
    hypothesis = site.incidents[-1].attempt.live.plan.hypothesis
    warning = " ".join(
        specific_warnings(site.incidents[-1].attempt.live.plan, site.windows[0], site.now_ms)
    )
    assert "cannot be undone" in irreversibility_warning(site.incidents[-1].attempt.live.plan)
    assert "a.log.1" in warning
    assert DiskRemedy().assess(right, hypothesis, view) is AssessmentVerdict.ACCEPT
    assert {DiskRemedy().assess(it, hypothesis, view) for it in wrong} == {AssessmentVerdict.REJECT}


def test_a_service_that_died_of_a_full_disk_is_restarted_only_once_there_is_space():
    site = Site(checks=CHECKS)
    site.find(FULL, DB, object=VAR, cleanups=(LOGS,))
    site.run(2)
    site.kill(DB)
    site.fail_users()
    line = LogObservation(site.now_ms, DB, "error", "No space left on device", 3, "disk-full")
    for window in site.windows:
        window.add(line)
    until_planned(site)
    assert [type(it) for it in site.actions] == [FreeDiskSpace]
    site.findings, site.harness.key = {}, site.incidents[-1].key
    site.harness.act()
    site.run(50, step_s=2)
    assert [(type(it), it.service) for it in site.actions[1:]] == [(RestartService, DB)]


@pytest.mark.parametrize("check", [EXPIRING, EXPIRED])
@pytest.mark.parametrize(
    ("fix", "expected"), [(ON_DISK, (ReloadService, "bb")), (BY_CERTBOT, (RenewCertificate, "aa"))]
)
def test_a_certificate_is_replaced_as_its_finding_allows(check, fix, expected):
    site = Site(checks=CHECKS)
    site.find(check, PROXY, certificate_fix=fix)
    until_planned(site)
    (action,), view = site.actions, view_of(site)
    assert (type(action), action.certificate) == expected
    hypothesis = site.incidents[-1].attempt.live.plan.hypothesis
    for wrong in (replace(action, certificate="cc"), replace(action, service=WEB)):
        assert CertificateRemedy().assess(wrong, hypothesis, view) is AssessmentVerdict.REJECT


def test_a_certificate_without_a_replacement_causes_no_action():
    site = Site(checks=CHECKS)
    site.find(EXPIRED, PROXY)
    site.run(60)
    assert not site.actions


def test_an_expiring_certificate_does_not_wait_for_the_verdict_on_its_change():
    site = DeployedSite()
    site._checks = CHECKS
    for window in site.windows:
        window.checks.definitions = CHECKS
    site.change(PROXY, ChangeKind.CERTIFICATE)
    site.run(2)
    site.find(EXPIRING, PROXY, certificate_fix=ON_DISK)
    site.run(12)
    assert [type(it) for it in site.actions] == [ReloadService]


NO_SPACE = ("OSError: [Errno <number>] No space left on device", "disk-full")


@pytest.mark.parametrize(
    ("line", "incidents"), [(NO_SPACE, 1), (("Access denied", "credential-refused"), 2)]
)
def test_a_service_that_logs_the_full_disk_of_an_open_incident_opens_no_other(line, incidents):
    site = Site(checks=CHECKS)
    site.find(FULL, PROXY, object=VAR, cleanups=(LOGS,))
    until_planned(site)
    log(site, line, 25)
    assert len(site.incidents) == incidents


def test_the_recovery_from_an_earlier_outage_does_not_take_the_credit_for_a_cleanup():
    site = Site(checks=CHECKS)
    site.fail_users()
    site.run(6)
    site.heal()
    site.run(30, step_s=2)
    site.find(FULL, PROXY, object=VAR, cleanups=(LOGS,))
    until_planned(site)
    incident = site.incidents[-1]
    site.harness.key = incident.key
    if incident.status is IncidentStatus.AWAITING_APPROVAL:
        site.harness.approve()
    site.run(3)
    site.harness.act()
    site.heal()
    site.run(12)
    assert site.incidents[-1].status is IncidentStatus.RECOVERED
    assert not any(isinstance(it, RecoveryPrecededAction) for it in site.submitted)
