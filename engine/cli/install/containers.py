"""Installs and uninstalls the engine with Docker Compose or Kubernetes."""

import asyncio
import shlex
import subprocess
from collections.abc import Iterator, Sequence
from pathlib import Path

from engine.cli import CommandError
from engine.cli.common.prompts import TerminalPrompter
from engine.cli.common.redacted_output import reveal
from engine.cli.install.own_container import DOCKER_RUN_OPTIONS, HostView, current_host_view
from engine.config.discovery.capabilities import binding_of
from engine.config.discovery.container_files import (
    PROJECT,
    KubernetesInstall,
    claim_text,
    compose_text,
    manifest_text,
)
from engine.config.loader import read_settings
from engine.core.installation import COMMAND
from engine.core.io.files import replace_file
from engine.core.io.toml_files import toml_text
from engine.integrations.docker.find import docker_address, docker_host
from engine.integrations.kubernetes.binding import Kubernetes
from engine.observe.platforms.discovered import DiscoveredService
from engine.observe.platforms.discovery_options import KubeContext
from engine.server.agent.agent_replacement import MAIN

UNIX = "unix://"
TIMEOUT_S = 1_800
"""Time limit for one tool call. It allows for building an image or pulling it over a slow link."""


def install_with_compose(config: Path, questions: TerminalPrompter) -> int:
    """Install the engine for ``config`` with Docker Compose, next to the containers that it monitors.

    Raises:
        CommandError: Docker fails, or runs on another machine.
    """
    file = config.with_suffix(".compose.yaml")
    far = asyncio.run(docker_host())
    if far:
        raise CommandError(f"Docker runs on {far}. Run this command on that host")
    seat = host_view_for(config)
    docker = asyncio.run(docker_address())
    if docker.startswith(UNIX):
        docker = UNIX + seat.host_path(docker.removeprefix(UNIX))
    host_path = seat.host_path(config.absolute())
    text = compose_text(str(MAIN.parent), host_path, config.stem, docker, seat.image)
    build = () if seat.image else ("--build",)
    what = "Write this file, build the image," if build else "Write this file,"
    if not _agreed(file, text, f"{what} and start the engine now and at every boot?", questions):
        return 0
    replace_file(file, text)
    _run("docker", "compose", "--file", str(file), "up", "--detach", *build)
    there = shlex.quote(seat.host_path(file.absolute()))
    console_command = f"docker compose --file {there} exec {PROJECT} {PROJECT} console"
    print(
        f"monitoring has started. Console: {console_command}; to uninstall: {COMMAND} admin uninstall {config}"
    )
    return 0


def host_view_for(config: Path) -> HostView:
    """Return the mapping from container paths to host paths. The file ``config`` must exist on the host.

    Raises:
        CommandError: ``config`` exists only inside this container and would be lost with it.
    """
    seat = asyncio.run(current_host_view())
    if not seat.host_path(config.absolute()):
        raise CommandError(
            f"{config} exists only inside this container. Start the container with "
            f"{DOCKER_RUN_OPTIONS}",
            exit_code=2,
        )
    return seat


def check_image(image: str) -> None:
    """Check that the user has named a container image for the Kubernetes installation.

    Raises:
        CommandError: ``image`` is empty. The message explains how to build one.
    """
    if not image:
        raise CommandError(
            "--image must name an image that the cluster can pull. To build one, run: cd "
            f"{MAIN.parent} && docker build --tag REGISTRY/{PROJECT} . && docker push "
            f"REGISTRY/{PROJECT}",
            exit_code=2,
        )


def install_in_cluster(
    config: Path,
    services: Sequence[DiscoveredService],
    context: KubeContext,
    image: str,
    questions: TerminalPrompter,
) -> int:
    """Install the engine for ``config`` in the Kubernetes cluster that it monitors.

    Raises:
        CommandError: ``kubectl`` fails.
    """
    bindings = (binding_of(it.resource) for it in services if it.resource)
    workloads = tuple(it for it in bindings if isinstance(it, Kubernetes))
    home = _engine_namespace(workloads, context)
    watched = read_settings(config)[0].kubernetes
    cluster = KubernetesInstall(context.name, home, (), image, workloads, watched)
    file = config.with_suffix(".kubernetes.yaml")
    text = manifest_text(cluster, toml_text(config), config.stem)
    claim = claim_text(home)
    if not _agreed(
        file,
        f"{claim}---\n{text}",
        f"Write this file and apply it to {context.account}, namespace {home}?",
        questions,
    ):
        return 0
    # The file's first line records the context and namespace, for uninstalling.
    kubectl = ("kubectl", "--context", context.name, "--namespace", home)
    replace_file(file, f"# {shlex.join(kubectl)}\n{text}")
    _run(*kubectl, "apply", "--filename", "-", given=claim)
    _run(*_without_namespace(kubectl), "apply", "--filename", str(file))
    exec_command = shlex.join((*kubectl, "exec", "-it", f"deployment/{PROJECT}", "--"))
    print(
        f"monitoring has started. Console: {exec_command} {PROJECT} console; to uninstall: {COMMAND} "
        f"admin uninstall {config}"
    )
    return 0


def _engine_namespace(workloads: Sequence[Kubernetes], context: KubeContext) -> str:
    """Return the Kubernetes namespace in which to install the engine.

    It is the kubectl context's namespace if a monitored workload runs there, or else the namespace
    with the most workloads.
    """
    namespaces = [it.namespace for it in workloads]
    if context.namespace in namespaces or not namespaces:
        return context.namespace
    return max(namespaces, key=namespaces.count)


def _without_namespace(kubectl: Sequence[str]) -> Sequence[str]:
    """Remove ``--namespace`` from the command, since kubectl would reject objects in other namespaces."""
    return kubectl[: kubectl.index("--namespace")] if "--namespace" in kubectl else kubectl


def _agreed(file: Path, text: str, question: str, questions: TerminalPrompter) -> bool:
    print(f"\n{file}:\n\n{reveal(text)}", flush=True)
    agreed = questions.agreed(question, default=True)
    if not agreed:
        print("nothing was installed")
    return agreed


def remove(config: Path) -> Iterator[bool]:
    """Uninstall the engine for the settings file ``config`` from Docker Compose and Kubernetes.

    Yield two booleans: whether it was installed with Compose, then whether with Kubernetes.

    Raises:
        CommandError: Docker or ``kubectl`` fails.
    """
    compose, manifest = config.with_suffix(".compose.yaml"), config.with_suffix(".kubernetes.yaml")
    yield compose.exists()
    if compose.exists():
        _run("docker", "compose", "--file", str(compose), "down")
        compose.unlink()
        print(f"stopped and removed {compose}")
        print(
            "the volume with the ledger, the keys and unencrypted copies of your services' secrets "
            f"was kept. To delete it, run: docker volume rm {PROJECT}_state"
        )
    yield manifest.exists()
    if manifest.exists():
        kubectl = shlex.split(manifest.read_text().partition("\n")[0].removeprefix("#"))
        if kubectl[:1] != ["kubectl"]:
            raise CommandError(f"{manifest}: the first line no longer names the cluster")
        _run(
            *_without_namespace(kubectl),
            "delete",
            "--ignore-not-found",
            "--filename",
            str(manifest),
        )
        manifest.unlink()
        claim = shlex.join((*kubectl, "delete", "persistentvolumeclaim", PROJECT))
        print(f"stopped and removed {manifest}")
        print(f"the volume with the ledger and keys was kept. To delete it, run: {claim}")


def _run(*argv: str, given: str | None = None) -> None:
    """Run a command and let its output go to the user's terminal."""
    try:
        done = subprocess.run(argv, input=given, text=True, timeout=TIMEOUT_S, check=False)
    except (OSError, subprocess.SubprocessError) as error:
        raise CommandError(f"{argv[0]}: {error}") from None
    if done.returncode:
        raise CommandError(f"{shlex.join(argv)} failed with exit code {done.returncode}")
