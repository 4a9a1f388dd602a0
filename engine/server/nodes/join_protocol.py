"""The messages between a node and the engine, for joining and for fetching configuration. No I/O.

A node signs with the one-time key from its invitation until its own key is registered, and with its
own key afterwards. The engine registers nothing itself: it stores the request for an operator to
approve.
"""

import zlib
from typing import Annotated

import msgspec

from engine.consensus.bus.remote import RemoteBusConfig, RemoteBusServer
from engine.core.codec import Malformed, decode, encode
from engine.core.installation import COMMAND
from engine.core.signing import Domain, Signer, Verifier
from engine.core.types import MAX_TEXT, AgentId, AuthorId, Digest, ServiceName, Signed
from engine.observe.fleet.manifest import MAX_SERVICES, CallSpec, ServiceSpec
from engine.server.external_monitor.standby_detector import MAX_OUTAGES, EngineOutage
from engine.stream.saved_engines import is_name
from engine.stream.wire import ABOUT_NODE_REQUEST

ABOUT = ABOUT_NODE_REQUEST
"""The ``about`` value of a command that carries a node's request."""
NOT_AWAITED = "no machine is awaited as"
"""Prefix of the error for an unknown key. A one-time key also gets it once the node's own key takes effect."""
FRESH_MS = 60_000
MAX_HOSTED_AGENTS = 16
MAX_FOUND_BYTES = 256 << 10
"""Maximum uncompressed size of a node's service list. 512 services with all their aliases take half of it."""


class NodeInventory(msgspec.Struct, frozen=True, array_like=True, forbid_unknown_fields=True):
    """The services on a node, and the calls between them."""

    service: Annotated[tuple[ServiceSpec, ...], msgspec.Meta(max_length=MAX_SERVICES)] = ()
    call: Annotated[tuple[CallSpec, ...], msgspec.Meta(max_length=4 * MAX_SERVICES)] = ()

    def packed(self) -> bytes:
        """Return this list of services and calls as compressed bytes, for a node's request to the engine."""
        return zlib.compress(encode(self), 9)


class HostedAgent(msgspec.Struct, frozen=True, array_like=True, forbid_unknown_fields=True):
    """An agent that runs on a node."""

    agent: AgentId
    key_version: int = msgspec.field(name="generation")
    """The agent's generation number, which counts its replacements."""
    bus_key: str
    claimed: bytes = b""
    """The claim that ``engine.consensus.cluster.agent_generations`` publishes. Empty until the agent has made one."""


class NodeRequest(msgspec.Struct, frozen=True, array_like=True, forbid_unknown_fields=True):
    """A node's request to the engine, with its keys and its current state."""

    cluster: Digest
    name: AuthorId
    at_ms: int
    """Unix milliseconds by the node's clock."""
    epoch: int
    """The epoch that ``claim`` is for: the newest one that the node knows."""
    public_key: bytes
    claim: bytes
    """The node key's signature over the node's name, as ``MemberEnrolled`` requires."""
    bus_key: str
    """The node's public key for the bus."""
    found: bytes
    """The node's services, as a compressed ``NodeInventory``."""
    known: int = 0
    """The newest epoch whose configuration the node already has."""
    hosted: Annotated[tuple[HostedAgent, ...], msgspec.Meta(max_length=MAX_HOSTED_AGENTS)] = ()
    server: RemoteBusServer | None = None
    """The bus server that the node runs or asks to run."""
    is_external_monitor: bool = msgspec.field(name="outside", default=False)
    """Whether the node is an external monitor, which runs no services of the fleet."""

    def what_runs(self) -> NodeInventory:
        """Decompress and return the node's services.

        Raises:
            Malformed: The data is invalid or too large.
        """
        unpacking = zlib.decompressobj()
        try:
            data = unpacking.decompress(self.found, MAX_FOUND_BYTES)
        except zlib.error as error:
            raise Malformed(f"invalid service list: {error}") from None
        if unpacking.unconsumed_tail:
            raise Malformed(f"the node's service list is larger than {MAX_FOUND_BYTES} bytes")
        return decode(data, NodeInventory)


class ExpectedNode(msgspec.Struct, frozen=True):
    """A node for which an operator has created a one-time invitation."""

    public_key: bytes
    """The public half of the invitation's one-time key."""
    until_ms: int
    issuer: AuthorId = AuthorId("")
    """The operator who created the invitation. Revoking that operator voids it."""


class AgentProgress(msgspec.Struct, frozen=True, forbid_unknown_fields=True, tag="agent-progress"):
    """A node's report of the CPU time that a starting agent has used.

    Its only effect is to extend the timeout of the command that is waiting for the agent.
    """

    node: AuthorId
    agent: AgentId
    key_version: int = msgspec.field(name="generation")
    cpu_s: int


class StandbyReport(msgspec.Struct, frozen=True, tag="standby-report"):
    """The standby notifier's request for its settings, with the engine's outages that it has seen."""

    cluster: Digest
    node: AuthorId
    at_ms: int
    can_page: bool
    """Whether the settings that the node has stored contain a paging channel."""
    outages: Annotated[tuple[EngineOutage, ...], msgspec.Meta(max_length=MAX_OUTAGES)] = ()


class ProbeAddress(msgspec.Struct, frozen=True, omit_defaults=True):
    """The URL and host name of the user-facing probe. Empty if the engine has no probe."""

    url: str = ""
    host: str = ""


class NodeResponse(msgspec.Struct, frozen=True, omit_defaults=True):
    """The engine's response to a node's request."""

    enrolled: bool = False
    """Whether the node's own key is in effect."""
    taken: dict[ServiceName, str] = {}
    """The node of each service in the fleet. A node renames local services whose names are taken."""
    epoch: int = 0
    genesis: str = ""
    """The bootstrap files (this field, ``policy``, ``fleet``) and the proofs of later epochs (``epoch_configs``)."""
    policy: str = ""
    fleet: str = ""
    epoch_configs: str = msgspec.field(name="charters", default="")
    far: RemoteBusConfig = RemoteBusConfig()
    """The addresses of the bus, and the clients that may connect."""
    probe: ProbeAddress = msgspec.field(name="promise", default=ProbeAddress())
    """The engine's user-facing probe."""
    hosts: dict[AgentId, int] = {}
    """The agents that the node must run, with their generation numbers."""
    word: bytes = b""
    """The newest signed freeze or unfreeze command, for a node that missed it while disconnected."""
    pending: bool = False
    """Whether the node's own key is in the ledger and takes effect with the next epoch."""
    awaited: bool = False
    """Whether ``place add`` is still running for this node, and may need it to rename services."""
    key_retired: bool = False
    """Whether the node's own key was removed. A removed key cannot be reused, so the node needs a new one."""
    bus_denied: bool = False
    """Whether the node has asked to run a bus server and no operator has allowed it."""
    next_epoch_configs: str = msgspec.field(name="next_charters", default="")
    """The proofs of the next epochs that the node lacks. They replace ``epoch_configs`` if that is too large."""
    bus_wanted: bool = False
    """Whether ``node spread`` has chosen this node for a bus server that it does not run yet."""
    standby: str = ""
    """The node that runs the standby notifier, if any."""


def signed_request(request: NodeRequest | AgentProgress | StandbyReport, signer: Signer) -> bytes:
    """Sign a node's request to the engine, and return it as an encoded message."""
    payload = encode(request)
    return encode(Signed(payload, signer.sign(Domain.NODE_REPORT, payload)))


def token_refusal(token: str) -> str:
    """Return the error for a join token that is no longer valid."""
    return (
        f"the join token {token} is revoked or has expired. An admin can create a new one "
        f"with: {COMMAND} node token create"
    )


def is_signed_by(raw: bytes, key: bytes, verifier: Verifier) -> bool:
    """Check whether the holder of ``key`` has signed the given message from a node.

    Raises:
        Malformed: The data is not a signed message.
    """
    signed = decode(raw, Signed)
    return bool(key) and verifier.verify(key, Domain.NODE_REPORT, signed.payload, signed.signature)


def progress_in(raw: bytes) -> AgentProgress | None:
    """Decode a message as a node's report on a starting agent, without checking the signature.

    Return None if it is a different kind of message.
    """
    try:
        return decode(decode(raw, Signed).payload, AgentProgress)
    except Malformed:
        return None


def standby_report_in(raw: bytes) -> StandbyReport | None:
    """Decode a message as the standby's report, without checking the signature. Return None for other kinds."""
    try:
        return decode(decode(raw, Signed).payload, StandbyReport)
    except Malformed:
        return None


def read_request(
    raw: bytes, key: bytes, cluster: Digest, verifier: Verifier, now_ms: int
) -> NodeRequest:
    """Decode a node's request, and check that it was recently signed with ``key`` for this cluster.

    Raises:
        Malformed: The request is invalid, stale, or signed by another key or for another cluster.
    """
    request = decode_unverified_request(raw)
    if not is_signed_by(raw, key, verifier):
        raise Malformed(f"{NOT_AWAITED} {request.name[:MAX_TEXT]}")
    if request.cluster != cluster:
        raise Malformed("signed for another cluster")
    if abs(now_ms - request.at_ms) > FRESH_MS:
        apart_s = abs(now_ms - request.at_ms) // 1_000
        raise Malformed(f"the node's clock and the engine's clock differ by {apart_s} s")
    if not is_name(request.name):
        raise Malformed(f"{request.name[:MAX_TEXT]!r} is not a valid node name")
    return request


def decode_unverified_request(raw: bytes) -> NodeRequest:
    """Decode a node's request without checking its signature.

    Raises:
        Malformed: The data is not a node's request.
    """
    return decode(decode(raw, Signed).payload, NodeRequest)
