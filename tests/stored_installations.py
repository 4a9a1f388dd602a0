"""Reads what each release left on a machine. ``tests/formats/README.md`` describes the archives."""

import json
import re
import shlex
import tarfile
from collections.abc import Iterator
from pathlib import Path

import yaml

DIRECTORY = Path(__file__).with_name("formats")
RELEASES = ("9c4f98e", "9e0981e", "7098983c", "38a4ac97", "2699cd78", "bc234a9f")
"""The released commits, oldest first."""
_UNIT_COMMAND = re.compile(r"^ExecStart(?:Pre)?=\S+ \S+/main\.py (.*)$", re.MULTILINE)


def archive_of(release: str) -> Path:
    """Return the archive of a release."""
    return DIRECTORY / f"installation-{release}.tar.xz"


def stored_files(release: str) -> dict[str, bytes]:
    """Return the content of each file that a release left, by its path in the archive's directory."""
    files = {}
    with tarfile.open(archive_of(release)) as archive:
        for member in archive:
            if member.isfile() and (file := archive.extractfile(member)):
                files[member.name.partition("/")[2]] = file.read()
    return files


def command_lines(name: str, content: bytes) -> Iterator[list[str]]:
    """Yield the program's arguments in a unit, a list of ECS tasks, a Compose file or a manifest."""
    if name.endswith(".service"):
        yield from map(shlex.split, _UNIT_COMMAND.findall(content.decode()))
    elif name.startswith("generated/ecs"):
        yield from json.loads(content).values()
    elif name.endswith("compose.yaml"):
        for service in yaml.safe_load(content)["services"].values():
            yield service["command"]
    elif name.endswith(".yaml"):
        for deployment in _objects(content, "Deployment"):
            for container in deployment["spec"]["template"]["spec"]["containers"]:
                yield container["args"]


def embedded_settings(manifest: bytes) -> Iterator[str]:
    """Yield the settings files in the ConfigMaps of a manifest."""
    for config_map in _objects(manifest, "ConfigMap"):
        yield from config_map["data"].values()


def _objects(manifest: bytes, kind: str) -> list[dict]:
    return [found for found in yaml.safe_load_all(manifest) if found and found.get("kind") == kind]
