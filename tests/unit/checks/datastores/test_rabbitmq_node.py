"""The RabbitMQ collector against a real broker without the management plugin, if one is on PATH."""

import os
import random
import signal
import socket
import struct
import subprocess
from contextlib import closing
from types import SimpleNamespace

import pytest

from engine.observe.checks.collector import CheckUnavailableError
from engine.observe.checks.datastores.settings import DatastoreConfig
from engine.observe.checks.model import FindingSeverity
from engine.observe.host.effects import ProgramTest
from engine.observe.host.local import HOST
from tests.programs import MACHINE_PATH
from tests.unit.checks.datastores.servers import Monitor, free_port, running, until

pytestmark = [
    pytest.mark.fleet,
    pytest.mark.programs("rabbitmq-server"),
    pytest.mark.timeout(300),
]


@pytest.fixture(scope="module")
def broker(tmp_path_factory):
    # The collector needs the default ports, so the broker gets a loopback address of its own.
    home, host = (
        tmp_path_factory.mktemp("broker"),
        f"127.92.{os.getpid() % 256}.{random.SystemRandom().randint(1, 254)}",
    )
    (home / "plugins").write_text("[].")
    (home / "rabbitmq.conf").write_text(
        f"listeners.tcp.1 = {host}:5672\ndistribution.listener.interface = {host}\nloopback_users = none\n"
    )
    variables = {
        "PATH": f"/usr/lib/rabbitmq/bin:{MACHINE_PATH}",
        "HOME": str(home),
        "ERL_EPMD_PORT": str(free_port()),
        "RABBITMQ_NODENAME": f"test@{host}",
        "RABBITMQ_USE_LONGNAME": "true",
        "RABBITMQ_CONFIG_FILE": f"{home}/rabbitmq.conf",
        "RABBITMQ_ENABLED_PLUGINS_FILE": f"{home}/plugins",
        "RABBITMQ_MNESIA_BASE": f"{home}/data",
        "RABBITMQ_LOG_BASE": str(home),
    }

    def control(*words):
        return subprocess.check_output(["rabbitmqctl", *words], env=variables)

    with (
        running(["epmd", "-address", host], env=variables),
        running(["rabbitmq-server"], signal.SIGTERM, start_new_session=True, env=variables) as it,
    ):
        try:
            until(
                lambda: any("startup complete" in log.read_text() for log in home.glob("*.log")),
                200,
            )
            yield SimpleNamespace(pid=it.pid, host=host, home=home, control=control)
        finally:
            os.killpg(it.pid, signal.SIGKILL)


def short(text):
    return bytes([len(text)]) + text


def long(text):
    return struct.pack(">I", len(text)) + text


class Client:
    """Enough of AMQP 0-9-1 to use the queue ``picking``."""

    QUEUE = b"\0\0" + short(b"picking")

    def __init__(self, host):
        self.link = socket.create_connection((host, 5672), 60)
        self.replies, self.tags = self.link.makefile("rb"), []
        self.link.sendall(b"AMQP\0\0\x09\x01")
        self.call(10, 11, long(b"") + short(b"PLAIN") + long(b"\0guest\0guest") + short(b"en"), 30)
        self.call(10, 31, struct.pack(">HIH", 1, 131072, 0))
        self.call(10, 40, short(b"/") + b"\0\0", 41)
        self.call(20, 10, b"\0", 11)
        self.call(60, 10, struct.pack(">IHB", 0, 1, 0), 11)
        self.call(85, 10, b"\0", 11)

    def call(self, group, method, arguments, reply=None):
        self.send(1, struct.pack(">HH", group, method) + arguments, int(group != 10))
        while reply and self.receive() != (group, reply):
            pass

    def send(self, kind, payload, channel=1):
        self.link.sendall(struct.pack(">BH", kind, channel) + long(payload) + b"\xce")

    def receive(self):
        payload = self.replies.read(struct.unpack(">BHI", self.replies.read(7))[2] + 1)
        if (method := struct.unpack(">HH", payload[:4])) == (60, 60):
            self.tags.append(payload[6:14])
        return method

    def declare(self, kind=b"classic"):
        self.call(50, 10, self.QUEUE + b"\2" + long(short(b"x-queue-type") + b"S" + long(kind)), 11)

    def delete(self):
        self.call(50, 40, self.QUEUE + b"\0", 41)

    def consume(self):
        self.call(60, 20, self.QUEUE + short(b"c") + b"\0" + long(b""), 21)

    def publish(self):
        self.call(60, 40, b"\0" + self.QUEUE + b"\0")
        self.send(2, struct.pack(">HHQH", 60, 0, 0, 0))
        while self.receive() != (60, 80):
            pass

    def acknowledge(self):
        while not self.tags:
            self.receive()
        self.call(60, 80, self.tags.pop() + b"\0")

    def close(self):
        with self.link, self.replies:
            self.delete()


@pytest.fixture
def client(broker):
    with closing(Client(broker.host)) as it:
        yield it


def alerts_while_publishing(monitor, client):
    for _ in range(8):
        client.publish()
        alerts = monitor.alerts(10)
    return alerts


@pytest.mark.parametrize("kind", [b"classic", b"quorum"])
def test_a_growing_queue_is_stalled_only_once_nothing_is_acknowledged(broker, client, kind):
    monitor = Monitor(broker.pid)
    client.declare(kind)
    client.consume()
    for _ in range(8):
        client.publish()
        client.acknowledge()
        client.publish()
        assert monitor.run(10) == []
    [finding] = alerts_while_publishing(monitor, client)
    assert (finding.service, finding.object.name) == ("web", "picking")


def test_a_queue_that_is_declared_again_names_its_former_consumer(broker, client):
    monitor = Monitor(broker.pid)
    client.declare()
    client.consume()
    monitor.run()
    client.delete()
    assert monitor.run() == monitor.run() == []
    client.declare()
    [finding] = alerts_while_publishing(monitor, client)
    assert finding.service == "web"
    assert "no consumer is connected" in finding.summary


def test_a_single_run_reports_an_alarm_and_records_no_cookie(broker):
    broker.control("set_disk_free_limit", "1000000GB")
    try:
        cookie = (broker.home / ".erlang.cookie").read_text()
        [finding] = Monitor(broker.pid).replayed(cookie)
        assert (finding.check, finding.severity) == ("rabbitmq.alarm", FindingSeverity.CRITICAL)
    finally:
        broker.control("set_disk_free_limit", "1MB")


def test_queries_add_no_atoms(broker):
    monitor, counts = Monitor(broker.pid), []
    for _ in range(3):
        for _ in range(50):
            monitor.run()
        counts.append(int(broker.control("eval", "erlang:system_info(atom_count).")))
    assert counts[2] - counts[1] < 25


def test_a_missing_cookie_is_not_created_and_a_wrong_one_is_tried_once(broker):
    monitor, cookie = Monitor(broker.pid), broker.home / ".erlang.cookie"
    saved, before = cookie.rename(broker.home / "saved"), HOST.counts[ProgramTest.BROKER_QUERY]
    try:
        with pytest.raises(CheckUnavailableError, match="no Erlang cookie"):
            monitor.run()
        assert not cookie.exists()
        cookie.write_text("WRONG")
        for _ in range(3):
            with pytest.raises(CheckUnavailableError, match="failed to connect"):
                monitor.run()
        assert HOST.counts[ProgramTest.BROKER_QUERY] == before + 1
    finally:
        saved.replace(cookie)


def test_an_account_in_the_settings_forbids_the_query(broker):
    with pytest.raises(CheckUnavailableError, match="no management API"):
        Monitor(broker.pid, {"db": DatastoreConfig(user="monitor")}).run()
