"""A real worker process counts as busy or stuck, and only a stuck one may be restarted."""

import subprocess
import sys
import time
from collections.abc import Iterator
from contextlib import contextmanager

import pytest
from msgspec.structs import replace

from engine.core.clock import SystemClock
from engine.core.types import FaultKind, OutcomeKind, RemediationPlan, StepExecuted
from engine.observe.checks.collector import CheckContext, ServiceTarget
from engine.observe.checks.datastores.queues import BUSY_CONSUMER, STUCK_CONSUMER
from engine.observe.checks.datastores.read.worker_activity import WorkerActivity
from engine.observe.checks.evidence.read.store import SnapshotStore
from engine.observe.checks.model import (
    CheckedObject,
    CheckFinding,
    CheckReport,
    CollectorStatus,
    FindingSeverity,
)
from engine.observe.topology.health import Availability, WorkHealth, WorkKind
from engine.remediation.actions.action_log import ActionLog
from engine.remediation.actuator.authorization import ActionRequest
from engine.server.actuator.worker_restarts import (
    MAX_RESTARTS_PER_HOUR,
    HeldJobGuard,
    WorkerRestartGuard,
)
from engine.server.delivery.evidence_recorder import EvidenceRecorder, MachineView
from tests.cluster_harness import PAYMENTS, restart
from tests.unit.remediation.actuator.fake_orchestrator import Machine, certify

STALL = CheckFinding(
    check=STUCK_CONSUMER.id,
    severity=FindingSeverity.CRITICAL,
    object=CheckedObject("queue", "mail"),
    summary="",
    service=PAYMENTS,
)
STATUS = CollectorStatus(name="queues", checks=(STUCK_CONSUMER.id,), ran_ms=1)
STUCK = CheckReport(at_ms=1, findings=(STALL,), collectors=(STATUS,))


def worker_restart() -> RemediationPlan:
    plan = restart()
    return replace(plan, hypothesis=replace(plan.hypothesis, kind=FaultKind.BACKLOG))


@contextmanager
def worker(job: str = "") -> Iterator[ServiceTarget]:
    """Run a process that repeats ``job``. Without a job, it waits for input that never comes."""
    code = f"print(flush=True)\nwhile True: {job or 'input()'}"
    with subprocess.Popen(
        (sys.executable, "-c", code), stdin=subprocess.PIPE, stdout=subprocess.PIPE
    ) as it:
        assert it.stdout is not None
        it.stdout.readline()
        try:
            yield ServiceTarget(name=PAYMENTS, pids=(it.pid,))
        finally:
            it.kill()


@pytest.mark.parametrize(("job", "check"), [("", STUCK_CONSUMER), ("pass", BUSY_CONSUMER)])
def test_a_worker_that_computes_is_busy_and_one_that_waits_is_stuck(job, check):
    activity = WorkerActivity()
    with worker(job) as target:
        activity.classify([STALL], CheckContext(now_ms=0, services=(target,)))
        # The readings claim a short span, so that a slow machine gives the same result.
        time.sleep(1)
        (found,) = activity.classify([STALL], CheckContext(now_ms=250, services=(target,)))

    assert found.check == check.id


def guard_for(directory, target, reports) -> WorkerRestartGuard:
    evidence = EvidenceRecorder(directory, SystemClock(), timeout_s=20)
    evidence.machine = MachineView(lambda: STUCK, lambda: [target])
    return WorkerRestartGuard(reports, evidence, ActionLog(directory / "limit", SystemClock()))


async def test_the_worker_is_saved_before_each_restart_up_to_the_limit(tmp_path):
    with worker() as target:
        guard = guard_for(tmp_path, target, lambda: STUCK)
        assert await guard.prepare("incident", restart()) is None
        answers = [
            await guard.prepare("incident", worker_restart())
            for _ in range(MAX_RESTARTS_PER_HOUR + 1)
        ]

    assert answers == [
        *[""] * MAX_RESTARTS_PER_HOUR,
        "the worker was restarted 3 times within an hour",
    ]
    _, snapshot = next(SnapshotStore(tmp_path).read())
    assert [it.pid for it in snapshot.services[0].processes] == list(target.pids)


async def test_a_worker_without_a_snapshot_is_not_restarted(tmp_path):
    evidence = EvidenceRecorder(tmp_path, SystemClock())
    guard = WorkerRestartGuard(
        lambda: STUCK, evidence, ActionLog(tmp_path / "limit", SystemClock())
    )

    assert (
        await guard.prepare("incident", worker_restart())
        == "the worker's stacks could not be saved in time"
    )


async def test_the_actuator_does_not_restart_a_worker_that_recovers_during_the_snapshot(tmp_path):
    machine = Machine(tmp_path / "journal.sqlite")
    with worker() as target:
        reports = iter((STUCK, replace(STUCK, findings=())))
        machine.shop.prepare = guard_for(tmp_path, target, reports.__next__).prepare
        await machine.execute(ActionRequest(certify(machine.harness, worker_restart())))

    assert not machine.shop.effects
    assert [it.outcome for it in machine.log.operations if isinstance(it, StepExecuted)] == [
        OutcomeKind.NOT_DONE
    ]


IDLE = WorkHealth(
    "mail", WorkKind.QUEUE, Availability.UP, consumers=(PAYMENTS,), jobs=(), read_ms=9
)
BUSY, OLD = replace(IDLE, jobs=("app.export",)), replace(IDLE, read_ms=1)


class Readings:
    """Checks that deliver their next reading when they are asked to hurry."""

    def __init__(self, rows):
        self.rows = rows

    @property
    def report(self):
        return CheckReport(at_ms=5, work=tuple(self.rows[:1]))

    def deepen(self):
        self.rows = self.rows[1:] or self.rows


@pytest.mark.parametrize(
    ("rows", "is_running", "is_restarted"),
    [
        pytest.param([BUSY, IDLE], True, True, id="a gap between jobs"),
        pytest.param([OLD, BUSY], True, False, id="a job since the vote"),
        pytest.param([replace(IDLE, jobs=None)], True, False, id="unknown jobs"),
        pytest.param(
            [WorkHealth("", WorkKind.WORKER, service=PAYMENTS)], True, False, id="no queue"
        ),
        pytest.param([BUSY], False, True, id="dead"),
        pytest.param([], True, True, id="no worker"),
    ],
)
async def test_any_unattended_restart_needs_a_new_reading_without_a_job(
    tmp_path, rows, is_running, is_restarted
):
    machine = Machine(tmp_path / "journal.sqlite")
    guard = HeldJobGuard(Readings(rows), lambda _: is_running, 60 if is_restarted else 0.2)
    machine.shop.unattended_objection = guard.objection
    await machine.execute(ActionRequest(certify(machine.harness, restart())))

    assert bool(machine.shop.effects) is is_restarted
