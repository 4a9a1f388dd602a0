"""The pools of a real PgBouncer, and the clients behind it."""

import shutil
import tempfile
import threading
from contextlib import closing, contextmanager, suppress
from pathlib import Path

import pg8000.native
import pytest

from engine.core.types import ObjectRef, StopQuery
from engine.observe.checks.collector import CheckContext, CheckUnavailableError, ServiceTarget
from engine.observe.checks.datastores import fix_targets, locks, pooling
from engine.observe.checks.datastores.collectors import datastore_collectors, store_types
from engine.observe.checks.datastores.connections import POOL_EXHAUSTED
from engine.observe.checks.datastores.settings import DatastoreConfig, StoreType
from engine.observe.checks.model import FindingSeverity
from engine.observe.platforms.tools import ActionRefusedError
from engine.remediation.actions import databases
from tests.unit.checks.datastores.fixing import Fixer
from tests.unit.checks.datastores.servers import (
    AS_OWNER,
    OWNER,
    Monitor,
    accepts,
    free_port,
    running,
    until,
)
from tests.unit.checks.datastores.test_postgres import server, started

__all__ = ["server", "started"]
pytestmark = [
    pytest.mark.fleet,
    pytest.mark.programs("pgbouncer"),
]
ALLOWED = {"db": DatastoreConfig(end_sessions=True)}


class Pooler:
    def __init__(self, pid, port):
        self.pid, self.port = pid, port
        self.clients, self.threads = [], []

    def run(self, name, statement, database="shop"):
        client = pg8000.native.Connection(
            "app", "127.0.0.1", database, self.port, application_name=name
        )
        self.clients.append(client)
        with suppress(pg8000.native.Error, OSError):
            client.run(statement)

    def start(self, *arguments):
        self.threads.append(threading.Thread(target=self.run, args=arguments))
        self.threads[-1].start()

    def monitor(self, server, settings):
        monitor = Monitor(server.pid)
        monitor.services = (monitor.services[0], ServiceTarget(name="pool", pids=(self.pid,)))
        monitor.collectors = datastore_collectors(monitor.services, settings, None)
        return closing(monitor)


@contextmanager
def pgbouncer(server, limit="default_pool_size = 3"):
    with tempfile.TemporaryDirectory() as name:
        file, port = Path(name, "pgbouncer.ini"), free_port()
        shutil.chown(name, OWNER.pw_uid)
        Path(name, "users").write_text('"app" ""\n"stats" ""\n')
        file.write_text(
            f"[databases]\nshop = host=127.0.0.1 port={server.port}\n"
            f"alias = host=127.0.0.1 port={server.port} dbname=shop\n[pgbouncer]\n"
            f"listen_addr = 127.0.0.1\nlisten_port = {port}\nunix_socket_dir = {name}\n"
            f"auth_type = trust\nauth_file = {name}/users\nstats_users = stats\n"
            f"pool_mode = transaction\n{limit}\n"
        )
        with running(["pgbouncer", file], **AS_OWNER) as process:
            until(lambda: accepts(port) and Path(name, f".s.PGSQL.{port}").exists())
            pooler = Pooler(process.pid, port)
            yield pooler
        for it in pooler.threads:
            it.join()
        for it in pooler.clients:
            with suppress(pg8000.native.Error, OSError):
                it.close()


@pytest.fixture
def pooler(server, monkeypatch):
    for name in ("WAIT_MS", "STALLED_MS"):
        monkeypatch.setattr(pooling, name, 200)
    for module in (fix_targets, databases):
        monkeypatch.setattr(module, "MIN_RUNNING_MS", 200)
    with pgbouncer(server) as pooler:
        yield pooler


def exhaust(pooler, last="SELECT * FROM issues"):
    for statement in ("SELECT * FROM issues", "SELECT * FROM issues", last):
        pooler.run("export", f"BEGIN; {statement}")
    pooler.start("web", "SELECT 1")


def test_both_servers_report_their_role_without_settings(server, pooler):
    with pooler.monitor(server, {}) as monitor:
        context = CheckContext(now_ms=10**6, services=monitor.services)
        roles = [it.collect(context).role for it in monitor.collectors]
        assert [(it.service, it.role) for it in roles] == [("db", "primary"), ("pool", "pooler")]
        assert roles[0].cluster.isdigit()
        assert monitor.alerts() == []


def test_a_stopped_pooler_is_not_taken_for_its_database():
    stopped = [ServiceTarget(name="pgbouncer", kind="postgres")]
    assert store_types(stopped, {}, None) == {"pgbouncer": StoreType.PGBOUNCER}
    through = {"pgbouncer": DatastoreConfig(address="db:6432")}
    assert store_types(stopped, through, None) == {"pgbouncer": StoreType.POSTGRES}


@pytest.mark.parametrize("settings", [{}, {"pool": DatastoreConfig(user="stats")}])
def test_an_exhausted_pool_names_the_client_that_holds_it(server, pooler, settings):
    exhaust(pooler)
    with pooler.monitor(server, settings) as monitor:
        pool, _ = Fixer(monitor).critical("pooler.exhausted")
        held, _ = Fixer(monitor).critical("datastore.connections", lambda it: it.value == 3)
    assert (pool.service, pool.object.name, pool.value) == ("pool", "shop/app", 1)
    assert "export on 127.0.0.1 holds 3 of 3 connections" in pool.summary
    assert (held.service, held.affected, held.session.is_permitted) == ("db", ("pool",), False)
    assert "export on 127.0.0.1 holds 3 of 3" in held.summary
    assert "idle in transaction" in held.summary
    assert "pg_terminate_backend" in held.summary


@pytest.mark.parametrize("database", ["shop", "alias"])
@pytest.mark.parametrize(
    "limit", ["max_user_connections = 2", "[users]\napp = max_user_connections=2"]
)
def test_waiting_clients_count_whatever_the_limit(server, monkeypatch, limit, database):
    monkeypatch.setattr(pooling, "WAIT_MS", 200)
    with pgbouncer(server, limit) as pooler, pooler.monitor(server, {}) as monitor:
        pooler.run("web", "SELECT 1", database)
        for _ in range(2):
            pooler.run("export", "BEGIN; SELECT 1")
        pooler.start("web", "SELECT 1", database)
        pool, _ = Fixer(monitor).critical("pooler.exhausted")
    assert (pool.object.name, pool.value) == (f"{database}/app", 1)


def test_the_fix_ends_only_the_idle_transactions_without_writes(server, pooler):
    exhaust(pooler, "INSERT INTO issues DEFAULT VALUES")
    with pooler.monitor(server, ALLOWED) as monitor:
        fixer = Fixer(monitor)
        held, _ = fixer.critical("datastore.connections", lambda it: it.value == 3)
        refs = [ObjectRef(it.kind, it.name, "", it.started_ms) for it in held.session.transactions]
        writer = next(it for it in monitor.collectors[0].history.sessions if it.has_written)
        ref = ObjectRef("session", str(writer.id), "", writer.started_ms)
        with pytest.raises(ActionRefusedError):
            fixer.perform(StopQuery("db", ref, end_session=True))
        for it in refs:
            fixer.perform(StopQuery("db", it, end_session=True))
        pooler.threads[0].join()
        assert (len(refs), server.count("state = 'idle in transaction'")) == (2, 1)
        assert monitor.alerts() == []


def test_a_blocker_is_named_by_the_client_behind_the_pooler(server, pooler, monkeypatch):
    monkeypatch.setattr(locks, "PILE_UP_MS", 1_000)
    pooler.run("price-import", "BEGIN; LOCK TABLE issues")
    for _ in range(3):
        pooler.start("web", "SELECT * FROM issues")
    with pooler.monitor(server, {}) as monitor:
        blocked, _ = Fixer(monitor).critical("database.blocked")
        Fixer(monitor).critical("pooler.exhausted")
        assert monitor.find("datastore.connections") is None
    assert "(price-import on 127.0.0.1, LOCK" in blocked.summary
    assert blocked.affected == ("pool",)
    assert blocked.check in POOL_EXHAUSTED.follows


def test_without_the_console_the_database_reports_what_it_shows(server, pooler):
    exhaust(pooler)
    with pooler.monitor(server, {"pool": DatastoreConfig(user="app")}) as monitor:
        with pytest.raises(CheckUnavailableError, match="stats_users"):
            monitor.run()
        monitor.collectors = [it for it in monitor.collectors if it.service == "db"]
        (finding,) = until(monitor.alerts)
    assert (finding.severity, finding.session) == (FindingSeverity.WARNING, None)
    assert "under the name export. The console of pool cannot be read" in finding.summary


def test_an_exhausted_pool_is_replayed(server, pooler):
    exhaust(pooler)
    with pooler.monitor(server, {}) as monitor:
        for check in ("pooler.exhausted", "datastore.connections"):
            Fixer(monitor).critical(check)
        found = {(it.check, it.service) for it in monitor.replayed()}
    assert {("pooler.exhausted", "pool"), ("datastore.connections", "db")} <= found
