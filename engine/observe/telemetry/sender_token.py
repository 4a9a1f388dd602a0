"""Bearer tokens for the ingest endpoint, either supplied by the user or generated."""

import os
from pathlib import Path

from engine.core.codec import Malformed
from engine.core.io.files import PRIVATE, replace_file
from engine.core.io.shared_files import own_exchange
from engine.core.net.token import TOKEN_BYTES, load_or_create_token
from engine.core.paths import DataPaths


def sender_token(paths: DataPaths, file: str = "", variable: str = "") -> str:
    """Return the ingest token from the environment ``variable`` or ``file``, or else a generated one.

    A missing file is created. A token from a variable or file outlives the data directory, so
    senders need no reconfiguration. It is also copied into the data directory.

    Raises:
        Malformed: The variable is not set, the file is not private, or the token is invalid.
    """
    # An isolated agent receives a copy of the token that the engine uses.
    if not (file or variable) or own_exchange() is not None:
        return load_or_create_token(paths.ingest_token)
    token = (
        checked_token(variable, os.environ.get(variable, ""))
        if variable
        else load_or_create_token(Path(file).expanduser())
    )
    if not paths.ingest_token.exists() or paths.ingest_token.read_text().strip() != token:
        replace_file(paths.ingest_token, f"{token}\n", mode=PRIVATE)
    return token


def agent_token(paths: DataPaths, agent: str) -> str:
    """Return the token for the port of ``agent``. Telemetry sent with it counts as direct, not relayed.

    Raises:
        Malformed: The token file is not private or contains no token.
    """
    return load_or_create_token(agent_token_path(paths, agent))


def agent_token_path(paths: DataPaths, agent: str) -> Path:
    """Return the file with the token for the port of ``agent``."""
    return paths.secrets / f"ingest-{agent}.token"


def checked_token(variable: str, value: str) -> str:
    """Return the ingest token in the ``value`` of ``variable``, or raise ``Malformed``."""
    token = value.strip()
    hint = f"run: export {variable}=$(openssl rand -hex 32)"
    if not token:
        raise Malformed(f"[ingest]: the environment variable {variable} is not set; {hint}")
    if len(token) < TOKEN_BYTES or not (token.isascii() and token.isprintable()) or " " in token:
        raise Malformed(
            f"[ingest]: {variable} must hold a token of at least {TOKEN_BYTES} characters; {hint}"
        )
    return token
