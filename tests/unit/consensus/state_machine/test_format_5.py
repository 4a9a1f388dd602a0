"""Agreed attributes, generic actions and the role that closes incidents."""

import pytest
from msgspec.structs import replace

from engine.consensus.cluster import action_catalogue
from engine.consensus.cluster.action_guards import mandatory_approval_reason
from engine.consensus.cluster.catalogues import NEWEST, RELEASED, ActionRule, ParameterRule
from engine.consensus.state_machine import IncidentStatus
from engine.consensus.state_machine.attributes import MAX_ATTRIBUTES_PER_AGENT, agreed_attribute
from engine.core.codec import encode
from engine.core.types import (
    AttributeReported,
    CatalogueUpgraded,
    GenericAction,
    IncidentClosedManually,
    ManualResolution,
    ObjectRef,
    OperatorRole,
    PlanProposed,
    RecordedFact,
    RiskLevel,
)
from tests.cluster_harness import (
    AGENTS,
    CHECKOUT,
    MANIFEST,
    NOT_AFTER_MS,
    OPERATOR,
    PAYMENTS,
    RESOLUTION,
    ClusterHarness,
    restart,
    roll_back,
)

BLOCK = ActionRule(
    "block",
    RiskLevel.LOW,
    RiskLevel.LOW,
    "block",
    proposable=True,
    target="client",
    parameters=(ParameterRule("seconds", 1, 600),),
    always_asks=True,
)
CATALOGUE = replace(NEWEST, rules=(*NEWEST.rules, BLOCK))
ACTION = GenericAction(
    PAYMENTS,
    "block",
    ObjectRef("client", "sha256:ab"),
    b"state",
    (RecordedFact("seconds", number=60),),
    has_undo=True,
)


def opened(ledger_format=5):
    harness = ClusterHarness()
    catalogue = [it for it in RELEASED if it.format_version == ledger_format][-1]
    harness.genesis = replace(harness.genesis, catalogue=catalogue.digest)
    harness.state_machine = harness.new_state_machine()
    harness.open()
    return harness


def plan_with(action):
    return action_catalogue.plan((action,), restart().hypothesis, MANIFEST, NOT_AFTER_MS, CATALOGUE)


def test_an_attribute_is_agreed_while_two_agents_report_the_same_value():
    harness, agreed = opened(), []
    for agent, value in [(0, ("red",)), (1, ("blue",)), (2, ("red",)), (0, ())]:
        harness.submit(AGENTS[agent], AttributeReported(CHECKOUT, "colour", value))
        agreed.append(agreed_attribute(harness.state_machine, CHECKOUT, "colour"))

    assert agreed == [(), (), ("red",), ()]


def test_an_agent_evicts_only_its_own_attributes():
    harness = opened()
    harness.submit_from_all(AGENTS[:3], AttributeReported(CHECKOUT, "colour", ("red",)))

    for number in range(MAX_ATTRIBUTES_PER_AGENT + 1):
        harness.submit(AGENTS[0], AttributeReported(f"site:{number}", "colour", ("red",)))

    assert len(harness.state_machine.attributes[AGENTS[0]]) == MAX_ATTRIBUTES_PER_AGENT
    assert agreed_attribute(harness.state_machine, CHECKOUT, "colour") == ("red",)


def test_an_attribute_cannot_hold_text():
    report = AttributeReported(CHECKOUT, "error", ("wrong password for ana",))

    assert "plain names" in opened().ignored(AGENTS[0], report)


def test_a_new_kind_of_action_needs_only_a_signed_catalogue():
    harness, plan = opened(), plan_with(ACTION)
    assert "not in the current" in harness.ignored(RESOLUTION, PlanProposed(CHECKOUT, 1, plan))

    harness.submit(OPERATOR, CatalogueUpgraded(harness.command(), encode(CATALOGUE)))
    harness.begin_epoch()
    harness.decide(plan)

    assert harness.status() is IncidentStatus.AWAITING_APPROVAL
    assert plan.undo == (replace(ACTION, is_undo=True),)


@pytest.mark.parametrize(
    "plan",
    [
        plan_with(replace(ACTION, parameters=())),
        plan_with(replace(ACTION, parameters=(RecordedFact("seconds", number=601),))),
        plan_with(replace(ACTION, parameters=(RecordedFact("seconds", "all", 60),))),
        plan_with(replace(ACTION, target=ObjectRef("mount", "/"))),
        plan_with(replace(ACTION, precondition=b"")),
        plan_with(replace(ACTION, has_undo=False)),
        plan_with(replace(ACTION, is_undo=True)),
        plan_with(replace(ACTION, kind="restart-service", has_undo=False, parameters=())),
        replace(plan_with(ACTION), approval_reasons=()),
    ],
)
def test_a_generic_action_must_match_its_rule(plan):
    assert action_catalogue.plan_rejection_reason(plan, MANIFEST, CATALOGUE)


def test_format_4_ignores_a_plan_with_reasons_for_approval():
    proposal = PlanProposed(CHECKOUT, 1, replace(restart(), approval_reasons=("doubtful",)))

    assert "newer format" in opened(4).ignored(RESOLUTION, proposal)


@pytest.mark.parametrize(("ledger_format", "is_closed"), [(4, True), (5, False)])
def test_an_observer_closes_an_incident_only_in_older_ledgers(ledger_format, is_closed):
    harness = opened(ledger_format)
    harness.submit(OPERATOR, harness.appointed("observer", OperatorRole.ANSWER))
    harness.begin_epoch()

    harness.submit(
        "observer",
        IncidentClosedManually("end", CHECKOUT, harness.incident.version, ManualResolution.FIXED),
    )

    assert harness.status().is_closed is is_closed


def test_the_rollback_of_a_data_store_always_needs_approval():
    assert "data store" in mandatory_approval_reason(roll_back("postgres"))
    assert not mandatory_approval_reason(roll_back("payments"))
