"""Finds the superuser's name of a server that runs the official PostgreSQL image."""

import os
from contextlib import suppress
from functools import lru_cache

import msgspec

from engine.observe.checks.datastores.profile import ServerProcess
from engine.observe.host import files
from engine.observe.host.effects import ProgramTest
from engine.observe.host.local import HOST
from engine.observe.host.processes import path_in_root, proc_text
from engine.observe.host.readings import reading

DOCKER_TIMEOUT_S = 3.0
MAX_NAME_CHARS = 63
"""PostgreSQL's limit for the name of a role."""


@reading("postgres.image_user", key=lambda server: server.pid)
def image_superuser(server: ServerProcess) -> str:
    """Return the name that was chosen with ``POSTGRES_USER``, or an empty string.

    This is one reading, because the environment also has the superuser's password.
    """
    name = _named_in(proc_text(server.pid, "environ").split("\0"), server.pid)
    if not name and server.container:
        # Newer images remove the variable before they start the server.
        with suppress(OSError, msgspec.DecodeError):
            return _configured_name(server.container, server.pid)
    return name


@lru_cache(maxsize=64)
def _configured_name(container: str, pid: int) -> str:
    argv = ("docker", "inspect", "--format", "{{json .Config.Env}}", container)
    output = HOST.run(ProgramTest.SYSTEM_QUERY, argv, DOCKER_TIMEOUT_S, variables=os.environ).stdout
    return _named_in(msgspec.json.decode(output, type=list[str]), pid)


def _named_in(environment: list[str], pid: int) -> str:
    variables = {name: value for name, _, value in (it.partition("=") for it in environment)}
    file = variables.get("POSTGRES_USER_FILE")
    text = files.regular_text(path_in_root(pid, file), MAX_NAME_CHARS) if file else None
    return variables.get("POSTGRES_USER", "") if text is None else text.partition("\n")[0].strip()
