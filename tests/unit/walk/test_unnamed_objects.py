"""A walk finds the address, the port or the setting that an error leaves out."""

import errno
import os
import socket

import pytest

from engine.integrations.systemd.walk_starts import missing_settings
from engine.observe.checks.mapping.read.settings import MAX_OWN_FILES
from engine.observe.host import names
from engine.observe.topology.proxy.model import Address
from engine.observe.walk.errors import decisive_error
from engine.observe.walk.inquiry import Inquiry, Symptom
from engine.observe.walk.model import NameTest, StepResult, WalkedService
from engine.observe.walk.read.system import LocalSystem
from tests.unit.walk import test_walks
from tests.unit.walk.test_proof import failed, host  # noqa: F401 - Fixtures.
from tests.unit.walk.test_walks import machine  # noqa: F401 - A fixture.

pytestmark = test_walks.pytestmark
TRACE = """Traceback (most recent call last):
  File "{}", line 9, in dial
OSError: [Errno 101] Network is unreachable

During handling of the above exception, another exception occurred:

Traceback (most recent call last):
  File "/srv/mailer/main.py", line 4, in send
driver.LinkError: no link to queue.lan.test:5672"""
REFUSED = "ConnectionRefusedError: [Errno 111] Connection refused"
IN_USE = "OSError: [Errno 98] Address already in use"


@pytest.fixture
def contacted(monkeypatch):
    """The addresses of all connection tests, each of which fails without a packet."""
    found = []
    monkeypatch.setattr(
        LocalSystem, "_connect", lambda _, __, at: found.append(at) or errno.ENETUNREACH
    )
    monkeypatch.setattr(LocalSystem, "firewall", lambda *_: None)
    return found


def test_a_failed_connection_has_the_address_of_its_wrapper():
    error = decisive_error(TRACE.format("/lib/driver.py").splitlines())
    assert (error.number, error.addresses) == (
        errno.ENETUNREACH,
        (Address("queue.lan.test", 5672),),
    )


def test_a_library_is_not_blamed_for_the_network(host):  # noqa: F811
    (library := host.directory / "driver.py").touch()
    host.error = TRACE.format(library)
    assert host.walk().cause.object.name == "app"


@pytest.mark.parametrize("name", ["queue.lan.test", "other.lan.test"])
def test_a_logged_address_is_tested_only_if_a_settings_file_has_it(host, failed, contacted, name):  # noqa: F811
    (host.directory / "config.toml").write_text(f'url = "amqp://{name}/"\n')
    walk = failed("/bin/true", TRACE.format("/lib/driver.py"), WorkingDirectory=str(host.directory))
    is_set = name == "queue.lan.test"
    assert contacted == [Address(name, 5672)] * is_set
    assert (walk.cause.check == "walk.unreachable") is is_set


def test_a_change_without_an_error_is_only_called_a_lead(host):  # noqa: F811
    (host.directory / "index.php").touch()
    assert host.walk(str(host.directory)).cause.statement.startswith("No test or error shows why")


def test_an_unreachable_name_has_its_hosts_entry_and_a_local_server_of_its_kind(
    contacted, monkeypatch
):
    texts = {"hosts": "192.0.2.8 db.lan.test", "conf": "hosts: files\nnameserver 300.1.1.1"}
    monkeypatch.setattr(
        names, "regular_text", lambda path: texts["hosts" if path.endswith("hosts") else "conf"]
    )
    services = {
        "app": WalkedService(name="app", pids=(os.getpid(),)),
        "db": WalkedService(name="postgresql@17-main", listeners=(Address("127.0.0.1", 5433),)),
    }
    inquiry = Inquiry(services, LocalSystem(services, 1), Symptom(is_failing=True))
    assert inquiry.why_unreachable("app", Address("db.lan.test", 5432)).evidence == (
        "/etc/hosts gives db.lan.test the address 192.0.2.8. DNS cannot replace that entry, because "
        "the hosts line of /etc/nsswitch.conf lacks `dns` and no name server in /etc/resolv.conf "
        "answers. On this machine, postgresql@17-main listens on 127.0.0.1:5433."
    )


@pytest.mark.parametrize(
    ("code", "error", "is_suspect"),
    [
        ("serve(app, {})", IN_USE, True),
        ("get('http://localhost:{}/')", IN_USE, False),
        ("serve(app, {})", f"{IN_USE}: '/run/app/app.sock'", False),
    ],
)
def test_a_port_that_the_error_lacks_is_found_in_the_script(host, failed, code, error, is_suspect):  # noqa: F811
    with socket.create_server(("127.0.0.1", 0)) as held:
        port = held.getsockname()[1]
        (script := host.directory / "main.rb").write_text(code.format(port))
        cause = failed(f"/bin/true {script}", error).cause
    assert (cause.object.name == f":{port}", cause.is_confirmed) == (is_suspect, False)
    assert (f"process {os.getpid()}" in cause.summary) is is_suspect


def test_a_port_that_the_error_lacks_is_found_in_a_proxys_route(host):  # noqa: F811
    host.log.write_text(IN_USE)
    route = Address(*host.proxy.server_address)
    services = {
        "app": WalkedService(name="app", is_running=False, log_files=(str(host.log),)),
        "caddy": WalkedService(name="caddy", calls=(route,)),
    }
    cause = Inquiry(services, LocalSystem(services, 1), Symptom(is_failing=True)).ask("app")
    assert cause.object.name == f":{route.port}"


def test_a_missing_account_is_named_with_all_else_that_the_unit_lacks(failed):  # noqa: F811
    unit = {"User": "no-user", "Group": "no-group", "WorkingDirectory": "/gone"}
    cause = failed("/bin/true -u /gone/run.js", **unit, ExecMainStatus="217").cause
    assert (cause.is_confirmed, cause.object.name) == (True, "no-user")
    assert cause.evidence.endswith(
        "Group=no-group, WorkingDirectory=/gone, ExecStart=/gone/run.js."
    )


@pytest.mark.parametrize(
    "unit", [{"ExecMainStatus": "1"}, {"ExecMainStatus": "217", "DynamicUser": "yes"}]
)
def test_an_account_is_not_blamed_if_it_is_dynamic_or_the_program_has_run(failed, unit):  # noqa: F811
    assert not failed("/bin/true", User="no-user", **unit).cause.is_confirmed


def test_a_missing_directory_does_not_hide_a_missing_script(failed):  # noqa: F811
    cause = failed("/bin/true /lost/run.js", WorkingDirectory="/gone", ExecMainStatus="200").cause
    assert cause.object.name == "/gone"
    assert cause.evidence.endswith("does not exist: ExecStart=/lost/run.js.")


def test_a_wrappers_port_without_its_host_is_not_taken_for_a_local_one(host):  # noqa: F811
    trace = TRACE.replace("OSError: [Errno 101] Network is unreachable", REFUSED)
    wrapper = "HTTPConnectionPool(host='billing', port=59123): Max retries exceeded"
    host.error = trace.replace("no link to queue.lan.test:5672", wrapper).format("/lib/driver.py")
    assert "Nothing listens" not in host.walk().cause.summary


def test_a_file_that_a_failed_lookup_names_is_still_blamed(host, failed):  # noqa: F811
    (file := host.directory / "site.conf").touch()
    error = f'nginx: [emerg] host not found in upstream "backend2" in {file}:5'
    assert failed("/bin/true", error).cause.object.name == str(file)


def test_a_directory_among_the_arguments_does_not_displace_the_settings(host, failed, contacted):  # noqa: F811
    (modules := host.directory / "node_modules").mkdir()
    for number in range(MAX_OWN_FILES):
        (modules / f"{number}.js").touch()
    (host.directory / ".env").write_text("QUEUE_URL=amqp://queue.lan.test/\n")
    failed("/bin/true .", TRACE.format("/lib/driver.py"), WorkingDirectory=str(host.directory))
    assert contacted == [Address("queue.lan.test", 5672)]


@pytest.mark.parametrize(
    ("line", "is_blamed"),
    [
        ("level=info path=/cart status=200", False),
        ("app.service: Main process exited, code=exited, status=217/USER", True),
    ],
)
def test_an_http_status_is_no_exit_status_of_systemd(failed, line, is_blamed):  # noqa: F811
    cause = failed("/bin/true", line, User="no-user", ExecMainStatus="1").cause
    assert (cause.object.name == "no-user") is is_blamed


def test_a_path_that_cannot_be_examined_is_not_called_missing(host):  # noqa: F811
    (private := host.directory / "private").mkdir(0o700)
    (private / "env").touch()
    unit = {"EnvironmentFiles": f"{private}/env (ignore_errors=no)", "ExecMainStatus": "217"}
    os.seteuid(test_walks.NOBODY)
    try:
        assert missing_settings(unit, ()) == {}
    finally:
        os.seteuid(0)


@pytest.mark.parametrize(
    ("code", "logged", "tested"),
    [
        ("connect(\n    host=host,\n)", "db.lan.test", []),
        ("url = 'https://lan.test/'", "db.lan.test", []),
        ("url = 'postgres://db.lan.test/shop'", "db.lan.test", ["db.lan.test"]),
        ("url = 'postgres://db/shop'", "db", ["db"]),
    ],
    ids=["a variable", "a parent domain", "the name", "a short name"],
)
def test_only_the_failed_name_is_looked_up(host, failed, monkeypatch, code, logged, tested):  # noqa: F811
    failure = NameTest(StepResult.FAILED)
    monkeypatch.setattr(LocalSystem, "test_name", lambda *_: failure)
    monkeypatch.setattr(LocalSystem, "resolve", lambda *_: ())
    (script := host.directory / "main.py").write_text(code)
    error = f'OperationalError: could not translate host name "{logged}" to address'
    cause = failed(f"/bin/true {script}", error).cause
    assert [cause.object.name] * cause.is_confirmed == tested
