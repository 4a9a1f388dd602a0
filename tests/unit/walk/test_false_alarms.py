"""Ordinary servers and odd input: no crash, no confirmed guess, and no file of another user."""

import os
import socket

import msgspec
import pytest

from engine.observe.checks.traffic.request_samples import LoggedRequest, RequestSample
from engine.observe.host.local import ProgramOutput
from engine.observe.topology.health import Availability
from engine.observe.topology.proxy.model import Address
from engine.observe.walk.model import FailedVisits, PathProblem, PathTest, WalkedService
from engine.observe.walk.paths import path_cause
from engine.observe.walk.read import logs
from engine.observe.walk.read.system import LocalSystem
from engine.observe.walk.visits import failed_visits
from engine.observe.walk.walker import walk_service
from tests.unit.walk import test_walks
from tests.unit.walk.test_walks import machine  # noqa: F401 - A fixture.

pytestmark = test_walks.pytestmark


@pytest.fixture
def host(machine):  # noqa: F811
    machine.status = 200
    return machine


@pytest.mark.parametrize("problem", ["ECONNREFUSED", "EADDRINUSE"])
def test_a_worker_whose_command_names_an_absent_server_is_asked_once(host, monkeypatch, problem):
    with socket.socket() as unused:
        unused.bind(("127.0.0.1", 0))
        address = Address(*unused.getsockname())
        host.log.write_text(f"Error: {problem} {address}\nError: ECONNREFUSED {address} again\n")
        monkeypatch.setattr(LocalSystem, "definition", lambda *_: f"worker --queue {address}")
        worker = WalkedService(
            name="worker", pids=(host.pid,), calls=(address,), log_files=(str(host.log),)
        )
        services = {"worker": worker}
        assert walk_service("worker", services, LocalSystem(services, 1)).cause is None


@pytest.mark.parametrize(
    "line",
    [
        '[error] 7#7: *1 open() "{}/write Permission denied" failed (2: No such file or directory)',
        '[error] 7#7: *1 open() "{} EACCES, client: " failed (20: Not a directory)',
        '[error] 7#7: *1 "{} EACCES/index.html" is not found (2: No such file or directory)',
        "WARNING django.request Not Found: /Permission denied {}",
        'ActionController::RoutingError (No route matches [GET] "/EACCES,{}"):',
    ],
)
@pytest.mark.parametrize("visits", [None, FailedVisits(3, "GET /a", 500, 250, is_outage=True)])
def test_the_words_in_a_visitors_url_confirm_nothing(host, line, visits):
    (private := host.directory / "private").touch(0o600)
    host.log.write_text(line.format(private) + "\n")
    cause = host.walk(visits=visits).cause
    assert not (cause and cause.is_confirmed)


def test_a_file_that_the_web_server_may_not_open_is_still_confirmed(host):
    (page := host.directory / "index.html").touch(0o600)
    host.log.write_text(f'[error] 7#7: *1 open() "{page}" failed (13: Permission denied)\n')
    walk = host.walk()
    assert (walk.state, walk.cause.object.name) == (Availability.DOWN, str(page))


@pytest.mark.parametrize("path", ["/root", "/var/log/auth.log", "/var/lib/mysql"])
def test_a_private_path_that_is_merely_written_to_is_no_new_problem(path):
    test = PathTest(PathProblem.NOT_READ, path, age_s=5)
    assert not path_cause("app", test, is_tied=True).is_new
    assert path_cause("app", test._replace(was_restricted=True), is_tied=True).is_new


@pytest.mark.parametrize(
    ("path", "check"), [("/run/app", "walk.runtime_path"), ("/srv/app/key", "walk.missing_path")]
)
def test_a_missing_path_that_a_start_creates_does_not_rule_out_a_restart(path, check):
    cause = path_cause("app", PathTest(PathProblem.MISSING, path), is_tied=True)
    assert (cause.is_confirmed, cause.check) == (True, check)


def test_the_name_of_an_uploaded_file_can_be_printed_and_encoded(host):
    (uploads := host.directory / "uploads").mkdir()
    (uploads / os.fsdecode(b"photo\xe9\x1b[2J.png")).touch()
    host.status = 500
    walk = host.walk(files=str(uploads))
    assert b"/uploads/photo" in msgspec.json.encode(walk)
    assert walk.cause.summary.isprintable()


def test_a_descriptor_that_now_leads_to_another_file_is_not_read(tmp_path):
    (private := tmp_path / "private").write_text("error: secret\n")
    service = WalkedService(name="app", pids=(os.getpid(),))
    reader = logs.ServiceLogs({"app": service})
    with (tmp_path / "app.log").open("a") as log, private.open() as other:
        sizes = reader.mark()
        assert f"/proc/{os.getpid()}/fd/{log.fileno()}" in sizes["app"]
        os.dup2(other.fileno(), log.fileno())
        assert "error: secret" not in reader.since(["app"], sizes, 0)["app"]
        assert "error: secret" not in [it.text for it in reader.recent("app")]


def test_a_users_unit_does_not_speak_for_the_system_unit_of_the_same_name(monkeypatch):
    row = {"MESSAGE": "error", "__REALTIME_TIMESTAMP": "1", "_SYSTEMD_USER_UNIT": "app.service"}
    monkeypatch.setattr(
        "engine.integrations.systemd.walk_journal.query_tool",
        lambda *_: ProgramOutput(0, msgspec.json.encode(row), b""),
    )
    services = {
        "system": WalkedService(name="system", unit="app.service"),
        "user": WalkedService(name="user", user_unit="app.service"),
    }
    found = logs.ServiceLogs(services).since(services, {"system": {}, "user": {}}, 0)
    assert found == {"system": [], "user": ["error"]}


def test_one_closed_tab_is_no_outage():
    def visits(*rounds):
        samples = (
            RequestSample(0, at_ms, "GET", f"GET /{it}", status, -1, "", status > 200, False)
            for at_ms, status in ((1_000, 200), *rounds)
            for it in "abc"
        )
        return failed_visits([LoggedRequest("proxy", "app", it) for it in samples], 20_000)

    assert not visits((9_000, 499)).is_outage
    assert visits((9_000, 499), (9_000, 499)).is_outage
    assert visits((9_000, 500)).is_outage


@pytest.mark.parametrize(
    ("line", "suspect"),
    [
        ("ERROR POST /uploads/new failed: permission denied", None),
        ("ERROR Exception on /uploads/new [POST]: Permission denied", None),
        ('level=error path=/uploads/new err="write: permission denied"', None),
        ("ERROR GET /uploads/new failed: no such file or directory", None),
        ("PermissionError: [Errno 13] Permission denied: '/uploads/new'", "/"),
        ("error: mkdir /uploads: permission denied", "/"),
    ],
)
def test_the_path_of_a_url_is_not_taken_for_a_file(host, line, suspect):
    host.status, host.error = 500, line
    cause = host.walk().cause
    assert (cause.object.name if cause.object.kind == "path" else None) == suspect
