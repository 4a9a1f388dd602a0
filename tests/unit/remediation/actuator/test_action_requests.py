"""Each reason for which the actuator refuses an action request."""

from collections.abc import Callable

import msgspec
import pytest

from engine.consensus.cluster.certificate import plan_digest, sign_body, undo_digest
from engine.consensus.cluster.policy import Automation, Rules
from engine.core.codec import NO_DIGEST
from engine.core.types import (
    AgentId,
    AuthorId,
    Certificate,
    CertificateBody,
    Digest,
    IncidentKey,
    IncidentWorsened,
    Policy,
    RemediationPlan,
    RiskLevel,
)
from engine.remediation.actuator.authorization import (
    ActionRequest,
    ExecutionConditions,
    authorization_objection,
    execution_objection,
)
from tests.cluster_harness import (
    AGENTS,
    CHECKOUT,
    MANIFEST,
    NOT_AFTER_MS,
    OPERATOR,
    UNKNOWN_AUTHOR,
    VERIFIER,
    ClusterHarness,
    restart,
    roll_back,
    signer_of,
)
from tests.unit.remediation.actuator.fake_orchestrator import NOW_MS, certify

HARNESS = ClusterHarness()
CERTIFICATE = certify(HARNESS, roll_back())
NOTHING_AGAINST = ExecutionConditions(NOW_MS)


def signed(body: CertificateBody, plan: RemediationPlan, *signers: AgentId) -> Certificate:
    """Return a certificate with valid signatures from ``signers``."""
    signatures = {agent: sign_body(body, signer_of(agent)) for agent in signers or AGENTS}
    return Certificate(body, plan, signatures)


def body_with(**changes: object) -> Certificate:
    body = msgspec.structs.replace(CERTIFICATE.body, **changes)
    return signed(body, CERTIFICATE.plan)


def plan_with(**changes: object) -> Certificate:
    plan = msgspec.structs.replace(CERTIFICATE.plan, **changes)
    body = msgspec.structs.replace(CERTIFICATE.body, plan=plan_digest(plan), undo=undo_digest(plan))
    return signed(body, plan)


def proof(request: ActionRequest) -> str:
    return authorization_objection(request, [HARNESS.genesis], MANIFEST, VERIFIER)


def test_a_valid_request_raises_no_objection() -> None:
    assert proof(ActionRequest(CERTIFICATE)) == ""
    assert execution_objection(ActionRequest(CERTIFICATE), HARNESS.rules, NOTHING_AGAINST) == ""


@pytest.mark.parametrize(
    ("forge", "reason"),
    [
        (lambda: body_with(cluster=NO_DIGEST), "the certificate belongs to another cluster"),
        (lambda: body_with(epoch=1), "the certificate belongs to epoch 1, not 0"),
        (
            lambda: body_with(policy=NO_DIGEST),
            "the certificate was signed under a different policy",
        ),
        (lambda: body_with(plan=NO_DIGEST), "the certificate does not match the plan"),
        (lambda: body_with(undo=NO_DIGEST), "the certificate does not match the plan's undo"),
        (
            lambda: body_with(not_after_ms=1),
            "the certificate has a different expiry time than its plan",
        ),
        (
            lambda: signed(CERTIFICATE.body, CERTIFICATE.plan, *AGENTS[:3]),
            "the certificate has 3 valid signatures; the quorum is 4",
        ),
        (
            lambda: msgspec.structs.replace(
                CERTIFICATE, signatures=dict.fromkeys(AGENTS, CERTIFICATE.signatures[AGENTS[0]])
            ),
            "the certificate has 1 valid signatures; the quorum is 4",
        ),
        (
            lambda: signed(
                CERTIFICATE.body,
                CERTIFICATE.plan,
                *AGENTS[:3],
                *(AgentId(name) for name in (UNKNOWN_AUTHOR, OPERATOR, AuthorId("actuator"))),
            ),
            "the certificate has 3 valid signatures; the quorum is 4",
        ),
        (
            lambda: certify(ClusterHarness(name="other"), roll_back()),
            "the certificate belongs to another cluster",
        ),
        (
            lambda: plan_with(risk=RiskLevel.LOW),
            "the plan has a risk level that does not match the action catalogue",
        ),
        (
            lambda: plan_with(undo=()),
            "the plan has an undo that does not match the action catalogue",
        ),
        (lambda: plan_with(actions=()), "the plan has 0 actions, but must have 1 to 4"),
    ],
)
def test_a_request_without_proof_is_refused(forge: Callable[[], Certificate], reason: str) -> None:
    assert proof(ActionRequest(forge())) == reason


def test_changed_byte_anywhere_in_the_body_breaks_the_certificate() -> None:
    body = CERTIFICATE.body
    changed = {
        "sequence_number": body.sequence_number + 1,
        "incident": IncidentKey("shop/checkout#2"),
        "attempt": body.attempt + 1,
        "approval": Digest(b"\1" * 32),
    }

    for name, value in changed.items():
        forged = msgspec.structs.replace(
            CERTIFICATE, body=msgspec.structs.replace(body, **{name: value})
        )
        assert proof(ActionRequest(forged)).endswith("has 0 valid signatures; the quorum is 4")


@pytest.mark.parametrize(
    ("conditions", "reason"),
    [
        ({"frozen": True}, "automation is frozen"),
        ({"recent_actions": 8}, "too many actions in ten minutes: the policy allows 8"),
        ({"undo_begun": True}, "the plan is being undone or was undone"),
        ({"newest_attempt": 2}, "a later attempt for this incident has already run"),
        ({"now_ms": NOT_AFTER_MS}, "the plan has expired"),
        ({"now_ms": NOT_AFTER_MS - 60_001}, "the plan expires later than the policy allows"),
    ],
)
def test_a_request_is_refused_while_conditions_forbid_it(
    conditions: dict[str, object], reason: str
) -> None:
    known = msgspec.structs.replace(NOTHING_AGAINST, **conditions)

    assert execution_objection(ActionRequest(CERTIFICATE), HARNESS.rules, known) == reason


@pytest.mark.parametrize(
    ("mode", "reason"),
    [
        (Policy.OBSERVE, "the policy is set to observe for this risk level"),
        (Policy.ASK, "the policy requires approval, and the plan is not approved"),
    ],
)
def test_the_actuator_enforces_policy_itself(mode: Policy, reason: str) -> None:
    rules = Rules(automation=Automation(medium=mode))

    assert execution_objection(ActionRequest(CERTIFICATE), rules, NOTHING_AGAINST) == reason


@pytest.mark.parametrize(
    ("conditions", "reason"),
    [
        ({}, "no step of the plan has run, so there is nothing to undo"),
        ({"begun_ms": NOW_MS, "frozen": True}, "automation is frozen"),
        (
            {"begun_ms": NOW_MS, "changed_since": True, "by_operator": True},
            "a newer action has run on the same service",
        ),
        (
            {"begun_ms": NOW_MS - 300_001},
            "the agents' time limit for an undo has passed; an operator can still request it",
        ),
        ({"begun_ms": NOW_MS - 300_001, "by_operator": True}, ""),
        ({"begun_ms": NOW_MS, "now_ms": NOT_AFTER_MS + 1}, ""),
    ],
)
def test_an_undo_is_refused_while_conditions_forbid_it(
    conditions: dict[str, object], reason: str
) -> None:
    words = tuple(HARNESS.sign(agent, IncidentWorsened(CHECKOUT, 1))[1] for agent in AGENTS[:2])
    request = ActionRequest(CERTIFICATE, words)
    known = msgspec.structs.replace(NOTHING_AGAINST, **conditions)

    assert proof(request) == ""
    assert execution_objection(request, HARNESS.rules, known) == reason


def test_plan_of_another_certificate_does_not_pass() -> None:
    swapped = msgspec.structs.replace(CERTIFICATE, plan=restart())

    assert proof(ActionRequest(swapped)) == "the certificate does not match the plan"
