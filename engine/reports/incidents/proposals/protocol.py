"""The messages between an API client that proposes an action and the engine. No I/O."""

from enum import StrEnum
from typing import Annotated

import msgspec

from engine.core.codec import digest_of
from engine.core.types import AuthorId, CommandId, Digest, IncidentKey
from engine.outputs.summary.requested_plans import AgentVote, vote_lines

MAX_TEXT_CHARACTERS = 1_000
"""Maximum length of a proposer's text."""
MAX_NAME_CHARACTERS = 240
SALT_BYTES = 16

_Name = Annotated[str, msgspec.Meta(max_length=MAX_NAME_CHARACTERS)]


class PlanQuery(msgspec.Struct, frozen=True, forbid_unknown_fields=True, tag="plan-query"):
    """A request for the plan that runs an action of the catalogue on its current target."""

    service: _Name
    action: _Name
    choice: _Name = ""
    """Words of the action's description, which select one of several targets."""
    incident: _Name = ""


class SignedProposal(msgspec.Struct, frozen=True, forbid_unknown_fields=True, tag="proposal"):
    """A signed ``PlanRequested`` for the ledger, and the text whose digest is in it."""

    submission: bytes
    text: Annotated[str, msgspec.Meta(max_length=MAX_TEXT_CHARACTERS)]
    salt: Annotated[bytes, msgspec.Meta(min_length=SALT_BYTES, max_length=SALT_BYTES)]


class ResultQuery(msgspec.Struct, frozen=True, forbid_unknown_fields=True, tag="result-query"):
    """A request for the votes on the client's proposal with the given command ID."""

    command: CommandId


class ClientRequest(msgspec.Struct, frozen=True, forbid_unknown_fields=True, tag="client-request"):
    """A request to the engine that an API client signs. Its public key identifies the client."""

    cluster: Digest
    public_key: bytes
    at_ms: int
    body: PlanQuery | SignedProposal | ResultQuery


class PreparedPlan(msgspec.Struct, frozen=True):
    """The engine's reply to a ``PlanQuery``: all that the client needs to sign its proposal."""

    client: AuthorId
    epoch: int
    incident: IncidentKey
    plan: bytes
    """The encoded ``RemediationPlan``."""
    description: str


class ProposalStage(StrEnum):
    """How far a proposal has come."""

    WAITING = "waiting"
    """The vote has not begun or has not ended."""
    NEEDS_APPROVAL = "needs-approval"
    APPROVED = "approved"
    REJECTED = "rejected"
    """The agents or a person rejected the proposal, or it expired."""


class ProposalResult(msgspec.Struct, frozen=True):
    """The state of a proposal, with the agents' votes and reasons."""

    incident: str
    action: str
    stage: ProposalStage
    message: str
    votes: tuple[AgentVote, ...] = ()

    def describe(self) -> str:
        """Return the result as lines of text for the proposer."""
        first = f"Proposal to {self.action} in incident {self.incident}: {self.message}."
        return "\n".join((first, *vote_lines(self.votes)))


def rationale_digest(text: str, salt: bytes) -> Digest:
    """Return the digest by which the ledger refers to a text. The salt prevents guessing the text."""
    return digest_of("rationale", salt, text.encode())
