"""Logins, consent and missing capabilities on a real MariaDB or MySQL server."""

from contextlib import closing

import pytest

from engine.integrations.mysql.rds import rds_signal_statement
from engine.integrations.mysql.read import signals as mysql_signals
from engine.integrations.mysql.read.collector import read_sessions
from engine.integrations.mysql.read.connection import MysqlConnection
from engine.observe.checks.collector import ServiceTarget
from engine.observe.checks.datastores.read.access import StoreError, locate
from engine.observe.checks.datastores.settings import DatastoreConfig, StoreType
from tests.unit.checks.datastores.servers import Monitor, until
from tests.unit.checks.datastores.test_mysql import monitor, pytestmark, run, server, started

__all__ = ["monitor", "pytestmark", "server", "started"]


def connect(server, **settings):
    services = [ServiceTarget(name="db", pids=(server.pid,))]
    access = locate("db", StoreType.MYSQL, DatastoreConfig(**settings), services, None)
    return closing(access.connect(MysqlConnection))


def test_the_limits_apply_to_statements_and_not_to_the_session(server):
    state = (
        "SHOW SESSION VARIABLES WHERE Variable_name RLIKE "
        "'lock_wait|max_(statement|execution)_time|read_only|stats_expiry'"
    )
    with connect(server) as connection:
        run(server.client(), "LOCK TABLES posts WRITE")
        with pytest.raises(StoreError, match=r"Lock wait timeout|time exceeded"):
            connection.query_statistics("SELECT * FROM shop.posts")
        with pytest.raises(StoreError, match="read-only"):
            connection.query("DELETE FROM shop.posts")
        assert tuple(tuple(it.values()) for it in connection._run(state)) == run(
            server.admin, state
        )


def test_the_first_login_with_a_password_works_on_the_unix_socket(server, monkeypatch):
    run(server.admin, "CREATE USER fresh@localhost IDENTIFIED BY 'plum'")
    monkeypatch.setenv("PLUM", "plum")
    with connect(server, address=server.admin.unix_socket, user="fresh", password_env="PLUM") as it:
        assert it.query("SELECT CURRENT_USER() AS name") == [{"name": "fresh@localhost"}]


def test_a_server_that_lists_no_locks_gets_advice(server, monitor):
    monitor.run()
    advice = ["performance_schema = ON" in it.error for it in monitor.unsupported]
    assert (advice, monitor.unavailable) == ([] if server.shows_locks else [True], [])


@pytest.mark.parametrize(
    ("settings", "stored", "is_allowed"),
    [
        ({}, "", False),
        ({"user": "root"}, "", False),
        ({"end_sessions": True}, "", True),
        ({}, "dropped", False),
        ({}, "incident_commander", True),
    ],
)
def test_the_login_of_root_implies_no_consent(server, tmp_path, settings, stored, is_allowed):
    if stored:
        (tmp_path / "db.json").write_text(f'{{"type":"mysql","user":"{stored}","password":"old"}}')
    with closing(Monitor(server.pid, {"db": DatastoreConfig(**settings)}, tmp_path)) as as_root:
        assert (as_root.find("database.fix_permission") is None) == is_allowed


def test_on_rds_a_procedure_ends_the_session(server):
    run(
        server.admin,
        "CREATE PROCEDURE mysql.rds_kill(thread bigint) KILL thread",
        "CREATE PROCEDURE mysql.rds_kill_query(thread bigint) KILL QUERY thread",
        "CREATE USER cloud",
        "GRANT PROCESS ON *.* TO cloud",
        *rds_signal_statement("cloud").split(";")[:-1],
    )
    server.client()
    with connect(server, user="cloud") as connection, closing(server.clients.pop()) as client:
        connection.is_rds = True

        def sessions():
            return [it for it in read_sessions(connection, 0) if it.id == client.thread_id()]

        assert mysql_signals.signal_right(connection)
        assert mysql_signals.was_granted(connection, "cloud")
        assert mysql_signals.stop_session(
            connection, sessions()[0], end=True, may_have_writes=False
        )
        until(lambda: not sessions())


def test_the_super_privilege_implies_no_consent(server):
    run(server.admin, "CREATE USER exporter", "GRANT PROCESS, SUPER ON *.* TO exporter")
    with connect(server, user="exporter") as connection:
        assert not mysql_signals.was_granted(connection, "exporter")
