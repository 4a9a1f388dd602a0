"""systemd decides whether the run of a timer has failed."""

import pytest

from engine.core.lifecycle import OrchestratorPhase
from engine.integrations.systemd.state import state_from_systemd
from engine.integrations.systemd.timers import runs_in, with_ignored_status, with_last_run
from engine.observe.work.model import JobRun

MANAGER = {"_PID": "1", "INVOCATION_ID": "a"}
EXIT = {"EXIT_CODE": "exited", "EXIT_STATUS": "24"}


@pytest.mark.parametrize(
    ("result", "failure", "is_skipped"),
    [
        ("success", "", False),
        ("exec-condition", "", True),
        ("exit-code", "exit code 24", False),
        ("timeout", "timeout", False),
    ],
)
def test_a_run_has_the_result_of_its_unit(result, failure, is_skipped):
    entries = [(1.0, "", MANAGER), (2.0, "", MANAGER | EXIT)]
    entries += [(2.0, "", MANAGER | {"UNIT_RESULT": result})] * (result != "success")
    unit = {
        "InvocationID": "a",
        "InactiveExitTimestamp": "1970-01-01 00:00:01 UTC",
        "Result": result,
    }

    for runs in (runs_in(entries), with_last_run(runs_in(entries), unit)):
        assert (runs["a"].failure, runs["a"].is_skipped) == (failure, is_skipped)


@pytest.mark.parametrize(("result", "status"), [("success", "24"), ("exec-condition", "0")])
def test_a_job_that_systemd_accepts_has_ended(result, status):
    shown = {"Type": "oneshot", "ActiveState": "inactive", "InvocationID": "a", "Result": result}
    state = state_from_systemd(
        "a.service", shown | {"ExecMainCode": "1", "ExecMainStatus": status}, 0
    )

    assert state.phase is OrchestratorPhase.ENDED


def test_a_server_that_its_condition_skips_is_stopped_on_purpose():
    shown = {"ActiveState": "inactive", "InvocationID": "a", "Result": "exec-condition"}

    assert state_from_systemd("a.service", shown, 0).on_purpose


@pytest.mark.parametrize(("status", "last"), [("0", ""), ("1", None)])
def test_an_ignored_status_proves_no_success(status, last):
    runs = [
        JobRun(started_ms=1, failure=""),
        JobRun(started_ms=2, failure="timeout"),
        JobRun(started_ms=3, failure=""),
    ]

    judged = with_ignored_status(runs, {"ExecMainStatus": status})

    assert [run.failure for run in judged] == [None, "timeout", last]
