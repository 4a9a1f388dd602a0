"""An error's code decides whether it opens an incident, and whether a restart can help."""

import pytest
from msgspec.structs import replace

from engine.agents.symptoms.exception_surges import own_error_spike
from engine.agents.symptoms.logged_causes import (
    find_cause_line,
    line_needing_operator,
    still_logs_cause,
)
from engine.agents.symptoms.old_logs import logs_a_fault
from engine.consensus.state_machine import IncidentStatus
from engine.core.types import FaultKind
from engine.observe.fleet.manifest import FleetStatus
from engine.observe.telemetry.cadence import UNDECLARED
from engine.observe.telemetry.known_causes import cause_in
from engine.observe.telemetry.logs import TemplateCounter
from engine.observe.telemetry.samples import StatusObservation
from engine.observe.telemetry.sliding_window import SlidingWindow
from tests.unit.agents.checked_site import DB, FLEET, WEB
from tests.unit.agents.test_capacity_fixes import last_plan, one_failing_route
from tests.unit.agents.test_incident_endings import log

UNAUTHORIZED = "AuthenticationError: Error code: 401 - {'error': 'bad key'}"
RATE_LIMIT = "HTTPError: 429 Client Error: Too Many Requests for url: https://geo.example/v2"
COLUMN = 'ERROR:  column "nickname" does not exist'
READ_ONLY = "ERROR:  cannot execute UPDATE in a read-only transaction"
NO_RESTART = (
    *(UNAUTHORIZED, RATE_LIMIT, COLUMN),
    "socket.gaierror: [Errno -3] Temporary failure in name resolution",
    "SSL error: certificate verify failed",
)
PLAIN = "cannot render the invoice: template has no field Total"


def watched(manifest=FLEET):
    """Return a window that has been watching a silent fleet since second 1."""
    window = SlidingWindow(manifest, cadence=UNDECLARED)
    window.add(StatusObservation(1_000, FleetStatus(())))
    return window


def write(window, seconds, *lines, service=WEB):
    """Log ``lines`` at each second, and return the first second at which they open an incident."""
    opened = []
    for second in seconds:
        counter = TemplateCounter()
        for line in lines:
            counter.add("error", line)
        for seen in counter.seen(1_000 * second, service):
            window.add(seen)
        if logs_a_fault(window, service, 0, 1_000 * second):
            opened.append(second)
    return next(iter(opened), None)


@pytest.mark.parametrize("line", NO_RESTART)
def test_a_coded_error_rules_out_a_restart_at_once_and_opens_an_incident_if_it_lasts(line):
    window = watched()
    assert write(window, range(300, 320), line) is None
    assert line_needing_operator(window, WEB, 320_000).cause == cause_in(line)
    assert write(window, range(320, 360), line) == 345


def test_a_routine_rate_limit_is_no_incident_and_no_cause():
    window = watched()
    bursts = [second for second in range(10, 3_000, 2) if second % 600 < 70]
    assert write(window, bursts, RATE_LIMIT) is None
    now_ms = 1_000 * bursts[-1]
    assert find_cause_line(window, WEB, now_ms) is None
    assert not still_logs_cause(window, WEB, 0, now_ms)


@pytest.mark.parametrize("line", [COLUMN, READ_ONLY])
def test_a_store_is_not_blamed_for_a_clients_statement(line):
    window = watched()
    assert write(window, range(900, 1_100, 2), line, service=DB) is None
    assert not still_logs_cause(window, DB, 0, 1_100_000)


def test_a_pool_that_writes_to_a_read_only_server_is_restarted_after_an_approval():
    site = one_failing_route()
    log(site, (READ_ONLY, cause_in(READ_ONLY)), 30)
    assert [it.service for it in last_plan(site).actions] == [WEB]
    assert site.incidents[-1].status is IncidentStatus.AWAITING_APPROVAL
    assert last_plan(site).hypothesis.kind is FaultKind.ERRORS


@pytest.mark.parametrize(
    ("later", "seconds", "is_kept"),
    [(COLUMN, 25, False), ("KeyError: price", 70, False), ("", 70, True)],
)
def test_a_restart_is_withdrawn_once_another_error_has_replaced_its_cause(later, seconds, is_kept):
    site = one_failing_route()
    log(site, (READ_ONLY, cause_in(READ_ONLY)), 30)
    if later:
        log(site, (later, cause_in(later)), seconds)
    else:
        site.run(seconds, step_s=5)
    assert (site.incidents[-1].status is IncidentStatus.AWAITING_APPROVAL) is is_kept


def test_an_incident_is_escalated_soon_after_its_restart_was_withdrawn():
    site = one_failing_route()
    log(site, (READ_ONLY, cause_in(READ_ONLY)), 30)
    log(site, (COLUMN, cause_in(COLUMN)), 55)
    assert site.incidents[-1].status is IncidentStatus.ESCALATED


@pytest.mark.parametrize(
    ("line", "has_store", "is_escalated"),
    [
        ("FATAL: sorry, too many clients already", False, True),
        ("FATAL: sorry, too many clients already", True, False),
        ("TimeoutError: QueuePool limit of size 5 overflow 10 reached", False, False),
    ],
)
def test_a_full_database_outside_the_fleet_gets_no_restart(line, has_store, is_escalated):
    alone = replace(FLEET, service=(FLEET.spec(WEB),), call=())
    window = watched(FLEET if has_store else alone)
    write(window, range(300, 305), line)
    assert (line_needing_operator(window, WEB, 305_000) is not None) is is_escalated


def test_a_new_error_about_a_missing_file_counts_like_an_exception():
    line = "GetInfoRefs() [E] fork/exec /usr/bin/git: no such file or directory"
    assert write(watched(), range(300, 400, 5), line) == 345
    assert write(watched(), [200, *range(300, 400, 5)], line) is None


def test_a_new_error_without_an_exception_opens_an_incident_after_two_minutes():
    assert write(watched(), range(900, 1_100, 3), PLAIN) == 1_005


@pytest.mark.parametrize(
    ("seconds", "line"),
    [
        pytest.param(range(300, 600, 3), PLAIN, id="short history"),
        pytest.param([200, *range(900, 1_200, 3)], PLAIN, id="seen before"),
        pytest.param(range(900, 1_200, 20), PLAIN, id="rare"),
        pytest.param(range(900, 1_200, 3), "upload failed, retrying", id="handled"),
        pytest.param(range(900, 1_200, 3), "invalid coupon", id="client"),
    ],
)
def test_the_usual_noise_of_an_application_opens_no_incident(seconds, line):
    assert write(watched(), seconds, line) is None


def test_the_header_of_a_clients_exception_opens_no_incident():
    lines = "Exception on /cart [GET]", "werkzeug.exceptions.BadRequestKeyError: no field"
    assert write(watched(), range(900, 1_200, 3), *lines) is None


def test_a_header_never_displaces_its_exceptions():
    window, header = watched(), "Internal Server Error: /cart"
    write(window, range(300, 360, 2), header, "TypeError: no total", header, "KeyError: price")
    assert "Error: no total" in window.logs(WEB, 0, 360_000)[1].template
    assert own_error_spike(window, WEB, 360_000).template.startswith("KeyError")


def test_a_stray_error_does_not_replace_the_cause_of_a_restart():
    site = one_failing_route()
    log(site, (READ_ONLY, cause_in(READ_ONLY)), 30)
    site.run(20, step_s=5)
    log(site, (COLUMN, cause_in(COLUMN)), 1)
    site.run(6, step_s=2)
    assert site.incidents[-1].status is IncidentStatus.AWAITING_APPROVAL


def test_a_routine_exception_does_not_replace_the_cause_of_a_restart():
    site = one_failing_route()
    for _ in range(3):
        log(site, ("KeyError: language", ""), 1)
        log(site, (READ_ONLY, cause_in(READ_ONLY)), 9)
    for _ in range(7):
        log(site, ("KeyError: language", ""), 1)
        site.run(9, step_s=3)
    assert site.incidents[-1].status is IncidentStatus.AWAITING_APPROVAL
