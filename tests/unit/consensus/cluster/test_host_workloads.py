"""What a change among the host's services does to plans, incidents and the stored epochs."""

from unittest.mock import Mock

import pytest
from msgspec.structs import replace

from engine.consensus.cluster.catalogues import RELEASED
from engine.consensus.cluster.epoch_changes import EpochChanges
from engine.consensus.cluster.epoch_history import VERIFIED_WORKLOAD_EPOCHS
from engine.consensus.cluster.fleet_manifest import HOST_NAMESPACE, WatchedNamespace
from engine.consensus.cluster.genesis import ACTUATOR
from engine.consensus.cluster.policy import Rules, automation_for
from engine.consensus.committee import Committee
from engine.consensus.effects import EpochStartProof
from engine.consensus.ledger.epoch_file import read_epoch_configs, write_epoch_proofs
from engine.consensus.messages import Checkpoint
from engine.consensus.state_machine import IncidentStatus
from engine.consensus.state_machine.epochs import was_closed_by_removal
from engine.core.codec import Malformed
from engine.core.types import (
    AddedWorkload,
    HostWorkload,
    LearnedCall,
    Policy,
    RemovedWorkload,
    WorkloadsChanged,
)
from engine.remediation.actuator.actuator import Actuator
from engine.remediation.actuator.authorization import ActionRequest
from tests.cluster_harness import (
    AGENTS,
    MANIFEST,
    OPERATOR,
    VERIFIER,
    ClusterHarness,
    restart,
    signer_of,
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
    harness.say(ACTUATOR, new_caller(name))
    end_epoch(harness)


def remove(harness, name):
    harness.say(ACTUATOR, WorkloadsChanged(removed=(RemovedWorkload(name, BOUND),)))
    end_epoch(harness)


def end_epoch(harness):
    """Begin the next epoch at a later entry than this one, although the harness skips the entries."""
    changes = harness.council.changes
    changes.first = harness.genesis.after + 1
    harness.begin_epoch()


def objection(harness, certificate):
    first, *later = harness.council.constitutions
    actuator = Actuator(
        first, harness.council.founding.rules, MANIFEST, VERIFIER, None, None, None, None
    )
    actuator.resume(later)
    proof = harness.council.signed_approvals.get(certificate.body.approval, b"")
    return actuator._authorization_objection(ActionRequest(certificate, approval=proof))


def test_a_pending_plan_survives_a_new_caller_of_its_target():
    harness = cluster_with(FLEET, ClusterHarness(Rules(automation_for(Policy.ASK))))
    harness.open()
    harness.propose(restart())
    harness.accept(*AGENTS[:3])

    discover(harness)

    assert "crm" in harness.council.manifest.callers_of("payments")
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
        harness.say(OPERATOR, harness.appointed("carol"))
        discover(harness, "blog")
    else:
        remove(harness, "payments")
    assert "epoch" in objection(harness, certificate)


def test_the_incident_of_a_removed_service_ends_for_that_reason():
    harness = cluster_with(FLEET)
    harness.key = "shop/payments#1"
    harness.open()
    harness.council.service_changes["payments"] = []
    remove(harness, "payments")

    assert was_closed_by_removal(harness.council, harness.incident)
    assert not harness.council.service_changes


def test_format_5_0_accepts_nothing_about_the_host():
    harness, older = ClusterHarness(), next(it for it in RELEASED if it.version == (5, 0))
    changes = EpochChanges(replace(harness.genesis, catalogue=older.digest), VERIFIER, 8)

    assert "admin upgrade" in changes.order(1, OPERATOR, 0, harness.edited(FLEET))
    assert "admin upgrade" in changes.order(1, ACTUATOR, 0, new_caller())


def test_a_start_verifies_few_of_a_thousand_changes_but_every_change_of_keys(tmp_path):
    harness, path, verifier = cluster_with(FLEET), tmp_path / "epochs", Mock(wraps=VERIFIER)
    for number in range(500):
        discover(harness, f"preview-{number}")
        remove(harness, f"preview-{number}")
    epochs, proofs = harness.council.constitutions, []
    sign = Committee(epochs[0], VERIFIER).sign
    signers = [signer_of(it) for it in AGENTS[:4]]
    for it in epochs[1:]:
        votes = (
            sign(key, Checkpoint(it.cluster, it.epoch - 1, at, *it.base))
            for at, key in enumerate(signers)
        )
        proofs.append(EpochStartProof(it, tuple(votes)))
    write_epoch_proofs(path, proofs)

    assert read_epoch_configs(path, epochs[0], verifier) == epochs
    assert verifier.verify.call_count == 4 * (VERIFIED_WORKLOAD_EPOCHS + 2)
    assert path.stat().st_size < 1_300 * len(proofs)
    proofs[5] = EpochStartProof(replace(epochs[6], actuator=bytes(32)), proofs[5].proof)
    write_epoch_proofs(path, proofs)
    with pytest.raises(Malformed, match="epoch 6"):
        read_epoch_configs(path, epochs[0], VERIFIER)
