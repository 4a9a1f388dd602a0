"""The extension point through which an orchestrator observes the changes of its own objects. No I/O."""

from collections.abc import Callable, Collection, Iterable, Mapping
from typing import Any, NamedTuple

from engine.core.integrations import ExtensionPoint
from engine.observe.changes.observer import Observer


class ObserverInputs(NamedTuple):
    """What an orchestrator's observers are given."""

    bindings: Mapping[str, Any]
    """The orchestrator's own bindings, by service."""
    revision_of: Callable[[str], str] | None
    """Returns a text that changes whenever a service's objects may have changed."""
    may_keep: Callable[[], bool]
    """Checks whether the observer may change the machine to keep a state, as by tagging an image."""
    trusted: Callable[[], Collection[str]]
    """Returns the services whose own modes allow that."""


OBSERVERS = ExtensionPoint[Callable[[ObserverInputs], Iterable[Observer]]]("observer")
