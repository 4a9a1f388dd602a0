"""The key that signs the links to the incident web pages. Deleting its file revokes all links."""

import secrets
from pathlib import Path

import structlog

from engine.core.io.files import PRIVATE, replace_file

KEY_BYTES = 32

log = structlog.get_logger()


def load_or_create_link_key(path: Path) -> bytes:
    """Return the key in the file ``path``, creating it if it is missing.

    If the file can be neither read nor created, return empty bytes, which disables links.
    """
    try:
        if found := _read(path):
            return found
        made = secrets.token_bytes(KEY_BYTES)
        replace_file(path, made, mode=PRIVATE, durable=True)
    except OSError as error:
        log.warning("no_links", why=f"{path.name}: {error.strerror}")
        return b""
    return made


def _read(path: Path) -> bytes:
    try:
        with path.open("rb") as file:
            found = file.read(KEY_BYTES + 1)
    except FileNotFoundError:
        return b""
    return found if len(found) == KEY_BYTES else b""
