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
from tests.cluster_harness import CATALOG, MANIFEST, PAYMENTS, VERIFIER, ClusterHarness, restart
from tests.unit.consensus.state_machine.test_authority import NORTH, is_apart

DONE = OutcomeKind.DONE


def certified(plan: RemediationPlan) -> ClusterHarness:
    """Return a cluster that runs payments on the node north, and has certified ``plan``."""
    harness = ClusterHarness()
    is_apart(harness)
    harness.open()
    harness.decide(plan)
    harness.certify()
    return harness


def audit(harness: ClusterHarness) -> Audit:
    genesis, epoch_config = harness.state_machine.epoch_configs
    # ``ClusterHarness`` starts the epoch at once, without the empty entries up to the boundary.
    last_of_first = max(number for number, it, _ in harness.log if it.epoch == 0)
    epoch_configs = (genesis, replace(epoch_config, after=last_of_first))
    log = ((number, submission) for number, submission, _ in harness.log)
    return Auditor(genesis, harness.rules, MANIFEST, VERIFIER).audit(log, epoch_configs)


def test_reports_of_a_node_are_counted() -> None:
    harness = certified(restart())
    harness.submit(NORTH, StepExecuted(harness.certificate_name, 0, DONE))
    harness.submit(NORTH, ActedWhilePartitioned(PAYMENTS, "restart-service", 7, DONE))

    found = audit(harness)

    assert found.objections == ()
    assert (found.actions, found.node_actions, found.offline_actions) == (1, (("north", 1),), 1)


def test_a_report_without_a_certificate_is_an_objection() -> None:
    harness = certified(restart())
    harness.submit(NORTH, StepExecuted(Digest(bytes(32)), 0, DONE))

    (objection,) = audit(harness).objections

    assert "node north" in objection
    assert "no complete certificate" in objection


def test_a_report_on_a_service_of_another_node_is_an_objection() -> None:
    harness = certified(restart("catalog"))
    harness.submit(NORTH, StepExecuted(harness.certificate_name, 0, DONE))

    (objection,) = audit(harness).objections

    assert "a service of another node" in objection


def test_an_offline_action_without_a_permit_is_an_objection() -> None:
    harness = certified(restart())
    harness.submit(NORTH, ActedWhilePartitioned(CATALOG, "restart-service", 7, DONE))

    (objection,) = audit(harness).objections

    assert "never had a permit" in objection
