"""The effect of a new epoch on the state machine: quarantines, valid signers, and restarted attempts."""

import msgspec
import pytest

from engine.consensus.cluster.epoch_config import EpochConfig
from engine.consensus.cluster.policy import (
    DRILL_RULES,
    Automation,
    Limits,
    PlanLifetimes,
    Rules,
)
from engine.consensus.state_machine import IncidentStatus
from engine.core.types import AssessmentVerdict, EquivocationProven, PlanAssessed, Policy
from tests.cluster_harness import (
    AGENTS,
    CHECKOUT,
    COMMUNICATION,
    DETECTION,
    OPERATOR,
    ClusterHarness,
    restart,
)


def begin(harness: ClusterHarness) -> EpochConfig:
    """Start the next epoch so that pending changes take effect."""
    epoch_config = harness.state_machine.changes.build_next_config(bytes(32))
    harness.state_machine.begin(epoch_config)
    return epoch_config


def test_a_key_replacement_is_accepted_and_reported_with_the_epochs_end() -> None:
    harness = ClusterHarness()

    events = harness.submit(OPERATOR, harness.replaced(COMMUNICATION))

    assert [it.kind for it in events] == ["replaced", "changing"]
    assert events[1].note == "communication-1: takes effect after entry 48"


def test_a_quarantine_ends_when_the_offending_key_is_replaced() -> None:
    harness = ClusterHarness(evidence_checker=lambda *_: True)
    for culprit in (COMMUNICATION,):
        harness.submit(DETECTION, EquivocationProven(culprit, "double-commit", b"1", b"2"))
    harness.submit(OPERATOR, harness.replaced(COMMUNICATION))
    assert harness.state_machine.quarantined == {COMMUNICATION}

    events = harness.state_machine.begin(harness.state_machine.changes.build_next_config(bytes(32)))

    assert harness.state_machine.quarantined == set()
    assert harness.state_machine.genesis.epoch == 1
    assert events[0].note == "epoch 1: new key for communication-1"


def test_another_agents_quarantine_outlives_the_epoch() -> None:
    harness = ClusterHarness(evidence_checker=lambda *_: True)
    harness.submit(DETECTION, EquivocationProven(AGENTS[1], "double-commit", b"1", b"2"))
    harness.submit(OPERATOR, harness.replaced(COMMUNICATION))

    begin(harness)

    assert harness.state_machine.quarantined == {AGENTS[1]}


def test_what_is_signed_for_the_old_epoch_is_ignored_in_the_new_one() -> None:
    harness = ClusterHarness()
    harness.submit(OPERATOR, harness.replaced(COMMUNICATION))
    begin(harness)

    assert harness.ignored(
        DETECTION, PlanAssessed(CHECKOUT, b"p" * 32, AssessmentVerdict.ACCEPT, 1)
    ) == (  # type: ignore[arg-type]
        "the operation was signed for the configuration of another cluster or epoch"
    )


def test_a_successor_may_assess_differently_from_its_predecessor() -> None:
    harness = ClusterHarness()
    harness.open()
    proposal = harness.propose(restart())
    harness.assess(COMMUNICATION, AssessmentVerdict.REJECT)
    harness.assess(DETECTION)
    harness.submit(OPERATOR, harness.replaced(COMMUNICATION))
    harness.genesis = begin(harness)

    harness.assess(COMMUNICATION, AssessmentVerdict.ACCEPT)

    assert set(proposal.assessments) == {COMMUNICATION, DETECTION}
    assert proposal.assessments[COMMUNICATION].verdict is AssessmentVerdict.ACCEPT
    assert not harness.state_machine.proven


def test_what_was_decided_and_not_certified_is_tried_again_in_the_new_epoch() -> None:
    harness = ClusterHarness()
    harness.open()
    harness.decide(restart())
    assert harness.status() is IncidentStatus.DECIDED
    harness.submit(OPERATOR, harness.replaced(COMMUNICATION))

    begin(harness)

    assert harness.status() is IncidentStatus.OPEN
    assert harness.attempt.number == 2


def test_a_certified_plan_remains_valid() -> None:
    harness = ClusterHarness()
    harness.open()
    harness.decide(restart())
    harness.certify()
    harness.submit(OPERATOR, harness.replaced(COMMUNICATION))

    harness.genesis = begin(harness)
    harness.act()

    assert harness.status() is IncidentStatus.ACTED


# --- policy changes -------------------------------------------------------------------------------

ASKS = msgspec.structs.replace(DRILL_RULES, automation=Automation(low=Policy.ASK))


def test_a_policy_change_reports_the_epochs_end_and_the_new_epoch_reports_the_changes() -> None:
    harness = ClusterHarness()

    ordered = harness.submit(OPERATOR, harness.configured(ASKS))
    begun = harness.state_machine.begin(harness.state_machine.changes.build_next_config(bytes(32)))

    assert [(it.kind, it.note) for it in ordered] == [
        ("configured", ""),
        ("changing", "policy: takes effect after entry 48"),
    ]
    (note,) = [it.note for it in begun]
    assert note == (
        "epoch 1: policy automation.low ask (was auto), automation.medium ask (was auto), "
        "automation.high ask (was auto)"
    )
    assert harness.state_machine.rules == ASKS


def test_a_policy_takes_effect_in_its_epoch_and_no_earlier() -> None:
    harness = ClusterHarness()
    harness.open()
    harness.submit(OPERATOR, harness.configured(ASKS))
    harness.propose(restart())
    harness.accept(*AGENTS[:3])
    assert harness.status() is IncidentStatus.DECIDED

    harness.genesis = begin(harness)
    harness.propose(restart())
    harness.accept(*AGENTS[:3])

    assert harness.attempt.number == 2
    assert harness.status() is IncidentStatus.AWAITING_APPROVAL
    harness.approve()
    assert harness.attempt.body is not None
    assert harness.attempt.body.policy == ASKS.digest == harness.state_machine.genesis.policy


@pytest.mark.parametrize(
    ("rules", "end"),
    [
        (DRILL_RULES, IncidentStatus.DECIDED),
        (Rules(automation=Automation(low=Policy.OBSERVE)), IncidentStatus.OBSERVED),
        (
            msgspec.structs.replace(ASKS, plan_ttl=PlanLifetimes(ask_ms=1_000)),
            IncidentStatus.AWAITING_APPROVAL,
        ),
    ],
)
def test_a_plan_awaiting_approval_is_replanned_under_a_different_policy(
    rules: Rules, end: IncidentStatus
) -> None:
    """The plan's expiry follows the old policy, so no agent would sign it under a shorter plan lifetime."""
    harness = ClusterHarness(ASKS)
    harness.open()
    harness.propose(restart())
    harness.accept(*AGENTS[:3])
    assert harness.status() is IncidentStatus.AWAITING_APPROVAL
    harness.submit(OPERATOR, harness.configured(rules))

    harness.genesis = begin(harness)
    assert (harness.status(), harness.attempt.number) == (IncidentStatus.OPEN, 2)
    harness.propose(restart())
    harness.accept(*AGENTS[:3])

    assert harness.status() is end


def test_a_plan_keeps_awaiting_approval_if_the_new_policy_treats_it_the_same() -> None:
    harness = ClusterHarness(ASKS)
    harness.open()
    harness.propose(restart())
    harness.accept(*AGENTS[:3])
    harness.submit(
        OPERATOR, harness.configured(msgspec.structs.replace(ASKS, limits=Limits(attempts=2)))
    )

    harness.genesis = begin(harness)

    assert (harness.status(), harness.attempt.number) == (IncidentStatus.AWAITING_APPROVAL, 1)
    harness.approve()
    assert harness.status() is IncidentStatus.DECIDED


def test_the_attempt_limit_follows_the_effective_policy() -> None:
    harness = ClusterHarness()
    harness.open()
    harness.decide(restart())
    once = msgspec.structs.replace(DRILL_RULES, limits=Limits(attempts=1))
    harness.submit(OPERATOR, harness.configured(once))

    begin(harness)

    assert harness.status() is IncidentStatus.ESCALATED


def test_another_policy_is_part_of_the_state_that_agents_compare() -> None:
    one, other = ClusterHarness(), ClusterHarness()
    one.submit(OPERATOR, one.configured(ASKS))
    other.submit(OPERATOR, other.configured(Rules(limits=Limits(attempts=1))))
    assert one.state_machine.digest() != other.state_machine.digest()

    begin(one)
    begin(other)

    assert one.state_machine.digest() != other.state_machine.digest()
