"""What senders of telemetry show: a token of their own, or the one that is made for the run."""

import os
from pathlib import Path

from engine.codec import Malformed
from engine.files import PRIVATE, replace_file
from engine.paths import RunPaths
from engine.stream.token import TOKEN_BYTES, load_or_create_token

__all__ = ["agent_token", "sender_token"]


def sender_token(paths: RunPaths, file: str = "", variable: str = "") -> str:
    """The token in the environment's ``variable`` or in ``file``; else the run's own.

    A file that does not exist yet is made. Either outlives the run, so that no sender has to be told
    anew. Whoever looks into the run's folder finds the same token there.

    Raises:
        Malformed: the variable is not set, the file is not private, or there is no token in it.
    """
    if not (file or variable):
        return load_or_create_token(paths.door_token)
    token = _in_environment(variable) if variable else load_or_create_token(Path(file).expanduser())
    if not paths.door_token.exists() or paths.door_token.read_text().strip() != token:
        replace_file(paths.door_token, f"{token}\n", mode=PRIVATE)
    return token


def agent_token(paths: RunPaths, agent: str) -> str:
    """Return the token that makes telemetry at the port of ``agent`` count as first-hand.

    Raises:
        Malformed: the token file is not private, or has no token in it.
    """
    return load_or_create_token(paths.secrets / f"ingest-{agent}.token")


def _in_environment(variable: str) -> str:
    token = os.environ.get(variable, "").strip()
    mend = f"run: export {variable}=$(openssl rand -hex 32)"
    if not token:
        raise Malformed(f"[doors]: the environment variable {variable} is not set; {mend}")
    if len(token) < TOKEN_BYTES or not (token.isascii() and token.isprintable()) or " " in token:
        raise Malformed(
            f"[doors]: {variable} holds no token of {TOKEN_BYTES} characters or more; {mend}"
        )
    return token
