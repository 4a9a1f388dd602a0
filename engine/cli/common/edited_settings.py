"""Validation and writing of settings files that commands generate or edit."""

import secrets
from collections.abc import Callable
from pathlib import Path

from engine.cli import CommandError
from engine.core.codec import Malformed
from engine.core.io.toml_files import replace_toml


def validate_settings_text(
    text: str, file: Path, read: Callable[[Path], object] | None = None
) -> None:
    """Check that ``text`` is valid content for the settings ``file``, without changing that file.

    ``read`` is the parser to check with. It defaults to the settings loader.

    Raises:
        CommandError: The text is invalid.
    """
    # Imported late: discovery and --help do not need the settings loader.
    from engine.config.loader import read_settings

    # In the same directory, because the settings may contain relative paths.
    draft = file.with_name(f"draft-{secrets.token_hex(4)}.toml")
    try:
        replace_toml(draft, text)
        (read or read_settings)(draft)
    except Malformed as error:
        why = str(error).removeprefix(f"{draft}: ")
        raise CommandError(
            f"{file} was not written, because the result would be invalid: {why}"
        ) from None
    finally:
        draft.unlink(missing_ok=True)


def write_settings_text(file: Path, text: str) -> None:
    """Write ``text`` to ``file`` atomically and print a confirmation."""
    replace_toml(file, text)
    print(f"wrote {file}", flush=True)
