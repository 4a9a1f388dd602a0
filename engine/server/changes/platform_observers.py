"""Creates the observers that the services' orchestrators provide."""

import time
from collections.abc import Callable, Collection, Iterator, Mapping

from engine.config.loader import settings_of
from engine.consensus.cluster.policy import automation_for
from engine.core.codec import Malformed
from engine.core.paths import DataPaths
from engine.core.types import Policy
from engine.observe.changes.observer import Observer
from engine.observe.platforms.observers import OBSERVERS, ObserverInputs
from engine.remediation.resources.bindings import LocalBinding

SETTINGS_INTERVAL_S = 30.0
"""How often the settings are read again while they allow no tags."""


def platform_observers(
    bindings: Mapping[str, LocalBinding],
    paths: DataPaths,
    revision_of: Callable[[str], str] | None,
    trusted: Callable[[], Collection[str]] = tuple,
) -> Iterator[Observer]:
    """Create the observers of each orchestrator that runs one of the services."""
    for directory in sorted({it.package_name for it in bindings.values()}):
        if create := OBSERVERS.of(directory):
            own = {name: it for name, it in bindings.items() if it.package_name == directory}
            yield from create(ObserverInputs(own, revision_of, _TagPermission(paths), trusted))


class _TagPermission:
    """Says whether images may be tagged: not while ``[automation]`` allows only observing."""

    def __init__(self, paths: DataPaths) -> None:
        self._paths = paths
        self._next_read = 0.0

    def __call__(self) -> bool:
        if time.monotonic() < self._next_read:
            return False
        try:
            settings = settings_of(self._paths)
        except Malformed:
            settings = None
        if settings is not None and settings.automation != automation_for(Policy.OBSERVE):
            return True
        self._next_read = time.monotonic() + SETTINGS_INTERVAL_S
        return False
