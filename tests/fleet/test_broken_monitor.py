"""The monitor breaks together with a service, in an installation by root, and the page still arrives."""

import json
import os
import sys
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path

import pytest

from engine.outputs.notify.self_monitoring import NO_ENGINE, NO_QUORUM
from engine.server.notifier.engine_watch import NO_PIDS
from tests.fleet.installation import DATA, HOME, NEEDS, TIMEOUT_S, UNIT, Installation, installation
from tests.fleet.namespaces import CGROUPS, processes_of, unified_cgroup_of
from tests.tls_sites import NAME, Authority
from tests.until import wait_until

pytestmark = [pytest.mark.fleet, pytest.mark.world, pytest.mark.timeout(900), *NEEDS]

ACTUATOR, NOTIFIER = (UNIT.replace(".", f"-{it}.") for it in ("actuator", "notifier"))
CACHE = f"{HOME}/.local/cache"
SETTINGS = f"""name = "kept"
automation = {{ low = "observe", medium = "observe" }}
[[service]]
name = "web"
release = "1"
resource = {{ type = "systemd", unit = "web.service" }}
[notify]
webhook = "https://{NAME}:8443/"
page = "webhook"
"""
RECEIVER = """
import http.server, ssl, sys
class Handler(http.server.BaseHTTPRequestHandler):
    def do_POST(self):
        with open("pages", "ab") as file:
            file.write(self.rfile.read(int(self.headers["Content-Length"])) + b"\\n")
        self.send_response(204)
        self.end_headers()
server = http.server.HTTPServer(("127.0.0.1", 8443), Handler)
context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
context.load_cert_chain("site.crt", "site.key")
server.socket = context.wrap_socket(server.socket, server_side=True)
server.serve_forever()
"""
SILENT_RESOLVER = (
    "import socket, time; s = socket.socket(type=socket.SOCK_DGRAM);"
    "s.bind(('127.0.0.1', 53)); time.sleep(900)"
)
OWN_DISK = f"""
mknod /dev/loop-control c 10 237
for number in $(seq 0 63); do mknod /dev/loop$number b 7 $number; done
truncate --size 600M /srv/disk; mkfs.ext4 -q -b 4096 /srv/disk
mkdir {HOME}/.local; mount -o loop /srv/disk {HOME}/.local
"""
needs_loop_devices = pytest.mark.skipif(
    not Path("/dev/loop-control").exists(), reason="needs loop devices"
)


class Server:
    """A machine whose pages go to an HTTPS receiver, which runs outside the machine's cgroups."""

    def __init__(self, host: Installation) -> None:
        self.host, self.shell = host, host.shell
        self._pages = host.shared / "pages"
        self._pages.touch()
        authority = Authority(host.shared)
        host.unpack()
        (host.shared / "receiver.py").write_text(RECEIVER)
        # The notifier must get the variables that the user has set for the engine's unit.
        self.shell(f"""
            cd {host.shared}; setsid -f {sys.executable} receiver.py >/dev/null 2>&1
            rm -f /etc/hosts /etc/resolv.conf; echo '127.0.0.1 localhost {NAME}' >/etc/hosts
            echo 'nameserver 127.0.0.1' >/etc/resolv.conf
            install -m 644 {authority.ca_file} /etc/ca.crt; cd /etc/systemd/system; mkdir {UNIT}.d
            printf '[Service]\\nEnvironment=SSL_CERT_FILE=/etc/ca.crt\\n' >{UNIT}.d/ca.conf
        """)

    def start(self, settings: str = SETTINGS) -> None:
        """Install the product, and wait until it monitors the service."""
        self.host.install(settings)
        self.wait_until_monitored()

    def wait_until_monitored(self) -> None:
        """Wait until the service is shown as healthy, and the notifier has started."""
        self.host.wait_for("ic status | grep -i 'Services: 1 \\(ok\\|healthy\\|up\\|running\\)'")
        self.host.wait_for(f"grep {NAME} {DATA}/teller/addresses.json")

    def kill_service(self) -> None:
        """Kill the monitored service without the help of systemd, which may be unable to fork."""
        self.shell(f"kill -9 {self.host.pid_of('web.service')}")

    @property
    def notifications(self) -> list[dict[str, object]]:
        """The data of all notifications."""
        return [json.loads(line)["data"] for line in self._pages.read_text().split("\n")[:-1]]

    @property
    def pages(self) -> list[dict[str, object]]:
        """The data of the notifications that need a person."""
        return [it for it in self.notifications if it["stage"] in ("people", "asks")]

    def wait_for_page(self, *words: str, is_incident: bool = False) -> None:
        """Wait for a page whose headline has all of ``words``."""

        def has_arrived() -> bool:
            pages = (it for it in self.pages if not is_incident or "#" in str(it["incidents"]))
            return any(all(word in str(it["headline"]) for word in words) for it in pages)

        wait_until(has_arrived, TIMEOUT_S)

    def overwrite(self, *files: str) -> None:
        """Replace all but the first page of SQLite files with random bytes."""
        # Without a checkpoint, a young file has only its first page, and stays valid.
        checkpoint = (
            "import sqlite3, sys; sqlite3.connect(sys.argv[1]).execute('PRAGMA wal_checkpoint')"
        )
        for file in files:
            self.shell(f"""
                test -s {DATA}/{file}; {sys.executable} -c "{checkpoint}" {DATA}/{file}
                rm -f {DATA}/{file}-wal {DATA}/{file}-shm
                dd if=/dev/urandom of={DATA}/{file} bs=4096 seek=1 count=64 conv=notrunc 2>&1
            """)

    def stop_units(self) -> None:
        """Stop the engine as its administrator would, which stops the other units too."""
        self.shell(f"systemctl stop {UNIT} {ACTUATOR}")
        self.host.wait_for(f"! systemctl is-active {NOTIFIER}")


@pytest.fixture
def server() -> Iterator[Server]:
    with installation() as host:
        found = Server(host)
        yield found
        sys.stdout.writelines(f"page: {it['headline']}\n" for it in found.pages)


@contextmanager
def limiting_cgroup(server: Server, controller: str) -> Iterator[Path]:
    """Yield a cgroup of this controller that has all of the machine's services, and nothing else."""
    unified = unified_cgroup_of(server.host.machine.init)
    if (unified / f"{controller}.max").exists():
        yield unified
        return
    rows = (it.split(":") for it in Path("/proc/self/cgroup").read_text().splitlines())
    own = next((path for _, names, path in rows if names == controller), None)
    if own is None:
        pytest.skip(f"the cgroup controller {controller} is not available")
    parent = CGROUPS / controller / own.lstrip("/")
    group = parent / f"test-{os.getpid()}"
    group.mkdir()
    try:
        for pid in processes_of(unified):
            move_process(pid, group)
        yield group
    finally:
        wait_until(lambda: is_removed(group, parent))


def move_process(pid: str, group: Path) -> None:
    with suppress(ProcessLookupError):
        (group / "cgroup.procs").write_text(pid)


def is_removed(group: Path, parent: Path) -> bool:
    for pid in (group / "cgroup.procs").read_text().split():
        move_process(pid, parent)
    with suppress(OSError):
        group.rmdir()
    return not group.exists()


def test_a_hung_engine_is_paged_with_the_failing_service(server: Server) -> None:
    server.start()

    server.shell(f"kill -STOP {server.host.pid_of(UNIT)}")
    server.kill_service()

    server.wait_for_page("web is failing", NO_ENGINE)
    server.shell(f"kill -CONT {server.host.pid_of(UNIT)}")


@pytest.mark.parametrize("watchdog", ["60", "0"], ids=["new unit", "unit without a watchdog"])
def test_a_suspended_notifier_fails_doctor_and_is_replaced(server: Server, watchdog: str) -> None:
    server.start()
    server.shell(f"""
        sed -i 's/^WatchdogSec=.*/WatchdogSec={watchdog}/' /etc/systemd/system/{NOTIFIER}
        systemctl daemon-reload; systemctl restart {NOTIFIER}
    """)
    server.host.wait_for("ic doctor | grep 'sent through webhook'")
    notifier = server.host.pid_of(NOTIFIER)

    server.shell(f"kill -STOP {notifier}")
    server.kill_service()

    server.host.wait_for(
        "! report=$(ic doctor) && echo $report | grep 'notifier is not responding'"
    )
    server.wait_for_page("web", is_incident=True)
    server.shell(f"! kill -0 {notifier} 2>&1")


def test_systemd_replaces_a_notifier_that_is_suspended_with_the_engine(server: Server) -> None:
    server.start()
    engine, notifier = server.host.pid_of(UNIT), server.host.pid_of(NOTIFIER)
    # A notifier that works has fed the watchdog for longer than its timeout.
    show = f"systemctl show --value {NOTIFIER} -p"
    fed_us = f"$({show} WatchdogTimestampMonotonic) - $({show} ExecMainStartTimestampMonotonic)"
    server.host.wait_for(f"test $(( {fed_us} )) -gt 65000000")
    assert server.host.pid_of(NOTIFIER) == notifier

    server.shell(f"kill -STOP {engine} {notifier}")
    server.kill_service()

    server.host.wait_for(f"! kill -0 {notifier}")
    server.wait_for_page("web is failing", NO_ENGINE)
    server.shell(f"kill -CONT {engine}")


def test_a_ledger_that_is_fetched_again_pages_only_for_the_open_incident(server: Server) -> None:
    server.start()
    server.kill_service()
    server.wait_for_page("web", is_incident=True)
    (resolved,) = server.pages[-1:]
    server.shell("systemctl start web")
    ending = resolved["message"], "over"
    wait_until(
        lambda: ending in [(it["message"], it["stage"]) for it in server.notifications], TIMEOUT_S
    )
    server.stop_units()
    before = len(server.notifications)

    server.overwrite("engine/ledger.sqlite")
    server.shell(f"systemctl start {UNIT}")
    server.wait_for_page("the engine's ledger was damaged")
    server.host.wait_until_healthy()
    server.wait_until_monitored()
    server.kill_service()

    def incidents() -> list[object]:
        later = (it["incidents"] for it in server.notifications[before:])
        return [keys for keys in later if "#" in str(keys)]

    wait_until(incidents, TIMEOUT_S)
    assert resolved["incidents"] not in incidents()
    about_web = (it for it in server.notifications[before:] if it["message"] == resolved["message"])
    assert "over" not in [it["stage"] for it in about_web]


def test_an_engine_that_never_gets_through_its_start_is_paged_but_a_restart_is_not(
    server: Server,
) -> None:
    server.start()
    notifier = server.host.pid_of(NOTIFIER)
    server.shell(f"systemctl restart {UNIT}")
    server.host.wait_for(f"! kill -0 {notifier}")
    server.host.wait_until_healthy()
    server.stop_units()
    assert not server.pages

    server.shell(f"cd {DATA}/engine; touch ledger.damaged")
    server.overwrite("engine/ledger.sqlite", "teller/journal.sqlite")
    content = server.shell(f"sha256sum {DATA}/engine/ledger.sqlite")
    server.shell(f"systemctl start {UNIT}")
    server.kill_service()

    server.wait_for_page("web is failing", "the engine keeps restarting", "ledger.sqlite")
    assert server.shell(f"sha256sum {DATA}/engine/ledger.sqlite") == content


def test_rebuildable_files_are_moved_aside_and_monitoring_goes_on(server: Server) -> None:
    server.start()
    server.stop_units()
    files = ["engine/sightings", "engine/trace", "engine/ledger", "teller/journal"]
    files += ["agents/diagnosis-1/ledger"]
    server.overwrite(*(f"{it}.sqlite" for it in files), "engine/tape.sqlite")

    server.shell(f"systemctl start {UNIT}")
    server.host.wait_until_healthy()
    server.wait_until_monitored()
    server.kill_service()

    server.wait_for_page("web", is_incident=True)
    server.wait_for_page("the engine's ledger was damaged")
    server.shell(f"cd {DATA}; ls {' '.join(f'{it}.damaged' for it in files)}")


def test_a_damaged_record_of_actions_is_kept_and_paged(server: Server) -> None:
    server.start()

    server.shell(f"systemctl stop {ACTUATOR}")
    server.overwrite("actuator/journal.sqlite")
    content = server.shell(f"sha256sum {DATA}/actuator/journal.sqlite")
    server.shell(f"systemctl start {ACTUATOR}")
    server.kill_service()

    server.wait_for_page("web is failing")
    server.wait_for_page("the actuator keeps restarting", "journal.sqlite")
    assert server.shell(f"sha256sum {DATA}/actuator/journal.sqlite") == content


def test_without_a_quorum_a_later_failure_pages_again(server: Server) -> None:
    server.start()
    agents = list(server.host.processes(f"agent --data-dir {DATA}"))

    server.shell(f"kill -STOP {' '.join(agents[:2])}")
    server.wait_for_page(NO_QUORUM)
    server.kill_service()

    server.wait_for_page("web is failing", NO_QUORUM)


@needs_loop_devices
@pytest.mark.programs("mkfs.ext4")
def test_on_a_full_disk_the_agents_still_report_and_agree_on_a_cleanup(server: Server) -> None:
    server.shell(f"""{OWN_DISK}
        mkdir {CACHE}; cd {CACHE}
        for name in a b c d; do head -c 60M /dev/zero >$name; touch -d '2 days ago' $name; done
    """)
    settings = SETTINGS.replace('medium = "observe"', 'medium = "auto"')
    server.start(f'{settings}[checks]\nexpendable = ["{CACHE}"]\n')
    server.shell("ic policy trust web auto --fix free-disk-space --force")
    server.host.wait_for(f"test $(du -cm {DATA}/agents/*/votes | tail -1 | cut -f1) -ge 15")
    # The service logs to that disk. Root's writer also takes the blocks that ext4 reserves for root.
    server.host.machine.install(
        "web.service",
        f"[Service]\nExecStart=/bin/sleep 9000\nStandardOutput=append:{HOME}/.local/web.log\n",
    )
    server.shell("systemctl restart web")

    server.shell(f"cat /dev/zero >{HOME}/.local/filler 2>/dev/null || true; sync")
    server.shell(f"cat /dev/zero >>{HOME}/.local/filler 2>/dev/null || true")
    assert server.shell(f"stat --file-system --format %a {DATA}") == "0"

    server.host.wait_for(f"! test -e {CACHE}/a -a -e {CACHE}/b -a -e {CACHE}/c -a -e {CACHE}/d")
    server.shell(f"rm -f {CACHE}/*; cat /dev/zero >>{HOME}/.local/filler 2>/dev/null || true")
    assert server.shell(f"stat --file-system --format %a {DATA}") == "0"
    server.kill_service()

    server.wait_for_page("web", is_incident=True)
    assert not [it for it in server.pages if NO_QUORUM in str(it["headline"])]


@needs_loop_devices
@pytest.mark.programs("mkfs.ext4")
def test_on_a_disk_that_has_become_read_only_the_page_names_the_service(server: Server) -> None:
    server.shell(OWN_DISK)
    server.start()

    server.shell(f"mount -o remount,abort {HOME}/.local; ! touch {DATA}/test 2>&1")
    server.kill_service()

    server.wait_for_page("web is failing", "cannot be written")


def test_without_free_pids_the_page_names_the_service(server: Server) -> None:
    server.start()
    processes = [server.host.pid_of(it) for it in (UNIT, ACTUATOR, NOTIFIER)]

    with limiting_cgroup(server, "pids") as group:
        (group / "pids.max").write_text("1")
        server.kill_service()

        server.wait_for_page("web is failing", NO_PIDS)
        assert [server.host.pid_of(it) for it in (UNIT, ACTUATOR, NOTIFIER)] == processes
        (group / "pids.max").write_text("max")

    server.wait_for_page("web", is_incident=True)


def test_with_a_silent_resolver_a_restarted_notifier_still_pages(server: Server) -> None:
    server.start()

    server.shell(f"""
        setsid -f {sys.executable} -c "{SILENT_RESOLVER}" >/dev/null 2>&1
        echo '127.0.0.1 localhost' >/etc/hosts; systemctl restart {NOTIFIER}
        if timeout 3 getent hosts {NAME}; then exit 1; fi
    """)
    server.kill_service()

    server.wait_for_page("web", is_incident=True)


def test_without_memory_the_kernel_kills_the_monitor_and_not_the_largest_service(
    server: Server,
) -> None:
    with limiting_cgroup(server, "memory") as group:
        is_unified = (group / "memory.max").exists()
        (group / ("memory.max" if is_unified else "memory.limit_in_bytes")).write_text("1500M")
        (group / ("memory.swap.max" if is_unified else "memory.swappiness")).write_text("0")
        server.start()
        database = "import time; rows = b'x' * (1280 << 20); time.sleep(900)"
        server.host.machine.install(
            "database.service", f'[Service]\nExecStart={sys.executable} -c "{database}"\n'
        )

        server.shell("systemctl start database")
        events = group / ("memory.events" if is_unified else "memory.oom_control")
        wait_until(lambda: "oom_kill 0" not in events.read_text().splitlines(), TIMEOUT_S)
        server.kill_service()

        # The kernel's choice decides whether the engine then keeps restarting or only stalls.
        server.wait_for_page("web is failing")
        server.shell("systemctl is-active database")
