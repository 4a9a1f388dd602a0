"""The executor on a real Docker daemon, including lost state and automatic restarts."""

import asyncio
import json
import subprocess
import tempfile
from collections.abc import Iterator
from pathlib import Path

import pytest

from engine.core.lifecycle import ProcessLifecycleState
from engine.core.types import OutcomeKind, RestartService, ServiceName
from engine.integrations.docker import api, client, definition, walk
from engine.integrations.docker.binding import Docker
from engine.integrations.docker.read import list_containers
from engine.integrations.docker.state import PS_FORMAT
from engine.observe.platforms import tools
from engine.observe.platforms.definitions import Definition
from engine.observe.platforms.observed_state import StateUnavailableError
from engine.observe.topology.proxy.containers import read_containers
from engine.observe.walk.container_services import with_records
from engine.observe.walk.model import WalkedService
from engine.remediation.resources.sources import polling_groups, read_service_state
from tests.fleet import replayed_discovery
from tests.fleet.docker_machine import DockerMachine, docker_machine, needs_docker
from tests.fleet.executor_harness import ExecutorHarness, key, open_harness
from tests.until import until

pytestmark = [
    pytest.mark.fleet,
    pytest.mark.timeout(90),
    *needs_docker(),
]
IMAGE = "shop/web:1.0"
NAMES = ("web", "stopped", "broken", "sidecar")


@pytest.fixture(scope="module")
def machine() -> Iterator[DockerMachine]:
    with (
        tempfile.TemporaryDirectory(prefix="docker-") as directory,
        docker_machine(Path(directory)) as machine,
    ):
        machine.make_image(IMAGE, "1.0")
        yield machine


@pytest.fixture
def harness(machine: DockerMachine, tmp_path: Path) -> Iterator[ExecutorHarness]:
    start(machine, "web")
    with open_harness(tmp_path, {name: Docker(name) for name in NAMES}) as harness:
        yield harness
    machine.run("sh", "-c", "docker rm --force $(docker ps --all --quiet)")


def start(
    machine: DockerMachine, name: str, *command: str, network: str = "none", stop_timeout: str = "0"
) -> None:
    """Run a container as a user would."""
    options = (
        f"--name={name}",
        "--restart=always",
        f"--network={network}",
        f"--stop-timeout={stop_timeout}",
    )
    machine.run("docker", "run", "--detach", *options, IMAGE, *command)


async def test_each_command_restarts_its_process_instance_once_and_no_other(
    harness: ExecutorHarness,
) -> None:
    first = await harness.run("web")

    done = await harness.restart("web")
    again = await harness.executor.perform(key(1), RestartService(ServiceName("web"), first))
    stale = await harness.restart("web", first)

    assert done.outcome is OutcomeKind.DONE
    assert again == done
    assert (stale.outcome, stale.reason) == (
        OutcomeKind.NOT_DONE,
        "the process instance has changed since the plan was made",
    )
    assert await harness.run("web") == done.process_instance != first
    assert first.release.startswith("1.0@")


@pytest.mark.orchestrator
async def test_a_restart_that_outlives_its_actuator_is_awaited_and_not_done_again(
    harness: ExecutorHarness, machine: DockerMachine, tmp_path: Path
) -> None:
    machine.run("docker", "rm", "--force", "web")
    start(machine, "web", stop_timeout="2")  # As PID 1 the process ignores SIGTERM.
    first = await harness.run("web")
    action = RestartService(ServiceName("web"), first)
    doing = asyncio.create_task(harness.executor.perform(key(1), action))
    await until(lambda: (mark := harness.memory.mark(key(1))) and mark.pid)
    doing.cancel()
    await asyncio.gather(doing, return_exceptions=True)

    with open_harness(tmp_path, {"web": Docker("web")}) as successor:
        report = await successor.executor.perform(key(1), action)

    assert (report.outcome, report.process_instance) == (OutcomeKind.DONE, await harness.run("web"))
    events_command = ("docker", "events", "--since=1h", "--until=0s", "--filter=event=restart")
    container = f"--filter=container={_id_of(machine)}"
    # Docker rounds --until down to a second, and logs the event after the container has started.
    await until(lambda: machine.run(*events_command, container))
    assert len(machine.run(*events_command, container).splitlines()) == 1


def _id_of(machine: DockerMachine) -> str:
    return machine.run("docker", "inspect", "--format={{.Id}}", "web")


async def test_the_last_exit_is_known_after_docker_has_restarted_the_container(
    harness: ExecutorHarness, machine: DockerMachine
) -> None:
    start(
        machine,
        "broken",
        "sh",
        "-c",
        "test -e /again || { echo >/again; sleep 0.3; exit 7; }; sleep 99",
    )
    while (status := await harness.status("broken")).restarts < 1 or not status.alive:
        pass

    assert (status.restarts, status.last_exit) == (1, "code 7")


@pytest.mark.orchestrator
async def test_a_crash_loop_is_one_dead_process_instance_that_a_restart_does_not_fix(
    harness: ExecutorHarness, machine: DockerMachine
) -> None:
    start(machine, "broken", "sh", "-c", "sleep 0.1; exit 7")
    while (status := await harness.status("broken")).restarts < 3:
        pass

    report = await harness.restart("broken")

    assert (status.alive, status.exit[:6]) == (False, "code 7")
    why = "its orchestrator is already restarting it"
    assert (report.outcome, report.reason) == (OutcomeKind.NOT_DONE, why)


async def test_a_stopped_container_is_not_a_fault_and_changes_are_reported_at_once(
    harness: ExecutorHarness, machine: DockerMachine
) -> None:
    start(machine, "stopped")
    reading = asyncio.create_task(harness.reader.run())
    try:
        await until(
            lambda: [it.name for it in harness.reader.status.services] == ["web", "stopped"]
        )
        machine.run("docker", "stop", "stopped")
        await until(
            lambda: (
                _states(harness) == [ProcessLifecycleState.STARTING, ProcessLifecycleState.STOPPED]
            ),
            9.0,
        )
    finally:
        reading.cancel()
    with pytest.raises(
        StateUnavailableError, match="no container 'sidecar'; its containers are: stopped, web"
    ):
        await read_service_state(Docker("sidecar"))


def _states(harness: ExecutorHarness) -> list[ProcessLifecycleState]:
    return [it.life.state for it in harness.reader.status.services if it.life is not None]


async def test_a_container_whose_network_is_shared_needs_a_manual_restart(
    harness: ExecutorHarness, machine: DockerMachine
) -> None:
    start(machine, "sidecar", network="container:web")
    first = await harness.run("web")

    report = await harness.restart("web")

    assert (report.outcome, report.process_instance) == (OutcomeKind.NOT_DONE, first)
    assert report.reason.endswith("restart them together: docker restart web sidecar")


async def test_a_daemon_that_does_not_answer_is_named_with_the_command_that_starts_it(
    machine: DockerMachine, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("DOCKER_HOST", f"unix://{machine.directory}/nobody.sock")
    with pytest.raises(
        StateUnavailableError, match="Cannot connect to the Docker daemon"
    ) as caught:
        await read_service_state(Docker("web"))
    assert caught.value.fix == "sudo systemctl start docker"


@pytest.mark.usefixtures("harness")
def test_the_discovery_of_containers_is_replayed(machine: DockerMachine) -> None:
    start(machine, "stopped")
    machine.run("docker", "stop", "stopped")

    found = machine.run("nsenter", f"--target={machine.init}", "--all", *replayed_discovery.COMMAND)

    assert json.loads(found) == {"web": True, "stopped": False}


@pytest.mark.usefixtures("harness")
async def test_states_and_events_come_from_the_socket_without_a_process(
    machine: DockerMachine, monkeypatch: pytest.MonkeyPatch
) -> None:
    by_tool = machine.run("docker", "ps", "--all", "--no-trunc", "--format", PS_FORMAT)
    assert (await list_containers()).strip() == by_tool
    monkeypatch.setattr(tools, "run", None)
    monkeypatch.setattr(asyncio, "create_subprocess_exec", None)
    (group,) = polling_groups({"web": Docker("web")})
    triggers = []
    monkeypatch.setattr(group.watch, "trigger", lambda: triggers.append(True))
    watching = asyncio.create_task(group.watch.run())
    try:
        await until(group.watch._is_streaming)
        machine.run("docker", "stop", "web")
        await until(lambda: bool(triggers))
    finally:
        watching.cancel()

    state = (await group.poll("web"))["web"]
    assert (state.alive, state.on_purpose) == (False, True)


@pytest.mark.usefixtures("harness")
async def test_a_daemon_without_a_local_socket_is_reached_through_the_tool(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    by_socket = await read_service_state(Docker("web"))
    monkeypatch.setattr(client, "local_socket", lambda: asyncio.sleep(0, ""))

    assert await read_service_state(Docker("web")) == by_socket
    assert "No such container" in (await api.post("/containers/none/update", {})).message


@pytest.mark.usefixtures("harness")
async def test_walks_and_scans_get_the_tools_answers_from_the_socket(
    machine: DockerMachine, monkeypatch: pytest.MonkeyPatch
) -> None:
    run = ("docker", "run", "--network=none", "--entrypoint=sh")
    machine.run(*run, "--name=plain", "--publish=8099:80", IMAGE, "-c", "echo one; echo two >&2")
    machine.run(*run, "--name=terminal", "--tty", IMAGE, "-c", "echo three")
    machine.run("docker", "create", "--network=none", "--name=refused", "--entrypoint=/no", IMAGE)
    machine.run("sh", "-c", "! docker start refused")
    names = ("plain", "terminal", "refused", "missing")

    def answers(records=()) -> list[object]:
        platform = walk.DockerWalk(failures := dict[str, str]())
        stopped = [
            WalkedService(name=it, is_running=False, containers=(it,), container_key=it)
            for it in names
        ]
        stopped = [
            with_records(it, records, 0) for it in stopped if not records or it.name != "missing"
        ]
        lines = [sorted(at.text for at in platform.last_start(it, "").lines) for it in stopped]
        return [lines, [platform.definition(it).strip() for it in stopped], list(failures)]

    with monkeypatch.context() as patch:
        patch.setattr(client, "known_socket", str)
        # A walk's tool does not get the variable that selects this machine's daemon.
        patch.setattr(
            walk, "query_tool", lambda *it: subprocess.run(it, capture_output=True, check=False)
        )
        expected = answers()
    assert expected[0][:2] == [["one", "two"], ["three"]]
    assert expected[2] == ["the output of the container missing"]

    assert await client.local_socket()
    monkeypatch.delattr(walk, "query_tool")
    monkeypatch.delattr(definition, "query_output")
    lines, ports, unread = answers(read_containers(is_fresh=True))
    assert (lines[:2], bool(lines[2]), ports[0], unread) == (expected[0][:2], True, "port=8099", [])
    queries = definition.DEFINITION
    assert await queries.read(Docker("plain")) == Definition(is_interactive=True)
    gone = [await queries.is_undefined(Docker(it), Definition(), ()) for it in names]
    assert gone == [False, False, False, True]
