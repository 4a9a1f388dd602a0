"""The check of Postfix's queue, on a queue directory that the test writes."""

import os
import shutil
import subprocess
import time

import pytest

from engine.integrations.postfix import read
from engine.integrations.postfix.deferrals import Reason, parse_deferrals
from engine.observe.checks.collector import CheckContext, CheckUnavailableError, ServiceTarget
from engine.observe.checks.collectors import machine_collectors
from engine.observe.checks.model import FindingSeverity
from engine.observe.checks.settings import ChecksConfig
from tests.programs import installed
from tests.replayed import record, replay

INFO, WARNING = FindingSeverity.INFO, FindingSeverity.WARNING
LOCAL = "connect to mail.example.test[private/dovecot-lmtp]: No such file or directory"
REMOTE = "host mx.example.org[9.9.9.9] said: 450 4.2.0 <bob@example.org>: try again, bob"


def log_of(reason):
    return (
        f"\n<bob@example.org>: {reason}\nrecipient=bob@example.org\noffset=500\nstatus=4.4.1\n"
        f"action=delayed\nreason={reason}\n\n"
    )


class Queue:
    def __init__(self, directory, pid):
        self.directory, self.services = directory, (ServiceTarget(name="mail", pids=(pid,)),)
        self.count, self.now_s = 0, int(time.time())

    def add(self, age_s, reason=None, queue="deferred"):
        self.count += 1
        name = f"{self.count % 16:X}/{self.count:010X}"
        records = [(b"C", b" " * 95), (b"T", b"%d 1" % (self.now_s - age_s)), (b"S", b"amy@a.test")]
        contents = {queue: b"".join(kind + bytes([len(it)]) + it for kind, it in records)}
        for directory, content in (
            contents | {"defer": log_of(reason).encode()} if reason else contents
        ).items():
            (file := self.directory / directory / name).parent.mkdir(exist_ok=True)
            file.write_bytes(content)
            file.chmod(0o700)

    def findings(self, after_s=0):
        offered = machine_collectors(self.services, ChecksConfig(host=False, map=False), None)
        (collector,) = (it for it in offered if "postfix.queue" in it.checks)
        context = CheckContext(
            now_ms=1_000 * (self.now_s + after_s), services=self.services, once=True
        )
        return collector.collect(context).findings


@pytest.fixture
def queue(tmp_path):
    for it in (*read.QUEUES, "defer", "hold", "postfix"):
        (tmp_path / it).mkdir()
    (program := tmp_path / "postfix/master").symlink_to(installed("sh"))
    # The subshell is a child with the same name, as a daemon is just after its start.
    command, pipe = [program, "-c", "(echo; read line); exit"], subprocess.PIPE
    with subprocess.Popen(command, stdin=pipe, stdout=pipe, cwd=tmp_path) as master:
        master.stdout.readline()
        yield Queue(tmp_path, master.pid)


def test_mail_that_moves_or_is_on_hold_is_no_finding(queue):
    queue.add(1, queue="active")
    queue.add(9_000, LOCAL, queue="hold")
    assert queue.findings() == ()


@pytest.mark.parametrize(
    ("count", "age_s", "reason", "severity"),
    [
        (19, 90_000, REMOTE, INFO),
        (20, 3_000, REMOTE, INFO),
        (20, 3_600, REMOTE, WARNING),
        (1, 60, LOCAL, INFO),
        (1, 300, LOCAL, WARNING),
    ],
)
def test_only_many_late_messages_or_a_local_cause_warn(queue, count, age_s, reason, severity):
    for _ in range(count):
        queue.add(age_s, reason)
    assert [(it.severity, it.value) for it in queue.findings()] == [(severity, count)]


def test_the_finding_has_the_length_the_oldest_message_and_the_most_common_reason(queue):
    for age_s, reason in ((60, LOCAL), (10_800, REMOTE), (90, LOCAL)):
        queue.add(age_s, reason)
    (finding,) = queue.findings()
    assert finding.summary == (
        "The queue of mail holds 3 messages, and the oldest has waited 3 h. 2 of 3 examined are "
        "deferred because the server at private/dovecot-lmtp does not accept connections (status "
        "4.4.1): “No such file or directory”. "
        "Start that server, or correct its address in relayhost or a transport setting."
    )
    assert finding.object.name == str(queue.directory)


def test_a_lasting_local_cause_is_not_hidden_by_dead_domains(queue):
    for reason in (REMOTE, REMOTE, LOCAL):
        queue.add(600, reason)
    assert "dovecot-lmtp" in queue.findings()[0].summary


def test_new_mail_that_nothing_picks_up_warns(queue):
    queue.add(0, queue="maildrop")
    assert queue.findings() == ()
    assert [it.severity for it in queue.findings(after_s=1_000)] == [WARNING]


def test_a_long_queue_is_sampled(queue, monkeypatch):
    monkeypatch.setattr(read, "MAX_ENTRIES", 40)
    monkeypatch.setattr(read, "MAX_EXAMINED", 5)
    for _ in range(60):
        queue.add(600, REMOTE)
    spool = read.read_spool(queue.services[0].pids[0])
    assert 0 < len(spool.messages) <= 5 < spool.lengths["deferred"] <= 40
    assert queue.findings()[0].summary.count("at least") == 2


@pytest.mark.parametrize("is_link", [False, True])
def test_a_queue_that_cannot_be_read_is_unavailable(queue, is_link):
    (queue.directory / "deferred").rmdir()
    if is_link:
        (queue.directory / "deferred").symlink_to("hold")
    with pytest.raises(CheckUnavailableError, match="deferred"):
        queue.findings()


@pytest.mark.skipif(os.geteuid() != 0, reason="only root can change its user")
@pytest.mark.parametrize(("user", "option"), [(0, "-c /srv/mail "), (65_534, "")])
def test_only_a_master_of_root_chooses_the_configuration_for_sudo(queue, user, option):
    queue.add(600, REMOTE)
    script, pipe = "printf master > /proc/self/comm; echo; read line", subprocess.PIPE
    with subprocess.Popen(
        ["postfix", "-c", script],
        executable="/bin/sh",
        stdin=pipe,
        stdout=pipe,
        cwd=queue.directory,
        env={"MAIL_CONFIG": "/srv/mail"},
        user=user,
    ) as master:
        master.stdout.readline()
        queue.services = (ServiceTarget(name="mail", pids=(master.pid,)),)
        assert queue.findings()[0].next_command == f"sudo postqueue {option}-p | head -n 40"


def test_a_denied_queue_names_the_permission(queue, monkeypatch):
    def deny(_):
        raise PermissionError(13, "Permission denied")

    monkeypatch.setattr(os, "readlink", deny)
    with pytest.raises(CheckUnavailableError) as raised:
        queue.findings()
    assert raised.value.permission.startswith("root")


def test_a_replay_gives_the_same_finding_and_no_address_is_recorded(queue):
    queue.add(600, REMOTE)
    findings, recording = record(queue.findings)
    shutil.rmtree(queue.directory / "deferred")
    assert replay(recording, queue.findings) == (findings, [])
    assert "mx.example.org rejects them" in findings[0].summary
    assert not any(it in f"{findings}{recording}" for it in ("bob", "amy"))


@pytest.mark.parametrize(
    ("text", "reason", "server", "is_own"),
    [
        ("connect to mx.a.test[9.9.9.9]:25: Connection timed out", "UNREACHABLE", "mx.a.test:25", False),
        ("delivery temporarily suspended: connect to ::1[::1]:24: Connection refused", "REFUSED", "::1:24", True),
        ("Host or domain name not found. Name service error for name=a.test type=MX", "DNS", "", False),
        ("SASL authentication failed; server r.test[9.9.9.9] said: 535 bob", "LOGIN", "", True),
        ("connect to mx.a.test[127.0.0.1]:25: Connection refused", "REFUSED", "mx.a.test:25", False),
        ("host a.test[9.9.9.9] said: 454 Throttling failure: Daily message quota exceeded", "REJECTED", "a.test", False),
        ("mail transport unavailable", "CONFIGURATION", "", True),
        ("host a.test[9.9.9.9] said: 452 4.2.2 bob is over quota", "MAILBOX_FULL", "a.test", False),
        ("host a.test[9.9.9.9] said: 450 Greylisted", "GREYLISTED", "a.test", False),
        ("host a.test[9.9.9.9] said: 450 connect to bob[10.0.0.1]:1: Connection refused", "REJECTED", "a.test", False),
        ("cannot update mailbox /var/mail/bob for user bob", "OTHER", "", False),
    ],
)  # fmt: skip
def test_a_reason_is_classified(text, reason, server, is_own):
    (found,) = parse_deferrals(2 * log_of(text))
    assert (found.reason, found.server, found.is_own_problem) == (Reason[reason], server, is_own)


def test_many_deferrals_by_an_own_server_warn_after_a_minute(queue):
    for age_s in range(10):
        queue.add(age_s, LOCAL)
    assert queue.findings()[0].severity is INFO
    queue.add(70, LOCAL)
    assert queue.findings()[0].severity is WARNING


def test_a_reply_is_quoted_without_its_recipient():
    assert parse_deferrals(log_of(REMOTE))[0].error == "450 4.2.0 … try again, …"


def test_an_unknown_reason_is_quoted():
    (found,) = parse_deferrals(log_of("the filter of bob has gone away"))
    assert (found.reason, found.error) == (Reason.OTHER, "the filter of … has gone away")
