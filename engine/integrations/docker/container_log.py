"""Opens the log of a container that ``[[log]]`` names."""

from engine.integrations.docker.log_stream import DockerLogs
from engine.integrations.docker.logs import docker_logs
from engine.observe.telemetry.log_commands import Argv, LogOpener


def _follow(container: str) -> tuple[Argv, LogOpener]:
    argv = docker_logs(container)
    return argv, DockerLogs().opener(container, argv)


CONTAINER_LOG = _follow
