"""Each release's installation boots with today's code, without ``admin upgrade``, and fixes a crash."""

import json
import shutil
from collections.abc import Iterator

import pytest

from tests.fleet.installation import CODE, DATA, HOME, NEEDS, UNIT, Installation, installation
from tests.fleet.stored import FORMATS
from tests.stored_installations import RELEASES, archive_of
from tests.until import wait_until

pytestmark = [pytest.mark.fleet, pytest.mark.timeout(900), *NEEDS]
UNITS = "/etc/systemd/system"


@pytest.fixture
def host() -> Iterator[Installation]:
    with installation() as host:
        host.shell(f"systemctl stop web; rm -rf {UNITS}/multi-user.target.wants")
        host.use_stored_python_path()
        host.unpack()
        yield host


def restore(host: Installation, release: str) -> None:
    """Give the machine the files, the users and the address of the machine that a release ran on."""
    archive, top = shutil.copy(archive_of(release), host.shared), f"installation-{release}"
    host.shell(f"tar --numeric-owner --strip-components=2 -C / -xpf {archive} {top}/root")
    for table in ("passwd", "group"):
        # The stored rows come first, in case this machine has given their numbers to others.
        host.shell(f"tar -xOf {archive} {top}/{table} | cat - /etc/{table} >/srv/{table}")
        host.shell(f"cp /srv/{table} /etc/{table}")
    host.shell("ip address add 10.77.0.1/32 dev lo")


def boot(host: Installation) -> None:
    """Start the services, and then the units that start at boot."""
    host.shell(f"systemctl daemon-reload; cd {UNITS}; systemctl stop incident-commander*.service")
    host.shell(
        f"cd {UNITS}; systemctl start $(ls api.service web.service search.service mail.service)"
    )
    host.shell(f"cd {UNITS}; systemctl start $(grep -l ^WantedBy incident-commander*.service)")
    host.wait_until_healthy()


def incidents(host: Installation) -> dict[str, dict]:
    """Return the incidents by their keys."""
    rows = json.loads(host.shell("ic incident list --all --json -"))
    return {row["key"]: row for row in rows}


def reachable_nodes(host: Installation) -> set[str]:
    return {
        row["name"] for row in json.loads(host.shell("ic node list --json")) if row["reachable"]
    }


def crash_and_wait_for_fix(host: Installation, service: str) -> None:
    """Kill a service that systemd does not restart, and wait until its new incident has ended."""
    earlier = incidents(host)

    def is_fixed() -> bool:
        new = (row for key, row in incidents(host).items() if key not in earlier)
        return any((row["service"], row["status"]) == (service, "recovered") for row in new)

    host.machine.kill(f"{service}.service")
    wait_until(is_fixed, 60)
    assert host.pid_of(f"{service}.service") != "0"


@pytest.mark.parametrize("release", RELEASES[1:])
def test_the_stored_units_boot_show_the_incidents_and_fix_a_crash(
    host: Installation, release: str
) -> None:
    restore(host, release)

    boot(host)

    found = incidents(host)
    assert found["shop/api#1"]["status"] == "recovered"
    assert found["shop/web#2"]["service"] == "web"
    wait_until(lambda: incidents(host)["shop/web#2"]["closed_ms"], 60)
    crash_and_wait_for_fix(host, "search")
    if release == RELEASES[-1]:
        assert host.shell(f"find {DATA}/engine -name ledger.snapshot")
        wait_until(lambda: reachable_nodes(host) >= {"app", "far"}, 60)

    # The first start may have rewritten the units, the settings and the ledger's format.
    boot(host)

    assert incidents(host).keys() > found.keys()
    host.shell(
        f"ic admin verify --unsealed --trust {DATA}/genesis.json {DATA}/engine/ledger.sqlite"
    )


def test_an_instance_of_the_first_release_starts_shows_its_incident_and_fixes_a_crash(
    host: Installation,
) -> None:
    """That release wrote no units and could fix only services on AWS, so the user adds both."""
    stored = "/srv/format-1"
    host.shell(f"tar -xof {shutil.copy(FORMATS[0], host.shared)} -C /srv")
    binding = '[resources.payments]\ntype = "systemd"\nunit = "payments.service"\n'
    host.machine.run("tee", "--append", f"{stored}/mine.toml", given=binding)
    host.machine.install("payments.service", "[Service]\nExecStart=/bin/sleep 9000\n")
    start = (
        f"{host.python} {CODE}/main.py engine --config {stored}/mine.toml --run-dir {stored}/run"
    )
    host.machine.install(UNIT, f"[Service]\nEnvironment=HOME={HOME}\nExecStart={start}\n")

    host.shell(f"systemctl start payments {UNIT}")

    host.wait_for(f"ic doctor --data-dir {stored}/run | grep '5 of 5 agents are healthy'")
    assert "mine/orders#1" in incidents(host)
    crash_and_wait_for_fix(host, "payments")
