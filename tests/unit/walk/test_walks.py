"""Walks against real sockets, files and processes. A small server in this process is the proxy."""

import mmap
import os
import signal
import socket
import subprocess
import tempfile
import threading
from http.server import BaseHTTPRequestHandler, HTTPServer
from pathlib import Path

import pytest

from engine.core.codec import Malformed
from engine.observe.checks.model import CheckReport
from engine.observe.checks.sites.targets import PageTarget
from engine.observe.host.logs import read_log
from engine.observe.topology.health import Availability
from engine.observe.topology.model import Route, Site, SystemMap
from engine.observe.topology.proxy.model import Address, RouteKind
from engine.observe.walk.model import WalkedService
from engine.observe.walk.printing import walk_lines
from engine.observe.walk.read.changes import _state_files, changed_files
from engine.observe.walk.read.logs import MAX_BYTES
from engine.observe.walk.read.system import LocalSystem
from engine.observe.walk.walker import walk_service, walk_site
from engine.server.walks.machine_walks import run_walks
from engine.server.walks.walked_services import walk_inputs
from tests.programs import require

pytestmark = pytest.mark.skipif(os.geteuid() != 0, reason="only root can test as another user")
NOBODY = 65_534


class Machine:
    """A proxy and an application that run as nobody. Each request makes the application log ``error``."""

    def __init__(self, directory, pid):
        self.directory, self.pid, self.status, self.error = directory, pid, 500, ""
        self.log, self.calls, self.body, machine = directory / "app.log", (), b"", self
        self.log.write_text("OSError: an old error: No such file or directory: '/old'\n")
        self.forward, self.others = lambda: None, {}

        class Handler(BaseHTTPRequestHandler):
            def do_GET(self):
                machine.forward()
                with machine.log.open("a") as log:
                    print(machine.error, file=log)
                self.send_response(machine.status)
                self.end_headers()
                self.wfile.write(machine.body)

            def log_message(self, *_):
                pass

        self.proxy = HTTPServer(("127.0.0.1", 0), Handler)
        (directory / "run").mkdir()
        self.upstream = Address(path=f"{directory}/run/app.sock")
        self.listener = socket.socket(socket.AF_UNIX)
        self.listener.bind(self.upstream.path)
        self.listener.listen()
        Path(self.upstream.path).chmod(0o666)

    def walk(self, files="", visits=None):
        route = Route("/", RouteKind.UPSTREAM, (self.upstream,), ("app",), files)
        site = Site(
            "a.test", "proxy", ("a.test",), Address(*self.proxy.server_address), routes=(route,)
        )
        services = self.others | {
            "proxy": WalkedService(name="proxy", pids=(self.pid,)),
            "app": WalkedService(
                name="app",
                pids=(self.pid,),
                listeners=(self.upstream,),
                calls=self.calls,
                log_files=(str(self.log),),
            ),
        }
        return walk_site(PageTarget(site, "/", route), services, LocalSystem(services, 60), visits)


@pytest.fixture
def machine():
    pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE}
    with (
        tempfile.TemporaryDirectory(dir="/tmp") as name,
        subprocess.Popen(
            ["/bin/cat"], user=NOBODY, group=NOBODY, cwd="/", bufsize=0, **pipes
        ) as it,
    ):
        it.stdin.write(b"\n")
        it.stdout.readline()
        Path(name).chmod(0o755)
        found = Machine(Path(name), it.pid)
        threading.Thread(target=found.proxy.serve_forever, args=(0.01,), daemon=True).start()
        with found.listener, found.proxy:
            yield found
            found.proxy.shutdown()
        it.kill()


def test_a_healthy_site_has_no_cause(machine):
    machine.status = 200
    walk = machine.walk()
    assert (walk.state, walk.cause) == (Availability.UP, None)


@pytest.mark.parametrize("status", [502, 401])
def test_a_socket_behind_a_closed_directory_is_an_outage_even_behind_a_password(machine, status):
    machine.status, run = status, machine.directory / "run"
    run.chmod(0o700)
    lines = list(walk_lines(machine.walk()))
    assert lines[:4] == [
        f"a.test is down (HTTP {status})",
        "  ✓ DNS: 192.0.2.1",
        "  ✓ proxy",
        f"  ✗ proxy → {run}/app.sock: permission denied",
    ]
    assert lines[4].startswith(f"Cause (confirmed): proxy runs as nobody and cannot enter {run} (")
    repair = lines[5].removeprefix("Next: ")
    require(repair.split()[0])
    subprocess.run(repair, shell=True, check=True)
    machine.status = 401
    assert machine.walk().state is Availability.UNKNOWN


def test_a_maintenance_page_of_the_proxy_is_named(machine):
    machine.status, route = 503, Route("/", RouteKind.RESPONSE)
    site = Site("a.test", "proxy", (), Address(*machine.proxy.server_address), routes=(route,))
    services = {"proxy": WalkedService(name="proxy", pids=(machine.pid,))}
    walk = walk_site(PageTarget(site, "/", route), services, LocalSystem(services, 60))
    assert (walk.state, walk.cause.is_confirmed) == (Availability.DOWN, False)
    assert "proxy itself answers with HTTP 503" in walk.cause.summary


def test_an_earlier_error_that_proves_nothing_is_no_failed_hop(machine):
    machine.log.write_text("completed GET /healthz for 127.0.0.1:1, 404 Not Found in 35ms\n")
    assert not [it for it in walk_lines(machine.walk()) if "healthz" in it]


def test_a_file_that_a_process_has_mapped_for_writing_is_no_change(tmp_path):
    (tmp_path / "app.conf").write_text("port 80")
    (tmp_path / "counters").write_bytes(bytes(64))
    with (tmp_path / "counters").open("r+b") as file, mmap.mmap(file.fileno(), 0):
        found = changed_files(os.getpid(), [str(tmp_path)])
    assert [it.path for it in found] == [f"{tmp_path}/app.conf"]


def test_a_static_site_without_a_front_page_does_not_need_its_scripts(machine):
    machine.status = 404
    machine.listener.close()
    assert machine.walk(files=str(machine.directory)).state is Availability.UNKNOWN


def test_a_test_confirms_or_rules_out_what_an_error_mentions(machine):
    key = machine.directory / "key"
    machine.error = f"FrobnicatorError: Permission denied: '{key}'"
    key.write_text("content of the key")
    key.chmod(0o600)
    cause = machine.walk().cause
    assert (cause.is_confirmed, cause.object.name) == (True, str(key))
    assert cause.next_command == f"namei -l {key}"
    for mode in (0o666, 0o644):
        key.chmod(mode)
        assert not machine.walk().cause.is_confirmed
    machine.error = f"Error: cannot write {key}: Permission denied"
    assert machine.walk().cause.is_confirmed
    key.unlink()
    machine.error = f"FrobnicatorError: No such file or directory: '{key}'"
    assert machine.walk().cause.summary == f"app needs {key}, which does not exist."


@pytest.mark.parametrize("is_used", [False, True])
def test_a_log_cannot_cause_a_connection_to_an_unknown_address(machine, is_used):
    with socket.create_server(("127.0.0.1", 0)) as server:
        address = Address(*server.getsockname())
        machine.error, machine.calls = (
            f"Error: connect ECONNREFUSED {address}",
            (address,) * is_used,
        )
        walk = machine.walk()
        assert not walk.cause.is_confirmed
        assert any(it.name == f"app → {address}" for it in walk.steps) is is_used
        server.setblocking(False)
        with pytest.raises(BlockingIOError):  # The test does not complete the handshake.
            server.accept()


@pytest.mark.parametrize("status", [504, 401])
def test_a_suspended_process_is_the_cause(machine, status):
    machine.status = status
    os.kill(machine.pid, signal.SIGSTOP)
    os.waitid(os.P_PID, machine.pid, os.WSTOPPED)
    assert machine.walk().cause.next_command == f"kill -CONT {machine.pid}"


def test_the_holder_of_a_port_is_named(machine):
    port = machine.proxy.server_address[1]
    machine.log.write_text(f"Error: listen EADDRINUSE: address already in use :::{port}\n")
    service = WalkedService(
        name="app", is_running=False, exit="code 1", log_files=(str(machine.log),)
    )
    cause = walk_service("app", {"app": service}, LocalSystem({"app": service}, 1)).cause
    assert (cause.is_confirmed, cause.next_command) == (True, f"ps -fp {os.getpid()}")


def test_a_users_link_does_not_make_a_private_file_a_log(machine):
    private, logs = machine.directory / "private", machine.directory / "logs"
    private.write_text("error: secret\n")
    logs.mkdir()
    os.chown(logs, NOBODY, NOBODY)
    (logs / "app.log").symlink_to(private)
    assert read_log(str(logs / "app.log"), MAX_BYTES) == b"error: secret\n"
    private.chmod(0o600)
    with pytest.raises(PermissionError):
        read_log(str(logs / "app.log"), MAX_BYTES)


def test_an_unknown_target_lists_the_known_ones():
    report = CheckReport(at_ms=0, system_map=SystemMap(sites=(Site("a.test", "proxy"),)))
    with pytest.raises(Malformed, match=r"Found: a\.test, app"):
        list(run_walks("https://b.test/", {"app": WalkedService(name="app")}, report, ()))


@pytest.mark.parametrize("error", ["", "[ERROR] Could not grow the table space"])
def test_a_socket_that_no_process_holds_is_no_lost_listener(machine, error):
    machine.listener.close()
    Path(machine.upstream.path).unlink()
    machine.log.write_text(error)
    cause = machine.walk().cause
    assert not cause.is_confirmed
    assert (error or "accepts no connection") in cause.summary


def test_a_file_that_a_process_has_open_for_writing_is_no_change(tmp_path):
    (tmp_path / "rules").touch()
    with (tmp_path / "index").open("w+b"), (tmp_path / "rules").open():
        found = changed_files(os.getpid(), [str(tmp_path)])
    assert [it.path for it in found] == [f"{tmp_path}/rules"]


def test_only_a_services_own_data_in_var_lib_is_state(machine):
    foreign, base = machine.log.stat(), f"/proc/{machine.pid}/root/var/lib/app"
    os.chown(machine.log, NOBODY, NOBODY)
    own = machine.log.stat()
    os.utime(machine.log, (0, 0))
    files = {"index": own, "app.ini": own, "copied": foreign, "restricted": machine.log.stat()}
    found = {f"{base}/{name}": it for name, it in files.items()}
    assert list(_state_files(machine.pid, found)) == [f"{base}/index"]


@pytest.mark.parametrize(
    ("is_contacted", "has_caller"), [(True, False), (True, True), (False, False)]
)
def test_a_closed_connection_leads_to_an_unmapped_backend(machine, is_contacted, has_caller):
    (log := machine.directory / "origin.log").touch()
    with socket.create_server(("127.0.0.1", 0)) as server:
        listeners = (Address(*server.getsockname()),)

        def forward():
            log.write_text("Fatal error: Call to undefined function arrray()\n")
            if is_contacted:
                with socket.create_connection(server.getsockname()):
                    server.accept()[0].close()

        machine.forward = forward
        machine.others["origin"] = WalkedService(
            name="origin",
            pids=(machine.pid,),
            listeners=listeners,
            called_at=listeners * has_caller,
            log_files=(str(log),),
        )
        text = "\n".join(walk_lines(machine.walk()))
    assert ("Cause (suspected): origin reports" in text) == (is_contacted and not has_caller)


def test_a_file_of_an_unknown_format_names_the_next_hop(tmp_path, monkeypatch):
    monkeypatch.setattr(
        "engine.observe.checks.mapping.read.settings.SETTINGS_DIRECTORY", str(tmp_path)
    )
    (rules := tmp_path / "cache.rules").write_text("to http://127.0.0.1:8080\nsee http://a.test\n")
    with subprocess.Popen(
        ["/bin/cat", rules, "-"], stdin=subprocess.PIPE, stdout=subprocess.PIPE, env={}
    ) as it:
        it.stdout.readline()
        services, _ = walk_inputs(
            [WalkedService(name="cache", pids=(it.pid,))], CheckReport(at_ms=0), ()
        )
    assert services["cache"].calls == (Address("127.0.0.1", 8080),)
