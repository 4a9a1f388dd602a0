"""Containers that Compose holds back, and the health of each replica."""

import asyncio
import os
import signal
import subprocess
import sys
import time
from collections.abc import Iterator
from contextlib import closing
from datetime import UTC, datetime
from pathlib import Path

import msgspec
import pytest

from engine.core.clock import SystemClock
from engine.core.interfaces import ActionKey
from engine.core.lifecycle import MAX_DEPLOYMENT_MS, ActionHold
from engine.core.types import OutcomeKind, RestartService, ServiceName
from engine.integrations.docker.binding import Compose
from engine.integrations.docker.change import restart
from engine.integrations.docker.inventory import services
from engine.integrations.docker.read import ContainerReader
from engine.integrations.docker.replicas import findings
from engine.integrations.docker.state import (
    PROJECT,
    SERVICE,
    ContainerExit,
    DockerContainer,
)
from engine.observe.fleet.findings import OrchestratorFindingKind, remedy_for_finding
from engine.observe.host.halted import is_halted
from engine.observe.platforms.action_context import ActionContext
from engine.observe.platforms.discovered import kind_of
from engine.observe.platforms.observed_state import ObservedState
from engine.observe.platforms.tools import ActionRefusedError
from engine.remediation.actuator.local_executor import LocalExecutor
from engine.remediation.resources.executor_store import ExecutorStore
from engine.remediation.resources.reader import ServiceStateReader
from tests.until import until

DOCKER = """#!{python}
import json, pathlib, sys, time
here = pathlib.Path(__file__).parent
containers = json.loads((here / "containers.json").read_text())
command, *words = sys.argv[1:]
if command == "ps":
    while (here / "busy").exists():
        time.sleep(0.05)
    for it in containers:
        labels = it["Config"]["Labels"]
        row = [it["Id"], it["Name"][1:], labels["{project}"], labels["{service}"], "False"]
        if "--all" in words or it["State"]["Running"]:
            print(it["Id"] if "--quiet" in words else "\\t".join(row))
elif command == "inspect":
    print(json.dumps([it for it in containers if it["Id"] in words]))
elif command == "restart":
    (here / "restarted").write_text(" ".join(words))
elif command != "events":
    sys.exit("unknown command")
"""
WEB, DB = Compose("shop", "web"), Compose("shop", "db")


def iso(unix_ms: int) -> str:
    return datetime.fromtimestamp(unix_ms / 1_000, UTC).isoformat()


def _container(name: str, at_ms: int, service: str, state: dict[str, object]) -> DockerContainer:
    labels = {
        PROJECT: "shop",
        SERVICE: service,
        "com.docker.compose.depends_on": "migrate:service_completed_successfully:false",
    }
    inspected = {"Id": name, "Name": f"/shop-{name}", "Image": "sha256:1", "Created": iso(at_ms)}
    return msgspec.convert(
        inspected | {"State": state, "Config": {"Labels": labels}}, DockerContainer
    )


def running(name: str, at_ms: int, service: str = "web", **state: object) -> DockerContainer:
    usual = {"Status": "running", "Running": True, "StartedAt": iso(at_ms)}
    return _container(name, at_ms, service, usual | state)


def created(name: str, at_ms: int, **state: object) -> DockerContainer:
    usual = {"Status": "created", "Running": False, "StartedAt": "0001-01-01T00:00:00Z"}
    return _container(name, at_ms, "web", usual | state)


def now_ms() -> int:
    return time.time_ns() // 1_000_000


class Daemon:
    """A fake ``docker`` command backed by a list of containers."""

    def __init__(self, directory: Path) -> None:
        self.directory = directory
        self.source = ContainerReader()
        tool = directory / "docker"
        tool.write_text(DOCKER.format(python=sys.executable, project=PROJECT, service=SERVICE))
        tool.chmod(0o755)

    def has(self, *containers: DockerContainer) -> None:
        (self.directory / "containers.json").write_bytes(msgspec.json.encode(containers))

    async def poll(self, binding: Compose) -> ObservedState:
        state = (await self.source.poll({"it": binding}))["it"]
        assert isinstance(state, ObservedState)
        return state

    async def restart(self, binding: Compose) -> str:
        await restart(
            binding, ActionContext("test", self.directory, lambda: None, lambda _: None, ())
        )
        return (self.directory / "restarted").read_text()


@pytest.fixture
def daemon(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Daemon:
    monkeypatch.setenv("PATH", str(tmp_path))
    return Daemon(tmp_path)


async def test_a_held_back_container_is_starting_and_names_its_dependency(
    daemon: Daemon,
) -> None:
    daemon.has(created("a", now_ms()))

    observed = await daemon.poll(WEB)

    assert (observed.alive, observed.phase, observed.hold) == (
        False,
        "starting",
        ActionHold.DEPLOYMENT,
    )
    assert [(it.kind, it.detail) for it in observed.findings] == [
        (OrchestratorFindingKind.HELD_BACK, "depends on migrate")
    ]


async def test_a_container_that_docker_could_not_start_is_not_held_back(daemon: Daemon) -> None:
    daemon.has(created("a", now_ms(), Error="port is already allocated", ExitCode=128))

    observed = await daemon.poll(WEB)

    assert (observed.exit, observed.hold) == ("port is already allocated", ActionHold.NONE)


async def test_a_new_container_beside_the_running_one_is_no_restart(daemon: Daemon) -> None:
    old = running("a", now_ms() - 60_000)
    daemon.has(old)
    before = await daemon.poll(WEB)
    daemon.has(old, created("b", now_ms()))

    observed = await daemon.poll(WEB)

    assert (observed.alive, observed.run, observed.hold) == (
        True,
        before.run,
        ActionHold.DEPLOYMENT,
    )
    with pytest.raises(ActionRefusedError, match="deployment is in progress"):
        await daemon.restart(WEB)


async def test_the_executor_refuses_when_a_deployment_began_after_the_plan(daemon: Daemon) -> None:
    database = running("d", now_ms() - 60_000, "db")
    daemon.has(database)
    with closing(ExecutorStore(daemon.directory / "memory.sqlite")) as memory:
        reader = ServiceStateReader({"db": DB}, memory, SystemClock())
        status = await reader.poll("db")
        assert status is not None
        assert status.process_instance is not None
        action = RestartService(ServiceName("db"), status.process_instance)
        daemon.has(database, created("a", now_ms()))

        executor = LocalExecutor({"db": DB}, reader, memory, SystemClock())
        report = await executor.perform(ActionKey(bytes(32), 0), action)

    assert (report.outcome, report.reason) == (OutcomeKind.NOT_DONE, ActionHold.DEPLOYMENT)
    assert not (daemon.directory / "restarted").exists()


async def test_the_leftover_of_an_aborted_deployment_blocks_nothing_and_stays_unstarted(
    daemon: Daemon,
) -> None:
    long_ago_ms = now_ms() - 2 * MAX_DEPLOYMENT_MS
    daemon.has(running("a", long_ago_ms), created("b", long_ago_ms))

    assert (await daemon.poll(WEB)).hold is ActionHold.NONE
    assert await daemon.restart(WEB) == "a"


async def test_a_container_that_was_healthy_before_may_be_restarted(daemon: Daemon) -> None:
    failing = {"Status": "unhealthy", "Log": [{"Start": iso(now_ms()), "ExitCode": 1}]}
    daemon.has(running("a", 1_000, Health={"Status": "healthy"}))
    await daemon.poll(WEB)
    daemon.has(running("a", 1_000, Health=failing), running("b", 1_000, Health=failing))

    found = (await daemon.poll(WEB)).findings

    assert [(it.thing, it.meaning.restart_may_fix, it.serves) for it in found] == [
        ("Container shop-a", True, False),
        ("Container shop-b", False, False),
    ]


@pytest.mark.parametrize(
    ("status", "code", "output"),
    [
        ("running", 127, "/bin/sh: 1: curl: not found"),
        ("running", 1, "/bin/sh: curl: not found"),
        ("running", -1, 'exec: "curl": executable file not found in $PATH'),
        ("paused", 0, ""),
    ],
)
def test_a_health_check_that_cannot_run_is_no_finding(status: str, code: int, output: str) -> None:
    health = {"Status": "unhealthy", "Log": [{"ExitCode": code, "Output": output}]}

    assert findings([running("a", 1_000, Status=status, Health=health)], {}, {}, ()) == ()


def test_a_halted_replica_is_named_with_the_command_that_restarts_it() -> None:
    (found,) = findings([running("a", 1_000), running("B", 1_000)], {}, {"B": 5_000}, ())

    assert (found.kind, found.since_ms, found.serves) == (
        OrchestratorFindingKind.HALTED,
        5_000,
        True,
    )
    assert remedy_for_finding(found.in_words).endswith(": docker restart shop-B")


@pytest.mark.parametrize("by_hand", [True, False])
def test_an_exited_replica_is_a_finding_unless_somebody_stopped_it(by_hand: bool) -> None:
    exited = running("b", 1_000, Status="exited", Running=False, ExitCode=137)

    found = findings([running("a", 1_000), exited], {"b": ContainerExit(by_hand=by_hand)}, {}, ())

    assert [it.kind for it in found] == ([] if by_hand else [OrchestratorFindingKind.REPLICA_DOWN])


def test_a_replica_that_docker_restarts_is_left_to_docker() -> None:
    looping = running("b", 1_000, Status="restarting", Restarting=True, ExitCode=1)

    assert (
        findings([running("a", 1_000), looping], {"b": ContainerExit(by_hand=False)}, {}, ()) == ()
    )


async def test_the_last_status_is_marked_while_docker_does_not_answer(daemon: Daemon) -> None:
    daemon.has(running("a", 1_000))
    with closing(ExecutorStore(daemon.directory / "memory.sqlite")) as memory:
        reader = ServiceStateReader({"web": WEB}, memory, SystemClock())

        def marks() -> list[bool]:
            return [it.life.is_unconfirmed for it in reader.status.services if it.life]

        reading = asyncio.create_task(reader.run())
        try:
            await until(lambda: marks() == [False])
            (daemon.directory / "busy").touch()
            await until(lambda: marks() == [True])
            (daemon.directory / "busy").unlink()
            await until(lambda: marks() == [False])
        finally:
            reading.cancel()
            await asyncio.wait([reading])


@pytest.fixture
def sleeper() -> Iterator[int]:
    with subprocess.Popen([sys.executable, "-c", "import signal; signal.pause()"]) as process:
        yield process.pid
        process.kill()


def test_a_process_is_halted_by_sigstop(sleeper: int) -> None:
    assert not is_halted(sleeper)

    os.kill(sleeper, signal.SIGSTOP)
    os.waitpid(sleeper, os.WUNTRACED)

    assert is_halted(sleeper)


@pytest.mark.parametrize(
    ("image", "command", "listens", "kind"),
    [
        ("postgres:15", ["sh", "/entry.sh"], True, "postgres"),
        ("postgres:15", ["sh", "/backup.sh"], False, "http"),
        ("postgres:15", ["postgres"], None, "postgres"),
        ("postgres:15", ["sh", "-c", "while sleep 300; do pg_dump shop; done"], None, "http"),
        ("example/postgres-exporter:1", [], True, "http"),
    ],
)
def test_a_container_is_a_database_only_if_it_runs_the_server(
    image: str, command: list[str], listens: bool | None, kind: str
) -> None:
    inspected = {"Id": "a", "Name": "/a", "Config": {"Image": image, "Cmd": command}}

    (found,) = services([inspected], {} if listens is None else {"a": listens})

    assert kind_of(found.program)[0] == kind


def test_neither_the_log_nor_the_health_check_of_a_container_is_missing() -> None:
    state = {"Status": "running", "Health": {"Status": "healthy"}}

    (found,) = services([{"Id": "a", "Name": "/a", "State": state}])

    assert (found.missing, found.has_health_check) == ((), True)
