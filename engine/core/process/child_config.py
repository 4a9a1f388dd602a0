"""Configuration files and secrets that only one child process of the engine receives."""

import os
from collections.abc import Generator, Iterable
from contextlib import contextmanager
from pathlib import Path

import msgspec

from engine.core.codec import Malformed
from engine.core.io.files import PRIVATE, replace_file


def write_child_config(path: Path, orders: msgspec.Struct) -> None:
    """Write a child's configuration, which takes effect at its next start."""
    path.parent.mkdir(mode=0o700, parents=True, exist_ok=True)
    replace_file(path, msgspec.json.encode(orders), mode=PRIVATE)


def read_child_config[ConfigT: msgspec.Struct](path: Path, kind: type[ConfigT]) -> ConfigT:
    """Read a child's configuration.

    Raises:
        Malformed: The file is missing or invalid.
    """
    try:
        return msgspec.json.decode(path.read_bytes(), type=kind)
    except OSError as error:
        raise Malformed(
            f"{path}: {error.strerror}. Start the engine, which writes this file."
        ) from None
    except msgspec.DecodeError as error:
        raise Malformed(f"{path}: {error}. Restart the engine.") from None


def read_secret_file(path: Path, called: str, *, may_be_missing: bool = False) -> str:
    """Read a secret from a file. Error messages refer to the secret by the given name.

    Raises:
        Malformed: The file is readable by other users, or cannot be read.
    """
    try:
        if path.stat().st_mode & 0o077:
            raise Malformed(f"{path}: other users can read this {called}. Run: chmod 600 {path}")
        return path.read_text(encoding="utf-8").strip()
    except (OSError, UnicodeDecodeError) as error:
        if may_be_missing and isinstance(error, FileNotFoundError):
            return ""
        raise Malformed(f"{path}: cannot read the {called}: {type(error).__name__}") from None


@contextmanager
def hidden_environment(variables: Iterable[str]) -> Generator[dict[str, str]]:
    """Temporarily remove ``variables`` from the environment that children inherit, and yield their values."""
    kept = {name: os.environ.pop(name) for name in variables if name in os.environ}
    try:
        yield kept
    finally:
        os.environ.update(kept)
