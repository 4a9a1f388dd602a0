"""What a machine says that wants to be a place of the swarm, and what it is answered (pure).

It is known by a one-time key out of the line that an operator was given for it, until its own key is ordered
in; from then on by that. The engine orders nothing: it keeps what was said for the operator, whose word counts.
"""

import zlib
from typing import Annotated

import msgspec

from engine.bus.far import Far, Server
from engine.cluster.fleet_manifest import MAX_SERVICES, CallSpec, ServiceSpec
from engine.codec import Malformed, decode, encode
from engine.signing import Domain, Signer, Verifier
from engine.stream.remembered import is_name
from engine.vocabulary import MAX_TEXT, AgentId, AuthorId, Digest, ServiceName, Signed

__all__ = [
    "ABOUT",
    "NOT_AWAITED",
    "AgentProgress",
    "Awaited",
    "Found",
    "Hosted",
    "Page",
    "Request",
    "Welcome",
    "is_signed_by",
    "progress_in",
    "read_request",
    "signed_request",
    "token_refusal",
    "unchecked",
]

ABOUT = "place"
"""What a command is ``about`` that carries such a request."""
NOT_AWAITED = "no machine is awaited as"
"""Begins the refusal of a key. A one-time key also gets it when the node's own key has just taken effect."""
FRESH_MS = 60_000
MOST_HOSTED = 16
MAX_FOUND_BYTES = 256 << 10
"""Of what runs on one machine, unpacked: 512 services with all their aliases take half of it."""


class Found(msgspec.Struct, frozen=True, array_like=True, forbid_unknown_fields=True):
    """What runs on a machine."""

    service: Annotated[tuple[ServiceSpec, ...], msgspec.Meta(max_length=MAX_SERVICES)] = ()
    call: Annotated[tuple[CallSpec, ...], msgspec.Meta(max_length=4 * MAX_SERVICES)] = ()

    def packed(self) -> bytes:
        """As it travels."""
        return zlib.compress(encode(self), 9)


class Hosted(msgspec.Struct, frozen=True, array_like=True, forbid_unknown_fields=True):
    """An agent that a place gives a process."""

    agent: AgentId
    generation: int
    """Which successor of the first it is."""
    bus_key: str
    claimed: bytes = b""
    """Its claim, as ``engine.cluster.agent_generations`` publishes it; empty until there is one."""


class Request(msgspec.Struct, frozen=True, array_like=True, forbid_unknown_fields=True):
    """A machine's word on itself."""

    cluster: Digest
    name: AuthorId
    at_ms: int
    """By its own clock, Unix milliseconds."""
    epoch: int
    """For which its key is claimed; the newest that it knows."""
    public_key: bytes
    claim: bytes
    """The key's own signature over the name, as ``Enrolled`` wants it."""
    bus_key: str
    """The public half of its key to the bus."""
    found: bytes
    """A packed ``Found``."""
    known: int = 0
    """Up to which epoch it has the papers."""
    hosted: Annotated[tuple[Hosted, ...], msgspec.Meta(max_length=MOST_HOSTED)] = ()
    server: Server | None = None
    """The server of the bus that it has."""
    outside: bool = False
    """Whether it only watches from outside what users get, and has no services of the fleet."""

    def what_runs(self) -> Found:
        """What runs there.

        Raises:
            Malformed: it is something else, or more than a machine has.
        """
        unpacking = zlib.decompressobj()
        try:
            data = unpacking.decompress(self.found, MAX_FOUND_BYTES)
        except zlib.error as error:
            raise Malformed(f"not what runs on a machine: {error}") from None
        if unpacking.unconsumed_tail:
            raise Malformed(f"more than {MAX_FOUND_BYTES} bytes about one machine")
        return decode(data, Found)


class Awaited(msgspec.Struct, frozen=True):
    """A machine that an operator has given a line for."""

    public_key: bytes
    """Of the one-time key in it."""
    until_ms: int
    issuer: AuthorId = AuthorId("")
    """The operator who printed the line. The line is void once that operator is revoked."""


class AgentProgress(msgspec.Struct, frozen=True, forbid_unknown_fields=True, tag="agent-progress"):
    """A node's report on an agent that it has just started. It only extends an operator's wait."""

    node: AuthorId
    agent: AgentId
    generation: int
    cpu_s: int


class Page(msgspec.Struct, frozen=True, omit_defaults=True):
    """The page of users; empty where the engine asks none."""

    url: str = ""
    host: str = ""


class Welcome(msgspec.Struct, frozen=True, omit_defaults=True):
    """What a machine is answered."""

    enrolled: bool = False
    """Whether its own key counts; until then an operator has to order it in."""
    taken: dict[ServiceName, str] = {}
    """Where each service of the fleet stands: a machine calls others than those of its own otherwise."""
    epoch: int = 0
    genesis: str = ""
    """The files by which the cluster was founded, and the proofs of all later epochs."""
    policy: str = ""
    fleet: str = ""
    charters: str = ""
    far: Far = Far()
    """How the bus is reached, and by whom."""
    promise: Page = Page()
    """What users ask, as the engine knows it."""
    hosts: dict[AgentId, int] = {}
    """Agents that shall have a process there, and which successor of the first each is."""
    word: bytes = b""
    """The newest freeze or thaw, as its operator has signed it: hands that were away have not heard it."""
    pending: bool = False
    """Whether the node's own key is in the ledger and takes effect with the next epoch."""
    awaited: bool = False
    """Whether ``place add`` still runs for this node, and may need other names for its services."""
    key_retired: bool = False
    """Whether the node's own key was removed. A key never returns, so the node needs a new one."""
    bus_denied: bool = False
    """Whether the node asks to run a server of the bus, and no operator has allowed that."""


def signed_request(request: Request | AgentProgress, signer: Signer) -> bytes:
    """The encoded ``Signed`` around ``request``."""
    payload = encode(request)
    return encode(Signed(payload, signer.sign(Domain.PLACE, payload)))


def token_refusal(token: str) -> str:
    """Return the error for a join token that is no longer valid."""
    return (
        f"the join token {token} is revoked or has expired. An admin creates a new one with: "
        "main.py place token create"
    )


def is_signed_by(raw: bytes, key: bytes, verifier: Verifier) -> bool:
    """Check whether the holder of ``key`` has signed the node's message in ``raw``.

    Raises:
        Malformed: it is not a signed message.
    """
    signed = decode(raw, Signed)
    return bool(key) and verifier.verify(key, Domain.PLACE, signed.payload, signed.signature)


def progress_in(raw: bytes) -> AgentProgress | None:
    """Return the progress report in ``raw``, with its signature unchecked; None for any other message."""
    try:
        return decode(decode(raw, Signed).payload, AgentProgress)
    except Malformed:
        return None


def read_request(
    raw: bytes, key: bytes, cluster: Digest, verifier: Verifier, now_ms: int
) -> Request:
    """The request in ``raw``, if the holder of ``key`` has just signed it for this cluster.

    Raises:
        Malformed: it is none, or not his; says why.
    """
    request = unchecked(raw)
    if not is_signed_by(raw, key, verifier):
        raise Malformed(f"{NOT_AWAITED} {request.name[:MAX_TEXT]}")
    if request.cluster != cluster:
        raise Malformed("signed for another cluster")
    if abs(now_ms - request.at_ms) > FRESH_MS:
        apart_s = abs(now_ms - request.at_ms) // 1_000
        raise Malformed(f"the clocks of that machine and the engine's differ by {apart_s} s")
    if not is_name(request.name):
        raise Malformed(f"{request.name[:MAX_TEXT]!r} is no name of a machine")
    return request


def unchecked(raw: bytes) -> Request:
    """The request in ``raw``, whoever has signed it.

    Raises:
        Malformed: it is none.
    """
    return decode(decode(raw, Signed).payload, Request)
