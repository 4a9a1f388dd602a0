"""Submits an API client's proposal to the engine on this machine, and waits for the agents' votes."""

import asyncio
import secrets
import time
from pathlib import Path

import msgspec

from engine.consensus.cluster.genesis import read as read_genesis
from engine.core.clock import SystemClock
from engine.core.codec import Malformed, decode, encode
from engine.core.paths import DataPaths
from engine.core.signing import Domain, Ed25519Signer, KeyFileError
from engine.core.types import CommandId, Digest, PlanRequested, RemediationPlan, Signed
from engine.remediation.actuator.freeze_socket import send_freeze_command
from engine.remediation.actuator.socket_reply import parse_reply, refusal_reason
from engine.reports.incidents.proposals.protocol import (
    MAX_NAME_CHARACTERS,
    MAX_TEXT_CHARACTERS,
    SALT_BYTES,
    ClientRequest,
    PlanQuery,
    PreparedPlan,
    ProposalResult,
    ProposalStage,
    ResultQuery,
    SignedProposal,
    rationale_digest,
)
from engine.stream.commands import Operator

LOOP_CLIENT = "investigator"
"""The name of the API client with whose key the built-in investigation loop proposes."""
POLL_INTERVAL_S = 0.25
_NOT_IN_LEDGER = "the engine has the proposal, but it is not in the ledger yet"


class ProposalRefusedError(Exception):
    """A proposal was not put to the vote. The message gives the reason, and may be shown to an LLM."""


def client_key_file(paths: DataPaths, name: str) -> Path:
    """Return the default path of the private key of the API client ``name``."""
    return paths.client_key(name)


async def propose_action(
    paths: DataPaths,
    key_file: Path,
    *,
    service: str,
    action: str,
    text: str,
    choice: str = "",
    incident: str = "",
    wait_s: float = 30,
) -> ProposalResult:
    """Propose an action for an open incident, and return the agents' votes and reasons.

    Args:
        paths: The data directory of the running engine.
        key_file: The private key of an API client with the scope ``propose``.
        service: The service to act on.
        action: The action's name in the catalogue, such as ``restart-service``.
        text: The proposer's explanation. People see it, and the agents do not.
        choice: Words of the action's description, if the action has several possible targets.
        incident: The incident's ID or number. The default is the service's, or the only open one.
        wait_s: How long to wait for the vote. A proposal that is still waiting then stays in effect.

    Raises:
        ProposalRefusedError: The key, the action or the incident is not usable, the client has
            reached its rate limit, or the engine does not respond.
    """
    text = text.encode(errors="replace").decode()
    if len(text) > MAX_TEXT_CHARACTERS:
        raise ProposalRefusedError(
            f"the text has {len(text)} characters; shorten it to {MAX_TEXT_CHARACTERS}"
        )
    names = (service, action, choice, incident)
    if any(len(it) > MAX_NAME_CHARACTERS or not it.isprintable() for it in names):
        raise ProposalRefusedError(
            "the service, the action, the choice and the incident must each be one line of at "
            f"most {MAX_NAME_CHARACTERS} characters"
        )
    try:
        connection = _Connection(paths, Ed25519Signer.load(key_file))
        prepared = await connection.ask(PlanQuery(*names), PreparedPlan)
        command = await connection.submit(prepared, text)
        result = await connection.wait(command, wait_s)
    except (KeyFileError, Malformed) as error:
        raise ProposalRefusedError(str(error)) from None
    return result or ProposalResult(
        prepared.incident, prepared.description, ProposalStage.WAITING, _NOT_IN_LEDGER
    )


class _Connection:
    """One API client's signed requests to an engine."""

    def __init__(self, paths: DataPaths, signer: Ed25519Signer) -> None:
        self._socket = paths.swarm_socket
        self._signer = signer
        self._cluster = read_genesis(paths.genesis).cluster
        self._clock = SystemClock()

    async def ask[Reply](
        self, body: PlanQuery | SignedProposal | ResultQuery, kind: type[Reply]
    ) -> Reply:
        """Send ``body`` and return the engine's reply as a value of the type ``kind``."""
        signer = self._signer
        payload = encode(
            ClientRequest(self._cluster, signer.public_key, self._clock.unix_ms(), body)
        )
        signed = encode(Signed(payload, signer.sign(Domain.OPERATOR_REQUEST, payload)))
        try:
            reply = parse_reply(await send_freeze_command(self._socket, signed))
        except OSError, TimeoutError:
            raise ProposalRefusedError("the engine does not respond; check that it runs") from None
        if reply.refused:
            raise ProposalRefusedError(refusal_reason(reply.words))
        try:
            return msgspec.json.decode(reply.words, type=kind)
        except msgspec.DecodeError as error:
            raise ProposalRefusedError(f"the engine's reply is invalid: {error}") from None

    async def submit(self, prepared: PreparedPlan, text: str) -> CommandId:
        """Sign the prepared plan, send it with ``text`` and return the command's ID."""
        salt, plan = secrets.token_bytes(SALT_BYTES), decode(prepared.plan, RemediationPlan)
        rationale = rationale_digest(text, salt) if text.strip() else Digest(b"")
        command = Operator(
            prepared.client, self._signer, self._cluster, prepared.epoch
        ).sign_command(
            lambda it: PlanRequested(it, prepared.incident, plan, rationale), self._clock.unix_ms()
        )
        await self.ask(SignedProposal(command.payload, text, salt), bool)
        return CommandId(command.id)

    async def wait(self, command: CommandId, wait_s: float) -> ProposalResult | None:
        """Return the result once the vote has ended or ``wait_s`` is over. None if it is not in the ledger."""
        deadline_s, is_decided = time.monotonic() + wait_s, False
        while True:
            found = await self.ask(ResultQuery(command), list[ProposalResult])
            result = next(iter(found), None)
            if is_decided or time.monotonic() >= deadline_s:
                return result
            # One more poll collects the votes that arrive just after the deciding one.
            is_decided = result is not None and result.stage is not ProposalStage.WAITING
            await asyncio.sleep(POLL_INTERVAL_S)
