"""A worker's silence pages only with evidence of a stall."""

import pytest

from engine.observe.checks.model import FindingSeverity
from engine.observe.topology.health import Availability
from engine.observe.work.log_lines import reports_work
from engine.observe.work.model import Wait
from engine.observe.work.rhythm import kind_of
from engine.observe.work.workers import (
    WorkerLog,
    WorkerMemory,
    WorkerSituation,
    judge_worker,
    with_log,
)

INFO, WARNING, CRITICAL = FindingSeverity
API = Wait("waits for a response from 192.0.2.1:443", is_socket=True)


class Worker:
    """A worker that has logged one line every 10 s."""

    def __init__(self):
        self.now, self.memory = 10**12, WorkerMemory()
        assert self.spend(300, kinds=[1]) == set()

    def spend(self, seconds, kinds=(), error="", **situation):
        """Return the severities of the findings in that time."""
        found = set()
        for _ in range(seconds // 10):
            self.now += 10_000
            log = WorkerLog(tuple((self.now, it) for it in kinds), (self.now,) * bool(error), error)
            self.memory, self.health, finding = judge_worker(
                "w", with_log(self.memory, log, self.now), WorkerSituation(**situation), self.now
            )
            found |= {finding.severity} if finding else set()
        return found


@pytest.mark.parametrize(
    ("line", "state"),
    [
        ("10:00:00 invoice 7 sent", Availability.UP),
        ("still alive", Availability.UNKNOWN),
        ("heartbeat sent", Availability.UNKNOWN),
        ("processed 0 messages", Availability.UNKNOWN),
        ("polling", Availability.UNKNOWN),
    ],
)
def test_only_a_line_that_reports_finished_work_makes_a_worker_healthy(line, state):
    lines = tuple((10**12 + 5_000 * at, 1) for at in range(20))
    log, now_ms = WorkerLog(lines, idle_kinds=() if reports_work(line) else (1,)), lines[-1][0]
    verdict = judge_worker("w", with_log(WorkerMemory(), log, now_ms), WorkerSituation(), now_ms)
    assert (verdict.health.state, verdict.finding) == (state, None)


def test_each_stall_is_found_as_quickly_as_the_first():
    worker = Worker()
    for _ in range(4):
        assert worker.spend(50, wait=API) == {CRITICAL}
        worker.spend(600, wait=API)
        assert worker.spend(60, kinds=[1]) == set()


def test_a_worker_that_is_quiet_every_night_is_healthy_then_but_not_at_noon():
    worker = Worker()
    assert worker.spend(8 * 3_600) == {WARNING}
    worker.spend(16 * 3_600, kinds=[1])
    assert worker.spend(8 * 3_600) == set()
    assert worker.health.state is Availability.UP
    worker.spend(6 * 3_600, kinds=[1])
    assert worker.spend(60) == {WARNING}


@pytest.mark.parametrize(
    "situation", [{"has_queue": True}, {"waits_for_store": True}, {"excuse": "db is down"}]
)
def test_waiting_for_work_or_for_a_known_problem_pages_nobody(situation):
    assert CRITICAL not in Worker().spend(600, wait=API, **situation)


@pytest.mark.parametrize(
    ("is_unknown", "state"), [(False, Availability.UP), (True, Availability.UNKNOWN)]
)
def test_a_quiet_worker_is_healthy_only_while_its_queue_is_known(is_unknown, state):
    worker = Worker()
    assert worker.spend(120, has_queue=True, is_queue_unknown=is_unknown) == set()
    assert worker.health.state is state


def test_errors_instead_of_results_are_a_stall_although_other_lines_go_on():
    worker = Worker()
    worker.spend(300, kinds=[1, 2])
    assert CRITICAL in worker.spend(60, kinds=[2], error="“KeyError”", has_queue=True)
    assert "KeyError" in worker.health.detail


def test_errors_beside_results_are_no_stall():
    assert Worker().spend(600, kinds=[1], error="“bounce”") == {INFO}


def test_silence_since_the_brokers_restart_is_a_stall():
    worker = Worker()
    assert CRITICAL in worker.spend(60, servers=(("broker", worker.now + 2_000),))


def test_a_release_may_change_the_line():
    worker = Worker()
    assert CRITICAL not in worker.spend(200, kinds=[2])
    assert worker.health.state is Availability.UP


def test_a_line_keeps_its_kind_across_midnight():
    assert kind_of("Sat Jan 31 23:59:59 sent to a@b.test") == kind_of(
        "Sun Feb 1 0:00:00 sent to c@d.test"
    )
    assert kind_of("Task a[1] received") != kind_of("Task a[1] succeeded in 2s")


def test_a_stall_does_not_end_because_a_parent_process_stirs():
    worker = Worker()
    worker.spend(60, wait=API)
    assert worker.spend(10, wait=API, activity=1) == {CRITICAL}


def test_one_pause_does_not_excuse_another_in_the_same_hour():
    worker = Worker()
    worker.spend(300)
    worker.spend(300, kinds=[1])
    assert worker.spend(100) == {WARNING}


def test_a_silence_that_a_restart_ends_is_not_learned():
    worker = Worker()
    worker.spend(300)
    resumed = WorkerLog(((worker.now, 1),))
    assert len(with_log(worker.memory, resumed, worker.now).pauses) == 1
    assert with_log(worker.memory, resumed, worker.now, pids=(7,)).pauses == ()
