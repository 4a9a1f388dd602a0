"""The image without a network, with a read-only root, and next to other containers."""

import os
import subprocess
import tempfile
import tomllib
from collections.abc import Iterator
from pathlib import Path

import pytest
import yaml

from infra.staging import IMAGE_USER_SETTINGS, stage_image
from tests.deploy.test_connected import SETTINGS, staged
from tests.fleet.docker_machine import DockerMachine, docker_machine, needs_docker
from tests.images.debian_base import make_base
from tests.until import wait_until

ROOT = Path(__file__).resolve().parents[2]
IMAGE = "registry.test/incident-commander:1"
AWS_IMAGE = "registry.test/incident-commander-aws:1"
OF_DEBIAN = os.environ.get("TEST_IMAGE_BASE") == "debian"
DRILL_TIMEOUT_S = 180

pytestmark = [
    pytest.mark.timeout(1_800),
    pytest.mark.skipif("TEST_IMAGE_BASE" not in os.environ, reason="make test-images runs it"),
    *needs_docker(*(["debootstrap", "micromamba"] if OF_DEBIAN else [])),
]


@pytest.fixture(scope="module")
def machine() -> Iterator[DockerMachine]:
    """Yield a daemon whose containers reach only each other. The image was built with network access."""
    with tempfile.TemporaryDirectory(prefix="images-") as name:
        directory = Path(name)
        (settings := directory / "shop.toml").write_text(SETTINGS)
        contexts = {IMAGE: ROOT, AWS_IMAGE: stage_image(directory / "aws", staged(settings).parent)}
        with docker_machine(directory, shares_network=True) as builder:
            if OF_DEBIAN:
                base, aws_base = [
                    line.split()[1]
                    for context in contexts.values()
                    for line in (context / "Dockerfile").read_text().splitlines()
                    if line.startswith("FROM ")
                ]
                make_base(builder, base, directory)
                builder.run("docker", "tag", base, aws_base)
            for image, context in contexts.items():
                builder.run("docker", "build", "--network=host", f"--tag={image}", str(context))
        with docker_machine(directory) as machine:
            machine.make_image("shop", "1")
            yield machine


def test_the_image_has_the_runtime_files_and_its_user_cannot_change_them(
    machine: DockerMachine,
) -> None:
    script = (
        "id -u; find /opt/incident_commander -maxdepth 1 -printf '%f\n'; touch /opt/mine || true"
    )
    user, *held = machine.run(
        "docker", "run", "--rm", "--entrypoint=sh", IMAGE, "-c", script
    ).splitlines()

    assert user == "10000"
    assert "Permission denied" in held.pop()
    assert {it for it in held if it != "__pycache__"} == {
        *("incident_commander", "__init__.py", "main.py", "requirements"),
        *("assets", "chaos", "controlroom", "engine", "infra", "lab"),
    }


def test_the_demo_runs_without_a_network_on_a_read_only_root(
    machine: DockerMachine,
) -> None:
    name = machine.run("docker", "run", "--detach", "--network=none", "--read-only", IMAGE, "demo")
    try:
        last_line = "incident-commander admin verify"
        wait_until(lambda: last_line in machine.run("docker", "logs", name), 3 * DRILL_TIMEOUT_S)
        assert machine.run("docker", "logs", name).count("drill finished: ✓ passed") == 3
        machine.run("docker", "stop", "--time=30", name)
        assert machine.run("docker", "inspect", "--format={{.State.ExitCode}}", name) != "137"
    finally:
        machine.run("docker", "rm", "--force", "--volumes", name)


def test_the_image_for_aws_runs_the_swarm_with_the_limits_of_its_task(machine, tmp_path):
    os.chown(tmp_path, 10_001, 10_000)
    name = machine.run(
        *("docker", "run", "--detach", "--network=none", "--read-only", "--tmpfs=/tmp:size=32m"),
        *("--user=10001:10000", f"--volume={tmp_path}:/own", "--env=HOME=/own"),
        *("--env=AWS_EC2_METADATA_DISABLED=true", "--env=AWS_ENDPOINT_URL=http://127.0.0.1:9"),
        *(
            AWS_IMAGE,
            "serve",
            "engine",
            "--single-task",
            "--data-dir=/own/data",
            f"--config=/app/{IMAGE_USER_SETTINGS}/swarm.toml",
        ),
    )

    def is_running():
        argv = ("docker", "exec", name, "python", "main.py", "doctor", "--data-dir=/own/data")
        output = subprocess.run(argv, capture_output=True, text=True, check=False)
        assert "not running" not in output.stderr, machine.run("docker", "logs", name)
        return "5 of 5 agents are healthy" in output.stdout

    try:
        wait_until(is_running, DRILL_TIMEOUT_S)
    finally:
        machine.run("docker", "rm", "--force", name)


@pytest.fixture
def beside(machine: DockerMachine, tmp_path: Path) -> Iterator[tuple[str, ...]]:
    """Yield the arguments that start the image in a host directory, next to a container to monitor."""
    machine.run("docker", "run", "--detach", "--name=orders", "--restart=always", "shop")
    yield (
        *("docker", "run", "--rm", "--network=host", "--user=0"),
        f"--volume={machine.directory}/docker.sock:/var/run/docker.sock",
        *(f"--volume={tmp_path}:/here", "--workdir=/here"),
    )
    machine.run("docker", "rm", "--force", "orders")


def test_connect_excludes_its_own_container_and_installs_with_host_paths(
    machine: DockerMachine, beside: tuple[str, ...], tmp_path: Path
) -> None:
    machine.run(*beside, IMAGE, "connect", "shop.toml", "--yes", "--install", "--only=docker")
    try:
        found = tomllib.loads((tmp_path / "shop.toml").read_text())
        assert [it["name"] for it in found["service"]] == ["orders"]
        kept = yaml.safe_load((tmp_path / "shop.compose.yaml").read_text())
        assert kept["x-ours"]["image"] == IMAGE
        assert kept["services"]["prepare"]["volumes"][1]["source"] == f"{tmp_path}/shop.toml"
        _watches(machine, "incident-commander")
    finally:
        machine.run(*beside, IMAGE, "admin", "uninstall", "shop.toml")
    assert "incident-commander" not in machine.run("docker", "ps", "--format={{.Names}}")


def test_installing_requires_a_settings_file_that_outlives_the_container(
    machine: DockerMachine, beside: tuple[str, ...]
) -> None:
    lost = (*beside, IMAGE, "connect", "/tmp/shop.toml", "--yes", "--install", "--only=docker")
    done = subprocess.run(lost, capture_output=True, text=True, check=False)

    assert done.returncode == 2
    assert "exists only inside this container" in done.stderr


def test_the_compose_file_watches_what_runs_beside_it(
    machine: DockerMachine, beside: tuple[str, ...], tmp_path: Path
) -> None:
    (tmp_path / "compose.yaml").write_text((ROOT / "compose.yaml").read_text())
    env_args = (f"--env=IMAGE={IMAGE}", f"--env=DOCKER_SOCKET={machine.directory}/docker.sock")
    compose = (*beside, *env_args, "--entrypoint=docker", IMAGE, "compose")
    machine.run(*compose, "up", "--detach", "--no-build")
    try:
        _watches(machine, "repair")
    finally:
        machine.run(*compose, "down", "--volumes")


def _watches(machine: DockerMachine, part: str) -> None:
    """Wait until the swarm reports the state of the neighbouring container."""
    command = ("docker", "exec", f"incident-commander-{part}-1", "incident-commander")

    def cli_output(*words: str) -> str:
        return subprocess.run(
            [*command, *words], capture_output=True, text=True, check=False
        ).stdout

    wait_until(lambda: "orders is ok" in cli_output("ask", "is orders all right?"), 90)
    wait_until(lambda: "5 of 5 agents are healthy" in cli_output("doctor"), 30)
