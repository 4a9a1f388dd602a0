"""A simplified agent planner that opens incidents and proposes, assesses and certifies plans.

It follows the same rules as the real planner: everything goes through the log, each statement is
submitted once, and time enters as ``StepTimedOut`` operations from the agent's own clock.
"""

from collections.abc import Iterator

from engine.consensus.cluster.certificate import certificate_digest, sign_body
from engine.consensus.state_machine import (
    IncidentLifecycleState,
    IncidentStateMachine,
    IncidentStatus,
)
from engine.consensus.state_machine.authority import role_of
from engine.consensus.state_machine.step_timeouts import AWAITED_IN
from engine.core.types import (
    AgentId,
    AgentRole,
    AssessmentVerdict,
    CertificateSigned,
    IncidentCorroborated,
    IncidentDiagnosed,
    IncidentOpened,
    IncidentRecovered,
    IncidentStep,
    Operation,
    PlanAssessed,
    PlanOutdated,
    PlanProposed,
    RestartService,
    SourceKind,
    StepTimedOut,
    SymptomSource,
    SymptomSourcesCited,
    SymptomSourcesCleared,
)
from lab.simulator.fleet import ANOMALY, SUSPECT, SimulatorFleet
from lab.simulator.members import BACK, FRONT, HashSigner

SOURCE = SymptomSource(SourceKind.ORCHESTRATOR, BACK)
DEPUTY_MS = 1_000
"""Time after which an agent without the detection role opens an incident itself."""
STEP_TIMEOUT_MS = 1_200
"""Timeout for each incident step, measured by the agent's own clock."""
_TIMEOUT_FACTORS = {IncidentStep.PROPOSE: 2, IncidentStep.PLAN: 4}
"""Timeout multipliers for steps that must wait for an earlier step."""


class SimulatorPlanner:
    """Decides which operations one simulated agent submits during an incident.

    As in production, it remembers across crashes what it has already submitted.
    """

    def __init__(self, agent: AgentId, signer: HashSigner) -> None:
        self.agent = agent
        self._signer = signer
        self._submitted_keys: set[tuple[object, ...]] = set()
        self._since: dict[tuple[object, ...], int] = {}

    def speak(
        self, state_machine: IncidentStateMachine, fleet: SimulatorFleet, now_ms: int
    ) -> list[Operation]:
        """Return the new operations that the agent should submit now."""
        if fleet.broken_since_ms is None and not state_machine.open_incidents:
            return []
        found = list(self._open(state_machine, fleet, now_ms))
        for incident in state_machine.open_incidents:
            found += self._take_part(state_machine, incident, fleet, now_ms)
        return found

    def _once(self, *identity: object) -> bool:
        if identity in self._submitted_keys:
            return False
        self._submitted_keys.add(identity)
        return True

    def _open(
        self, state_machine: IncidentStateMachine, fleet: SimulatorFleet, now_ms: int
    ) -> Iterator[Operation]:
        since = fleet.broken_since_ms
        if since is None or state_machine.open_incidents:
            return
        own = role_of(self.agent, state_machine.genesis) is AgentRole.DETECTION
        key = state_machine.next_key(FRONT)
        if (own or now_ms - since >= DEPUTY_MS) and self._once("opened", key):
            yield IncidentOpened(key, (ANOMALY,))

    def _take_part(
        self,
        state_machine: IncidentStateMachine,
        incident: IncidentLifecycleState,
        fleet: SimulatorFleet,
        now_ms: int,
    ) -> Iterator[Operation]:
        key, attempt = incident.key, incident.attempt.number
        broken = fleet.broken_since_ms is not None
        if state_machine.effective_policy.format_version > 2:
            yield from self._in_format_3(incident, fleet)
        match incident.status:
            case IncidentStatus.CLAIMED if broken and self.agent not in incident.witnesses:
                if self._once("seen", key):
                    yield IncidentCorroborated(key, (ANOMALY,))
            case IncidentStatus.OPEN if self._may_act(
                state_machine, incident, IncidentStep.DIAGNOSE
            ):
                if self._once("diagnosed", key, attempt):
                    yield IncidentDiagnosed(key, attempt, (SUSPECT,) if broken else ())
            case IncidentStatus.DIAGNOSED if self._may_act(
                state_machine, incident, IncidentStep.PROPOSE
            ):
                if self._once("proposed", key, attempt):
                    yield PlanProposed(
                        key, attempt, fleet.repair(now_ms, state_machine.effective_policy)
                    )
            case IncidentStatus.PROPOSED:
                yield from self._assess(incident, fleet)
            case IncidentStatus.DECIDED:
                yield from self._certify(incident)
            case _:
                pass
        if not broken and incident.status in (IncidentStatus.ACTED, IncidentStatus.OPEN):
            yield from self._recover(state_machine, incident)
        yield from self._wait(incident, now_ms)

    def _may_act(
        self,
        state_machine: IncidentStateMachine,
        incident: IncidentLifecycleState,
        step: IncidentStep,
    ) -> bool:
        required_role = (
            AgentRole.DIAGNOSIS if step is IncidentStep.DIAGNOSE else AgentRole.RESOLUTION
        )
        if role_of(self.agent, state_machine.genesis) is required_role:
            return True
        return state_machine.includes_honest_agent(incident.attempt.elapsed.get(step, ()))

    def _assess(
        self, incident: IncidentLifecycleState, fleet: SimulatorFleet
    ) -> Iterator[Operation]:
        for proposal in incident.attempt.proposals.values():
            if proposal.refused or not self._once("assessed", proposal.digest):
                continue
            current = any(
                isinstance(action, RestartService)
                and action.process_instance == fleet.process_instance
                for action in proposal.plan.actions
            )
            accept = current and fleet.broken_since_ms is not None
            verdict = AssessmentVerdict.ACCEPT if accept else AssessmentVerdict.REJECT
            yield PlanAssessed(incident.key, proposal.digest, verdict, 800 if accept else 100)

    def _recover(
        self, state_machine: IncidentStateMachine, incident: IncidentLifecycleState
    ) -> Iterator[Operation]:
        key, attempt, case = (
            incident.key,
            incident.attempt.number,
            state_machine.cases.get(incident.key),
        )
        if case is not None and self.agent in case.sources.get(SOURCE, ()):
            if self._once("cleared", key, attempt):
                yield SymptomSourcesCleared(key, (SOURCE,))
        elif self._once("recovered", key, attempt, incident.status):
            yield IncidentRecovered(key, attempt)

    def _in_format_3(
        self, incident: IncidentLifecycleState, fleet: SimulatorFleet
    ) -> Iterator[Operation]:
        """Yield the operations that log format 3 added.

        They report where the agent saw the symptom, and which proposed plans are outdated.
        """
        seen = fleet.broken_since_ms is not None and self.agent in incident.witnesses
        if seen and self._once("cited", incident.key):
            yield SymptomSourcesCited(incident.key, (SOURCE,))
        for proposal in incident.attempt.proposals.values():
            named = {
                it.process_instance
                for it in proposal.plan.actions
                if isinstance(it, RestartService)
            }
            if fleet.process_instance not in named and self._once("outdated", proposal.digest):
                yield PlanOutdated(incident.key, proposal.digest)

    def _certify(self, incident: IncidentLifecycleState) -> Iterator[Operation]:
        attempt = incident.attempt
        if attempt.body is None or attempt.chosen is None:
            return
        name = certificate_digest(attempt.body)
        if self._once("certified", name):
            signature = sign_body(attempt.body, self._signer)
            yield CertificateSigned(incident.key, attempt.chosen, name, signature)

    def _wait(self, incident: IncidentLifecycleState, now_ms: int) -> Iterator[Operation]:
        stage_key = (incident.key, incident.attempt.number, incident.status)
        waited = now_ms - self._since.setdefault(stage_key, now_ms)
        if waited < STEP_TIMEOUT_MS:
            return
        for step, statuses in AWAITED_IN.items():
            if incident.status not in statuses or step is IncidentStep.ACT:
                continue  # The actuator's deadline is the plan's expiry, long after the fault phase.
            due = waited >= STEP_TIMEOUT_MS * _TIMEOUT_FACTORS.get(step, 1)
            if due and self._once("elapsed", *stage_key[:2], step):
                yield StepTimedOut(incident.key, incident.attempt.number, step)
