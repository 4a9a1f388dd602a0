"""What cron logs about a table decides whether its jobs start."""

import getpass
import gzip
import os
from datetime import UTC, datetime

import pytest

from engine.integrations.cron import scheduled_jobs as cron
from engine.integrations.cron.read import messages as cron_messages
from engine.integrations.cron.read.daemon import Daemon
from engine.integrations.cron.refusals import CronMessage, Refusals
from engine.integrations.cron.tables import entries_in

START_MS, DAEMON = 1_800_000_000_000, 77
USER, TABLE = getpass.getuser(), "/etc/cron.d/reports"
SYNTAX = (
    f"Error: bad day-of-month; while reading {TABLE}",
    "(*system*reports) ERROR (Syntax error, this crontab file will be ignored)",
)


class Cron:
    """A daemon with one table, whose log the test writes."""

    def __init__(self, patch, text):
        self.now_ms, self.messages, self.source = START_MS, [], cron.CronSource()
        self.edit(text)
        daemon = Daemon(DAEMON, START_MS, "UTC", 1)
        patch.setattr(cron, "table_files", lambda: {TABLE: self.status})
        patch.setattr(cron, "read_entries", lambda *_, **__: entries_in(TABLE, self.text))
        patch.setattr(cron, "find_daemon", lambda _: daemon)
        patch.setattr(cron, "running_jobs", lambda _: ())
        patch.setattr(cron, "mailed_lines", lambda _: ())
        patch.setattr(cron, "started_ms", lambda _: 0)
        patch.setattr(cron, "read_messages", self.read_messages)
        patch.setattr(cron.files, "exists", lambda _: True)

    def edit(self, text):
        times = dict.fromkeys(("st_mtime_ns", "st_ctime_ns"), self.now_ms * 1_000_000)
        self.text, self.status = text, os.stat_result((0,) * 10, times)

    def read_messages(self, since_ms, _now, pid=0):
        return [it for it in self.messages if it.at_ms >= since_ms and pid in (0, it.pid)][-20:]

    def log(self, *texts, pid=DAEMON):
        self.messages += (CronMessage(self.now_ms, pid, text) for text in texts)

    def obstacles(self, after_s=10):
        self.now_ms += 1_000 * after_s
        return {it.job.name: it.job.obstacle for it in self.source.read(self.now_ms)}


@pytest.mark.parametrize(
    ("text", "messages"),
    [
        ("0 4 32 * * root report\n", SYNTAX),
        ("\ufeff0 4 1 * * root report\n", SYNTAX),
        ("0 4 1 * * root report\nsome words\n", SYNTAX),
        ("@reboot root report\n", [f"(*system*reports) WRONG FILE OWNER ({TABLE})"]),
        ("0 4 1 * * root report\n", [f"(root) A REASON OF NEXT YEAR ({TABLE})"]),
    ],
)
def test_a_refused_table_is_quoted_even_after_many_later_runs(monkeypatch, text, messages):
    daemon = Cron(monkeypatch, text)
    daemon.log(*messages)
    daemon.log(*["(root) CMD (other)"] * 50, pid=5)

    assert daemon.obstacles(86_400) == {"reports": f"cron ignores {TABLE}: “{messages[0]}”"}


@pytest.mark.parametrize(
    ("later", "is_refused"),
    [
        ("(root) CMD (other)", True),
        (f"(*system*reports) RELOAD ({TABLE})", False),
        ("x" * 900, False),
    ],
    ids=["refused", "loaded since", "a reload may be unread"],
)
def test_a_refusal_is_found_in_a_rotated_log(monkeypatch, tmp_path, later, is_refused):
    daemon = Cron(monkeypatch, "0 4 32 * * root report\n")
    monkeypatch.setattr(cron_messages, "_FILES", (str(tmp_path / "syslog"),))
    monkeypatch.setattr(cron_messages, "MAX_SEARCHED_BYTES", 800)
    for day, (name, text) in enumerate(
        {"syslog.2.gz": SYNTAX[0], "syslog.1": later, "syslog": ""}.items()
    ):
        at_s = START_MS // 1_000 + day * 86_400
        pid = 5 if "CMD" in text else DAEMON
        line = (
            f"{datetime.fromtimestamp(at_s, UTC).isoformat()} host cron[{pid}]: {text}\n".encode()
        )
        (tmp_path / name).write_bytes(gzip.compress(line) if name.endswith(".gz") else line)
        os.utime(tmp_path / name, (at_s, at_s))

    assert ("bad day-of-month" in daemon.obstacles(3 * 86_400)["reports"]) == is_refused


def test_a_table_that_cron_accepts_has_no_obstacle(monkeypatch):
    daemon = Cron(monkeypatch, "A-B=c\n@reboot root x\n0 0 31 2 * root report")
    daemon.log("(CRON) INFO (pidfile fd = 3)", f"(*system*reports) RELOAD ({TABLE})")
    daemon.log(*SYNTAX, pid=DAEMON - 1)

    assert daemon.obstacles() == {"reports": ""}


def test_the_refusal_of_an_edit_is_read_although_no_job_is_due(monkeypatch):
    daemon = Cron(monkeypatch, "0 4 1 1 * root report\n")
    daemon.obstacles(600)
    daemon.edit("0 4 32 1 * root report\n")
    assert daemon.obstacles(50) == {"reports": ""}

    daemon.log(f"(*system*reports) RELOAD ({TABLE})", *SYNTAX)

    assert "bad day-of-month" in daemon.obstacles()["reports"]


@pytest.mark.parametrize("end", ["edit", "reload", "start"])
def test_a_refusal_ends(monkeypatch, end):
    daemon = Cron(monkeypatch, text := f"* * * * * {USER} report\n")
    daemon.log(f"(*system*reports) INSECURE MODE (group/other writable) ({TABLE})")
    assert "INSECURE" in daemon.obstacles()["reports"]

    if end == "edit":
        daemon.edit(text)
    elif end == "reload":
        daemon.log(f"(*system*reports) RELOAD ({TABLE})")
    else:
        daemon.log(f"({USER}) CMD (report)", pid=5)

    assert daemon.obstacles() == {"reports": ""}


@pytest.mark.parametrize(
    ("line", "name"), [("61 4 1 1 * root sales", "sales"), ("\ufeff# sales", "reports-table")]
)
def test_a_line_that_cronie_leaves_out_does_not_count_for_the_others(monkeypatch, line, name):
    daemon = Cron(monkeypatch, f"{line}\n0 4 1 1 * root reports\n")
    daemon.log(f"(CRON) bad minute ({TABLE})")

    obstacles = daemon.obstacles()

    assert (obstacles["reports"], "bad minute" in obstacles[name]) == ("", True)


@pytest.mark.parametrize(
    "text",
    [
        "Error: bad month; while reading crontab for user amy",
        "(amy) ORPHAN (no passwd entry)",
        "(amy) INSECURE MODE (mode 0600 expected) (crontabs/amy)",
        "(CRON) bad month (/var/spool/cron/amy)",
    ],
)
def test_a_users_table_is_recognised(text):
    refusals = Refusals(DAEMON)
    refusals.add(CronMessage(5_000, DAEMON, text))

    assert refusals.of_table("/var/spool/cron/crontabs/amy", 0).message.text == text
    assert refusals.of_table("/var/spool/cron/crontabs/root", 0) is None


def test_any_message_instead_of_a_start_explains_it_unless_it_names_another_user():
    refusals = Refusals(DAEMON)
    for text in ("Cannot make an entry for the session", "(bob) PAM ERROR (x)", "(amy) MAIL (x)"):
        refusals.add(CronMessage(61_000, 9, text))

    assert refusals.of_start("amy", 60_000).text.startswith("Cannot make")
    assert refusals.of_start("amy", 120_000) is None
