"""The interface of a remedy: the agents' rules for one family of guarded actions. No I/O."""

from abc import ABC, abstractmethod
from typing import NamedTuple

from msgspec.structs import replace

from engine.consensus.state_machine import IncidentLifecycleState, IncidentStateMachine
from engine.core.types import AssessmentVerdict, GuardedAction, Hypothesis
from engine.diagnosis.direct_causes import DirectCause
from engine.telemetry.sliding_window import SlidingWindow


class IncidentView(NamedTuple):
    """What one agent knows about an incident when it proposes or assesses a fix."""

    incident: IncidentLifecycleState
    machine: IncidentStateMachine
    window: SlidingWindow
    """The agent's own telemetry."""
    cause: DirectCause | None
    """The finding that explains the incident, in this agent's opinion."""
    now_ms: int


class Remedy(ABC):
    """Proposes guarded actions of some types, and assesses those that other agents propose."""

    actions: tuple[type[GuardedAction], ...]
    """The types of action for which this remedy is responsible."""

    @abstractmethod
    def propose(self, hypothesis: Hypothesis, view: IncidentView) -> list[GuardedAction]:
        """Return the actions that would fix the hypothesis's fault, least destructive first.

        The hypothesis names no service if a finding about a whole machine explains the incident.
        """

    @abstractmethod
    def assess(
        self, action: GuardedAction, hypothesis: Hypothesis, view: IncidentView
    ) -> AssessmentVerdict:
        """Judge an action by this agent's own readings. Abstain while those are missing or old."""

    @abstractmethod
    def is_outdated(self, action: GuardedAction, window: SlidingWindow, now_ms: int) -> bool:
        """Check whether current readings show that the action's target has changed or gone."""

    def suspect(self, view: IncidentView) -> Hypothesis | None:
        """Return a hypothesis of this remedy's own, which is used if the diagnosis names no suspect."""
        return None

    def is_pending(self, hypothesis: Hypothesis, view: IncidentView) -> bool:
        """Check whether readings that are due shortly, such as a verdict, may justify an action.

        The incident then waits a limited time before it is escalated or a service is restarted.
        """
        return False

    def steps(self, action: GuardedAction, view: IncidentView) -> tuple[GuardedAction, ...]:
        """Return all actions of the plan that begins with ``action``. Each is assessed separately."""
        return (action,)

    def explain(
        self, action: GuardedAction, suspected: Hypothesis, view: IncidentView
    ) -> Hypothesis:
        """Return the hypothesis that the plan states. It must name the action's service."""
        return replace(suspected, service=action.service)
