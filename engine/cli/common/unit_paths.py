"""Paths of the systemd unit that belongs to a settings file."""

import os
from pathlib import Path

from engine.core.installation import PACKAGE

SYSTEM = Path("/etc/systemd/system")


def engine_unit_path(config: Path, directory: Path) -> Path:
    """Return the path of the engine's systemd unit for a settings file, in the given unit directory."""
    stem = "".join(it if it.isalnum() or it in "-_." else "-" for it in config.stem)
    return directory / f"{'' if stem.startswith(PACKAGE) else f'{PACKAGE}-'}{stem}.service"


def node_unit_path(directory: Path, units: Path) -> Path:
    """Return the path of a node's systemd unit file, given the node's data directory and the unit directory."""
    return units / f"{PACKAGE}-place-{directory.name}.service"


def user_unit_dir() -> Path:
    """Return the directory of the current user's systemd units."""
    configured = os.environ.get("XDG_CONFIG_HOME")
    return (Path(configured) if configured else Path.home() / ".config") / "systemd" / "user"


def restart_command(config: Path) -> str:
    """Return the command that restarts the engine for ``config``, or "" if it has no systemd unit."""
    if engine_unit_path(config, SYSTEM).exists():
        return f"sudo systemctl restart {engine_unit_path(config, SYSTEM).name}"
    unit = engine_unit_path(config, user_unit_dir())
    return f"systemctl --user restart {unit.name}" if unit.exists() else ""
