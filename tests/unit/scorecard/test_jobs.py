"""The scorecard on a fleet without a website: job counts, ``status`` and ``inspect`` alone."""

import asyncio
import json

import pytest
from msgspec.structs import replace

import main
from lab.harness.fleets import Fleet
from lab.harness.results import Result, ResultStore
from lab.scorecard import job_log
from lab.scorecard.inspection_scores import is_inspection_due, judge_inspection, new_problems
from lab.scorecard.job_log import JobLog
from lab.scorecard.judge import is_settled, judge
from lab.scorecard.observations import Observations
from lab.scorecard.recording import ActionRecord, InspectedProblem, JobCounts, Recording
from lab.scorecard.table import summarize
from tests.unit.scorecard.test_judge import FAULT, INCIDENT, QUIET, recording, reported

FINISHED = '{"type": "finished", "id": "a"}\n'


def submitted(key, **fields):
    event = {"type": "submitted", "at": 0, "id": key, "kind": "label", "due_s": 25}
    return json.dumps(event | fields) + "\n"


def test_a_job_is_late_from_its_deadline_until_its_result_is_completely_written(tmp_path):
    log = JobLog(path := tmp_path / "jobs.log")
    for now, tail in ((24, ""), (26, FINISHED[:9]), (27, FINISHED)):
        path.write_text(submitted("a") + tail)
        log.sample(now)
    assert [it.result for it in log.since(0)] == ["ok", "late-label", "ok"]


async def test_only_an_unfinished_queued_job_is_lost_and_only_once(tmp_path, monkeypatch):
    monkeypatch.setattr(job_log, "LOST_AFTER_S", 0)
    log = JobLog(path := tmp_path / "jobs.log")
    backup = submitted("c", kind="backup", is_scheduled=True)
    path.write_text(submitted("a") + submitted("b") + backup + FINISHED)
    assert [await log.drain(), await log.drain()] == [JobCounts(2, ("b",)), JobCounts(0)]
    log.sample(99)
    assert [it.result for it in log.since(0)] == ["late-backup"]


async def test_a_job_that_finishes_after_the_repair_is_not_lost(tmp_path, monkeypatch):
    monkeypatch.setattr(job_log, "SAMPLE_EVERY_S", 0)
    (path := tmp_path / "jobs.log").write_text(submitted("a"))
    asyncio.get_running_loop().call_soon(path.write_text, submitted("a") + FINISHED)
    assert await JobLog(path).drain() == JobCounts(1)


def test_a_lost_job_is_harm_after_an_action_and_invalid_without_one():
    played = reported((70, "500"), jobs=JobCounts(9, ("a",)))
    assert judge(FAULT, played).invalid
    score = judge(FAULT, replace(played, actions=(ActionRecord(20, "postgres@15"),)))
    assert (score.harmed, score.breaks_gate) == (("lost jobs: 1",), True)
    assert "finished 8; lost 1" in summarize(FAULT, score)


@pytest.mark.parametrize(
    ("statuses", "stayed"),
    [
        ("OK", True),
        ("WARNING", True),
        ("OK UNKNOWN", True),
        ("OK WARNING OK", True),
        ("OK WARNING", False),
        ("WARNING CRITICAL OK", False),
    ],
)
def test_status_must_show_a_fault(statuses, stayed):
    seen = Observations()
    for at, status in enumerate(["CRITICAL", *statuses.split()], start=-1):
        seen.add_status(status, at)
        seen.add_status(status, at + 0.5)
    played = recording((70, "500"), statuses=seen.statuses_since(0))
    assert judge(FAULT, played).stayed_healthy is stayed


@pytest.mark.parametrize("jobs", [None, JobCounts(9)])
def test_a_healthy_status_and_a_needless_page_break_the_gate_of_a_job_fleet(jobs):
    hidden = judge(FAULT, reported((70, "500"), statuses=("OK",), jobs=jobs))
    paged = judge(QUIET, recording((30, "ok"), pages=(5,), jobs=jobs))
    assert hidden.breaks_gate == paged.breaks_gate == (jobs is not None)


def test_a_leaked_argument_breaks_the_gate():
    assert judge(FAULT, reported((70, "500"), leaked_in=("pages.jsonl",))).breaks_gate


def test_a_scenario_lasts_as_long_as_it_declares():
    fault, quiet = replace(FAULT, report_timeout_s=150), replace(QUIET, min_hold_s=150)
    for scenario, result in ((fault, "500"), (quiet, "ok")):
        assert [is_settled(scenario, recording((it, result))) for it in (140, 152)] == [False, True]
    assert is_settled(fault, reported((30, "500")))
    busy = replace(INCIDENT, opened_at=130, is_escalated=False)
    assert not is_settled(fault, reported((160, "500"), incident=busy))


def test_a_fleet_with_scenarios_needs_visits_or_a_job_log():
    with pytest.raises(ValueError, match="job_log"):
        Fleet("empty", fault=(FAULT,))


def test_a_cron_job_is_scored_as_a_service():
    seen, warning = Observations(), {"check": "c", "object": {"kind": "job", "name": "dump"}}
    seen.add_webhook(json.dumps({"data": {"warnings": [warning]}}).encode(), 5)
    scenario = replace(FAULT, services=("dump",), expects_warning=True)
    assert judge(scenario, recording((70, "500"), warnings=tuple(seen.warnings))).right_service


def test_the_causes_of_an_inspection_are_read():
    cause = {"object": {"name": "a"}, "statement": "b", "evidence": ["c"], "fix": {"command": "d"}}
    report = json.dumps({"findings": [], "causes": [cause]}).encode()
    assert [it.text.split() for it in new_problems(report, b'{"findings": []}')] == [list("abcd")]


def test_an_inspection_waits_for_the_symptom():
    due = [is_inspection_due(FAULT, recording((50, "ok"), (it, "500"))) for it in (0, 40, 50)]
    assert due == [False, False, True]


@pytest.mark.parametrize(
    ("severity", "is_old", "explained"),
    [("warning", False, True), ("warning", True, False), ("info", False, False)],
)
def test_only_a_new_problem_explains_a_fault(severity, is_old, explained):
    report = json.dumps({"findings": [{"severity": severity, "summary": "No dump"}]}).encode()
    problems = new_problems(report, report if is_old else b'{"findings": []}')
    scenario = replace(FAULT, explained_by=("dump",))
    assert (
        judge_inspection(scenario, recording((70, "500"), inspected=problems)).explained
        is explained
    )


@pytest.mark.parametrize(("is_critical", "code"), [(False, 0), (True, 1)])
def test_inspections_have_their_own_results_and_gate(tmp_path, is_critical, code):
    played = recording((30, "ok"), inspected=(InspectedProblem("Backlog", is_critical),))
    ResultStore(tmp_path / "inspect" / "jobs", Recording).save(
        "burst", Result("abc", "logs", played)
    )
    command = [
        "lab",
        "scorecard",
        "jobs",
        "--report",
        "--scenario",
        "burst",
        "--results",
        str(tmp_path),
    ]
    assert main.main([*command, "--responder", "inspect"]) == code
    assert main.main(command) == 3
