"""CPU and OOM priority for Incident Commander's processes.

They must work on an overloaded host, but must never cost a service its life. Threads and child
processes inherit both priorities. Start any other program with ``normal_priority_hook``, because
a command may start a service.
"""

import os
from collections.abc import Callable
from contextlib import suppress
from pathlib import Path

NICE = -5
"""Three times the CPU share of a normal process (sched(7))."""
OOM_SCORE_ADJUST = 1000
"""The OOM killer ends such a process before any other, however large a service is."""
CPU_WEIGHT = 300
"""The equivalent of ``NICE`` for a cgroup, whose default weight is 100."""
_OOM_SCORE = Path("/proc/self/oom_score_adj")
_AUTOGROUP = Path("/proc/self/autogroup")


def raise_priority(*, is_expendable: bool = True) -> None:
    """Raise this process's CPU priority as far as it is permitted to, and set its OOM score. Never fail.

    The notifier is not expendable, and has the OOM score of any service. It reports the others' end.
    A nice value or a negative score that the user or the service manager has set is kept. Call this before
    starting threads, because each thread has its own nice value.
    """
    if os.getpriority(os.PRIO_PROCESS, 0) == 0:
        with suppress(OSError):
            os.setpriority(os.PRIO_PROCESS, 0, NICE)
    # With autogroups, a nice value counts only within a session. The session of a terminal is left
    # alone, because the user's other programs are in it.
    if (nice := os.getpriority(os.PRIO_PROCESS, 0)) < 0 and os.getsid(0) == os.getpid():
        _write(_AUTOGROUP, nice)
    if is_expendable and _oom_score_adjust() >= 0:
        _write(_OOM_SCORE, OOM_SCORE_ADJUST)
    elif _oom_score_adjust() == OOM_SCORE_ADJUST:
        _reset_oom_score(_OOM_SCORE)


def normal_priority_hook(then: Callable[[], None] | None = None) -> Callable[[], None] | None:
    """Return a pre-exec function that restores the normal priorities and then calls ``then``.

    If they are normal, return ``then`` itself: without a pre-exec function, a start is cheaper.
    """
    is_favoured, is_adjusted = os.getpriority(os.PRIO_PROCESS, 0) < 0, _has_own_oom_score()
    if not (is_favoured or is_adjusted):
        return then

    def lower() -> None:
        if is_favoured:
            os.setpriority(os.PRIO_PROCESS, 0, 0)
        if is_adjusted:
            _reset_oom_score(_OOM_SCORE)
        if then is not None:
            then()

    return lower


def lower_thread_priority() -> None:
    """Give up a raised CPU priority in the calling thread, for work that can wait for the services."""
    if os.getpriority(os.PRIO_PROCESS, 0) < 0:
        os.setpriority(os.PRIO_PROCESS, 0, 0)


def lower_child_priority(pid: int) -> None:
    """Give a program that has just started the normal priorities. Its earlier children keep theirs."""
    if os.getpriority(os.PRIO_PROCESS, 0) < 0:
        with suppress(OSError):
            os.setpriority(os.PRIO_PROCESS, pid, 0)
    if _has_own_oom_score():
        _reset_oom_score(_OOM_SCORE.parents[1] / str(pid) / _OOM_SCORE.name)


def _reset_oom_score(path: Path) -> None:
    # Without privileges, a write below the floor fails. In a user's systemd, the floor is 100.
    for value in (200, 100, 0):
        _write(path, value)


def _has_own_oom_score() -> bool:
    return not 0 <= _oom_score_adjust() < OOM_SCORE_ADJUST


def _oom_score_adjust() -> int:
    try:
        with _OOM_SCORE.open("rb", buffering=0) as file:
            return int(file.read())
    except OSError:
        return 0


def _write(path: Path, value: int) -> None:
    with suppress(OSError), path.open("wb", buffering=0) as file:
        file.write(b"%d" % value)
