"""The scores of ``inspect`` on generated faults."""

import pytest

from lab.faults.planning import Fault
from lab.faults.scoring import (
    Attempt,
    Inspection,
    RepairRun,
    false_alarms,
    names_target,
    printed_repairs,
    score_fault,
    together,
    totals,
)

FILE = Fault("remove", "path", "/etc/shop/app.conf", "shop.service")
PORT = Fault("block", "address", "127.0.0.1:5432", "postgresql@15-main.service")
REMOTE = Fault("block", "address", "192.0.2.1:80", "")
RESOLVER = Fault("block", "address", "192.0.2.53:53", "")
ROUTE = Fault("refuse", "route", "/events/", "")
HEALTHY = Inspection(0, 1.0, {"findings": []})


def with_cause(summary: str, *, is_confirmed: bool = True) -> Inspection:
    cause = {"is_confirmed": is_confirmed, "object": None, "summary": summary}
    return Inspection(2, 1.0, {"walks": [{"target": "shop.test", "cause": cause}]})


@pytest.mark.parametrize(
    ("fault", "text", "is_named"),
    [
        (FILE, "Cannot read /etc/shop/app.conf.", True),
        (FILE, "/etc/shop/app.conf:12: syntax error", True),
        (FILE, "/etc/shop is empty", False),
        (FILE, "/etc/shop/app.conf.bak", False),
        (PORT, "localhost:5432 refuses", True),
        (PORT, "A rule drops port 5432.", True),
        (PORT, "127.0.0.1:54321", False),
        (PORT, "192.0.2.1:5432", False),
        (PORT, "Nothing listens. Listening without a known caller: db on 127.0.0.1:5432.", False),
        (PORT, "shop.test is down (nginx routes it to 127.0.0.1:5432).", False),
        (REMOTE, "nginx listens on :80, which is port 80", False),
        (REMOTE, "-A OUTPUT -d 192.0.2.1/32 -p tcp --dport 80 -j DROP", True),
        (RESOLVER, "The resolver 192.0.2.53 does not answer.", True),
        (RESOLVER, "192.0.2.53:5432 refuses", False),
        (ROUTE, "GET /events/{id} fails", True),
        (ROUTE, "GET /events-archive fails", False),
    ],
)
def test_only_the_exact_object_is_named(fault: Fault, text: str, *, is_named: bool) -> None:
    assert names_target(text, fault) is is_named


def test_blaming_a_service_is_wrong_only_while_the_service_runs() -> None:
    blame = with_cause("postgresql-15-main crashed")
    assert score_fault(Attempt(PORT), blame, HEALTHY).wrong_causes
    assert not score_fault(Attempt(PORT, down_units=(PORT.unit,)), blame, HEALTHY).wrong_causes


def test_blaming_a_dependency_for_a_stale_pool_is_wrong():
    stranded = Attempt(Fault("strand", "address", REMOTE.target, ""))
    assert score_fault(stranded, with_cause("192.0.2.1:80 does not respond"), HEALTHY).wrong_causes
    right = with_cause("shop has dead connections to 192.0.2.1:80")
    assert not score_fault(stranded, right, HEALTHY).wrong_causes


def test_the_cause_of_the_other_fault_of_a_pair_is_not_wrong_but_names_only_that_fault():
    both = together(Attempt(FILE, {"home": "500"}), Attempt(PORT, {"home": "timeout"}))
    score = score_fault(both, with_cause("A rule drops port 5432."), HEALTHY)
    assert (score.is_object_named, score.wrong_causes) == (False, ())
    assert score_fault(both, with_cause("The disk is full."), HEALTHY).wrong_causes


def test_an_unconfirmed_cause_is_never_wrong() -> None:
    guess = with_cause("the disk", is_confirmed=False)
    assert not score_fault(Attempt(FILE), guess, HEALTHY).wrong_causes


def test_a_cause_that_the_healthy_fleet_has_is_not_scored() -> None:
    old = with_cause("oldshop is stopped")
    assert not score_fault(Attempt(FILE), old, old).wrong_causes


def test_a_warning_without_walks_can_name_the_object_and_still_report_fine() -> None:
    warning = Inspection(1, 1.0, {"findings": [{"summary": f"{FILE.target} is missing"}]})
    score = score_fault(Attempt(FILE), warning, HEALTHY)
    assert (score.is_object_named, score.is_reported_fine) == (True, True)


def test_known_problems_are_no_false_alarms() -> None:
    findings = [{"severity": "critical", "summary": it} for it in ("oldshop is down", "disk full")]
    assert false_alarms(Inspection(2, 1.0, {"findings": findings}), ["oldshop"]) == ["disk full"]


def test_an_old_critical_finding_does_not_report_a_new_outage() -> None:
    old = Inspection(2, 1.0, {"findings": [{"severity": "critical", "summary": "oldshop is down"}]})
    assert score_fault(Attempt(FILE), old, old).is_reported_fine


def test_a_stopped_service_does_not_excuse_blaming_another_file() -> None:
    attempt = Attempt(FILE, down_units=(FILE.unit,))
    assert score_fault(attempt, with_cause("shop needs /usr/li"), HEALTHY).wrong_causes
    assert not score_fault(attempt, with_cause("Shop is not running"), HEALTHY).wrong_causes


def test_a_false_claim_about_the_right_object_is_wrong() -> None:
    claim = with_cause("Nothing listens on 127.0.0.1:5432.")
    assert score_fault(Attempt(PORT), claim, HEALTHY).wrong_causes


def test_a_note_does_not_name_the_object() -> None:
    note = Inspection(2, 1.0, {"findings": [{"severity": "info", "summary": FILE.target}]})
    assert not score_fault(Attempt(FILE), note, HEALTHY).is_object_named


def test_a_new_finding_about_a_known_problem_does_not_report_the_outage() -> None:
    finding = {"severity": "critical", "object": {"kind": "site", "name": "oldshop.test"}}
    old, new = Inspection(2, 1.0, {"findings": []}), Inspection(2, 1.0, {"findings": [finding]})
    assert score_fault(Attempt(FILE), new, old, ["oldshop"]).is_reported_fine


def test_a_healthy_site_that_is_reported_as_down_is_a_false_alarm() -> None:
    walk = {"target": "shop.test", "state": "down", "summary": "shop.test is down"}
    assert false_alarms(Inspection(2, 1.0, {"walks": [walk]}), []) == ["shop.test is down"]


def test_only_marked_commands_are_repairs_and_one_that_a_restart_undoes_fails():
    causes = [{"next_command": "ls"}, *[{"next_command": "fix", "is_repair": True}] * 2]
    printed = Inspection(2, 1, {"walks": [{"cause": it} for it in causes]})
    assert printed_repairs(printed) == ["fix"]
    fault = Fault("forbid", "address", "/run/a.sock", "a.service")
    runs = (None, RepairRun(("fix",)), RepairRun(("fix",), failed_after_restart={"home": "502"}))
    found = totals([score_fault(Attempt(fault, repair=it), printed, printed) for it in runs])
    assert (found["repair_printed"], found["repair_failed"]) == (2, 1)
