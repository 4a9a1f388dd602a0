"""The audit checks the action reports of other nodes like those of the actuator."""

from msgspec.structs import replace

from engine.consensus.ledger.audit import Audit, Auditor
from engine.core.types import (
    ActedWhilePartitioned,
    Digest,
    OutcomeKind,
    RemediationPlan,
    StepExecuted,
)
from tests.court import CATALOG, MANIFEST, PAYMENTS, VERIFIER, Court, restart
from tests.unit.consensus.state_machine.test_authority import NORTH, is_apart

DONE = OutcomeKind.DONE


def certified(plan: RemediationPlan) -> Court:
    """Return a cluster that runs payments on the node north, and has certified ``plan``."""
    court = Court()
    is_apart(court)
    court.open()
    court.decide(plan)
    court.certify()
    return court


def audit(court: Court) -> Audit:
    genesis, charter = court.council.constitutions
    # ``Court`` starts the epoch at once, without the empty entries up to the boundary.
    last_of_first = max(number for number, it, _ in court.log if it.epoch == 0)
    constitutions = (genesis, replace(charter, after=last_of_first))
    log = ((number, submission) for number, submission, _ in court.log)
    return Auditor(genesis, court.rules, MANIFEST, VERIFIER).audit(log, constitutions)


def test_reports_of_a_node_are_counted() -> None:
    court = certified(restart())
    court.say(NORTH, StepExecuted(court.certificate_name, 0, DONE))
    court.say(NORTH, ActedWhilePartitioned(PAYMENTS, "restart-service", 7, DONE))

    found = audit(court)

    assert found.objections == ()
    assert (found.actions, found.node_actions, found.offline_actions) == (1, (("north", 1),), 1)


def test_a_report_without_a_certificate_is_an_objection() -> None:
    court = certified(restart())
    court.say(NORTH, StepExecuted(Digest(bytes(32)), 0, DONE))

    (objection,) = audit(court).objections

    assert "node north" in objection
    assert "no complete certificate" in objection


def test_a_report_on_a_service_of_another_node_is_an_objection() -> None:
    court = certified(restart("catalog"))
    court.say(NORTH, StepExecuted(court.certificate_name, 0, DONE))

    (objection,) = audit(court).objections

    assert "a service of another node" in objection


def test_an_offline_action_without_a_permit_is_an_objection() -> None:
    court = certified(restart())
    court.say(NORTH, ActedWhilePartitioned(CATALOG, "restart-service", 7, DONE))

    (objection,) = audit(court).objections

    assert "never had a permit" in objection
