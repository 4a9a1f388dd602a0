"""Tests that tell an OOM kill from another signal 9."""

import pytest

from engine.observe.host.procfs import read_oom_kills
from engine.observe.platforms.observed_state import ObservedState
from engine.observe.platforms.oom_kills import OomKillMatcher

UP, DEAD = ObservedState(True, "1"), ObservedState(False, exit="signal 9")
RESTARTED = ObservedState(True, "2", last_exit="signal 9")


@pytest.mark.parametrize(
    ("polls", "reason"),
    [
        ([(0, 4, UP), (10, 5, DEAD), (60, 5, DEAD)], "out of memory"),
        ([(0, 4, UP), (1, 5, UP), (2, 5, DEAD), (9, 5, RESTARTED)], "out of memory"),
        ([(0, 4, UP), (1, 5, RESTARTED)], "out of memory"),
        ([(0, 4, UP), (1, 5, RESTARTED), (2, 5, DEAD)], "signal 9"),
        ([(0, 4, UP), (60, 5, DEAD)], "signal 9"),
        ([(0, 4, UP), (1, 5, UP), (9, 5, DEAD)], "signal 9"),
        ([(0, 4, UP), (1, 4, DEAD), (2, 5, DEAD)], "signal 9"),
        ([(0, None, UP), (1, 5, DEAD)], "signal 9"),
        ([(0, 4, UP), (1, 5, ObservedState(False, exit="code 1"))], "code 1"),
    ],
)
def test_a_kill_is_for_memory_only_if_the_kernel_counted_one_just_before(polls, reason):
    matcher = OomKillMatcher()
    for now_s, count, state in polls:
        matcher.record_count(count, now_s)
        found = matcher.with_exit_reason("web", state)

    assert (found.exit or found.last_exit) == reason


def test_the_count_is_read_from_vmstat_or_is_unknown(tmp_path):
    assert read_oom_kills(tmp_path) is None
    (tmp_path / "vmstat").write_text("nr_free_pages 1\n" * 400 + "oom_kill 7\n")
    assert read_oom_kills(tmp_path) == 7
