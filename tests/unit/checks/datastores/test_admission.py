"""The checks log in as an administrator only if the server's files show that this works."""

import os
import subprocess
import tempfile
from contextlib import closing, contextmanager
from pathlib import Path

import pymysql
import pytest

from engine.cli.connect.monitoring_accounts import offer_accounts
from engine.core.paths import DataPaths
from engine.integrations.mysql.admission import mariadb_admission
from engine.integrations.postgres.admission import postgres_admission
from engine.observe.checks.collector import CheckUnavailableError, ServiceTarget
from engine.observe.checks.datastores.profile import Admission
from tests.programs import MACHINE_PATH, installed
from tests.unit.checks.datastores.servers import Monitor, accepts, free_port, running, until

PROGRAM = installed("mariadbd|mysqld")
needs_mysql = pytest.mark.skipif(
    not PROGRAM or os.geteuid() != 0, reason="needs root, and MariaDB or MySQL"
)


@pytest.mark.parametrize(
    ("rules", "expected"),
    [
        ("local all postgres peer\nlocal all all scram-sha-256", Admission.PEER),
        ("#local all all peer\r\nlocal all all pam\r\n", Admission.NOBODY),
        ('local shop all md5\nlocal all app, "postgres" \\\n trust', Admission.ANYBODY),
        ("local all postgres reject\nlocal all all trust", Admission.NOBODY),
        ("host all all 127.0.0.1/32 trust\nlocal replication all peer", Admission.UNKNOWN),
        ("", Admission.UNKNOWN),
    ],
)
def test_the_first_matching_rule_of_postgres_decides(rules, expected):
    assert postgres_admission(rules, "postgres", "postgres") is expected


@pytest.mark.parametrize(
    "other",
    [b'{"plugin":"ed25519"}', b'{"plugin', b'{"auth_or":[1]}', b'{"account_locked":true}'],
)
def test_a_replaced_row_of_mariadb_does_not_outweigh_a_stricter_or_damaged_one(other):
    row = b'localhostroot{"plugin":"unix_socket"}\0'
    assert mariadb_admission(row) is Admission.PEER
    assert mariadb_admission(row + b"localhostroot" + other) is Admission.NOBODY


@contextmanager
def mysql_after(statement):
    """Yield the pid of a server that was restarted after ``statement``, and a cursor of another user."""
    with tempfile.TemporaryDirectory() as home:
        base, port = Path(PROGRAM).parents[1], free_port()
        options = ["--no-defaults", f"--basedir={base}", f"--datadir={home}/data", "--user=root"]
        init = [base / "bin/mariadb-install-db", *options, "--skip-test-db"]
        if "mariadb" not in PROGRAM:
            init = [PROGRAM, *options, "--initialize-insecure"]
            options += ["--plugin-load-add=auth_socket.so", "--mysqlx=OFF"]
        subprocess.run(init, check=True, capture_output=True, env={"PATH": MACHINE_PATH})
        options += [f"--port={port}", f"--socket={home}/socket", "--bind-address=127.0.0.1"]
        for user in ("root", "app"):
            with running([PROGRAM, *options]) as process:
                until(lambda: accepts(port) and Path(home, "socket").exists())
                with closing(pymysql.connect(unix_socket=f"{home}/socket", user=user)) as client:
                    if user == "app":
                        yield process.pid, client.cursor()
                        return
                    for it in ("CREATE USER app", statement, "SHUTDOWN"):
                        client.cursor().execute(it)
                process.wait(120)


@pytest.mark.fleet
@needs_mysql
@pytest.mark.parametrize(
    ("identified", "is_read"),
    [
        ("BY 'a long password'", False),
        ("BY ''", True),
        (f"WITH {'unix_socket' if 'mariadb' in PROGRAM else 'auth_socket'}", True),
    ],
)
def test_root_gets_no_failed_login(identified, is_read, tmp_path):
    with mysql_after(f"ALTER USER root@localhost IDENTIFIED {identified}") as (pid, cursor):

        def connections():
            cursor.execute("SHOW GLOBAL STATUS LIKE 'Connections'")
            return int(cursor.fetchone()[1])

        before = connections()
        with closing(Monitor(pid)) as monitor:
            if is_read:
                monitor.run(once=True)
            else:
                with pytest.raises(CheckUnavailableError, match="no monitoring account"):
                    monitor.run(once=True)
        paths = DataPaths(tmp_path / "data")
        offer_accounts([ServiceTarget(name="db", pids=(pid,))], {"db"}, paths, yes=True)
        assert (connections() > before) is is_read
        if not is_read:
            with (
                closing(Monitor(pid, credentials_dir=paths.credentials)) as monitor,
                pytest.raises(CheckUnavailableError, match=r"db\.setup"),
            ):
                monitor.run(once=True)


@pytest.mark.fleet
@needs_mysql
@pytest.mark.parametrize("variable", ["MARIADB_ROOT_PASSWORD", "MYSQL_ROOT_PASSWORD_FILE"])
def test_the_root_password_of_a_container_only_creates_the_account(
    variable, tmp_path, monkeypatch, capsys
):
    secret, paths, is_file = tmp_path / "secret", DataPaths(tmp_path / "data"), "FILE" in variable
    secret.write_text("outdated\n")
    monkeypatch.setenv(variable, str(secret) if is_file else "made-up-Heron")
    with mysql_after("ALTER USER root@localhost IDENTIFIED BY 'made-up-Heron'") as (pid, cursor):
        services = (ServiceTarget(name="db", pids=(pid,), containers=("abc",)),)

        def connections():
            cursor.execute("SHOW GLOBAL STATUS LIKE 'Connections'")
            return int(cursor.fetchone()[1])

        def check():
            with closing(Monitor(pid, credentials_dir=paths.credentials)) as monitor:
                monitor.services = services
                monitor.run(once=True)

        before = connections()
        offer_accounts(services, {"db"}, paths, yes=False)
        with pytest.raises(CheckUnavailableError, match="no monitoring account"):
            check()
        assert connections() == before
        assert variable in capsys.readouterr().out

        if is_file:
            for _ in range(3):
                offer_accounts(services, {"db"}, paths, yes=True)
            assert connections() == before + 1, "a rejected password is not tried again"
            secret.write_text("made-up-Heron\n")
        offer_accounts(services, {"db"}, paths, yes=True)
        check()
    stored = "".join(it.read_text() for it in paths.credentials.iterdir())
    assert "Heron" not in stored + capsys.readouterr().out
