"""Crontabs, their due times and cron's log."""

from datetime import UTC, datetime
from zoneinfo import ZoneInfo

import pytest

from engine.integrations.cron.log import CronLog, run_key, syslog_messages
from engine.integrations.cron.tables import due_times, entries_in

BERLIN = ZoneInfo("Europe/Berlin")


@pytest.mark.parametrize(
    ("day", "expected"),
    [
        ((2027, 3, 28), ["28 03:00+0200", "29 02:30+0200"]),
        ((2027, 10, 31), ["31 02:30+0200", "01 02:30+0100"]),
    ],
)
def test_a_nightly_job_is_due_once_when_the_clocks_change(day, expected):
    times = due_times(
        "30 2 * * *", BERLIN, int(datetime(*day, tzinfo=BERLIN).timestamp() * 1_000), 2
    )
    assert [f"{datetime.fromtimestamp(it / 1_000, BERLIN):%d %H:%M%z}" for it in times] == expected
    assert due_times("30 2 * * *", BERLIN, times[-1], -2) == times


@pytest.mark.parametrize("schedule", ["61 * * * *", "0 0 30 2 *", "~ * * * *", "@often"])
def test_an_invalid_schedule_has_no_times(schedule):
    assert due_times(schedule, UTC, 10**12, 1) == []


@pytest.mark.parametrize(
    ("line", "obstacle"),
    [
        ("0 3 * * * root dump >/b/$(date +%F)", "unescaped %"),
        ("@daily root /opt/backup\r", "Windows"),
        (r"0 3 * * * root dump >/b/$(date +\%F)", ""),
        ("0 3 * * * root mail ops%the input", ""),
    ],
)
def test_a_line_that_cron_cannot_run_is_explained(line, obstacle):
    _, entry = entries_in("/etc/cron.d/x", f"# a comment\nA = 'b c'\n@reboot root x\n{line}\n")
    assert (entry.line, entry.variables) == (4, {"A": "b c"})
    assert obstacle in entry.obstacle
    assert bool(obstacle) == bool(entry.obstacle)


def test_a_run_and_its_failure_are_read_once_from_last_years_syslog():
    text = (
        "Dec 31 23:59:01 h CRON[8]: (app) CMD (/opt/x  -v)\n"
        "Dec 31 23:59:02 h CRON[7]: (CRON) error (grandchild #8 failed with exit status 3)\n"
    )
    log, now = CronLog(), datetime(2027, 1, 1, tzinfo=UTC)
    log.add(syslog_messages(text * 2, now))
    (run,) = log.runs[run_key("app", "/opt/x\t-v")]
    assert (now.timestamp() - run.started_ms / 1_000, run.failure) == (59, "exit code 3")
