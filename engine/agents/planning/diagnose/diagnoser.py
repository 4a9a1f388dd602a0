"""Runs the diagnosis of each open incident once in each step of an agent. No I/O."""

from collections.abc import Collection, Mapping

from msgspec.structs import replace

from engine.agents.diagnosis.collection import collect_evidence, collect_ranking
from engine.agents.diagnosis.decision import decide
from engine.agents.diagnosis.direct_causes import Outage
from engine.agents.diagnosis.incident_evidence import Evidence, OwnRanking
from engine.agents.diagnosis.model import Decision
from engine.agents.diagnosis.timing import REVISION_INTERVAL_MS
from engine.agents.planning.past_attempts import restarted_services
from engine.agents.planning.stopwatch import Now, Stopwatch
from engine.agents.symptoms.probe_evidence import probe_due_in_ms, reported_unhealthy
from engine.consensus.state_machine import (
    IncidentLifecycleState,
    IncidentStateMachine,
    IncidentStatus,
)
from engine.consensus.state_machine.authority import role_of
from engine.consensus.state_machine.revisions import may_revise
from engine.consensus.state_machine.vote_and_approval import AWAITING_DECISION
from engine.core.types import AgentId, AgentRole, IncidentKey, IncidentStep
from engine.observe.telemetry.check_results import TrackedFinding
from engine.observe.telemetry.sliding_window import SlidingWindow

_UNDECIDED = Decision()


class Diagnoser:
    """Holds one agent's current decision for each open incident. All later stages read it here."""

    def __init__(
        self,
        state_machine: IncidentStateMachine,
        window: SlidingWindow,
        stopwatch: Stopwatch,
        agent: AgentId | None = None,
    ) -> None:
        """Diagnose for ``agent``. Without an agent, the services are never ranked."""
        self._state_machine = state_machine
        self._window = window
        self._stopwatch = stopwatch
        self._agent = agent
        self._role = role_of(agent, state_machine.genesis) if agent is not None else None
        self._results: dict[IncidentKey, tuple[Decision, OwnRanking | None]] = {}
        self._ranked_ms: dict[IncidentKey, int] = {}

    def update(
        self,
        outages: Mapping[IncidentKey, Outage],
        findings: Mapping[IncidentKey, Collection[TrackedFinding]],
        now: Now,
    ) -> None:
        """Decide again for each open incident, given its symptoms and its critical findings."""
        self._ranked_ms = {key: it for key, it in self._ranked_ms.items() if key in outages}
        self._results = {}
        for incident in self._state_machine.open_incidents:
            evidence = collect_evidence(
                *(incident, self._state_machine, self._window, outages[incident.key], now.unix_ms),
                open_for_ms=self._stopwatch.open_for_ms(incident, now),
                own_findings=findings.get(incident.key, ()),
            )
            decision, ranking = decide(evidence), None
            if decision.wait is None and self._needs_ranking(incident, now):
                self._ranked_ms[incident.key] = now.monotonic_ms
                ranking = self._ranking(incident, evidence, now)
                decision = decide(replace(evidence, ranking=ranking))
            self._results[incident.key] = decision, ranking

    def decision_of(self, incident: IncidentLifecycleState) -> Decision:
        """Return the decision of the latest update."""
        return self._results.get(incident.key, (_UNDECIDED, None))[0]

    def ranking_of(self, incident: IncidentLifecycleState) -> OwnRanking | None:
        """Return this agent's own ranking, if the latest update computed one."""
        return self._results.get(incident.key, (_UNDECIDED, None))[1]

    def is_diagnosing(self, incident: IncidentLifecycleState) -> bool:
        """Check whether the incident awaits a diagnosis from this agent."""
        is_open = incident.status in (IncidentStatus.OPEN, IncidentStatus.DIAGNOSED)
        return (
            is_open
            and self._should_diagnose(incident)
            and self._agent not in incident.attempt.diagnoses
        )

    def is_revising(self, incident: IncidentLifecycleState) -> bool:
        """Check whether this agent continues the diagnosis of an incident that is with the operators."""
        return self._should_diagnose(incident) and may_revise(self._state_machine, incident)

    def _should_diagnose(self, incident: IncidentLifecycleState) -> bool:
        timed_out = incident.attempt.elapsed.get(IncidentStep.DIAGNOSE, ())
        return self._role is AgentRole.DIAGNOSIS or (
            self._agent is not None and self._state_machine.includes_honest_agent(timed_out)
        )

    def _needs_ranking(self, incident: IncidentLifecycleState, now: Now) -> bool:
        if self.is_revising(incident):
            ranked_ms = self._ranked_ms.get(incident.key)
            return ranked_ms is None or now.monotonic_ms - ranked_ms >= REVISION_INTERVAL_MS
        request = self._state_machine.current_request(incident)
        votes_by_ranking = self._role is AgentRole.DIAGNOSIS or (
            self._agent is not None and request is not None and not request.is_from_operator
        )
        pending = (it for it in incident.attempt.proposals.values() if not it.refused)
        is_voting = incident.status in AWAITING_DECISION and any(
            self._agent not in it.assessments for it in pending
        )
        return self.is_diagnosing(incident) or (votes_by_ranking and is_voting)

    def _ranking(
        self, incident: IncidentLifecycleState, evidence: Evidence, now: Now
    ) -> OwnRanking:
        since = self._stopwatch.watched_since(incident, now)
        ranking = collect_ranking(
            *(incident, self._state_machine, self._window, evidence),
            replaced=restarted_services(incident),
            watched_since_ms=since.unix_ms,
            uses_history=incident.status not in AWAITING_DECISION,
        )
        due_in_ms = probe_due_in_ms(
            *(self._window, reported_unhealthy(incident), self._state_machine.genesis.n),
            *(self._stopwatch.opened_ms(incident, now), evidence.open_for_ms, now.unix_ms),
        )
        return replace(
            ranking, watched_ms=now.monotonic_ms - since.monotonic_ms, probe_due_in_ms=due_in_ms
        )
