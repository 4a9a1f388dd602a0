"""The MySQL collector against a real MariaDB or MySQL server, if one is on PATH."""

import subprocess
import tempfile
import threading
import time
from contextlib import closing, suppress
from pathlib import Path

import pymysql
import pytest

from engine.cli.connect.monitoring_accounts import offer_accounts
from engine.core.paths import DataPaths
from engine.observe.checks.collector import ServiceTarget
from engine.observe.checks.datastores.read.credentials import load_account
from engine.observe.checks.datastores.read.sql_collector import CACHE_S
from engine.observe.checks.model import FindingSeverity
from tests.programs import MACHINE_PATH
from tests.unit.checks.datastores.servers import Monitor, accepts, free_port, running, until
from tests.unit.checks.datastores.test_admission import PROGRAM, needs_mysql

pytestmark = [pytest.mark.fleet, needs_mysql]


class Server:
    def __init__(self, pid, port, home):
        self.pid, self.port, self.paths = pid, port, DataPaths(home / "instance")
        self.admin = pymysql.connect(unix_socket=str(home / "socket"), user="root", autocommit=True)
        self.clients, self.threads = [], []

    def client(self):
        connection = pymysql.connect(
            host="127.0.0.1", port=self.port, user="app", database="shop", autocommit=True
        )
        self.clients.append(connection)
        return connection

    def start_waiting(self, statement):
        connection = self.client()

        def wait():
            with suppress(pymysql.Error):
                run(connection, statement)

        self.threads.append(threading.Thread(target=wait))
        self.threads[-1].start()
        query = (
            f"SELECT INFO FROM information_schema.PROCESSLIST WHERE ID = {connection.thread_id()}"
        )
        until(lambda: run(self.admin, query)[0][0])

    def close_clients(self):
        for it in reversed(self.clients):
            run(self.admin, f"KILL {it.thread_id()}")
        while self.threads:
            self.threads.pop().join()
        while self.clients:
            with suppress(pymysql.Error):
                self.clients.pop().close()


def run(connection, *statements):
    with connection.cursor() as cursor:
        for it in statements:
            cursor.execute(it)
        return cursor.fetchall()


@pytest.fixture(scope="module", params=["ON", "OFF"])
def started(request):
    with tempfile.TemporaryDirectory() as name:
        home, port, base = Path(name), free_port(), Path(PROGRAM).parents[1]
        options = ["--no-defaults", f"--basedir={base}", f"--datadir={home}/data", "--user=root"]
        if "mariadb" in PROGRAM:
            init = [base / "bin/mariadb-install-db", *options, "--skip-test-db"]
        else:
            init = [PROGRAM, *options, "--initialize-insecure"]
        subprocess.run(init, check=True, capture_output=True, env={"PATH": MACHINE_PATH})
        options += [f"--port={port}", f"--socket={home}/socket", "--bind-address=127.0.0.1"]
        options += ["--max-connections=20", "--loose-mysqlx=OFF"]
        options += [f"--performance-schema={request.param}"]
        options += ["--performance-schema-instrument=wait/lock/metadata/sql/mdl=ON"]
        with running([PROGRAM, *options]) as process:
            until(lambda: accepts(port) and (home / "socket").exists())
            server = Server(process.pid, port, home)
            server.shows_locks = request.param == "ON"
            server.shows_row_locks = server.shows_locks or "mariadb" in PROGRAM
            with closing(server.admin):
                run(server.admin, "CREATE USER app", "GRANT ALL ON shop.* TO app")
                target = ServiceTarget(name="db", pids=(process.pid,))
                offer_accounts([target], {"db"}, server.paths, yes=True)
                yield server


@pytest.fixture
def server(started):
    run(
        started.admin,
        "CREATE DATABASE shop",
        "CREATE TABLE shop.posts (id int AUTO_INCREMENT PRIMARY KEY, title text)",
        "INSERT INTO shop.posts VALUES (1, '')",
    )
    yield started
    started.close_clients()
    run(started.admin, "SET GLOBAL read_only = 0", "DROP DATABASE shop")


@pytest.fixture
def monitor(server):
    with closing(Monitor(server.pid, credentials_dir=server.paths.credentials)) as monitor:
        yield monitor


def test_the_monitoring_account_can_run_all_checks(server, monitor):
    assert (monitor.run(once=True), monitor.unavailable) == ([], [])
    assert ("incident_commander",) in run(
        server.admin, "SELECT USER FROM information_schema.PROCESSLIST"
    )


@pytest.mark.parametrize(
    ("held", "waiting"),
    [
        ("UPDATE posts SET title = 'secret'", "UPDATE posts SET title = 'secret'"),
        ("LOCK TABLES posts WRITE", "SELECT * FROM posts"),
        ("SELECT * FROM posts", "ALTER TABLE posts ADD note text"),
    ],
)
def test_the_session_that_holds_a_lock_is_named(server, monitor, held, waiting):
    holder = server.client()
    run(holder, "BEGIN", held)
    server.start_waiting(waiting)
    for _ in range(2):
        server.start_waiting("UPDATE posts SET title = 'secret'")

    (finding,) = until(monitor.alerts)

    assert (finding.severity, finding.affected) == (FindingSeverity.CRITICAL, ("web",))
    assert f"session {holder.thread_id()} (web" in finding.summary.lower()
    assert (finding.object.kind == "session") == (
        server.shows_locks or (server.shows_row_locks and "UPDATE" in held)
    )
    assert "secret" not in repr(finding)


def test_a_full_server_is_critical(server, monitor):
    monitor.run()
    with suppress(pymysql.OperationalError):
        while len(server.clients) < 30:
            server.client()
    finding = monitor.find("datastore.connections")
    assert (finding.severity, finding.object.name) == (FindingSeverity.CRITICAL, "web")


def test_a_primary_that_becomes_read_only_is_critical(server, monitor):
    monitor.run()
    run(server.admin, "SET GLOBAL read_only = 1")
    (finding,) = until(monitor.alerts)
    assert (finding.check, finding.severity) == ("datastore.read_only", FindingSeverity.CRITICAL)


def test_a_used_up_auto_increment_column_is_critical(server, monitor):
    run(server.admin, "INSERT INTO shop.posts VALUES (2147483647, '')")
    finding = monitor.find("database.keys")
    assert (finding.severity, finding.object.name) == (FindingSeverity.CRITICAL, "shop.posts.id")


def test_a_stopped_replica_is_a_warning_but_not_read_only(server, monitor):
    is_mariadb = "mariadb" in PROGRAM
    source = "MASTER TO MASTER_HOST" if is_mariadb else "REPLICATION SOURCE TO SOURCE_HOST"
    run(server.admin, f"CHANGE {source} = '127.0.0.1'", "SET GLOBAL read_only = 1")
    try:
        assert monitor.alerts() == []
        (finding,) = monitor.alerts(after_s=60)
    finally:
        run(server.admin, "RESET REPLICA ALL")
    assert (finding.check, finding.severity) == ("datastore.replication", FindingSeverity.WARNING)


def test_a_lock_is_replayed_without_passwords_and_literals(server, monitor):
    run(server.client(), "BEGIN", "UPDATE posts SET title = 'Tulip-42x'")
    server.start_waiting("UPDATE posts SET title = 'Tulip-42x'")
    password = load_account(server.paths.credentials, "db").password

    def replayed_checks():
        time.sleep(CACHE_S)
        return {it.check for it in monitor.replayed("Tulip-42x", password, "IDENTIFIED")}

    until(lambda: "database.blocked" in replayed_checks())
