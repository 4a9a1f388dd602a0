"""``inspect`` and discovery leave a broken server of real software as they found it."""

import json
import os
import subprocess
import sys

import pytest

from engine.observe.platforms.health_checks import is_health_path
from tests.fleet.commands import ROOT
from tests.fleet.namespaces import needs_namespaces
from tests.programs import MACHINE_PATH

pytestmark = [
    pytest.mark.fleet,
    pytest.mark.world,
    pytest.mark.timeout(2_400),
    *needs_namespaces("apt-get", "curl", "ip"),
]
SCRIPT = """
for fault in $2; do bash "$HERE/break.sh" $fault on; done
"$HERE/../common/on.sh" server env -C "$0" "$1" -m tests.fleet.trapped_server
"""


@pytest.mark.parametrize(
    ("fleet", "faults", "broken"),
    [
        ("apps", "uwsgi-killed settings-typo", "flows.example.test is down"),
        ("messy", "php-killed sqlite-unreadable", "php8.2-fpm is not running"),
    ],
)
def test_looking_changes_nothing(fleet, faults, broken):
    home = ROOT / "lab/fleets" / fleet
    environment = os.environ | {"PATH": MACHINE_PATH}
    subprocess.run([home / "setup.sh"], check=True, env=environment)
    argv = (home / "run.sh", "bash", "-ec", SCRIPT, ROOT, sys.executable, faults)
    printed = subprocess.check_output(argv, text=True, env=environment)
    report = json.loads(printed.partition("report: ")[2].partition("\n")[0])

    assert broken in report["output"]
    assert "caddy is not running" in report["output"]
    assert "sink7103" in report["discovered"]
    assert "/" in report["paths"]
    effects = {
        "changed files": report["changed"],
        "failed logins": report["logins"],
        "received": report["received"],
        "other pages": sorted({it for it in report["paths"] if not is_health_path(it)}),
    }
    assert effects == {
        "changed files": [],
        "failed logins": [],
        "received": ["7103 b'control'"],
        "other pages": [],
    }
