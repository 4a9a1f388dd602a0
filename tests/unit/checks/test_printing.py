import json

import pytest

from engine.observe.checks.model import (
    CheckedObject,
    CheckFinding,
    CheckReport,
    CollectorStatus,
    FindingSeverity,
)
from engine.observe.checks.printing import overall_status, report_data, report_lines
from main import main

RAN = CollectorStatus(name="disks", checks=("disk.full",), ran_ms=1)
DENIED = CollectorStatus(name="PostgreSQL db", checks=(), error="denied", permission="pg_monitor")


def report(*severities, collectors=(RAN,)):
    findings = tuple(
        CheckFinding(
            check="disk.full",
            severity=it,
            object=CheckedObject("mount", "/data"),
            summary="/data is full.",
            next_command="df /data",
        )
        for it in severities
    )
    return CheckReport(at_ms=1, findings=findings, collectors=collectors)


@pytest.mark.parametrize(
    ("given", "code"),
    [
        (report(FindingSeverity.INFO), 0),
        (report(FindingSeverity.WARNING, collectors=(DENIED,)), 1),
        (report(FindingSeverity.CRITICAL, FindingSeverity.WARNING), 2),
        (report(collectors=(RAN, DENIED)), 3),
    ],
)
def test_the_exit_code_is_the_worst_result(given, code):
    assert overall_status(given) == code


def test_the_text_and_the_json_name_the_problem_the_next_step_and_what_was_not_checked():
    given = report(FindingSeverity.CRITICAL, FindingSeverity.INFO, collectors=(RAN, DENIED))
    lines = [it.strip() for it in report_lines(given, verbose=False)]
    assert lines[0] == "CRITICAL  /data is full. [disk.full]"
    assert {"Next: df /data", "Needs: pg_monitor", "Checked: disks."} <= set(lines)
    assert not any(it.startswith("INFO") for it in lines)
    assert lines[-1] == "Found 1 critical problem. 1 group of checks could not run."
    data = json.loads(json.dumps(report_data(given, ["db"])))
    assert (data["status"], data["unavailable"][0]["permission"]) == ("critical", "pg_monitor")
    assert data["findings"][0]["object"] == {"kind": "mount", "name": "/data"}


def test_an_unknown_check_is_rejected_before_anything_is_inspected(capsys):
    assert main(["inspect", "--ignore", "disc.full"]) == 3
    assert "'disc.full' matches no check" in capsys.readouterr().err
