"""The actuator accepts an approval only with a responder's signature, whatever the agents certify."""

import pytest
from msgspec.structs import replace

from engine.consensus.cluster.certificate import approval_digest, plan_digest, sign_body
from engine.core.codec import decode, encode
from engine.core.types import (
    AttemptApproved,
    Certificate,
    DeviceEnrolled,
    KeyRevoked,
    OperatorRole,
    PlanRequested,
    UndoRequested,
)
from engine.remediation.actuator.authorization import ActionRequest, authorization_objection
from tests.cluster_harness import (
    AGENTS,
    CHECKOUT,
    DETECTION,
    MANIFEST,
    OPERATOR,
    OTHER_OPERATOR,
    UNKNOWN_AUTHOR,
    VERIFIER,
    ClusterHarness,
    restart,
    roll_back,
    signer_of,
)
from tests.forgery import with_forged_signature
from tests.unit.remediation.actuator.fake_orchestrator import certify

APPROVAL = AttemptApproved("approve", CHECKOUT, 1, plan_digest(restart()), approved=True)
REQUEST = PlanRequested("request", "", restart())


@pytest.fixture
def harness():
    harness = ClusterHarness()
    harness.submit(OPERATOR, harness.appointed("observer", OperatorRole.ANSWER))
    harness.submit(OPERATOR, DeviceEnrolled(harness.command(), "phone", *harness.key_of("phone")))
    harness.begin_epoch()
    return harness


def objection(harness, cited, proof):
    """Have all agents certify a restart that cites an approval, and return the actuator's objection."""
    body = replace(certify(harness, restart()).body, approval=approval_digest(cited))
    signatures = {it: sign_body(body, signer_of(it)) for it in AGENTS}
    request = ActionRequest(Certificate(body, restart(), signatures), approval=proof)
    received = decode(encode(request), ActionRequest)
    return authorization_objection(
        received, harness.state_machine.epoch_configs, MANIFEST, VERIFIER
    )


@pytest.mark.parametrize(
    ("author", "command"), [(OPERATOR, APPROVAL), ("phone", APPROVAL), (OPERATOR, REQUEST)]
)
def test_a_responder_or_a_device_can_approve(harness, author, command):
    assert objection(harness, command, harness.sign(author, command)[1]) == ""


@pytest.mark.parametrize(
    ("author", "command", "reason"),
    [
        (UNKNOWN_AUTHOR, APPROVAL, "no valid signature"),
        (DETECTION, APPROVAL, "not a responder"),
        ("observer", APPROVAL, "not a responder"),
        ("phone", REQUEST, "not for this plan"),
        (OPERATOR, replace(APPROVAL, approved=False), "not for this plan"),
        (OPERATOR, replace(APPROVAL, attempt=2), "not for this plan"),
        (OPERATOR, replace(APPROVAL, incident="shop/cart#2"), "not for this plan"),
        (OPERATOR, replace(APPROVAL, plan=plan_digest(roll_back())), "not for this plan"),
        (OPERATOR, replace(REQUEST, plan=roll_back()), "not for this plan"),
    ],
)
def test_no_other_signed_command_counts_as_an_approval(harness, author, command, reason):
    assert reason in objection(harness, command, harness.sign(author, command)[1])


def test_a_wrong_signature_is_refused(harness):
    proof = with_forged_signature(harness.sign(OPERATOR, APPROVAL)[1])

    assert "no valid signature" in objection(harness, APPROVAL, proof)


@pytest.mark.parametrize(("author", "is_valid"), [(OPERATOR, True), (OTHER_OPERATOR, False)])
def test_an_approval_outlasts_its_epoch_but_not_its_key(harness, author, is_valid):
    _, proof = harness.sign(author, APPROVAL)
    harness.submit(OPERATOR, KeyRevoked(harness.command(), OTHER_OPERATOR))
    harness.begin_epoch()

    assert (objection(harness, APPROVAL, proof) == "") is is_valid


@pytest.mark.parametrize(("author", "is_valid"), [(OPERATOR, True), ("observer", False)])
def test_an_undo_needs_a_responder(harness, author, is_valid):
    certificate = certify(harness, roll_back())
    _, proof = harness.sign(author, UndoRequested("undo", CHECKOUT, 1, certificate.body.plan))
    request, epochs = ActionRequest(certificate, (proof,)), harness.state_machine.epoch_configs

    assert (authorization_objection(request, epochs, MANIFEST, VERIFIER) == "") is is_valid
