"""A job fails in four ways, and pages only with evidence."""

import pytest
from msgspec.structs import replace

from engine.config.loader import EngineSettings
from engine.observe.checks.collector import ServiceTarget
from engine.observe.checks.model import FindingSeverity
from engine.observe.fleet.manifest import ReportedFleetStatus
from engine.observe.topology.health import Availability
from engine.observe.work.jobs import JobMemory, judge_job
from engine.observe.work.model import (
    MAX_RUNS,
    JobLock,
    JobReading,
    JobRun,
    ScheduledJob,
    Wait,
    WrittenFile,
)
from engine.observe.work.scripts import expanded, final_condition, mentions_in, program_of
from engine.server.walks.walked_services import monitored_services
from tests.cluster_harness import MANIFEST

HOUR = 3_600_000
INFO, WARNING, CRITICAL = FindingSeverity


class Backup:
    """An hourly job that is judged after each run."""

    def __init__(self, good_runs=3, **fields):
        self.job = ScheduledJob(
            name="backup", origin="t:1", schedule="@hourly", period_ms=HOUR, **fields
        )
        self.now, self.memory, self.files = 1_000 * HOUR, JobMemory(), ()
        for _ in range(good_runs):
            assert self.run(50_000).finding is None

    def run(self, size=None, lock=None, **fields):
        self.now += HOUR
        run = JobRun(started_ms=self.now, ended_ms=self.now + 5_000, **fields)
        self.job = replace(self.job, runs=(*self.job.runs, run)[-MAX_RUNS:])
        if size is not None:
            file = WrittenFile(self.now + 900, size, f"/b/db-{self.now}.sql.gz")
            self.files = (*self.files[-6:], file)
        return self.judge(lock=lock)

    def judge(self, after_ms=6_000, **fields):
        reading = JobReading(job=self.job, files=self.files, **fields)
        verdict = judge_job(reading, self.memory, self.now + after_ms)
        self.memory = verdict.memory
        return verdict


def outcome(verdict):
    return verdict.finding and (verdict.finding.check, verdict.finding.severity)


def test_a_repeated_failure_pages_with_the_jobs_own_error():
    job, lines = Backup(), ("Traceback (most recent call last):", '  File "x"', "KeyError: 'id'")
    good_ms = job.judge().health.succeeded_ms
    assert outcome(job.run(lines=lines)) == ("job.failed", WARNING)
    second = job.run(lines=lines)
    assert outcome(second) == ("job.failed", CRITICAL)
    assert "KeyError" in second.finding.summary
    assert second.health.succeeded_ms == good_ms
    assert job.run(50_000, failure="").health.state is Availability.UP


@pytest.mark.parametrize(
    "lines",
    [
        ("Removed 3 invalid sessions",),
        ("done, 0 errors",),
        ("ERROR row 5 skipped", "Done"),
        ("sent 4, failed: 0",),
        ("WARNING could not lower the priority",),
    ],
)
def test_harmless_output_is_no_failure(lines):
    assert Backup().run(50_000, lines=lines).finding is None


@pytest.mark.parametrize(
    ("good_runs", "is_packaged", "severity"), [(0, False, WARNING), (3, True, INFO)]
)
def test_a_packaged_job_or_one_that_never_worked_pages_nobody(good_runs, is_packaged, severity):
    job = Backup(good_runs, is_packaged=is_packaged)
    assert {outcome(job.run(failure="exit code 1")) for _ in range(5)} == {("job.failed", severity)}


def test_a_job_without_any_evidence_is_not_called_healthy():
    health = Backup(0).run().health
    assert (health.state, health.succeeded_ms) == (Availability.UNKNOWN, 0)
    assert "heartbeat" in health.detail


def test_a_written_file_is_no_success():
    health = Backup().run(50_000).health
    assert (health.state, health.succeeded_ms) == (Availability.UNKNOWN, 0)
    assert "wrote 48.8 KiB" in health.detail
    assert "not checked" in health.detail


@pytest.mark.parametrize("failure", [None, ""])
def test_a_repeated_error_warns_although_the_script_reports_success(failure):
    job, lines = Backup(), ("mv: cannot move 'a' to '/mnt/b': No such device", "Upload done")
    first = job.run(50_000, lines=lines, failure=failure)
    assert (first.finding, first.health.state) == (None, Availability.UNKNOWN)
    second = job.run(50_000, lines=lines, failure=failure)
    assert outcome(second) == ("job.output", WARNING)
    assert "cannot move" in second.finding.summary


@pytest.mark.parametrize(
    ("lines", "is_up"),
    [
        (("Backup completed with errors",), False),
        (("Finished with exit code 2",), False),
        (('{"ok": false}',), False),
        (("finished: 0 files copied, 3 errors",), False),
        (("Finished with exit code 0",), True),
        (("done, 0 errors",), True),
        (("sent 4, failed: 0",), True),
        (("scrub done", "errors: No known data errors"), True),
    ],
)
def test_a_closing_word_beside_a_failure_is_no_success(lines, is_up):
    health = Backup(0).run(lines=lines).health
    assert (health.state is Availability.UP) is is_up


def test_a_retry_that_succeeds_is_no_repeated_error():
    job, lines = Backup(), ("Attempt 1 failed: timeout, retrying", "Upload done")
    verdicts = [job.run(50_000, lines=lines, failure="") for _ in range(3)]
    assert {(it.finding, it.health.state) for it in verdicts} == {(None, Availability.UP)}


@pytest.mark.parametrize("waits_for_state", [True, False])
def test_a_condition_other_than_the_date_warns_after_days(waits_for_state):
    job = Backup(0)
    job.run(failure="")
    found = []
    for _ in range(80):
        job.run()
        found.append(outcome(job.judge(waits_for_state=waits_for_state)))
    assert set(found[:72]) == {None}
    assert found[-1] == (("job.output", WARNING) if waits_for_state else None)


def test_a_skipped_run_is_neither_a_failure_nor_a_success():
    job = Backup()
    succeeded_ms = job.run(50_000, failure="").health.succeeded_ms
    verdicts = [job.run(failure="", is_skipped=True) for _ in range(9)]
    assert {(it.finding, it.health.succeeded_ms) for it in verdicts} == {(None, succeeded_ms)}


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        ("[ * = 01 ] && /opt/report", True),
        ("cd /srv && test -f flag && ./sync >>log 2>&1", True),
        ("sleep 5; [[ * -le 7 ]] && { a; b; }", True),
        ("! pgrep -x mailer && mailer", True),
        ("#!/bin/sh\nfetch\n[ -s new ] && import new\n", True),
        ("test -x /opt/report && /opt/report", False),
        ("dump >a && gzip a", False),
        ("mountpoint -q /b && rsync a /b", False),
        ("[ -d a ] && cleanup; backup", False),
        ("cd /srv && ./sync", False),
        ("", False),
    ],
)
def test_only_a_final_test_explains_a_silent_exit_with_1(text, expected):
    assert bool(final_condition(text)) is expected


@pytest.mark.parametrize(
    ("evidence", "is_reported"),
    [({}, True), ({"starts_worker": True}, False), ({"logged_ms": 1_004 * HOUR + 600_000}, False)],
)
def test_a_worker_that_its_schedule_has_replaced_need_not_finish(evidence, is_reported):
    job = Backup()
    job.job = replace(job.job, period_ms=60_000)
    job.run(pid=7)
    verdict = job.judge(600_000, **evidence)
    assert (verdict.finding is not None) is is_reported
    assert verdict.health.state is not Availability.UP


def test_empty_backups_never_become_normal():
    job = Backup()
    job.run(20, failure="")
    assert {outcome(job.run(20, failure="")) for _ in range(200)} == {("job.output", CRITICAL)}


def test_an_empty_backup_is_found_without_history():
    job = Backup()
    job.run(20, lines=("pg_dump: error: no such database", "finished"))
    job.memory = JobMemory()
    assert "pg_dump: error" in job.judge().finding.summary


def test_a_smaller_file_without_an_error_only_warns():
    job = Backup()
    assert job.run(30_000).finding is None
    assert {outcome(job.run(900)) for _ in range(5)} == {("job.output", WARNING)}


def test_a_stale_lock_explains_missing_output_and_is_not_learned():
    job = Backup()
    lock = JobLock("/run/b.lock", job.now + HOUR // 2)
    found = [job.run(lock=lock, lines=("already running",)) for _ in range(4)][-1]
    assert outcome(found) == ("job.output", CRITICAL)
    assert lock.path in found.finding.summary
    job.judge()  # Somebody has removed the lock.
    job.run(50_000)
    assert outcome(job.run()) == ("job.output", WARNING)


def test_a_job_that_has_nothing_to_write_at_night_warns_only_in_the_first_night():
    job = Backup()
    assert {outcome(job.run()) for _ in range(8)} == {("job.output", WARNING)}
    job.run(50_000)
    assert {outcome(job.run()) for _ in range(9)} == {None}


def test_a_long_run_pages_only_once_it_is_blocked():
    job, wait = Backup(), Wait("waits for a response from 192.0.2.1:22", is_socket=True)
    assert job.run(pid=7).finding is None
    assert outcome(job.judge(3 * HOUR, wait=wait, activity=1)) == ("job.unfinished", WARNING)
    assert outcome(job.judge(4 * HOUR, wait=wait, activity=2)) == ("job.unfinished", WARNING)
    assert outcome(job.judge(5 * HOUR, wait=wait, activity=2)) == ("job.unfinished", CRITICAL)


def test_an_entry_that_keeps_a_daemon_running_is_no_problem():
    job = Backup(0)
    job.run(pid=7)
    assert {outcome(job.run()) for _ in range(5)} == {None}


@pytest.mark.parametrize(
    ("command", "program"),
    [
        ("cd /srv && nice -n 5 /srv/venv/bin/python manage.py clear >>x.log", "manage.py"),
        ("/usr/bin/flock -w 5 /var/lib/app/plant /opt/sync", "/opt/sync"),
        ("flock -n /tmp/busy -c '/opt/sync --all'", "/opt/sync"),
        ("PGPASSWORD=x flock -n /run/a.lock /opt/sync 2>&1 | logger", "/opt/sync"),
        ("test -x /a || { /b; }", "/b"),
    ],
)
def test_the_program_is_found_behind_its_wrappers(command, program):
    assert program_of(command, {}) == program


def test_a_script_names_its_output_its_log_and_its_lock():
    script = 'D=${D:-/b}\nL=/run/x.lock\ndump >"$D/db-$(date +%F).sql"\nrm $L\n# /old\n'
    found = mentions_in("x >>out.log 2>&1", expanded(script, {}), "/srv")
    assert "/b/db-*.sql" in found.paths
    assert "/old" not in found.paths
    assert (found.logs, found.locks, found.removes_lock) == (
        ("/srv/out.log",),
        ("/run/x.lock",),
        True,
    )
    assert found.names_file("/b/db-2027-01-02.sql.gz")
    assert not found.names_file("/b/photos-2027.tar")


def test_a_file_that_is_seen_before_its_run_is_logged_stays_expected():
    job = Backup()
    at_ms = job.now + HOUR
    job.files += (WrittenFile(at_ms + 900, 50_000, f"/b/db-{at_ms}.sql.gz"),)
    job.judge(HOUR + 1_000)
    assert job.run().health.detail.startswith("wrote")
    assert outcome(job.run()) == ("job.output", WARNING)


@pytest.mark.parametrize(
    "prefix",
    ["KEY=wJal/bPxRfi", "KEY='a;Tr0ub'", 'KEY="two words"', "KEY=$PHRASE", "sudo -u www-data"],
)
def test_no_password_becomes_the_name_of_a_job(prefix):
    assert program_of(f"{prefix} borg create", {"PHRASE": "correct horse"}) == "borg"


@pytest.mark.parametrize(
    "text",
    [
        "  2027-01-03 03:00:01 Running [backup:run] ..... 812ms FAIL",
        "Killed",
        "Fatal: unable to open config file\nIs there a repository at this location?\n/b",
        'Traceback (most recent call last):\n  File "a", line 1\napp.DoesNotExist: no site',
    ],
)
def test_a_failure_without_a_level_is_found(text):
    assert outcome(Backup(0).run(lines=tuple(text.split("\n")))) == ("job.failed", WARNING)


def test_unrecognised_output_is_no_success():
    assert Backup(0).run(lines=("Is borg on the server?",)).health.state is Availability.UNKNOWN


@pytest.mark.parametrize("failure", ["exit code 1", "", None])
@pytest.mark.parametrize("lines", [(), ("part 7 copied",), ("ERROR: already running",)])
def test_runs_that_give_way_to_a_long_one_have_not_failed(failure, lines):
    job = Backup()
    job.run(pid=5)
    assert job.run(failure=failure, lines=lines).finding is None


def test_runs_that_gave_way_before_the_monitor_started_have_not_failed():
    job = Backup(0)
    job.memory = JobMemory(has_worked=True, longest_ms=4 * HOUR)
    found = []
    for failure in ("", *["exit code 1"] * 5):
        job.now += HOUR
        job.job = replace(
            job.job, runs=(*job.job.runs, JobRun(started_ms=job.now, failure=failure))
        )
        found.append(outcome(job.judge()))
    assert found == [None] * 4 + [("job.failed", WARNING), ("job.failed", CRITICAL)]


def test_a_slow_job_that_hangs_with_its_lock_pages():
    job = Backup()
    job.job = replace(job.job, period_ms=60_000)
    job.memory = replace(job.memory, longest_ms=250_000)
    job.run(pid=7)
    job.run(failure="exit code 1")
    assert job.judge(activity=1).finding is None
    assert job.judge(HOUR, activity=2).finding is None
    assert outcome(job.judge(2 * HOUR, activity=2)) == ("job.unfinished", CRITICAL)


def test_an_accepted_run_with_an_error_is_no_success():
    job, lines = Backup(0), ("scp: cannot stat 'a': No such file or directory",)
    assert {job.run(failure="", lines=lines).health.succeeded_ms for _ in range(4)} == {0}


@pytest.mark.parametrize("size", [400, None])
def test_a_lost_backup_pages_and_is_never_learned(size):
    job = Backup()
    assert [outcome(job.run(size)) for _ in range(200)][-1] == ("job.output", CRITICAL)


def test_another_command_does_not_inherit_the_outputs():
    job = Backup()
    job.files = ()
    assert job.run().finding is not None
    assert job.judge(version=7).finding is None


def test_a_file_that_changes_between_runs_proves_no_success():
    job = Backup(0)
    for _ in range(4):
        assert job.run(50_000).health.state is Availability.UNKNOWN
        job.files += (WrittenFile(job.now + 300_000, 50_000, "/b/db-1.sql.gz"),)
        job.judge(300_500)


def test_a_backup_to_a_repository_is_judged_by_the_size_that_it_reports():
    job = Backup(0)
    for _ in range(3):
        assert (
            job.run(failure="", lines=("processed 2 files, 900.007 KiB in 0:00",)).finding is None
        )
    for _ in range(20):
        found = job.run(failure="", lines=("processed 1 files, 7 B in 0:00",)).finding
        assert "7 bytes instead of the usual 900" in found.summary


@pytest.mark.parametrize(
    ("blocker", "severity"), [("", WARNING), ("Session 7 blocks 1 query of pg_dump.", CRITICAL)]
)
def test_a_dump_behind_a_lock_pages_sooner_than_a_long_query(blocker, severity):
    job, wait = Backup(), Wait("waits for a response from db", is_socket=True, service="db")
    job.run(pid=7)
    for after_ms in (3 * HOUR, 3 * HOUR + 240_000):
        found = job.judge(after_ms, wait=wait, activity=1, blocker=blocker).finding
    assert (found.severity, found.summary.endswith(blocker)) == (severity, True)


def test_a_job_keeps_its_service_before_its_state_is_read():
    targets = [ServiceTarget(name="export", is_job=True), ServiceTarget(name="web")]

    found = monitored_services(targets, MANIFEST, EngineSettings(), ReportedFleetStatus(()))

    assert [(service.name, service.is_running) for service in found] == [("export", False)]


def test_a_stopped_scheduler_and_a_broken_script_are_both_stated():
    verdict = Backup(0, obstacle="the daemon is stopped").judge(defect="/b/run does not exist")
    assert "the daemon is stopped" in verdict.finding.summary
    assert "/b/run does not exist" in verdict.finding.summary
