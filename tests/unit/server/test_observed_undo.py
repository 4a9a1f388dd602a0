"""The real observers, recorder and undo together, on two programs under a real supervisord."""

import asyncio
import json
import os
import signal
import subprocess
import sys
import tempfile
from contextlib import AsyncExitStack, closing
from itertools import count
from pathlib import Path

import pytest

from engine.core.clock import SystemClock
from engine.core.interfaces import ActionKey
from engine.core.redaction import redact_configuration
from engine.core.types import ChangeInitiator, Digest, OutcomeKind, RevertChange, ServiceName
from engine.integrations.supervisord.binding import Supervisord
from engine.observe.changes.runner import ChangeRecorder
from engine.observe.changes.settings import ChangesConfig
from engine.observe.changes.store.stored_tracker import StoredTracker
from engine.observe.checks.collector import ServiceTarget
from engine.remediation.actions.revert_change import RevertChangeHandler
from engine.remediation.actuator.guarded_executor import GuardedExecutor
from engine.remediation.resources.executor_store import ExecutorStore
from engine.remediation.resources.reader import ServiceStateReader
from engine.server.changes.host_observers import host_observers
from tests.programs import installed
from tests.unit.remediation.actions.test_revert_change import interrupt
from tests.until import until

pytestmark = pytest.mark.skipif(sys.platform != "linux", reason="The observer reads /proc.")

WEB, WORKER = SERVICES = ServiceName("web"), ServiceName("worker")
PROGRAM = """[program:NAME]
command = /bin/sh ROOT/run.sh NAME --config ROOT/etc/main.conf
directory = ROOT/app/current
environment = MODE=NAME-one
startsecs = 0

"""
FILES = {
    "supervisord.conf": """[supervisord]
nodaemon = true
logfile = ROOT/supervisord.log
pidfile = ROOT/supervisord.pid
childlogdir = ROOT
[unix_http_server]
file = ROOT/s.sock
[rpcinterface:supervisor]
supervisor.rpcinterface_factory = supervisor.rpcinterface:make_main_rpcinterface
[include]
files = ROOT/etc/programs.ini
""",
    "run.sh": "echo $MODE > ROOT/$1.mode; echo $$ > ROOT/$1.pid; exec ROOT/app/shop 600\n",
    "etc/programs.ini": "".join(PROGRAM.replace("NAME", it) for it in SERVICES),
    "etc/main.conf": "include ROOT/etc/enabled/*.conf;\ninclude ROOT/etc/local.conf;\n",
    "etc/enabled/plain.conf": "plain\n",
    "etc/available/a.conf": "a\n",
    "etc/available/b.conf": "b\n",
    "app/shared/.env": "WORKERS=2\n",
    "app/releases/1/config.toml": "size = 1\n",
    "app/releases/2/config.toml": "size = 2\n",
    "app/releases/2/config.yml": "only: here\n",
}
LINKS = {
    "app/current": "releases/1",
    "app/releases/1/.env": "../../shared/.env",
    "app/releases/2/.env": "../../shared/.env",
    "etc/enabled/site.conf": "../available/a.conf",
}


class Machine:
    """The files of two programs that share them, and an actuator that can be restarted."""

    def __init__(self, root: Path) -> None:
        self.root, self._numbers, self._running = root, count(1), AsyncExitStack()
        self._bindings = {it: Supervisord(str(root / "s.sock"), it) for it in SERVICES}

    def write(self, name, text):
        (self.root / name).parent.mkdir(parents=True, exist_ok=True)
        (self.root / name).write_bytes(text.replace("ROOT", str(self.root)).encode("latin-1"))

    def edit(self, name, old, new):
        self.write(name, (self.root / name).read_text("latin-1").replace(old, new))

    def remove(self, name):
        (self.root / name).unlink(missing_ok=True)

    def link(self, name, target):
        self.remove(name)
        (self.root / name).symlink_to(target)

    def files(self):
        paths = (it for top in ("etc", "app") for it in (self.root / top).rglob("*"))
        return {
            str(it.relative_to(self.root)): it.readlink() if it.is_symlink() else it.read_bytes()
            for it in paths
            if it.is_symlink() or it.is_file()
        }

    def targets(self):
        files = {it: self.root / f"{it}.pid" for it in SERVICES}
        return tuple(
            ServiceTarget(name=name, pids=tuple(map(int, it.read_text().split())))
            for name, it in files.items()
            if it.exists()
        )

    async def start_actuator(self):
        config, clock = ChangesConfig(), SystemClock()
        stored = StoredTracker(self.root / "saved", config, redact_configuration)
        self._running.enter_context(closing(stored))
        observers = list(host_observers(config, self._bindings, self.root / "saved"))[:1]
        self.recorder = ChangeRecorder(stored, observers, self.targets, clock, redact_configuration)
        store = self._running.enter_context(closing(ExecutorStore(self.root / "store.sqlite")))
        reader = ServiceStateReader(self._bindings, store, clock)
        handler = RevertChangeHandler(self.recorder, self._bindings, reader, self.root / "replaced")
        handler.settle_s = 10
        self._executor = GuardedExecutor({RevertChange: handler}, reader, store)
        task = asyncio.create_task(self.recorder.run())
        self._running.push_async_callback(asyncio.wait, [task])
        self._running.callback(task.cancel)

    async def stop_actuator(self):
        await self._running.aclose()

    async def states(self):
        await asyncio.sleep(0.06)  # File times have steps of up to 10 ms.
        return {it: await self.recorder.current(it) for it in SERVICES}

    async def perform(self, action):
        return await self._executor.perform(ActionKey(bytes(32), 0), action)

    async def undo(self, expected, restored):
        """Undo the change for each service that it affected, as the steps of one plan do."""
        reports = []
        for it in SERVICES:
            if expected[it] != restored[it]:
                action = RevertChange(it, Digest(bytes(32)), expected[it], restored[it])
                key = ActionKey(bytes([next(self._numbers)]) * 32, 0)
                reports.append(await self._executor.perform(key, action))
        return reports


def install_program(machine, release):
    """Replace the executable as a deployment script does. Bytes at its end make it differ."""
    new = machine.root / "app/shop.new"
    new.write_bytes(Path(installed("sleep")).read_bytes() + release)
    new.chmod(0o755)
    new.rename(machine.root / "app/shop")


@pytest.fixture
async def machine(tmp_path_factory):
    it = Machine(tmp_path_factory.mktemp("undo"))
    for name, text in FILES.items():
        it.write(name, text)
    install_program(it, b"first")
    for name, target in LINKS.items():
        it.link(name, target)
    argv = ("-W", "ignore", "-m", "supervisor.supervisord", "-c", f"{it.root}/supervisord.conf")
    process = await asyncio.create_subprocess_exec(sys.executable, *argv, stdout=subprocess.DEVNULL)
    try:
        while sum(bool(target.pids) for target in it.targets()) < 2:  # noqa: ASYNC110
            await asyncio.sleep(0.02)
        await it.start_actuator()
        yield it
    finally:
        await it.stop_actuator()
        process.terminate()
        await process.wait()


def replace_link_by_file(machine):
    """Edit a symlink as ``sed -i`` does."""
    machine.remove("etc/enabled/site.conf")
    machine.write("etc/enabled/site.conf", "edited\n")


CHANGES = {
    "release link": lambda it: it.link("app/current", "releases/2"),
    "small executable": lambda it: install_program(it, b"second"),
    "large executable": lambda it: install_program(it, bytes(3 << 20)),
    "variables file": lambda it: it.write("app/shared/.env", "WORKERS=0\n"),
    "program section": lambda it: it.edit("etc/programs.ini", "web-one", "web-two"),
    "edited file": lambda it: it.write("etc/enabled/plain.conf", "bad\n"),
    "new included file": lambda it: it.write("etc/enabled/new.conf", "bad\n"),
    "named file that was missing": lambda it: it.write("etc/local.conf", "bad\n"),
    "deleted file": lambda it: it.remove("etc/enabled/plain.conf"),
    "deleted file of a release": lambda it: it.remove("app/current/config.toml"),
    "new symlink": lambda it: it.link("etc/enabled/b.conf", "../available/b.conf"),
    "removed symlink": lambda it: it.remove("etc/enabled/site.conf"),
    "repointed symlink": lambda it: it.link("etc/enabled/site.conf", "../available/b.conf"),
    "symlink replaced by a file": replace_link_by_file,
    "file replaced by a symlink": lambda it: it.link(
        "etc/enabled/plain.conf", "../available/b.conf"
    ),
}
AFTER_RESTART = (
    "release link",
    "large executable",
    "new included file",
    "removed symlink",
    "program section",
)


async def assert_undone(machine, healthy, files):
    broken = await machine.states()
    assert broken != healthy
    seen = {it.id for it in machine.recorder.report.changes}

    reports = await machine.undo(broken, healthy)

    assert {(it.outcome, it.reason) for it in reports} == {(OutcomeKind.DONE, "")}
    assert machine.files() == files
    assert await machine.states() == healthy
    records = [it.record for it in machine.recorder.report.changes if it.id not in seen]
    assert {(it.service, it.by) for it in records if it.old != it.new} == {
        (it, ChangeInitiator.SWARM) for it in SERVICES if broken[it] != healthy[it]
    }


@pytest.mark.parametrize("name", CHANGES)
async def test_an_undo_restores_exactly_the_earlier_files_for_both_services(machine, name):
    healthy, files = await machine.states(), machine.files()
    CHANGES[name](machine)
    await assert_undone(machine, healthy, files)


async def test_a_program_is_still_read_while_its_start_script_has_not_run_it(machine):
    await machine.states()
    machine.write("run.sh", "echo $$ > ROOT/$1.pid; read line\n")
    (pid,) = machine.targets()[0].pids
    os.kill(pid, signal.SIGKILL)
    await until(lambda: machine.targets()[0].pids not in ((), (pid,)))
    before = await machine.states()

    install_program(machine, b"second")

    assert (await machine.states())[WEB] != before[WEB]


@pytest.mark.parametrize("name", AFTER_RESTART)
async def test_a_change_that_was_made_while_the_actuator_was_down_is_undone(machine, name):
    healthy, files = await machine.states(), machine.files()
    await machine.stop_actuator()
    CHANGES[name](machine)
    await machine.start_actuator()
    await machine.states()
    await machine.stop_actuator()
    await machine.start_actuator()
    await assert_undone(machine, healthy, files)


async def test_a_site_that_is_enabled_again_is_disabled_by_the_undo(machine):
    await machine.states()
    machine.remove("etc/enabled/site.conf")
    healthy, files = await machine.states(), machine.files()
    machine.link("etc/enabled/site.conf", "../available/a.conf")
    await assert_undone(machine, healthy, files)


async def test_the_undo_of_a_section_keeps_a_later_edit_of_another_program(machine):
    healthy = await machine.states()
    machine.edit("etc/programs.ini", "web-one", "web-two")
    broken = await machine.states()
    machine.edit("etc/programs.ini", "worker-one", "worker-two")

    (report,) = await machine.undo(broken, healthy)

    assert report.outcome is OutcomeKind.DONE, report.reason
    text = (machine.root / "etc/programs.ini").read_text()
    assert ("web-one" in text, "worker-two" in text) == (True, True)
    assert (machine.root / "worker.mode").read_text() == "worker-one\n"


@pytest.mark.parametrize("deployment", [("checkout", "feature"), ("merge", "feature")])
async def test_the_undo_of_a_checkout_leaves_every_branch_as_it_was(machine, deployment):
    def git(*arguments):
        argv = ["git", "-c", "user.name=a", "-c", "user.email=a@example.test", *arguments]
        return subprocess.check_output(argv, cwd=machine.root / "repo", text=True)

    machine.write("repo/main.py", "1")
    git("init", "-q", "-b", "main")
    git("add", ".")
    git("commit", "-qm", "one")
    git("checkout", "-qb", "feature")
    machine.write("repo/main.py", "2")
    git("commit", "-qam", "two")
    git("checkout", "-q", "main")
    machine.edit("etc/programs.ini", "app/current", "repo")
    healthy, branches = await machine.states(), git("branch", "-v")
    git(*deployment)

    await assert_undone(machine, healthy, machine.files())

    assert git("branch", "-v") == branches


async def test_a_section_keeps_the_bytes_of_its_encoding(machine):
    machine.edit("etc/programs.ini", "startsecs", "; r\xf4le\r\nstartsecs")
    saved = machine.recorder.parts(WEB, (await machine.states())[WEB])
    assert any(b"; r\xf4le\r\n" in it.content for it in saved)


async def test_a_file_that_can_no_longer_be_copied_is_not_overwritten(machine):
    healthy = await machine.states()
    machine.write("etc/enabled/plain.conf", "x" * (2 << 20))
    files = machine.files()

    reports = await machine.undo(await machine.states(), healthy)

    assert {it.outcome for it in reports} <= {OutcomeKind.NOT_DONE}
    assert machine.files() == files
    assert all(healthy[it.service] not in it.restorable for it in machine.recorder.report.states)


UNPRIVILEGED = """
import json, os, sys, time
from pathlib import Path
from engine.observe.changes.host.launch import HostService
from engine.observe.changes.read.host.observer import HostObserver
from engine.observe.changes.tracker import ChangeTracker
from engine.observe.checks.collector import CheckContext, ServiceTarget

observer = HostObserver({"shop": HostService(files=(f"{sys.argv[1]}/*.conf",))})
tracker = ChangeTracker(b"key", str)
for text in ("one", "two"):
    Path(sys.argv[1], "shown.conf").write_text(text)
    os.setresuid(65534, 65534, 0)
    context = CheckContext(now_ms=int(time.time() * 1000), services=(ServiceTarget(name="shop"),))
    reading = observer.read(context, tracker.known())
    os.setresuid(0, 0, 0)
    tracker.update({"files": reading}, context.now_ms)
offers = [it.is_restorable for it in tracker.output.changes]
states = len(tracker.state_of("shop", ()).restorable)
print(json.dumps([offers, states, *reading.unreadable, *tracker.gaps()]))
"""


@pytest.mark.skipif(os.geteuid() != 0, reason="needs root to switch to another user")
def test_an_unprivileged_actuator_offers_no_undo_and_explains_why():
    with tempfile.TemporaryDirectory() as name:
        Path(name).chmod(0o755)
        Path(name, "shown.conf").touch()
        Path(name, "shown.conf").chmod(0o644)
        Path(name, "private.conf").touch(0o600)
        output = subprocess.check_output([sys.executable, "-c", UNPRIVILEGED, name], text=True)

    assert json.loads(output) == [
        [False],
        1,
        f"Changes to {name}/private.conf of shop are not seen without read access.",
        f"Changes to {name}/shown.conf of shop are recorded, but cannot be undone without write access.",
    ]


async def test_a_program_added_to_a_file_is_no_part_of_the_program_that_was_alone_there(machine):
    machine.write("etc/programs.ini", PROGRAM.replace("NAME", WEB))
    await machine.states()
    machine.write("etc/programs.ini", FILES["etc/programs.ini"])
    shared = await machine.states()

    machine.edit("etc/programs.ini", "worker-one", "worker-two")

    edited = await machine.states()
    assert [edited[it] == shared[it] for it in SERVICES] == [True, False]


async def test_a_restarted_actuator_finishes_an_interrupted_undo(machine, monkeypatch):
    healthy, files, before = await machine.states(), machine.files(), machine.targets()[0]
    machine.link("app/current", "releases/2")
    machine.write("etc/enabled/plain.conf", "broken\n")
    action = RevertChange(WEB, Digest(bytes(32)), (await machine.states())[WEB], healthy[WEB])
    await interrupt(machine, monkeypatch, action)
    await machine.stop_actuator()
    await machine.start_actuator()
    await machine.states()

    report = await machine.perform(action)

    assert (report.outcome, machine.files()) == (OutcomeKind.DONE, files), report.reason
    assert report.process_instance.pid not in before.pids
    records = machine.recorder.stored.tracker.histories[WEB].records
    assert {it.by for it in records if it.old not in (healthy[WEB], it.new)} == {
        ChangeInitiator.SWARM
    }
