"""A restart at ``RuntimeMaxSec`` is planned, although systemd records it as a timeout."""

import asyncio
import json

import pytest

from engine.core.lifecycle import CLEAN_EXIT, OrchestratorPhase
from engine.integrations.systemd.binding import Systemd
from engine.integrations.systemd.read import UnitReader
from engine.integrations.systemd.state import FAILED_MESSAGE_ID
from engine.observe.platforms import tools

LIMIT = {"INVOCATION_ID": "a", "MESSAGE": "api: Service reached runtime time limit. Stopping."}
HUNG = {"INVOCATION_ID": "b", "MESSAGE": "api: start operation timed out. Terminating."}
WAITING = {"ActiveState": "activating", "SubState": "auto-restart", "Result": "timeout"}
RUNNING = {"ActiveState": "active", "MainPID": "7", "NRestarts": "1"}


def failure(run, result="timeout"):
    return {"INVOCATION_ID": run, "MESSAGE_ID": FAILED_MESSAGE_ID, "UNIT_RESULT": result}


@pytest.fixture
def read_state(monkeypatch):
    def read_state(properties, journal):
        async def tool_stdout(argv, fix=""):
            if argv[0] != "journalctl":
                shown = {"InvocationID": "c", "RuntimeMaxUSec": "1h", **properties}
                return "\n".join(f"{key}={value}" for key, value in shown.items())
            filters = [it.split("=", 1) for it in argv[1:] if it[0] != "-"]
            lines = next(int(it.split("=")[1]) for it in argv if it.startswith("--lines"))
            found = [it for it in journal if any(it.get(key) == value for key, value in filters)]
            return "\n".join(map(json.dumps, found[-lines:]))

        monkeypatch.setattr(tools, "tool_stdout", tool_stdout)
        return asyncio.run(UnitReader().poll({"api": Systemd(unit="api")}))["api"]

    return read_state


def test_the_exit_before_a_planned_restart_is_clean(read_state):
    assert read_state(RUNNING, [LIMIT, failure("a")]).last_exit == CLEAN_EXIT
    waiting = read_state(WAITING, [LIMIT, failure("a")])
    assert (waiting.exit, waiting.phase) == (CLEAN_EXIT, OrchestratorPhase.ENDED)


@pytest.mark.parametrize("later", [[HUNG, failure("b")], [failure("b", "exit-code")]])
def test_a_later_failure_is_not_planned(read_state, later):
    journal = [LIMIT, failure("a"), *later]
    assert read_state(RUNNING, journal).last_exit != CLEAN_EXIT
    assert read_state(WAITING, journal).phase is OrchestratorPhase.RETRYING


def test_a_unit_that_is_not_started_again_has_failed(read_state):
    seen = read_state({"ActiveState": "failed", "Result": "timeout"}, [LIMIT, failure("a")])
    assert (seen.exit, seen.phase) == ("timeout", OrchestratorPhase.NONE)


def test_a_crash_that_the_journal_does_not_show_yet_is_not_planned(read_state):
    seen = read_state({**WAITING, "Result": "exit-code"}, [LIMIT, failure("a")])
    assert seen.phase is OrchestratorPhase.RETRYING
