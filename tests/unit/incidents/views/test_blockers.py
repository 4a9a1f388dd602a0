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
from engine.incidents.views import Projection
from engine.incidents.views.alarms import escalation_alarms
from engine.incidents.views.situation import troubles
from engine.telemetry.sliding_window import SlidingWindow
from tests.court import ACTUATOR, AGENTS, MANIFEST, OPERATOR, PAYMENTS, Court, restart
from tests.unit.incidents.views.test_projection import Watched

LIMIT = "too many actions in ten minutes: the policy allows 8"


def certified(court):
    court.open()
    court.decide(restart())
    court.certify()
    return court


def held(court):
    row = Projection(court.council, SlidingWindow(MANIFEST)).state(1).incident
    assert row is not None
    return row.held


def explain(court, why=LIMIT):
    certificate = court.attempt.certificate
    court.say(ACTUATOR, StepFailureExplained(certificate_digest(certificate.body), 0, why))


def test_a_certified_plan_says_what_keeps_the_actuator_from_it():
    court = certified(Court())
    assert held(court) == ""

    explain(court)
    (trouble,), _ = troubles(court.council, None, {})

    assert held(court) == LIMIT
    assert {fact.label: fact.words for fact in trouble.facts}[
        "Status"
    ] == f"Incident Commander is waiting: {LIMIT}"


def test_the_explanation_of_the_actuator_is_in_the_incident_timeline():
    court = certified(Watched())

    explain(court)

    assert ("explained", f"step 1: {LIMIT}") in [(it.kind, it.text) for it in court.state.timeline]


def test_a_plan_that_lapsed_says_so_and_why():
    court = certified(Court())
    explain(court)

    court.elapse(IncidentStep.ACT)

    assert held(court) == f"the last plan expired before it was executed: {LIMIT}"


def test_a_plan_that_finally_ran_is_not_shown_as_blocked():
    court = certified(Court(rules=Rules()))
    explain(court)
    court.act(OutcomeKind.DONE)
    assert held(court) == ""

    for _ in range(court.council.rules.limits.attempts):
        court.elapse(IncidentStep.RECOVER)
        court.elapse(IncidentStep.PLAN)
    (alarm,) = escalation_alarms(court.council)

    assert LIMIT not in alarm.why


@pytest.mark.parametrize(
    ("operation", "said"),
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
def test_an_operator_block_is_named_with_the_command_that_lifts_it(operation, said):
    court = Court()
    court.open()
    court.propose(restart())

    court.say(OPERATOR, operation)
    if isinstance(operation, MaintenanceStarted):
        court.incident.subject = PAYMENTS

    assert held(court) == said


def test_an_unapproved_plan_is_reported_as_such_after_escalation():
    court = Court(rules=Rules(automation=Automation(low=Policy.ASK)))
    court.open()
    court.propose(restart())
    court.accept(*AGENTS[:3])
    assert held(court) == "the policy requires an operator's approval"

    court.elapse(IncidentStep.APPROVE)

    assert held(court) == "the plan was not approved in time"
    assert escalation_alarms(court.council)[0].why == "the plan was not approved in time"
