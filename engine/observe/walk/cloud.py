"""The interface of a platform that walks its own resources, because no test can run inside them. No I/O."""

from abc import abstractmethod
from collections.abc import Callable, Iterable, Mapping
from typing import Any

from engine.core.integrations import ExtensionPoint
from engine.observe.checks.collector import Collector
from engine.observe.walk.model import Walk


class CloudCollector(Collector):
    """Reports the map, the sites and the walked causes of one part of a cloud."""

    is_of_cloud = True

    @abstractmethod
    def walk_now(self, target: str) -> list[Walk]:
        """Return the walk of ``target``, or all that find a problem. Any thread may call this method.

        Raises:
            Malformed: ``target`` is none of its sites and services.
            CheckUnavailableError: The cloud has not been read.
        """


CLOUD_COLLECTORS = ExtensionPoint[
    Callable[[Callable[[], Mapping[str, Any]]], Iterable[CloudCollector]]
]("cloud_collectors")
"""Creates a platform's collectors from a function that returns its current bindings, by service."""
