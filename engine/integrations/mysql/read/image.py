"""Finds the password of root in a container of the official MariaDB or MySQL image."""

import stat

from engine.observe.checks.datastores.profile import ServerProcess, SetupPassword
from engine.observe.checks.datastores.read.credentials import MAX_FILE_BYTES
from engine.observe.host import files
from engine.observe.host.processes import environment_of, path_in_root

_VARIABLES = ("MARIADB_ROOT_PASSWORD", "MYSQL_ROOT_PASSWORD")
"""In the order in which MariaDB's image prefers them."""


def image_root_password(server: ServerProcess) -> SetupPassword | None:
    """Return the password that the image sets in an empty data directory. It may have changed since."""
    variables = environment_of(server.pid) if server.container else {}
    for name in _VARIABLES:
        if password := variables.get(name):
            return SetupPassword(name, password)
        if (file := variables.get(f"{name}_FILE")) and (password := _password_in(file, server)):
            return SetupPassword(f"{name}_FILE", password)
    return None


def _password_in(file: str, server: ServerProcess) -> str:
    """Return the text of a file whose mode lets the server read it, because the server receives that text."""
    path = path_in_root(server.pid, file)
    if (found := files.status_or_none(path, follow=False)) is None:
        return ""
    needed = stat.S_IRGRP if found.st_gid == server.gid else stat.S_IROTH
    if found.st_uid != server.uid and not found.st_mode & needed:
        return ""
    return (files.regular_text(path, MAX_FILE_BYTES, follow=False) or "").rstrip("\n")
