"""The executor on a real Compose project that its owner keeps using."""

import tempfile
from collections.abc import Iterator
from pathlib import Path

import pytest

from engine.core.types import OutcomeKind, RuntimeParameterKind, ServiceName, SetParameter
from engine.integrations.docker.binding import Compose
from tests.fleet.docker_machine import (
    DockerMachine,
    compose_tool,
    docker_machine,
    needs_compose,
)
from tests.fleet.executor_harness import ExecutorHarness, key, open_harness

pytestmark = [
    pytest.mark.fleet,
    pytest.mark.orchestrator,
    pytest.mark.timeout(120),
    *needs_compose(),
]
PROJECT = """name: shop
services:
  api:
    image: shop/web:${TAG:-1.0}
    network_mode: none
    depends_on: [db]
    stop_grace_period: 0s
    restart: unless-stopped
    environment: {DB: "${DB:-db}"}
  db:
    image: shop/web:1.0
    container_name: shop-db
    network_mode: none
    stop_grace_period: 0s
  unused:
    image: shop/none:1.0
    profiles: [sometimes]
"""


class Owner:
    """A person who deploys the project."""

    def __init__(self, machine: DockerMachine, directory: Path) -> None:
        self._machine = machine
        self.directory = directory
        (directory / "compose.yaml").write_text(PROJECT)

    def up(self, **environment: str) -> str:
        """Save ``environment``, deploy it and return the output of Compose."""
        self.writes(**environment)
        return self._machine.run(*compose_tool(), "up", "--detach", cwd=self.directory)

    def writes(self, **environment: str) -> None:
        lines = (f"{name}={value}\n" for name, value in environment.items())
        (self.directory / ".env").write_text("".join(lines))


@pytest.fixture(scope="module")
def machine() -> Iterator[DockerMachine]:
    with (
        tempfile.TemporaryDirectory(prefix="docker-") as directory,
        docker_machine(Path(directory)) as machine,
    ):
        for release in ("1.0", "1.1"):
            machine.make_image(f"shop/web:{release}", release)
        yield machine


@pytest.fixture
def owner(machine: DockerMachine, tmp_path: Path) -> Iterator[Owner]:
    owner = Owner(machine, tmp_path)
    owner.up()
    yield owner
    machine.run(*compose_tool(), "down", "--timeout=0", cwd=tmp_path)


@pytest.fixture
def harness(owner: Owner) -> Iterator[ExecutorHarness]:
    with open_harness(owner.directory, {"orders": Compose("shop", "api")}) as harness:
        yield harness


async def test_a_rollback_and_its_undo_do_not_disturb_the_owners_workflow(
    harness: ExecutorHarness, owner: Owner
) -> None:
    good = (await harness.run("orders")).release
    owner.up(TAG="1.1")
    await harness.restart("orders")
    bad = (await harness.run("orders")).release

    back = await harness.roll_back("orders", good)
    assert (back.outcome, back.process_instance) == (OutcomeKind.DONE, await harness.run("orders"))
    restarted = await harness.restart("orders")
    assert restarted.process_instance
    assert (
        restarted.process_instance.release
        == good[:4] + good[4:]
        == (await harness.run("orders")).release
    )

    undone = await harness.undo("orders", bad)
    assert undone.outcome is OutcomeKind.DONE
    assert (await harness.run("orders")).release == bad != good
    assert "Recreate" not in owner.up(TAG="1.1")


async def test_a_rollback_does_not_deploy_the_owners_pending_edit(
    harness: ExecutorHarness, owner: Owner, machine: DockerMachine
) -> None:
    good = (await harness.run("orders")).release
    owner.up(TAG="1.1")
    await harness.run("orders")
    owner.writes(TAG="1.1", DB="elsewhere")

    report = await harness.roll_back("orders", good)

    assert (report.outcome, (await harness.run("orders")).release) == (OutcomeKind.DONE, good)
    assert machine.run("docker", "exec", "shop-api-1", "sh", "-c", "echo $DB") == "db"


async def test_a_release_with_the_same_image_is_not_a_rollback_target(
    harness: ExecutorHarness, owner: Owner, machine: DockerMachine
) -> None:
    good = (await harness.run("orders")).release
    machine.run("docker", "tag", "shop/web:1.0", "shop/web:renamed")
    owner.up(TAG="renamed")

    report = await harness.roll_back("orders", good)

    assert (report.outcome, "nothing would change" in report.reason) == (OutcomeKind.NOT_DONE, True)


async def test_an_overloaded_service_is_scaled_up_by_one_container_and_back(owner: Owner) -> None:
    bindings = {"api": Compose("shop", "api", 2), "db": Compose("shop", "db", 2)}
    with open_harness(owner.directory, bindings) as harness:
        process_instance = await harness.run("api")
        more = SetParameter(
            ServiceName("api"), RuntimeParameterKind.REPLICAS, "1", "2", lapses_s=20
        )

        done = await harness.turner.perform(key(1), more)
        parameter = (await harness.status("api")).find_parameter(RuntimeParameterKind.REPLICAS)
        assert (done.outcome, parameter and parameter.now) == (OutcomeKind.DONE, "2"), done
        assert await harness.run("api") == process_instance

        fewer = SetParameter(ServiceName("api"), RuntimeParameterKind.REPLICAS, "2", "1")
        assert (await harness.turner.perform(key(1, undo=True), fewer)).outcome is OutcomeKind.DONE
        assert await harness.run("api") == process_instance
        assert "Recreate" not in owner.up()

        alone = SetParameter(
            ServiceName("db"), RuntimeParameterKind.REPLICAS, "1", "2", lapses_s=20
        )
        refused = await harness.turner.perform(key(2), alone)
        assert refused.reason.startswith("a second container cannot share the name shop-db")


async def test_a_replica_that_is_added_after_a_rollback_runs_the_earlier_image(
    owner: Owner, machine: DockerMachine
) -> None:
    with open_harness(owner.directory, {"api": Compose("shop", "api", 2)}) as harness:
        good = (await harness.run("api")).release
        owner.up(TAG="1.1")
        assert (await harness.roll_back("api", good)).outcome is OutcomeKind.DONE
        more = SetParameter(ServiceName("api"), RuntimeParameterKind.REPLICAS, "1", "2")

        done = await harness.turner.perform(key(9), more)

    assert done.outcome is OutcomeKind.DONE, done
    read = "read it </release; echo $it"
    assert machine.run("docker", "exec", "shop-api-2", "sh", "-c", read) == "1.0"
