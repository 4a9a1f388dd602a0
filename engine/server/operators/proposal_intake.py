"""Answers the requests of API clients that propose actions, and keeps their texts from the agents."""

from collections.abc import Callable
from pathlib import Path

import msgspec

from engine.consensus.cluster.epoch_config import amendments_of
from engine.consensus.cluster.operator_requests import MAX_REQUEST_AGE_MS
from engine.consensus.state_machine import IncidentStateMachine
from engine.core.clock import Clock
from engine.core.codec import Malformed, decode
from engine.core.installation import COMMAND
from engine.core.signing import Domain, Verifier
from engine.core.types import AuthorId, ClientScope, CommandId, PlanRequested, Signed, Submission
from engine.observe.telemetry.sliding_window import SlidingWindow
from engine.outputs.notify.message import to_plain_line
from engine.remediation.actuator.socket_reply import format_refusal
from engine.reports.incidents.proposals.planning import prepare_plan, proposal_result
from engine.reports.incidents.proposals.protocol import (
    ClientRequest,
    PlanQuery,
    ProposalResult,
    ResultQuery,
    SignedProposal,
    rationale_digest,
)
from engine.reports.incidents.proposals.text_store import read_proposal_texts, save_proposal_text
from engine.server.operators.command_outcomes import OperatorCommandOutcome

MAX_REFUSAL_CHARACTERS = 4_000


class ProposalIntake:
    """The engine's end of ``propose_action``."""

    def __init__(
        self,
        ledger: Path,
        state_machine: IncidentStateMachine,
        window: SlidingWindow,
        verifier: Verifier,
        clock: Clock,
        *,
        relay: Callable[[Submission, bytes], str],
        outcome_of: Callable[[CommandId], OperatorCommandOutcome | None],
    ) -> None:
        """Keep the texts next to ``ledger``. ``relay`` submits to the agents, or returns why it does not."""
        self._ledger = ledger
        self._state_machine = state_machine
        self._window = window
        self._verifier = verifier
        self._clock = clock
        self._relay = relay
        self._outcome_of = outcome_of
        self.texts = read_proposal_texts(ledger)
        """The proposers' texts by digest. They are for people only."""

    def answer(self, raw: bytes) -> str | None:
        """Return one line of JSON or a refusal, or None if ``raw`` is not an API client's request."""
        try:
            signed = decode(raw, Signed)
            request = decode(signed.payload, ClientRequest)
        except Malformed:
            return None
        try:
            reply = self._reply(request, self._authenticate(request, signed))
        except Malformed as error:
            return format_refusal(to_plain_line(str(error), MAX_REFUSAL_CHARACTERS))
        return msgspec.json.encode(reply).decode()

    def _authenticate(self, request: ClientRequest, signed: Signed) -> AuthorId:
        clients = amendments_of(self._state_machine.genesis).clients
        name = next((it for it in clients if clients[it].public_key == request.public_key), None)
        is_known = name is not None and request.cluster == self._state_machine.cluster
        if name is None or not is_known or ClientScope.PROPOSE not in clients[name].scopes:
            raise Malformed(
                "this key may not propose actions, or it was revoked. An admin creates a key "
                f"with: {COMMAND} access authorize NAME"
            )
        key = request.public_key
        if not self._verifier.verify(
            key, Domain.OPERATOR_REQUEST, signed.payload, signed.signature
        ):
            raise Malformed("the signature is invalid")
        if abs(self._clock.unix_ms() - request.at_ms) > MAX_REQUEST_AGE_MS:
            raise Malformed("the request has expired; check the clock and try again")
        return name

    def _reply(self, request: ClientRequest, client: AuthorId) -> object:
        match request.body:
            case PlanQuery() as query:
                now_ms = self._clock.unix_ms()
                return prepare_plan(query, client, self._state_machine, self._window, now_ms)
            case SignedProposal() as proposal:
                self._submit(proposal, client, request.public_key)
                return True
            case ResultQuery(command):
                return self._results(command, client)

    def _submit(self, proposal: SignedProposal, client: AuthorId, key: bytes) -> None:
        signed = decode(proposal.submission, Signed)
        submission = decode(signed.payload, Submission)
        is_signed = self._verifier.verify(key, Domain.SUBMISSION, signed.payload, signed.signature)
        match submission.operations:
            case (PlanRequested(rationale=digest),) if is_signed and submission.author == client:
                if digest and digest != rationale_digest(proposal.text, proposal.salt):
                    raise Malformed("the text does not match its digest in the proposal")
            case _:
                raise Malformed("an API client may submit only one proposal that it has signed")
        if why := self._relay(submission, proposal.submission):
            raise Malformed(why)
        if digest:
            save_proposal_text(self._ledger, digest, proposal.text)
            self.texts = read_proposal_texts(self._ledger)

    def _results(self, command: CommandId, client: AuthorId) -> list[ProposalResult]:
        """Return the result of the client's proposal, or nothing while it is not in the ledger."""
        found = [
            proposal_result(it, self._state_machine)
            for handling in self._state_machine.handling.values()
            for it in handling.requests
            if (it.author, it.operation.command) == (client, command)
        ]
        outcome = self._outcome_of(command)
        if not found and outcome is not None and outcome.objection:
            raise Malformed(f"the agents did not take the proposal: {outcome.objection}")
        return found[-1:]
