"""The RabbitMQ collector against a real broker, if one is on PATH."""

import base64
import json
import os
import shutil
import signal
import subprocess
import urllib.request
from contextlib import closing

import pytest

from engine.cli.connect.monitoring_accounts import offer_accounts
from engine.core.paths import DataPaths
from engine.observe.checks.collector import CheckUnavailableError, ServiceTarget
from engine.observe.checks.datastores.read.credentials import load_account
from engine.observe.checks.model import FindingSeverity
from tests.programs import MACHINE_PATH
from tests.unit.checks.datastores.servers import Monitor, accepts, free_port, running, until

pytestmark = [
    pytest.mark.fleet,
    pytest.mark.programs("rabbitmq-server"),
    pytest.mark.timeout(300),
]


@pytest.fixture
def broker(tmp_path, monkeypatch):
    # The collector takes the lowest port for the management API if it is not the default one.
    port, distribution_port, mapper_port = sorted(free_port() for _ in range(3))
    (tmp_path / "plugins").write_text("[rabbitmq_management].")
    (tmp_path / "rabbitmq.conf").write_text(
        f"listeners.tcp = none\nmanagement.tcp.ip = 127.0.0.1\nmanagement.tcp.port = {port}\n"
        "distribution.listener.interface = 127.0.0.1\ncollect_statistics_interval = 500\n"
    )
    variables = {
        # Debian's wrappers in /usr/sbin switch to a user who cannot read the test's directory.
        "PATH": f"/usr/lib/rabbitmq/bin:{MACHINE_PATH}",
        "HOME": tmp_path,
        "ERL_EPMD_PORT": mapper_port,
        "RABBITMQ_NODENAME": "test@localhost",
        "RABBITMQ_DIST_PORT": distribution_port,
        "RABBITMQ_CONFIG_FILE": tmp_path / "rabbitmq.conf",
        "RABBITMQ_ENABLED_PLUGINS_FILE": tmp_path / "plugins",
        "RABBITMQ_MNESIA_BASE": tmp_path / "data",
        "RABBITMQ_LOG_BASE": tmp_path,
    }
    for name, value in variables.items():
        monkeypatch.setenv(name, str(value))
    with (
        running(["epmd", "-address", "127.0.0.1"]),
        running(["rabbitmq-server"], signal.SIGTERM, start_new_session=True) as process,
    ):
        try:
            until(lambda: accepts(port), 200)
            subprocess.run(["rabbitmqctl", "await_startup"], check=True, capture_output=True)
            yield process.pid, port
        finally:
            os.killpg(process.pid, signal.SIGKILL)


def as_application(port, method, path, body):
    headers = {"Authorization": f"Basic {base64.b64encode(b'app:app').decode()}"}
    request = urllib.request.Request(
        f"http://127.0.0.1:{port}/api/{path}", json.dumps(body).encode(), headers, method=method
    )
    urllib.request.build_opener(urllib.request.ProxyHandler({})).open(request).close()


def control(*words):
    subprocess.run(["rabbitmqctl", *words], check=True, capture_output=True)


def test_the_monitoring_account_sees_unconsumed_queues_and_alarms(broker, tmp_path):
    pid, port = broker
    paths = DataPaths(tmp_path / "instance")
    control("add_user", "app", "app")
    control("set_user_tags", "app", "management")
    control("set_permissions", "app", ".*", ".*", ".*")
    as_application(port, "PUT", "queues/%2F/mail", {"durable": True})
    message = {"routing_key": "mail", "payload": "", "payload_encoding": "string", "properties": {}}
    as_application(port, "POST", "exchanges/%2F/amq.default/publish", message)

    with closing(Monitor(pid, credentials_dir=paths.credentials)) as monitor:
        with pytest.raises(CheckUnavailableError, match="no monitoring account"):
            monitor.run()
        for _ in range(2):
            # The second round resets the password of an account that exists.
            shutil.rmtree(paths.credentials, ignore_errors=True)
            offer_accounts([ServiceTarget(name="db", pids=(pid,))], {"db"}, paths, yes=True)

        finding = until(lambda: monitor.find("queue.unconsumed"))
        assert (finding.object.name, finding.value) == ("mail", 1)

        control("set_disk_free_limit", "1000000GB")
        until(lambda: any(it.severity is FindingSeverity.CRITICAL for it in monitor.run()))
        assert monitor.find("rabbitmq.alarm").object.kind == "disk"
        password = load_account(paths.credentials, "db").password
        assert "rabbitmq.alarm" in {it.check for it in monitor.replayed(password)}
