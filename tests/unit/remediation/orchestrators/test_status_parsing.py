"""Parsing of realistic status command output and supervisord responses."""

import pytest

from engine.core.lifecycle import OrchestratorPhase
from engine.core.types import ChangeInitiator as Who
from engine.integrations.supervisord.state import (
    logged_signal,
    previous_exit,
    state_from_supervisord,
)
from engine.observe.platforms.observed_state import StateUnavailableError
from engine.observe.platforms.status_parsing import (
    pid_in,
    release_in,
    state_from_command,
)


@pytest.mark.parametrize(
    ("output", "pid"),
    [
        ("1234\n", 1234),
        ("pid 1234", 1234),
        ("MainPID=1234\nActiveState=active", 1234),
        ("   Main PID: 1234 (java)", 1234),
        ("running, PID: 1234", 1234),
        ("nginx (pid  1234) is running...", 1234),
        ("apache2 is running (pids 1234 1235).", 1234),
        ('{"state": "up", "pid": 1234}', 1234),
        ("legacy start/running, process 1234", 1234),
        ("ppid 1\n", 0),
        ("ControlPID=0\nMainPID=0", 0),
        ("running since 12:30, 5 workers", 0),
        ("", 0),
    ],
)
def test_a_pid_is_found_in_the_output(output: str, pid: int) -> None:
    assert pid_in(output) == pid


@pytest.mark.parametrize(
    ("output", "release"),
    [
        ("pid 1\nrelease=1.4.2\n", "1.4.2"),
        ("Version: registry/app@sha256:ab+1", "registry/app@sha256:ab+1"),
        ('version: "1.4.2"\r\n', "1.4.2"),
        ("release=--force", ""),
        ("release=1;reboot", ""),
        ("release=$(reboot)", ""),
        ("release=" + "1" * 65, ""),
        ("the release=1.4.2 runs", ""),
    ],
)
def test_a_release_must_be_on_its_own_line_and_not_look_like_an_option(
    output: str, release: str
) -> None:
    assert release_in(output) == release


def test_exit_codes_follow_the_init_script_convention() -> None:
    assert state_from_command(0, "pid 7", {7: ("100", 5_000)}).started_ms == 5_000
    assert not state_from_command(3, "pid 7", {}).alive
    with pytest.raises(StateUnavailableError, match="exited with code 4"):
        state_from_command(4, "", {})


@pytest.mark.parametrize(
    ("state", "pid", "exitstatus", "spawnerr", "alive", "ended"),
    [
        ("RUNNING", 7, 0, "", True, ""),
        ("STARTING", 7, 0, "", True, ""),
        ("STARTING", 0, 0, "", False, "code 0"),
        ("EXITED", 0, 1, "", False, "code 1"),
        ("EXITED", 0, -1, "", False, "signal"),
        ("EXITED", 0, -9, "", False, "signal 9"),
        ("BACKOFF", 0, 0, "Exited too quickly (process log may…)", False, "exited too quickly"),
        ("FATAL", 0, 0, "can't find command '/x'", False, "could not start"),
    ],
)
def test_supervisords_states_are_parsed(
    state: str, pid: int, exitstatus: int, spawnerr: str, alive: bool, ended: str
) -> None:
    info = {"statename": state, "pid": pid, "start": 5, "exitstatus": exitstatus}

    observed = state_from_supervisord({**info, "spawnerr": spawnerr})

    assert (observed.alive, observed.exit, observed.started_ms) == (alive, ended, 5_000)


@pytest.mark.parametrize(
    ("state", "spawnerr", "phase"),
    [
        ("EXITED", "", OrchestratorPhase.ENDED),
        ("EXITED", "Bad exit code 3", OrchestratorPhase.NONE),
        ("BACKOFF", "Exited too quickly (process log may…)", OrchestratorPhase.RETRYING),
        ("FATAL", "Exited too quickly (process log may…)", OrchestratorPhase.NONE),
    ],
)
def test_supervisord_reports_which_programs_finished_and_which_it_restarts(
    state: str, spawnerr: str, phase: OrchestratorPhase
) -> None:
    info = {"statename": state, "start": 5, "stop": 9, "spawnerr": spawnerr}
    observed = state_from_supervisord(info)
    assert (observed.phase, observed.ended_ms) == (phase, 9_000)


LOG = """2026-12-22 02:47:25,619 INFO spawned: 'api' with pid 10
2026-12-22 02:48:25,619 WARN exited: api (terminated by SIGKILL; not expected)
2026-12-22 02:48:26,619 INFO spawned: 'api' with pid 11
2026-12-22 02:48:40,619 WARN exited: cron (exit status 3; not expected)
2026-12-22 02:49:25,619 INFO waiting for api to stop
2026-12-22 02:49:26,619 WARN stopped: api (terminated by SIGTERM)
2026-12-22 02:49:26,719 INFO spawned: 'api' with pid 12
2026-12-22 02:50:26,719 INFO exited: api (exit status 0; expected)
2026-12-22 02:50:27,719 INFO spawned: 'api' with pid 13
2026-12-22 02:51:27,719 WARN exited: api (terminated by SIGSEGV (core dumped); not expected)
2026-12-22 02:51:28,719 INFO gave up: api entered FATAL state, too many start retries too quickly
2026-12-22 02:52:28,719 INFO spawned: 'api' with pid 14
"""


@pytest.mark.parametrize(
    ("pid", "by", "how"),
    [
        (10, None, ""),
        (11, Who.ORCHESTRATOR, "signal 9"),
        (12, Who.PERSON, "signal 15"),
        (13, Who.ORCHESTRATOR, "code 0"),
        (14, Who.PERSON, "signal 11"),
        (99, None, ""),
    ],
)
def test_supervisords_log_shows_who_ended_the_previous_process(
    pid: int, by: Who | None, how: str
) -> None:
    assert previous_exit(pid, "api", LOG) == (by, how)


@pytest.mark.parametrize(
    ("program", "lines", "how"),
    [("api", 4, "signal 9"), ("api", 11, "signal 11"), ("api", 9, "signal"), ("db", 4, "signal")],
)
def test_supervisords_log_names_the_signal_of_the_last_exit(
    program: str, lines: int, how: str
) -> None:
    assert logged_signal(program, "\n".join(LOG.splitlines()[:lines])) == how


def test_a_never_started_program_has_no_start_time_and_an_unknown_one_is_not_down() -> None:
    assert state_from_supervisord({"statename": "STOPPED"}).exit == "never started"
    with pytest.raises(StateUnavailableError, match="UNKNOWN"):
        state_from_supervisord({"statename": "UNKNOWN"})
