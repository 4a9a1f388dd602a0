"""Only what provably belonged to a run that has ended counts as left behind by it."""

import os
import socket

from engine.remediation.orchestrators.action_context import PastRun
from engine.remediation.orchestrators.supervisord.leftovers import (
    Process,
    _in_words,
    _worth_knowing,
    left_by,
)

ENDED = PastRun(pid=100, seen_ms=5_000)
WORKER, CHILD = Process(101, 100, 1_000), Process(102, 100, 9_000)


def test_what_was_there_while_it_lived_was_its_own_with_all_that_came_of_it() -> None:
    assert left_by([ENDED], [WORKER, CHILD, Process(7, 7, 0)]) == {100: [101, 102]}


def test_a_run_that_lives_and_a_later_owner_of_its_number_are_left_alone() -> None:
    assert left_by([ENDED], [Process(100, 100, 900), WORKER]) == {}
    assert left_by([ENDED], [CHILD]) == {}
    assert left_by([], [WORKER]) == {}


def test_whoever_left_something_is_remembered_however_many_fail_for_it() -> None:
    runs = [ENDED]
    for pid in range(200, 260):
        runs.append(PastRun(pid, 6_000))
        if len(runs) > 16:
            runs = _worth_knowing(runs, 16, {ENDED.pid})

    assert runs[0] == ENDED
    assert runs[-1].pid == 259
    assert len(runs) <= 16


def test_who_holds_a_port_is_told_with_the_command_that_ends_him() -> None:
    with socket.create_server(("127.0.0.1", 0)) as listener:
        port = listener.getsockname()[1]
        said = _in_words([os.getpid()])

    held = f"port {port} is held by pid {os.getpid()}, left over from the run that died"
    assert said == f"{held}; run: sudo kill {os.getpid()}"
    assert _in_words([0]).startswith("pid 0 goes on")
