"""Discovery of engines to display: local instances, and remote engines that accepted the user's key."""

from pathlib import Path

from controlroom.shared.fleet_poller import FleetEndpoint
from engine.core.types import Digest
from engine.stream.link import EngineUnavailable
from engine.stream.local_instances import EngineLocator, live_instances
from engine.stream.remote import find_remote_engine
from engine.stream.saved_engines import SavedEngines


class KnownFleets:
    """Callable that lists the fleets of local instances and saved remote engines.

    It caches each engine's details between calls.
    """

    def __init__(self, registry: Path | None = None, engines: SavedEngines | None = None) -> None:
        """Set where to look for engines. Both arguments default to the user's own files.

        Args:
            registry: The registry of the instances on this machine.
            engines: The saved remote engines.
        """
        self._registry = registry
        self._engines = engines or SavedEngines()
        self._remotes: dict[str, tuple[FleetEndpoint, Digest]] = {}
        self._clusters: dict[str, Digest | None] = {}
        """Cluster ID of each local instance, or None if its operator key is unreadable."""

    def __call__(self) -> list[FleetEndpoint]:
        """Return all known fleets, newest first.

        A local instance that is also saved as a remote engine is listed once, as local.
        """
        here = [
            FleetEndpoint(
                instance.root,
                Path(instance.root).name,
                EngineLocator(Path(instance.root), apart=instance.paths.apart),
            )
            for instance in live_instances(self._registry)
        ]
        names = self._engines.names()
        for name in self._remotes.keys() - set(names):
            del self._remotes[name]
        for name in names:
            self._remember(name)
        own = {self._cluster_of(fleet) for fleet in here} if names else set()
        remotes = [self._remotes[name] for name in names if name in self._remotes]
        return [*here, *(fleet for fleet, cluster in remotes if cluster not in own)]

    def _remember(self, name: str) -> None:
        if name in self._remotes:
            return
        try:
            remote = find_remote_engine(name, engines=self._engines)
        except EngineUnavailable:
            return  # Its file is corrupt. The error is reported when the user selects it by name.
        if remote is not None:
            # The suffix "@" keeps the key distinct from the data directory paths of local
            # instances.
            self._remotes[name] = FleetEndpoint(f"{name}@", name, remote), remote.known.cluster

    def _cluster_of(self, fleet: FleetEndpoint) -> Digest | None:
        if fleet.key not in self._clusters:
            try:
                self._clusters[fleet.key] = fleet.locator.operator().cluster
            except EngineUnavailable:
                self._clusters[fleet.key] = None
        return self._clusters[fleet.key]
