"""An installation by root on real systemd units: separate users, upgrades and nodes."""

import re
import sys
from collections.abc import Iterator

import pytest

from engine.consensus.cluster.catalogues import NEWEST
from tests.fleet.installation import (
    CODE,
    CONFIG,
    DATA,
    NEEDS,
    SETTINGS,
    UNIT,
    Installation,
    installation,
)

pytestmark = [
    pytest.mark.fleet,
    pytest.mark.timeout(900),
    *NEEDS,
]
PREVIOUS_RELEASE = "38a4ac97"
PUBLIC = {"genesis.json", "isolated-processes/engine/charters.json", "web/address.json"}
FOR_AGENTS = re.compile(
    r"|agents|(fleet|policy|settings)\.toml|settings\.path|other-names\.txt|place\.json"
    r"|isolated-processes/[^/]+/outbox.*"
)
EVERY_LISTENER = """
[ingest]
port = 4318
[notify]
command = ["/bin/true"]
public_url = "http://127.0.0.1:4330"
[[checks.heartbeat]]
name = "backup"
period = "1h"
"""
NODE_HOME = "/srv/node"
NODE_DATA = f"{NODE_HOME}/.local/state/incident-commander/places/kept"
ACCESS_LOG = '[[checks.traffic.access_log]]\nservice = "{0}"\npath = "/var/log/{0}.log"\n'
VISITORS = r"""
while sleep 0.2; do
    for service in web api; do
        if systemctl is-active --quiet $service; then status=200; else status=502; fi
        printf '203.0.113.%d - - [%s] "GET / HTTP/1.1" %d 5 "-" "Mozilla/5.0"\n' \
            $((RANDOM % 200)) "$(date '+%d/%b/%Y:%T %z')" $status >>/var/log/$service.log
    done
done
"""
COUNTED_REQUESTS = f"""
from pathlib import Path
from engine.consensus.clients import submission_in
from engine.consensus.ledger.sqlite import open_ledger
from engine.core.types import ImpactMeasured
for entry in open_ledger(Path("{DATA}/engine/ledger.sqlite")).read_all(1):
    for submission in map(submission_in, entry.batch):
        for it in submission.operations:
            if isinstance(it, ImpactMeasured) and it.service == "web":
                print(it.requests)
"""


@pytest.fixture
def host() -> Iterator[Installation]:
    with installation() as installed:
        yield installed


def assert_isolated(host: Installation, data: str, count: int) -> None:
    """Check that each agent, web server and node's bus server can use only its own files."""
    found = host.processes(f"agent --data-dir {data}") | host.processes(f"web_process {data}")
    found |= host.processes(f"--config {data}/isolated-processes")
    assert len(set(found.values()) - {"root", "incident-commander"}) == len(found) == count
    for pid, user in found.items():
        name = re.sub(r"(-\d+)-(\d+)$", r"\1.\2", user.split("-", 2)[2])
        home, exchange = name if name == "web" else f"agents/{name}", f"isolated-processes/{name}"
        is_agent = name not in ("web", "bus")
        readable = host.accessible(pid, "-r", data)
        assert not is_agent or f"{home}/key" in readable
        assert not {
            it
            for it in readable - PUBLIC
            if not f"{it}/".startswith((f"{home}/", f"{exchange}/"))
            and not re.fullmatch(r"keys/.+|agents(/[^/]+\.err)?|isolated-processes(/[^/]+)?", it)
            and not (is_agent and FOR_AGENTS.fullmatch(it))
        }
        writable = host.accessible(pid, "-w", data)
        assert not {it for it in writable if not it.startswith((home, f"{exchange}/outbox"))}
    assert host.ports_of_root() == []


def assert_nothing_is_left(host: Installation) -> None:
    assert not host.processes("main.py")
    assert "commander" not in host.shell("ls /etc/systemd/system")
    assert not re.search(r"(?m)^(ic-|incident-commander)", host.shell("cat /etc/passwd /etc/group"))
    assert host.shell("find /srv/*/.local ! -user root -o -type l") == ""


def sign_in(host: Installation) -> str:
    """Return the web interface's first page, after using a login link."""
    base, token = host.shell("ic web").split("/login?token=")
    return host.shell(f"curl -fsSL -b '' -H 'Origin: {base}' -d token={token} {base}/login")


def test_each_process_has_its_own_user_and_fixes_replacements_and_backups_work(
    host: Installation,
) -> None:
    host.unpack()
    host.install(SETTINGS + EVERY_LISTENER)
    host.wait_for("ic doctor | grep /ping/")

    assert_isolated(host, DATA, 6)
    engine = host.pid_of(UNIT)
    secret = re.compile(r"actuator.*|agents/.+|secrets/operator.key")
    assert not [*filter(secret.fullmatch, host.accessible(engine, "-r"))]
    assert not {"", "agents", "genesis.json", "settings.toml"} & host.accessible(engine, "-w")
    ping = re.findall(r"http://127.0.0.1\S+/ping/\w+", host.shell("ic doctor || true"))[0]
    assert host.shell(f"curl -fsS {ping}") == "OK"
    link = re.findall(r"http://127.0.0.1\S+", host.shell("ic notify link ana"))[0]
    host.wait_for(f"curl -fsS {link} | grep ana")
    assert "web" in sign_in(host)
    host.wait_for("test $(ss -Hx | grep -c relay.sock) = 5")

    host.shell("ic admin replace-agent diagnosis-1 --timeout 240")
    host.wait_until_healthy()
    assert_isolated(host, DATA, 6)

    host.shell(f"ic admin backup /srv/backup; ic admin uninstall {CONFIG}")
    assert_nothing_is_left(host)
    host.shell(f"rm -r {DATA}; ic admin restore /srv/backup {DATA}")
    host.install(SETTINGS + EVERY_LISTENER)
    assert_isolated(host, DATA, 6)
    assert not [*filter(secret.fullmatch, host.accessible(host.pid_of(UNIT), "-r"))]
    host.crash_and_wait_for_fix()

    # The page of an open incident needs both the notifier's data and the engine's timeline.
    host.shell("ic freeze")
    host.machine.kill("web.service")
    entry = f"""curl -fsS {link} | grep -oP 'broken" href="\\K[^"]+' | head -1"""
    host.wait_for(f"curl -fsS http://127.0.0.1:4330/$({entry}) | grep Timeline")


def test_an_upgrade_from_the_previous_release_restarts_the_actuator_and_a_fix_runs(
    host: Installation,
) -> None:
    host.unpack(PREVIOUS_RELEASE)
    host.install()
    host.unpack()
    assert "release is too old for this client" in host.doctor()

    assert f"format {NEWEST.label} is in effect" in host.shell("ic admin upgrade --timeout 240")

    host.wait_until_healthy()
    assert "admin upgrade" not in host.doctor()
    host.shell(f"systemctl is-active {UNIT.replace('.', '-notifier.')}")
    assert host.shell(f"cat /proc/{host.pid_of(UNIT)}/oom_score_adj") == "1000"
    assert_isolated(host, DATA, 6)
    assert "web" in sign_in(host)
    host.crash_and_wait_for_fix()


def test_old_units_run_the_new_code_until_another_installation_converts_them(
    host: Installation,
) -> None:
    host.unpack(PREVIOUS_RELEASE)
    host.install()
    host.shell("ic admin replace-agent diagnosis-1 --timeout 240")
    host.unpack()
    host.shell(f"systemctl restart {UNIT}")
    host.wait_until_healthy()
    assert "share one user" in host.doctor()
    host.wait_for(f"! ic doctor --data-dir {DATA} | grep 'until the ledger is upgraded'")
    backup = f"{DATA}/actuator/upgrade-backups/format-4.4.backup"
    assert host.shell(f"stat -c '%U %a' {backup}") == "root 600"

    host.shell("install -o incident-commander -m 600 /dev/null /var/log/web.log")

    host.install(SETTINGS + '[[log]]\nservice = "web"\npath = "/var/log/web.log"\n')

    assert_isolated(host, DATA, 6)
    assert "/var/log/web.log, but the agents cannot" not in host.doctor()
    # Only root can start another launcher, so the whole unit must restart.
    (launcher,), engine = host.processes("isolation.launcher"), host.pid_of(UNIT)
    host.shell(f"kill -9 {launcher}")
    host.wait_for(f"! kill -0 {engine}")
    host.wait_until_healthy()
    host.crash_and_wait_for_fix()


def test_agents_spread_to_an_installed_node_and_count_each_request_once(host: Installation) -> None:
    api = f"{sys.executable} -m http.server --bind 127.0.0.1 --directory /mnt 8000"
    host.machine.install("api.service", f"[Service]\nUser=nobody\nExecStart={api}\n")
    host.machine.run("tee", "/srv/visitors.sh", given=VISITORS)
    host.machine.run("tee", "/srv/count.py", given=COUNTED_REQUESTS)
    host.shell(f"ip address add 10.77.0.1/32 dev lo; mkdir -m 700 {NODE_HOME}; systemctl start api")
    host.shell(
        "touch /var/log/web.log /var/log/api.log; setsid -f bash /srv/visitors.sh >/dev/null 2>&1"
    )
    host.unpack()
    host.install(SETTINGS + ACCESS_LOG.format("web"))
    (token,) = re.findall(
        r"join (token:\S+)", host.shell("ic node token create apps --listen 10.77.0.1:8700")
    )
    host.shell(
        f"ic node join {token} --name app --only systemd --no-start --bus 10.77.0.1:8800", NODE_HOME
    )
    host.machine.run("tee", "-a", f"{NODE_DATA}/settings.toml", given=ACCESS_LOG.format("api"))
    host.shell("ic node join --install --yes", NODE_HOME)
    host.shell("ic node bus app")
    host.wait_for("ss -Hltn | grep :8800")
    engine = host.pid_of(UNIT)

    host.shell("ic node spread")

    host.wait_until_healthy()
    assert host.pid_of(UNIT) == engine
    assert_isolated(host, DATA, 4)
    assert_isolated(host, NODE_DATA, 3)
    host.crash_and_wait_for_fix()
    count = f"PYTHONPATH={CODE} {sys.executable} /srv/count.py"
    host.wait_for(f"test $({count} | wc -l) -ge 5")
    assert max(map(int, host.shell(count).split())) <= int(host.shell("wc -l </var/log/web.log"))

    host.shell("ic node leave", NODE_HOME)
    host.shell(f"ic admin uninstall {CONFIG}")
    assert_nothing_is_left(host)
