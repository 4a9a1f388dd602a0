"""The undo of a change, on real files, links and checkouts of a program under a real supervisord."""

import asyncio
import hashlib
import shutil
import subprocess
import sys
from contextlib import asynccontextmanager, closing, suppress

import pytest
from msgspec.structs import replace

from engine.core.clock import SystemClock
from engine.core.interfaces import ActionKey
from engine.core.types import ChangeKind, Digest, OutcomeKind, RevertChange, ServiceName
from engine.integrations.supervisord.binding import Supervisord
from engine.observe.changes.observer import Part
from engine.observe.changes.read.files import FileReader
from engine.observe.changes.read.host.processes import only_serves_files, read_process
from engine.observe.host.processes import process_tree
from engine.remediation.actions import revert_change
from engine.remediation.actions.revert_change import RevertChangeHandler
from engine.remediation.actuator.guarded_executor import GuardedExecutor
from engine.remediation.resources.executor_store import ExecutorStore
from engine.remediation.resources.reader import ServiceStateReader
from engine.remediation.restore import journal
from engine.server.actuator.executors import RoutingExecutor
from engine.server.nodes.partitioned import SerializedExecutor
from tests.programs import installed
from tests.unit.checks.datastores.servers import until
from tests.unit.remediation.restore.trees import commit

APP = ServiceName("app")
MAIN = """
[supervisord]
nodaemon = true
logfile = {0}/supervisord.log
pidfile = {0}/supervisord.pid
childlogdir = {0}
[unix_http_server]
file = {0}/s.sock
[rpcinterface:supervisor]
supervisor.rpcinterface_factory = supervisor.rpcinterface:make_main_rpcinterface
[include]
files = {0}/app.ini
"""
PROGRAM = """[program:app]
command = /bin/sh -c "echo $MODE $(cat {0}/app.conf) $(readlink {0}/current) >> {0}/starts; exec sleep 600"
environment = MODE={1}
startsecs = 0
"""


class Site:
    """A program's files, and their saved states."""

    def __init__(self, directory):
        self.directory, self.conf, self.migrated = directory, directory / "app.conf", False
        self._states, self.executor = {}, None

    def _read(self):
        check = ("grep", "-qv", "syntax-error", str(self.conf))
        with suppress(FileNotFoundError):
            yield FileReader().part(APP, ChangeKind.CONFIG, str(self.conf), validate=check)
        yield FileReader().part(APP, ChangeKind.UNIT, str(self.directory / "app.ini"))
        for path in self.directory.glob("*.extra"):
            part = FileReader().part(APP, ChangeKind.CONFIG, str(path))
            yield replace(part, restore={**part.restore, "created": str(path)})
        target = str((self.directory / "current").readlink())
        yield release(target, link=str(self.directory / "current"), target=target)
        if (self.directory / "repo").exists():
            commit = self.git("rev-parse", "HEAD")
            yield release(commit, checkout=str(self.directory / "repo"), commit=commit)

    async def current(self, service):
        parts = tuple(self._read())
        state = Digest(
            hashlib.sha256(repr([(it.content, it.restore) for it in parts]).encode()).digest()
        )
        self._states[state] = parts
        return state

    def parts(self, service, state):
        return self._states.get(state)

    def has_migration(self, service, first, second):
        return self.migrated

    def permission_changes(self, change):
        return ()

    @asynccontextmanager
    async def reverting(self, service):
        yield

    def git(self, *arguments):
        argv = ["git", "-c", "user.name=a", "-c", "user.email=a@example.test", *arguments]
        return subprocess.check_output(argv, cwd=self.directory / "repo", text=True).strip()

    def deploy(self, name):
        (self.directory / name).mkdir()
        (self.directory / "current").unlink(missing_ok=True)
        (self.directory / "current").symlink_to(name)

    async def undo_to(self, state, **fields):
        return RevertChange(APP, Digest(bytes(32)), await self.current(APP), state, **fields)

    async def perform(self, action, number=1):
        return await self.executor.perform(ActionKey(bytes([number]) * 32, 0), action)

    async def starts(self, count):
        path = self.directory / "starts"
        while not path.exists() or len(path.read_text().splitlines()) < count:  # noqa: ASYNC110
            await asyncio.sleep(0.02)
        return path.read_text().splitlines()


def release(content, **restore):
    name = next(iter(restore.values()))
    return Part(
        service=APP, kind=ChangeKind.RELEASE, name=name, content=content.encode(), restore=restore
    )


@pytest.fixture
async def site(tmp_path_factory, request):
    directory = tmp_path_factory.mktemp("undo")
    found = Site(directory)
    found.deploy("r1")
    found.conf.write_text("good\n")
    (directory / "app.ini").write_text(getattr(request, "param", PROGRAM).format(directory, "one"))
    (directory / "main.ini").write_text(MAIN.format(directory))
    process = await asyncio.create_subprocess_exec(
        *(
            sys.executable,
            "-W",
            "ignore",
            "-m",
            "supervisor.supervisord",
            "-c",
            f"{directory}/main.ini",
        ),
        stdout=subprocess.DEVNULL,
    )
    try:
        await found.starts(1)
        bindings = {APP: Supervisord(str(directory / "s.sock"), APP)}
        with closing(ExecutorStore(directory / "store.sqlite")) as store:
            reader = found.reader = ServiceStateReader(bindings, store, SystemClock())
            handler = RevertChangeHandler(found, bindings, reader, directory / "replaced")
            found.executor = GuardedExecutor({RevertChange: handler}, reader, store)
            yield found
    finally:
        process.terminate()
        await process.wait()


async def test_a_release_and_its_files_are_restored_with_one_restart(site):
    site.conf.chmod(0o640)
    healthy = await site.current(APP)
    site.deploy("r2")
    site.conf.write_text("bad\n")
    (site.directory / "new.extra").write_text("added\n")
    action = await site.undo_to(healthy)

    report = await site.perform(action)

    assert report.outcome is OutcomeKind.DONE, report.reason
    assert await site.perform(action) == report
    assert await site.starts(2) == ["one good r1", "one good r1"]
    assert site.conf.stat().st_mode & 0o777 == 0o640
    assert not (site.directory / "new.extra").exists()
    kept = {it.name: it.read_text() for it in (site.directory / "replaced").rglob("*.*")}
    assert kept == {"app.conf": "bad\n", "new.extra": "added\n"}
    assert (site.directory / "replaced").stat().st_mode & 0o077 == 0

    again = replace(action, expected=action.restored, restored=action.expected)
    assert (await site.perform(again, 2)).outcome is OutcomeKind.DONE
    assert (await site.starts(3))[-1] == "one bad r2"
    assert (site.directory / "new.extra").read_text() == "added\n"


async def test_a_restored_program_definition_is_loaded(site):
    (site.directory / "app.ini").write_text(PROGRAM.format(site.directory, "two"))
    other = await site.current(APP)
    (site.directory / "app.ini").write_text(PROGRAM.format(site.directory, "one"))

    report = await site.perform(await site.undo_to(other))

    assert report.outcome is OutcomeKind.DONE, report.reason
    assert (await site.starts(2))[-1] == "two good r1"


async def test_a_deleted_file_is_restored(site):
    healthy = await site.current(APP)
    site.conf.unlink()

    assert (await site.perform(await site.undo_to(healthy))).outcome is OutcomeKind.DONE
    assert site.conf.read_text() == "good\n"


async def test_changed_permissions_are_widened_only_with_approval(site):
    site.conf.chmod(0o644)
    healthy = await site.current(APP)
    site.conf.chmod(0o600)

    assert "removes a protection" in (await site.perform(await site.undo_to(healthy))).reason
    approved = await site.undo_to(healthy, risks=("weaker-protection",))
    assert (await site.perform(approved, 2)).outcome is OutcomeKind.DONE
    assert site.conf.stat().st_mode & 0o777 == 0o644


@pytest.mark.parametrize(("good", "bad"), [(0o600, 0o200), (0o755, 0o644), (0o600, 0o666)])
async def test_any_mode_is_restored_only_with_approval(site, good, bad):
    site.conf.chmod(good)
    healthy = await site.current(APP)
    site.conf.chmod(bad)

    assert "approval is required" in (await site.perform(await site.undo_to(healthy))).reason
    approved = await site.undo_to(healthy, risks=("file-permissions",))
    assert (await site.perform(approved, 2)).outcome is OutcomeKind.DONE
    assert site.conf.stat().st_mode & 0o777 == good


async def test_a_newer_edit_by_a_person_is_not_overwritten(site):
    healthy = await site.current(APP)
    site.deploy("r2")
    site.conf.write_text("bad\n")
    action = await site.undo_to(healthy)
    site.conf.write_text("my own fix\n")

    report = await site.perform(action)

    assert (report.outcome, "somebody changed" in report.reason) == (OutcomeKind.NOT_DONE, True)
    assert site.conf.read_text() == "my own fix\n"
    assert str((site.directory / "current").readlink()) == "r2"


async def test_nothing_stays_changed_if_the_saved_file_fails_validation(site):
    site.conf.write_text("syntax-error\n")
    invalid = await site.current(APP)
    site.deploy("r2")
    site.conf.write_text("bad\n")
    action = await site.undo_to(invalid)

    report = await site.perform(action)

    assert (report.outcome, "rejects the saved" in report.reason) == (OutcomeKind.NOT_DONE, True)
    assert await site.current(APP) == action.expected
    assert len(await site.starts(1)) == 1


async def test_a_release_with_a_migration_is_undone_only_by_a_plan_that_declares_it(site):
    healthy = await site.current(APP)
    site.deploy("r2")
    site.migrated = True

    unattended = await site.perform(await site.undo_to(healthy))
    approved = await site.perform(await site.undo_to(healthy, has_migration=True), 2)

    assert (unattended.outcome, approved.outcome) == (OutcomeKind.NOT_DONE, OutcomeKind.DONE)


async def test_a_service_still_loads_the_release_that_an_earlier_step_has_restored(site):
    healthy = await site.current(APP)
    await site.starts(1)
    site.deploy("r2")
    undo = await site.undo_to(healthy)
    await site.perform(undo)
    await site.starts(2)
    site.migrated = True

    assert (await site.perform(undo, 2)).outcome is OutcomeKind.DONE
    assert (await site.starts(3))[-1].endswith(" r1")


async def test_a_release_that_a_person_has_restored_is_still_checked_for_a_migration(site):
    healthy = await site.current(APP)
    site.deploy("r2")
    undo = await site.undo_to(healthy)
    (site.directory / "current").unlink()
    (site.directory / "current").symlink_to("r1")
    site.migrated = True

    report = await site.perform(undo)

    assert (report.outcome, "schema changed" in report.reason) == (OutcomeKind.NOT_DONE, True)


async def test_a_rotated_secret_is_restored_only_by_a_plan_that_declares_it(site):
    site.conf.write_text("good\npassword = leaked\n")
    earlier = await site.current(APP)
    site.conf.write_text("good\npassword = rotated\n")

    unattended = await site.perform(await site.undo_to(earlier))
    assert (unattended.outcome, "rotated" in site.conf.read_text()) == (OutcomeKind.NOT_DONE, True)
    approved = await site.perform(await site.undo_to(earlier, restores_secret=True), 2)
    assert approved.outcome is OutcomeKind.DONE


async def test_a_release_whose_directory_is_gone_is_not_restored(site):
    healthy = await site.current(APP)
    site.deploy("r2")
    (site.directory / "r1").rmdir()

    report = await site.perform(await site.undo_to(healthy))

    assert (report.outcome, "no longer exists" in report.reason) == (OutcomeKind.NOT_DONE, True)


@pytest.mark.parametrize(("edited", "outcome"), [("notes", "done"), ("code", "not-done")])
async def test_a_checkout_is_reset_without_losing_uncommitted_edits(site, edited, outcome):
    repo = site.directory / "repo"
    repo.mkdir()
    site.git("init", "-q")
    states = []
    for version in ("1", "2"):
        (repo / "notes").write_text("notes")
        (repo / "code").write_text(version)
        site.git("add", ".")
        site.git("commit", "-qm", version)
        states.append(await site.current(APP))
    (repo / edited).write_text("work in progress")

    report = await site.perform(await site.undo_to(states[0]))

    assert report.outcome is OutcomeKind(outcome), report.reason
    assert (repo / edited).read_text() == "work in progress"
    assert await site.current(APP) == states[0 if outcome == "done" else 1]


LOOP = PROGRAM.replace("exec sleep 600", "while sleep 600; do :; done") + "stopasgroup = true\n"


@pytest.mark.parametrize(
    ("site", "is_restarted"),
    [
        (LOOP, False),
        (LOOP.replace("sleep 600", "tail -f /dev/null"), True),
        (LOOP.replace("while sleep", ". /dev/null; while sleep"), True),
    ],
    indirect=["site"],
    ids=["sleeping", "working", "with a sourced file"],
)
async def test_the_undo_of_a_checkout_restarts_a_loop_only_while_it_works(site, is_restarted):
    (site.directory / "repo").mkdir()
    site.git("init", "-q")
    states = []
    for version in ("1", "2"):
        (site.directory / "repo/code").write_text(version)
        site.git("add", ".")
        site.git("commit", "-qm", version)
        states.append(await site.current(APP))
    before = await site.reader.poll(APP)
    await asyncio.to_thread(until, lambda: list(process_tree(before.process))[1:])

    report = await site.perform(await site.undo_to(states[0]))

    assert report.outcome is OutcomeKind.DONE, report.reason
    assert await site.current(APP) == states[0]
    assert ((await site.reader.poll(APP)).process != before.process) is is_restarted


@pytest.mark.parametrize(("name", "expected"), [("nginx", True), ("apache2", False)])
def test_only_a_server_that_runs_no_code_serves_a_checkout_without_a_restart(
    tmp_path, name, expected
):
    program = shutil.copy(installed("sleep"), tmp_path / name)
    with subprocess.Popen([program, "600"]) as process:
        try:
            until(lambda: read_process(process.pid))
            assert only_serves_files(process.pid) is expected
        finally:
            process.kill()


class Killed(BaseException):
    """Ends an undo without any of its error handling, as the end of its process does."""


async def interrupt(site, monkeypatch, action):
    """Run an undo until its first path is restored."""
    apply = journal.apply_path_step

    def apply_and_end(step):
        apply(step)
        raise Killed

    with monkeypatch.context() as patch:
        patch.setattr(journal, "apply_path_step", apply_and_end)
        with pytest.raises(Killed):
            await site.perform(action)


async def test_an_interrupted_undo_is_finished_with_its_restart(site, monkeypatch):
    healthy = await site.current(APP)
    site.deploy("r2")
    site.conf.write_text("bad\n")
    await interrupt(site, monkeypatch, action := await site.undo_to(healthy))
    assert await site.current(APP) not in (action.expected, healthy)

    report = await site.perform(action)

    assert report.outcome is OutcomeKind.DONE, report.reason
    assert await site.starts(2) == ["one good r1", "one good r1"]


@pytest.mark.parametrize("reason", ["frozen", "over an hour ago"])
async def test_an_undo_is_not_resumed_after_people_have_taken_over(site, monkeypatch, reason):
    healthy = await site.current(APP)
    site.deploy("r2")
    site.conf.write_text("bad\n")
    await interrupt(site, monkeypatch, action := await site.undo_to(healthy))
    before = await site.current(APP)
    if reason == "frozen":
        on_node = SerializedExecutor(RoutingExecutor({}, guarded=site.executor))
        on_node.set_freeze_check(lambda: True)
    else:
        stored = journal.read_journal(next((site.directory / "replaced").iterdir()))
        assert stored is not None
        replace(stored, started_ms=0).enter(stored.phase)

    report = await site.perform(action)

    assert (report.outcome, await site.current(APP)) == (OutcomeKind.UNKNOWN, before)
    assert reason in report.reason
    assert report.reason.endswith("partly restored")


async def test_a_reversal_restarts_a_service_that_loaded_half_of_the_undo(site, monkeypatch):
    site.conf.write_text("syntax-error\n")
    invalid = await site.current(APP)
    site.deploy("r2")
    site.conf.write_text("bad\n")
    await interrupt(site, monkeypatch, action := await site.undo_to(invalid))
    control = (
        sys.executable,
        "-m",
        "supervisor.supervisorctl",
        f"-sunix://{site.directory}/s.sock",
    )
    await asyncio.to_thread(subprocess.run, [*control, "restart", APP], check=True)
    await site.starts(2)

    report = await site.perform(action)

    assert (report.outcome, "rejects the saved" in report.reason) == (OutcomeKind.NOT_DONE, True)
    assert (await site.starts(3))[1:] == ["one syntax-error r2", "one bad r2"]


@pytest.mark.parametrize("is_deployed_since", [False, True])
async def test_an_interrupted_reset_is_finished_unless_a_newer_commit_came(
    site, monkeypatch, is_deployed_since
):
    (repo := site.directory / "repo").mkdir()
    commit(repo, "echo 1 | tee a b")
    healthy = await site.current(APP)
    commit(repo, "echo 2 | tee a b")
    await interrupt(site, monkeypatch, action := await site.undo_to(healthy))
    if is_deployed_since:
        commit(repo)
    (repo / ".git/index.lock").touch()

    report = await site.perform(action)

    assert report.outcome is (OutcomeKind.UNKNOWN if is_deployed_since else OutcomeKind.DONE)
    assert ("another commit" in report.reason) == is_deployed_since
    assert site.git("status", "--porcelain") == ""


async def test_a_stop_during_an_undo_ends_it(site, monkeypatch):
    healthy = await site.current(APP)
    site.conf.write_text("bad\n")
    control = (sys.executable, "-W", "ignore", "-m", "supervisor.supervisorctl")
    stop = (*control, "-s", f"unix://{site.directory}/s.sock", "stop", APP)
    monkeypatch.setattr(revert_change, "validate", lambda *_: subprocess.run(stop, check=True))

    report = await site.perform(await site.undo_to(healthy))

    assert (report.outcome, "somebody has stopped" in report.reason) == (OutcomeKind.NOT_DONE, True)
    assert not (await site.reader.poll(APP)).alive
