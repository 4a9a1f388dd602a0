"""``inspect`` explains dead and failing workers under a real systemd, and ignores harmless exits."""

import json
import sys
import time
from pathlib import Path

import pytest

from tests.fleet.systemd_machine import needs_systemd, systemd_machine

MAIN = Path(__file__).parents[2] / "main.py"
pytestmark = [
    pytest.mark.fleet,
    pytest.mark.orchestrator,
    pytest.mark.timeout(600),
    *needs_systemd(),
]
SETUP = r"""
ip link set lo up; cd /etc/systemd/system; mkdir -m 700 /srv/private
unit() {
  printf '%s\n' "$2" >"/srv/$1.sh"
  printf '[Service]\nExecStart=/bin/sh /srv/%s.sh\n%b\n[Install]\nWantedBy=test.target\n' "$1" "${3:-}" >"$1.service"
  names="${names:-} $1"
}
loop() { unit "$1" "while sleep 1; do $2; done" "${3:-}"; }
unit quits 'echo "ERROR: a job failed"; seq 5; sleep 11' Restart=on-failure
unit crashes 'sleep 1; cat /srv/gone.pid' 'Restart=always\nRestartSec=2'
unit slow 'echo up; sleep 17; cat /srv/poison' Restart=always
unit swallows 'cat /srv/settings; sleep 1' 'Restart=always\nRestartSec=2'
loop denied 'echo "INFO Task received"; sleep .2; touch /srv/private/out' User=nobody
loop raises 'echo "ERROR Task mail.send(\"made-up-$((4470+1))\") failed: KeyError: region"'
loop mixed 'echo "ERROR: bounce"; sleep .3; echo "INFO Job OK"'
loop idle true
loop chatty 'seq 150'
unit recycles 'echo worked; sleep 1' 'Restart=always\nRestartSec=2'
unit boots true
unit once 'sleep 11' 'Type=oneshot\nRestart=on-failure'
unit skipped true 'ExecCondition=/bin/false\nRestart=on-failure'
unit unmet 'touch /srv/ran; false' 'Restart=always\n[Unit]\nConditionPathExists=!/srv/ran'
unit stopped 'trap "exit 0" TERM; sleep 999 & wait' Restart=on-failure
unit timed 'sleep 11' Restart=on-failure; printf '[Timer]\nOnActiveSec=1h\n' >timed.timer
systemctl enable -q $names; systemctl start --no-block $names timed.timer
sleep 15; systemctl stop stopped
"""
EXPECTED = {
    "quits": "should keep running",
    "crashes": "/srv/gone.pid",
    "slow": "/srv/poison",
    "swallows": "/srv/settings",
    "denied": "/srv/private",
    "raises": "KeyError: region",
}


def test_each_failure_is_explained_without_history_and_the_result_replays(tmp_path):
    with systemd_machine(tmp_path) as machine:

        def causes(*options):
            command = (sys.executable, str(MAIN), "inspect", "--json", *options)
            printed = machine.run("sh", "-c", '"$@"; true', "sh", *command)
            assert "made-up-4471" not in printed
            found = json.loads(printed)
            down = {it["service"]: "" for it in found["findings"] if it["check"] == "service.down"}
            return down | {
                name: it["statement"] for it in found["causes"] for name in it["explains"]
            }

        machine.run("sh", "-ec", SETUP)
        recording, deadline_s = tmp_path / "r.json.xz", time.monotonic() + 240
        while True:
            recording.unlink(missing_ok=True)
            found = causes("--record", str(recording))
            assert found.keys() <= EXPECTED.keys()
            wrong = [name for name, it in EXPECTED.items() if it not in found.get(name, "")]
            if not wrong or time.monotonic() > deadline_s:
                break
        assert not wrong, found
        assert causes("--replay", str(recording)).keys() == found.keys()
