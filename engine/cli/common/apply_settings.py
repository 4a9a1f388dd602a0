"""Applies a settings file to a running instance."""

import subprocess
import sys
from pathlib import Path

from engine.cli.common.instance_config import pending_settings
from engine.cli.common.settings_reload import has_live_changes
from engine.config.loader import read_settings
from engine.core.paths import DataPaths
from engine.server.agent.agent_replacement import MAIN


def apply_fleet_if_changed(config: Path, paths: DataPaths) -> None:
    """Apply the settings file ``config`` to the running instance if it changes services or telemetry."""
    if pending_settings(paths, config).fleet or has_live_changes(paths, read_settings(config)[0]):
        run_set_command("fleet", config, paths)


def run_set_command(what: str, config: Path, paths: DataPaths) -> None:
    """Apply a settings file to a running instance by running ``fleet set`` or ``policy set``.

    The first word of the command, "fleet" or "policy", is passed as an argument.
    """
    argv = [sys.executable, str(MAIN), what, "set", str(config), "--data-dir", str(paths.root)]
    # The command prints its own errors, and the instance keeps its current settings.
    subprocess.run(argv, check=False)
