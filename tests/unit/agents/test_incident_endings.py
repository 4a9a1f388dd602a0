"""An incident ends with its confirmed cause, and a later failure gets its own diagnosis."""

import pytest

from engine.consensus.state_machine import IncidentStatus
from engine.consensus.state_machine.cause_status import CauseStatus
from engine.core.types import FaultKind, ServiceName
from engine.integrations.redis.checks import MEMORY
from engine.observe.checks.model import FindingSeverity
from engine.observe.telemetry.probe_failures import status_reason
from engine.observe.telemetry.samples import LogObservation
from tests.unit.agents import test_ingress_suspects as ingress
from tests.unit.agents.checked_site import CHECKS, PROXY, REDIS, WEB, WIKI, WORKER, Site

OOM = ("ReplyError: OOM command not allowed when used memory > <text>.", "memory-limit")
DENIED = ("Access denied for user <text>@<text> (using password: YES)", "credential-refused")
DISK_FULL = ("No space left on device", "disk-full")


def log(site: Site, line: tuple[str, str], seconds: int, service: ServiceName = WEB) -> None:
    """Let ``service`` log a line with a known cause twice in each second."""
    for _ in range(seconds):
        for window in site.windows:
            window.add(LogObservation(site.now_ms, service, "error", line[0], 2, line[1]))
        site.run(1)


def fail(site: Site, line: tuple[str, str], seconds: int) -> None:
    site.probe_failure, site.failing_per_s = status_reason(500), 7
    log(site, line, seconds)


def after_full_redis() -> Site:
    site = Site(checks={**CHECKS, MEMORY.id: MEMORY})
    site.find(MEMORY, REDIS)
    site.run(2)
    fail(site, OOM, 38)
    assert (len(site.incidents), site.cause.status) == (1, CauseStatus.CONFIRMED)
    site.heal()
    return site


@pytest.mark.parametrize("still_warns", [False, True])
def test_old_log_lines_do_not_keep_an_incident_open(*, still_warns: bool) -> None:
    site = after_full_redis()
    if still_warns:
        site.find(MEMORY, REDIS, severity=FindingSeverity.WARNING)
    site.run(15)
    assert [it.status.is_closed for it in site.incidents] == [True]
    site.run(60)
    assert len(site.incidents) == 1


@pytest.mark.parametrize("late_lines_s", [0, 6])
def test_a_failure_after_the_recovery_is_a_new_incident(late_lines_s: int) -> None:
    site = after_full_redis()
    log(site, OOM, late_lines_s)
    site.run(40 - late_lines_s)
    assert site.incidents[0].status.is_closed == (not late_lines_s)

    fail(site, DENIED, 30)
    assert [it.status.is_closed for it in site.incidents] == [True, False]
    assert site.cause[:3] == (CauseStatus.SUSPECTED, WEB, FaultKind.REFUSED)


def test_an_incident_stays_open_if_users_still_fail_after_its_finding_clears() -> None:
    site = after_full_redis()
    fail(site, OOM, 40)
    assert [it.status.is_closed for it in site.incidents] == [False]


def after_logged_cause() -> Site:
    """Return a site whose users are served again, while old log lines keep its incident open."""
    site = Site()
    fail(site, DENIED, 30)
    site.heal()
    site.run(30)
    assert (site.cause.service, site.incidents[0].status.is_closed) == (WEB, False)
    return site


def test_a_fault_of_another_service_gets_its_own_incident_and_cause() -> None:
    site = after_logged_cause()
    site.probe_failure = status_reason(500)
    log(site, DISK_FULL, 35, PROXY)
    assert [it.status.is_closed for it in site.incidents] == [True, False]
    assert site.cause.service == PROXY


@pytest.mark.parametrize("log_delay_s", [0, 5])
def test_a_logged_cause_that_is_back_stays_in_its_incident(log_delay_s: int) -> None:
    site = after_logged_cause()
    site.probe_failure = status_reason(500)
    site.run(log_delay_s)
    fail(site, DENIED, 35)
    assert [it.status.is_closed for it in site.incidents] == [False]


@pytest.mark.parametrize("is_same_fault", [False, True])
def test_a_site_that_is_down_again_stays_in_its_incident_only_for_the_same_fault(
    *, is_same_fault: bool
) -> None:
    site = ingress.chain()
    ingress.fail(site, 500)
    log(site, DENIED, 30, WIKI)
    site.heal()
    site.run(24)
    assert [it.status for it in site.incidents] == [IncidentStatus.ESCALATED]

    line, service = (DENIED, WIKI) if is_same_fault else (DISK_FULL, WORKER)
    ingress.fail(site, 500)
    log(site, line, 30, service)

    closed = [it.status.is_closed for it in site.incidents]
    assert closed == ([False] if is_same_fault else [True, False])
    assert (site.cause.service, site.incidents[-1].status) == (service, IncidentStatus.ESCALATED)
