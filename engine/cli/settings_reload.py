"""Passes edited settings to a running instance, and explains which changes need another step."""

from collections.abc import Iterator
from pathlib import Path

from engine.cli.unit_paths import restart
from engine.config.loader import Settings, settings_of
from engine.core.io.files import replace_file
from engine.core.io.toml_files import toml_text
from engine.core.paths import RunPaths
from engine.core.process.instance_lock import holder_of

__all__ = ["is_awaited", "take_up"]

_AT_ONCE = frozenset(
    {
        *("alerts", "cloudwatch", "doors", "environment", "health", "host"),
        *("limit", "log", "mcp", "prometheus", "promise"),
    }
)
"""Sections that the engine reloads while it runs (``engine.config.reload``)."""
_BY_POLICY = frozenset({"policy", "automation", "handover"})
_ORDERED = frozenset({"fleet", "resources"})
"""Sections whose changes are applied and reported as a fleet change."""


def take_up(
    paths: RunPaths, file: Path, former: Settings | None, settings: Settings
) -> Iterator[str]:
    """Copy ``file`` into the data directory, and yield messages on when each change takes effect.

    ``former`` and ``settings`` are the parsed old and new settings.
    """
    changed = _changed(former, settings)
    replace_file(paths.settings, toml_text(file))
    replace_file(paths.settings_place, f"{file.resolve()}\n")
    if now := changed & _AT_ONCE:
        yield f"taken up within seconds: {', '.join(sorted(now))}"
    if law := changed & _BY_POLICY:
        yield f"not in force yet: {', '.join(sorted(law))}; order it: main.py policy set {file}"
    if later := changed - _AT_ONCE - _BY_POLICY:
        yield (
            f"counts from the next start of the engine on: {', '.join(sorted(later))}; "
            f"start it anew: {_restart(paths, file)}"
        )


def is_awaited(paths: RunPaths, settings: Settings) -> bool:
    """Check whether ``settings`` changes any section that the running engine reloads."""
    return not _AT_ONCE.isdisjoint(_changed(settings_of(paths), settings))


def _changed(former: Settings | None, settings: Settings) -> set[str]:
    before = former or Settings()
    fields = set(Settings.__struct_fields__) - _ORDERED
    return {it for it in fields if getattr(before, it) != getattr(settings, it)}


def _restart(paths: RunPaths, file: Path) -> str:
    """Return the command that restarts the engine."""
    if unit := restart(file):
        return unit
    pid = holder_of(paths.engine)
    return f"{f'kill {pid}' if pid else 'end it'}, then main.py engine --config {file}"
