"""The extension point through which a cluster adds its objects to the map."""

from collections.abc import Callable, Mapping
from typing import Any, Protocol

from engine.core.integrations import ExtensionPoint
from engine.observe.checks.mapping.collectors import MapExtension


class ClusterMap(Protocol):
    """Follows the objects of one orchestrator's clusters."""

    def snapshot(self, workloads: Mapping[str, Any], /) -> MapExtension:
        """Return what the clusters show about the services with these bindings."""
        ...


CLUSTER_MAPS = ExtensionPoint[Callable[[], ClusterMap]]("cluster_map")
