"""Custom key bindings from a TOML file, with lines such as ``approve = "A"``.

The table ``[keys]`` configures the console, and the table ``[window]`` configures the 3D window.
"""

import json
import tomllib
from collections.abc import Collection
from pathlib import Path

import platformdirs


class BadKeymap(ValueError):
    """The keymap file is invalid. The message names the file, the location and the fix."""


def default_keymap_path() -> Path:
    """Return the default path of the keymap file, in the user's configuration directory."""
    return Path(platformdirs.user_config_dir("incident-commander")) / "keys.toml"


TABLES = ("keys", "window")
"""Names of the TOML tables for the console and for the window."""
MAX_BYTES = 16 << 10
"""Maximum file size: four times what one line for every key in both tables needs."""
MAX_DOTS = 256
"""Maximum number of dots in the file.

Valid files have few dots, and the time to parse a dotted TOML key is quadratic in their number.
"""


def read_keymap(path: Path, known: Collection[str], table: str = "keys") -> dict[str, str]:
    """Read one table of a TOML keymap file and return the keys bound to each action.

    Several keys for one action are separated by commas. Only the given action names are valid.

    Raises:
        BadKeymap: The file is unreadable, is not valid TOML or names an unknown action.
    """
    try:
        with path.open("rb") as file:
            data = file.read(MAX_BYTES + 1)
        if len(data) > MAX_BYTES or data.count(b".") > MAX_DOTS:
            raise BadKeymap(
                f"{path}: too long for a key bindings file; remove everything except key bindings"
            )
        content = tomllib.loads(data.decode(json.detect_encoding(data)))
    except OSError as error:
        raise BadKeymap(f"{path}: cannot read the key bindings: {error.strerror}") from None
    except BadKeymap:
        raise
    except (ValueError, RecursionError) as error:  # Invalid TOML or UTF-8, or a huge number.
        raise BadKeymap(f"{path}: {error}") from None
    keys = content.get(table, {})
    if not isinstance(keys, dict) or set(content) - set(TABLES):
        raise BadKeymap(
            f"{path}: only two tables are allowed: [keys] for the console and [window] "
            'for the window, with lines like approve = "A"'
        )
    for name, value in keys.items():
        if name not in known:
            raise BadKeymap(
                f"{path}: unknown action {name!r}; valid actions: {', '.join(sorted(known))}"
            )
        if not isinstance(value, str) or not value.strip():
            raise BadKeymap(f'{path}: {name} must be a key in quotes, like "A" or "ctrl+a"')
    return dict(keys)
