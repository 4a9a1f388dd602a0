"""An engine installed as a service by root: agents can change nothing, and fixes still work."""

import sys
import tempfile
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.fleet.namespaces import what_is_missing
from tests.fleet.systemd_machine import SystemdMachine, systemd_machine
from tests.until import wait_until

ROOT = Path(__file__).resolve().parents[2]
MISSING = what_is_missing("systemctl", "journalctl", "useradd", "setpriv")
pytestmark = [
    pytest.mark.fleet,
    pytest.mark.timeout(170),
    pytest.mark.skipif(bool(MISSING), reason=MISSING),
]
SETTINGS = """name = "kept"
automation.low = "auto"
[[service]]
name = "web"
release = "1"
resource = { type = "systemd", unit = "web.service" }
"""
KEEP = (
    "from pathlib import Path; from engine.cli.install_systemd import install_units;"
    "from engine.cli.prompts import TerminalPrompter;"
    "raise SystemExit(install_units(Path('/srv/ops/kept.toml'), TerminalPrompter(take_defaults=True)))"
)
HOME = "/srv/ops"
"""A home directory that other users cannot read, like root's."""
RUN = "/srv/ops/.local/state/incident-commander/kept"


@pytest.fixture
def machine() -> Iterator[SystemdMachine]:
    with (
        tempfile.TemporaryDirectory(prefix="systemd-") as folder,
        systemd_machine(Path(folder)) as machine,
    ):
        machine.run("ip", "link", "set", "lo", "up")
        machine.install("web.service", "[Service]\nExecStart=/bin/sleep 1000\n")
        machine.run("systemctl", "start", "web.service")
        machine.run("mkdir", "--mode=0700", "--parents", HOME)
        machine.run("tee", "/srv/ops/kept.toml", given=SETTINGS)
        yield machine


def test_fixes_run_as_a_different_user_than_the_agents_and_nothing_is_left_behind(
    machine: SystemdMachine,
) -> None:
    def ours(*words: str) -> str:
        return machine.run("env", "HOME=/srv/ops", f"PYTHONPATH={ROOT}", sys.executable, *words)

    def refused(*argv: str) -> bool:
        as_agent = ("setpriv", "--reuid=incident-commander", "--regid=nogroup", "--clear-groups")
        return bool(machine._try(*as_agent, *argv).returncode)

    assert "monitoring has started and resumes at every boot" in ours("-c", KEEP)

    users = machine.run("ps", "-eo", "user:30,args")
    watching = [line for line in users.splitlines() if "main.py" in line or "nats-server" in line]
    assert {line.split()[0] for line in watching if " actuator " in line} == {"root"}
    others = {line.split()[0] for line in watching if " actuator " not in line}
    assert others == {"incident-commander"}
    machine.run("test", "-s", f"{RUN}/secrets/operator.key")
    assert refused("cat", f"{RUN}/secrets/operator.key")
    assert refused("rm", "-f", f"{RUN}/settings.toml")
    assert refused("systemctl", "restart", "web.service")

    def pid() -> str:
        return machine.run("systemctl", "show", "--property=MainPID", "--value", "web.service")

    first = pid()
    wait_until(lambda: "5 of 5 agents are healthy" in machine.run("sh", "-c", _doctor()), 60)
    machine.kill("web.service")
    wait_until(lambda: pid() not in (first, "0"), 60)
    wait_until(lambda: "resolved" in ours(str(ROOT / "main.py"), "report"), 30)

    ours(str(ROOT / "main.py"), "disconnect", "/srv/ops/kept.toml")

    assert "main.py" not in machine.run("ps", "-eo", "args")
    assert machine.run("sh", "-c", "ls /etc/systemd/system | grep -c commander || true") == "0"
    assert machine.run("stat", "--format=%U", f"{RUN}/engine/ledger.sqlite") == "root"
    assert machine._try("id", "incident-commander").returncode


def _doctor() -> str:
    asked = f"{sys.executable} {ROOT}/main.py doctor --config /srv/ops/kept.toml"
    return f"HOME=/srv/ops PYTHONPATH={ROOT} {asked} || true"
