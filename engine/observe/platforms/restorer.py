"""The interface through which an orchestrator restores the parts of a service that it owns."""

from abc import ABC, abstractmethod
from collections.abc import Callable, Mapping, Sequence
from typing import Any, NamedTuple

from engine.core.integrations import ExtensionPoint
from engine.observe.changes.observer import Part
from engine.observe.platforms.action_context import ActionContext


class PartChange(NamedTuple):
    """One part of a service as it is now and as it is to be restored."""

    current: Part | None
    """None if the part has been deleted."""
    saved: Part | None
    """None if the part did not exist in the saved state."""

    @property
    def part(self) -> Part:
        """The saved part, or the current one if the part is new."""
        found = self.saved or self.current
        assert found is not None, "a changed part exists before or after the change"
        return found


class Restorer(ABC):
    """Restores the parts whose ``Part.restore`` has the key ``key``, such as a container's image.

    Files, links and checkouts are restored and validated first. ``restore`` must then leave the
    service running with the restored parts, because no restart follows.
    """

    key: str

    @abstractmethod
    async def dry_run(self, service: str, changes: Sequence[PartChange]) -> tuple[str, ...]:
        """Check that the parts can be restored, and list what ``restore`` would do.

        Raises:
            ActionRefusedError: The parts cannot be restored safely.
        """

    @abstractmethod
    async def restore(
        self, service: str, changes: Sequence[PartChange], context: ActionContext
    ) -> str:
        """Restore the parts, and return the reason for a failure or an empty string.

        Raises:
            ActionRefusedError: The action was refused, and this restorer changed nothing.
        """


RESTORERS = ExtensionPoint[Callable[[Mapping[str, Any]], Restorer]]("restorer")
"""Each creates an orchestrator's restorer from that orchestrator's bindings, by service."""
