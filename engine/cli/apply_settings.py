"""Applies a settings file to a running instance."""

import subprocess
import sys
from pathlib import Path

from engine.cli.instance_config import waiting
from engine.cli.settings_reload import is_awaited
from engine.config.loader import read_settings
from engine.core.paths import RunPaths
from engine.server.agent_replacement import MAIN

__all__ = ["order", "order_fleet"]


def order_fleet(config: Path, paths: RunPaths) -> None:
    """Apply ``config`` to the instance at ``paths`` if its fleet or telemetry sources differ."""
    if waiting(paths, config).fleet or is_awaited(paths, read_settings(config)[0]):
        order("fleet", config, paths)


def order(what: str, config: Path, paths: RunPaths) -> None:
    """Run ``main.py WHAT set CONFIG`` for the instance at ``paths``."""
    argv = [sys.executable, str(MAIN), what, "set", str(config), "--run-dir", str(paths.root)]
    # The command prints its own errors, and the instance keeps its current settings.
    subprocess.run(argv, check=False)
