"""What systemd logs about a timer's file explains the starts that it leaves out."""

import time

import pytest

from engine.integrations.systemd import unit_warnings
from engine.integrations.systemd.timers import timer_job
from engine.integrations.systemd.walk_journal import JournalEntry
from engine.observe.checks.model import FindingSeverity
from engine.observe.work.jobs import JobMemory, judge_job
from engine.observe.work.model import JobReading, JobRun

NOW_MS = 1_800_000_000_000
WAITING = {"SubState": "waiting", "NextElapseUSecRealtime": "Fri 2027-01-15 09:00:00 UTC"}


@pytest.fixture
def judge(tmp_path, monkeypatch):
    def judge(line, state, age_s=0):
        (path := tmp_path / "prune.timer").write_text(f"[Timer]\nOnBootSec=5m\n{line}\n")
        texts = (f"{path}:3: Some new words, ignoring.", f"{tmp_path}/other.timer:2: Wrong.")
        entries = [JournalEntry(time.time() - age_s, text, {}) for text in texts]
        monkeypatch.setattr(unit_warnings, "journal_entries", lambda *_: entries)
        timer = {"Id": "prune.timer", "Unit": "prune.service", "FragmentPath": str(path)}
        timer |= {"ActiveState": "active", "SubState": "elapsed"} | state
        runs = [JobRun(started_ms=NOW_MS - 9_000, ended_ms=NOW_MS - 8_000, failure="")]
        job = timer_job(timer, {}, runs, unit_warnings.read_warnings([timer]), 0, NOW_MS)
        return judge_job(JobReading(job=job), JobMemory(), NOW_MS).finding

    return judge


@pytest.mark.parametrize(
    ("line", "state", "words"),
    [
        ("OnCalendar=Sun 25:00", {}, "may not start again"),
        ("OnCalender=weekly", {}, "may not start again"),
        ("OnCalendar=Sun 25:00", WAITING, "misses some starts"),
        ("Unit=", {"LoadState": "bad-setting", "ActiveState": "inactive"}, "cannot load"),
    ],
)
def test_a_rejected_schedule_is_quoted(judge, line, state, words):
    finding = judge(line, state)

    assert (finding.check, finding.severity) == ("job.missed", FindingSeverity.WARNING)
    assert words in finding.summary
    assert "prune.timer:3: Some new words" in finding.summary


@pytest.mark.parametrize("state", [{}, WAITING])
def test_an_ignored_line_that_starts_nothing_is_no_finding(judge, state):
    assert judge("CatchUp=true", state) is None


def test_a_warning_about_an_earlier_version_of_the_file_is_no_finding(judge):
    assert judge("OnCalendar=weekly", WAITING, age_s=60) is None
