"""A cause is confirmed only if the failure has met it, and a test that cannot run says so."""

import os
import time
from pathlib import Path

import pytest

from engine.integrations.systemd import walk as systemd_walk
from engine.observe.checks.host.read import cgroups
from engine.observe.host.users import NOBODY
from engine.observe.topology.proxy.model import Address
from engine.observe.walk.inquiry import Inquiry, Symptom
from engine.observe.walk.model import ChangedFile, StepResult, WalkedService
from engine.observe.walk.read import confinement
from engine.observe.walk.read.changes import ServiceRun, changed_files
from engine.observe.walk.read.system import LocalSystem
from engine.observe.walk.walker import walk_service
from tests.programs import installed
from tests.unit.host.test_sandbox import needs_sandbox
from tests.unit.walk import test_walks
from tests.unit.walk.test_walks import machine  # noqa: F401 - A fixture.

pytestmark = test_walks.pytestmark


@pytest.fixture
def host(machine, monkeypatch):  # noqa: F811
    (audit := machine.directory / "audit").touch()
    machine.log.write_text("")
    monkeypatch.setattr(confinement, "AUDIT_LOGS", (audit,))
    monkeypatch.setattr(systemd_walk, "read_journal", lambda *_: [])
    return machine


@pytest.fixture
def failed(host, monkeypatch):
    """A function that walks a unit with a command, a log and further properties."""

    def walk(command, log="", was_stopped=False, **unit):
        host.log.write_text(log)
        unit["ExecStart"] = f"{{ path={command.split()[0]} ; argv[]={command} ; ignore_errors=no }}"
        monkeypatch.setattr(systemd_walk, "read_unit", lambda _: unit)
        monkeypatch.setattr("engine.integrations.systemd.walk_starts.TEST_TIMEOUT_S", 60)
        app = WalkedService(
            name="app",
            unit="app.service",
            is_running=False,
            was_stopped=was_stopped,
            log_files=(str(host.log),),
        )
        return walk_service("app", {"app": app}, LocalSystem({"app": app}, 60))

    return walk


def open_steps(walk):
    return {it.name: it.detail for it in walk.steps if it.result is StepResult.UNKNOWN}


def server(host, error):
    (program := host.directory / "caddy").write_text(f"#!/bin/sh\necho '{error}'; exit 1\n")
    program.chmod(0o755)
    return str(program)


@needs_sandbox
def test_the_starts_own_error_outranks_the_configuration_test(host, failed):
    (file := host.directory / "Caddyfile").touch()
    program, port = server(host, error := f"Error: {file}:3: invalid token"), host.proxy.server_port
    walk = failed(program, f"Error: listen tcp :{port}: bind: address already in use")
    assert (walk.cause.is_confirmed, walk.cause.object.name) == (True, f":{port}")
    assert "configuration test of app" in open_steps(walk)
    for log in (error, ""):
        cause = failed(program, log).cause
        assert (cause.is_confirmed, cause.object.name) == (bool(log), str(file))


@needs_sandbox
@pytest.mark.programs("haproxy")
@pytest.mark.parametrize("line", ["", "frobnicate on"])
def test_a_start_is_printed_only_for_a_valid_configuration(host, failed, line):
    (file := host.directory / "lb.cfg").write_text(f"listen web\n bind :80\n {line}\n")
    command = f"{installed('haproxy')} -Ws $OPTIONS"
    cause = failed(command, was_stopped=True, Environment=f'"OPTIONS=-f {file}"').cause
    assert (cause.is_repair, "frobnicate" in cause.summary) == (not line, bool(line))


def test_another_users_program_is_not_checked_as_root(host, failed):
    os.chown(program := server(host, "Error"), NOBODY.uid, 0)
    detail = open_steps(failed(program))["configuration test of app"]
    assert detail.startswith("not checked, because nobody can change")


@pytest.mark.parametrize(
    ("setting", "value", "outcome"),
    [
        ("EnvironmentFiles", "{} (ignore_errors=no)", {"Result": "resources"}),
        ("WorkingDirectory", "{}", {"ExecMainStatus": "200"}),
        ("ReadWritePaths", "-/optional {}", {"ExecMainStatus": "226"}),
    ],
)
def test_a_units_path_is_confirmed_only_by_systemds_result(host, failed, setting, value, outcome):
    unit = {setting: value.format(gone := host.directory / "gone")}
    cause = failed("/bin/true", **unit, **outcome).cause
    assert (cause.is_confirmed, cause.object.name) == (True, str(gone))
    assert not failed("/bin/true", **unit, ExecMainStatus="1").cause.is_confirmed


@pytest.mark.parametrize("later", ["", "db: connection refused", "Loading\nDeploying\nReady"])
def test_an_error_that_a_start_survived_is_not_confirmed(failed, later):
    walk = failed("/bin/true", f"ls: cannot access '/usr/jdk9': No such file or directory\n{later}")
    assert walk.cause.is_confirmed is (not later)


def test_an_unreadable_log_does_not_displace_the_error_that_ends_the_request(host):
    (trace := host.directory / "trace.log").touch(0o600)
    host.error = f"PermissionError: Permission denied: '{trace}'"
    assert host.walk().cause.is_confirmed
    host.error += "\nKeyError: 'price'"
    assert host.walk().cause.summary.startswith("app reports “KeyError")


def test_a_file_that_only_another_request_needed_is_not_confirmed(host):
    (page := host.directory / "report.php").touch(0o600)
    host.log.write_text(f"Error: Permission denied: '{page}'\n")
    cause = host.walk().cause
    assert (cause.is_confirmed, cause.object.name) == (False, str(page))


def test_an_error_that_the_proxy_relays_is_not_another_applications(host):
    (page := host.directory / "skin.php").touch(0o600)
    host.log.write_text(f'[error] FastCGI sent in stderr: "include({page}): Permission denied"\n')
    services = {
        "proxy": WalkedService(name="proxy", pids=(host.pid,), log_files=(str(host.log),)),
        "pool": WalkedService(name="pool", pids=(host.pid,), directories=(str(host.directory),)),
        "api": WalkedService(name="api", pids=(host.pid,)),
    }
    inquiry = Inquiry(services, LocalSystem(services, 60), Symptom(is_failing=False))
    assert [it for it in ("pool", "api") if inquiry.ask(it, proxy="proxy")] == ["pool"]


def audit(host, record):
    (host.directory / "audit").write_text(f"type=AVC msg=audit({time.time():.3f}:7): {record}\n")


@pytest.mark.parametrize("permissive", [0, 1])
def test_a_denied_connection_outranks_a_passed_test(host, permissive):
    address = Address(*host.proxy.server_address)
    audit(
        host,
        f'avc:  denied  {{ name_connect }} for  pid={host.pid} comm="cat" dest={address.port} '
        "scontext=system_u:system_r:httpd_t:s0 tcontext=system_u:object_r:unreserved_port_t:s0 "
        f"tclass=tcp_socket permissive={permissive}",
    )
    lines = {"proxy": [f"[crit] connect() to {address} failed (13: Permission denied)"]}
    services = {"proxy": WalkedService(name="proxy", pids=(host.pid,))}
    inquiry = Inquiry(services, LocalSystem(services, 60), Symptom(True, lines=lines))
    assert inquiry.connect("proxy", address)
    cause = inquiry.why_unreachable("proxy", address)
    assert cause.is_confirmed is cause.summary.startswith("SELinux") is (not permissive)
    assert StepResult.PASSED not in [it.result for it in inquiry.steps]


@pytest.mark.parametrize("is_own", [True, False])
def test_only_the_services_own_denial_explains_a_file(host, is_own):
    (key := host.directory / "key").touch()
    key.chmod(0o666)
    fields = f'profile="app" name="{key}" pid={host.pid if is_own else os.getpid()} comm="cat"'
    audit(host, f'apparmor="DENIED" operation="open" {fields} denied_mask="r"')
    host.error = f"Error: Permission denied: '{key}'"
    walk = host.walk()
    assert walk.cause.is_confirmed is walk.cause.summary.startswith("AppArmor") is is_own
    assert (f"app → {key}" in open_steps(walk)) is not is_own


def test_a_log_that_cannot_be_read_is_not_checked(failed, monkeypatch):
    def hang(*_):
        raise TimeoutError("no answer")

    assert not open_steps(failed("/bin/true"))
    monkeypatch.setattr(systemd_walk, "read_journal", hang)
    walk = failed("/bin/true")
    assert "the journal cannot be read" in open_steps(walk)["log of app"]
    assert "no error was found" not in walk.cause.summary


def test_the_freezer_and_the_memory_limit_of_a_parent_slice_count(host, tmp_path, monkeypatch):
    (own := tmp_path / "web.slice/app.service").mkdir(parents=True)
    monkeypatch.setattr(cgroups, "ROOT", str(tmp_path))
    monkeypatch.setattr(cgroups, "cgroup_of", lambda *_: str(own))
    (own / "memory.max").write_text("9000000")
    (own.parent / "memory.high").write_text("1000000")
    (own.parent / "memory.stat").write_text("anon 1100000")
    host.status = 504
    assert host.walk().cause.summary.startswith("app is in web.slice, which uses")
    (own.parent / "cgroup.freeze").write_text("1")
    cause = host.walk().cause
    assert (cause.is_repair, cause.next_command) == (True, f"echo 0 >{own.parent}/cgroup.freeze")


def test_sockets_logs_and_own_data_are_no_changes(host):
    for name in ("worker.out", "error_log", "app.log.2.gz", "schedule.dat", "settings.py"):
        (path := host.directory / "run" / name).touch()
        os.chown(path, NOBODY.uid, 0)
        os.utime(path)
    found = changed_files(host.pid, [f"{host.directory}/run"], ServiceRun([NOBODY], 0))
    assert [Path(it.path).name for it in found] == ["settings.py"]


@pytest.mark.parametrize(
    ("record", "address", "is_met"),
    [
        ("{ getattr } tclass=tcp_socket", Address("127.0.0.1", 81), False),
        ("{ create } tclass=tcp_socket", Address("127.0.0.1", 81), True),
        ('{ write } name="shop" tclass=dir', Address(path="/srv/shop/app.sock"), False),
        ('{ search } name="shop" tclass=dir', Address(path="/srv/shop/app.sock"), True),
        ('{ write } name="app.sock" tclass=sock_file', Address(path="/srv/shop/app.sock"), True),
    ],
)
def test_only_a_denial_that_a_connection_meets_fails_it(host, monkeypatch, record, address, is_met):
    audit(host, f'avc:  denied  {record} pid={host.pid} comm="cat"')
    monkeypatch.setattr(LocalSystem, "connect", lambda *_: 0)
    services = {"proxy": WalkedService(name="proxy", pids=(host.pid,))}
    inquiry = Inquiry(services, LocalSystem(services, 60), Symptom(True))
    assert bool(inquiry.connect("proxy", address)) is is_met


@pytest.mark.parametrize(
    ("error", "is_read_by_manager", "code_age_s", "is_blamed"),
    [
        ("KeyError: 'a'", False, 900, True),
        ("KeyError: 'a'", True, 900, False),
        ("KeyError: 'a'", False, 10, False),
        ("PermissionError: Permission denied", True, 900, True),
    ],
)
def test_a_private_file_is_no_suspect_if_the_manager_reads_it_or_the_failing_code_is_newer(
    host, failed, monkeypatch, error, is_read_by_manager, code_age_s, is_blamed
):
    (secrets := host.directory / "env").touch(0o600)
    (code := host.directory / "report.py").touch()
    changed = [ChangedFile(str(secrets), "", 60), ChangedFile(str(code), "", code_age_s)]
    monkeypatch.setattr(LocalSystem, "changed_files", lambda *_: changed)
    log = f'Traceback (most recent call last):\n  File "{code}", line 1, in <module>\n{error}\n'
    files = f"{secrets} (ignore_errors=no)" if is_read_by_manager else ""
    cause = failed("/bin/true", log, User="nobody", EnvironmentFiles=files).cause
    assert cause.object.name == str(secrets if is_blamed else code)
