"""Pinning of Compose services to earlier images through an override file. No I/O.

The user's own Compose files are never changed.
"""

from collections.abc import Iterable, Mapping, Sequence
from pathlib import Path
from typing import Any

import msgspec

from engine.core.io.command_output import parse_json_output
from engine.integrations.docker.hashes import hashes_of
from engine.integrations.docker.state import PROJECT, RELEASE, SERVICE, DockerContainer

CONFIG_FILES_LABEL = "com.docker.compose.project.config_files"
WORKING_DIR_LABEL = "com.docker.compose.project.working_dir"
ENV_FILE_LABEL = "com.docker.compose.project.environment_file"
CONFIG_HASH_LABEL = "com.docker.compose.config-hash"
ALL_PROFILES = ("--profile", "*")
"""Enables all profiles, because a service that was started by name may be in an inactive one."""


class Pin(msgspec.Struct, frozen=True):
    """An entry in the Compose override file that pins one service to a specific image."""

    image: str
    labels: dict[str, str]
    pull_policy: str = "never"


class Port(msgspec.Struct, frozen=True):
    """A published port, or a range such as ``8000-8010`` for several containers."""

    published: str | int = ""


class ComposeServiceDefinition(msgspec.Struct, frozen=True):
    """A service in the output of ``docker compose config``."""

    image: str = ""
    depends_on: dict[str, object] = {}
    container_name: str = ""
    network_mode: str = ""
    ports: tuple[Port, ...] = ()

    @property
    def is_alone(self) -> str:
        """The fixed name, network or port that prevents a second container of this service.

        It is an empty string if the service can be scaled.
        """
        if self.container_name:
            return f"the name {self.container_name}"
        if self.network_mode == "host" or self.network_mode.startswith(("service:", "container:")):
            return "its network"
        taken = (str(it.published) for it in self.ports)
        return next((f"port {it} of this machine" for it in taken if it.strip("0").isdigit()), "")


class Project(msgspec.Struct, frozen=True):
    """The output of ``docker compose config --format json``."""

    services: dict[str, ComposeServiceDefinition] = {}

    def needed_by(self, service: str) -> list[str]:
        """Return ``service`` and all its dependencies, which ``docker compose up`` may recreate."""
        found = [service]
        for name in found:
            needs = self.services.get(name, ComposeServiceDefinition()).depends_on
            found += [it for it in needs if it not in found]
        return found


def pin_to(image: str, release: str) -> Pin:
    """Return the override that pins a service to ``image``."""
    return Pin(image, {RELEASE: release})


def pins_of(containers: Iterable[DockerContainer]) -> dict[str, Pin]:
    """Return, by service, the overrides that keep rolled-back ``containers`` on their images."""
    return {
        it.labels[SERVICE]: pin_to(it.config.image, it.labels[RELEASE])
        for it in containers
        if RELEASE in it.labels
    }


def encode_override_file(pins: Mapping[str, Pin]) -> bytes:
    """Return the content of the Compose override file."""
    return msgspec.json.encode({"services": pins})


def command(compose: Sequence[str], labels: Mapping[str, str], pins: Path) -> tuple[str, ...]:
    """Rebuild the Compose command line that the user ran, from a container's ``labels``."""
    files = [it for it in labels.get(CONFIG_FILES_LABEL, "").split(",") if it and it != str(pins)]
    environment = [it for it in labels.get(ENV_FILE_LABEL, "").split(",") if it]
    return (
        *compose,
        *(
            "--project-name",
            labels[PROJECT],
            "--project-directory",
            labels.get(WORKING_DIR_LABEL, "/"),
        ),
        *(word for it in environment for word in ("--env-file", it)),
        *(word for it in files for word in ("--file", it)),
    )


def definitions_in(config: str) -> dict[str, dict[str, Any]]:
    """Parse the service definitions in the output of ``docker compose config --format json``."""
    # Compose escapes a dollar sign by doubling it.
    services: object = parse_json_output(config.replace("$$", "$")).get("services")
    return services if isinstance(services, dict) else {}


def changed_containers(
    hashes: str, needed: Sequence[str], containers: Iterable[DockerContainer], config: str
) -> list[DockerContainer]:
    """Return the containers of the ``needed`` services that no longer match their Compose files."""
    there = sorted(containers, key=lambda it: it.name, reverse=True)
    first = {it.labels[SERVICE]: it.id for it in there}
    known = {name: set(hashes_of(it, first)) for name, it in definitions_in(config).items()}
    for line in hashes.splitlines():
        name, _, config_hash = line.partition(" ")
        known.setdefault(name, set()).add(config_hash.strip())
    return [
        it
        for it in there
        if it.labels[SERVICE] in needed
        and it.labels.get(CONFIG_HASH_LABEL) not in known.get(it.labels[SERVICE], ())
    ]
