"""The database fixes against a real MariaDB or MySQL server, if one is on PATH."""

import time
from contextlib import suppress

import pymysql
import pytest

from engine.core.types import CloseIdleConnections, StopQuery
from engine.observe.checks.datastores import fix_targets, locks
from engine.observe.platforms.tools import ActionRefusedError
from tests.unit.checks.datastores.fixing import Fixer
from tests.unit.checks.datastores.servers import until
from tests.unit.checks.datastores.test_mysql import monitor, pytestmark, run, server, started

__all__ = ["monitor", "pytestmark", "server", "started"]
BLOCKED, CONNECTIONS = "database.blocked", "datastore.connections"


@pytest.fixture
def fixer(server, monitor, monkeypatch):
    monkeypatch.setattr(locks, "PILE_UP_MS", 1_000)
    monkeypatch.setattr(fix_targets, "MIGRATION_IDLE_MS", 1_000)
    monitor.run()
    yield Fixer(monitor)
    server.clients = [it for it in server.clients if is_connected(server, it)]


def is_connected(server, client):
    return (client.thread_id(),) in run(
        server.admin, "SELECT ID FROM information_schema.PROCESSLIST"
    )


def block(server, held, waiting):
    holder = server.client()
    run(holder, *held)
    for _ in range(2):
        server.start_waiting(waiting)
    return holder


@pytest.mark.parametrize(
    ("held", "waiting"),
    [
        (["BEGIN", "UPDATE posts SET title = 'new'"], "UPDATE posts SET id = 1"),
        (["LOCK TABLES posts WRITE"], "SELECT * FROM posts"),
    ],
)
def test_a_session_that_may_have_written_is_ended_only_if_the_plan_allows_it(
    server, fixer, held, waiting
):
    if "UPDATE" in waiting and not server.shows_row_locks:
        pytest.skip("MySQL lists row locks only in performance_schema")
    holder = block(server, held, waiting)
    server.admin.close()  # Where locks are hidden, this session could be the holder too.
    try:
        _, session = fixer.critical(BLOCKED, lambda it: it.session)
        with pytest.raises(ActionRefusedError, match="may have written"):
            fixer.perform(StopQuery("db", session, end_session=True))
        fixer.perform(StopQuery("db", session, end_session=True, has_writes=True))
    finally:
        server.admin.connect()

    assert not is_connected(server, holder)
    assert run(server.admin, "SELECT title FROM shop.posts") == (("",),)


def test_a_running_query_is_cancelled_and_its_session_stays(server, fixer):
    if not server.shows_row_locks:
        pytest.skip("MySQL lists row locks only in performance_schema")
    server.start_waiting("UPDATE posts SET title = SLEEP(600)")
    for _ in range(2):
        server.start_waiting("UPDATE posts SET id = 1")
    fixer.perform(StopQuery("db", fixer.critical(BLOCKED)[1], has_writes=True))
    assert is_connected(server, server.clients[0])
    until(lambda: not fixer.monitor.alerts())


@pytest.mark.parametrize("held", ["LOCK TABLES posts READ", "FLUSH TABLES WITH READ LOCK"])
def test_the_locks_of_a_backup_are_never_a_target(server, fixer, held):
    run(server.admin, "GRANT RELOAD ON *.* TO app")
    block(server, [held], "UPDATE posts SET id = 1")
    finding, _ = fixer.critical(BLOCKED)
    assert finding.session is None or finding.session.is_protected


def test_a_hidden_holder_is_not_guessed(server, fixer):
    server.client()
    block(server, ["LOCK TABLES posts WRITE"], "SELECT * FROM posts")
    assert (fixer.critical(BLOCKED)[0].session is not None) == server.shows_locks


def test_a_known_holder_is_ended_although_another_client_has_connected(server, fixer):
    holder = block(server, ["LOCK TABLES posts WRITE"], "SELECT * FROM posts")
    time.sleep(4)  # A wait must be older than the previous reading, in whole seconds.
    server.admin.close()
    try:
        _, session = fixer.critical(BLOCKED, lambda it: it.session)
    finally:
        server.admin.connect()
    bystander = server.client()

    fixer.perform(StopQuery("db", session, end_session=True, has_writes=True))

    assert not is_connected(server, holder)
    assert is_connected(server, bystander)


def test_only_unused_connections_are_closed(server, fixer):
    with suppress(pymysql.OperationalError):
        while len(server.clients) < 30:
            server.client()
    in_transaction, locking, *unused = server.clients
    run(in_transaction, "BEGIN", "SELECT * FROM posts")
    run(locking, "CREATE TABLE other (id int)", "LOCK TABLES other WRITE")
    if not server.shows_locks:
        _, client = fixer.critical(CONNECTIONS, lambda it: it.session.idle_count)
        with pytest.raises(ActionRefusedError, match="may hold a lock"):
            fixer.perform(CloseIdleConnections("db", client, 20))
        run(locking, "UNLOCK TABLES", "BEGIN", "SELECT * FROM other")
    _, client = fixer.critical(CONNECTIONS, lambda it: it.session.idle_count == len(unused))

    fixer.perform(CloseIdleConnections("db", client, 20))

    until(lambda: not any(is_connected(server, it) for it in unused))
    assert is_connected(server, in_transaction)
    assert is_connected(server, locking)
