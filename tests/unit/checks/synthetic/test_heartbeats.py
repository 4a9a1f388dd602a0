import os
import socket
import sys
from http.client import HTTPConnection
from pathlib import Path

import pytest

from engine.cli.common.redacted_output import redacted_output
from engine.cli.doctor.heartbeats import examine_heartbeats
from engine.core.paths import DataPaths
from engine.observe.checks.collector import CheckContext, CheckUnavailableError
from engine.observe.checks.model import FindingSeverity
from engine.observe.checks.synthetic.heartbeats import ping_path
from engine.observe.checks.synthetic.read.heartbeats import (
    SECRET_FILE,
    JobFileCollector,
    PingCollector,
)
from engine.observe.checks.synthetic.settings import HeartbeatConfig
from engine.observe.host import files
from tests.until import wait_until

INFO, WARNING, CRITICAL = FindingSeverity
MINUTE_MS = 60_000


class Receiver:
    """A receiver for one hourly job, with a clock that the test moves."""

    def __init__(self, root):
        with socket.create_server(("127.0.0.1", 0)) as free:
            self.address = f"127.0.0.1:{free.getsockname()[1]}"
        self.directory, self.now_ms = DataPaths(root).actuator / "synthetic", 10**12
        self.start()
        self.path = ping_path((self.directory / SECRET_FILE).read_text().strip(), "backup")

    def start(self):
        job = HeartbeatConfig("backup", "1h", "10m")
        self.collector = PingCollector([job], self.address, self.directory, lambda: self.now_ms)
        self.after(0)

    def restart(self, minutes):
        self.collector.close()
        self.now_ms += minutes * MINUTE_MS
        self.start()

    def after(self, minutes):
        for step in (0, *[MINUTE_MS] * minutes):
            self.now_ms += step
            self.findings = self.collector.collect(CheckContext(now_ms=self.now_ms)).findings
        return self.findings[0].severity if self.findings else None

    def ping(self, ending="", body=None):
        connection = HTTPConnection(self.address, timeout=30)
        connection.request("POST" if body else "GET", self.path + ending, body)
        with connection.getresponse() as response:
            return response.status


@pytest.fixture
def receiver(tmp_path):
    it = Receiver(tmp_path)
    yield it
    it.collector.close()


def test_a_late_job_warns_and_then_becomes_critical(receiver):
    assert receiver.ping(body=b"log\n" * 50_000) == 200
    assert [receiver.after(it) for it in (70, 1, 59, 1)] == [None, WARNING, WARNING, CRITICAL]
    receiver.ping("/0")
    assert receiver.after(0) is None


def test_a_job_that_never_pinged_is_not_healthy_and_does_not_page(receiver):
    assert [receiver.ping(it) for it in ("0", "/other")] == [404, 404]
    assert [receiver.after(it) for it in (0, 71, 200)] == [INFO, WARNING, WARNING]


@pytest.mark.parametrize(
    ("ending", "minutes", "text"),
    [("/fail", 0, "a failure"), ("/3", 0, "exit code 3"), ("/start", 11, "has not finished")],
)
def test_a_failed_or_hanging_run_warns(receiver, ending, minutes, text):
    receiver.ping()
    receiver.ping(ending)
    assert receiver.after(minutes) is WARNING
    assert text in receiver.findings[0].summary


def test_downtime_is_not_blamed_on_the_job_and_does_not_clear_a_warning(receiver):
    receiver.ping()
    receiver.after(50)
    receiver.restart(600)
    assert [receiver.after(it) for it in (70, 1)] == [None, WARNING]
    receiver.restart(600)
    assert receiver.after(0) is WARNING


def test_regular_restarts_do_not_hide_a_dead_job(receiver):
    receiver.ping()
    for _ in range(4):
        receiver.after(59)
        receiver.restart(1)
    assert receiver.after(0) is WARNING


def test_a_port_in_use_is_reported(receiver):
    second = PingCollector([], receiver.address, receiver.directory)
    with pytest.raises(CheckUnavailableError, match="heartbeat_listen"):
        second.collect(CheckContext(now_ms=0))


def test_doctor_shows_the_url(receiver, tmp_path, capsys):
    DataPaths(tmp_path).settings.write_text(
        f'service = [{{name = "web"}}]\n[checks]\nheartbeat_listen = "{receiver.address}"\n'
        'heartbeat = [{name = "backup", period = "1h"}]'
    )
    with redacted_output("engine.cli.doctor.command"):
        (finding,) = examine_heartbeats(tmp_path)
        sys.stdout.write(finding.detail)
    assert f"http://{receiver.address}{receiver.path}" in capsys.readouterr().out


def test_the_newest_file_that_is_not_empty_counts(tmp_path):
    collector = JobFileCollector(HeartbeatConfig("dump", "1d", files=f"{tmp_path}/*.gz"))

    def severities(hour):
        context = CheckContext(now_ms=hour * 3_600_000)
        return [it.severity for it in collector.collect(context).findings]

    assert severities(0) == [WARNING]
    for name, data, hour in (("a.gz", "x", 0), ("b.gz", "", 24), ("c.log", "x", 24)):
        (tmp_path / name).write_text(data)
        os.utime(tmp_path / name, (hour * 3_600,) * 2)
    assert [severities(it) for it in (25, 26, 50)] == [[], [WARNING], [CRITICAL]]


@pytest.mark.skipif(os.geteuid() != 0, reason="needs root")
def test_root_leaves_the_port_to_an_unprivileged_child_and_restarts_it(receiver):
    server = receiver.collector._server
    assert "Uid:\t65534\t65534\t65534" in Path(f"/proc/{server._process.pid}/status").read_text()
    before = receiver.ping()
    server._process.kill()
    wait_until(lambda: not server.is_running)
    receiver.after(0)
    assert receiver.ping() == before


def test_a_directory_counts_by_the_size_of_its_files(tmp_path):
    collector = JobFileCollector(HeartbeatConfig("dump", "1d", files=f"{tmp_path}/*", min_bytes=10))
    (tmp_path / "monday/tables").mkdir(parents=True)
    os.utime(tmp_path / "monday", (0, 0))
    for name in "ab":
        assert collector.collect(CheckContext(now_ms=0)).findings
        (tmp_path / "monday/tables" / name).write_text("12345")
    assert not collector.collect(CheckContext(now_ms=0)).findings


def test_an_unreadable_directory_matters_only_if_the_rest_is_too_small(tmp_path, monkeypatch):
    def entries(path, limit, listing=files.entries):
        if Path(path).name == "private":
            raise PermissionError
        return sorted(listing(path, limit))

    monkeypatch.setattr(files, "entries", entries)
    collector = JobFileCollector(HeartbeatConfig("dump", "1d", files=f"{tmp_path}/*", min_bytes=5))
    (tmp_path / "monday/private").mkdir(parents=True)
    context = CheckContext(now_ms=int(1_000 * tmp_path.stat().st_mtime))
    with pytest.raises(CheckUnavailableError, match="private"):
        collector.collect(context)
    (tmp_path / "monday/tables").write_text("12345")
    assert not collector.collect(context).findings
