"""The observer of host services, against real directories, processes and git repositories."""

import json
import os
import shutil
import signal
import subprocess
import sys
import time
from collections.abc import Iterator
from pathlib import Path

import pytest

from engine.config.discovery.prometheus_metrics import Metrics
from engine.config.discovery.table import table_lines
from engine.config.discovery.undo import with_undo
from engine.config.host_services import host_service
from engine.core.types import ChangeKind
from engine.integrations.pm2.binding import Pm2
from engine.integrations.systemd.binding import Systemd
from engine.observe.changes.diffs import summary_of
from engine.observe.changes.host.launch import HostService
from engine.observe.changes.ini_sections import replace_section
from engine.observe.changes.observer import ContentFormat, Part
from engine.observe.changes.read.files import FileReader
from engine.observe.changes.read.host import scan
from engine.observe.changes.read.host.observer import HostObserver
from engine.observe.changes.read.host.watched_paths import WatchedPaths
from engine.observe.changes.settings import ChangesConfig
from engine.observe.changes.undo_risks import ACCESS_RULE, SERVICE_DATA, undo_risks
from engine.observe.checks.collector import CheckContext, ServiceTarget
from engine.observe.host.processes import arguments_of, process_tree
from engine.observe.platforms.discovered import DiscoveredService
from engine.server.changes.host_observers import host_observers
from tests.unit.checks.datastores.servers import until

pytestmark = pytest.mark.skipif(sys.platform != "linux", reason="The observer reads /proc.")


class Machine:
    """One service in a temporary directory, and the parts that its observer has returned."""

    def __init__(self, root: Path) -> None:
        self.root = root
        self.known: dict[tuple[str, ChangeKind, str], Part] = {}
        self.removed: list[str] = []
        self.process: subprocess.Popen[bytes] | None = None
        self.skipped_ms = 0
        self.observe(HostService(unit="shop.service"))

    def observe(self, service: HostService) -> None:
        self.observer = HostObserver({"shop": service}, [f"{self.root}/units"])

    def write(self, name: str, text: str) -> Path:
        path = self.root / name
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(text.replace("ROOT", str(self.root)))
        return path

    def unit(self, *lines: str) -> None:
        self.write("units/shop.service", "\n".join(("[Service]", *lines, "")))

    def link(self, name: str, target: str) -> None:
        (self.root / name).unlink(missing_ok=True)
        (self.root / name).symlink_to(target)

    def start(self, directory: str, *command: str) -> None:
        self.stop()
        self.process = subprocess.Popen(command or ("sleep", "600"), cwd=self.root / directory)
        time.sleep(0.05)  # Start times and file times have steps of 10 ms.

    def stop(self) -> None:
        if self.process:
            self.process.kill()
            self.process.wait()
            self.process = None

    def read(self, *, deep: bool = False) -> dict[str, Part]:
        """Return the parts that are new or differ, by name without the root."""
        target = ServiceTarget(name="shop", pids=(self.process.pid,) if self.process else ())
        context = CheckContext(
            now_ms=int(time.time() * 1000) + self.skipped_ms, services=(target,), deep=deep
        )
        reading = self.observer.read(context, dict(self.known))
        changed = [
            it
            for it in reading.parts
            if it.name != "process environment"
            and (it.key not in self.known or self.known[it.key].content != it.content)
        ]
        self.known |= {it.key: it for it in reading.parts}
        self.removed = [self.known.pop(it).name for it in reading.removed]
        return {it.name.replace(f"{self.root}/", ""): it for it in changed}

    def part(self, name: str) -> Part:
        self.read()
        return next(it for it in self.known.values() if it.name == f"{self.root}/{name}")


@pytest.fixture
def machine(tmp_path: Path) -> Iterator[Machine]:
    it = Machine(tmp_path)
    yield it
    it.stop()


@pytest.fixture
def released(machine: Machine) -> Machine:
    for release in "12":
        machine.write(f"app/releases/{release}/main.py", f"print({release})")
        machine.write(f"app/releases/{release}/REVISION", f"rev{release}\n")
        machine.write(f"app/releases/{release}/config.toml", "workers = 2\n")
    machine.link("app/current", "releases/1")
    machine.write("shop.env", "MODE=fast\n")
    machine.unit(
        "WorkingDirectory=ROOT/app/current",
        "EnvironmentFile=-ROOT/%p.env",
        "ExecStart=/usr/bin/python3 \\\n  main.py --log ROOT/shop.log",
    )
    machine.start("app/current")
    machine.read()
    return machine


def test_a_release_lists_its_files_and_is_loaded_after_the_restart(released: Machine) -> None:
    released.link("app/current", "releases/2")
    changed = released.read()
    assert list(changed) == ["app/current"]
    part = changed["app/current"]
    assert part.restore == {"link": f"{released.root}/app/current", "target": "releases/2"}
    assert part.details == "REVISION: rev1 -> rev2\nchanged: REVISION\nchanged: main.py"
    assert (part.version, part.is_loaded, part.has_migration) == ("2", False, False)
    released.start("app/current")
    assert released.part("app/current").is_loaded


def test_the_linked_settings_of_a_packaged_application_are_recorded(machine, monkeypatch):
    monkeypatch.setattr(scan, "_VENDOR_DIRECTORIES", (f"{machine.root}/share/",))
    monkeypatch.setattr(scan, "is_application_directory", lambda _: False)
    machine.write("share/shop/config/routes.rb", "old")
    machine.link("share/shop/config/database.yml", machine.write("etc/database.yml", "port: 1"))
    machine.unit("WorkingDirectory=ROOT/share/shop", "ExecStart=/usr/bin/sleep 600")
    machine.read()

    machine.write("share/shop/config/routes.rb", "upgraded")
    machine.write("etc/database.yml", "port: 22")

    assert [it.content for it in machine.read().values()] == [b"port: 22"]


def test_only_a_release_that_adds_a_migration_is_marked(released: Machine) -> None:
    released.write("app/releases/2/db/migrate/002_add_price.rb", "")
    released.link("app/current", "releases/2")
    assert released.read()["app/current"].has_migration
    released.link("app/current", "releases/1")
    assert not released.read()["app/current"].has_migration


def test_routine_work_is_no_change(released: Machine) -> None:
    released.write("shop.log", "started")
    released.write("app/current/__pycache__/main.pyc", "")
    released.link("app/current", f"{released.root}/app/releases/1")
    (released.root / "shop.env").touch()
    assert released.read() == {}
    assert all(it.is_loaded for it in released.known.values())
    released.start("app/current")
    assert released.read() == {}


def test_a_file_that_is_edited_in_a_release_is_restored_through_the_link(released: Machine) -> None:
    path = released.write("app/current/config.toml", "workers = 0\n")
    assert released.read()["app/current/config.toml"].restore["file"] == str(path)


def test_code_that_is_edited_in_a_release_is_listed(released: Machine) -> None:
    assert released.read() == {}
    released.write("app/current/lib/hotfix.py", "")
    released.skipped_ms = 61_000
    edits = released.read()["the code in app/current"]
    assert edits.content.split()[::2] == [b"lib/hotfix.py"]
    assert summary_of(None, edits, "", str).endswith("app/current changed")
    released.link("app/current", "releases/2")
    assert list(released.read()) == ["app/current"]
    released.skipped_ms *= 2
    assert released.read() == released.read() == {}


def test_an_edited_variable_is_not_loaded_until_the_restart(released: Machine) -> None:
    released.write("shop.env", "MODE=slow\n")
    part = released.read()["shop.env"]
    assert (part.kind, part.format) == (ChangeKind.ENVIRONMENT, ContentFormat.VARIABLES)
    assert not part.is_loaded
    released.stop()
    assert released.part("shop.env").is_loaded


def test_a_new_drop_in_is_marked_as_created_and_its_removal_is_seen(released: Machine) -> None:
    path = released.write("units/shop.service.d/limit.conf", "[Service]\nMemoryMax=1M\n")
    assert released.read()["units/shop.service.d/limit.conf"].restore["created"] == str(path)
    assert "created" not in released.part("units/shop.service").restore
    path.unlink()
    released.read()
    assert released.removed == [str(path)]


def test_the_link_of_a_plain_process_is_found_from_its_resolved_directory(
    released: Machine,
) -> None:
    released.known.clear()
    released.observe(HostService())
    assert released.read()["app/current"].version == "1"


def test_included_files_stay_watched_after_the_main_file_breaks(machine: Machine) -> None:
    program = machine.write("bin/nginx", "#!/bin/sh\n")
    program.chmod(0o755)
    machine.write("web/nginx.conf", "# include old/*;\nhttp { include sites/*; }\n")
    machine.write("web/old/a", "unused")
    machine.write("web/sites/a", "server { ssl_certificate_key ROOT/a.key; }")
    machine.write("web/sites/a.bak", "# The wildcard matches this copy too.")
    machine.write("a.key", "-----BEGIN " + "PRIVATE KEY-----\nhunter2")
    machine.unit("ExecStart=ROOT/bin/nginx -c ROOT/web/nginx.conf -g 'daemon off;'", "ExecReload=x")
    found = machine.read()
    assert {it for it in found if it.startswith("web/")} == {
        "web/nginx.conf",
        "web/sites/a",
        "web/sites/a.bak",
    }
    assert (found["a.key"].format, found["a.key"].restore) == (ContentFormat.SECRET, {})
    assert b"hunter2" not in found["a.key"].content
    machine.write("web/nginx.conf", "broken")
    machine.write("web/sites/a", "also broken")
    machine.observe(HostService(unit="shop.service"))
    restore = machine.read()["web/sites/a"].restore
    check = [str(program), "-t", "-q", "-c", f"{machine.root}/web/nginx.conf", "-g", "daemon off;"]
    assert (json.loads(restore["validate"]), restore["activate"]) == (check, "reload")


def test_only_its_own_section_is_a_change_of_a_supervisord_program(machine: Machine) -> None:
    own, other = "[program:shop]\ncommand=shop -c %(here)s/shop.ini", "[program:b]\ncommand=b\n"
    text = f"[unix_http_server]\nfile=%(here)s/s.sock\n\n{own}\n\n; The other one.\n{other}"
    path = machine.write("supervisord.conf", text)
    machine.write("shop.ini", "a=1")
    machine.observe(HostService(supervisor_socket=f"{machine.root}/s.sock", program="shop"))
    machine.start(
        "", sys.executable, "-c", "import time; time.sleep(600)", "supervisord", "-c", str(path)
    )
    found = machine.read()
    assert "shop.ini" in found
    path.write_text(text.replace("command=b", "command=c"))
    assert machine.read() == {}
    path.write_text(text.replace("shop.ini", "shop.ini\nuser=nobody"))
    assert list(machine.read()) == ["supervisord.conf [program:shop]"]
    saved = found["supervisord.conf [program:shop]"]
    assert (
        replace_section(path.read_text(), saved.restore["section"], saved.content.decode()) == text
    )


def test_a_checkout_names_its_commits_and_packing_is_no_change(machine: Machine) -> None:
    def git(*words: str) -> None:
        identity = ("-c", "user.name=Ada", "-c", "user.email=ada@example.test")
        subprocess.run(("git", *identity, *words), cwd=machine.root / "app", check=True)

    machine.write("app/config.yml", "a: 1")
    for words in (("init", "-q"), ("add", "."), ("commit", "-qm", "Start")):
        git(*words)
    machine.write("app/.env", "A=1")
    machine.unit("WorkingDirectory=ROOT/app", "ExecStart=/usr/bin/node server.js")
    found = machine.read()
    assert (bool(found["app/.env"].restore), bool(found["app/config.yml"].restore)) == (True, False)
    git("pack-refs", "--all")
    assert machine.read() == {}
    machine.write("app/migrations/2.sql", "")
    git("add", "migrations")
    git("commit", "-qm", "Add prices")
    part = machine.read()["app"]
    assert (part.author, part.has_migration) == ("Ada", True)
    assert part.details.endswith("Ada: Add prices\nadded: migrations/2.sql")


@pytest.mark.parametrize(("command", "is_loaded"), [("sleep 600", True), ("tail -f job", False)])
def test_a_shell_loop_keeps_old_code_only_while_a_command_runs(machine, command, is_loaded):
    def commit():
        identity = ("-c", "user.name=Ada", "-c", "user.email=ada@example.test")
        words = ("git", *identity, "commit", "--allow-empty", "-qm", "Release")
        subprocess.run(words, cwd=machine.root / "app", check=True)

    machine.write("app/job", "")
    subprocess.run(("git", "init", "-q"), cwd=machine.root / "app", check=True)
    commit()
    machine.unit("WorkingDirectory=ROOT/app", "ExecStart=/bin/sh -c loop")
    machine.start("app", "sh", "-c", f"while {command}; do :; done")
    _, child = until(lambda: (it := list(process_tree(machine.process.pid)))[1:] and it)
    try:
        until(lambda: arguments_of(child) == command.split())
        machine.read()
        time.sleep(0.05)  # Start times and file times have steps of 10 ms.
        commit()
        assert machine.read()["app"].is_loaded is is_loaded
    finally:
        os.kill(child, signal.SIGKILL)


def test_a_replaced_executable_and_copied_code_are_seen_but_not_restored(machine: Machine) -> None:
    machine.write("app/shop", "\0one")
    machine.write("app/lib/a.py", "one")
    machine.unit("WorkingDirectory=ROOT/app", "ExecStart=ROOT/app/shop")
    machine.read()
    machine.write("app/shop", "\0two")
    machine.write("app/lib/a.py", "two")
    machine.write("app/cache/b.py", "generated")
    machine.skipped_ms = 61_000
    changed = machine.read()
    assert {name: it.restore for name, it in changed.items()} == {"app/shop": {}, "code in app": {}}
    assert changed["code in app"].content.split()[::2] == [b"lib/a.py"]


def test_a_file_that_the_naming_user_cannot_read_is_withheld(tmp_path: Path) -> None:
    path = tmp_path / "private.conf"
    path.write_text("hunter2")
    path.chmod(0o600)
    part = FileReader().part("shop", ChangeKind.CONFIG, str(path), named_by=54_321)
    assert (part.format, part.restore) == (ContentFormat.SECRET, {})
    assert b"hunter2" not in part.content


def test_connect_finds_the_release_link_and_reports_what_can_be_undone(
    released: Machine, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("HOME", str(released.root))
    shutil.copytree(released.root / "units", released.root / ".config/systemd/user")
    resource = {"type": "systemd", "unit": "shop.service", "user": True}
    (found,) = with_undo([DiscoveredService(name="shop", location="systemd", resource=resource)])
    link = f"{released.root}/app/current"
    assert found.resource["release_link"] == link
    *_, row = table_lines([found], Metrics(""))
    assert row.endswith(f"release link {link}, unit, 1 variables file, 1 configuration file")


@pytest.mark.parametrize(
    ("command", "main", "check"),
    [
        ("haproxy -Ws -f $CONFIG -p /run/h.pid", "", ["-c", "-f", "ROOT/etc/main"]),
        (
            "caddy run --config=ROOT/etc/main",
            "import parts/*",
            ["validate", "--config", "ROOT/etc/main"],
        ),
        ("httpd -f ROOT/etc/main", "IncludeOptional parts/*", ["-t", "-f", "ROOT/etc/main"]),
        ("mysqld --defaults-file=ROOT/etc/main", "!includedir ROOT/etc/parts/", []),
        ("unheard-of --config-file ROOT/etc/main", "include = 'parts/a'", []),
    ],
)
def test_the_files_and_the_check_of_a_server_are_found_while_it_is_down(
    machine: Machine, command: str, main: str, check: list[str]
) -> None:
    machine.write(f"bin/{command.split()[0]}", "#!/bin/sh\n").chmod(0o755)
    machine.write("etc/main", main)
    machine.write("etc/parts/a", "")
    machine.unit('Environment="CONFIG=ROOT/etc/main"', f"ExecStart=ROOT/bin/{command}")
    found = machine.read()
    assert ("etc/parts/a" in found) == bool(main)
    arguments = json.loads(found["etc/main"].restore.get("validate", "[]"))[1:]
    assert arguments == [it.replace("ROOT", str(machine.root)) for it in check]


def test_edited_code_is_listed_at_once_while_something_is_wrong(released: Machine) -> None:
    assert released.read() == released.read() == {}
    released.write("app/current/lib/hotfix.py", "")
    released.skipped_ms = 4_000
    assert "the code in app/current" in released.read(deep=True)


def test_listed_files_are_watched_without_an_orchestrator(machine):
    file = machine.write("shop.ini", "workers = 2\n")
    [machine.observer] = host_observers(ChangesConfig(files={"shop": (str(file),)}), {})
    assert list(machine.read()) == ["shop.ini"]


@pytest.mark.skipif(os.geteuid() != 0, reason="only root has rights to lend")
@pytest.mark.parametrize(
    "binding",
    [Pm2(app="shop", user="nobody", home="/none"), Systemd(unit="shop", user=True, owner="nobody")],
)
def test_the_name_of_a_users_service_opens_none_of_roots_files(machine, monkeypatch, binding):
    glob = WatchedPaths.glob
    monkeypatch.setattr(
        WatchedPaths, "glob", lambda own, it: glob(own, it.replace("/etc/", f"{machine.root}/"))
    )
    machine.write("shop/main.conf", "private = 1").chmod(0o600)
    machine.observe(host_service(binding, (str(machine.write("listed.conf", "a = 1")),)))
    found = machine.read()
    assert b"private" not in found["shop/main.conf"].content
    assert not found["shop/main.conf"].restore
    assert found["listed.conf"].restore


def test_a_new_include_of_an_old_allow_list_is_a_restriction(machine: Machine) -> None:
    machine.write("etc/staff.conf", "deny all;")
    machine.write("etc/main.conf", "")
    machine.unit("ExecStart=/bin/shop --config ROOT/etc/main.conf")
    saved = machine.part("etc/main.conf")
    machine.write("etc/main.conf", "include staff.conf;")
    assert ACCESS_RULE in undo_risks(machine.part("etc/main.conf"), saved)


def test_a_file_that_changed_before_a_crash_may_be_the_services_data(machine: Machine) -> None:
    machine.write("app/stock.toml", "pens = 4")
    machine.unit("ExecStart=/bin/shop ROOT/app/stock.toml")
    machine.start("app")
    saved = machine.part("app/stock.toml")
    machine.write("app/stock.toml", "pens = 3")
    machine.stop()
    assert undo_risks(machine.part("app/stock.toml"), saved) == (SERVICE_DATA,)


def test_a_removed_module_is_a_change_that_the_running_script_has_not_loaded(machine):
    machine.write("app/main.py", "import markup")
    module = machine.write("app/lib/markup.py", "one")
    machine.unit("ExecStart=/usr/bin/python3 ROOT/app/main.py")
    machine.start("/")
    machine.read()
    time.sleep(0.05)  # Start times and file times have steps of 10 ms.
    module.unlink()
    machine.skipped_ms = 61_000
    assert not machine.read()["code in app"].is_loaded
