"""The order in which the reports of several machines arrive causes no finding."""

from msgspec.structs import replace

from engine.observe.checks.network.verdicts import CONFIRM_MS
from engine.observe.fleet.manifest import ServiceSpec
from engine.observe.telemetry.network_results import NetworkResults
from tests.unit.agents.checked_site import FLEET as SITE
from tests.unit.checks.network.test_verdicts import LOST, NOW_MS, OK, REFUSED, machine, probe

FLEET = replace(SITE, service=(ServiceSpec("pg", "postgres", "1", node="db"),))


def checks(results, after_ms, *machines):
    now_ms = NOW_MS + after_ms
    reports = {it.name: (it.reported_ms + after_ms, it.report) for it in machines}
    assert results.update(reports, FLEET, now_ms)
    return [it.check for _, it in results.findings]


def test_the_last_host_to_notice_that_a_service_is_back_has_no_broken_path():
    results, late, db = NetworkResults(), machine("a", probe(REFUSED)), machine("db")
    assert checks(results, 0, late, machine("b", probe(REFUSED)), db) == []
    back = late, machine("b", probe(OK)), db
    assert checks(results, 1_000, *back) == []
    assert checks(results, CONFIRM_MS, *back) == ["network.path"]


def test_a_host_that_reports_again_before_the_next_probe_has_no_broken_path():
    results, caller = NetworkResults(), machine("a", probe(LOST))
    assert checks(results, 0, caller, machine("db", age_ms=7_000)) == ["host.down"]
    assert checks(results, 1_000, caller, machine("db")) == []


def test_a_path_that_breaks_is_reported_without_further_delay():
    results, db = NetworkResults(), machine("db")
    assert checks(results, 0, machine("a", probe(LOST, failing_ms=4_000)), db) == []
    assert checks(results, 1_000, machine("a", probe(LOST)), db) == ["network.path"]


def test_an_agent_that_has_just_started_takes_no_host_for_silent():
    results, caller = NetworkResults(), machine("a", probe(LOST, failing_ms=90_000))
    assert checks(results, 0, caller) == []
    assert checks(results, CONFIRM_MS, caller) == ["host.down"]
