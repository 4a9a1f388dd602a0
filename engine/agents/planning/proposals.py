"""Decides which plan an agent proposes, how it votes on plans, and when a plan is outdated. No I/O."""

from collections.abc import Callable, Iterator
from typing import Protocol

import msgspec

from engine.agents.diagnosis.model import WaitReason
from engine.agents.planning.diagnose.incident_findings import IncidentFindings
from engine.agents.planning.fixes import planning as guarded
from engine.agents.planning.fixes import repair_planning
from engine.agents.planning.fixes.choice import FixChoice, choose_fix
from engine.agents.planning.fixes.instance_safety import OBSTACLE, obstacle_ids, plan_obstacle
from engine.agents.planning.fixes.manual_actions import missing_readings, safety_objection
from engine.agents.planning.fixes.own_reading import vote_delay_ms
from engine.agents.planning.fixes.plan_doubts import with_approval_reasons
from engine.agents.planning.fixes.plan_limits import is_futile
from engine.agents.planning.fixes.remedy import IncidentView
from engine.agents.planning.judgement import PlanJudgement, reject_if_operator_needed
from engine.agents.planning.stopwatch import Now, Stopwatch
from engine.agents.planning.vote.assessment import assess_plan, plan_ttl_ms, rests_on_relayed
from engine.agents.planning.vote.requested_plans import assess_request
from engine.agents.symptoms.probe_evidence import (
    has_yet_to_probe,
)
from engine.consensus.state_machine import (
    IncidentLifecycleState,
    IncidentStateMachine,
    IncidentStatus,
    ProposalState,
)
from engine.consensus.state_machine.authority import role_of
from engine.consensus.state_machine.revisions import awaits_revised_plan
from engine.core.types import (
    MAX_TEXT,
    AgentId,
    AgentRole,
    AssessmentExplained,
    AssessmentVerdict,
    AttributeReported,
    IncidentStep,
    Operation,
    PlanAssessed,
    PlanOutdated,
    PlanProposed,
    RemediationPlan,
    RestartService,
    ServiceName,
)
from engine.observe.telemetry.probe_schedule import all_checked_ms
from engine.observe.telemetry.sliding_window import SlidingWindow

PEER_PROPOSES_AFTER_MS = 500
"""Delay between the proposals of agents with the same role. One plan is assessed faster than three."""


class StatementLog(Protocol):
    """Crash-safe record of this agent's votes on plans, so that it never contradicts one."""

    def recall(self, identity: str) -> Operation | None:
        """Return the vote that is stored under the given key, or None."""
        ...

    def remember(self, identity: str, operation: Operation) -> None:
        """Store a vote under the given key. The vote is durable when this call returns."""
        ...


class ProposalHandler:
    """The part of an agent's planner that proposes and assesses plans."""

    def __init__(
        self,
        agent: AgentId,
        state_machine: IncidentStateMachine,
        window: SlidingWindow,
        *,
        votes: StatementLog,
        findings: IncidentFindings,
        stopwatch: Stopwatch,
        once: Callable[..., bool],
    ) -> None:
        """Share the planner's state. ``once`` returns True only the first time that it gets a key."""
        role = role_of(agent, state_machine.genesis)
        assert role is not None, f"{agent} is not an agent of this cluster"
        self.agent = agent
        self.role = role
        self._state_machine = state_machine
        self._window = window
        self._votes = votes
        self._diagnoser = findings.diagnoser
        self._stopwatch = stopwatch
        self._once = once

    def is_next_in_rotation(
        self, incident: IncidentLifecycleState, role: AgentRole, step: IncidentStep
    ) -> bool:
        """Check whether this agent has ``role``, or the agents with that role have let ``step`` time out."""
        if self.role is role:
            return True
        return self._state_machine.includes_honest_agent(incident.attempt.elapsed.get(step, ()))

    def _peers_ahead(self, attempt: int) -> int:
        """Return how many agents with the same role may propose a plan before this one does.

        The order rotates with each repair attempt.
        """
        peers = [it.id for it in self._state_machine.genesis.agents if it.role == self.role]
        return (peers.index(self.agent) - attempt + 1) % len(peers)

    def choose(self, incident: IncidentLifecycleState, now: Now) -> FixChoice:
        """Return this agent's next step for an incident that has no plan, and otherwise an empty choice."""
        is_planning = incident.status in (IncidentStatus.OPEN, IncidentStatus.DIAGNOSED)
        deployment = self._diagnoser.decision_of(incident).deployment
        has_own_incident = deployment is not None and deployment.is_requested
        if not is_planning and (
            has_own_incident or not awaits_revised_plan(self._state_machine, incident)
        ):
            return FixChoice()
        return choose_fix(self._view(incident, now), self._stopwatch, now)

    def report_obstacle(
        self, incident: IncidentLifecycleState, choice: FixChoice, now: Now
    ) -> Iterator[Operation]:
        """Yield why this agent withholds its plan, so that the escalation can give the reason."""
        if choice.withheld is None:
            return
        ids = obstacle_ids(choice.withheld, self._state_machine, self._window, now.unix_ms)
        value = (str(incident.attempt.number), *ids)
        if self._once(OBSTACLE, incident.key, *value):
            yield AttributeReported(incident.key, OBSTACLE, value)

    def awaits_readings(self, incident: IncidentLifecycleState, now: Now) -> bool:
        """Check whether this agent's next step is to wait for readings."""
        wait = self.choose(incident, now).wait
        return wait is not None and wait.reason is WaitReason.READINGS

    def is_for_people(self, incident: IncidentLifecycleState, now: Now) -> bool:
        """Check whether this agent's next step is to escalate."""
        return self.choose(incident, now).needs_operator

    def propose(
        self, incident: IncidentLifecycleState, now: Now, choice: FixChoice | None = None
    ) -> Iterator[Operation]:
        """Yield the plan of this agent's ``choice``, if there is one and it is this agent's turn."""
        chosen = (choice or self.choose(incident, now)).plan
        if chosen is None or not self.is_next_in_rotation(
            incident, AgentRole.RESOLUTION, IncidentStep.PROPOSE
        ):
            return
        ahead = self._peers_ahead(incident.attempt.number)
        if self._stopwatch.waited_ms(incident, now) < ahead * PEER_PROPOSES_AFTER_MS:
            return
        plan = with_approval_reasons(chosen, self._view(incident, now))
        if plan is None or rests_on_relayed(
            plan, self._state_machine, self._window, now.unix_ms, incident
        ):
            return  # If no other agent has direct evidence either, the incident is escalated.
        if self._once("proposed", incident.key, str(incident.attempt.number)):
            # Stay below the maximum lifetime, because the signers' clocks may be behind this one.
            not_after_ms = now.unix_ms + plan_ttl_ms(plan, self._state_machine, incident) * 9 // 10
            lasting = msgspec.structs.replace(plan, not_after_ms=not_after_ms)
            yield PlanProposed(incident.key, incident.attempt.number, lasting)

    def _view(self, incident: IncidentLifecycleState, now: Now) -> IncidentView:
        decision = self._diagnoser.decision_of(incident)
        return IncidentView(
            incident,
            self._state_machine,
            self._window,
            decision.direct_cause,
            now.unix_ms,
            decision,
        )

    def assess_all(self, incident: IncidentLifecycleState, now: Now) -> Iterator[Operation]:
        """Yield this agent's vote on each pending plan, after the vote has been stored."""
        for proposal in list(incident.attempt.proposals.values()):
            if self.agent in proposal.assessments or proposal.refused:
                continue
            identity = f"assessed/{proposal.digest.hex()}"
            before = self._votes.recall(identity)
            given, reason = (before, "") if before else self._assess(incident, proposal, now)
            if given is None:
                continue
            if before is None:
                try:
                    self._votes.remember(identity, given)
                except OSError:
                    continue  # The disk is full. Submit the assessment once it can be stored.
            if self._once("assessed", incident.key, proposal.digest.hex()):
                if reason:  # It comes first, because the vote may end the attempt.
                    yield AssessmentExplained(incident.key, proposal.digest, reason[:MAX_TEXT])
                yield given

    def _assess(
        self, incident: IncidentLifecycleState, proposal: ProposalState, now: Now
    ) -> tuple[Operation | None, str]:
        """Return this agent's assessment of a plan, or None to wait for more evidence.

        Also return the reason.
        An agent neither rejects nor abstains before it has probed the suspect since the incident began.
        """
        view, request = self._view(incident, now), self._state_machine.current_request(incident)
        if reason := plan_obstacle(proposal.plan, self._state_machine, self._window, now.unix_ms):
            judgement = PlanJudgement(AssessmentVerdict.REJECT, 0)
        elif request is not None:
            judgement, reason = assess_request(self.role, request, view)
        else:
            judgement = assess_plan(
                self.role,
                proposal.plan,
                incident,
                self._state_machine,
                self._window,
                now.unix_ms,
                view.cause,
                view.decision,
            )
            reason = judgement.reason
        timeout_ms = self._state_machine.rules.timeouts.assess_ms // 2 + vote_delay_ms(
            proposal.plan, self._window
        )
        is_patient = self._stopwatch.waited_ms(incident, now) < timeout_ms
        if judgement.verdict is AssessmentVerdict.ABSTAIN and is_patient:
            return None, ""
        suspect = {proposal.plan.hypothesis.service}
        if judgement.verdict is not AssessmentVerdict.ACCEPT and self.must_probe_first(
            suspect, incident, now
        ):
            return None, ""
        return PlanAssessed(
            incident.key,
            proposal.digest,
            judgement.verdict,
            judgement.score_permille,
            judgement.evidence,
        ), reason

    def vote_delay_ms(self, incident: IncidentLifecycleState) -> int:
        """Return how long the agents may need to read the targets of the current plans."""
        plans = incident.attempt.proposals.values()
        return max((vote_delay_ms(it.plan, self._window) for it in plans), default=0)

    def may_await_probes(
        self, services: set[ServiceName], incident: IncidentLifecycleState, now: Now
    ) -> bool:
        """Check whether some agent may not yet have probed ``services`` since the incident began."""
        if self._window.cadence.health_ms or not any(map(self._window.has_health_checks, services)):
            return False
        return self._stopwatch.open_for_ms(incident, now) < all_checked_ms(
            self._state_machine.genesis.n
        )

    def must_probe_first(
        self, services: set[ServiceName], incident: IncidentLifecycleState, now: Now
    ) -> bool:
        """Check whether this agent has not yet probed ``services`` since the incident began, and should do so first."""
        if not self.may_await_probes(services, incident, now):
            return False
        opened_ms = self._stopwatch.opened_ms(incident, now)
        return any(has_yet_to_probe(self._window, it, opened_ms, now.unix_ms) for it in services)

    def find_outdated(self, incident: IncidentLifecycleState, now: Now) -> Iterator[Operation]:
        """Yield ``PlanOutdated`` for each pending plan that can no longer be executed."""
        for proposal in incident.attempt.proposals.values():
            is_due = not proposal.refused and self._is_outdated(proposal.plan, incident, now)
            if is_due and self._once("outdated", incident.key, proposal.digest.hex()):
                yield PlanOutdated(incident.key, proposal.digest)

    def _is_outdated(
        self, plan: RemediationPlan, incident: IncidentLifecycleState, now: Now
    ) -> bool:
        """Check whether a plan's target or cause has changed, or a better fix has been found since."""
        is_waiting = incident.status is IncidentStatus.AWAITING_APPROVAL
        if is_waiting and plan_obstacle(plan, self._state_machine, self._window, now.unix_ms):
            return True
        if self._state_machine.current_request(incident) is not None:
            # During the vote, a rejection says the same and gives the reason.
            window, now_ms = self._window, now.unix_ms
            return (
                is_waiting
                and not any(missing_readings(it.service, window, now_ms) for it in plan.actions)
                and bool(safety_objection(plan, window, now_ms))
            )
        if guarded.is_guarded(plan):
            return guarded.is_outdated(plan, self._window, now.unix_ms)
        only_restarts = all(isinstance(it, RestartService) for it in plan.actions)
        if (
            is_waiting
            and only_restarts
            and reject_if_operator_needed(self._window, plan, now.unix_ms, ignores_stray=True)
            is not None
        ):
            return True
        view = self._view(incident, now)
        return (
            repair_planning.is_outdated(plan, self._window, now.unix_ms)
            or is_futile(plan, view.cause)
            or with_approval_reasons(plan, view) is None
            or guarded.plan(view) is not None
        )
