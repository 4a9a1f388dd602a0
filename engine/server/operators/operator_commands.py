"""Verifies commands from UI clients and routes them to the ledger, the deployer or the drill runner.

The engine cannot issue commands itself. It has no operator key, and forwards only what an operator
has signed.
"""

import asyncio
from collections.abc import Awaitable, Callable
from functools import partial

import structlog

from engine.consensus.cluster import first_operator
from engine.consensus.cluster.epoch_config import amendments_of
from engine.consensus.cluster.next_epoch import RETRY_HINT
from engine.consensus.ledger.replay import Replay
from engine.consensus.state_machine.authority import AuthorKind, author_kind_of, may_sign
from engine.consensus.state_machine.rollouts import active_drains, draining_attempt
from engine.core.clock import Clock
from engine.core.codec import Malformed, decode
from engine.core.interfaces import Bus
from engine.core.paths import DataPaths
from engine.core.rejections import Rejection
from engine.core.signing import Domain, Verifier
from engine.core.types import (
    AttemptApproved,
    AuthorId,
    AutomationFrozen,
    AutomationUnfrozen,
    IncidentClosedManually,
    InvitationAccepted,
    NodeJoined,
    OperatorRole,
    PlanApproved,
    PlanRejected,
    Signed,
    Submission,
    UndoRequested,
)
from engine.remediation.actuator import freeze_socket
from engine.remediation.actuator.socket_reply import SocketReply, format_refusal, parse_reply
from engine.server.nodes import join_protocol
from engine.server.operators.request_limits import RequestLimiter
from engine.stream import deploy_commands, devices, drill_commands
from engine.stream.deploy_commands import Deployer
from engine.stream.direct_commands import DirectCommandVerifier
from engine.stream.drill_commands import DrillController
from engine.stream.wire import (
    ABOUT_NODE_QUERY,
    ABOUT_QUERY,
    ABOUT_REQUEST,
    CommandReply,
    SignedCommand,
)

MAX_RELAYS = 20
"""Maximum number of operator commands being submitted to the log at once."""
RELAY_TRIES = 20
RELAY_EVERY_S = 0.5

FreezeSender = Callable[[bytes], Awaitable[str]]
"""A function that sends an operator's signed command to the actuator and returns the reply."""

log = structlog.get_logger()

_LIMITED_AUTHORS = (AuthorKind.DEVICE, AuthorKind.CLIENT)


class OperatorCommandRouter:
    """Verifies and routes the commands that UI clients send."""

    def __init__(
        self,
        paths: DataPaths,
        replay: Replay,
        verifier: Verifier,
        bus: Bus,
        clock: Clock,
        deployer: Deployer | None,
        drills: DrillController | None,
        send_freeze: FreezeSender | None = None,
    ) -> None:
        """Set up command routing. ``replay`` holds the cluster state that is rebuilt from the ledger.

        The caller also passes the function that sends a freeze command to the actuator.
        """
        self._send_freeze = send_freeze or partial(
            freeze_socket.send_freeze_command, paths.freeze_socket
        )
        self._replay = replay
        self._verifier = verifier
        self._bus = bus
        self._clock = clock
        self._deployer = deployer
        self._drills = drills
        self._orders = DirectCommandVerifier(replay.state_machine.genesis, verifier)
        self._limiter = RequestLimiter()
        self._relays: set[asyncio.Task[None]] = set()
        self.grant: Callable[[bytes], str] = lambda _: format_refusal(
            "this engine does not accept operator requests"
        )
        """Handles a signed operator request, as the engine's local socket does."""
        self.read: Callable[[bytes], Awaitable[SocketReply]] | None = None
        """Handles an operator's request to run a read-only command on this host."""
        self.answer_node: Callable[[bytes], Awaitable[SocketReply]] | None = None
        """Handles a node's messages about queries."""
        self.join: Callable[[bytes], SocketReply] | None = None
        """Handles requests from nodes, including those that are joining."""
        self.enrol_first: Callable[[bytes], SocketReply] | None = None
        """Handles the enrolment of the first operator of a deployment that has none."""
        self.answer_device: Callable[[bytes], SocketReply] | None = None
        """Handles the web server's messages about the enrolment and the commands of devices."""

    def close(self) -> None:
        """Cancel the operator commands that are still being submitted to the ledger."""
        for relay in self._relays:
            relay.cancel()

    async def take(self, command: SignedCommand) -> CommandReply:
        """Pass a client's signed command to the right handler, and return the reply.

        Operator decisions go to the ledger. A freeze or unfreeze also goes directly to the actuator.
        """
        if command.about == deploy_commands.ABOUT:
            return await self._deploy(command)
        if command.about == drill_commands.ABOUT:
            return await self._drill(command)
        if command.about == ABOUT_REQUEST:
            answer = parse_reply(self.grant(command.payload))
            return CommandReply(command.id, accepted=not answer.refused, reason=answer.words)
        enrol = {
            join_protocol.ABOUT: self.join,
            first_operator.ABOUT: self.enrol_first,
            devices.ABOUT: self.answer_device,
        }.get(command.about)
        if enrol is not None:
            answer = enrol(command.payload)
            return CommandReply(command.id, accepted=not answer.refused, reason=answer.words)
        if read := {ABOUT_QUERY: self.read, ABOUT_NODE_QUERY: self.answer_node}.get(command.about):
            answer = await read(command.payload)
            return CommandReply(command.id, accepted=not answer.refused, reason=answer.words)
        try:
            signed = decode(command.payload, Signed)
            submission = decode(signed.payload, Submission)
        except Malformed as error:
            return CommandReply(command.id, accepted=False, reason=str(error))
        # The agents verify it too, but a client with only a token must not be able to flood them.
        key = self._key_for(submission)
        if key is None or not self._verifier.verify(
            key, Domain.SUBMISSION, signed.payload, signed.signature
        ):
            return CommandReply(command.id, accepted=False, reason=Rejection.UNSIGNED.value)
        if why := self._why_no_guest(submission) or self._why_stays_open(submission):
            return CommandReply(command.id, accepted=False, reason=why)
        if not _matches_shown_plan(command, submission):
            return CommandReply(
                command.id,
                accepted=False,
                reason="the command is for a different plan than the one shown",
            )
        if any(
            isinstance(operation, AutomationFrozen | AutomationUnfrozen)
            for operation in submission.operations
        ):
            answer = await self._ask_actuator(submission, command.payload)
            # Actuators on other nodes receive it too, and verify the signature themselves.
            await self._bus.publish("freeze.engine", command.payload)
            if answer.refused:
                return CommandReply(command.id, accepted=False, reason=answer.words)
        why = self.bring_in(submission, command.payload)
        return CommandReply(command.id, accepted=not why, reason=why)

    def _key_for(self, submission: Submission) -> bytes | None:
        """Return the public key that must have signed ``submission``, or None if its author has none.

        This is normally an operator's key. For accepting an invitation or joining as a node, it is
        the key of the invitation or join token. A device or an API client uses its own key, but only
        for the operations that it may sign.
        """
        epoch_config, author = self._replay.state_machine.genesis, submission.author
        match submission.operations:
            case (InvitationAccepted(),):
                invited = amendments_of(epoch_config).invitations.get(author)
                return invited.public_key if invited is not None else None
            case (NodeJoined(),):
                token = amendments_of(epoch_config).join_tokens.get(author)
                if token is None or self._clock.unix_ms() >= token.until_ms:
                    return None
                return token.public_key
            case operations if author_kind_of(author, epoch_config) in _LIMITED_AUTHORS:
                is_allowed = all(may_sign(it, author, epoch_config) for it in operations)
                return epoch_config.author_keys()[author] if operations and is_allowed else None
            case _:
                return epoch_config.operators.get(author)

    def _why_no_guest(self, submission: Submission) -> str:
        """Return why a request to accept an invitation or join as a node would be rejected, or "".

        This is checked in advance because the state machine would ignore the request without giving
        the client a reason.
        """
        match submission.operations:
            case (InvitationAccepted() | NodeJoined() as accepted,):
                changes = self._replay.state_machine.changes
                return changes.objection(
                    self._replay.state_machine.sequence_number + 1,
                    submission.author,
                    submission.epoch,
                    accepted,
                )
            case _:
                return ""

    def _why_stays_open(self, submission: Submission) -> str:
        """Return why an incident must not be closed by hand, or "". A closed one can undo nothing."""
        for operation in submission.operations:
            if not isinstance(operation, IncidentClosedManually):
                continue
            incident = self._replay.state_machine.incidents.get(operation.incident)
            if incident is not None and (attempt := draining_attempt(incident)) is not None:
                return (
                    f"{active_drains(attempt)[0].service} would stay out of rotation. Undo the fix "
                    "first, or put the server back yourself, after which the incident closes"
                )
        return ""

    async def _ask_actuator(self, submission: Submission, payload: bytes) -> SocketReply:
        """Send a freeze or unfreeze to the actuator and return its reply.

        If the actuator is unreachable, a freeze is still submitted to the agents, so that they
        certify nothing new.
        """
        try:
            return parse_reply(await self._send_freeze(payload))
        except OSError, TimeoutError:
            stops = any(
                isinstance(operation, AutomationFrozen) for operation in submission.operations
            )
            is_sent = stops and not self.bring_in(submission, payload)
            why = "the actuator is not responding" + (
                "; the freeze was sent to the agents" if is_sent else ""
            )
            return SocketReply(format_refusal(why), refused=True)

    def bring_in(self, submission: Submission, payload: bytes) -> str:
        """Start sending an operator's signed command to the agents, to be recorded in the ledger.

        Return the reason if it is refused, otherwise "".
        """
        epoch = self._replay.state_machine.genesis.epoch
        if submission.epoch != epoch:
            return (
                f"the command was signed for epoch {submission.epoch}, but the current epoch "
                f"is {epoch}: {RETRY_HINT}"
            )
        # Nodes must not be able to crowd out the operators' commands.
        kind = author_kind_of(submission.author, self._replay.state_machine.genesis)
        if len(self._relays) >= (MAX_RELAYS // 2 if kind is AuthorKind.EXECUTOR else MAX_RELAYS):
            return f"{Rejection.BUSY} commands are pending"
        now_ms = self._clock.monotonic_ns() // 1_000_000
        if why := self._limiter.admit(submission, self._replay.state_machine, now_ms):
            return why
        task = asyncio.create_task(self._relay(submission, payload))
        self._relays.add(task)
        task.add_done_callback(self._relays.discard)
        return ""

    async def _deploy(self, command: SignedCommand) -> CommandReply:
        """Verify an operator's signed deployment command, and pass it to the component that deploys to AWS."""
        if self._deployer is None:
            return CommandReply(command.id, accepted=False, reason="this engine cannot deploy")
        self._orders.follow(self._replay.state_machine.genesis)
        try:
            deploy_command = self._orders.take(command.payload, command.seen, self._clock.unix_ms())
            self._require_governing(deploy_command.author)
        except Malformed as error:
            return CommandReply(command.id, accepted=False, reason=str(error))
        reason = await self._deployer.submit(deploy_command)
        return CommandReply(command.id, accepted=not reason, reason=reason)

    async def _drill(self, command: SignedCommand) -> CommandReply:
        """Verify an operator's signed drill (fault injection) command, and pass it to the drill runner.

        The command is kept out of the ledger, because the agents would see it there.
        """
        if self._drills is None:
            return CommandReply(command.id, accepted=False, reason="this engine cannot run drills")
        self._orders.follow(self._replay.state_machine.genesis)
        try:
            drill_command = self._orders.take_drill(command.payload, self._clock.unix_ms())
            self._require_governing(drill_command.author)
        except Malformed as error:
            return CommandReply(command.id, accepted=False, reason=str(error))
        reason = await self._drills.order(drill_command)
        return CommandReply(command.id, accepted=not reason, reason=reason)

    def _require_governing(self, author: AuthorId) -> None:
        if not self._replay.state_machine.effective_policy.lets(author, OperatorRole.GOVERN):
            raise Malformed("this operator's role does not allow the operation")

    async def _relay(self, submission: Submission, payload: bytes) -> None:
        # The bus has subjects only for the bootstrap operators. Agents check only the signature.
        known = self._replay.state_machine.epoch_configs[0].operators
        user = submission.author if submission.author in known else next(iter(known))
        for _ in range(RELAY_TRIES):
            if self._replay.holds(submission.author, submission.counter):
                return
            await self._bus.publish(f"submit.{user}", payload)
            await asyncio.sleep(RELAY_EVERY_S)
        log.error("command_not_ordered", author=submission.author, counter=submission.counter)


def _matches_shown_plan(command: SignedCommand, submission: Submission) -> bool:
    """Check that a command about a plan refers to exactly the plan that the operator was shown."""
    plans = {
        operation.plan.hex()
        for operation in submission.operations
        if isinstance(operation, PlanApproved | PlanRejected | AttemptApproved | UndoRequested)
    }
    return not plans or plans == {command.seen}
