"""Verification of the signed commands that accompany a request to the actuator. No I/O."""

from collections.abc import Sequence

from engine.consensus.cluster.certificate import approval_digest, plan_digest
from engine.consensus.cluster.epoch_config import amendments_of
from engine.consensus.cluster.epoch_history import keys_and_policy_in
from engine.consensus.cluster.genesis import Genesis
from engine.consensus.state_machine.authority import may_sign
from engine.core.codec import Malformed, decode
from engine.core.signing import Domain, Verifier
from engine.core.types import (
    AttemptApproved,
    AuthorId,
    CertificateBody,
    Operation,
    OperatorRole,
    PlanApproved,
    PlanRequested,
    Signed,
    Submission,
)


def verified_submission(
    raw: bytes, epochs: Sequence[Genesis], verifier: Verifier
) -> Submission | None:
    """Decode a signed submission. Return None unless its author had the key then and still has it."""
    try:
        signed = decode(raw, Signed)
        submission = decode(signed.payload, Submission)
    except Malformed:
        return None
    key = epochs[-1].author_keys().get(submission.author)
    then = keys_and_policy_in(epochs, submission.epoch)
    is_valid = (
        key is not None
        and submission.cluster == epochs[-1].cluster
        and then is not None
        and then.author_keys().get(submission.author) == key
        and verifier.verify(key, Domain.SUBMISSION, signed.payload, signed.signature)
    )
    return submission if is_valid else None


def is_responder(author: AuthorId, epoch: Genesis) -> bool:
    """Check whether ``author`` is a responder, an admin or a device of one."""
    amendments = amendments_of(epoch)
    operator = amendments.operator_of(author)
    is_observer = amendments.roles.get(operator) is OperatorRole.ANSWER
    return operator in epoch.operators and not is_observer


def approval_objection(
    raw: bytes, body: CertificateBody, epochs: Sequence[Genesis], verifier: Verifier
) -> str:
    """Return why ``raw`` is not the signed approval that the certificate cites, or an empty string."""
    submission = verified_submission(raw, epochs, verifier)
    if submission is None:
        return "the approval has no valid signature of a current operator or device"
    author = submission.author
    if not is_responder(author, epochs[-1]):
        return f"the approval is signed by {author}, who is not a responder or an admin"
    permitted = (it for it in submission.operations if may_sign(it, author, epochs[-1]))
    if not any(_approves(it, body) for it in permitted):
        return "the signed approval is not for this plan"
    return ""


def _approves(operation: Operation, body: CertificateBody) -> bool:
    match operation:
        case AttemptApproved(approved=True) if operation.attempt == body.attempt:
            approved = (operation.incident, operation.plan)
        case PlanApproved():
            approved = (operation.incident, operation.plan)
        case PlanRequested():
            approved = (operation.incident or body.incident, plan_digest(operation.plan))
        case _:
            return False
    return approved == (body.incident, body.plan) and approval_digest(operation) == body.approval
