"""What a change among the host's services does to plans, incidents and the stored epochs."""

import pytest
from msgspec.structs import replace

from engine.consensus.cluster.action_catalogue import plan
from engine.consensus.cluster.catalogues import RELEASED
from engine.consensus.cluster.epoch_changes import EpochChanges
from engine.consensus.cluster.epoch_history import RECENT_EPOCHS, find_epoch
from engine.consensus.cluster.genesis import ACTUATOR
from engine.consensus.cluster.policy import Rules, automation_for
from engine.consensus.state_machine import IncidentStatus
from engine.consensus.state_machine.epochs import was_closed_by_removal
from engine.core.types import (
    AddedWorkload,
    HostWorkload,
    LearnedCall,
    Policy,
    RemovedWorkload,
    UndoRequested,
    WorkloadsChanged,
)
from engine.observe.fleet.manifest import HOST_NAMESPACE, WatchedNamespace
from engine.remediation.actuator.actuator import Actuator
from engine.remediation.actuator.authorization import ActionRequest
from tests.cluster_harness import (
    AGENTS,
    MANIFEST,
    OPERATOR,
    VERIFIER,
    ClusterHarness,
    restart,
)
from tests.unit.consensus.cluster.test_watched_workloads import BOUND, WATCH, cluster_with
from tests.unit.remediation.actuator.fake_orchestrator import certify

FLEET = replace(
    MANIFEST,
    service=tuple(
        replace(it, bound=BOUND, workload=f"@host/systemd/{it.name}") for it in MANIFEST.service
    ),
    watch=(WatchedNamespace(HOST_NAMESPACE, WATCH),),
)


def new_caller(name="crm"):
    added = AddedWorkload(name, f"@host/systemd/{name}", BOUND, WATCH, found=HostWorkload("{}"))
    return WorkloadsChanged((added,), links=(LearnedCall(name, "payments", "sockets"),))


def discover(harness, name="crm"):
    harness.submit(ACTUATOR, new_caller(name))
    end_epoch(harness)


def remove(harness, name):
    harness.submit(ACTUATOR, WorkloadsChanged(removed=(RemovedWorkload(name, BOUND),)))
    end_epoch(harness)


def end_epoch(harness):
    """Begin the next epoch at a later entry than this one, although the harness skips the entries."""
    changes = harness.state_machine.changes
    changes.first = harness.genesis.after + 1
    harness.begin_epoch()


def churn(harness):
    for number in range(RECENT_EPOCHS):
        discover(harness, f"preview-{number}")
        remove(harness, f"preview-{number}")


def restart_in(fleet):
    it = restart()
    return plan(it.actions, it.hypothesis, fleet, it.not_after_ms)


def objection(harness, certificate, *undo_orders):
    first, *later = harness.state_machine.epoch_configs
    actuator = Actuator(
        first,
        harness.state_machine.bootstrap_policy.rules,
        MANIFEST,
        VERIFIER,
        None,
        None,
        None,
        None,
    )
    actuator.resume(later)
    proof = harness.state_machine.signed_approvals.get(certificate.body.approval, b"")
    return actuator._authorization_objection(
        ActionRequest(certificate, undo_orders, approval=proof)
    )


def test_a_pending_plan_survives_a_new_caller_of_its_target():
    harness = cluster_with(FLEET, ClusterHarness(Rules(automation_for(Policy.ASK))))
    harness.open()
    harness.propose(restart())
    harness.accept(*AGENTS[:3])

    discover(harness)

    assert "crm" in harness.state_machine.manifest.callers_of("payments")
    assert (harness.status(), harness.attempt.number) == (IncidentStatus.AWAITING_APPROVAL, 1)
    harness.approve()
    harness.certify()
    assert objection(harness, harness.attempt.certificate) == ""


@pytest.mark.parametrize("ends_by", ["operator", "removal"])
def test_a_certificate_outlives_only_the_discovery_of_other_services(ends_by):
    harness = cluster_with(FLEET)
    certificate = certify(harness, restart())
    discover(harness)
    assert objection(harness, certificate) == ""

    if ends_by == "operator":
        harness.submit(OPERATOR, harness.appointed("carol"))
        discover(harness, "blog")
    else:
        remove(harness, "payments")
    assert "epoch" in objection(harness, certificate)


def test_the_incident_of_a_removed_service_ends_for_that_reason():
    harness = cluster_with(FLEET)
    harness.key = "shop/payments#1"
    harness.open()
    harness.state_machine.service_changes["payments"] = []
    remove(harness, "payments")

    assert was_closed_by_removal(harness.state_machine, harness.incident)
    assert not harness.state_machine.service_changes


def test_format_5_0_accepts_nothing_about_the_host():
    harness, older = ClusterHarness(), next(it for it in RELEASED if it.version == (5, 0))
    changes = EpochChanges(replace(harness.genesis, catalogue=older.digest), VERIFIER, 8)

    assert "admin upgrade" in changes.order(1, OPERATOR, 0, harness.edited(FLEET))
    assert "admin upgrade" in changes.order(1, ACTUATOR, 0, new_caller())


def test_the_reason_outlasts_the_epoch_of_the_removal():
    harness = cluster_with(FLEET)
    harness.key = "shop/payments#1"
    harness.open()
    remove(harness, "payments")
    removal = harness.genesis

    churn(harness)

    assert removal not in harness.state_machine.epoch_configs
    assert was_closed_by_removal(harness.state_machine, harness.incident)
    harness.attempt.recovered.update(AGENTS)
    assert not was_closed_by_removal(harness.state_machine, harness.incident)


def test_a_certificate_of_a_pruned_epoch_can_be_undone_but_not_run():
    harness = cluster_with(FLEET)
    discover(harness)
    certificate = certify(harness, restart_in(harness.state_machine.manifest))
    remove(harness, "crm")
    churn(harness)
    body = certificate.body
    _, undo = harness.sign(OPERATOR, UndoRequested(harness.command(), body.incident, 1, body.plan))
    forged = replace(certificate, body=replace(body, epoch=body.epoch + 1))

    assert find_epoch(harness.state_machine.epoch_configs, body.epoch) is None
    assert objection(harness, certificate, undo) == ""
    assert "epoch" in objection(harness, certificate)
    assert "the certificate" in objection(harness, forged, undo)
