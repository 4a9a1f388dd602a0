"""All error logs of a service are found, and root reads them safely for the agents."""

import asyncio
import os

import pytest

from engine.config.discovery.closed_logs import pool_logs
from engine.config.discovery.log_selection import WrittenFile, choose_logs
from engine.config.discovery.processes import with_processes
from engine.config.discovery.settings_text import services_text
from engine.config.loader import EngineSettings, LogFile, read_settings
from engine.core.clock import SystemClock
from engine.core.io.service_files import read_end
from engine.integrations.pm2.binding import Pm2
from engine.integrations.supervisord.binding import Supervisord
from engine.integrations.systemd.binding import Systemd
from engine.observe.platforms.discovered import DiscoveredLog, DiscoveredService
from engine.observe.telemetry.logs import Tail
from engine.observe.telemetry.relayed_files import RelayedFile, file_relay
from engine.server.telemetry.log_sources import LogSources


def test_every_error_log_is_chosen_once_and_no_access_log_or_data_file():
    wanted = ["/l/error.log", "/l/shop.log", "/l/app.2026-12-28.log"]
    files = [
        WrittenFile(it, b"", 5)
        for it in (*wanted, "/l/app.2026-12-27.log", "/l/access.log", "/d/0003.log")
    ]
    files.append(WrittenFile("/l/visits.log", b'::1 - - [x] "GET /error HTTP/1.1" 200 3\n', 6))
    assert [it.path for it in choose_logs(files)] == wanted


def test_the_log_of_each_php_pool_is_found(tmp_path):
    (tmp_path / "fpm.conf").write_text(f"error_log = syslog\ninclude={tmp_path}/*.conf")
    (tmp_path / "a.conf").write_text(
        '[shop]\n;error_log=/no\nphp_admin_value[error_log] = "/l/$pool.log"'
    )
    assert list(pool_logs(tmp_path / "fpm.conf")) == ["/l/shop.log"]


@pytest.mark.skipif(os.geteuid() != 0, reason="only root has rights to lend")
def test_root_follows_a_users_links_only_to_that_users_files(tmp_path):
    (home := tmp_path / "home").mkdir()
    for file in (tmp_path / "private", tmp_path / "linked", home / "own"):
        file.write_text("text")
    for name, target in {"file": "../private", "directory": tmp_path, "current": "own"}.items():
        (home / name).symlink_to(target)
    for path in (home, *home.iterdir()):
        os.lchown(path, 1234, 1234)
    (home / "hard").hardlink_to(tmp_path / "linked")
    os.mkfifo(home / "pipe")
    names = ("file", "directory/private", "hard", "pipe", "current", "own")
    assert [it for it in names if read_end(home / it, 9)] == ["current", "own"]


async def test_a_denied_log_is_relayed_and_followed_into_the_next_day(tmp_path):
    def deny(_path):
        raise PermissionError

    async def eventually(condition):
        async with asyncio.timeout(30):
            while True:
                if found := condition():
                    return found
                await asyncio.sleep(0.01)

    path = tmp_path / "app.2026-12-28.log"
    log = RelayedFile(Tail(path, deny), SystemClock(), file_relay(str(path), ()))
    async with asyncio.TaskGroup() as tasks:
        task = tasks.create_task(log.run())
        log.poll()
        await eventually(lambda: "no such file" in log.problem)
        (tmp_path / "app.2026-12-29.log").write_bytes(b"\1ERROR no status line\n")
        assert await eventually(log.poll) == [b" ERROR no status line"]
        task.cancel()


def test_the_written_settings_lead_to_every_file_and_the_journal(tmp_path):
    unit, pool = {"type": "systemd", "unit": "php"}, DiscoveredLog("/l/pool", optional=True)
    service = DiscoveredService(
        name="php", location="", resource=unit, log="/l/a", more_logs=(pool,)
    )
    (file := tmp_path / "fleet.toml").write_text(services_text([service], []))
    logs = LogSources(read_settings(file)[0], SystemClock()).logs
    assert {it.name: it.is_optional for it in logs} == {
        "/l/a": False,
        "/l/pool": True,
        "of php.service": False,
    }


@pytest.mark.skipif(os.geteuid() != 0, reason="only root has rights to lend")
@pytest.mark.parametrize(
    ("manager", "name", "is_relayed"),
    [
        ("system", "private.log", True),
        ("system", "home/public.log", True),
        ("system", "home/private.log", False),
        ("system", "home/../private.log", False),
        ("system", "shared/public.log", True),
        ("system", "shared/private.log", False),
        ("pm2", "shared/own.log", True),
        ("pm2", "private.log", False),
        ("pm2", "public.log", False),  # Its directory is closed.
        ("user", "private.log", False),
        ("supervisord", "private.log", False),
    ],
)
async def test_root_relays_only_what_a_paths_author_can_read(tmp_path, manager, name, is_relayed):
    (home := tmp_path / "home").mkdir()
    (tmp_path / "shared").mkdir()
    (tmp_path / "shared").chmod(0o1777)
    (path := tmp_path / name).touch(0o644 if "public" in name else 0o600)
    for it in (home, *tmp_path.rglob("own.log")):
        os.chown(it, 65_534, 65_534)
    binding = {
        "system": Systemd(unit="a"),
        "user": Systemd(unit="a", user=True, owner="nobody"),
        "pm2": Pm2(app="a", user="nobody", home=str(home)),
        "supervisord": Supervisord(socket=f"{home}/s.sock", program="a"),
    }[manager]
    settings = EngineSettings(resources={"a": binding}, log=(LogFile("a", str(path)),))
    async with LogSources(settings, SystemClock()).openers[f"file {path}"](0) as relay:
        assert (await relay.read(999) == b"\x010 \n") is is_relayed


def test_a_file_name_never_becomes_a_wildcard(tmp_path):
    service = DiscoveredService(name="a", location="", resource={}, pid=os.getpid())
    with (tmp_path / "*error.log").open("a"), (tmp_path / "error.log").open("a"):
        paths = [it.path for it in with_processes(service).logs]
    assert [it for it in paths if str(tmp_path) in it] == [f"{tmp_path}/error.log"]
