"""A fake Docker SDK for the AWS emulator (ministack) that runs containers as local processes."""

import sys
from pathlib import Path
from types import ModuleType

from lab.aws_emulator.addresses import TaskAddresses
from lab.aws_emulator.launcher import DockerNotFound, Launcher, UnknownImage


def install_docker(directory: Path, addresses: TaskAddresses, token: str = "") -> Launcher:
    """Register a fake ``docker`` module in this process and return its launcher.

    ECS tasks keep their files below the given directory, get their IP addresses from the given
    allocator and receive ``token``. An installed Docker SDK is hidden, so a local Docker daemon is
    never used.
    """
    launcher = Launcher(directory, addresses, token)
    docker, errors = ModuleType("docker"), ModuleType("docker.errors")
    for name, value in {
        "NotFound": DockerNotFound,
        "ImageNotFound": UnknownImage,
        "APIError": OSError,
        "DockerException": Exception,
    }.items():
        setattr(errors, name, value)
    setattr(docker, "errors", errors)  # noqa: B010 - a module made at run time has no such attribute
    setattr(docker, "from_env", lambda **_: launcher)  # noqa: B010
    sys.modules.update({"docker": docker, "docker.errors": errors})
    return launcher
