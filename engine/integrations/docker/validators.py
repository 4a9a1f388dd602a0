"""The commands with which well-known servers check their own configuration. No I/O."""

from collections.abc import Sequence
from itertools import pairwise

from engine.observe.changes.host.servers import SERVERS, Server, server_of


def validation_command(entrypoint: Sequence[str], command: Sequence[str]) -> tuple[str, ...]:
    """Return the command that checks the configuration of a container's server, or ``()``.

    The entry point stays in front of the server, because it may generate files from templates.
    """
    words = [*entrypoint, *command]
    for index in dict.fromkeys((0, len(entrypoint))):
        if index >= len(words) or (found := _checker_of(words[index])) is None:
            continue
        server, program = found
        needed = (*server.prefix_options, *server.file_options, *server.check_options)
        options: list[str] = []
        for word, value in pairwise((*words[index + 1 :], "")):
            if word.partition("=")[0] in needed:
                options += (word,) if "=" in word else (word, value)
        return (*words[:index], program, *server.check, *options)
    return ()


def _checker_of(program: str) -> tuple[Server, str] | None:
    """Return the server that ``program`` is or starts, and the program that checks its files."""
    name = program.rpartition("/")[2]
    for it in SERVERS.all.values():
        if name in it.entry_points:
            return it, it.entry_points[name]
    server = server_of(name)
    return (server, program) if server and server.check else None
