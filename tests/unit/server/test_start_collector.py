"""A real process is tested for whether it could start again."""

import socket
import subprocess
import sys
import threading

import pytest

from engine.observe.checks.collector import CheckContext, ServiceFiles, ServiceTarget
from engine.observe.checks.host.starts import StartOutcome
from engine.observe.checks.model import CheckReport
from engine.observe.host.names import Resolution
from engine.observe.walk.model import WalkedService
from engine.server.walks import start_collector
from engine.server.walks.start_collector import RETEST_MS, StartCollector
from engine.server.walks.walk_collector import MachineState

CLIENT = (
    "import socket, sys; link = socket.create_connection(('127.0.0.1', int(sys.argv[1]))); input()"
)


class Machine:
    """A service that holds a connection to a server, and whose variables name two hosts."""

    def __init__(self, pid, server):
        self.pid, self.server, self.now_ms, self.edited = pid, server, 10**12, ()
        self.errors = {"unused.test": "name or service not known"}
        self.loaded = ()
        self.restart_monitor()

    def restart_monitor(self):
        services = [WalkedService(name="crm", pids=(self.pid,)), WalkedService(name="pod")]
        self.collector = StartCollector(lambda: MachineState(CheckReport(at_ms=0), services, ()))

    def outcomes(self, *, deep=True):
        self.now_ms += RETEST_MS
        context = CheckContext(
            now_ms=self.now_ms,
            services=(ServiceTarget(name="crm", pids=(self.pid,)),),
            deep=deep,
            files_of=lambda _: ServiceFiles(
                unloaded=self.edited, loaded=self.loaded, revision=self.now_ms
            ),
        )
        self.collector.prepare()
        self.result = self.collector.collect(context)
        return [finding.object.kind for finding in self.result.findings]


@pytest.fixture
def machine(monkeypatch, request):
    variables = {"BILLING_URL": "https://billing.test", "OLD_URL": "https://unused.test"}
    with socket.create_server(("127.0.0.1", 0)) as server:
        if setting := getattr(request, "param", ""):
            variables["STORE_URL"] = setting.format(port=server.getsockname()[1])
        argv = (sys.executable, "-c", CLIENT, str(server.getsockname()[1]))
        with (
            subprocess.Popen(argv, stdin=subprocess.PIPE, env=variables) as process,
            server.accept()[0],
        ):
            found = Machine(process.pid, server)
            monkeypatch.setattr(
                start_collector,
                "resolve_inside",
                lambda _, host: Resolution(error=found.errors.get(host, "")),
            )
            monkeypatch.setattr(start_collector, "ANSWER_S", 60.0)
            assert not found.outcomes(deep=False)
            yield found
            process.kill()


def test_a_name_that_has_never_resolved_prevents_no_restart(machine):
    assert not machine.outcomes()


def test_a_name_that_has_stopped_resolving_prevents_it(machine):
    machine.errors["billing.test"] = "temporary failure in name resolution"
    assert machine.outcomes() == [StartOutcome.NAME]
    del machine.errors["billing.test"]
    assert not machine.outcomes()


def test_a_silent_resolver_prevents_it(machine, monkeypatch):
    ended = threading.Event()
    monkeypatch.setattr(start_collector, "resolve_inside", lambda *_: ended.wait() and Resolution())
    monkeypatch.setattr(start_collector, "ANSWER_S", 1.0)
    try:
        assert machine.outcomes() == [StartOutcome.NAME]
    finally:
        ended.set()


def test_a_name_that_was_never_tested_while_healthy_needs_approval(machine):
    machine.restart_monitor()
    assert machine.outcomes() == [StartOutcome.UNTESTED]


def test_a_monitor_that_starts_without_a_resolver_learns_nothing(machine, monkeypatch):
    monkeypatch.setattr(start_collector, "JUST_STARTED_S", -1)
    machine.errors["billing.test"] = "temporary failure in name resolution"
    machine.restart_monitor()
    machine.outcomes(deep=False)
    assert machine.outcomes() == [StartOutcome.UNTESTED]


@pytest.mark.parametrize("machine", ["http://unused.test:{port}"], indirect=True)
def test_an_unknown_name_with_the_port_of_a_connection_needs_approval(machine):
    assert machine.outcomes() == [StartOutcome.UNTESTED]


def test_only_a_service_with_a_process_is_reported_as_tested(machine):
    machine.outcomes()
    assert machine.result.tested == ("crm",)


def test_a_peer_that_no_setting_names_only_needs_approval(machine):
    assert not machine.outcomes()
    machine.server.close()
    assert machine.outcomes() == [StartOutcome.UNTESTED]


@pytest.mark.parametrize("machine", ["http://127.0.0.1:{port}"], indirect=True)
def test_an_open_connection_that_could_not_be_opened_again_prevents_it(machine):
    machine.server.close()
    assert machine.outcomes() == [StartOutcome.DEPENDENCY]


@pytest.mark.parametrize(
    ("name", "valid", "invalid"),
    [
        ("a.json", "{}", "{"),
        ("a.yml", "a: 1", "a: [1"),
        ("a.toml", "a = 1", "a ="),
        ("a.py", "a = 1", "a ="),
    ],
)
def test_an_edit_that_does_not_parse_prevents_it(machine, tmp_path, name, valid, invalid):
    machine.loaded = ((str(tmp_path / name), valid.encode()),)
    machine.outcomes(deep=False)
    machine.loaded, machine.edited = (), (str(tmp_path / name),)
    (tmp_path / name).write_text(valid)
    assert not machine.outcomes()
    (tmp_path / name).write_text(invalid)
    assert machine.outcomes() == [StartOutcome.CONFIGURATION]


@pytest.mark.parametrize(
    ("name", "loaded", "edited"),
    [
        ("a.json", "{a: 1}", "{a: 2}"),
        ("a.json", "{}", "// The limits\n{}"),
        ("a.json", "{}", "\ufeff{}"),
        ("a.yml", "a: 1", "<% if b %>\na: 1\n<% end %>"),
    ],
)
def test_a_dialect_of_a_format_is_no_syntax_error(machine, tmp_path, name, loaded, edited):
    machine.loaded = ((str(tmp_path / name), loaded.encode()),)
    machine.outcomes(deep=False)
    machine.loaded, machine.edited = (), (str(tmp_path / name),)
    (tmp_path / name).write_text(edited)
    assert not machine.outcomes()
