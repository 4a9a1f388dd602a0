"""Requests that an operator sends directly to a running engine, and the engine's responses.

A request is signed with the operator's key in a separate signature domain and bypasses the log. It
can make the engine start a successor process, but only the log decides whether that process becomes
an agent (``AgentKeyReplaced``) and which policy is in effect.
"""

from typing import Annotated, Any, cast

import msgspec

from engine.consensus.cluster.effective_policy import ApiClient, JoinToken
from engine.consensus.cluster.epoch_config import amendments_of
from engine.consensus.cluster.genesis import Genesis
from engine.consensus.cluster.policy import Rules
from engine.core.codec import Malformed, decode, encode
from engine.core.signing import Domain, Signer, Verifier
from engine.core.types import (
    AgentId,
    AuthorId,
    ChangeDeclared,
    CommandId,
    Digest,
    EnrolledRole,
    OperatorRole,
    ServiceName,
    Signed,
)
from engine.observe.fleet.manifest import Manifest

MAX_REQUEST_AGE_MS = 60_000
"""Older requests are rejected, so that a recorded request cannot be replayed later."""


class OperatorRequestHeader(
    msgspec.Struct, frozen=True, array_like=True, forbid_unknown_fields=True
):
    """The fields of every request: the cluster, the operator and the time."""

    cluster: Digest
    operator: AuthorId
    at_ms: int
    """The time on the operator's clock, in Unix milliseconds."""


class StartSuccessorRequest(OperatorRequestHeader, frozen=True, tag="successor-wanted"):
    """A request to start a replacement process for an agent, with a new key.

    The new process waits until the ledger activates its key.
    """

    agent: AgentId


class SubmitChangeRequest(OperatorRequestHeader, frozen=True, tag="order-given"):
    """Request to pass a signed submission on to consensus."""

    submission: bytes


class ReplacementStatusRequest(OperatorRequestHeader, frozen=True, tag="standing-wanted"):
    """Request for the progress of an agent's replacement."""

    agent: AgentId


class PolicyStatusRequest(OperatorRequestHeader, frozen=True, tag="policy-wanted"):
    """Request for the active policy and the pending one."""


class ClusterStatusRequest(OperatorRequestHeader, frozen=True, tag="law-wanted"):
    """Request for the current configuration and the outcome of ``command``."""

    command: CommandId


class SwitchReleaseRequest(OperatorRequestHeader, frozen=True, tag="release-wanted"):
    """Request to restart the engine and its agents with a release that is already on disk."""

    release: str
    """The release to run. If empty, they restart unconditionally with the installed release."""


class ReadOnlyCommandRequest(OperatorRequestHeader, frozen=True, tag="reading-wanted"):
    """Request to run a read-only command and return its output to an operator on another machine."""

    words: tuple[str, ...]
    minutes_east: int
    """The operator's UTC offset in minutes, so that times are shown in local time."""
    columns: int = 0
    """Width of the operator's terminal, or 0 if there is none."""


class ChangeStatusRequest(OperatorRequestHeader, frozen=True, tag="change-status"):
    """Request for the newest changes of a service, or for one change and the progress of its undo."""

    service: str
    change: str = ""
    """The start of the change's id."""


class DescribeChangeRequest(OperatorRequestHeader, frozen=True, tag="describe-change"):
    """Request to add the texts of a change that the operator has declared to the change log."""

    record: ChangeDeclared
    description: str
    author: str


class IncidentStatusRequest(OperatorRequestHeader, frozen=True, tag="incident-status"):
    """Request for the open incidents, the actions possible on a service and a requested plan's progress."""

    service: str = ""
    plan: bytes = b""
    """The digest of the requested plan."""


class DeviceLinkRequest(OperatorRequestHeader, frozen=True, tag="device-link"):
    """Request to create, read or close a link with which a browser enrols as the operator's device."""

    link: Annotated[bytes, msgspec.Meta(min_length=32, max_length=32)]
    """The hash of the link's secret."""
    name: Annotated[AuthorId, msgspec.Meta(max_length=64)] = AuthorId("")
    """The name of the device, if the link is to be created."""
    close: bool = False


OperatorRequest = (
    StartSuccessorRequest
    | SubmitChangeRequest
    | ReplacementStatusRequest
    | PolicyStatusRequest
    | ClusterStatusRequest
    | SwitchReleaseRequest
    | ReadOnlyCommandRequest
    | ChangeStatusRequest
    | DescribeChangeRequest
    | IncidentStatusRequest
    | DeviceLinkRequest
)
_NODE_REQUESTS = (
    SubmitChangeRequest,
    ClusterStatusRequest,
    ChangeStatusRequest,
    DescribeChangeRequest,
)
"""The requests that a node may sign too. The state machine limits what its submissions can do."""


class ReplacementStatus(msgspec.Struct, frozen=True):
    """The progress of an agent's replacement, as the engine reports it."""

    epoch: int
    executed: int
    """The number of the newest entry in the engine's copy of the ledger."""
    public_key: bytes
    """The agent's key in this epoch."""
    boundary: int = 0
    """The number of this epoch's last entry, or 0 while no change is pending."""
    pending_key: bytes = b""
    """The agent's key in the next epoch, if a replacement is pending."""
    key_version: int = msgspec.field(name="generation", default=0)
    """The generation number of the waiting successor, or 0 if there is none."""
    ready: bool = False
    """Whether the active agent reports that it is ready."""
    quarantined: tuple[AgentId, ...] = msgspec.field(name="convicted", default=())
    fault_budget: int = 0
    """How many more agents may fail: f minus those that are quarantined or down."""
    objection: str = ""
    """Why the latest command about this agent was rejected. Empty if it was accepted."""


class EnrolledDevice(msgspec.Struct, frozen=True):
    """A device's public key, and the operator for whom the device signs."""

    operator: AuthorId
    public_key: bytes


class ClusterConfigStatus(msgspec.Struct, frozen=True):
    """The cluster's current configuration, and the outcome of the requested command."""

    epoch: int
    executed: int
    """The number of the newest entry in the engine's copy of the ledger."""
    boundary: int
    """The number of this epoch's last entry, or 0 while no change is pending."""
    format_version: int = msgspec.field(name="fold")
    """The cluster's format version."""
    fleet: Manifest
    older: tuple[AgentId, ...] = ()
    """The agents whose release does not support the newest format."""
    maintenance_until_ms: dict[ServiceName, int] = msgspec.field(name="paused", default={})
    """By service, the end of its maintenance window in Unix milliseconds."""
    answered: bool = False
    """Whether the requested command is in the log."""
    objection: str = ""
    """Why the requested command was rejected. Empty if it was accepted."""
    ordered_in: int | None = None
    """The epoch in which the requested command entered the log. That epoch may have ended since."""
    policy: str = ""
    """The policy's mode for each risk level, as text."""
    results: dict[str, tuple[bool, ...]] = {}
    """By service and action, whether each recent execution fixed the problem, oldest first."""
    catalogue: bytes = b""
    """The active catalogue, encoded."""
    bootstrap_fleet: bytes = msgspec.field(name="founding", default=b"")
    """The encoded initial manifest, which a fleet edit must include. Empty after the first fleet change."""
    people: dict[AuthorId, OperatorRole] = {}
    """The current operators and their roles."""
    invited: dict[AuthorId, int] = {}
    """By invitee, when the invitation expires, in Unix milliseconds."""
    posts: dict[AuthorId, str] = {}
    """The node of each executor and external monitor."""
    agents: dict[AgentId, str] = {}
    """The node of each agent. Empty for the engine's own node."""
    issuers: dict[AuthorId, AuthorId] = {}
    """By key holder, the operator or join token that issued the key, if the ledger records it."""
    join_tokens: dict[AuthorId, JoinToken] = {}
    node_keys: dict[AuthorId, bytes] = {}
    """The public key of each node that can execute actions."""
    devices: dict[AuthorId, EnrolledDevice] = {}
    clients: dict[AuthorId, ApiClient] = {}
    settings_digest: str = ""
    """The digest of the services in the engine's settings file. Empty if it is unknown."""
    has_upgrade_backup: bool = False
    """Whether the engine can see the backup that precedes an upgrade from the current format."""
    has_upgrade_quorum: bool = False
    """Whether a quorum of the agents has reported that it supports the newest format."""


class PolicyStatus(msgspec.Struct, frozen=True):
    """The active policy and the pending one, as the engine reports them."""

    epoch: int
    executed: int
    """The number of the newest entry in the engine's copy of the ledger."""
    policy: Digest
    """Digest of the active policy, as it appears in certificates."""
    rules: Rules
    """The active policy without its escalation section, which is not in the log and may hold secrets."""
    since_epoch: int
    since_entry: int
    """The first entry to which the active policy applies."""
    pending: Rules | None = None
    """The policy of the next epoch, if a change is pending."""
    boundary: int = 0
    """The number of this epoch's last entry, or 0 while no change is pending."""
    answered: CommandId = CommandId("")
    """The latest policy change command that the engine has seen in the log."""
    objection: str = ""
    """Why the latest policy change was rejected. Empty if it was accepted."""


def sign_operator_request(request: OperatorRequest, signer: Signer) -> bytes:
    """Sign an operator's request and return it as an encoded message."""
    payload = encode(request)
    return encode(Signed(payload, signer.sign(Domain.OPERATOR_REQUEST, payload)))


def node_key(epoch_config: Genesis, name: AuthorId) -> bytes | None:
    """Return the public key of the node ``name``, or None. An external monitor is no such node."""
    member = amendments_of(epoch_config).posts.get(name)
    return (
        member.public_key if member is not None and member.post is EnrolledRole.EXECUTOR else None
    )


def read_operator_request(
    raw: bytes, epoch_config: Genesis, verifier: Verifier, now_ms: int
) -> OperatorRequest:
    """Decode the request in ``raw``, and check that an operator of this cluster signed it recently.

    Raises:
        Malformed: The request is invalid, unauthorized or expired. The message gives the reason.
    """
    signed = decode(raw, Signed)
    request = decode(signed.payload, cast("type[OperatorRequest]", cast("Any", OperatorRequest)))
    key = epoch_config.operators.get(request.operator)
    if key is None and isinstance(request, _NODE_REQUESTS):
        key = node_key(epoch_config, request.operator)
    if key is None or request.cluster != epoch_config.cluster:
        raise Malformed("the request is not signed by an operator of this cluster")
    if not verifier.verify(key, Domain.OPERATOR_REQUEST, signed.payload, signed.signature):
        raise Malformed("the signature is invalid")
    if abs(now_ms - request.at_ms) > MAX_REQUEST_AGE_MS:
        raise Malformed(
            "the request has expired, or the sender's clock is wrong; check the clock and try again"
        )
    return request
