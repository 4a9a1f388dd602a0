"""A package upgrade is recognised by its real lock, and blocks actions."""

import fcntl
from collections.abc import Iterator
from contextlib import closing, contextmanager
from pathlib import Path

import pytest

from engine.core.clock import SystemClock
from engine.core.interfaces import ActionKey
from engine.core.lifecycle import ActionHold
from engine.core.types import OutcomeKind, RestartService, ServiceName
from engine.integrations.command.binding import CommandBinding
from engine.remediation.actuator.local_executor import LocalExecutor
from engine.remediation.resources.executor_store import ExecutorStore
from engine.remediation.resources.package_upgrades import LINGER_MS, MAX_UPGRADE_MS, PackageUpgrades
from engine.remediation.resources.reader import ServiceStateReader


@pytest.fixture
def lock(tmp_path: Path) -> Path:
    path = tmp_path / "lock"
    path.touch()
    return path


@contextmanager
def locked(path: Path, mode: int = fcntl.LOCK_EX) -> Iterator[None]:
    with path.open("r+") as file:
        fcntl.lockf(file, mode)
        yield


def test_an_upgrade_lasts_while_the_lock_is_held_and_a_moment_longer(lock: Path) -> None:
    upgrades = PackageUpgrades([lock.with_name("absent"), lock], [])
    assert not upgrades.in_progress(0)

    with locked(lock):
        assert upgrades.in_progress(1, fresh=True)

    assert upgrades.in_progress(LINGER_MS)
    assert not upgrades.in_progress(2 * LINGER_MS)


def test_a_query_that_only_reads_the_database_is_no_upgrade(lock: Path) -> None:
    with locked(lock, fcntl.LOCK_SH):
        assert not PackageUpgrades([lock], []).in_progress(0)


def test_a_lock_that_is_never_released_stops_counting(lock: Path) -> None:
    upgrades = PackageUpgrades([], [lock])

    assert upgrades.in_progress(0)
    assert not upgrades.in_progress(MAX_UPGRADE_MS)


async def test_the_executor_refuses_when_an_upgrade_began_after_the_plan(lock: Path) -> None:
    restarted = lock.with_name("restarted")
    bindings = {"db": CommandBinding(("/bin/true",), ("/usr/bin/touch", str(restarted)))}
    with closing(ExecutorStore(lock.with_name("memory.sqlite"))) as memory:
        reader = ServiceStateReader(
            bindings, memory, SystemClock(), upgrades=PackageUpgrades([lock], [])
        )
        status = await reader.poll("db")
        assert status is not None
        assert status.process_instance is not None
        action = RestartService(ServiceName("db"), status.process_instance)

        with locked(lock):
            executor = LocalExecutor(bindings, reader, memory, SystemClock())
            report = await executor.perform(ActionKey(bytes(32), 0), action)

    assert (report.outcome, report.reason) == (OutcomeKind.NOT_DONE, ActionHold.UPGRADE)
    assert not restarted.exists()
    life = reader.status.services[0].life
    assert life is not None
    assert life.hold is ActionHold.UPGRADE
