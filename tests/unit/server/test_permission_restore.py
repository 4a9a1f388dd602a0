"""The observer and the restore of permissions, on the real socket and log file of a process."""

import asyncio
import os
import socket
import stat
import subprocess
import sys
from contextlib import closing
from itertools import count

import pytest
from msgspec.structs import replace

from engine.consensus.cluster.action_catalogue import undo_of
from engine.core.clock import SystemClock
from engine.core.interfaces import ActionKey
from engine.core.redaction import redact_configuration
from engine.core.types import ChangeInitiator, OutcomeKind, RevertChange, ServiceName
from engine.observe.changes.machine.permissions import access_digest
from engine.observe.changes.machine.subjects import HOST
from engine.observe.changes.read.machine import permissions
from engine.observe.changes.read.machine.permissions import PermissionObserver
from engine.observe.changes.runner import ChangeRecorder
from engine.observe.changes.settings import ChangesConfig
from engine.observe.changes.store.stored_tracker import StoredTracker
from engine.observe.changes.undo_risks import PATH_PERMISSIONS, STORE_SNAPSHOT
from engine.observe.checks.collector import ServiceTarget
from engine.observe.host.users import NOBODY, User
from engine.remediation.actions.revert_change import RevertChangeHandler
from engine.remediation.actuator.guarded_executor import GuardedExecutor
from engine.remediation.resources.executor_store import ExecutorStore
from engine.remediation.resources.reader import ServiceStateReader

pytestmark = pytest.mark.skipif(sys.platform != "linux", reason="The observer reads /proc.")
OTHER_USER = User(os.geteuid() + 1, os.getegid() + 1)


def bound_socket(path):
    (listener := socket.socket(socket.AF_UNIX)).bind(str(path))
    path.chmod(0o666)
    return listener


class Machine:
    """An application with a socket and a log, behind a proxy. Both count as another user."""

    def __init__(self, root, recorder, executor):
        self.run, self.log = root / "run", root / "log" / "app.log"
        self.recorder, self._executor, self._numbers = recorder, executor, count(1)

    async def changes(self):
        for _ in range(2):  # A new inode counts at its second reading.
            await self.recorder.current(HOST)
        return self.recorder.report.changes

    async def plan(self):
        change = (await self.changes())[-1]
        path, current = change.name, change.permissions.after.access
        states = (current, current.with_permissions_of(change.permissions.before))
        digests = (access_digest(path, it) for it in states)
        return RevertChange(ServiceName("app"), change.id, *digests, risks=(PATH_PERMISSIONS,))

    async def perform(self, action):
        return await self._executor.perform(ActionKey(bytes([next(self._numbers)]) * 32, 0), action)


@pytest.fixture
def snapshots():
    return []


@pytest.fixture
async def machine(tmp_path_factory, monkeypatch, snapshots):
    root, clock = tmp_path_factory.mktemp("paths").resolve(), SystemClock()
    monkeypatch.setattr(permissions, "service_users", lambda _: {OTHER_USER})
    monkeypatch.setattr(permissions, "SETTLE_MS", 0)
    for name in ("run", "log"):
        (root / name).mkdir()
        (root / name).chmod(0o755)
    with bound_socket(root / "run/s") as listener, (root / "log/app.log").open("w") as log:
        (root / "log/app.log").chmod(0o666)
        process = await asyncio.create_subprocess_exec(
            *("sleep", "600"), stdin=listener, stdout=log, stderr=subprocess.DEVNULL, cwd="/"
        )
    targets = (
        ServiceTarget(name="app", pids=(process.pid,)),
        ServiceTarget(name="proxy", pids=(process.pid,), calls=("app",)),
    )
    with (
        closing(StoredTracker(root / "saved", ChangesConfig(), redact_configuration)) as stored,
        closing(ExecutorStore(root / "store.sqlite")) as store,
    ):
        observers = [PermissionObserver()]
        recorder = ChangeRecorder(stored, observers, lambda: targets, clock, redact_configuration)
        reader = ServiceStateReader({}, store, clock)
        handler = RevertChangeHandler(
            recorder, {}, reader, root / "replaced", save_snapshot=snapshots.append
        )
        task = asyncio.create_task(recorder.run())
        it = Machine(root, recorder, GuardedExecutor({RevertChange: handler}, reader, store))
        try:
            assert await it.changes() == ()
            yield it
        finally:
            task.cancel()
            await asyncio.wait([task])
            process.kill()
            await process.wait()


def mode_of(path):
    return stat.S_IMODE(path.stat().st_mode)


async def test_the_mode_of_a_sockets_directory_is_restored_and_that_can_be_undone(machine):
    machine.run.chmod(0o700)
    (change,) = await machine.changes()
    assert change.permissions.after.locked_out == ("app", "proxy")
    assert change.undo_command == f"chmod 0755 {machine.run}"

    action = await machine.plan()
    assert (await machine.perform(action)).outcome is OutcomeKind.DONE
    assert (mode_of(machine.run), mode_of(machine.run / "s")) == (0o755, 0o666)
    assert (await machine.changes())[-1].record.by is ChangeInitiator.SWARM

    assert (await machine.perform(*undo_of((action,)))).outcome is OutcomeKind.DONE
    assert mode_of(machine.run) == 0o700


@pytest.mark.parametrize(("step", "expected"), [((), []), ((STORE_SNAPSHOT,), ["app"])])
async def test_a_snapshot_is_started_only_if_the_plan_has_it(machine, snapshots, step, expected):
    machine.run.chmod(0o700)
    action = replace(await machine.plan(), risks=(PATH_PERMISSIONS, *step))
    assert (await machine.perform(action)).outcome is OutcomeKind.DONE
    assert snapshots == expected


@pytest.mark.skipif(os.geteuid() != 0, reason="Only root can give a file away.")
async def test_the_owner_is_restored(machine):
    os.chown(machine.log, 0, 0)
    before = machine.log.stat()
    try:
        os.chown(machine.log, 1, 1)
    except OSError:
        pytest.skip("This user namespace has only one user.")
    assert (await machine.perform(await machine.plan())).outcome is OutcomeKind.DONE
    assert machine.log.stat()[:6] == before[:6]


async def test_a_change_that_takes_no_needed_access_locks_nobody_out(machine):
    machine.run.chmod(0o711)
    (change,) = await machine.changes()
    assert change.permissions.after.locked_out == ()


async def test_a_new_socket_and_a_rotated_log_are_no_changes(machine):
    (machine.run / "s").rename(machine.run / "old")
    assert await machine.changes() == ()
    bound_socket(machine.run / "s").close()
    machine.log.rename(f"{machine.log}.1")
    machine.log.touch()
    machine.log.chmod(0o646)
    assert await machine.changes() == ()


async def test_a_rotation_that_locks_the_service_out_is_a_change(machine):
    machine.log.rename(f"{machine.log}.1")
    machine.log.touch(0o600)
    assert [it.name for it in await machine.changes()] == [str(machine.log)]


@pytest.mark.parametrize(
    "event", ["another mode", "another inode", "link", "hard link", "parent link"]
)
async def test_a_path_that_is_not_as_planned_is_left_alone(machine, event):
    machine.log.chmod(0o600)
    action, moved = await machine.plan(), machine.log.with_name("moved")
    if event == "another mode":
        machine.log.chmod(0o640)
    elif event == "hard link":
        moved.hardlink_to(machine.log)
    elif event == "parent link":
        machine.log.parent.symlink_to(machine.log.parent.rename(machine.run / "moved"))
    else:
        machine.log.rename(moved)
        machine.log.symlink_to(moved) if event == "link" else machine.log.touch(0o600)
    before = mode_of(machine.log)

    assert (await machine.perform(action)).outcome is OutcomeKind.NOT_DONE
    assert mode_of(machine.log) == before


@pytest.mark.parametrize(
    ("text", "outcome", "mode"),
    [("private", OutcomeKind.NOT_DONE, 0o600), ("", OutcomeKind.DONE, 0o666)],
    ids=["with content", "empty"],
)
async def test_a_file_that_a_user_may_have_moved_to_the_path_is_not_opened_up(
    machine, monkeypatch, text, outcome, mode
):
    monkeypatch.setattr("engine.observe.host.users.writer_of", lambda *_: NOBODY)
    (other := machine.log.with_name("other")).touch(0o600)
    other.write_text(text)
    other.rename(machine.log)
    report = await machine.perform(await machine.plan())
    assert (report.outcome, mode_of(machine.log)) == (outcome, mode)


async def test_a_file_never_gets_a_setuid_bit_back(machine):
    machine.log.chmod(0o4755)
    await machine.changes()
    machine.log.chmod(0o600)
    report = await machine.perform(await machine.plan())
    assert (report.outcome, mode_of(machine.log)) == (OutcomeKind.NOT_DONE, 0o600)


async def test_a_plan_without_the_risk_that_demands_approval_is_refused(machine):
    machine.run.chmod(0o700)
    planned = await machine.plan()
    action = RevertChange(planned.service, planned.change, planned.expected, planned.restored)
    assert (await machine.perform(action)).outcome is OutcomeKind.NOT_DONE
