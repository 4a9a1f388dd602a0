"""Parsing of unit state from recorded systemd output."""

import pytest

from engine.core.lifecycle import OrchestratorPhase
from engine.integrations.systemd.state import (
    DEACTIVATED_MESSAGE_ID,
    STOPPING_MESSAGE_ID,
    ended_by_itself,
    last_exit_in,
    state_from_systemd,
    units_in,
)
from engine.observe.platforms.observed_state import ObservedState, StateUnavailableError

BOOTED_MS = 1_000_000
RUNS = """MainPID=106
Result=success
NRestarts=1
ExecMainStartTimestampMonotonic=11810357086
ExecMainExitTimestampMonotonic=0
ExecMainCode=0
ExecMainStatus=0
LoadState=loaded
ActiveState=active
SubState=running
ActiveExitTimestampMonotonic=11810097530
InvocationID=953c571d57694316af07f110a76da229
"""
FAILED = """MainPID=0
Result=exit-code
NRestarts=3
ExecMainStartTimestampMonotonic=5000
ExecMainExitTimestampMonotonic=6000
ExecMainCode=1
ExecMainStatus=7
LoadState=loaded
ActiveState=failed
SubState=failed
ActiveExitTimestampMonotonic=6100
InvocationID=a
"""


def read_state(shown: str) -> ObservedState:
    (unit,) = units_in(shown)
    return state_from_systemd("web", unit, BOOTED_MS)


def test_a_process_instance_is_identified_by_its_invocation_id() -> None:
    assert read_state(RUNS) == ObservedState(
        alive=True,
        run="953c571d57694316af07f110a76da229",
        pid=106,
        started_ms=12_810_357,
        restarts=1,
    )
    assert len(units_in(RUNS + "\n" + FAILED)) == 2


@pytest.mark.parametrize(
    ("changes", "exit_", "on_purpose"),
    [
        ({}, "code 7", False),
        ({"ExecMainCode=1": "ExecMainCode=2", "Status=7": "Status=11"}, "signal 11", False),
        ({"Result=exit-code": "Result=oom-kill"}, "out of memory", False),
        ({"Status=7": "Status=0"}, "a failed command of its unit", False),
        (
            {"Result=exit-code": "Result=start-limit-hit"},
            "code 7, started too often, so systemd gave up",
            False,
        ),
        ({"ExecMainCode=1": "ExecMainCode=0", "exit-code": "resources"}, "resources", False),
        # A unit that exits by itself stays active until the exit. A unit that is stopped manually
        # does not.
        ({"ActiveState=failed": "ActiveState=inactive"}, "code 7", False),
        ({"ActiveState=failed": "ActiveState=inactive", "=6100": "=5900"}, "code 7", True),
        ({"ActiveState=failed": "ActiveState=inactive", "InvocationID=a": ""}, "code 7", True),
        ({"ActiveState=failed": "ActiveState=activating"}, "code 7", False),
    ],
)
def test_an_exit_is_reported_with_its_reason(
    changes: dict[str, str], exit_: str, on_purpose: bool
) -> None:
    shown = FAILED
    for before, after in changes.items():
        assert before in shown
        shown = shown.replace(before, after)

    seen = read_state(shown)

    assert (seen.alive, seen.exit, seen.on_purpose) == (False, exit_, on_purpose)


@pytest.mark.parametrize(
    ("changes", "phase"),
    [
        ({}, OrchestratorPhase.NONE),
        ({"ActiveState=failed": "ActiveState=activating"}, OrchestratorPhase.RETRYING),
        ({"Status=7": "Status=0", "exit-code": "success"}, OrchestratorPhase.ENDED),
        # A unit that notifies systemd of its readiness has failed if it exits by itself.
        (
            {"Status=7": "Status=0", "exit-code": "success", "LoadState": "Type=notify\nLoadState"},
            OrchestratorPhase.NONE,
        ),
    ],
)
def test_systemd_reports_which_units_finished_and_which_it_restarts(
    changes: dict[str, str], phase: OrchestratorPhase
) -> None:
    shown = FAILED
    for before, after in changes.items():
        shown = shown.replace(before, after)
    assert read_state(shown).phase is phase


def test_the_journal_shows_whether_a_stop_was_requested() -> None:
    ended, ordered = (
        f'{{"MESSAGE_ID":"{it}"}}\n' for it in (DEACTIVATED_MESSAGE_ID, STOPPING_MESSAGE_ID)
    )
    assert ended_by_itself(ended)
    assert not ended_by_itself(ordered + ended)
    assert not ended_by_itself("")


@pytest.mark.parametrize("state", ["not-found", "masked", "error"])
def test_a_unit_that_cannot_run_is_reported_with_the_command_for_details(state: str) -> None:
    with pytest.raises(StateUnavailableError, match=state) as caught:
        read_state(FAILED.replace("=loaded", f"={state}"))
    assert caught.value.fix == "systemctl status web"


@pytest.mark.parametrize(
    ("journal", "how"),
    [
        ('{"EXIT_CODE":"killed","EXIT_STATUS":"9","UNIT":"web.service"}\n', "signal 9"),
        ('{"EXIT_CODE":"exited","EXIT_STATUS":"1"}\n', "code 1"),
        (f'{{"MESSAGE_ID":"{DEACTIVATED_MESSAGE_ID}"}}\n', "code 0"),
        ("", ""),
        ("No journal files were opened due to insufficient permissions.\n", ""),
        ('{"EXIT_CODE":["killed"]}\n', ""),
    ],
)
def test_the_journal_shows_how_a_process_exited(journal: str, how: str) -> None:
    assert last_exit_in(journal) == how
