"""Enrols the first operator of a deployment that was bootstrapped without ``--operator``.

The engine of such a deployment created an operator key in its own directory, which no person can
reach. It signs only one kind of command with that key: the appointment of an operator that
``--operator`` now names, and only while no other operator exists. Anyone who can change the
engine's arguments could also make it read that key, so this grants no new privilege.
"""

from collections.abc import Callable, Mapping

import structlog

from engine.consensus.clients import submission_in
from engine.consensus.cluster.first_operator import FirstOperatorClaim
from engine.consensus.state_machine import IncidentStateMachine
from engine.core.clock import Clock
from engine.core.codec import Malformed, decode
from engine.core.installation import COMMAND
from engine.core.paths import DataPaths
from engine.core.signing import Ed25519Signer, KeyFileError
from engine.core.types import AuthorId, CommandId, OperatorRole, RoleGranted, Submission
from engine.remediation.actuator.socket_reply import SocketReply, format_refusal
from engine.stream.commands import Operator

log = structlog.get_logger()


class FirstOperator:
    """The handler that appoints a deployment's first human operator.

    It signs the appointment with the engine's own operator key, and only while no other operator exists.
    """

    def __init__(
        self,
        paths: DataPaths,
        state_machine: IncidentStateMachine,
        named: Mapping[AuthorId, bytes],
        clock: Clock,
        relay: Callable[[Submission, bytes], str],
    ) -> None:
        """Set up with the names and public keys that were given with ``--operator``.

        The given callback submits a command to the agents.
        """
        self._paths = paths
        self._state_machine = state_machine
        self._named = named
        self._clock = clock
        self._relay = relay

    def key_of(self, name: str) -> bytes:
        """Return the public key with which the user ``name`` may connect to become the first operator.

        The result is empty if ``--operator`` does not name the user, or if there already is an operator.
        """
        key = self._named.get(AuthorId(name), b"")
        return key if key and self._sole_operator() is not None else b""

    def answer(self, raw: bytes) -> SocketReply:
        """Handle a user's encoded request to become the first operator: submit the appointment, or refuse."""
        try:
            why = self._appoint(decode(raw, FirstOperatorClaim))
        except Malformed as error:
            why = str(error)
        return SocketReply(format_refusal(why) if why else "", refused=bool(why))

    def _appoint(self, request: FirstOperatorClaim) -> str:
        state_machine, name = self._state_machine, request.name
        key, operator = self._named.get(name), self._sole_operator()
        if key is None or operator is None:
            return (
                f"this instance already has operators; ask one of them to run {COMMAND} "
                "access invite NAME"
            )
        if state_machine.changes.operators.get(name) == key:
            return ""  # It takes effect with the next epoch.
        if name == operator.name:
            return f"the name {name} belongs to the engine's own key; choose another name"
        if state_machine.effective_policy.format_version < RoleGranted.SINCE:
            return "a ledger of format 1 cannot add an operator; destroy the deployment and deploy it again"

        def appointed(command: CommandId) -> RoleGranted:
            return RoleGranted(command, name, key, request.claim, OperatorRole.GOVERN)

        command = operator.sign_command(appointed, self._clock.unix_ms())
        objection = state_machine.changes.objection(
            state_machine.sequence_number + 1,
            operator.name,
            operator.epoch,
            appointed(CommandId(command.id)),
        )
        if objection:
            return objection
        log.warning("first_operator_appointed", name=name)
        return self._relay(submission_in(command.payload), command.payload)

    def _sole_operator(self) -> Operator | None:
        """Return the engine's built-in operator identity if it is the only operator, otherwise None."""
        epoch_config = self._state_machine.genesis
        if len(epoch_config.operators) != 1:
            return None
        try:
            signer = Ed25519Signer.load(self._paths.operator_key)
        except KeyFileError:
            return None
        ((name, key),) = epoch_config.operators.items()
        if key != signer.public_key:
            return None
        return Operator(name, signer, epoch_config.cluster, epoch_config.epoch)
