"""Cron's runs, from its log to the verdict, with real scripts, logs and backups."""

import getpass
import os

import pytest

from engine.integrations.cron import scheduled_jobs as cron
from engine.integrations.cron.read.daemon import Daemon
from engine.integrations.cron.refusals import CronMessage
from engine.integrations.cron.tables import entries_in
from engine.observe.checks.model import FindingSeverity
from engine.observe.work.jobs import JobMemory, judge_job
from engine.observe.work.model import MAX_RUNS
from engine.observe.work.read import jobs

USER = getpass.getuser()


class Machine:
    """A cron daemon that logs exit statuses, and a monitor that polls it every 10 s."""

    def __init__(self, patch, *commands):
        self.now_ms, self.pid = 1_800_000_000_000, 100
        self.messages, self.alive, self.memory, self.findings = [], {}, {}, []
        table = "".join(f"* * * * * {USER} {command}\n" for command in commands)
        status = type(
            "Status", (), dict.fromkeys(("st_ctime_ns", "st_mtime_ns"), 1_000_000 * self.now_ms)
        )
        daemon = Daemon(**dict.fromkeys(Daemon._fields, 1) | {"log_level": 5, "zone": "UTC"})
        patch.setattr(cron, "table_files", lambda: {"/etc/cron.d/t": status})
        patch.setattr(cron, "read_entries", lambda *_, **__: entries_in("/etc/cron.d/t", table))
        patch.setattr(cron, "find_daemon", lambda _: daemon)
        patch.setattr(cron, "running_jobs", lambda _: ())
        patch.setattr(cron, "mailed_lines", lambda _: ())
        patch.setattr(cron, "started_ms", lambda pid: self.alive.get(pid, 0))
        patch.setattr(
            cron, "read_messages", lambda since, *_: [m for m in self.messages if m.at_ms >= since]
        )
        patch.setattr(jobs, "JOB_SOURCES", type("Sources", (), {"all": {"cron": cron.CronSource}}))
        patch.setattr(jobs, "activity_of", lambda _: self.now_ms)
        patch.setattr(jobs, "read_wait", lambda *_: None)
        self.reader = jobs.JobReader()

    def start(self, command):
        self.pid += 1
        self.alive[self.pid] = self.now_ms
        self.messages.append(CronMessage(self.now_ms, self.pid, f"({USER}) CMD ({command})"))
        return self.pid

    def end(self, pid, status):
        del self.alive[pid]
        if status:
            text = f"(CRON) error (grandchild #{pid} failed with exit status {status})"
            self.messages.append(CronMessage(self.now_ms, 1, text))

    def write(self, path, text):
        with path.open("a") as file:
            file.write(text)
        os.utime(path, (self.now_ms / 1_000,) * 2)

    def wait(self, seconds):
        for _ in range(seconds // 10):
            self.now_ms += 10_000
            for reading in self.reader.read((), self.now_ms, frozenset())[0]:
                known = self.memory.get(reading.job.name, JobMemory())
                verdict = judge_job(reading, known, self.now_ms)
                self.memory[reading.job.name] = verdict.memory
                self.findings += filter(None, [verdict.finding])


class LockedJob(Machine):
    """A job that outlasts its period, and whose other starts give way."""

    def __init__(self, patch, directory, refusal, status):
        self.log, self.refusal, self.status = directory / "copy.log", refusal, status
        self.command = f"run-one copy >>{self.log} 2>&1"
        super().__init__(patch, self.command)

    def run(self, minutes, progress="", last_line="", status=0):
        pid = self.start(self.command)
        for _ in range(minutes):
            if progress:
                self.write(self.log, progress)
            self.wait(60)
            if self.refusal:
                self.write(self.log, self.refusal)
            self.end(self.start(self.command), self.status)
        self.wait(20)
        if last_line:
            self.write(self.log, last_line)
        self.end(pid, status)
        self.wait(40)


LOCKS = [("", 1), ("ERROR: already running\n", 3), ("already running\n", 0)]


@pytest.mark.parametrize(("refusal", "status"), LOCKS)
@pytest.mark.parametrize(("minutes", "progress"), [(4, "part 1\n"), (4, ""), (MAX_RUNS + 3, "")])
def test_skipped_runs_are_not_reported(monkeypatch, tmp_path, refusal, status, minutes, progress):
    job = LockedJob(monkeypatch, tmp_path, refusal, status)
    for _ in range(3):
        job.run(minutes, progress)
    assert job.findings == []


@pytest.mark.parametrize(("refusal", "status"), LOCKS)
def test_a_long_run_that_fails_pages_with_its_own_error(monkeypatch, tmp_path, refusal, status):
    job = LockedJob(monkeypatch, tmp_path, refusal, status)
    job.run(4, "part 1\n")
    for _ in range(3):
        job.run(4, "part 1\n", "cp: cannot create 'b': No space left on device\n", 2)
    last = job.findings[-1]
    assert (last.severity, last.value) == (FindingSeverity.CRITICAL, 3)
    assert "No space left" in last.summary


@pytest.mark.parametrize(
    ("line", "status"), [("[ $(date +%w) = 0 ] && {}", 1), ("[ -e /x ] || {}", 0)]
)
def test_a_line_whose_test_is_false_is_not_blamed_for_a_shared_script(
    monkeypatch, tmp_path, line, status
):
    (backups := tmp_path / "backups").mkdir()
    (script := tmp_path / "save").write_text(f"#!/bin/sh\ndump >{backups}/db-$(date +%s).sql\n")
    script.chmod(0o755)
    rare = line.format(script)
    machine = Machine(monkeypatch, str(script), rare.replace("%", r"\%"))
    for size in (9_000, 9_000, 9_000, 0, 0, 0):
        machine.end(machine.start(script), 0)
        machine.end(machine.start(rare), status)
        machine.write(backups / f"db-{machine.now_ms}.sql", "x" * size)
        machine.wait(60)
    assert {finding.object.name for finding in machine.findings} == {"save"}


@pytest.mark.parametrize(
    "script",
    [
        "dump --database stock >{}/stock-$(date +%s).sql",
        "for name in $(list); do dump $name >{}/$name-$(date +%s).sql; done",
        "cd {}; dump --database stock >stock-$(date +%s).sql",
    ],
)
def test_a_job_is_not_blamed_for_the_file_that_its_neighbour_names(monkeypatch, tmp_path, script):
    (backups := tmp_path / "backups").mkdir()
    scripts = {"good": script, "bad": "dump -f {}/database-$(date +%s).sql"}
    for name, text in scripts.items():
        (tmp_path / name).write_text(f"#!/bin/sh\n{text.format(backups)}\n")
        (tmp_path / name).chmod(0o755)
    machine = Machine(monkeypatch, *(str(tmp_path / name) for name in scripts))
    for _ in range(4):
        for name in scripts:
            machine.end(machine.start(tmp_path / name), 0)
        machine.write(backups / f"stock-{machine.now_ms}.sql", "x" * 9_000)
        machine.write(backups / f"database-{machine.now_ms}.sql", "")
        machine.wait(60)
    assert {finding.object.name for finding in machine.findings} == {"bad"}
    assert [it.last.size for it in machine.memory["good"].outputs.values()] == [9_000]


@pytest.mark.parametrize("has_run", [False, True])
def test_just_after_the_boot_a_daemon_is_stopped_only_if_it_has_run(monkeypatch, has_run):
    machine = Machine(monkeypatch, "/bin/true")
    machine.alive[1] = machine.now_ms
    monkeypatch.setattr(cron, "find_daemon", lambda _: None)
    monkeypatch.setattr(cron, "has_run_since_boot", lambda: has_run)
    machine.wait(10)
    assert ["daemon is not running" in it.summary for it in machine.findings] == [True] * has_run
