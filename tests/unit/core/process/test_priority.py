"""Priority is raised where permitted, and commands that the product starts do not inherit it."""

import subprocess
import sys
from pathlib import Path

import pytest

from engine.core.process.fork_server import CODE_ROOT
from engine.core.process.priority import NICE

RAISE = """
import os
from engine.core.process.priority import raise_priority
{before}
raise_priority()
print(os.getpriority(os.PRIO_PROCESS, 0), flush=True)
"""
START_COMMAND = """
from engine.observe.platforms.user_commands import _start
_start(["/usr/bin/nice"], 1).wait()
_start(["/bin/cat", "/proc/self/oom_score_adj"], 1).wait()
"""
DROP_PRIVILEGES = """
import resource
resource.setrlimit(resource.RLIMIT_NICE, (0, 0))
if os.geteuid() == 0:
    os.setuid(65534)
"""


def printed_numbers(script: str) -> list[int]:
    output = subprocess.check_output([sys.executable, "-c", script], cwd=CODE_ROOT, text=True)
    return [int(it) for it in output.split()]


def test_a_command_does_not_inherit_the_raised_priority() -> None:
    own, nice, oom_score = printed_numbers(RAISE.format(before="") + START_COMMAND)
    if own != NICE:
        pytest.skip("this user may not raise a priority")

    assert nice == 0
    assert oom_score in (0, int(Path("/proc/self/oom_score_adj").read_text()))


def test_the_kernel_kills_the_monitor_before_a_service_but_not_its_notifier() -> None:
    script = """
from engine.core.process.priority import raise_priority
for is_expendable in (True, False):
    raise_priority(is_expendable=is_expendable)
    print(open("/proc/self/oom_score_adj").read())
"""
    if int(Path("/proc/self/oom_score_adj").read_text()):
        pytest.skip("the tests run with an OOM score of their own")

    assert printed_numbers(script) == [1000, 0]


def test_a_process_without_the_permission_goes_on() -> None:
    before = DROP_PRIVILEGES + "print(os.getpriority(os.PRIO_PROCESS, 0))"

    first, second = printed_numbers(RAISE.format(before=before))

    assert first == second


def test_a_priority_that_the_user_lowered_is_kept() -> None:
    assert printed_numbers(RAISE.format(before="os.nice(40)")) == [19]
