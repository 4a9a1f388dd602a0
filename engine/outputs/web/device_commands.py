"""The web server's checks of a command that a device has signed, before it is relayed. No I/O.

The ledger makes the decision. These checks give the operator a clear reason at once.
"""

from engine.consensus.cluster.epoch_config import amendments_of
from engine.consensus.cluster.genesis import Genesis
from engine.core.codec import Malformed, decode
from engine.core.signing import Domain, Verifier
from engine.core.types import (
    AttemptApproved,
    AutomationFrozen,
    IncidentAcknowledged,
    MuteEnded,
    MuteStarted,
    OperatorRole,
    Signed,
    Submission,
)
from engine.outputs.web.exchange import Session
from engine.stream.state import ScreenState

DeviceCommand = AttemptApproved | IncidentAcknowledged | AutomationFrozen | MuteStarted | MuteEnded
PLAN_CHANGED = "The plan has changed or no longer waits for approval. Read the current plan, then decide again."


def read_device_command(
    payload: bytes, session: Session, verifier: Verifier
) -> tuple[Submission, DeviceCommand]:
    """Decode a signed submission, and return it with its only operation.

    Raises:
        Malformed: The session's device did not sign the submission, or a device may not submit it.
    """
    signed = decode(payload, Signed)
    submission = decode(signed.payload, Submission)
    if submission.author != session.device or not verifier.verify(
        bytes.fromhex(session.public_key), Domain.SUBMISSION, signed.payload, signed.signature
    ):
        raise Malformed("the device that is signed in did not sign the command")
    match submission.operations:
        case (
            AttemptApproved()
            | IncidentAcknowledged()
            | AutomationFrozen()
            | MuteStarted()
            | MuteEnded() as command,
        ):
            if command.command != f"{submission.author}-{submission.counter}":
                raise Malformed("the command's id does not consist of its author and its number")
            return submission, command
        case _:
            raise Malformed("a device can only approve, reject, acknowledge, mute and freeze")


def role_objection(command: DeviceCommand, submission: Submission, config: Genesis) -> str:
    """Return why the role of the device's operator does not allow ``command``, or ""."""
    amendments = amendments_of(config)
    role = amendments.roles.get(amendments.operator_of(submission.author))
    if role is OperatorRole.ANSWER and not isinstance(command, IncidentAcknowledged):
        return "This needs the role responder, but your role is observer."
    return ""


def is_plan_outdated(command: DeviceCommand, state: ScreenState) -> bool:
    """Check whether ``command`` decides on a plan that its incident has replaced.

    An incident that ``state`` does not list is left to the ledger.
    """
    if not isinstance(command, AttemptApproved):
        return False
    return any(
        (row.plan_digest, row.attempt) != (command.plan.hex(), command.attempt)
        for row in (state.incident, *state.beside.values())
        if row is not None and row.key == command.incident
    )
