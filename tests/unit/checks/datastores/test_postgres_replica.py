"""The checks of a real streaming replica."""

import signal
import subprocess
from contextlib import closing, contextmanager, suppress
from pathlib import Path
from types import SimpleNamespace

import pg8000.native
import pytest

from engine.integrations.postgres.read.standby import primary_address
from engine.observe.checks.collector import CheckContext
from engine.observe.checks.datastores.read.access import locate
from engine.observe.checks.datastores.read.accounts import is_replica
from engine.observe.checks.datastores.settings import DatastoreConfig, StoreType
from engine.observe.checks.model import CheckReport, FindingSeverity
from engine.outputs.summary.failover import orphaned_replicas
from tests.unit.checks.datastores.servers import (
    AS_OWNER,
    OWNER,
    Monitor,
    free_port,
    postgres,
    running,
    until,
)

pytestmark = pytest.mark.fleet
REPLICATION, LOST = "datastore.replication", "postgres.primary_lost"


@contextmanager
def session(port, user=OWNER.pw_name):
    connection = pg8000.native.Connection(user, "127.0.0.1", "postgres", port)
    yield connection
    with suppress(pg8000.native.Error, OSError):
        connection.close()


@pytest.fixture
def pair():
    with postgres() as (primary, port), session(port) as admin:
        program, _, data = Path(f"/proc/{primary.pid}/cmdline").read_text().split("\0")[:3]
        with Path(data, "pg_hba.conf").open("a") as rules:
            rules.write("host replication replicator 127.0.0.1/32 scram-sha-256\n")
        admin.run("CREATE ROLE replicator LOGIN REPLICATION PASSWORD 'example-password'")
        admin.run("CREATE ROLE app LOGIN; CREATE TABLE t (n int); GRANT SELECT ON t TO app")
        admin.run("SELECT pg_reload_conf()")
        home, own_port = Path(data).parent, free_port()
        source = f"host=127.0.0.1 port={port} user=replicator password=example-password"
        copy = [Path(program).with_name("pg_basebackup"), "-RN", "-c", "fast", "-d", source]
        subprocess.run([*copy, "-D", home / "copy"], check=True, cwd=home, **AS_OWNER)
        command = [program, "-D", home / "copy", "-p", str(own_port), "-k", home, "-F"]
        command += ["-h", "127.0.0.1", "--dynamic_shared_memory_type=mmap"]
        with running(command, signal.SIGQUIT, cwd=home, **AS_OWNER) as replica:
            until(lambda: admin.run("SELECT 1 FROM pg_stat_replication WHERE state = 'streaming'"))
            until(lambda: "ready" in (home / "copy/postmaster.pid").read_text())
            with closing(Monitor(replica.pid)) as monitor, session(own_port, "app") as app:
                yield SimpleNamespace(
                    primary=primary, admin=admin, monitor=monitor, app=app, port=own_port
                )


def test_a_paused_replay_is_quiet_at_first_and_critical_only_if_clients_read(pair):
    assert pair.monitor.alerts() == []
    with session(pair.port) as admin:
        admin.run("SELECT pg_wal_replay_pause()")
    assert pair.monitor.alerts() == []
    pair.admin.run("INSERT INTO t VALUES (1)")
    (unused,) = pair.monitor.alerts(after_s=60)
    assert unused.severity is FindingSeverity.WARNING
    pair.app.run("SELECT * FROM t")
    until(lambda: pair.monitor.find(REPLICATION).severity is FindingSeverity.CRITICAL)
    assert "pg_wal_replay_resume()" in pair.monitor.find(REPLICATION).summary


def test_a_refused_role_is_named(pair):
    pair.app.run("SELECT * FROM t")
    pair.admin.run("ALTER ROLE replicator NOLOGIN")
    allowed = "SELECT rolcanlogin FROM pg_roles WHERE rolname = 'replicator'"
    with session(pair.port) as admin:
        until(lambda: admin.run(allowed) == [[False]])
    pair.admin.run("SELECT pg_terminate_backend(pid) FROM pg_stat_replication")
    (finding,) = until(lambda: pair.monitor.alerts(after_s=60))
    assert (finding.check, finding.severity) == (REPLICATION, FindingSeverity.CRITICAL)
    assert "refuses the role replicator, which is not permitted to log in" in finding.summary
    assert "example-password" not in repr(finding)


def test_a_dead_primary_blames_no_replica_and_yields_the_promote_command(pair):
    def report(monitor, node, service):
        context = CheckContext(now_ms=monitor.now_ms, services=monitor.services)
        result = monitor.collectors[0].collect(context)
        role = type(result.role)(service, result.role.role, result.role.cluster)
        return CheckReport(at_ms=0, node=node, findings=result.findings, roles=(role,))

    pair.app.run("SELECT * FROM t")
    with closing(Monitor(pair.primary.pid)) as monitor:
        before = report(monitor, "one", "main")
    pair.primary.send_signal(signal.SIGQUIT)
    pair.primary.wait()
    assert until(lambda: pair.monitor.find(LOST)).severity is FindingSeverity.INFO
    assert [(it.check, it.severity) for it in pair.monitor.alerts(after_s=600)] == [
        (LOST, FindingSeverity.WARNING)
    ]
    reports = [before, report(pair.monitor, "two", "db")]
    (shown,) = orphaned_replicas({"main"}, (), reports)
    assert "Fence the old primary first" in shown.statement
    assert shown.statement.endswith("(on node two)")
    assert shown.details[0].endswith(f'psql -p {pair.port} -c "SELECT pg_promote()"')
    assert orphaned_replicas({"web"}, (), reports) == []
    assert is_replica(
        locate("db", StoreType.POSTGRES, DatastoreConfig(), pair.monitor.services, None)
    )


@pytest.mark.parametrize(
    ("conninfo", "expected"),
    [
        (r"user=r password='a\' host=x' host = 'db' port=5433", ("db", "5433", "r")),
        ("postgresql://r:secret@db/postgres?sslmode=require", ("db", "5432", "r")),
        ("postgres://r:secret@a:1,b:2/", ("", "5432", "postgres")),
    ],
)
def test_the_address_of_the_primary_is_parsed_without_the_password(conninfo, expected):
    assert primary_address(conninfo) == expected


def test_a_lost_primary_is_replayed_without_the_password_of_replication(pair):
    pair.primary.send_signal(signal.SIGQUIT)
    pair.primary.wait()
    until(lambda: pair.monitor.find(LOST))
    (lost,) = (it for it in pair.monitor.replayed("example-password") if it.check == LOST)
    assert lost.object.name.startswith("127.0.0.1:")
