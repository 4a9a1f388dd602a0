"""An account that does not exist gets no login, and a rejected one too few to be locked."""

import re
import shlex
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from pathlib import Path

import pytest
import redis as driver

from engine.cli.connect.monitoring_accounts import offer_accounts
from engine.core.paths import DataPaths
from engine.observe.changes.read.schemas import SchemaObserver
from engine.observe.checks.collector import CheckContext, CheckUnavailableError, ServiceTarget
from engine.observe.checks.datastores.read.access import (
    Login,
    LoginRejectedError,
    StoreError,
    locate,
)
from engine.observe.checks.datastores.read.credentials import StoredAccount, save_account
from engine.observe.checks.datastores.read.rejections import Attempt, RejectedLogins
from engine.observe.checks.datastores.settings import DatastoreConfig, StoreType
from tests.unit.checks.datastores.servers import Monitor, redis
from tests.unit.checks.datastores.test_admission import mysql_after, needs_mysql

DAY_S = 86_400


def problem_of(monitor, after_s=5):
    with pytest.raises(CheckUnavailableError) as raised:
        monitor.run(after_s)
    return str(raised.value)


def run_named_command(problem):
    program, *files = shlex.split(re.findall(r"Then run `(.+?)`", problem)[0])
    assert program == "rm"
    for it in files:
        Path(it).unlink()


def failed_logins(cursor):
    cursor.execute("SHOW GLOBAL STATUS LIKE 'Aborted_connects'")
    return int(cursor.fetchone()[1])


@pytest.mark.fleet
def test_an_account_gets_no_login_until_its_script_has_run(tmp_path):
    paths = DataPaths(tmp_path / "data")
    with (
        redis(tmp_path, "--requirepass", "secret") as (process, port),
        driver.Redis("127.0.0.1", port, password="secret") as admin,
        closing(Monitor(process.pid, credentials_dir=paths.credentials)) as monitor,
    ):
        for _ in range(2):
            offer_accounts([ServiceTarget(name="db", pids=(process.pid,))], {"db"}, paths, yes=True)
            problem = problem_of(monitor, DAY_S)
        assert admin.acl_log() == []

        admin.execute_command(*(paths.credentials / "db.setup").read_text().split())
        run_named_command(problem)

        monitor.run()
        assert monitor.unavailable == []


@pytest.mark.fleet
@needs_mysql
@pytest.mark.parametrize("has_data_directory", [True, False])
def test_mysql_gets_two_failed_logins_from_all_readers_together(tmp_path, has_data_directory):
    (password := tmp_path / "password").write_text("Tulip-42x")
    settings = {"db": DatastoreConfig(user="watcher", password_file=str(password))}
    directory = tmp_path / "credentials" if has_data_directory else None
    with mysql_after("GRANT ALL ON *.* TO app WITH GRANT OPTION") as (pid, cursor):
        before = failed_logins(cursor)
        for days in range(1, 4):
            monitor = Monitor(pid, settings, directory)
            problem = problem_of(monitor, days * DAY_S)
            context = CheckContext(now_ms=monitor.now_ms, services=monitor.services)
            assert SchemaObserver(settings, directory).read(context, {}).unreadable
        assert "Access denied" in problem
        assert 1 <= failed_logins(cursor) - before <= 2

        cursor.execute("CREATE USER watcher@localhost IDENTIFIED BY 'Tulip-42x'")
        cursor.execute("GRANT ALL ON *.* TO watcher@localhost")
        run_named_command(problem)

        with closing(monitor):
            monitor.run()


class RejectingStore:
    def __init__(self, kind, directory, password="wrong"):
        self.logins = 0
        self._kind, self._directory = kind, directory
        save_account(directory, "db", StoredAccount(kind, "monitor", password))

    def log_in(self, at_s=0):
        config = DatastoreConfig(address="127.0.0.1:1")
        access = locate("db", self._kind, config, (), self._directory, at_s * 1000)
        with pytest.raises(StoreError, match="wrong password"):
            access.connect(self.reject)

    def reject(self, _access, _login):
        self.logins += 1
        raise LoginRejectedError("wrong password")


@pytest.mark.parametrize(("kind", "expected"), [(StoreType.MYSQL, 2), (StoreType.POSTGRES, 8)])
def test_the_pause_doubles_and_ends_only_where_no_account_can_be_locked(tmp_path, kind, expected):
    store = RejectingStore(kind, tmp_path)
    for at_s in range(0, 2 * DAY_S, 900):
        store.log_in(at_s)
    assert store.logins == expected


def test_concurrent_readers_try_a_password_once_and_a_new_one_at_once(tmp_path):
    for password in ("wrong", "changed"):
        store = RejectingStore(StoreType.MYSQL, tmp_path, password)
        with ThreadPoolExecutor(8) as pool:
            list(pool.map(store.log_in, [0] * 8))
        assert store.logins == 1


def test_a_rejection_is_remembered_if_no_file_can_be_written(tmp_path):
    store = RejectingStore(StoreType.MYSQL, tmp_path)
    (tmp_path / "db.rejected").mkdir()
    (tmp_path / "state").touch()
    for _ in range(3):
        store.log_in()
    assert store.logins == 1


def test_the_script_that_an_earlier_version_left_does_not_disable_its_account(tmp_path):
    store = RejectingStore(StoreType.MYSQL, tmp_path)
    (tmp_path / "db.setup").touch()
    store.log_in()
    assert store.logins == 1


def test_a_reader_that_began_its_run_earlier_does_not_repeat_a_rejected_login(tmp_path):
    store = RejectingStore(StoreType.MYSQL, tmp_path)
    store.log_in(at_s=10)
    store.log_in(at_s=9)
    assert store.logins == 1


def test_a_rejected_administrator_is_not_tried_again_by_the_next_run(tmp_path):
    store = RejectingStore(StoreType.MYSQL, tmp_path)
    for at_s in (0, 30, 60):
        config = DatastoreConfig(address="127.0.0.1:1")
        access = locate("db", StoreType.MYSQL, config, (), tmp_path, at_s * 1000)
        root = Login(endpoint=access.endpoints[0], user="root", is_administrator=True)
        with pytest.raises(StoreError, match="wrong password"):
            access.connect(store.reject, [root])
    assert store.logins == 1


def test_the_advice_names_the_record_of_a_rejected_administrator(tmp_path, monkeypatch):
    access = locate("db", StoreType.MYSQL, DatastoreConfig(address="127.0.0.1:1"), (), tmp_path, 0)
    root = Login(endpoint=access.endpoints[0], user="root", is_administrator=True)
    monkeypatch.setattr(type(access), "administrator_logins", lambda _: [root])
    assert "`rm " not in access.how_to_grant()
    with pytest.raises(StoreError):
        access.connect(RejectingStore(StoreType.MYSQL, tmp_path).reject)
    assert f"run `rm {tmp_path}/db.rejected`" in access.how_to_grant()


def test_the_record_of_an_earlier_server_need_not_be_deleted(tmp_path):
    earlier, later = (RejectedLogins(tmp_path, "db", it, locks_accounts=True) for it in (7, 8))
    earlier.add(Attempt("app", is_socket=True), 0, "wrong password")
    assert (earlier.files(), later.files()) == ([tmp_path / "db.rejected"], [])
