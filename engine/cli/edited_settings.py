"""Settings that a command writes for people: only what the engine reads gets into their file."""

import secrets
from collections.abc import Callable
from pathlib import Path

from engine.cli import CommandError
from engine.codec import Malformed
from engine.toml_files import replace_toml

__all__ = ["check", "put"]


def check(text: str, file: Path, read: Callable[[Path], object] | None = None) -> None:
    """Refuse to write what the engine would refuse to ``read``: as settings, unless it is something else.

    Raises:
        CommandError: says why.
    """
    # The command that edits settings first looks around, and its help loads nothing of this.
    from engine.settings import read_settings

    # Beside it, since it may name files from where it lies.
    draft = file.with_name(f"draft-{secrets.token_hex(4)}.toml")
    try:
        draft.write_text(text, encoding="utf-8")
        (read or read_settings)(draft)
    except Malformed as error:
        why = str(error).removeprefix(f"{draft}: ")
        raise CommandError(f"{file} would not be readable: {why}; nothing was written") from None
    finally:
        draft.unlink(missing_ok=True)


def put(file: Path, text: str) -> None:
    """Write ``text`` into ``file`` at once, and say so."""
    replace_toml(file, text)
    print(f"wrote {file}", flush=True)
