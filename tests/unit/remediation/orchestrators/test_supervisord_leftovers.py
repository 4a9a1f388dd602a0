"""A process counts as a leftover only if it provably belonged to a process instance that has exited."""

import os
import socket

from engine.integrations.supervisord.leftovers import (
    LocalProcess,
    _describe_leftovers,
    _prune_instances,
    find_leftovers,
)
from engine.observe.platforms.action_context import PastInstance

ENDED = PastInstance(pid=100, seen_ms=5_000)
WORKER, CHILD = LocalProcess(101, 100, 1_000), LocalProcess(102, 100, 9_000)


def test_processes_seen_during_its_lifetime_and_their_descendants_are_leftovers() -> None:
    assert find_leftovers([ENDED], [WORKER, CHILD, LocalProcess(7, 7, 0)]) == {100: [101, 102]}


def test_a_running_instance_and_a_process_that_reuses_its_pid_are_left_alone() -> None:
    assert find_leftovers([ENDED], [LocalProcess(100, 100, 900), WORKER]) == {}
    assert find_leftovers([ENDED], [CHILD]) == {}
    assert find_leftovers([], [WORKER]) == {}


def test_an_instance_with_leftovers_is_remembered_however_many_restarts_fail() -> None:
    runs = [ENDED]
    for pid in range(200, 260):
        runs.append(PastInstance(pid, 6_000))
        if len(runs) > 16:
            runs = _prune_instances(runs, 16, {ENDED.pid})

    assert runs[0] == ENDED
    assert runs[-1].pid == 259
    assert len(runs) <= 16


def test_the_holder_of_a_port_is_reported_with_the_command_that_kills_it() -> None:
    with socket.create_server(("127.0.0.1", 0)) as listener:
        port = listener.getsockname()[1]
        text = _describe_leftovers([os.getpid()])

    held = f"port {port} is held by pid {os.getpid()}, left over from the process that exited"
    assert text == f"{held}; run: sudo kill {os.getpid()}"
    assert _describe_leftovers([0]).startswith("pid 0 is still running")
