"""The viewer's own keys, from a TOML file: ``[keys]`` and then ``approve = "A"`` and the like.

The window's keys stand in the same file, in a table of their own: ``[window]``.
"""

import tomllib
from collections.abc import Collection
from pathlib import Path

import platformdirs


class BadKeymap(ValueError):
    """A keymap file that cannot be used; the message names file, place and remedy."""


def default_keymap_path() -> Path:
    """Where the file is looked for when none is named."""
    return Path(platformdirs.user_config_dir("incident-commander")) / "keys.toml"


TABLES = ("keys", "window")
"""The console's keys and the window's."""
MAX_BYTES = 16 << 10
"""A line for each key of both, four times over."""
MAX_DOTS = 256
"""Few keys are dots, and the time to read a name grows with the square of those in it."""
UTF16_MARKS = (b"\xff\xfe", b"\xfe\xff")
"""Windows PowerShell starts the files that it writes with one of these."""


def read_keymap(path: Path, known: Collection[str], table: str = "keys") -> dict[str, str]:
    """Keys by what they do, from one table of the file; several keys are separated by commas.

    Raises:
        BadKeymap: the file cannot be read, is no TOML, or names something that no key does.
    """
    try:
        with path.open("rb") as file:
            data = file.read(MAX_BYTES + 1)
        if len(data) > MAX_BYTES or data.count(b".") > MAX_DOTS:
            raise BadKeymap(f"{path}: longer than any list of keys; remove what is none")
        content = tomllib.loads(data.decode("utf-16" if data[:2] in UTF16_MARKS else "utf-8-sig"))
    except OSError as error:
        raise BadKeymap(f"{path}: cannot read the keys: {error.strerror}") from None
    except BadKeymap:
        raise
    except (ValueError, RecursionError) as error:  # No TOML, no UTF-8, or a number without end.
        raise BadKeymap(f"{path}: {error}") from None
    keys = content.get(table, {})
    if not isinstance(keys, dict) or set(content) - set(TABLES):
        raise BadKeymap(
            f"{path}: only two tables are known: [keys] for the console and [window] for the window, "
            'with lines like approve = "A"'
        )
    for name, value in keys.items():
        if name not in known:
            raise BadKeymap(
                f"{path}: no key does {name!r}; these exist: {', '.join(sorted(known))}"
            )
        if not isinstance(value, str) or not value.strip():
            raise BadKeymap(f'{path}: {name} must be a key in quotes, like "A" or "ctrl+a"')
    return dict(keys)
