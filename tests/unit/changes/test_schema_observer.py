"""The observer of schemas against real database servers."""

import time
from contextlib import closing
from itertools import count
from types import SimpleNamespace

import pg8000.native
import pytest

from engine.observe.changes.read.schemas import SchemaObserver
from engine.observe.checks.collector import CheckContext, ServiceTarget
from tests.unit.checks.datastores import test_mysql
from tests.unit.checks.datastores.servers import OWNER, postgres
from tests.unit.checks.datastores.test_mysql import run, server, started  # noqa: F401 - Fixtures.

pytestmark = pytest.mark.fleet


def reader(pid, credentials_dir=None, containers=()):
    observer, clock = SchemaObserver({}, credentials_dir), iter(range(10**6, 10**9, 10**6))

    def read():
        services = (ServiceTarget(name="db", pids=(pid,), containers=containers),)
        reading = observer.read(CheckContext(now_ms=next(clock), services=services), {})
        assert reading.unreadable == ()
        return {line for it in reading.parts for line in it.content.decode().splitlines()}

    return read


def test_postgres_shows_a_migration_only_when_it_commits_and_ignores_routine_work():
    with postgres() as (process, port):
        with closing(pg8000.native.Connection(OWNER.pw_name, "127.0.0.1", "postgres", port)) as it:
            it.run("CREATE DATABASE shop")
        with closing(pg8000.native.Connection(OWNER.pw_name, "127.0.0.1", "shop", port)) as db:
            db.run("CREATE TABLE orders (id serial PRIMARY KEY, n int CHECK (n > 0))")
            db.run("CREATE TABLE events (day int) PARTITION BY LIST (day)")
            read = reader(process.pid)
            before = read()
            assert "public.orders: constraint orders_pkey primary key (id)" in before
            db.run("CREATE TEMP TABLE scratch (a int); CREATE TABLE log_2026_01 (a int)")
            db.run("CREATE TABLE first_day PARTITION OF events FOR VALUES IN (1); TRUNCATE orders")
            db.run("VACUUM FULL orders")
            assert read() == before
            db.run("BEGIN")
            db.run(
                "ALTER TABLE orders ADD price numeric(8, 2); CREATE INDEX by_n ON orders (n, id)"
            )
            assert reader(process.pid)() == read() == before
            db.run("COMMIT")
            assert read() - before == {
                "public.orders: column price numeric(8,2)",
                "public.orders: index by_n (n, id)",
            }


def test_an_outage_makes_the_next_reading_due_sooner(monkeypatch):
    # Each reading seems to take 0.4 s, so one that finds nothing new is followed by 40 s of rest.
    clock = SimpleNamespace(monotonic_s=count(step=0.4).__next__)
    monkeypatch.setattr("engine.observe.changes.read.schemas.clock", clock)
    with postgres() as (process, port):
        observer, services = (
            SchemaObserver({}, None),
            (ServiceTarget(name="db", pids=(process.pid,)),),
        )

        def has_table(after_ms, deep=False):
            context = CheckContext(now_ms=10**6 + after_ms, services=services, deep=deep)
            return any(b"orders" in it.content for it in observer.read(context, {}).parts)

        assert not has_table(-20_000)
        assert not has_table(0)
        with closing(pg8000.native.Connection(OWNER.pw_name, "127.0.0.1", "postgres", port)) as db:
            db.run("CREATE TABLE orders (id int)")
        assert not has_table(5_000)
        assert has_table(5_000, deep=True)


@test_mysql.pytestmark[1]
def test_mysql_shows_a_migration_only_when_it_has_ended(server):  # noqa: F811
    read = reader(server.pid, server.paths.credentials)
    before = read()
    assert "posts: unique index PRIMARY (id)" in before
    holder = server.client()
    run(holder, "CREATE TEMPORARY TABLE scratch (a int)", "INSERT INTO posts VALUES (2, '')")
    assert read() == before
    run(holder, "BEGIN", "SELECT * FROM posts")
    server.start_waiting("ALTER TABLE posts ADD price int NOT NULL")
    assert read() == before
    run(holder, "COMMIT")
    server.threads.pop().join()
    (added,) = read() - before
    assert added.startswith("posts: column price int")


def test_alter_system_shows_for_a_server_in_a_container():
    with postgres() as (process, port):
        on_host, in_container = reader(process.pid), reader(process.pid, containers=("db-1",))
        before = in_container()
        with closing(pg8000.native.Connection(OWNER.pw_name, "127.0.0.1", "postgres", port)) as db:
            db.run("ALTER SYSTEM SET work_mem = '64kB'")
            db.run("ALTER SYSTEM SET primary_conninfo = 'password=hunter2'")
            db.run("SELECT pg_reload_conf()")
            while db.run("SHOW work_mem") != [["64kB"]]:
                time.sleep(0.02)
        assert in_container() - before == {"work_mem = 64kB"}
        assert on_host() == before
