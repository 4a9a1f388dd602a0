"""A digest by which a remote operator checks that an engine has the same services in its settings."""

from functools import lru_cache

from engine.config.loader import EngineSettings, binding_digests, settings_of
from engine.core.codec import Malformed, digest_of, encode
from engine.core.paths import DataPaths


def settings_digest(settings: EngineSettings) -> str:
    """Return a digest of the resources, actions and discovery scopes.

    It covers only what the ledger pins as well, so it reveals nothing about a password.
    """
    pinned = (
        sorted(binding_digests(settings).items()),
        [(it.service, it.trigger) for it in settings.action],
        [it for scope in settings.workload_scopes for it in scope.watched],
        settings.discovery.watch if settings.discovery else None,
    )
    return digest_of("pinned-settings", encode(pinned)).hex()


def stored_settings_digest(paths: DataPaths) -> str:
    """Return the digest of the instance's settings, or "" if they cannot be read."""
    try:
        found = paths.settings.stat()
        return _digest_of_version(paths, (found.st_ino, found.st_mtime_ns))
    except OSError, Malformed:
        return ""


@lru_cache(maxsize=1)  # A waiting command asks four times a second.
def _digest_of_version(paths: DataPaths, _version: tuple[int, int]) -> str:
    settings = settings_of(paths)
    return settings_digest(settings) if settings is not None else ""
