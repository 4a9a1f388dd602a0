"""The database fixes against a real PostgreSQL server, with the account that ``connect`` creates."""

import asyncio
import json
import threading
from contextlib import closing, suppress

import pg8000.native
import pytest
from msgspec.structs import replace

from engine.cli.common.finding import DoctorStatus
from engine.cli.common.prompts import TerminalPrompter
from engine.cli.connect.monitoring_accounts import offer_accounts
from engine.cli.doctor.instance import database_permissions
from engine.core.clock import SystemClock
from engine.core.paths import DataPaths
from engine.core.types import CloseIdleConnections, ObjectRef, StopQuery
from engine.observe.checks.collector import ServiceTarget
from engine.observe.checks.datastores import fix_targets, locks
from engine.observe.checks.datastores.settings import DatastoreConfig
from engine.observe.checks.runner import CheckScheduler
from engine.observe.platforms.tools import ActionRefusedError
from engine.remediation.actions import databases
from engine.server.delivery.check_socket import serve_check_socket
from tests.unit.checks.datastores.fixing import Fixer
from tests.unit.checks.datastores.servers import OWNER, Monitor, until
from tests.unit.checks.datastores.test_postgres import server, started

__all__ = ["server", "started"]
pytestmark = pytest.mark.fleet
BLOCKED, CONNECTIONS = "database.blocked", "datastore.connections"


@pytest.fixture
def fixer(server, tmp_path, monkeypatch):
    monkeypatch.setattr(locks, "PILE_UP_MS", 1_000)
    paths = DataPaths(tmp_path)
    offer_accounts([ServiceTarget(name="db", pids=(server.pid,))], {"db"}, paths, yes=True)
    with closing(Monitor(server.pid, credentials_dir=paths.credentials)) as monitor:
        monitor.run()
        assert server.count("usename = 'incident_commander'")
        yield Fixer(monitor)


def in_background(server, client, statement):
    def run():
        with suppress(pg8000.native.Error, OSError):
            client.run(statement)

    server.threads.append(threading.Thread(target=run))
    server.threads[-1].start()


def block(server, statement, user="app"):
    holder = server.client("holder", user)
    holder.run(f"BEGIN; {statement}")
    server.start_waiting("ALTER TABLE issues ADD waits text")
    for _ in range(2):
        server.start_waiting("SELECT * FROM issues")
    return holder


def is_held(server):
    return server.count("application_name = 'holder'") == 1


@pytest.mark.parametrize("user", ["app", OWNER.pw_name])
def test_a_forgotten_transaction_is_ended_and_the_waiters_finish(server, fixer, user):
    block(server, "SELECT * FROM issues", user)
    finding, session = fixer.critical(BLOCKED)
    assert (finding.session.has_writes, finding.session.is_permitted) == (False, True)
    assert f"user {user}, client web" in finding.session.description

    fixer.perform(StopQuery("db", session, end_session=True))

    assert not is_held(server)
    until(lambda: not server.count("wait_event_type = 'Lock'"))


def test_wrong_targets_and_hidden_writes_are_refused(server, fixer):
    block(server, "UPDATE issues SET title = 'new'")
    bystander = server.client("bystander")
    ((pid, started_ms),) = bystander.run(
        "SELECT pid, (extract(epoch FROM backend_start) * 1000)::bigint FROM pg_stat_activity "
        "WHERE pid = pg_backend_pid()"
    )
    _, session = fixer.critical(BLOCKED)
    right = StopQuery("db", session, end_session=True, has_writes=True)
    for wrong, reason in [
        (replace(right, has_writes=False), "may have written"),
        (replace(right, session=replace(session, started_ms=1)), "has ended"),
        (replace(right, session=ObjectRef("session", str(pid), "", started_ms)), "does not block"),
        (replace(right, end_session=False), "runs no query"),
    ]:
        with pytest.raises(ActionRefusedError, match=reason):
            fixer.perform(wrong)
    assert is_held(server)
    fixer.perform(right)
    assert bystander.run("SELECT title FROM issues") == [[None]]


def test_a_write_between_the_reading_and_the_signal_saves_the_session(server, fixer):
    holder = server.client("holder")
    holder.run("BEGIN; SELECT * FROM issues")
    (collector,) = fixer.monitor.collectors
    with collector.fresh_reading(0):
        session = next(it for it in collector.history.sessions if it.application == "holder")
        holder.run("DELETE FROM issues")
        assert not collector.stop_session(session, end=True, may_have_writes=False)
    assert is_held(server)


def test_a_running_query_is_cancelled_and_its_session_stays(server, fixer):
    in_background(server, server.client("holder"), "SELECT pg_sleep(600) FROM issues")
    until(lambda: server.count("wait_event = 'PgSleep'"))
    for it in ("ALTER TABLE issues ADD note text", *["SELECT * FROM issues"] * 2):
        server.start_waiting(it)
    fixer.perform(StopQuery("db", fixer.critical(BLOCKED)[1]))
    assert is_held(server)
    assert not server.count("wait_event = 'PgSleep'")


def test_a_new_migration_is_left_alone(server, fixer):
    holder = server.client("holder")
    in_background(server, holder, "ALTER TABLE issues ADD note text; SELECT pg_sleep(600)")
    until(lambda: server.count("wait_event = 'PgSleep'"))
    for _ in range(2):
        server.start_waiting("SELECT * FROM issues")
    with pytest.raises(ActionRefusedError, match="migration"):
        fixer.perform(StopQuery("db", fixer.critical(BLOCKED)[1], has_writes=True))


def test_a_dump_under_another_name_is_recognised_by_its_locks(server, fixer):
    catalogs = server.admin.run(
        "SELECT relname FROM pg_class WHERE relkind = 'r' AND relname LIKE 'pg\\_%' "
        "AND has_table_privilege('app', oid, 'SELECT')"
    )
    reads = "".join(f"SELECT count(*) FROM {name}; " for (name,) in catalogs)
    block(server, f"{reads} SELECT * FROM issues")
    finding, session = fixer.critical(BLOCKED)
    assert finding.session.is_protected
    with pytest.raises(ActionRefusedError, match="a backup"):
        fixer.perform(StopQuery("db", session, end_session=True, has_writes=True))


def test_without_the_right_the_finding_gives_the_statement(server, fixer):
    server.admin.run("REVOKE pg_signal_backend FROM incident_commander")
    block(server, "SELECT * FROM issues")
    finding, session = fixer.critical(BLOCKED)
    assert finding.summary.endswith(f"SELECT pg_terminate_backend({session.name});")
    grant = fixer.monitor.find("database.fix_permission").summary.partition("run: ")[2]
    with pytest.raises(ActionRefusedError, match="may not end"):
        fixer.perform(StopQuery("db", session, end_session=True))
    server.admin.run(grant)
    fixer.perform(StopQuery("db", session, end_session=True))


@pytest.mark.parametrize("user", ["", OWNER.pw_name])
def test_an_administrators_login_ends_sessions_only_with_the_setting(server, monkeypatch, user):
    monkeypatch.setattr(locks, "PILE_UP_MS", 1_000)
    block(server, "SELECT * FROM issues")
    with closing(Monitor(server.pid, {"db": DatastoreConfig(user=user)})) as monitor:
        finding, session = Fixer(monitor).critical(BLOCKED)
        assert not finding.session.is_permitted
        assert finding.summary.endswith(f"SELECT pg_terminate_backend({session.name});")
        assert "end_sessions = true" in monitor.find("database.fix_permission").summary
        with pytest.raises(ActionRefusedError, match="may not end"):
            Fixer(monitor).perform(StopQuery("db", session, end_session=True))
    with closing(
        Monitor(server.pid, {"db": DatastoreConfig(user=user, end_sessions=True)})
    ) as monitor:
        Fixer(monitor).perform(
            StopQuery("db", Fixer(monitor).critical(BLOCKED)[1], end_session=True)
        )
    assert not is_held(server)


def may_end_sessions(server, paths, **settings):
    with closing(Monitor(server.pid, {"db": DatastoreConfig(**settings)}, paths.credentials)) as it:
        return it.find("database.fix_permission") is None


@pytest.mark.usefixtures("fixer")
@pytest.mark.parametrize("login", ["LOGIN", "PASSWORD 'another'"])
def test_a_grant_without_a_stored_answer_is_consent_until_it_is_revoked(server, tmp_path, login):
    paths = DataPaths(tmp_path)
    stored = json.loads((paths.credentials / "db.json").read_text())
    assert stored.pop("may_end_sessions") is True
    (paths.credentials / "db.json").write_text(json.dumps(stored))
    server.admin.run(f"ALTER ROLE incident_commander {login}")
    assert may_end_sessions(server, paths)
    assert not may_end_sessions(server, paths, end_sessions=False)
    server.admin.run("REVOKE pg_signal_backend FROM incident_commander")
    assert not may_end_sessions(server, paths)


@pytest.mark.usefixtures("fixer")
def test_a_refusal_overrides_the_grant_of_an_earlier_installation(server, tmp_path, monkeypatch):
    monkeypatch.setattr(TerminalPrompter, "agreed", lambda _, text, **__: "Grant" not in text)
    paths = DataPaths(tmp_path / "new")
    offer_accounts([ServiceTarget(name="db", pids=(server.pid,))], {"db"}, paths, yes=False)
    assert not may_end_sessions(server, paths)


def fill(server):
    clients = []
    with suppress(pg8000.native.Error):
        while len(clients) < 30:
            clients.append(server.client("report"))
    return clients


def test_only_the_unused_connections_of_the_client_at_fault_are_closed(server, fixer):
    pool = [server.client("pool") for _ in range(3)]
    in_transaction, locking, listening, importing, *_ = fill(server)
    in_transaction.run("BEGIN; SELECT 1")
    locking.run("SELECT pg_advisory_lock(1)")
    listening.run("LISTEN news")
    importing.run("CREATE TEMP TABLE staged (id int)")
    importing.run("INSERT INTO staged VALUES (1)")
    unused = server.count("application_name = 'report'") - 4
    _, client = fixer.critical(CONNECTIONS, lambda it: it.session.idle_count == unused)
    with pytest.raises(ActionRefusedError, match="no longer"):
        fixer.perform(CloseIdleConnections("db", replace(client, name="sha256:ab"), 20))

    fixer.perform(CloseIdleConnections("db", client, unused - 1))

    until(lambda: server.count("application_name = 'report'") == 5)
    assert all(it.run("SELECT 1") for it in (*pool, in_transaction, locking, listening))
    assert importing.run("SELECT id FROM staged") == [[1]]


def test_long_queries_that_use_up_the_connections_are_cancelled(server, fixer, monkeypatch):
    for module in (fix_targets, databases):
        monkeypatch.setattr(module, "MIN_RUNNING_MS", 500)
    clients = fill(server)
    for it in clients:
        in_background(server, it, "SELECT pg_sleep(600)")
    finding, _ = fixer.critical(CONNECTIONS, lambda it: len(it.session.queries) == 8)
    until(lambda: server.count("query_start < now() - interval '1 s'") >= len(clients))
    for it in fixer.critical(CONNECTIONS)[0].session.queries[:2]:
        fixer.perform(StopQuery("db", ObjectRef(it.kind, it.name, "", it.started_ms)))
    assert finding.session.idle_count == 0
    assert server.count("wait_event = 'PgSleep'") == len(clients) - 2


def test_doctor_reports_whether_sessions_may_be_ended(server, fixer, tmp_path):
    paths, services = DataPaths(tmp_path), fixer.monitor.services

    async def examine():
        scheduler = CheckScheduler(
            lambda _: fixer.monitor.collectors, lambda: services, SystemClock(), str
        )
        await scheduler.run_once()
        async with serve_check_socket(paths.checks_socket, scheduler):
            return await asyncio.to_thread(lambda: list(database_permissions(paths)))

    assert [it.status for it in asyncio.run(examine())] == [DoctorStatus.OK]
    server.admin.run("REVOKE pg_signal_backend FROM incident_commander")
    (finding,) = asyncio.run(examine())
    assert "GRANT pg_signal_backend TO incident_commander;" in finding.detail
