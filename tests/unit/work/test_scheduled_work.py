"""Jobs whose commands have a condition or start a worker, read from real scripts."""

import getpass
import os

import pytest
from msgspec.structs import replace

from engine.observe.checks.collector import CheckContext
from engine.observe.checks.datastores.queue_history import QueueHistory
from engine.observe.checks.datastores.queue_reading import QueueReading
from engine.observe.checks.datastores.settings import StoreType
from engine.observe.checks.datastores.store import Store
from engine.observe.checks.model import FindingSeverity
from engine.observe.work.model import JobDefinition, JobRun, ScheduledJob
from engine.observe.work.read import jobs
from engine.observe.work.read.consumers import ConsumerReader

START_MS, PERIOD_S = 10**12, 600


class Scheduler:
    """A source of one job."""

    units = ("scheduler.service",)
    command, runs, missed = "", (), 0

    def read(self, now_ms):
        job = ScheduledJob(
            name="mailer",
            origin="t:1",
            schedule="*/10 * * * *",
            user=getpass.getuser(),
            period_ms=1_000 * PERIOD_S,
            next_ms=now_ms + 1,
            runs=self.runs,
            missed=self.missed,
        )
        return [JobDefinition(job, self.command, {})]


@pytest.fixture
def scheduler(monkeypatch):
    source = Scheduler()
    sources = type("Sources", (), {"all": {"test": lambda: source}})
    monkeypatch.setattr(jobs, "JOB_SOURCES", sources)
    return source


@pytest.mark.parametrize(
    ("failure", "lines", "expected"),
    [
        ("exit code 1", (), None),
        ("exit code 1", ("no such table",), "exit code 1"),
        ("exit code 2", (), "exit code 2"),
    ],
)
def test_a_false_condition_leaves_the_result_unknown(scheduler, failure, lines, expected):
    scheduler.command = '[ "$(date +%d)" = 01 ] && report'
    scheduler.runs = (JobRun(started_ms=START_MS, failure=failure, lines=lines),)

    (reading,), _ = jobs.JobReader().read((), START_MS + 9_000, frozenset())

    assert reading.job.runs[0].failure == expected


class Mailbox:
    """A queue that gets one job every 10 s."""

    def __init__(self, scheduler):
        self.scheduler, self.reader, self.history = scheduler, ConsumerReader("db"), QueueHistory()
        self.queue = QueueReading(name="mail", plain_name="mail", system="RQ", length=5, position=1)
        self.now_ms = START_MS

    def wait(self, seconds):
        """Return the findings that somebody would be notified of."""
        found = []
        for _ in range(seconds // 10):
            self.now_ms += 10_000
            self.queue = replace(self.queue, length=self.queue.length + 1)
            self.reader.recognise(CheckContext(now_ms=self.now_ms))
            queues = self.reader.with_workers([self.queue])
            found += self.history.findings(Store("db", StoreType.REDIS), queues, self.now_ms)
        return [finding for finding in found if finding.severity > FindingSeverity.INFO]

    def run(self, *, works=True):
        run = JobRun(started_ms=self.now_ms + 1_000, ended_ms=self.now_ms + 3_000)
        self.scheduler.runs += (run,)
        if works:
            self.queue = replace(self.queue, length=0, position=self.queue.position + 1)


@pytest.fixture(params=["exec rq worker --burst mail", "exec php artisan mail:send"])
def mailbox(request, scheduler, tmp_path):
    (script := tmp_path / "mailer").write_text(f"#!/bin/sh\ncd /srv\n{request.param}\n")
    script.chmod(0o755)
    scheduler.command = str(script)
    mailbox = Mailbox(scheduler)
    assert mailbox.wait(20) == []
    for _ in range(3):
        mailbox.run()
        assert mailbox.wait(PERIOD_S) == []
    return mailbox


def test_a_run_that_leaves_the_waiting_jobs_pages(mailbox):
    mailbox.run(works=False)

    last = mailbox.wait(90)[-1]

    assert last.severity is FindingSeverity.CRITICAL
    assert "scheduled job mailer has not taken them" in last.summary


def test_a_run_that_does_not_start_pages(mailbox):
    mailbox.scheduler.missed = 1

    assert mailbox.wait(90)[-1].severity is FindingSeverity.CRITICAL


@pytest.mark.parametrize(
    ("line", "shows_work"), [("mail 7 sent", True), ("waiting for lock", False)]
)
def test_only_finished_work_in_its_log_excuses_a_long_run(scheduler, tmp_path, line, shows_work):
    (log := tmp_path / "mailer.log").write_text(f"{line}\n")
    scheduler.command = f"flock -n /run/a.lock mailer >>{log} 2>&1"
    scheduler.runs = (JobRun(started_ms=START_MS, pid=os.getpid()),)

    (reading,), _ = jobs.JobReader().read((), START_MS + 900_000, frozenset())

    assert bool(reading.logged_ms) is shows_work
