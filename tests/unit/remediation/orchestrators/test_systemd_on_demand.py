"""Units that exit and start again by design."""

import pytest

from engine.core.lifecycle import NOT_RUN_YET, ON_DEMAND, OrchestratorPhase
from engine.integrations.systemd.state import state_from_systemd
from engine.observe.platforms.observed_state import ObservedState

EXITED = {
    "Type": "notify",
    "LoadState": "loaded",
    "ActiveState": "inactive",
    "SubState": "dead",
    "Result": "success",
    "MainPID": "0",
    "InvocationID": "a",
    "ExecMainCode": "1",
    "ExecMainStatus": "0",
    "ExecMainStartTimestampMonotonic": "13504303",
    "ExecMainExitTimestampMonotonic": "17807075",
    "ActiveExitTimestampMonotonic": "17807335",
}


def read_state(down: tuple[str, ...] = (), **changes: str) -> ObservedState:
    return state_from_systemd("api", EXITED | changes, 1_000_000, down)


@pytest.mark.parametrize(
    "changes",
    [
        {"TriggeredBy": "api.socket"},
        {"TriggeredBy": "api.socket", "InvocationID": "", "ExecMainCode": "0"},
        {"TriggeredBy": "api.socket", "ExecMainCode": "2", "ExecMainStatus": "15"},
        {"TriggeredBy": "nightly.timer spool.path"},
        {"StopWhenUnneeded": "yes"},
        {"Type": "dbus", "UnitFileState": "static"},
    ],
)
def test_a_unit_that_starts_on_demand_is_idle(changes: dict[str, str]) -> None:
    seen = read_state(**changes)
    assert (seen.phase, seen.exit, seen.on_purpose) == (OrchestratorPhase.ENDED, ON_DEMAND, False)


def test_a_failed_unit_is_dead_although_it_has_a_socket() -> None:
    seen = read_state(
        TriggeredBy="api.socket", ActiveState="failed", Result="exit-code", ExecMainStatus="3"
    )
    assert (seen.phase, seen.exit) == (OrchestratorPhase.NONE, "code 3")


def test_a_unit_whose_socket_is_down_is_not_idle() -> None:
    assert read_state(("api.socket",), TriggeredBy="api.socket").phase is OrchestratorPhase.NONE


def test_a_unit_of_a_timer_has_done_its_work_whatever_its_type() -> None:
    assert read_state(TriggeredBy="api.timer", Type="forking").phase is OrchestratorPhase.ENDED


@pytest.mark.parametrize("step", ["start-pre", "start"])
def test_a_unit_without_a_main_process_yet_is_starting(step: str) -> None:
    assert (
        read_state(ActiveState="activating", SubState=step, ExecMainCode="0").phase
        is OrchestratorPhase.STARTING
    )


def test_a_job_that_waits_for_its_first_run_was_not_stopped() -> None:
    never = {"InvocationID": "", "ExecMainCode": "0", "ExecMainStartTimestampMonotonic": "0"}
    seen = read_state(TriggeredBy="api.timer", Type="oneshot", **never)
    assert (seen.phase, seen.exit, seen.on_purpose) == (OrchestratorPhase.ENDED, NOT_RUN_YET, False)
    assert read_state(Type="oneshot", **never).on_purpose
