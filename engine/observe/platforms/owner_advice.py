"""The extension point for advice about a service that a deployment tool, such as Helm, owns. No I/O."""

from collections.abc import Callable
from typing import Any, NamedTuple, Protocol

from engine.core.integrations import ExtensionPoint
from engine.observe.changes.observer import ChangeOwner
from engine.observe.fleet.findings import OrchestratorFinding


class _Remedy(Protocol):
    def __call__(
        self,
        finding: OrchestratorFinding,
        binding: Any,  # noqa: ANN401 -- of its own kind
        owner: ChangeOwner | None,
        *,
        is_release: bool,
    ) -> str: ...


class OwnerAdvice(NamedTuple):
    """An orchestrator's advice, which respects the owner of a service."""

    remedy: _Remedy
    """Returns the next step for a finding, without a command that the owner would undo."""
    source: Callable[[ChangeOwner], str]
    """Names the place in which a person changes the service."""
    is_rollback_command: Callable[[OrchestratorFinding, ChangeOwner, bool], bool] | None = None
    """Checks whether ``remedy`` ends with the owner's own rollback command. The flag is ``is_release``."""


OWNER_ADVICE = ExtensionPoint[OwnerAdvice]("owners")
