"""The interface of a program that responds to the scorecard's scenarios. No I/O."""

from collections.abc import Sequence
from contextlib import AbstractAsyncContextManager
from typing import Protocol

from lab.harness.fleets import Scenario
from lab.scorecard.observations import Observations
from lab.scorecard.recording import Recording

PRODUCT = "incident-commander"
MONIT = "monit"
INSPECT = "inspect"
RESPONDERS = (PRODUCT, MONIT, INSPECT)


class Responder(Protocol):
    """A program that monitors a test fleet and acts on its faults: Incident Commander or Monit."""

    observations: Observations

    def running(self) -> AbstractAsyncContextManager[None]:
        """Run the responder within this context."""
        ...

    def undoing(self) -> AbstractAsyncContextManager[None]:
        """Return the context in which the scorecard undoes a scenario."""
        ...

    @property
    def is_ready(self) -> bool:
        """Whether the responder can act."""
        ...

    @property
    def why_not_ready(self) -> str:
        """The error to report if the responder does not become ready."""
        ...

    @property
    def has_open_incident(self) -> bool:
        """Whether the responder still reports a problem."""
        ...

    def require_running(self) -> None:
        """Raise ``HarnessError`` if the responder has exited or can no longer be observed."""
        ...

    def complete(self, recording: Recording) -> Recording:
        """Return ``recording`` with the observations that only this responder has."""
        ...

    def is_settled(self, scenario: Scenario, recording: Recording) -> bool:
        """Check whether a scenario can end, because waiting longer would not change its score."""
        ...

    async def read_diagnoses(self) -> None:
        """Add the current diagnosis of each incident to the observations."""
        ...

    async def read_changes(self) -> None:
        """Add the current entries of the change log to the observations."""
        ...

    def outputs_with(self, secrets: Sequence[str]) -> tuple[str, ...]:
        """Return the names of the responder's outputs that contain one of ``secrets``."""
        ...

    async def resolve_incidents(self) -> None:
        """Clear the problems that the responder still reports, as an operator would."""
        ...
