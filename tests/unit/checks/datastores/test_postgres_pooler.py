"""Monitoring and fixes through a real PgBouncer in transaction mode, as the application's user."""

import tempfile
from contextlib import closing, contextmanager
from pathlib import Path

import pg8000.native
import pytest

from engine.core.types import StopQuery
from engine.integrations.postgres.read.connection import PostgresConnection
from engine.observe.changes.read.schemas import SchemaObserver
from engine.observe.checks.collector import CheckContext, CheckUnavailableError
from engine.observe.checks.datastores import locks
from engine.observe.checks.datastores.read.access import StoreError, locate
from engine.observe.checks.datastores.settings import DatastoreConfig, StoreType
from tests.unit.checks.datastores.fixing import Fixer
from tests.unit.checks.datastores.servers import (
    AS_OWNER,
    Monitor,
    accepts,
    free_port,
    running,
    until,
)
from tests.unit.checks.datastores.test_postgres import server, started
from tests.unit.checks.datastores.test_postgres_fixes import BLOCKED, block, is_held

__all__ = ["server", "started"]
pytestmark = [
    pytest.mark.fleet,
    pytest.mark.programs("pgbouncer"),
]
STATE = "SELECT pg_backend_pid(), name, setting FROM pg_settings"


@contextmanager
def pooled(server, database="shop"):
    """Yield the settings for a pool of one session, and check that the application finds it unchanged."""
    with tempfile.TemporaryDirectory() as name:
        file, port = Path(name, "pgbouncer.ini"), free_port()
        file.parent.chmod(0o755)
        Path(name, "users").write_text('"app" ""\n')
        file.write_text(
            f"[databases]\nshop = host=127.0.0.1 port={server.port} user=app\n[pgbouncer]\n"
            f"listen_addr = 127.0.0.1\nlisten_port = {port}\nunix_socket_dir =\nauth_type = trust\n"
            f"auth_file = {name}/users\n"
            "pool_mode = transaction\ndefault_pool_size = 1\n"
        )
        with running(["pgbouncer", file], **AS_OWNER):
            until(lambda: accepts(port))
            with pg8000.native.Connection("app", "127.0.0.1", "shop", port) as application:
                before, address = application.run(STATE), f"127.0.0.1:{port}"
                yield {
                    "db": DatastoreConfig(
                        type=StoreType.POSTGRES, address=address, user="app", database=database
                    )
                }
                assert [it for it in application.run(STATE) if it not in before] == []
                application.run("INSERT INTO issues DEFAULT VALUES")


@pytest.fixture
def privileged(server):
    server.admin.run("GRANT pg_monitor, pg_signal_backend TO app")
    yield server
    server.admin.run("REVOKE pg_monitor, pg_signal_backend FROM app")


def test_checks_leave_no_state_and_skip_unserved_databases(privileged):
    with pooled(privileged) as settings, closing(Monitor(privileged.pid, settings)) as monitor:
        monitor.run(once=True)
        assert monitor.unavailable == []
        assert [it.error for it in monitor.unsupported] == [
            "the connection pooler does not serve postgres"
        ]


@pytest.mark.parametrize(
    ("database", "reason"), [("shop", "pg_monitor"), ("postgres", "Set database")]
)
def test_a_check_that_cannot_run_leaves_no_state(server, database, reason):
    with (
        pooled(server, database) as settings,
        closing(Monitor(server.pid, settings)) as monitor,
        pytest.raises(CheckUnavailableError, match=reason),
    ):
        monitor.run()


def test_reading_the_schema_leaves_no_state(privileged):
    with pooled(privileged) as settings:
        reading = SchemaObserver(settings, None).read(CheckContext(now_ms=10**6), {})
        assert ([it.name for it in reading.parts], reading.unreadable) == (["database shop"], ())


def test_a_fix_leaves_no_state(privileged, monkeypatch):
    monkeypatch.setattr(locks, "PILE_UP_MS", 1_000)
    with pooled(privileged) as settings, closing(Monitor(privileged.pid, settings)) as monitor:
        block(privileged, "SELECT * FROM issues")
        fixer = Fixer(monitor)
        fixer.perform(StopQuery("db", fixer.critical(BLOCKED)[1], end_session=True))
        assert not is_held(privileged)


def test_the_limits_apply_and_a_failed_statement_leaves_no_state(server):
    with pooled(server) as settings:
        access = locate("db", StoreType.POSTGRES, settings["db"], (), None)
        with closing(access.connect(PostgresConnection)) as connection:
            with pytest.raises(StoreError, match="statement timeout"):
                connection.query("SELECT pg_sleep(60)")
            with pytest.raises(StoreError, match="does not exist"):
                connection.execute("SELECT * FROM issues WHERE id = :id", id=1)
            with pytest.raises(StoreError, match="read-only"):
                connection.query("DELETE FROM public.issues")
