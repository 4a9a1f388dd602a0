"""The interface of a remedy: the agents' rules for one family of actions. No I/O."""

from abc import ABC, abstractmethod
from collections.abc import Sequence
from enum import Enum
from typing import NamedTuple, Protocol

from msgspec.structs import replace

from engine.agents.diagnosis.collection import collect_evidence, collect_ranking
from engine.agents.diagnosis.decision import decide
from engine.agents.diagnosis.direct_causes import DirectCause, Outage
from engine.agents.diagnosis.model import Decision
from engine.agents.diagnosis.scope import initial_services
from engine.agents.planning.past_attempts import restarted_services, was_tried
from engine.consensus.state_machine import IncidentLifecycleState, IncidentStateMachine
from engine.core.types import AssessmentVerdict, Hypothesis, RemediationPlan, Repair
from engine.observe.telemetry.sliding_window import SlidingWindow


class Readings(Protocol):
    """An agent's telemetry at one time."""

    @property
    def window(self) -> SlidingWindow:
        """The agent's own telemetry."""
        ...

    @property
    def now_ms(self) -> int:
        """The current Unix time."""
        ...


class IncidentView(NamedTuple):
    """What one agent knows about an incident when it proposes or assesses a fix."""

    incident: IncidentLifecycleState
    state_machine: IncidentStateMachine
    window: SlidingWindow
    """The agent's own telemetry."""
    cause: DirectCause | None
    """The finding that explains the incident, in this agent's opinion."""
    now_ms: int
    decision: Decision | None = None
    """The agent's current diagnosis. A caller without a planner may leave it out."""

    def diagnosis(self, *, is_ranked: bool = False) -> Decision:
        """Return ``decision``, or else diagnose now: with a new ranking of the services if ``is_ranked``."""
        if self.decision is not None:
            return self.decision
        incident, state_machine, window = self.incident, self.state_machine, self.window
        outage = Outage(initial_services(incident, state_machine.manifest), self.now_ms)
        evidence = collect_evidence(incident, state_machine, window, outage, self.now_ms)
        if is_ranked:
            ranking = collect_ranking(
                incident, state_machine, window, evidence, replaced=restarted_services(incident)
            )
            evidence = replace(evidence, ranking=ranking)
        return decide(evidence)


class Screening(Enum):
    """What the planner does with a plan that the catalogue permits."""

    PROPOSE = "propose"
    SKIP = "skip"
    """Try the next action."""
    STOP = "stop"
    """Propose nothing now, because a less fitting action must not take this one's place."""


class Remedy(ABC):
    """Proposes actions of some types, and assesses those that other agents propose."""

    actions: tuple[type[Repair], ...]
    """The types of action for which this remedy is responsible."""
    kind: str = ""
    """For a remedy of generic actions, the name of their rule in the catalogue."""
    requirement: str = "the fault that the action removes"
    """What an agent's readings must show. It completes the reason for a vote."""

    @abstractmethod
    def propose(self, hypothesis: Hypothesis, view: IncidentView) -> Sequence[Repair]:
        """Return the actions that would fix the hypothesis's fault, least destructive first.

        The hypothesis names no service if a finding about a whole machine explains the incident.
        """

    @abstractmethod
    def assess(
        self, action: Repair, hypothesis: Hypothesis, view: IncidentView
    ) -> AssessmentVerdict:
        """Judge an action by this agent's own readings. Abstain while those are missing or old."""

    @abstractmethod
    def is_outdated(self, action: Repair, window: SlidingWindow, now_ms: int) -> bool:
        """Check whether current readings show that the action's target has changed or gone."""

    def suspect(self, view: IncidentView) -> Hypothesis | None:
        """Return the subject of an action that needs no diagnosis, because the user defined its trigger."""
        return None

    def is_pending(self, hypothesis: Hypothesis, view: IncidentView) -> bool:
        """Check whether readings that are due shortly, such as a verdict, may justify an action.

        The incident then waits a limited time before it is escalated or a service is restarted.
        """
        return False

    def steps(self, action: Repair, view: IncidentView) -> tuple[Repair, ...]:
        """Return all actions of the plan that begins with ``action``. Each is assessed separately."""
        return (action,)

    def explain(self, action: Repair, suspected: Hypothesis, view: IncidentView) -> Hypothesis:
        """Return the hypothesis that the plan states. It must name the action's service."""
        return replace(suspected, service=action.service)

    def screen(self, plan: RemediationPlan, view: IncidentView) -> Screening:
        """Decide whether ``plan`` may be proposed. It must be untried, and no deployment may hold it."""
        is_held = any(is_on_hold(it, view.window) for it in plan.actions)
        return (
            Screening.SKIP
            if is_held or was_tried(plan.actions[0], view.incident)
            else Screening.PROPOSE
        )


def is_on_hold(action: Repair, window: SlidingWindow) -> bool:
    """Check whether a deployment or a package upgrade forbids actions on the action's service."""
    observed = window.life(action.service)
    return observed is not None and bool(observed.life.hold)
