"""A plan that expires during a freeze is planned again, with no blame and no attempt used up."""

import pytest

from engine.consensus.cluster.policy import Automation, Limits, Rules
from engine.consensus.state_machine import IncidentStatus
from engine.core.types import (
    AutomationFrozen,
    AutomationUnfrozen,
    PlanOutdated,
    Policy,
    StepTimedOut,
)
from tests.cluster_harness import AGENTS, CHECKOUT, NOT_AFTER_MS, OPERATOR, ClusterHarness, restart
from tests.unit.agents.test_planner import IN_TIME_MS, at, planner_of

LATE_MS = NOT_AFTER_MS + 3_600_000


class Waiting:
    """A state machine limited to one attempt, and five agents that submit only timeouts and expiries."""

    def __init__(self, policy: Policy, *, frozen: bool, from_ms: int = IN_TIME_MS) -> None:
        automation = Automation(policy, policy, policy)
        self.harness = ClusterHarness(Rules(automation=automation, limits=Limits(attempts=1)))
        self.harness.open()
        if frozen:
            self.freeze()
        self.harness.propose(restart())
        self.harness.accept(*AGENTS)
        self.incident = self.harness.state_machine.incidents[CHECKOUT]
        self.start_agents()
        self.live(from_ms)

    def start_agents(self) -> None:
        self.planners = {it: planner_of(self.harness, it) for it in AGENTS}

    def freeze(self) -> None:
        self.harness.submit(OPERATOR, AutomationFrozen(self.harness.command()))

    def unfreeze(self) -> None:
        self.harness.submit(OPERATOR, AutomationUnfrozen(self.harness.command()))

    def live(self, from_ms: int, seconds: int = 1) -> None:
        for now_ms in range(from_ms, from_ms + 1_000 * seconds, 1_000):
            operations = [
                (who, it)
                for who, planner in self.planners.items()
                for it in planner.step(at(now_ms))
            ]
            for who, it in operations:
                if isinstance(it, StepTimedOut | PlanOutdated) and len(self.incident.attempts) == 1:
                    self.harness.submit(who, it)

    @property
    def is_planned_again(self) -> bool:
        return (self.incident.status, len(self.incident.attempts)) == (IncidentStatus.OPEN, 2)


@pytest.mark.parametrize("restarted", [False, True])
@pytest.mark.parametrize("policy", [Policy.ASK, Policy.AUTO])
def test_an_expired_plan_is_replanned_immediately_on_unfreeze(
    policy: Policy, restarted: bool
) -> None:
    swarm = Waiting(policy, frozen=True)
    swarm.live(LATE_MS - 20_000, 20)
    assert (swarm.incident.status, len(swarm.incident.attempts)) == (IncidentStatus.PROPOSED, 1)

    swarm.unfreeze()
    if restarted:
        swarm.start_agents()
    swarm.live(LATE_MS)

    assert swarm.is_planned_again


def test_a_plan_whose_approval_was_requested_just_before_expiry_is_replanned() -> None:
    swarm = Waiting(Policy.ASK, frozen=True)
    swarm.unfreeze()
    swarm.live(NOT_AFTER_MS - 3_000, 3)
    assert swarm.incident.status is IncidentStatus.AWAITING_APPROVAL

    swarm.live(NOT_AFTER_MS, 2)

    assert swarm.is_planned_again


def test_an_approval_held_back_by_a_freeze_does_not_count_as_missing() -> None:
    swarm = Waiting(Policy.ASK, frozen=False)
    swarm.freeze()
    swarm.harness.approve()

    swarm.live(NOT_AFTER_MS, 20)

    assert swarm.is_planned_again


@pytest.mark.parametrize("frozen", [False, True])
def test_a_plan_that_is_not_approved_despite_enough_time_is_escalated(frozen: bool) -> None:
    swarm = Waiting(Policy.ASK, frozen=frozen, from_ms=NOT_AFTER_MS - 600_000)
    swarm.unfreeze()
    swarm.live(NOT_AFTER_MS - 590_000)

    swarm.live(NOT_AFTER_MS, 2)

    assert swarm.incident.status is IncidentStatus.ESCALATED
