"""The check of the queue against Debian's Postfix, in its own network, mounts and process ids.

``tests/full_tools.sh`` unpacks the package, so no mail server is installed. ``TEST_POSTFIX`` names
another directory with the result of ``dpkg -x``.
"""

import os
import subprocess
import sys
import time
from pathlib import Path

import pytest

from engine.integrations.postfix.collectors import queue_collectors
from engine.observe.checks.collector import CheckContext, ServiceTarget
from engine.observe.checks.model import FindingSeverity
from engine.observe.host.processes import name_of, process_tree
from engine.observe.topology.health import Availability
from tests.fleet.namespaces import first_process, needs_namespaces
from tests.replayed import record, replay
from tests.until import wait_until

PACKAGE = Path(os.environ.get("TEST_POSTFIX") or Path(__file__).parents[4] / "build/tools/postfix")
pytestmark = [
    pytest.mark.fleet,
    pytest.mark.skipif(not PACKAGE.is_dir(), reason="needs Postfix's unpacked package"),
    *needs_namespaces("ip"),
]

ENVIRONMENT = {
    "MAIL_CONFIG": "/mnt/etc",
    "LD_LIBRARY_PATH": "/mnt/usr/lib/postfix",
    "PATH": "/mnt/usr/sbin:/usr/sbin:/usr/bin:/sbin:/bin",
}
BOOT = f"""
set -e
exec 3< "$1"
mount -t proc proc /proc
mount -t tmpfs -o mode=755 none /mnt
cp -r /proc/self/fd/3/usr /mnt
ip link set lo up
export {" ".join(f"{name}={it}" for name, it in ENVIRONMENT.items())}
mkdir /mnt/etc /mnt/data /mnt/spool
cd /mnt/spool
mkdir pid maildrop incoming active deferred defer hold bounce corrupt flush trace public private
chown daemon ../data * && chown root pid
cat > /mnt/etc/main.cf <<END
compatibility_level = 3.6
myhostname = mail.example.test
mydestination =
inet_protocols = ipv4
mail_owner = daemon
setgid_group = mail
queue_directory = /mnt/spool
data_directory = /mnt/data
command_directory = /mnt/usr/sbin
daemon_directory = /mnt/usr/lib/postfix/sbin
meta_directory = /mnt/etc
import_environment = MAIL_CONFIG LD_LIBRARY_PATH
export_environment = MAIL_CONFIG LD_LIBRARY_PATH
maillog_file = /dev/stdout
$2
END
cat > /mnt/etc/master.cf <<END
pickup unix n - n 1 1 pickup
cleanup unix n - n - 0 cleanup
qmgr unix n - n 300 1 qmgr
rewrite unix - - n - - trivial-rewrite
bounce unix - - n - 0 bounce
defer unix - - n - 0 bounce
flush unix n - n - 0 flush
smtp unix - - n - - smtp
lmtp unix - - n - - lmtp
retry unix - - n - - error
error unix - - n - - error
scache unix - - n - 1 scache
127.0.0.1:2526 inet n - n - - smtpd
proxymap unix - - n - - proxymap
postlog unix-dgram n - n - 1 postlogd
END
touch -d '1 minute ago' /mnt/etc/*
cd /
# Bash stays the first process, because a change of user would cancel its signal on exit.
/mnt/usr/lib/postfix/sbin/master -s & wait
"""


def send(init, recipient):
    inside = ["nsenter", "-t", str(init), "-m", "-n", "-p"]
    command = [*inside, "sendmail", "-f", "amy@example.test", recipient]
    subprocess.run(command, input=b"Subject: test\n\ntext\n", env=ENVIRONMENT, check=True)


@pytest.mark.parametrize(
    ("setting", "statement"),
    [
        ("relayhost = [127.0.0.1]:2525", "127.0.0.1:2525 does not accept connections"),
        ("default_transport = lmtp:unix:private/imap", "the server at private/imap does not"),
        ("default_transport = missing", "a transport or a lookup table of Postfix fails"),
    ],
)
def test_deferred_mail_is_counted_and_explained(tmp_path, setting, statement):
    log, kinds = tmp_path / "log", ("mount", "net", "pid")
    with first_process(BOOT, str(PACKAGE), setting, log=log, kinds=kinds) as init:
        wait_until(lambda: "qmgr" in map(name_of, process_tree(init)))
        services = (ServiceTarget(name="mail", pids=(init,), containers=("c0ffee",)),)
        in_ten_minutes = CheckContext(now_ms=int(time.time() + 630) * 1_000, services=services)

        def observe():
            (collector,) = queue_collectors(services)
            return collector.collect(in_ten_minutes).findings

        assert observe() == ()
        for it in ("bob", "carol", "dave"):
            send(init, f"{it}@example.org")
        wait_until(lambda: any("3 of 3" in it.summary for it in observe()), 60)
        (finding,), recording = record(observe)
    assert replay(recording, observe) == ((finding,), [])
    assert (finding.severity, finding.value) == (FindingSeverity.WARNING, 3)
    assert finding.object.name == "c0ffee:/mnt/spool"
    assert statement in finding.summary
    assert finding.next_command.startswith("docker exec c0ffee postqueue -c /mnt/etc -p")
    assert "@example" not in f"{finding}{recording}"


@pytest.mark.parametrize("log_file", ["/mnt/data/mail.log", "/dev/stdout"])
def test_bounced_mail_is_found_in_the_log_or_is_not_checked(tmp_path, log_file):
    settings = (
        "default_transport = error:5.7.1 sending is switched off\n"
        f"maillog_file = {log_file}\nmaillog_file_prefixes = /mnt, /dev/stdout"
    )
    log, kinds = tmp_path / "log", ("mount", "net", "pid")
    with first_process(BOOT, str(PACKAGE), settings, log=log, kinds=kinds) as init:
        wait_until(lambda: "qmgr" in map(name_of, process_tree(init)))
        services = (ServiceTarget(name="mail", pids=(init,)),)

        def observe():
            (collector,) = queue_collectors(services)
            (health,) = collector.collect(CheckContext(now_ms=now_ms, services=services)).work
            return health.state, health.detail

        now_ms = int(time.time()) * 1_000
        for number in range(6):
            send(init, f"bob{number}@example.org")
        words = "log was not found" if log_file == "/dev/stdout" else "the last 6 messages"
        wait_until(lambda: words in observe()[1], 60)
        result, recording = record(observe)
    assert replay(recording, observe) == (result, [])
    assert result[0] is (Availability.UNKNOWN if log_file == "/dev/stdout" else Availability.DOWN)
    assert "@example" not in f"{result}{recording}"


def test_mail_that_is_rejected_before_the_queue_is_quoted(tmp_path):
    settings = (
        "smtpd_relay_restrictions = reject_unauth_destination\nsmtpd_peername_lookup = no\n"
        "alias_maps =\nmaillog_file = /mnt/data/mail.log\nmaillog_file_prefixes = /mnt"
    )
    client = (
        "import smtplib; s = smtplib.SMTP('127.0.0.1', 2526, 'shop', 30); s.helo(); s.mail('amy@example.test')\n"
        "for it in range(6): s.rcpt(f'bob{it}@example.org')"
    )
    log, kinds = tmp_path / "log", ("mount", "net", "pid")
    with first_process(BOOT, str(PACKAGE), settings, log=log, kinds=kinds) as init:
        wait_until(lambda: "qmgr" in map(name_of, process_tree(init)))
        services = (ServiceTarget(name="mail", pids=(init,)),)
        (collector,) = queue_collectors(services)

        def observe(after_s):
            now_ms = int(time.time() + after_s) * 1_000
            return collector.collect(CheckContext(now_ms=now_ms, services=services)).findings

        assert observe(0) == ()
        subprocess.run(["nsenter", "-t", str(init), "-n", sys.executable, "-c", client], check=True)
        written = Path(f"/proc/{init}/root/mnt/data/mail.log")
        wait_until(lambda: "bob5" in written.read_text())
        (finding,) = observe(310)
    assert finding.severity is FindingSeverity.WARNING
    assert "Relay access denied" in finding.summary
    assert "@example" not in str(finding)
