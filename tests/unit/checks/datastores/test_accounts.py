"""Monitoring accounts in real servers."""

import argparse
import os
import shlex
import stat
from contextlib import closing

import pg8000.native
import pytest
import redis as driver

from engine.cli.connect.monitoring_accounts import offer_accounts, offer_monitoring_accounts
from engine.core.paths import DataPaths
from engine.observe.checks.collector import ServiceTarget
from engine.observe.checks.datastores.read.access import locate
from engine.observe.checks.datastores.read.credentials import load_account
from engine.observe.checks.datastores.settings import DatastoreConfig, StoreType
from engine.observe.platforms.discovered import DiscoveredService
from tests.unit.checks.datastores.servers import OWNER, Monitor, postgres, redis

pytestmark = pytest.mark.fleet


def offer(process, paths, *, yes):
    offer_accounts([ServiceTarget(name="db", pids=(process.pid,))], {"db"}, paths, yes=yes)


def test_a_postgres_account_needs_consent_is_created_once_and_cannot_read_tables(tmp_path, capsys):
    paths = DataPaths(tmp_path / "data")
    with (
        postgres() as (process, port),
        pg8000.native.Connection(OWNER.pw_name, "127.0.0.1", "postgres", port) as admin,
    ):
        admin.run("CREATE TABLE private (id serial)")
        offer(process, paths, yes=False)
        assert "GRANT pg_monitor" in capsys.readouterr().out
        assert admin.run("SELECT to_regrole('incident_commander')") == [[None]]
        assert not paths.root.exists()

        offer(process, paths, yes=True)
        account = load_account(paths.credentials, "db")
        offer(process, paths, yes=True)

        assert account is not None
        assert load_account(paths.credentials, "db") == account
        assert account.password not in capsys.readouterr().out
        assert stat.S_IMODE((paths.credentials / "db.json").stat().st_mode) == 0o600
        assert admin.run(
            "SELECT has_table_privilege(:it, 'private', 'SELECT')", it=account.user
        ) == [[False]]
        with closing(Monitor(process.pid, credentials_dir=paths.credentials)) as monitor:
            assert (monitor.run(), monitor.unavailable) == ([], [])
            users = admin.run("SELECT usename FROM pg_stat_activity")
        assert [account.user] in users


def test_yes_grants_the_right_to_end_sessions_only_where_fixes_may_run(tmp_path):
    with (
        postgres() as (process, port),
        pg8000.native.Connection(OWNER.pw_name, "127.0.0.1", "postgres", port) as admin,
    ):
        found = [DiscoveredService(name="db", location="db", resource={}, pid=process.pid)]
        for at, (mode, is_node, is_granted) in enumerate(
            [("observe", False, False), ("ask", True, False), ("ask", False, True)]
        ):
            file, paths = tmp_path / "site.toml", DataPaths(tmp_path / str(at))
            modes = "".join(f'{it} = "{mode}"\n' for it in ("low", "medium", "high"))
            file.write_text(f'[automation]\n{modes}[[service]]\nname = "db"\n')
            args = argparse.Namespace(yes=True)
            offer_monitoring_accounts(found, file, paths, args, is_node=is_node)
            query = "SELECT pg_has_role('incident_commander', 'pg_signal_backend', 'USAGE')"
            assert admin.run(query) == [[is_granted]]


@pytest.mark.parametrize("no_accounts", [True, False])
def test_declining_the_account_names_the_login_that_is_used_instead(tmp_path, capsys, no_accounts):
    file, paths = tmp_path / "site.toml", DataPaths(tmp_path / "data")
    file.write_text('[[service]]\nname = "db"\n')
    with postgres() as (process, _):
        found = [DiscoveredService(name="db", location="db", resource={}, pid=process.pid)]
        args = argparse.Namespace(yes=no_accounts, no_accounts=no_accounts)
        offer_monitoring_accounts(found, file, paths, args)
    assert "read it as its administrator" in capsys.readouterr().out
    assert not paths.root.exists()


def test_a_redis_without_a_password_gets_no_account(tmp_path):
    paths = DataPaths(tmp_path / "data")
    with redis(tmp_path) as (process, _):
        offer(process, paths, yes=True)
    assert not paths.root.exists()


def test_the_manual_script_gives_access_to_a_redis_with_a_password(tmp_path, capsys):
    paths = DataPaths(tmp_path / "data")
    with (
        redis(tmp_path, "--requirepass", "secret") as (process, port),
        driver.Redis("127.0.0.1", port, password="secret") as admin,
    ):
        offer(process, paths, yes=True)
        script = paths.credentials / "db.setup"
        assert f"rm {script}\n" in capsys.readouterr().out
        admin.execute_command(*script.read_text().split())
        script.unlink()
        admin.sadd("queues", "mail")
        admin.lpush("queue:mail", *range(1_000))
        with closing(Monitor(process.pid, credentials_dir=paths.credentials)) as monitor:
            assert monitor.find("queue.backlog").value == 1_000
            assert monitor.unavailable == []
        assert all(it["username"] != "incident_commander" for it in admin.acl_log())


def test_the_printed_arguments_keep_the_account_of_a_redis_without_a_file(tmp_path, capsys):
    paths = DataPaths(tmp_path / "data")
    with redis(tmp_path, "--requirepass", "secret") as (process, _):
        offer(process, paths, yes=True)
    arguments = shlex.split(capsys.readouterr().out.splitlines()[-1])
    (paths.credentials / "db.setup").unlink()
    with (
        redis(tmp_path, "--requirepass", "secret", *arguments) as (process, port),
        closing(Monitor(process.pid, credentials_dir=paths.credentials)) as monitor,
    ):
        monitor.run()
        assert monitor.unavailable == []
        with driver.Redis("127.0.0.1", port) as other, pytest.raises(driver.AuthenticationError):
            other.ping()


@pytest.mark.parametrize(
    ("written", "name", "is_node"),
    [
        ("postgresql@15-main", "postgresql-15-main", False),
        ("postgresql@15-main", "postgresql-15-main", True),
        ("db", "db", False),
    ],
)
def test_the_account_is_stored_under_the_configured_name(tmp_path, written, name, is_node):
    file, paths, unit = tmp_path / "site.toml", DataPaths(tmp_path / "data"), "postgresql@15-main"
    file.write_text(
        f'[[service]]\nname = "{written}"\n[resources.{name}]\ntype = "systemd"\nunit = "{unit}.service"\n'
    )
    resource = {"type": "systemd", "unit": f"{unit}.service"}
    with postgres() as (process, _):
        found = [
            DiscoveredService(name=unit, location="systemd", resource=resource, pid=process.pid)
        ]
        offer_monitoring_accounts(found, file, paths, argparse.Namespace(yes=True), is_node=is_node)
        inspected = [ServiceTarget(name=unit, pids=(process.pid,), configured_name=name)]
        access = locate(unit, StoreType.POSTGRES, DatastoreConfig(), inspected, paths.credentials)
    assert load_account(paths.credentials, name)
    assert access.account_logins()


def test_the_superuser_of_a_container_is_read_from_its_configuration(tmp_path, monkeypatch):
    (tmp_path / "docker").write_text("""#!/bin/sh\necho '["A=b","POSTGRES_USER=shop"]'\n""")
    (tmp_path / "docker").chmod(0o755)
    monkeypatch.setenv("PATH", f"{tmp_path}:{os.environ['PATH']}")
    with postgres() as (process, _):
        services = [ServiceTarget(name="db", pids=(process.pid,), containers=("abc",))]
        access = locate("db", StoreType.POSTGRES, DatastoreConfig(), services, None)
        assert [it.user for it in access.administrator_logins()] == ["shop"]
        assert "-U shop" in access.describe().command()


def test_the_local_login_is_found_if_the_first_reading_preceded_the_pids(tmp_path):
    paths = DataPaths(tmp_path)
    with (
        postgres() as (process, port),
        pg8000.native.Connection(OWNER.pw_name, "127.0.0.1", "postgres", port) as admin,
        closing(Monitor(process.pid, credentials_dir=paths.credentials)) as monitor,
    ):
        admin.run("CREATE TABLE private (id serial)")
        offer(process, paths, yes=True)
        known = monitor.services
        monitor.services = (ServiceTarget(name="db", health_url=f"tcp://127.0.0.1:{port}"),)
        monitor.run()
        assert "GRANT SELECT" in str(monitor.unavailable)

        monitor.services = known

        assert (monitor.run(), monitor.unavailable) == ([], [])
