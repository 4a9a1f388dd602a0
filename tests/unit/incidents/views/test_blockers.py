"""Whatever blocks a fix is shown next to it, in actionable terms."""

import pytest

from engine.consensus.cluster.certificate import certificate_digest
from engine.consensus.cluster.policy import Automation, Rules
from engine.core.types import (
    AutomationFrozen,
    CommandId,
    IncidentStep,
    MaintenanceStarted,
    OutcomeKind,
    Policy,
    StepFailureExplained,
)
from engine.observe.telemetry.sliding_window import SlidingWindow
from engine.reports.incidents.views import Projection
from engine.reports.incidents.views.alarms import escalation_alarms
from engine.reports.incidents.views.situation import open_problems
from tests.cluster_harness import (
    ACTUATOR,
    AGENTS,
    MANIFEST,
    OPERATOR,
    PAYMENTS,
    ClusterHarness,
    restart,
)
from tests.unit.incidents.views.test_projection import Watched

LIMIT = "too many actions in ten minutes: the policy allows 8"


def certified(harness):
    harness.open()
    harness.decide(restart())
    harness.certify()
    return harness


def held(harness):
    row = Projection(harness.state_machine, SlidingWindow(MANIFEST)).state(1).incident
    assert row is not None
    return row.held


def explain(harness, why=LIMIT):
    certificate = harness.attempt.certificate
    harness.submit(ACTUATOR, StepFailureExplained(certificate_digest(certificate.body), 0, why))


def test_a_certified_plan_shows_what_blocks_the_actuator():
    harness = certified(ClusterHarness())
    assert held(harness) == ""

    explain(harness)
    (problem,), _ = open_problems(harness.state_machine, None, {})

    assert held(harness) == LIMIT
    assert {fact.label: fact.words for fact in problem.facts}[
        "Status"
    ] == f"Incident Commander is waiting: {LIMIT}"


def test_the_explanation_of_the_actuator_is_in_the_incident_timeline():
    harness = certified(Watched())

    explain(harness)

    assert ("explained", f"step 1: {LIMIT}") in [
        (it.kind, it.text) for it in harness.state.timeline
    ]


def test_a_plan_reports_that_it_lapsed_and_why():
    harness = certified(ClusterHarness())
    explain(harness)

    harness.elapse(IncidentStep.ACT)

    assert held(harness) == f"the last plan expired before it was executed: {LIMIT}"


def test_a_plan_that_finally_ran_is_not_shown_as_blocked():
    harness = certified(ClusterHarness(rules=Rules()))
    explain(harness)
    harness.act(OutcomeKind.DONE)
    assert held(harness) == ""

    for _ in range(harness.state_machine.rules.limits.attempts):
        harness.elapse(IncidentStep.RECOVER)
        harness.elapse(IncidentStep.PLAN)
    (alarm,) = escalation_alarms(harness.state_machine)

    assert LIMIT not in alarm.why


@pytest.mark.parametrize(
    ("operation", "expected"),
    [
        (
            AutomationFrozen(CommandId("f")),
            "all automation is frozen; to resume, run main.py unfreeze",
        ),
        (
            MaintenanceStarted(CommandId("p"), (PAYMENTS,), 1_800_000_000_000, "an upgrade"),
            "payments is in a maintenance window until 08:00:00 UTC; to end it, run main.py maintenance end payments",
        ),
    ],
)
def test_an_operator_block_is_named_with_the_command_that_lifts_it(operation, expected):
    harness = ClusterHarness()
    harness.open()
    harness.propose(restart())

    harness.submit(OPERATOR, operation)
    if isinstance(operation, MaintenanceStarted):
        harness.incident.subject = PAYMENTS

    assert held(harness) == expected


def test_an_unapproved_plan_is_reported_as_such_after_escalation():
    harness = ClusterHarness(rules=Rules(automation=Automation(low=Policy.ASK)))
    harness.open()
    harness.propose(restart())
    harness.accept(*AGENTS[:3])
    assert held(harness) == "the policy requires an operator's approval"

    harness.elapse(IncidentStep.APPROVE)

    assert held(harness) == "the plan was not approved in time"
    assert escalation_alarms(harness.state_machine)[0].why == "the plan was not approved in time"
