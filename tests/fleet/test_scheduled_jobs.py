"""``inspect`` explains the jobs of a real cron and a real systemd, and a worker that hangs."""

import json
import lzma
import sys
import time
import tomllib
from pathlib import Path

import pytest

from tests.fleet.systemd_machine import needs_systemd, systemd_machine

REPOSITORY = Path(__file__).parents[2]
CRON = REPOSITORY / "build/tools/cron"
pytestmark = [
    pytest.mark.fleet,
    pytest.mark.orchestrator,
    pytest.mark.timeout(900),
    pytest.mark.skipif(not CRON.exists(), reason="needs `make full-tools`"),
    *needs_systemd(),
]
SETUP = r"""
cp "$1/usr/sbin/cron" /usr/sbin/; cp "$1/etc/pam.d/cron" /etc/pam.d/
sed -i /pam_loginuid/d /etc/pam.d/cron
mkdir -p /etc/cron.d /var/spool/cron/crontabs /srv/out; cd /srv
script() { printf '#!/bin/sh\n%s\n' "$2" >"$1"; chmod +x "$1"; }
entry() { printf '* * * * * %s\n' "$2" >"/etc/cron.d/$1"; }
timer() {
  printf '[Unit]\nDefaultDependencies=no\n[Service]\nType=oneshot\nExecStart=%s\n%s\n' "$2" "${3:-}" >"/etc/systemd/system/$1.service"
  printf '[Unit]\nDefaultDependencies=no\n[Timer]\nOnCalendar=*:*:0/15\nAccuracySec=1s\n' >"/etc/systemd/system/$1.timer"
  systemctl daemon-reload; systemctl start "$1.timer"
}
script good 'seq 999 >/srv/out/good-$(date +%s).csv'; entry good 'root /srv/good --password=made-up-4471'
script empty 'cat /srv/gone | gzip >/srv/out/db-$(date +%s).sql.gz; echo finished'
entry empty 'root /srv/empty >>/var/log/empty.log 2>&1'
script locked '[ -e /run/x.lock ] && exit; touch /run/x.lock; rm /run/x.lock'; entry locked 'root /srv/locked'
touch -d '1 hour ago' /run/x.lock
entry tagged 'root no-such-tool 2>&1 | logger -t tagged'
entry dotted.sh 'root true'
entry silent 'root true'
echo '0 4 32 * * root true' >/etc/cron.d/undated
echo 'Error: made-up-4471' >private.log; chmod 600 private.log; touch -d tomorrow private.log
entry curious 'nobody true >>/srv/private.log'
timer fine /bin/true; timer broken '/bin/cat /srv/missing'; timer once /bin/true RemainAfterExit=yes
timer partial /bin/true; echo 'OnCalendar=Sun 25:00' >>/etc/systemd/system/partial.timer
systemd-run --unit=cron -p DefaultDependencies=no /usr/sbin/cron -f
mkfifo pipe; script poller 'for i in $(seq 25); do echo "polled $i"; sleep 1; done; cat /srv/pipe'
printf '[Service]\nExecStart=/srv/poller\n' >/etc/systemd/system/poller.service
systemctl daemon-reload; systemctl start poller
"""
EXPECTED = {
    "good": "wrote 3.8 KiB",
    "empty": "/srv/gone: No such file",
    "locked": "/run/x.lock is stale",
    "tagged": "no-such-tool: not found",
    "dotted.sh": "name has a dot",
    "undated": "bad day-of-month",
    "partial": "Sun 25:00",
    "silent": "not checked",
    "curious": "not checked",
    "fine": "succeeded",
    "broken": "/srv/missing: No such file",
    "once": "RemainAfterExit",
    "poller": "named pipe",
}


def test_each_job_is_explained_without_history_and_the_result_replays(tmp_path):
    with systemd_machine(tmp_path) as machine:

        def inspect(*options):
            command = (sys.executable, str(REPOSITORY / "main.py"), "inspect", "--json", *options)
            return json.loads(machine.run("sh", "-c", '"$@"; true', "sh", *command))

        machine.run("sh", "-ec", SETUP, "sh", str(CRON))
        recording, deadline_s = tmp_path / "r.json.xz", time.monotonic() + 300
        while True:
            time.sleep(60 - (time.time() - 6) % 60)  # cron starts its jobs at each full minute.
            recording.unlink(missing_ok=True)
            found = inspect("--record", str(recording))
            texts = {it["name"]: it["detail"] for it in found["work"]}
            texts |= {it["object"]["name"]: it["summary"] for it in found["findings"]}
            wrong = {
                name: texts.get(name)
                for name, it in EXPECTED.items()
                if it not in texts.get(name, "")
            }
            if not wrong or time.monotonic() > deadline_s:
                break
        assert wrong == {}
        jobs = (
            it["object"] for it in inspect("empty")["findings"] if it["check"].startswith("job.")
        )
        assert [it["name"] for it in jobs] == ["empty"]
        assert b"made-up-4471" not in lzma.decompress(recording.read_bytes())
        replayed = inspect("--replay", str(recording))
        assert [it["state"] for it in replayed["work"]] == [it["state"] for it in found["work"]]


def test_a_machine_with_only_cron_jobs_connects_with_its_daemon_as_the_service(tmp_path):
    start = r"""
    cp "$1/usr/sbin/cron" /usr/sbin/; mkdir -p /etc/cron.d /var/spool/cron/crontabs; rm -f /etc/cron.d/* /var/spool/cron/crontabs/*
    printf '[Unit]\nDefaultDependencies=no\n[Service]\nExecStart=/usr/sbin/cron -f\n' >/etc/systemd/system/cron.service
    echo '0 3 * * * root /bin/true' >/etc/cron.d/backup
    mkdir -p /etc/systemd/system-generators; ln -s /dev/null /etc/systemd/system-generators/postgresql-generator
    ip link set lo up; systemctl daemon-reload; systemctl start cron
    """
    settings = tmp_path / "settings.toml"
    with systemd_machine(tmp_path) as machine:
        machine.run("sh", "-ec", start, "sh", str(CRON))
        command = (sys.executable, str(REPOSITORY / "main.py"), "connect", str(settings))
        printed = machine.run(*command, "--yes", "--no-start")
    assert "/etc/cron.d/backup:1" in printed
    assert [it["name"] for it in tomllib.loads(settings.read_text())["service"]] == ["cron"]


def test_a_service_whose_unit_systemd_refuses_is_explained_in_its_words(tmp_path):
    start = r"""
    printf '[Unit]\nDefaultDependencies=no\n[Service]\nExecStart=bin/shop\n[Install]\nWantedBy=multi-user.target\n' >/etc/systemd/system/shop.service
    ip link set lo up; systemctl enable shop; ! systemctl start shop
    """
    with systemd_machine(tmp_path) as machine:
        machine.run("sh", "-ec", start)
        command = (sys.executable, str(REPOSITORY / "main.py"), "inspect", "--json", "shop")
        printed = machine.run("sh", "-c", '"$@" 2>&1; true', "sh", *command)
    assert "shop.service:4: Neither a valid executable name" in printed, printed
