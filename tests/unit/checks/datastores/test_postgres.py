"""The PostgreSQL collector against a real server."""

import signal
import ssl
import subprocess
import threading
from contextlib import closing, suppress
from pathlib import Path

import pg8000.native
import pytest

from engine.integrations.postgres.read.connection import PostgresConnection
from engine.observe.checks.collector import CheckUnavailableError
from engine.observe.checks.datastores.read.access import locate
from engine.observe.checks.datastores.settings import DatastoreConfig, StoreType
from engine.observe.checks.model import CheckedObject, FindingSeverity
from tests.unit.checks.datastores import servers
from tests.unit.checks.datastores.servers import AS_OWNER, OWNER, Monitor, postgres, until
from tests.unit.incidents.mcp_tools.live_shop import live_tools
from tests.unit.incidents.mcp_tools.recorded_shop import write_recording

pytestmark = pytest.mark.fleet
WITH_TLS = sorted(Path("/usr/lib/postgresql").glob("*/bin/initdb"))
"""The server that the other tests start is built without TLS."""


class Server:
    def __init__(self, process, port):
        self.pid, self.port = process.pid, port
        self.admin = pg8000.native.Connection(OWNER.pw_name, "127.0.0.1", "postgres", port)
        self.clients = []
        self.threads = []

    def client(self, name="", user="app"):
        self.clients.append(
            pg8000.native.Connection(
                user, "127.0.0.1", "shop", self.port, application_name=name or None
            )
        )
        return self.clients[-1]

    def close_clients(self):
        while self.threads:
            self.threads.pop().join()
        while self.clients:
            with suppress(pg8000.native.Error, OSError):
                self.clients.pop().close()

    def count(self, condition):
        return self.admin.run(f"SELECT count(*) FROM pg_stat_activity WHERE {condition}")[0][0]

    def start_waiting(self, statement, name=""):
        def run(connection):
            with suppress(pg8000.native.Error, OSError):
                connection.run(statement)

        before = self.count("wait_event_type = 'Lock'")
        self.threads.append(threading.Thread(target=run, args=[self.client(name)]))
        self.threads[-1].start()
        until(lambda: self.count("wait_event_type = 'Lock'") > before)


@pytest.fixture(scope="module")
def started():
    with postgres() as (process, port):
        server = Server(process, port)
        server.admin.run("CREATE ROLE app LOGIN")
        with closing(server.admin):
            yield server


@pytest.fixture
def server(started):
    started.admin.run("CREATE DATABASE shop OWNER app")
    with closing(started.client()) as client:
        client.run("CREATE TABLE issues (id serial, title text); INSERT INTO issues DEFAULT VALUES")
    yield started
    started.admin.run("DROP DATABASE shop WITH (FORCE)")
    started.close_clients()


@pytest.fixture
def monitor(server):
    with closing(Monitor(server.pid)) as monitor:
        yield monitor


def test_a_healthy_server_is_read_without_settings_and_has_no_problems(monitor):
    assert [it.check for it in monitor.run(once=True)] == ["database.fix_permission"]
    assert monitor.unavailable == []


def test_the_root_blocker_is_named_when_queries_queue_behind_a_waiting_alter(server, monitor):
    holder = server.client("psql")
    ((pid,),) = holder.run("SELECT pg_backend_pid()")
    holder.run("BEGIN; SELECT * FROM issues WHERE title = 'secret'")
    server.start_waiting("ALTER TABLE issues ADD note text", "migrate")
    for _ in range(2):
        server.start_waiting("SELECT * FROM issues WHERE title = 'secret'")

    (finding,) = until(monitor.alerts)

    assert (finding.check, finding.severity) == ("database.blocked", FindingSeverity.CRITICAL)
    assert (finding.object.name, finding.value, finding.affected) == (str(pid), 2, ("web",))
    assert finding.object.started_ms > 0
    assert "idle in transaction" in finding.summary
    assert "ALTER TABLE issues" in finding.summary
    assert "secret" not in repr(finding)


def fill(server):
    clients = []
    with suppress(pg8000.native.DatabaseError):
        while len(clients) < 30:
            clients.append(server.client("report"))
    return clients


def test_a_full_server_is_still_read_and_its_largest_client_is_named(server, monitor):
    monitor.run()
    clients = fill(server)
    finding = monitor.find("datastore.connections")
    assert finding.severity is FindingSeverity.CRITICAL
    assert finding.object == CheckedObject("client", "web")
    assert f"{len(clients)} under the name report" in finding.summary


def test_a_server_that_refuses_the_monitor_as_full_is_a_finding(server):
    clients = fill(server)
    settings = {"db": DatastoreConfig(user="app")}
    with closing(Monitor(server.pid, settings)) as monitor:
        (finding,) = monitor.run()
    assert clients
    assert (finding.check, finding.severity) == ("datastore.connections", FindingSeverity.CRITICAL)
    assert "database.blocked" in monitor.unavailable[0].checks


@pytest.mark.parametrize(
    ("scope", "kind"), [("SYSTEM", "server"), ("DATABASE shop", "database"), ("ROLE app", "role")]
)
def test_becoming_read_only_is_critical_until_it_is_undone(server, monitor, scope, kind):
    with closing(server.client()):
        monitor.run()
        server.admin.run("SET default_transaction_read_only = off")
        server.admin.run(f"ALTER {scope} SET default_transaction_read_only = on")
        server.admin.run("SELECT pg_reload_conf()")
        try:
            (finding,) = until(monitor.alerts)
        finally:
            server.admin.run(f"ALTER {scope} RESET default_transaction_read_only")
            server.admin.run("SELECT pg_reload_conf()")
    assert (finding.object.kind, finding.severity) == (kind, FindingSeverity.CRITICAL)
    until(lambda: not monitor.alerts())


def test_a_sequence_is_limited_by_the_type_of_its_column(server, monitor):
    with closing(server.client()) as client:
        client.run("ALTER SEQUENCE issues_id_seq AS bigint")
        client.run("SELECT setval('issues_id_seq', 2147483647)")
    finding = monitor.find("database.keys")
    assert finding.object.name == "shop.public.issues_id_seq"
    assert (finding.severity, finding.limit) == (FindingSeverity.CRITICAL, 2**31 - 1)


def test_an_inactive_replication_slot_is_reported(server, monitor):
    server.admin.run("SELECT pg_create_physical_replication_slot('old', true)")
    try:
        assert monitor.find("postgres.replication_slot").object.name == "old"
    finally:
        server.admin.run("SELECT pg_drop_replication_slot('old')")


def test_a_role_without_pg_monitor_does_not_count_as_healthy(server):
    with (
        closing(Monitor(server.pid, {"db": DatastoreConfig(user="app")})) as monitor,
        pytest.raises(CheckUnavailableError) as raised,
    ):
        monitor.run()
    assert "pg_monitor" in raised.value.permission


def test_the_monitor_reconnects_after_its_session_was_ended(server, monitor):
    monitor.run()
    server.admin.run(
        "SELECT pg_terminate_backend(pid, 10000) FROM pg_stat_activity "
        "WHERE application_name = 'incident-commander'"
    )
    assert monitor.alerts() == []


def test_the_monitor_does_not_hold_up_a_smart_shutdown():
    with postgres() as (process, _), closing(Monitor(process.pid)) as monitor:
        monitor.run()
        process.send_signal(signal.SIGTERM)

        def has_stopped():
            with suppress(CheckUnavailableError):
                monitor.run()
            return process.poll() is not None

        until(has_stopped)


async def test_the_sessions_tool_shows_new_leaked_transactions_by_client(
    server, monitor, tmp_path, monkeypatch
):
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path / "cache"))
    paths = write_recording(tmp_path / "data")
    async with live_tools(paths, collectors=monitor.collectors) as tools:
        unread = (await tools.call("sessions", {})).text
        for _ in range(5):
            server.client().run("BEGIN; SELECT * FROM issues WHERE title = 'private'")
        assert monitor.find("database.long_transaction") is None
        leaked = (await tools.call("sessions", {})).text
        server.start_waiting("TRUNCATE issues", "migrate")
        monitor.run()
        blocked = (await tools.call("sessions", {})).text

    assert "Missing data: db has not been read." in unread
    assert "Client web: 5 idle in transaction" in leaked
    assert leaked.count("last statement: BEGIN; SELECT * FROM issues WHERE title = ?") == 3
    assert "private" not in leaked
    assert "Missing data: db has not been read since then" in leaked
    assert "table lock, behind session " in blocked
    assert "blocks 1 session" in blocked


def test_a_function_that_the_server_lacks_is_tried_once_and_costs_one_check(server):
    replacement = (
        "CREATE OR REPLACE FUNCTION public.unsupported() RETURNS name LANGUAGE plpgsql IMMUTABLE AS "
        "$$ BEGIN RAISE feature_not_supported USING MESSAGE = clock_timestamp(); END $$;"
        "SET allow_system_table_mods = on; ALTER VIEW pg_replication_slots RENAME TO slots;"
        "CREATE VIEW pg_catalog.pg_replication_slots AS "
        "SELECT public.unsupported() slot_name, active, restart_lsn FROM slots"
    )
    server.client("setup", OWNER.pw_name).run(replacement)
    with closing(Monitor(server.pid, {"db": DatastoreConfig(database="shop")})) as monitor:
        monitor.run()
        (first,) = monitor.unsupported
        monitor.run(after_s=3_600)
    assert first.checks == ("postgres.replication_slot",)
    assert (monitor.unsupported, monitor.unavailable) == ([first], [])


def test_a_lock_is_replayed_without_the_literals_of_queries(server, monitor):
    server.client("export").run("BEGIN; UPDATE issues SET title = 'Tulip-42x'")
    server.start_waiting("UPDATE issues SET title = 'Tulip-42x'")
    until(lambda: "database.blocked" in {it.check for it in monitor.replayed("Tulip-42x")})


@pytest.mark.skipif(not WITH_TLS, reason="needs Debian's PostgreSQL")
@pytest.mark.programs("openssl")
def test_tls_is_used_once_it_is_offered_without_loading_any_certificates(monkeypatch):
    monkeypatch.setattr(servers, "postgres_bin_directory", lambda: WITH_TLS[-1].parent)
    with postgres() as (process, port), closing((server := Server(process, port)).admin):
        server.admin.run("CREATE ROLE monitor LOGIN PASSWORD 'made-up'")
        monkeypatch.delattr(ssl.SSLContext, "load_default_certs")
        monkeypatch.setenv("MONITOR_PASSWORD", "made-up")
        config = DatastoreConfig(
            type=StoreType.POSTGRES,
            address=f"127.0.0.1:{port}",
            user="monitor",
            password_env="MONITOR_PASSWORD",
            database="postgres",
        )

        def uses_tls():
            access = locate("db", StoreType.POSTGRES, config, (), None, 0)
            with closing(PostgresConnection(access, access.account_logins()[0])) as session:
                return session.query("SELECT ssl FROM pg_stat_ssl WHERE pid = pg_backend_pid()")[0][
                    0
                ]

        assert not uses_tls()
        request = "openssl req -x509 -nodes -subj /CN=db -keyout server.key -out server.crt"
        data = Path(server.admin.run("SHOW data_directory")[0][0])
        subprocess.run(request.split(), check=True, capture_output=True, cwd=data, **AS_OWNER)
        server.admin.run("ALTER SYSTEM SET ssl = on")
        server.admin.run("SELECT pg_reload_conf()")
        until(uses_tls)
