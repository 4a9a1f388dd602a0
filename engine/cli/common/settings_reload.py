"""Passes edited settings to a running instance, and explains which changes need another step."""

from collections.abc import Iterator
from pathlib import Path

from engine.cli.common.unit_paths import restart_command
from engine.config.loader import EngineSettings, copy_settings, settings_of
from engine.core.codec import encoded_fields
from engine.core.installation import COMMAND
from engine.core.io.files import replace_file
from engine.core.io.toml_files import make_private, toml_text
from engine.core.paths import DataPaths
from engine.core.process.instance_lock import lock_holder_pid
from engine.migrations.settings import read_aliased_toml

_RELOADED_LIVE = frozenset(
    {
        *("alerts", "cloudwatch", "doors", "environment", "expect", "health", "host"),
        *("limit", "log", "mcp", "prometheus", "promise"),
    }
)
"""Sections that the engine reloads while it runs (``engine.config.reload``)."""
_POLICY_SECTIONS = frozenset({"policy", "automation", "handover"})
_FLEET_SECTIONS = frozenset({"fleet", "resources", "action", "kubernetes", "discovery"})
"""Sections whose changes are applied and reported as a fleet change."""


def reload_settings(
    paths: DataPaths, file: Path, former: EngineSettings | None, settings: EngineSettings
) -> Iterator[str]:
    """Copy the settings ``file`` into the data directory, and yield when each change will take effect.

    ``former`` and ``settings`` are the parsed old and new settings.
    """
    changed = _changed(former, settings)
    key = read_aliased_toml(file, "settings").key
    make_private(file)
    copy_settings(toml_text(file), paths)
    replace_file(paths.settings_origin, f"{file.resolve()}\n")
    if now := changed & _RELOADED_LIVE:
        yield f"reloaded within seconds: {', '.join(sorted(map(key, now)))}"
    if policy_sections := changed & _POLICY_SECTIONS:
        yield f"not applied yet: {', '.join(sorted(policy_sections))}. To apply: {COMMAND} policy set {file}"
    if later := changed - _RELOADED_LIVE - _POLICY_SECTIONS:
        yield (
            f"takes effect after an engine restart: {', '.join(sorted(map(key, later)))}. "
            f"To restart: {_restart_hint(paths, file)}"
        )


def has_live_changes(paths: DataPaths, settings: EngineSettings) -> bool:
    """Check whether ``settings`` changes any section that the running engine reloads."""
    return not _RELOADED_LIVE.isdisjoint(_changed(settings_of(paths), settings))


def _changed(former: EngineSettings | None, settings: EngineSettings) -> set[str]:
    before, after = encoded_fields(former or EngineSettings()), encoded_fields(settings)
    return {name for name in after.keys() - _FLEET_SECTIONS if before[name] != after[name]}


def _restart_hint(paths: DataPaths, file: Path) -> str:
    """Return the command that restarts the engine."""
    if unit := restart_command(file):
        return unit
    pid = lock_holder_pid(paths.engine)
    return (
        f"{f'kill {pid}' if pid else 'stop the engine'}, then {COMMAND} serve engine --config "
        f"{file}"
    )
